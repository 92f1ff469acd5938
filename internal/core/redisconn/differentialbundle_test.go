package redisconn_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// TestDifferentialBundles runs batches of releases among acquires of few names on both,
// over servers that forget the scripts now and then.
func TestDifferentialBundles(t *testing.T) {
	w := newTwins(t, 1)
	rnd := rand.New(rand.NewPCG(7, 7))
	bundled := 0

	for turn := range 400 {
		var calls []backend.Call
		for range 1 + rnd.IntN(30) {
			key := fmt.Sprint("lock:", rnd.IntN(6))
			token := fmt.Sprint("token", rnd.IntN(2))
			c := redisconn.FreeCall(key, token)
			switch rnd.IntN(5) {
			case 0, 1:
				c = redistest.Acquire(key, token)
			case 2:
				c.Op = [...]backend.Op{backend.Acquire, backend.Register}[rnd.IntN(2)]
				c.InTurn = true
				c.TTL = time.Minute
				c.Who = fmt.Sprint("channel.", rnd.IntN(3), "w")
				c.Number = int64(rnd.IntN(3))
				c.Lease = time.Minute
			}
			calls = append(calls, c)
		}

		if turn%50 == 25 { // some keys get a value of another type
			w.admin.Del(t.Context(), "lock:1", backend.QueuePrefix+"lock:2")
			w.admin.RPush(t.Context(), "lock:1", "x")
			w.admin.RPush(t.Context(), backend.QueuePrefix+"lock:2", "x")
			w.mem.Delete("lock:1")
			w.mem.Delete(backend.QueuePrefix + "lock:2")
			w.mem.PutList("lock:1")
			w.mem.PutList(backend.QueuePrefix + "lock:2")
		}

		bundled += len(redisconn.Bundles(calls))
		w.compare(calls)
	}

	require.Greater(t, bundled, 300)
	w.state(t.Context())
}

// Bundles leave the replies and the keys that the same calls leave one by one, whatever their labels and TTLs.
func TestBundlesDoWhatTheirCallsDoAlone(t *testing.T) {
	w := newTwins(t, 1)
	rnd := rand.New(rand.NewPCG(8, 8))
	w.admin.RPush(t.Context(), "lock:0", "x")
	w.mem.PutList("lock:0")

	bundled := 0
	for range 200 {
		var calls []backend.Call
		for range 1 + rnd.IntN(30) {
			key := fmt.Sprint("lock:", rnd.IntN(12))
			n := rnd.IntN(3)
			c := redisconn.FreeCall(key, fmt.Sprint("token", n))
			if rnd.IntN(2) == 0 {
				c = redistest.Acquire(key, c.Token)
				c.TTL = time.Duration(1+rnd.IntN(5)) * time.Hour
			}
			if n > 0 {
				c.LabelKey = backend.LabelKey(key)
				c.Label = fmt.Sprint("label", rnd.IntN(100))
			}
			calls = append(calls, c)
		}
		bundled += len(redisconn.Bundles(calls))

		var together, alone []backend.Reply
		w.step(func() { together = redistest.Do(t, w.conns[0], calls...) }, func() {
			for _, c := range calls {
				alone = append(alone, redistest.Do(t, w.conns[1], c)...)
			}
		})

		for i := range calls {
			require.Equal(t, alone[i], together[i], "call %d of %+v", i, calls)
		}
		w.state(t.Context())
	}

	require.Greater(t, bundled, 300)
}

// A server that forgot the scripts gets the releases of a bundle one by one.
func TestABundleMeetsAServerThatForgotTheScripts(t *testing.T) {
	w := newTwins(t, 1)
	var take, free []backend.Call
	for i := range 50 {
		key := fmt.Sprint("lock:", i)
		take = append(take, redistest.Acquire(key, "t"))
		free = append(free, redisconn.FreeCall(key, "t"))
	}
	w.compare(take)
	w.compare(free)
	w.compare(take)
	require.NoError(t, w.admin.ScriptFlush(t.Context()).Err())
	w.compare(free)
	w.compare(take)
	w.compare(free)
	known, err := w.admin.ScriptExists(t.Context(), scripts.Load("release").SHA).Result()
	require.NoError(t, err)
	require.Equal(t, []bool{true}, known, "the next ones go together again")
	require.Empty(t, w.mem.Keys())
	w.state(t.Context())
}
