package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestLsShowsWhatIsHeld(t *testing.T) {
	f := longFleet(t)
	require.Equal(t, said{0, "no lock is held\n", ""}, call(t, f.env, "ls"))
	defer f.hold(t, "backup")()
	defer f.hold(t, "report")()
	r := call(t, f.env, "ls")
	require.Equal(t, 0, r.code, r.err)
	lines := strings.Split(r.out, "\n")
	require.Len(t, lines, 4)
	require.Regexp(t, `^NAME +SINCE +FOR +LEFT +WAITING +HOLDER$`, lines[0])
	require.Regexp(t, `^backup  20\d\d-\d\d-\d\d \d\d:\d\d:\d\d  \d+s +\d+(\.\d)?s +- +somebody$`, lines[1])

	r = call(t, f.env, "ls", "r*", "--json")
	require.Equal(t, 0, r.code, r.err)
	var list struct{ Held []heldJSON }
	require.NoError(t, json.Unmarshal([]byte(r.out), &list))
	require.Len(t, list.Held, 1)
	require.Equal(t, "report", list.Held[0].Name)
	require.WithinDuration(t, time.Now(), *list.Held[0].Since, waitFor)

	require.Equal(t, "no lock matching \"x*\" is held\n", call(t, f.env, "ls", "x*").out)
	require.JSONEq(t, `{"held": [], "awaited": []}`, call(t, f.env, "ls", "x*", "--json").out)
	require.Equal(t, 78, call(t, f.env, "ls", "--prefix", "").code, "any key could be a lock")
	require.Equal(t, 69, call(t, []string{"REDLOCK_NODES=127.0.0.1:1"}, "ls").code)
}

// Nodes that restarted empty do not show the locks that are still held.
func TestLs_FailsWhileAMajorityIsInQuarantine(t *testing.T) {
	f := longFleet(t)
	require.NoError(t, f.servers[0].Restart(t.Context(), true))
	require.Equal(t, "no lock is held\n", call(t, f.env, "ls").out, "a quorum votes")
	require.NoError(t, f.servers[1].Restart(t.Context(), true))
	r := call(t, f.env, "ls")
	require.Equal(t, said{69, "", r.err}, r)
	require.Contains(t, r.err, tooFewVote)
	r = call(t, f.env, "ls", "--jobs")
	require.Equal(t, said{69, "", r.err}, r)
	require.Contains(t, call(t, f.env, "ls", "--jobs", "--json").out, "which jobs have run")

	f.setLockKeys(t, "a", "a", "a")
	r = call(t, f.env, "ls")
	require.Equal(t, 69, r.code)
	require.Contains(t, r.out, "host a", "what is known is listed")
	r = call(t, f.env, "ls", "--json")
	require.Equal(t, 69, r.code)
	var list struct {
		Held  []heldJSON
		Error failure
	}
	require.NoError(t, json.Unmarshal([]byte(r.out), &list))
	require.Len(t, list.Held, 1)
	require.Equal(t, "no_quorum", list.Error.Kind)
}

// The holder of "a" may have its second key on the server that is down.
func TestALockInDoubtIsNotCalledFree(t *testing.T) {
	f := longFleet(t)
	f.setLockKeys(t, "a", "", "")
	require.Equal(t, said{0, "no lock is held\n", ""}, call(t, f.env, "ls"))
	require.Equal(t, 1, call(t, f.env, "inspect", "job").code)

	f.servers[2].Kill()
	r := call(t, f.env, "inspect", "job")
	require.Equal(t, 69, r.code)
	require.Contains(t, r.out, "job: unknown")

	r = call(t, f.env, "ls")
	require.Equal(t, said{0, "no lock is held\n", r.err}, r)
	require.Contains(t, r.err, `notice: "job" may be held`)
	r = call(t, f.env, "ls", "--json")
	require.JSONEq(t, `{"held": [], "awaited": []}`, r.out)
	require.Contains(t, r.err, `notice: "job" may be held`)

	require.Equal(t, 75, call(t, f.env, "break", "job", "--token=b", "--yes").code)
	require.Equal(t, 0, call(t, f.env, "break", "job", "--token=a", "--yes").code)
	require.Equal(t, 1, call(t, f.env, "inspect", "job").code)
	require.NotContains(t, call(t, f.env, "ls").err, "may be held")
}

func TestLs_ShowsEveryKindOfHolder(t *testing.T) {
	now := time.Date(2026, 12, 23, 4, 5, 6, 0, time.Local)
	since := now.Add(-90 * time.Second)
	waiting := []redlock.Waiting{{Label: "web\x1b[2J\u202e1", Since: now, Callers: 200}, {Process: "0123456789", Since: since, Callers: 1, Fair: true}}

	for what, c := range map[string]struct {
		s    redlock.Status
		want []string
	}{
		"with all that is known": {
			redlock.Status{Name: "a", Held: true, Token: "t", Label: "me", TTL: 3210 * time.Millisecond, Since: since, Waiting: waiting},
			[]string{"a", "2026-12-23 04:03:36", "1m30s", "3.2s", "201, for 1m30s", "me", "web\x1b[2J\u202e1 (200 callers), then 1 more"},
		},
		"of another library":      {redlock.Status{Name: "a", Held: true, Token: "t\x1b[2J", TTL: -1}, []string{"a", "-", "-", "for ever", "-", "no label, token t\x1b[2J"}},
		"whose clock is ahead":    {redlock.Status{Name: "a", Held: true, Token: "t", Label: "x\ny", Since: now.Add(time.Minute)}, []string{"a", "2026-12-23 04:06:06", "0s", "0s", "-", "x\ny"}},
		"one of whom reads":       {redlock.Status{Name: "a", Held: true, Shared: []string{"t"}}, []string{"a", "-", "-", "0s", "-", "a reader, t"}},
		"several of whom read it": {redlock.Status{Name: "a", Held: true, Shared: []string{"t", "u"}}, []string{"a", "-", "-", "0s", "-", "2 readers"}},
		"between two holders":     {redlock.Status{Name: "a", Waiting: waiting[1:]}, []string{"a", "-", "-", "-", "1, for 1m30s", "-", "no label, process 01234567"}},
		"of a crowded semaphore": {
			redlock.Status{Name: "a#*", Waiting: waiting[1:], Unlisted: 9},
			[]string{"a#*", "-", "-", "-", "10+, for 1m30s", "semaphore: see its permits", "no label, process 01234567, then 9 more"},
		},
	} {
		require.Equal(t, c.want, lockRows([]redlock.Status{c.s}, now, whole)[1], what)
	}
}

// Scripts assume that every lock in the JSON field "held" is held.
func TestLsKeepsLocksWithoutAHolderApart(t *testing.T) {
	w := redlock.Waiting{Process: "p", ID: "p.1", Label: "me", Since: time.Unix(0, 0), Callers: 3, Fair: true}
	text, err := json.Marshal(locksAt([]redlock.Status{{Name: "a", Held: true, Token: "t"}, {Name: "b", Waiting: []redlock.Waiting{w}}}, time.Now()))
	require.NoError(t, err)
	require.JSONEq(t, `{"held": [{"name": "a", "token": "t", "left": "0s", "left_ms": 0, "waiting": [], "callers": 0}], "awaited": [{"name": "b", "callers": 3,
		"waiting": [{"process": "p", "id": "p.1", "label": "me", "since": "1970-01-01T00:00:00Z", "callers": 3, "fair": true}]}]}`, string(text))
}

// break needs a reader's whole token.
func TestInspectShowsEveryReader(t *testing.T) {
	var readers []string
	for i := range 40 {
		readers = append(readers, fmt.Sprintf("%036d", i))
	}
	s := redlock.Status{Name: "a", Known: true, Held: true, Shared: readers, Nodes: []redlock.NodeStatus{{Node: "n1", Shared: readers}}}
	var b strings.Builder
	a := &app{stdout: lineWriter{&b}, out: &output{w: &b}}
	a.printStatus(describe(s), false)
	require.Contains(t, b.String(), "a: shared by 40 readers")
	for _, reader := range readers {
		require.Contains(t, b.String(), "\nn1    "+reader)
	}
}

// inspect prints the label of the holder and of each waiter once, escaped. Other lines refer to "the holder" or to the waiter's
// place.
func TestInspectNamesEachLabelOnce(t *testing.T) {
	now := time.Now()
	s := redlock.Status{
		Name: "a", Known: true, Held: true, Token: "t\x1b", Label: "holder\u202e1",
		Waiting: []redlock.Waiting{{ID: "p.1", Label: "web\x1b1", Callers: 200, Since: now}, {ID: "q.1", Label: "web 2", Callers: 2, Shared: true, Since: now}, {Process: "r", ID: "r.1", Callers: 1, Fair: true, Since: now}},
		Nodes:   []redlock.NodeStatus{{Node: "n1", Type: "string", Token: "t\x1b"}, {Node: "n2", Type: "string", Reserved: "p.1 web\x1b1"}},
	}
	out := describe(s)
	out.Run, out.Job = &runJSON{Label: s.Label, Left: "1h"}, &jobJSON{Runs: []recordJSON{{Outcome: redlock.RunRunning, Label: s.Label}}}
	var b strings.Builder
	a := &app{stdout: lineWriter{&b}, out: &output{w: &b}}
	a.printStatus(out, false)
	a.printWaiters(s, now)
	require.Equal(t, `a: held by t\x1b, 0s left (holder\u202e1)
last run: by the holder; the next may begin in 1h
outcome: running
NODE  HOLDER  LEFT  NOTE
n1    t\x1b   0s
n2    -             reserved for the waiter in place 1

PLACE  CALLERS  KIND    FOR  WAITER
1      200      plain   0s   web\x1b1
2      2        reader  0s   web 2
3      1        fair    0s   no label, process r
`, b.String())
}
