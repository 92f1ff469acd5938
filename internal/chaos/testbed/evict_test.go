package testbed

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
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
		tb := new(Testbed)
		tb.noteEviction(strings.Fields(c.before), strings.Fields(c.after), "# Stats\r\nevicted_keys:"+c.evicted+"\r\n")
		require.Equal(t, c.shows, tb.WhyNotEvicted("job") == "", name)
	}

	tb := new(Testbed)
	tb.noteEviction([]string{"{b1}job"}, nil, "evicted_keys:1")
	tb.noteEviction([]string{"{b2}job"}, []string{"{b2}job"}, "evicted_keys:1")
	require.Contains(t, tb.WhyNotEvicted("job"), `did not evict the key of "job"`, "one server has kept it")
}

func TestAnEvictionIsRealAndLeavesTheSettings(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	m := &Member{opt: &redis.Options{Addr: server.Addr()}}
	require.NoError(t, admin.Set(t.Context(), "lock", 1, time.Hour).Err())
	require.NoError(t, admin.Set(t.Context(), "ledger", 1, 0).Err())
	settings := admin.ConfigGet(t.Context(), "maxmemory").Val()
	left := func() []string { return admin.Keys(t.Context(), "*").Val() }

	users := &Testbed{HasUserNodes: true}
	require.EqualError(t, users.evict(t.Context(), fault.EvictAllKeys, m), "only self-hosted servers are made to evict")
	require.Len(t, left(), 2, "the server is a user's")

	tb := new(Testbed)
	require.NoError(t, tb.evict(t.Context(), fault.EvictVolatile, m))
	require.Equal(t, []string{"ledger"}, left())
	require.NoError(t, tb.evict(t.Context(), fault.EvictAllKeys, m))
	require.Empty(t, left())
	require.Equal(t, "2", admin.InfoMap(t.Context(), "stats").Item("Stats", "evicted_keys"))
	require.Equal(t, settings, admin.ConfigGet(t.Context(), "maxmemory").Val())
	require.Equal(t, "noeviction", admin.ConfigGet(t.Context(), "maxmemory-policy").Val()["maxmemory-policy"])
}
