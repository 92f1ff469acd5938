package cli

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// requireExactSale requires that the demo oversold without the lock, and sold exactly the stock with it.
func requireExactSale(t *testing.T, r said) demoJSON {
	t.Helper()
	require.Equal(t, 0, r.code, r.err)
	var out demoJSON
	require.NoError(t, json.Unmarshal([]byte(r.out), &out))
	require.Equal(t, out.Stock, out.Sold)
	require.Zero(t, out.Overlaps)
	require.Positive(t, out.OversoldWithoutLock, "the mutex has to fail for the story")
	require.Len(t, out.Faults, 2, "%+v", out.Faults)
	require.Less(t, out.Seconds, 30.0)
	return out
}

// On in-memory nodes, the demo oversells without the lock and sells exactly the stock with it, despite two faults.
func TestDemoInMemory(t *testing.T) {
	for seed := range 5 {
		requireExactSale(t, call(t, nil, "--json", "demo", "--seed", strconv.Itoa(seed)))
	}
	out := requireExactSale(t, call(t, nil, "--json", "demo", "--buyers", "40", "--stock", "10", "--products", "1"))
	require.Equal(t, 10, out.Sold)
	r := call(t, nil, "demo")
	require.Contains(t, r.out, "OVERSOLD")
	require.Contains(t, r.out, "exact")
}

// On five Redis servers of its own, the demo oversells without the lock and sells exactly the stock with it, despite two
// faults.
func TestDemoSelfHosted(t *testing.T) {
	testmain.Long(t)
	newFleet(t) // only to fail or skip where there is no redis-server
	requireExactSale(t, call(t, nil, "--json", "demo", "--self-hosted", "5"))
}

func TestDemo_LeavesNoKeysOnTheUsersNodes(t *testing.T) {
	testmain.Long(t)
	f := newFleet(t)
	requireExactSale(t, call(t, f.env, "--json", "--nodes", strings.Join(f.addrs(), ","), "demo"))
	for _, s := range f.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		keys, err := c.Keys(t.Context(), "*").Result()
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"redlock:seal:lock:", "redlock:o:lock:"}, keys, "their seal, and nothing of the demo's")
		require.NoError(t, c.Close())
	}
}

// A node that was cut off may keep any kind of the demo's keys. The demo removes them all, and no other key.
func TestDemoRemovesItsOwnKeysOnly(t *testing.T) {
	testmain.Long(t)
	f := newFleet(t)
	c := redis.NewClient(&redis.Options{Addr: f.servers[0].Addr()})
	defer c.Close()
	theirs := []string{"redlock:seal:lock:", "redlock:o:lock:", "lock:product:0", "redlock:w:lock:product:0", "demo-2:product:0", "x:demo-1:", "redlock:l:x:demo-1:"}
	keys := append([]string{"redlock:seal:demo-1:", "redlock:quarantine:demo-1:", "demo-1:product:0"}, theirs[2:]...)
	for kind := 'a'; kind <= 'z'; kind++ {
		keys = append(keys, "redlock:"+string(kind)+":demo-1:product:0")
	}
	for _, key := range keys {
		require.NoError(t, c.Set(t.Context(), key, "1", time.Minute).Err())
	}
	require.NoError(t, removeKeys(t.Context(), c, "demo-1:"))
	left, err := c.Keys(t.Context(), "*").Result()
	require.NoError(t, err)
	require.ElementsMatch(t, theirs, left)
}

// The Lockers of the demo reach nodes that answer within --node-timeout, or within its default.
func TestDemo_WorksWithHighLatency(t *testing.T) {
	for timeout, roundTrip := range map[time.Duration]time.Duration{0: 110 * time.Millisecond, 4 * time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := &trialNodes{prefix: "demo:"}
			for _, n := range locktest.MemNodes(3) {
				f.nodes = append(f.nodes, redlock.NodeOver(locktest.FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return roundTrip / 2 }}))
			}
			lockers, err := new(demoCmd).servers(appWithTimeout(t, timeout), f)
			require.NoError(t, err)
			defer closeAll(lockers)
			_, err = lockers[0].Acquire(t.Context(), "x", redlock.WithWait(10*roundTrip))
			require.NoError(t, err)
		})
	}
}

// farServer answers every command of a client after a round trip, and without a connection.
type farServer struct{ roundTrip time.Duration }

func (farServer) DialHook(next redis.DialHook) redis.DialHook { return next }

func (farServer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (s farServer) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, _ redis.Cmder) error {
		time.Sleep(s.roundTrip)
		return ctx.Err()
	}
}

func TestDemo_CleansUpWithHighLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clients []*redis.Client
		for range 5 {
			c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
			c.AddHook(farServer{2 * time.Second})
			clients = append(clients, c)
		}
		var notices strings.Builder
		a := appWithTimeout(t, 2100*time.Millisecond)
		a.stderr = &notices
		a.cleanUp(clients, "demo:")
		require.Empty(t, notices.String())
	})
}
