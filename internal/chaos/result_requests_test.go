package chaos

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

func TestAStoryHasTheRequestOfAHolderThatWakes(t *testing.T) {
	const s = time.Second
	r := &run{testbed: new(testbed.Testbed), clients: &clientSet{all: []*process{{name: "a"}, {name: "a#2"}, {name: "a#3"}}}, traffic: wire.NewRecorder(wire.Options{})}
	conn := r.traffic.Open("a#2", 0)
	for i, request := range []string{"GET job\n", "DEL job\n", "TTL job\n"} {
		conn.Sent([]byte(request), time.Time{}.Add(s+time.Duration(i)*8*s))
	}
	h := judge.History{held("a#2", "one", s, s, 10*s), held("b", "two", 5*s, 5*s, 7*s)}
	out := Result{
		Scenario: "pause", History: h, Judged: judge.Judge(h, judge.Options{}), NodeNames: []string{"n1"},
		Faults: []FaultRecord{{AtMillis: 2000, Millis: 7000, Kind: fault.PauseClient, Client: "a"}},
	}
	out.setViolations(out.Judged, worklog.Seconds)
	r.addRequests(&out)

	v := out.Violations[0]
	require.Len(t, v.Requests, 2)
	require.Equal(t, "DEL job", v.Requests[1].Command)
	require.Equal(t, "a#2", v.Story[1].Client)
}

func TestRequests_MarkTheFirstAfterARecordedPause(t *testing.T) {
	// The process has ended, so that it gets no signal.
	paused := &process{name: "a", done: make(chan struct{})}
	close(paused.done)
	origin := time.Now().Add(-time.Hour)
	r := &run{clients: &clientSet{latest: []*process{paused}}, traffic: wire.NewRecorder(wire.Options{Origin: origin})}
	conn := r.traffic.Open("a", 0)

	conn.Sent([]byte("GET job\n"), origin.Add(time.Second))
	require.NoError(t, r.undo(t.Context(), &fault.Fault{Kind: fault.PauseClient}, 0))
	conn.Sent([]byte("DEL job\n"), time.Now())

	lines, _ := r.traffic.Excerpt(wire.Window{Lock: "job", End: 24 * time.Hour})
	require.Len(t, lines, 2)
	for i, isMarked := range []bool{false, true} {
		text, err := json.Marshal(newRequest(&lines[i], []string{"n1"}))
		require.NoError(t, err)
		require.Equal(t, isMarked, strings.Contains(string(text), `"first_after_pause":true`), string(text))
	}
}

func TestAStorySaysWhyItHasNoRequests(t *testing.T) {
	r := &run{c: Config{Nodes: 1, Program: []string{"true"}}, testbed: new(testbed.Testbed)}
	require.Contains(t, r.noteOnRequests(false, false), "only in scenarios")
	r.traffic = wire.NewRecorder(wire.Options{})
	require.Empty(t, r.noteOnRequests(false, false))
	r.traffic.Open("a", 0).Sent([]byte("\x16\x03"), time.Now())
	require.Contains(t, r.noteOnRequests(false, false), "TLS")
	r.c.Deployment = testbed.Sentinel
	require.Contains(t, r.noteOnRequests(false, false), "Sentinel")
}

func TestAStoryHasTheFaultsAmongItsRequests(t *testing.T) {
	const s = time.Second
	h := judge.History{held("a", "one", s, s, 10*s), held("b", "two", 5*s, 5*s, 6*s)}
	out := Result{Scenario: "stall-renewal", History: h, Faults: []FaultRecord{
		{AtMillis: 6000, Millis: 5000, Kind: fault.PauseClient, Client: "b"},
		{AtMillis: 11000, Millis: 1000, Kind: fault.PauseClient, Client: "a"},
	}}
	out.setViolations(judge.Judge(h, judge.Options{}), worklog.Seconds)

	story := out.Violations[0].Story
	require.Len(t, story, 3)
	require.Contains(t, story[2].Text, "b: a client process is paused")
}
