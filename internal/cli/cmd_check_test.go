package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// unwrapped is what check has printed, without the line ends that its width has put in.
func (s said) unwrapped() string { return strings.Join(strings.Fields(s.out), " ") }

// checkLines prints a row for each node, then each finding once with the nodes that have it, escaped and wrapped to the width.
func TestCheckLines(t *testing.T) {
	common := redlock.Finding{Severity: redlock.Info, What: "it keeps no append-only file", Do: "nothing; or appendonly yes, to lose less when several restart"}
	down := redlock.Finding{Severity: redlock.Problem, What: "it said \x1b[2J", Do: "wait"}
	require.Equal(t, `STATE    ROUND TRIP  NODE
healthy  412µs       a:1
problem  -           b:1
problem  2ms         redis+sentinel://one:26379,
                     two:26379/main

problem: b:1,
         redis+sentinel://one:26379,two:26379/main
  it said \x1b[2J
  do: wait

info: all nodes
  it keeps no append-only file
  do: nothing; or appendonly yes, to lose less
      when several restart`, strings.Join(checkLines([]redlock.NodeReport{
		{Node: "a:1", OK: true, RoundTrip: 412 * time.Microsecond, Findings: []redlock.Finding{common}},
		{Node: "b:1", Findings: []redlock.Finding{common, down}},
		{Node: "redis+sentinel://one:26379,two:26379/main", RoundTrip: 2 * time.Millisecond, Findings: []redlock.Finding{down, common}},
	}, 50), "\n"))
}

func FuzzWrap(f *testing.F) {
	for _, text := range []string{"", "a few short words that go on and on", strings.Repeat("x", 50), strings.Repeat("锁", 30), "a,b,c,d,e,f,g,h,i,j,k,l,m", strings.Repeat("\x1b", 9)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		lines := wrap("  ", text, 20)
		for _, line := range lines {
			require.LessOrEqual(t, textWidth(line), 20, line)
		}
		require.Equal(t, strings.ReplaceAll(shorten(escape(text), longestLine), " ", ""), strings.ReplaceAll(strings.Join(lines, ""), " ", ""))
	})
}

func TestCheckLines_GiveServersThatAreDownOneFinding(t *testing.T) {
	down := func(node, addr string) redlock.NodeReport {
		f := redlock.Finding{Severity: redlock.Problem, What: "dial tcp " + addr + ": connect: connection refused", Do: "start it"}
		return redlock.NodeReport{Node: node, Findings: []redlock.Finding{f}}
	}

	lines := checkLines([]redlock.NodeReport{down("a:1", "10.0.0.1:1"), down("b:1", "10.0.0.2:1"), {Node: "c:1", OK: true}}, 80)
	require.Equal(t, []string{"", "problem: a:1, b:1", "  dial tcp: connect: connection refused", "  do: start it"}, lines[4:])
}

func TestCheckNamesOtherPrefixes(t *testing.T) {
	f := longFleet(t)
	require.Zero(t, call(t, f.env, "init", "--force", "--prefix", "billing:").code)
	r := call(t, f.env, "check")
	require.Zero(t, r.code, r.out)
	require.Contains(t, r.unwrapped(), `info: all nodes it is also sealed for the prefix "billing:"`)
	for line := range strings.Lines(r.out) {
		require.LessOrEqual(t, textWidth(strings.TrimSuffix(line, "\n")), 80, line)
	}
	require.Regexp(t, `"OtherPrefixes": \[\s*"billing:"\s*\]`, call(t, f.env, "check", "--json").out)

	r = call(t, f.env, "check", "--scan-for", "1ns")
	require.Zero(t, r.code, r.out)
	require.Contains(t, r.unwrapped(), "not checked: the seals of other prefixes: the scan of its keys was stopped")
	requireUsageError(t, call(t, f.env, "check", "--scan-for=-1s"), "--scan-for must be above 0s, or 0s for no limit")
}

func TestCheckReportsADeadNodeOnce(t *testing.T) {
	f := longFleet(t)
	f.servers[0].Kill()
	r := call(t, f.env, "check")
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.out, "problem: "+f.addrs()[0])
	require.Empty(t, r.err)
}

func lastLine(text string) string {
	text = strings.TrimSuffix(text, "\n")
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func TestCheckEndsWithItsVerdict(t *testing.T) {
	f := longFleet(t)
	for down, c := range []struct {
		check, run int
		want       verdictJSON
	}{
		{exitOK, exitOK, verdictJSON{true, true, 100, 3, 3, 1, "3 of 3 nodes vote: locks are granted, and 1 node may fail"}},
		{exitFailed, exitOK, verdictJSON{true, true, 100, 3, 2, 0, "2 of 3 nodes vote: locks are granted, and one more failure stops them"}},
		{exitFailed, exitNoQuorum, verdictJSON{false, true, 0, 3, 1, 0, "1 of 3 nodes vote: no quorum, so no lock is granted"}},
	} {
		r := call(t, f.env, "check")
		require.Equal(t, c.check, r.code, r.out)
		require.Equal(t, c.want.Text, lastLine(r.out))
		var out struct{ Verdict verdictJSON }
		require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "check", "--json").out), &out))
		require.Equal(t, c.want, out.Verdict)
		require.Equal(t, c.run, call(t, f.env, "run", "-n", "x", "--", "true").code)
		f.servers[down].Kill()
	}
}

func TestCheckSaysThatTheMaxTTLCameFromTheSeals(t *testing.T) {
	f := fleetOf(t, "1m", "2s")
	r := call(t, f.withoutTTLs(), "check")
	require.Equal(t, exitFailed, r.code, r.out)
	require.NotContains(t, r.out, "healthy")
	require.NotContains(t, r.unwrapped(), "sealed for another setting")
	require.Contains(t, r.unwrapped(), "problem: all nodes this host cannot lock with its default max TTL of 10s")
	require.Contains(t, r.unwrapped(), "REDLOCK_MAX_TTL=1m0s")
	var out struct {
		FromSeal bool `json:"max_ttl_from_seal"`
		Sound    bool `json:"sound"`
		Verdict  verdictJSON
	}
	require.NoError(t, json.Unmarshal([]byte(call(t, f.withoutTTLs(), "check", "--json").out), &out))
	require.True(t, out.FromSeal)
	require.False(t, out.Sound)
	require.Equal(t, verdictJSON{Known: true, Nodes: 3, Text: lastLine(r.out)}, out.Verdict)
	require.Equal(t, "no lock is granted to this host; with a max TTL of 1m0s, 3 of 3 nodes vote: locks are granted, and 1 node may fail", lastLine(r.out))
	require.Equal(t, exitConfig, call(t, f.withoutTTLs(), "run", "-n", "x", "--", "true").code)

	require.NotContains(t, call(t, f.env, "check").unwrapped(), "cannot lock")
	r = call(t, f.withoutTTLs(), "check", "--max-ttl", "10s")
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.unwrapped(), "sealed for another setting")
}

func TestCheckPrintsARedisCommandOnOneLine(t *testing.T) {
	const command = "PEXPIRE redlock:quarantine:lock: 24100"
	lines := adviceLines("on its master, enter in redis-cli: "+command, 30)
	require.Equal(t, []string{"  do: on its master, enter in", "      redis-cli:", "      " + command}, lines)
}
