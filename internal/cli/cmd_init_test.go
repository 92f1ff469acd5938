package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestInitWarnsOnceOfAServerThatHasJustStarted(t *testing.T) {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	env := []string{"REDLOCK_NODES=" + addr, "REDLOCK_NODE_TIMEOUT=2s", "REDLOCK_MAX_TTL=5m"}
	got := call(t, env, "init")
	require.Zero(t, got.code)
	require.Regexp(t, "^redlock: warning: "+addr+" started less than a quarantine ago.*\n$", got.err)
	require.Empty(t, call(t, env, "init").err, "it seals nothing")
}

// The seal is all that refuses a client of the old list.
func TestAChangeWarnsOfAServerThatMayEvictItsSeal(t *testing.T) {
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"}})
	old, next := servers[0].Addr(), servers[1].Addr()
	env := []string{"REDLOCK_NODES=" + old, "REDLOCK_NODE_TIMEOUT=2s"}
	require.Zero(t, call(t, env, "init").code)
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
	require.Contains(t, says(env, "init"), advice)
	require.Contains(t, says(env, "check"), advice)

	require.Zero(t, call(t, env, "init", "--replace", "--cache-mode").code)
	require.Contains(t, says(env, "check"), "give this client --cache-mode")
	require.Equal(t, 78, call(t, env, "ls").code)
	cached := append(slices.Clone(env), "REDLOCK_CACHE_MODE=true")
	require.NotContains(t, says(cached, "init")+says(cached, "check"), "evict")

	require.NoError(t, redistest.Admin(t, server).ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
	require.Contains(t, says(cached, "init"), "set maxmemory-policy volatile-lru")
	require.Contains(t, says(cached, "check"), "set maxmemory-policy volatile-lru")
}

// The real command is advised flags, and the advised line keeps the deployment's other settings.
func TestTheAdviceForCacheModeCanBePasted(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	env := []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_NODE_TIMEOUT=2s"}
	require.Zero(t, call(t, env, "init", "--max-ttl", "30s", "--list-version", "2").code)
	refused := run(t, env, "run", "--list-version", "2", "--cache-mode", "job", "--", "true").err
	require.Contains(t, refused, "give this client --max-ttl 30s.")
	require.NotRegexp(t, `With[A-Z]|Reseal`, refused)

	_, line, _ := strings.Cut(refused, "run redlock ")
	line, _, _ = strings.Cut(line, " with this")
	require.Zero(t, call(t, env, strings.Fields(line)...).code, line)
	require.Contains(t, redistest.Admin(t, server).Get(t.Context(), "redlock:seal:lock:").Val(), "|cache|1@2|30000|")
}
