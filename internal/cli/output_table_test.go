package cli

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestColumnsStayAligned(t *testing.T) {
	require.Equal(t, []string{
		"abc     1",
		"日本語  2",
		`a\nb    3`,
		"e\u0301🔒     4",
	}, columns([][]string{{"abc", "1"}, {"日本語", "2"}, {"a\nb", "3"}, {"e\u0301🔒", "4"}}))
	require.Len(t, columns([][]string{{"a", "1"}, {strings.Repeat("x", 1<<20), "2"}})[0], widestCell+3)
}

const defaultLabel = "root@vm pid 28826 since 2026-12-23T04:03:36Z: backup"

func TestLocksFitTheTerminal(t *testing.T) {
	now, long := time.Now(), "tenant:"+strings.Repeat("x", 100)+":42"
	held := redlock.Status{Name: "backup", Held: true, Label: defaultLabel, Since: now, TTL: time.Second}
	require.Equal(t, []string{
		"NAME    FOR  LEFT  WAITING  HOLDER",
		"backup  0s   1s    -        root@vm pid 28826: backup",
	}, lockLines([]redlock.Status{held}, now, 80))

	awaited := held
	awaited.Name, awaited.Waiting = long, []redlock.Waiting{{Label: defaultLabel, Since: now, Callers: 2}}
	all := []redlock.Status{held, awaited}
	require.Equal(t, []string{
		"NAME                      FOR  LEFT  WAITING    HOLDER           NEXT",
		"backup                    0s   1s    -          root@vm: backup  -",
		"tenant:xxxx…xxxxxxxxx:42  0s   1s    2, for 0s  root@vm: backup  root@vm: backup",
	}, lockLines(all, now, 80))
	require.Regexp(t, "^"+long+" .*"+defaultLabel+" +"+defaultLabel, lockLines(all, now, math.MaxInt)[2], "a pipe gets everything")
	require.Len(t, lockLines(all, now, 1), 3)
}

func TestRunsFitTheTerminal(t *testing.T) {
	tick := time.Date(time.Now().Year(), 12, 23, 3, 0, 0, 0, time.Local)
	runs := []recordJSON{{Label: defaultLabel, Tick: tick, Start: tick, End: tick.Add(time.Minute), Outcome: "failed", Reason: "exit code 3"}}
	require.Equal(t, "12-23 03:00:00  03:00:00  03:01:00  failed (exit code 3)  root@vm: backup",
		fit(80, func(b brevity) [][]string { return historyRows(runs, b) })[1])
	require.Equal(t, "backup  12-23 03:00:00  failed (exit code 3)  -            root@vm: backup",
		fit(80, func(b brevity) [][]string { return jobRows([]jobJSON{{Name: "backup", Runs: runs}}, b) })[1])
	require.Equal(t, "2001-01-01 00:00:00", terse.cell(time.Date(2001, 1, 1, 0, 0, 0, 0, time.Local), tick))
}

func TestInspect_MovesNotesBelowATableThatIsTooWide(t *testing.T) {
	s := statusJSON{Nodes: []nodeJSON{{Node: "n1", Token: "token", Left: "1s"}, {Node: "n2", Error: "connection refused"}}}
	require.Equal(t, []string{"NODE  HOLDER  LEFT", "n1    token   1s", "n2", "n2: connection refused"}, nodeLines(nodeRows(s), 20))

	s.Nodes = append(s.Nodes, nodeJSON{Node: "n3", Error: "connection refused"})
	require.Equal(t, []string{"n2, n3: connection refused"}, nodeLines(nodeRows(s), 20)[4:], "one cause is printed once")
}
