package chaos_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// build builds a program of the repository, without the race detector.
func build(t *testing.T, module, pkg, to string, flags ...string) {
	t.Helper()
	args := append(append([]string{"-C", filepath.Join("..", module), "build", "-o", to}, flags...), pkg)
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// verdicts runs redlock chaos, and returns its exit code and the verdict of each scenario that was played.
func verdicts(t *testing.T, command string, args ...string) (code int, rows map[string]chaos.Verdict, text string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command, append([]string{"chaos", "--json", "--keep", t.TempDir()}, args...)...)
	printed, err := cmd.Output()

	// A violation makes the command exit with 1, so err matters only if it has printed no result.
	var out chaos.Result
	require.NoError(t, json.Unmarshal(printed, &out), "%v: %s", err, printed)

	rows = make(map[string]chaos.Verdict)
	for _, row := range out.Scenarios {
		if row.Verdict != chaos.NotRun {
			rows[row.Name] = row.Verdict
		}
	}
	return cmd.ProcessState.ExitCode(), rows, string(printed)
}

// withoutQuarantine builds the command with a library whose every Locker counts the votes of a node that has lost data.
func withoutQuarantine(t *testing.T) (command string) {
	t.Helper()
	source, err := filepath.Abs("../locker.go")
	require.NoError(t, err)
	text, err := os.ReadFile(source)
	require.NoError(t, err)
	require.Contains(t, string(text), "seal.Strict")

	dir := t.TempDir()
	mutated := filepath.Join(dir, "mutant.go")
	overlay := filepath.Join(dir, "overlay.json")
	command = filepath.Join(dir, "redlock")
	require.NoError(t, os.WriteFile(mutated, []byte(strings.ReplaceAll(string(text), "seal.Strict", "seal.BestEffort")), 0o600))
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {source: mutated}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, replace, 0o600))

	build(t, ".", "./cmd/redlock", command, "-overlay", overlay)
	return command
}

// TestTheDefaultRunNeedsTheQuarantine is the control for all other runs: without the quarantine, redlock chaos must
// find a violation.
func TestTheDefaultRunNeedsTheQuarantine(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	heavyQueue.join(t)

	command := withoutQuarantine(t)
	for as, scenario := range map[string]string{"masters": "restart", "sentinel": "failover", "cluster": "failover"} {
		t.Run(as, func(t *testing.T) {
			code, rows, text := verdicts(t, command, "--as", as)
			require.Equal(t, 1, code, text)
			require.Equal(t, chaos.Violated, rows[scenario], text)
			require.Equal(t, chaos.Violated, rows["eviction"], text)
		})
	}
}

// TestScenarios plays the scenarios against the built-in client, and against programs with known bugs.
func TestScenarios(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	dir := t.TempDir()
	command := filepath.Join(dir, "redlock")
	peers := filepath.Join(dir, "peers")
	build(t, ".", "./cmd/redlock", command)
	build(t, "test/interop", "./peers", peers)

	const clean, violated = chaos.Clean, chaos.Violated
	for _, c := range []struct {
		args string
		code int
		rows map[string]chaos.Verdict
	}{
		{"--self-hosted 3 --scenario all", 0, map[string]chaos.Verdict{
			"long-work": clean, "pause": clean, "cut-off": clean, "crash": clean, "restart": clean, "restart-aof": clean,
			"eviction": clean, "clock-jump": violated, "delete-key": violated, "late-release": clean, "late-reply": clean, "late-grant": clean, "lost-reply": clean,
			"minority-holder": clean, "minority-waiter": clean, "stall-acquire": clean, "crash-acquire": clean, "stall-release": clean, "crash-release": clean,
			"stall-renewal": clean, "fail-acquire": clean, "fail-renewal": clean, "fail-release": clean,
			"minority-dead": clean, "minority-silent": clean, "rolling-restart": clean,
		}},
		{"--self-hosted 1 --scenario delete-key", 1, map[string]chaos.Verdict{"delete-key": violated}},
		{"--self-hosted 1 --as sentinel --scenario failover", 0, map[string]chaos.Verdict{"failover": clean}},
		{"--self-hosted 1 --as endpoint --scenario failover", 0, map[string]chaos.Verdict{"failover": clean}},
		{"--as cluster --scenario failover", 0, map[string]chaos.Verdict{"failover": clean}},
		{"--as cluster --cache-mode --scenario eviction --ttl 4s --max-ttl 4s", 0, map[string]chaos.Verdict{"eviction": clean}},
		{"--self-hosted 3 --scenario long-work,pause,cut-off -- PEERS wrong-context", 1, map[string]chaos.Verdict{"long-work": clean, "pause": violated, "cut-off": violated}},
		{"--self-hosted 1 --scenario long-work -- PEERS no-renewal", 1, map[string]chaos.Verdict{"long-work": violated}},
		{"--self-hosted 3 --scenario restart,restart-aof,eviction -- PEERS redsync", 1, map[string]chaos.Verdict{"restart": violated, "restart-aof": clean, "eviction": violated}},
		{"--self-hosted 1 --scenario restart,restart-aof,eviction -- PEERS rueidislock", 1, map[string]chaos.Verdict{"restart": violated, "restart-aof": clean, "eviction": violated}},
	} {
		t.Run(c.args, func(t *testing.T) {
			t.Parallel() // the scenarios mostly wait
			code, rows, text := verdicts(t, command, strings.Fields(strings.Replace(c.args, "PEERS", peers, 1))...)
			require.Equal(t, c.rows, rows, text)
			require.Equal(t, c.code, code, text)
		})
	}
}
