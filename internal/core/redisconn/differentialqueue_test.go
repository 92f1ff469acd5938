package redisconn_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// entry returns one of few waiters for a lock, some without a subscription, with numbers in another order than the
// calls.
func (w *twins) entry(key string) backend.Queue {
	q := backend.Queue{
		QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key, CounterKey: backend.QueueCounterPrefix + key, InTurn: true,
		Who:   fmt.Sprintf("channel%d.1%s", w.rnd.IntN(4), [...]string{"w", "r", "r", "f"}[w.rnd.IntN(4)]),
		Lease: w.ttl(), Count: 1 + w.rnd.IntN(4), Number: [...]int64{0, 1, 2, 3, 4, 1<<52 + 1}[w.rnd.IntN(6)],
		Highest: [...]int64{0, 0, 3, 1<<52 + 7}[w.rnd.IntN(4)],
	}
	notes := [...]string{"", q.Who + "\n1 1 a", q.Who + "\n1 2 a"}
	q.EntryInfo = notes[w.rnd.IntN(3)]
	q.LastEntryInfo = notes[w.rnd.IntN(3)]
	return q
}

// queue gives half of the calls that may have one a queue.
func (w *twins) queue(c *backend.Call, key string) {
	if w.rnd.IntN(2) == 0 {
		c.Queue = w.entry(key)
	}
}

// waiter makes a call one that only waiters send.
func (w *twins) waiter(c *backend.Call, key string) {
	c.Op = [...]backend.Op{backend.Register, backend.Register, backend.Leave, backend.Leave, backend.Leave, backend.Yield, backend.Notify, backend.Read}[w.rnd.IntN(8)]
	c.Queue = w.entry(key)
	switch {
	case c.Op == backend.Read:
		w.also(c)
		c.TokensOnly = w.rnd.IntN(3) == 0
	case c.Op == backend.Yield:
		c.Channel = w.pick("channel", 4)
	case c.Op == backend.Leave && w.rnd.IntN(2) == 0:
		w.lead(c)
	}
}

// lead makes a call that of the first entry, which a random waiter seldom is.
func (w *twins) lead(c *backend.Call) {
	if queue := w.mem.Members(c.QueueKey); len(queue) > 0 {
		c.Who = queue[0]
	}
}

// strayQueue breaks one of the keys of a queue on both.
func (w *twins) strayQueue(key string) {
	ctx := w.t.Context()
	key = []string{backend.QueuePrefix, backend.EndsPrefix, backend.QueueCounterPrefix}[w.rnd.IntN(3)] + key
	require.NoError(w.t, w.admin.Del(ctx, key).Err())
	w.mem.Delete(key)
	if w.rnd.IntN(2) == 0 {
		require.NoError(w.t, w.admin.RPush(ctx, key, "x").Err())
		w.mem.PutList(key)
	}
}

// sameQueuePosition reports whether two positions differ only in their times.
func sameQueuePosition(a, b *backend.QueuePosition, slack time.Duration) bool {
	if a == nil || b == nil {
		return a == b
	}
	near := func(x, y int64) bool { return x == y || x < 1<<52 && max(x-y, y-x) <= slack.Microseconds() }
	return a.Counter == b.Counter && a.Length == b.Length && a.Ahead == b.Ahead && near(a.Offer, b.Offer) && (a.Wait-b.Wait).Abs() <= slack
}

// sameKeyState reports whether two states differ only in their times.
func sameKeyState(a, b backend.KeyState, slack time.Duration) bool {
	if a.TTL >= 0 && b.TTL >= 0 && (a.TTL-b.TTL).Abs() <= slack {
		a.TTL = b.TTL
	}
	return a == b
}

// contender returns a random call of a lock's holders and waiters.
func (w *twins) contender() backend.Call {
	key := w.pick("lock:", 2)
	c := backend.Call{Key: key, Token: w.pick("token", 2), TTL: w.ttl(), Queue: w.entry(key)}
	switch w.rnd.IntN(20) {
	case 0, 1, 2, 3, 4:
		c.Op = backend.Acquire
		if w.rnd.IntN(2) == 0 {
			w.lead(&c)
		}
	case 5, 6, 7, 8, 9, 10:
		c.Op = backend.Release
	default:
		w.waiter(&c, key)
		if c.Op == backend.Register && w.rnd.IntN(3) == 0 {
			w.lead(&c)
		}
		return c
	}

	c.Shared = w.rnd.IntN(3) == 0
	if c.Shared {
		return c
	}

	w.also(&c)
	if w.rnd.IntN(2) == 0 {
		c.LabelKey = backend.LabelKey(key)
		c.Label = w.pick("label", 2)
	}
	if c.Op == backend.Acquire {
		w.fence(&c, key)
	}
	return c
}

// Among all calls those of a queue seldom meet, so here they are alone.
func TestDifferentialQueue(t *testing.T) {
	for seed := range uint64(testmain.Share(t, 4)) {
		w := newTwins(t, seed)
		w.listen()
		for i := range 2000 {
			if i%40 == 0 {
				w.heard()
				w.state(t.Context())
			}
			switch i % 200 {
			case 0:
				require.NoError(t, w.admin.FlushAll(t.Context()).Err())
				w.mem.Flush()
			case 160:
				w.strayQueue(w.pick("lock:", 2))
			}
			w.compare([]backend.Call{w.contender()})
		}
		w.heard()
	}
}
