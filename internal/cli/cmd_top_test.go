package cli

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestTopInAPipePrintsLines(t *testing.T) {
	f := longFleet(t)
	defer f.hold(t, "backup")()
	r := call(t, append(f.env, "TERM=xterm"), "top", "--every", "100ms", "--count", "2")
	require.Equal(t, 0, r.code, r.err)
	require.Regexp(t, `^(20\S+ voting=3/3 held=1 waiting=0 callers=0 lock="backup"\n){2}$`, r.out)

	r = call(t, f.env, "top", "--json", "--count", "1")
	require.Equal(t, 1, strings.Count(r.out, "\n"))
	var j snapshotJSON
	require.NoError(t, json.Unmarshal([]byte(r.out), &j))
	require.Equal(t, "backup", j.Held[0].Name)
	requireUsageError(t, call(t, f.env, "top", "--every", "1ms"), "--every 1ms would put too much load on the servers")
	requireUsageError(t, call(t, f.env, "top", "--count=-1"), "--count -1 must be 1 or more")
}

func TestTop_NamesALockInDoubt(t *testing.T) {
	f := longFleet(t)
	f.setLockKeys(t, "a", "", "")
	require.NotContains(t, call(t, f.env, "top", "--count=1").out, "in_doubt")

	f.servers[2].Kill()
	r := call(t, f.env, "top", "--count=1")
	require.Equal(t, 0, r.code, r.err)
	require.Regexp(t, `held=0 .* in_doubt="\\"job\\" may be held: `, r.out)

	var j snapshotJSON
	require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "top", "--json", "--count=1").out), &j))
	require.Equal(t, []string{"job"}, j.InDoubt)
	require.Empty(t, j.Held)

	screen := snapshot{isReadable: true, inDoubt: []string{"job"}}.lines("*", 80)
	require.Contains(t, screen[2], `"job" may be held: `)
}

// The callers of one process outweigh two processes with one caller each.
func TestTopPutsTheMostContendedLockFirst(t *testing.T) {
	f := longFleet(t)
	defer f.hold(t, "backup")()
	defer f.hold(t, "sale")()

	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	for _, p := range []struct {
		name, label string
		callers     int
	}{{"backup", "db1", 1}, {"backup", "db2", 1}, {"sale", "web1", 200}} {
		l, err := redlock.New(mustNodes(t, f), redlock.WithNodeTimeout(time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		for range p.callers {
			waiting.Go(func() { _, _ = l.Acquire(ctx, p.name, redlock.WithLabel(p.label)) })
		}
	}

	const allCallers = 1 + 1 + 200
	var j snapshotJSON
	require.Eventually(t, func() bool {
		j = snapshotJSON{}
		return json.Unmarshal([]byte(call(t, f.env, "top", "--json", "--count", "1").out), &j) == nil && j.Callers == allCallers
	}, waitFor, tick)
	require.Equal(t, 3, j.Waiting, "each Locker counts once")
	require.Equal(t, "sale", j.Held[0].Name)
	require.Equal(t, "web1", j.Held[0].Waiting[0].Label)

	require.Regexp(t, `\nbackup .* 2, for \S+ +somebody +db\d, then 1 more\nsale .* 200, for \S+ +somebody +web1 \(200 callers\)\n`, call(t, f.env, "ls").out)
	require.Regexp(t, `\n1 +1 +plain +\S+ +db\d\n2 +1 +plain +\S+ +db\d\n$`, call(t, f.env, "inspect", "backup").out)
}

func TestTopCountsAWaiterForSeveralLocksOnce(t *testing.T) {
	both, one, other := redlock.Waiting{ID: "p.1", Callers: 5}, redlock.Waiting{ID: "q.1", Callers: 1}, redlock.Waiting{ID: "q.2", Callers: 1}
	k := snapshot{locks: []redlock.Status{{Held: true, Waiting: []redlock.Waiting{both, one}}, {Waiting: []redlock.Waiting{both, other}, Unlisted: 10}}}
	held, waiting, callers := k.totals()
	require.Equal(t, []int{1, 13, 17}, []int{held, waiting, callers})
}

// The user wants to watch an outage, so it does not end top.
func TestTop_KeepsPollingInAnOutage(t *testing.T) {
	r := call(t, []string{"REDLOCK_NODES=127.0.0.1:1"}, "top", "--every", "100ms", "--count", "2")
	require.Equal(t, 0, r.code)
	require.Equal(t, 2, strings.Count(r.out, " voting=0/1 error="), r.out)
	r = call(t, []string{"REDLOCK_NODES=127.0.0.1:1"}, "top", "--json", "--count", "1")
	require.Contains(t, r.out, `"error"`)
}

func TestTop_CountsTheTokensThatThePreviousPollLacked(t *testing.T) {
	var c holderCounter
	require.Equal(t, -1, c.next([]redlock.Status{{Token: "a"}}))
	require.Equal(t, 2, c.next([]redlock.Status{{Token: "a"}, {Token: "b"}, {Token: "b"}, {Shared: []string{"r"}}}))
	require.Zero(t, c.next(nil))
	require.Equal(t, 1, c.next([]redlock.Status{{Token: "b"}}))
}

func TestTop_NamesTenLocksInALine(t *testing.T) {
	var out strings.Builder
	a := &app{flags: &grammar{}, stdout: &out}

	require.NoError(t, a.printSnapshot(snapshot{locks: slices.Repeat([]redlock.Status{{Name: "a b"}}, 12)}))

	require.Regexp(t, `callers=0( lock="a b"){10} more_locks=2\n$`, out.String())
}

func TestTopNamesTheNodesThatDoNotVote(t *testing.T) {
	k := snapshot{nodes: []redlock.NodeStatus{{Node: "a"}, {Node: "b", Err: errors.New("no\nway")}, {Node: "c", Quarantined: true}}, newHolders: 3}
	lines := k.lines("x*", 80)
	require.Contains(t, lines[0], "1 of 3 nodes vote  x*  (q quits)")
	require.Less(t, len(lines[0]), 80, "the way out shows on a usual terminal")
	require.Equal(t, tooFewVote, lines[1])
	require.Equal(t, "0 held  0 waiting  new holders since the last poll: 3", snapshot{nodes: k.nodes[:1], newHolders: 3}.lines("*", 80)[1])
	require.Equal(t, "b: no\nway", lines[2])
	require.Contains(t, lines[3], "c: in quarantine")
	k.err = errors.New("none left")
	lines = k.lines("*", 80)
	require.Equal(t, "none left", lines[len(lines)-1])
	require.NotContains(t, strings.Join(lines, "\n"), "held")
}

func TestFrame_FitsLinesToTheScreen(t *testing.T) {
	text := frame([]string{"title", "äöüäöü", "x", "y", "z"}, 5, 4)
	require.Equal(t, cursorHome+bold+"title"+plain+"\r\näö…öü\r\nx"+eraseRestOfLine+"\r\n… …re", text)
	require.Equal(t, cursorHome+bold+`\x1b[J`+plain+"\r\n日本語", frame([]string{"\x1b[J", "日本語"}, 6, 2))
	require.Equal(t, cursorHome+bold+"title"+plain+"\r\n"+eraseBelow, frame([]string{"title"}, 5, 4))
}

func TestTopSealsNothing(t *testing.T) {
	f := longFleet(t)
	require.NoError(t, f.servers[0].Restart(t.Context(), true))

	require.Regexp(t, "voting=2/3 .*no seal", call(t, f.env, "top", "--every", "100ms", "--count", "3").out)
	require.Empty(t, redistest.Admin(t, f.servers[0]).Keys(t.Context(), "*").Val())
}

func TestTop_WorksWithoutTheClientsSettings(t *testing.T) {
	f := longFleet(t)
	require.NoError(t, redistest.Admin(t, f.servers[0]).ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.Regexp(t, "voting=2/3 .*OOM", call(t, f.env, "top", "--count", "1", "--best-effort").out)
}

func TestTopCountsTheLocksOfAFullServer(t *testing.T) {
	k := snapshot{nodes: votes{{Node: "a", Err: errors.New("OOM")}}, isReadable: true, newHolders: -1}
	require.Equal(t, []string{"0 held  0 waiting", "a: OOM"}, k.lines("*", 80)[1:3])
}
