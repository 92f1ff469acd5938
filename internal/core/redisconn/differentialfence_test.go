package redisconn_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// fence gives half of the acquires, and every Raise, a counter. What is proposed is
// behind TIME, ahead of it within what is taken, or too far ahead; or far beyond
// all clocks, so that the counter goes on by blocks, which are equal on both.
func (w *twins) fence(c *backend.Call, key string) {
	if c.Op == backend.Acquire && w.rnd.IntN(2) == 0 {
		return
	}
	now := time.Now().UnixMicro()
	c.FenceKey = backend.FencePrefix + key
	c.Block = int64(1 + w.rnd.IntN(9))
	c.FenceTTL = w.ttl()
	c.Limit = time.Minute.Microseconds()
	switch w.rnd.IntN(5) {
	case 0:
	case 1:
		c.Fence = now - 1000
	case 2:
		c.Fence = now + 500_000
	case 3:
		c.Fence = now + 10_000_000
	case 4:
		c.Fence = now + 1_000_000_000
		c.Limit = 2_000_000_000
	}
	if c.Op == backend.Raise && c.Fence < now+10_000_000 {
		c.Fence = now - 600_000_000 // not so near a counter that two clocks disagree about it
	}
}

// sameCounter says whether two counters took the time of two clocks that were asked
// one after the other.
func sameCounter(a, b string, slack time.Duration) bool {
	x, err1 := strconv.ParseInt(a, 10, 64)
	y, err2 := strconv.ParseInt(b, 10, 64)
	return err1 == nil && err2 == nil && (time.Duration(x-y)*time.Microsecond).Abs() <= slack
}

// The counter's own rules, one by one, on both.
func TestDifferentialFence(t *testing.T) {
	w := newTwins(t, 1)
	now := time.Now().UnixMicro()

	try := func(put string, c backend.Call) (real7, mem backend.Reply) {
		t.Helper()
		ctx := t.Context()
		require.NoError(t, w.admin.FlushAll(ctx).Err())
		w.mem.Flush()
		if put != "" {
			require.NoError(t, w.admin.Set(ctx, "f", put, 0).Err())
			w.mem.Put("f", put, 0)
		}

		c.Key = "k"
		c.Token = "t"
		c.FenceKey = "f"
		c.FenceTTL = time.Hour
		c.TTL = time.Minute
		if c.Block == 0 {
			c.Block = 9
		}
		calls := []backend.Call{c}
		if c.Op == backend.Raise {
			calls = []backend.Call{{Op: backend.Acquire, Key: "k", Token: "t", TTL: time.Minute}, c}
		}

		replies := w.ask(calls)
		last := len(calls) - 1
		require.Empty(t, difference(&replies[0][last], &replies[1][last], w.slack()))
		w.state(ctx)
		return replies[0][last], replies[1][last]
	}

	both := func(put string, c backend.Call, code backend.Code, fence int64) {
		t.Helper()
		for _, r := range func() []backend.Reply { a, b := try(put, c); return []backend.Reply{a, b} }() {
			require.Equal(t, code, r.Code, "%v", r.Err)
			require.Equal(t, fence, r.Fence)
		}
	}

	const far, most = 1 << 52, 1<<53 - 1<<40
	acquire := backend.Call{Op: backend.Acquire}
	both(fmt.Sprint(far), acquire, backend.OK, far+9)
	both(fmt.Sprint(most), acquire, backend.OK, most+9)
	both(fmt.Sprint(most+1), acquire, backend.Error, 0)
	both("garbage", acquire, backend.Error, 0)
	acquire.Fence = now + 900_000
	both("", acquire, backend.OK, now+900_000)
	both(fmt.Sprint(now+900_000), acquire, backend.OK, now+900_009)
	acquire.Fence = now + 100_000_000
	if r, _ := try("", acquire); r.Fence >= acquire.Fence || r.Fence < now {
		t.Fatalf("a proposal far ahead was taken: %d at %d", r.Fence, now)
	}

	raise := backend.Call{Op: backend.Raise, Fencing: backend.Fencing{Fence: now + 100_000_000, Limit: 50_000_000}}
	both("", raise, backend.Ahead, 0)
	both(fmt.Sprint(raise.Fence), raise, backend.Mine, 0)
	both(fmt.Sprint(raise.Fence-9), raise, backend.Mine, 0)
	both(fmt.Sprint(now+49_000_000), backend.Call{Op: backend.Raise, Fencing: backend.Fencing{Fence: now + 98_000_000, Limit: raise.Limit}}, backend.Ahead, 0)
	both(fmt.Sprint(raise.Fence), backend.Call{Op: backend.Raise, Fencing: backend.Fencing{Fence: raise.Fence + raise.Limit + 1, Limit: raise.Limit}}, backend.Ahead, 0)
	raise.Limit = 200_000_000
	both("", raise, backend.Mine, 0)
	both("garbage", raise, backend.Mine, 0)
	raise.Fence = far
	both("", raise, backend.Ahead, 0)
	raise.Fence = far
	raise.Limit = far
	both("7", raise, backend.Mine, 0)
}
