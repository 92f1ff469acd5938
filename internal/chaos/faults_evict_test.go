package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestUserServersAreNeverMadeToEvict(t *testing.T) {
	c := Config{URLs: []string{"a", "b", "c"}, NodeCommand: "true", CacheMode: true}
	eviction := scenarios[slices.Index(ScenarioNames(), "eviction")]
	require.Contains(t, eviction.lacking(c), "would evict your own keys")
	require.False(t, c.makes(fault.EvictVolatile) || c.makes(fault.EvictAllKeys))
}

func TestRandomFaultsEvictOnlyInCacheMode(t *testing.T) {
	for _, d := range testbed.Deployments() {
		for _, mode := range []bool{false, true} {
			seen := countKinds(Schedule(1, Config{Nodes: 3, Deployment: d, For: 10 * time.Minute, CacheMode: mode}))
			require.Equal(t, mode, seen[fault.EvictVolatile] > 0, d)
			require.Equal(t, mode, seen[fault.EvictAllKeys] > 0, d)
		}
	}
}

func TestCacheModeIsCleanUnderEvictions(t *testing.T) {
	testmain.Long(t)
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
