package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestOnlyTheEvictionOfTheLocksKeyIsEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		before, after, evicted string
		shows                  bool
	}{
		"the lock's key":          {"{b1}p:job {b1}redlock:seal:p:", "{b1}redlock:seal:p:", "1", true},
		"its counter stays":       {"job job:fence", "job:fence", "1", true},
		"a key with a hash":       {"lock:5f3a", "", "1", true},
		"it has expired":          {"job", "", "0", false},
		"it has no TTL":           {"job session", "job", "1", false},
		"only redlock's own keys": {"{b1}redlock:f:p:job redlock:v:p:", "", "2", false},
		"no keys":                 {"", "", "0", false},
	} {
		tb := new(testbed)
		tb.noteEviction(strings.Fields(c.before), strings.Fields(c.after), "# Stats\r\nevicted_keys:"+c.evicted+"\r\n")
		require.Equal(t, c.shows, tb.whyNotEvicted("job") == "", name)
	}

	tb := new(testbed)
	tb.noteEviction([]string{"{b1}job"}, nil, "evicted_keys:1")
	tb.noteEviction([]string{"{b2}job"}, []string{"{b2}job"}, "evicted_keys:1")
	require.NotEmpty(t, tb.whyNotEvicted("job"), "one server has kept it")
}

func TestAnEvictionIsRealAndLeavesTheSettings(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	m := &member{opt: &redis.Options{Addr: server.Addr()}}
	require.NoError(t, admin.Set(t.Context(), "lock", 1, time.Hour).Err())
	require.NoError(t, admin.Set(t.Context(), "ledger", 1, 0).Err())
	settings := admin.ConfigGet(t.Context(), "maxmemory").Val()
	left := func() []string { return admin.Keys(t.Context(), "*").Val() }

	require.Error(t, (&testbed{hasUserNodes: true}).evict(t.Context(), fault.EvictAllKeys, m))
	require.Len(t, left(), 2, "the server is a user's")
	tb := new(testbed)
	require.NoError(t, tb.evict(t.Context(), fault.EvictVolatile, m))
	require.Equal(t, []string{"ledger"}, left())
	require.NoError(t, tb.evict(t.Context(), fault.EvictAllKeys, m))
	require.Empty(t, left())
	require.Equal(t, "2", admin.InfoMap(t.Context(), "stats").Item("Stats", "evicted_keys"))
	require.Equal(t, settings, admin.ConfigGet(t.Context(), "maxmemory").Val())
	require.Equal(t, "noeviction", admin.ConfigGet(t.Context(), "maxmemory-policy").Val()["maxmemory-policy"])
}

func TestUserServersAreNeverMadeToEvict(t *testing.T) {
	c := Config{URLs: []string{"a", "b", "c"}, NodeCommand: "true", CacheMode: true}
	eviction := scenarios[slices.Index(ScenarioNames(), "eviction")]
	require.Contains(t, eviction.lacking(c), "would evict your own keys")
	require.False(t, c.makes(fault.EvictVolatile) || c.makes(fault.EvictAllKeys))
}

func TestRandomFaultsEvictOnlyInCacheMode(t *testing.T) {
	for _, d := range Deployments() {
		for _, mode := range []bool{false, true} {
			seen := countKinds(Schedule(1, Config{Nodes: 3, Deployment: d, For: 10 * time.Minute, CacheMode: mode}))
			require.Equal(t, mode, seen[fault.EvictVolatile] > 0, d)
			require.Equal(t, mode, seen[fault.EvictAllKeys] > 0, d)
		}
	}
}

func TestCacheModeIsCleanUnderEvictions(t *testing.T) {
	all := []int{0, 1, 2}
	out, err := runSchedule(t, Config{Nodes: 3, CacheMode: true}, fault.Fault{Kind: fault.EvictVolatile, Nodes: all}, fault.Fault{Kind: fault.EvictAllKeys, Nodes: all[:1]})
	require.NoError(t, err)
	require.Equal(t, Clean, out.Verdict, "the ledger is no leftover: %s %+v", out.Reason, out.Violations)
	require.True(t, out.CacheMode)
	for _, f := range out.Faults {
		require.Empty(t, f.Error)
	}
}

func TestAnEvictionCostsAQuarantineExceptInCacheMode(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	const ttl = 3 * time.Second
	for name, c := range map[string]Config{"default": {}, "cache mode": {CacheMode: true}, "best effort": {BestEffort: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // they mostly wait
			c.Nodes = 1
			c.Scenarios = []string{"eviction"}
			c.ScenariosOnly = true
			c.TTL = ttl
			c.NodeTimeout = time.Second
			c.Dir = t.TempDir()

			out, err := Run(t.Context(), c)
			require.NoError(t, err)
			if c.BestEffort {
				require.Equal(t, Violated, out.Verdict, out.Reason)
				return
			}
			require.Equal(t, Clean, out.Verdict, "%s %+v", out.Reason, out.Violations)

			var said string
			for _, text := range out.files {
				said += string(text)
			}
			require.Equal(t, !c.CacheMode, strings.Contains(said, "quarantined"))
		})
	}
}
