package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestUnsealedPrefix_EachCommandFirstNamesTheOthers(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "lock:", "wallet:")

	for i, line := range []string{
		"ls", "top --count 1", "top --count 1 --json", "inspect x", "history x", "check", "check --seal", "break x --token t --yes", "reset x --yes --wait 0s", "init --force",
		"run -n x -- true", "run --best-effort x -- echo ran", "elect --best-effort x -- echo ran",
		"init --retire " + f.addrs()[0], "reconfigure --list-version 1 --from " + strings.Join(f.addrs(), ",") + " --to " + deadNodes(t),
	} {
		// Some commands seal their prefix, so each has its own.
		prefix := "new" + string(rune('a'+i)) + ":"
		output, _ := process(t, f.env, strings.Fields("--prefix "+prefix+" "+line)...).CombinedOutput()

		require.Regexp(t, `^redlock: warning: the nodes had no seal for the prefix "`+prefix+`", but have one for .*"wallet:"`, string(output), line)
		require.Equal(t, 1, strings.Count(string(output), "the nodes had no seal for"), line)
	}
}

func TestUnsealedPrefix_IsNotSearchedForIfANodeHasItsSeal(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "lock:", "wallet:", "lock:")
	admin := redistest.Admin(t, f.servers[0])
	require.NoError(t, admin.FlushAll(t.Context()).Err())
	require.NoError(t, admin.ConfigResetStat(t.Context()).Err())

	require.NotContains(t, call(t, f.env, "inspect", "x").err, "had no seal for")

	require.NotContains(t, admin.Info(t.Context(), "commandstats").Val(), "cmdstat_scan")
}

func TestUnsealedPrefix_IsOfferedNoRetiredOne(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "lock:", "old:", "wallet:")
	f.exits(t, exitOK, "--prefix=old:", "init", "--retire", strings.Join(f.addrs(), ","))

	require.Contains(t, call(t, f.env, "inspect", "x").err, "give --prefix=wallet:\n")
	require.NotContains(t, call(t, f.env, "check").out, "old:")
}

func TestCheck_AdvisesInitOnlyIfNothingElseIsSealed(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "lock:")
	const advice = "run redlock init"
	require.Contains(t, call(t, f.env, "check", "--json").out, advice)

	f.exits(t, exitOK, "init", "--force")

	for _, other := range []string{"--prefix=wallet:", "--nodes=" + strings.Join(f.addrs(), "/1,") + "/1"} {
		out := call(t, f.env, other, "check", "--json").out
		require.NotContains(t, out, advice, other)
		require.Contains(t, out, "give the prefix and the database of your clients", other)
	}
}

func TestUnsealedPrefix_GetsNoWarningOnNewServers(t *testing.T) {
	t.Parallel()
	require.NotContains(t, call(t, prefixedFleet(t, "lock:").env, "ls").err, "had no seal for")
}

func TestUnsealedPrefix_IsNamedWithoutScan(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "lock:", "wallet:")
	for _, s := range f.servers {
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "default", "-scan").Err())
	}

	require.Contains(t, call(t, f.env, "inspect", "x").err, `had no seal for the prefix "lock:", and refuse the SCAN`)
}

func TestUnsealedPrefix_OthersAreFoundOnACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := clusterFleet(t)
	f.exits(t, exitOK, "--prefix", "wallet:", "init", "--force")
	f.exits(t, exitOK, "--prefix", "old:", "init", "--force")
	f.exits(t, exitOK, "--prefix", "old:", "init", "--retire", strings.TrimPrefix(f.env[0], "REDLOCK_NODES="))

	require.Contains(t, call(t, f.env, "inspect", "x").err, "give --prefix=wallet:\n")
	require.Empty(t, call(t, f.env, "--prefix", "wallet:", "inspect", "x").err)
}

// clusterFleet is a Cluster without seals.
func clusterFleet(t *testing.T) *fleet {
	t.Helper()
	testmain.NeedRedis(t)
	c, err := redisproc.StartCluster(t.Context(), 3, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return &fleet{servers: c.Servers(), env: []string{"REDLOCK_NODES=redis+cluster://" + strings.Join(c.Addrs(), ","), "REDLOCK_NODE_TIMEOUT=2s"}}
}
