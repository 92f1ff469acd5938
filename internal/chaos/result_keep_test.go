package chaos

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// judged judges a history as a run of the profile Assume does.
func judged(t *testing.T, h judge.History, patience time.Duration) Result {
	t.Helper()
	return judgedIn(t, filepath.Join(t.TempDir(), "kept"), h, patience)
}

func judgedIn(t *testing.T, dir string, h judge.History, patience time.Duration) Result {
	t.Helper()
	c := Config{Nodes: 3, Seed: 9, Dir: dir}.withDefaults()
	r := &run{c: c, testbed: &testbed.Testbed{Kind: "redis-servers"}}
	out, err := r.result(h, judge.Judge(h, judge.Options{TTL: c.TTL, Timeout: patience}), judge.Window{}, time.Second)
	require.NoError(t, err)
	return out
}

// held is a lease from an Acquire that took from start to end.
func held(client, token string, start, end, until time.Duration) judge.Op {
	return judge.Op{Client: client, Kind: judge.Acquire, Name: builtin.LockName(0), Token: token, Start: start, End: end, Outcome: judge.OK, Until: until}
}

func TestAHistoryWithAViolationIsKeptWithItsPage(t *testing.T) {
	const ms = time.Millisecond
	h := judge.History{held("a", "one", 0, ms, 900*ms), held("b", "two", 2*ms, 3*ms, 950*ms)}
	out := judged(t, h, 0)
	require.Equal(t, Violated, out.Verdict)
	require.False(t, out.AsExpected())

	text, err := os.ReadFile(filepath.Join(out.Kept, "history.jsonl"))
	require.NoError(t, err)
	again, err := judge.Read(bytes.NewReader(text))
	require.NoError(t, err)
	require.Equal(t, h, again, "it can be judged again")

	result, err := os.ReadFile(filepath.Join(out.Kept, "result.json"))
	require.NoError(t, err)
	require.Contains(t, string(result), `"seed": 9`)

	page, err := os.ReadFile(filepath.Join(out.Kept, builtin.LockName(0)+".html"))
	require.NoError(t, err)
	require.Contains(t, string(page), "acquire (token two)")
	require.NoFileExists(t, filepath.Join(out.Kept, builtin.LockName(1)+".html"), "that name broke no rule")
}

// Porcupine gives up on a history with too many possible orders. The run then fails, and is saved like any failed run.
func TestATimeoutOfTheJudgeFailsTheRun(t *testing.T) {
	testmain.Long(t)
	var h judge.History
	for i := range 40 { // granted in one call and over at once: any order is one
		h = append(h, held("c", fmt.Sprint("t", i), 0, 100, 1))
	}
	h = append(h, held("c", "last", 0, 100, 200), held("d", "other", 100, 101, 200)) // and these two in none

	out := judged(t, h, 20*time.Millisecond)
	require.Equal(t, Violated, out.Verdict)
	require.False(t, out.AsExpected())
	require.Equal(t, judge.RuleTimeout, out.Violations[len(out.Violations)-1].Rule)
	require.FileExists(t, filepath.Join(out.Kept, "history.jsonl"))
	require.FileExists(t, filepath.Join(out.Kept, builtin.LockName(0)+".html"))
}

func TestACleanHistoryIsKeptOnRequest(t *testing.T) {
	clean := judge.History{held("a", "one", 0, 1, 900)}
	require.Empty(t, judgedIn(t, "", clean, 0).Kept)

	dir := judged(t, append(clean, held("b", "two", 2, 3, 900)), 0).Kept
	out := judgedIn(t, dir, clean, 0)
	require.Equal(t, Clean, out.Verdict)
	text, err := os.ReadFile(filepath.Join(out.Kept, "history.jsonl"))
	require.NoError(t, err)
	require.JSONEq(t, `{"c":"a","k":"acquire","n":"`+builtin.LockName(0)+`","t":"one","s":0,"e":1,"o":"ok","u":900}`, string(text), "the documented format")
	require.FileExists(t, filepath.Join(dir, "result.json"))
	require.NoFileExists(t, filepath.Join(dir, builtin.LockName(0)+".html"), "that page was of the run before")
}

func TestAFolderThatCannotBeMadeIsRefusedBeforeTheRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	_, err := Run(t.Context(), Config{Nodes: 3, Dir: file, Progress: func(Snapshot) { t.Error("the run began") }})
	require.ErrorContains(t, err, "cannot be saved in "+file)
}
