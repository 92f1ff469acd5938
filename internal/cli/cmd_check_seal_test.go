package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// check --seal says of each node what it did. A quarantine is no failure; a node that it cannot seal is one.
func TestCheckSeal(t *testing.T) {
	f := longFleet(t)
	require.NoError(t, f.servers[1].Restart(t.Context(), true))
	r := call(t, f.env, "check", "--seal", "--wait", "30s")
	require.Equal(t, said{exitOK, r.out, ""}, r)
	require.Contains(t, r.out, f.servers[0].Addr()+": nothing to do: already sealed\n")
	require.Contains(t, r.out, f.servers[1].Addr()+": sealed now; its quarantine ends in ")

	f.servers[2].Kill()
	r = call(t, f.env, "check", "--seal")
	require.Equal(t, exitFailed, r.code)
	require.Equal(t, 2, strings.Count(r.out, "nothing to do"), r.out)
	require.Regexp(t, "^redlock: "+f.servers[2].Addr()+": not sealed: .*refused.*\n$", r.err)

	r = call(t, f.env, "check", "--seal", "--json")
	require.Equal(t, exitFailed, r.code)
	var out sealJSON
	require.NoError(t, json.Unmarshal([]byte(r.out), &out))
	require.False(t, out.Complete)
	require.Equal(t, sealNodeJSON{Node: f.servers[0].Addr()}, out.Nodes[0])
	require.Positive(t, *out.Nodes[1].QuarantineMS)
	require.Contains(t, out.Nodes[2].Error, "refused")

	requireUsageError(t, call(t, f.env, "check", "--wait", "1s"), "--wait needs --seal")
	require.Contains(t, call(t, append(f.env, "REDLOCK_WAIT=1h"), "check").out, "ROUND TRIP", "the variable may be there for run")
}

func TestSealGivesTheQuarantineAsANumber(t *testing.T) {
	f := fleetOf(t, "1m", "2s")
	require.NoError(t, f.servers[0].Restart(t.Context(), true))
	require.Regexp(t, `"quarantine": "[^"]+",\s*"quarantine_ms": \d+`, call(t, f.env, "check", "--seal", "--json").out)
}

// Each start of the command is a new client, which cannot tell this outage from new servers. So it names the test mode only
// for a developer's machine.
func TestRun_DoesNotAdviseInitAfterAnEmptyRestart(t *testing.T) {
	f := longFleet(t)
	for _, server := range f.servers {
		require.NoError(t, server.Restart(t.Context(), true))
	}
	r := call(t, f.env, "run", "--wait", "0s", "job", "--", "true")
	require.Contains(t, r.err, "is new or has lost its data")
	const forDevelopers = "on a developer's own machine, and never in production, skip the wait with --unsafe-test-mode and an unused --prefix"
	require.NotRegexp(t, `\binit\b|test-mode|TEST_MODE`, strings.ReplaceAll(r.err, forDevelopers, ""))
}

// The notice on a new server says that the wait ends, and its advice works once that server is in use.
func TestRun_TellsADeveloperHowToSkipTheFirstWait(t *testing.T) {
	env := []string{"REDLOCK_NODES=" + redistest.Start(t, 1, redisproc.Options{})[0].Addr(), "REDLOCK_NODE_TIMEOUT=2s"}

	said := call(t, env, "run", "--wait", "0s", "job", "--", "true").err
	require.Regexp(t, "this ends by itself.*--unsafe-test-mode and an unused --prefix", said)

	require.Contains(t, call(t, env, "init", "--force", "--prefix", "used:").out, "initialized")
	require.Equal(t, 78, call(t, env, "run", "--unsafe-test-mode", "--prefix", "used:", "job", "--", "true").code)
	require.Zero(t, call(t, env, "run", "--unsafe-test-mode", "--prefix", "dev:", "--wait", "0s", "job", "--", "true").code)
}

// Unsafe test mode is refused on sealed nodes. On empty nodes the commands work at once, print a warning, and write no seal.
func TestUnsafeTestMode(t *testing.T) {
	f := longFleet(t)
	leaked := call(t, append(f.env, "REDLOCK_UNSAFE_TEST_MODE=true"), "run", "job", "--", "true")
	require.Equal(t, exitConfig, leaked.code, leaked.err)
	require.Contains(t, leaked.err, "belongs to a real deployment")

	for _, server := range f.servers {
		require.NoError(t, server.Restart(t.Context(), true))
	}
	require.Contains(t, strings.Join(strings.Fields(call(t, f.env, "check").out), " "), "In tests only, use --unsafe-test-mode")
	for command, says := range map[string]string{
		"init": noSealsInTestMode, "check --seal": noSealsInTestMode, "check --seal --no-defaults": noSealsInTestMode,
		"check": "unsafe test mode", "run --wait 0s job -- echo ran": "ran",
	} {
		r := run(t, f.env, strings.Fields("--unsafe-test-mode "+command)...)
		require.Equal(t, exitOK, r.code, r.err)
		require.Contains(t, r.out, says)
		require.Contains(t, r.err, "warning: unsafe test mode is on")
	}
	require.NotContains(t, f.keys(t, 0), "redlock:seal:lock:")
}

func TestCheckSeal_NeedsTheSettingsIfNoNodeHasASeal(t *testing.T) {
	f := longFleet(t)
	// The cases run in order, and each finds the seals that the one before has left.
	for _, c := range []struct {
		emptied              int
		flags, env, says, is string
	}{
		{2, "--no-defaults", "", "^$", "|3|10000|"},
		{2, "", "", "^$", "|3|10000|"},
		{3, "--no-defaults --wait 1h", "", "not sealed: no node has a seal.*REDLOCK_MAX_TTL.*REDLOCK_LIST_VERSION", ""},
		{3, "--no-defaults --max-ttl 20s", "", "clients' --list-version", ""},
		{3, "--no-defaults --list-version 0", "REDLOCK_MAX_TTL=", "clients' --max-ttl", ""},
		{3, "--no-defaults --list-version 2", "REDLOCK_MAX_TTL=20s", "^$", "|3@2|20000|"},
		{2, "--no-defaults", "", "another setting", ""},
		{3, "--max-ttl 10s", "REDLOCK_LIST_VERSION=0", "^$", "|3|10000|"},
		{3, "", "", "^redlock: warning: sealing from defaults.*\n$", "|3|10000|"},
	} {
		for _, server := range f.servers[:c.emptied] {
			require.NoError(t, server.Restart(t.Context(), true))
		}

		r := call(t, f.withoutTTLs(strings.Fields(c.env)...), strings.Fields("check --seal "+c.flags)...)
		require.Regexp(t, c.says, r.err, c)

		if c.is == "" {
			require.Equal(t, exitFailed, r.code, c)
			require.Empty(t, f.seal(t, 0), c)
			continue
		}
		require.Equal(t, exitOK, r.code, c)
		require.Contains(t, f.seal(t, 0), c.is, c)
	}

	requireUsageError(t, call(t, f.env, "check", "--no-defaults"), "--no-defaults needs --seal")
}

func TestSealingIsAdvisedOnlyIfItWorks(t *testing.T) {
	const advice = "check --seal --no-defaults"
	f := longFleet(t)
	env := []string{f.env[0], "REDLOCK_NODE_TIMEOUT=2s"}

	require.NoError(t, f.servers[0].Restart(t.Context(), true))
	require.Contains(t, run(t, env, "check", "--json").out, advice)
	require.Zero(t, run(t, env, strings.Fields(advice)...).code)

	for _, s := range f.servers {
		require.NoError(t, s.Restart(t.Context(), true))
	}
	for _, text := range []string{run(t, env, "check", "--json").out, run(t, env, "history", "job").err} {
		require.Contains(t, text, "the next acquire")
		require.NotContains(t, text, "--seal")
	}
}
