package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestInit_WaitsUntilTheServerVotes(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, server).Set(t.Context(), "lock:of-another-library", "x", 0).Err())
	env := []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_NODE_TIMEOUT=900ms", "REDLOCK_TTL=2s", "REDLOCK_MAX_TTL=2s"}

	got := call(t, env, "init")
	require.Zero(t, got.code, got.err)
	require.Regexp(t, "^redlock: waiting [34]s until the nodes have left their quarantine\n$", got.err)

	require.Zero(t, run(t, env, "run", "-n", "job", "--", "true").code)
	require.Equal(t, said{0, "nothing to do: the nodes are already initialized\n", ""}, call(t, env, "init"))
	require.Equal(t, exitConfig, call(t, env, "init", "--unsafe-test-mode").code, "the deployment counts as real")
}

func TestInit_FailsWithTheCauseIfTheServerDoesNotVote(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{Args: []string{"--min-replicas-to-write", "1"}})[0]

	got := call(t, []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_NODE_TIMEOUT=2s"}, "init")
	require.Equal(t, exitNoQuorum, got.code)
	require.Regexp(t, "no quorum .*NOREPLICAS", got.err)
}

func TestInit_DoesNotCallANodeSealedThatRefusesItsSeal(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := prefixedFleet(t, "lock:", "lock:")
	full := redistest.Admin(t, f.servers[0])
	require.NoError(t, full.ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.NoError(t, full.FlushAll(t.Context()).Err())

	got := f.exits(t, exitOK, "init")

	require.Contains(t, got.err, "OOM")
	require.Equal(t, "initialized: a quorum of the nodes is sealed\n", got.out)
}

// The seal is all that refuses a client of the old list.
func TestAChangeWarnsOfAServerThatMayEvictItsSeal(t *testing.T) {
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"}})
	old, next := servers[0].Addr(), servers[1].Addr()
	env := []string{"REDLOCK_NODES=" + old, "REDLOCK_NODE_TIMEOUT=2s"}
	require.Zero(t, call(t, env, "init", "--force").code)
	require.Empty(t, call(t, env, "init", "--replace").err)

	require.NoError(t, redistest.Admin(t, servers[0]).ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
	for _, command := range []string{"init --replace", "--list-version 1 reconfigure --from " + old + " --to " + next, "init --retire " + old} {
		got := call(t, env, strings.Fields(command)...)
		require.Zero(t, got.code, got.err)
		require.Regexp(t, `^redlock: warning: `+old+` \(maxmemory-policy allkeys-lru\) may evict its seal.*stop such clients.*\n$`, got.err, command)
	}
}

func TestInitAndCheckNameCacheModeOnAServerThatMayEvict(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{Args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"}})[0]
	env := []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_NODE_TIMEOUT=2s"}
	says := func(env []string, args ...string) string {
		got := call(t, env, args...)
		return strings.Join(strings.Fields(got.out+got.err), " ") // check wraps its lines
	}
	const advice = "run redlock init --replace --max-ttl 10s --cache-mode"
	require.Contains(t, says(env, "init", "--force"), advice)
	require.Contains(t, says(env, "check"), advice)

	require.Zero(t, call(t, env, "init", "--replace", "--cache-mode").code)
	require.Contains(t, says(env, "check"), "give this client --cache-mode")
	require.Equal(t, 78, call(t, env, "ls").code)
	cached := append(slices.Clone(env), "REDLOCK_CACHE_MODE=true")
	require.NotContains(t, says(cached, "init", "--force")+says(cached, "check"), "evict")

	require.NoError(t, redistest.Admin(t, server).ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
	require.Contains(t, says(cached, "init", "--force"), "set maxmemory-policy volatile-lru")
	require.Contains(t, says(cached, "check"), "set maxmemory-policy volatile-lru")
}

// The real command is advised flags, and the advised line keeps the deployment's other settings.
func TestTheAdviceForCacheModeCanBePasted(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	env := []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_NODE_TIMEOUT=2s"}
	require.Zero(t, call(t, env, "init", "--force", "--max-ttl", "30s", "--list-version", "2").code)
	refused := run(t, env, "run", "--list-version", "2", "--cache-mode", "job", "--", "true").err
	require.Contains(t, refused, "give this client --max-ttl 30s.")
	require.NotRegexp(t, `With[A-Z]|Reseal`, refused)

	_, line, _ := strings.Cut(refused, "run redlock ")
	line, _, _ = strings.Cut(line, " with this")
	require.Zero(t, call(t, env, strings.Fields(line)...).code, line)
	require.Contains(t, redistest.Admin(t, server).Get(t.Context(), "redlock:seal:lock:").Val(), "|cache|1@2|30000|")
}
