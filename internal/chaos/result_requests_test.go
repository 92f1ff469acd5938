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

// The second copy of client a is paused while it holds the lock, b acquires the lock meanwhile, and the copy deletes the
// key when it wakes.
func TestAStoryHasTheRequestOfAHolderThatWakes(t *testing.T) {
	const (
		acquires      = 1 * time.Second
		isPaused      = 2 * time.Second
		rivalAcquires = 5 * time.Second
		rivalEnds     = 7 * time.Second
		wakes         = 9 * time.Second
		holdEnds      = 10 * time.Second // and with it the story
		afterTheStory = 17 * time.Second
	)
	copies := &clientSet{all: []*process{{name: "a"}, {name: "a#2"}, {name: "a#3"}}}
	r := &run{testbed: new(testbed.Testbed), clients: copies, traffic: wire.NewRecorder(wire.Options{})}

	conn := r.traffic.Open("a#2", 0)
	conn.Sent([]byte("GET job\n"), time.Time{}.Add(acquires))
	conn.Sent([]byte("DEL job\n"), time.Time{}.Add(wakes))
	conn.Sent([]byte("TTL job\n"), time.Time{}.Add(afterTheStory))

	h := judge.History{held("a#2", "one", acquires, acquires, holdEnds), held("b", "two", rivalAcquires, rivalAcquires, rivalEnds)}
	pause := FaultRecord{AtMillis: isPaused.Milliseconds(), Millis: (wakes - isPaused).Milliseconds(), Kind: fault.PauseClient, Client: "a"}
	out := Result{
		Scenario: "pause", History: h, Judged: judge.Judge(h, judge.Options{}), NodeNames: []string{"n1"}, Faults: []FaultRecord{pause},
	}
	out.setViolations(out.Judged, worklog.Seconds)

	r.addRequests(&out)
	v := out.Violations[0]

	var commands []string
	for _, request := range v.Requests {
		commands = append(commands, request.Command)
	}
	require.Equal(t, []string{"GET job", "DEL job"}, commands, "the requests up to the end of the first hold")

	// The fault's record names only the client. Its step names the copy that had sent requests by then.
	require.Len(t, v.Story, 3, "the first hold, the pause and the rival's hold")
	pauseStep := v.Story[1]
	require.True(t, pauseStep.Fault)
	require.Equal(t, "a#2", pauseStep.Client)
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
	const hasLines, isPartial = false, false
	r := &run{c: Config{Nodes: 1, Program: []string{"true"}}, testbed: new(testbed.Testbed)}
	require.Equal(t, "requests are shown only in scenarios, where each copy has its own proxies", r.noteOnRequests(hasLines, isPartial))

	// A scenario records the requests.
	r.traffic = wire.NewRecorder(wire.Options{})
	require.Empty(t, r.noteOnRequests(hasLines, isPartial))

	const startOfTLSHandshake = "\x16\x03"
	r.traffic.Open("a", 0).Sent([]byte(startOfTLSHandshake), time.Now())
	require.Equal(t, "requests over TLS, or not in RESP, cannot be seen", r.noteOnRequests(hasLines, isPartial))

	r.c.Deployment = testbed.Sentinel
	require.Equal(t, "a program's requests to Sentinel groups or a Cluster cannot be seen", r.noteOnRequests(hasLines, isPartial))
}

// A story goes on until the earlier hold ends, so it has a fault that began after the overlap, but none after that end.
func TestAStoryHasTheFaultsAmongItsRequests(t *testing.T) {
	const (
		acquires      = 1 * time.Second
		rivalAcquires = 5 * time.Second
		rivalIsPaused = 6 * time.Second
		holdEnds      = 10 * time.Second // and with it the story
		afterTheStory = 11 * time.Second
	)
	h := judge.History{held("a", "one", acquires, acquires, holdEnds), held("b", "two", rivalAcquires, rivalAcquires, rivalIsPaused)}
	out := Result{Scenario: "stall-renewal", History: h, Faults: []FaultRecord{
		{AtMillis: rivalIsPaused.Milliseconds(), Millis: 5000, Kind: fault.PauseClient, Client: "b"},
		{AtMillis: afterTheStory.Milliseconds(), Millis: 1000, Kind: fault.PauseClient, Client: "a"},
	}}

	out.setViolations(judge.Judge(h, judge.Options{}), worklog.Seconds)

	story := out.Violations[0].Story
	require.Len(t, story, 3, "both holds and the rival's pause")
	lastStep := story[len(story)-1]
	require.Contains(t, lastStep.Text, "b: a client process is paused")
}
