package redisconn

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// queue gives half of the calls that may have one a queue, with few waiters, of which
// one is deaf, and tickets in another order than the calls.
func (w *twins) queue(c *backend.Call, key string) {
	if c.Op != backend.Leave && w.rnd.IntN(2) == 0 || len(c.Also) > 0 {
		return
	}
	c.Queue = backend.Queue{
		QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key, TicketKey: backend.TicketPrefix + key,
		Who: fmt.Sprintf("channel%d.%d label.", w.rnd.IntN(4), w.rnd.IntN(2)), Lease: w.ttl(), TicketTTL: w.ttl(), Places: 5,
	}
	switch w.rnd.IntN(4) {
	case 0:
		c.Who = ""
	case 1:
		c.Ticket = 1<<50 + int64(w.rnd.IntN(1000))
	default:
		c.Ticket = 1 + int64(w.rnd.IntN(5))
	}
	if c.Op == backend.Leave {
		c.WakeKey = backend.WakePrefix + key
	}
}

// strayQueue breaks one of the keys of a queue on both.
func (w *twins) strayQueue(key string) {
	ctx := w.t.Context()
	key = []string{backend.QueuePrefix, backend.EndsPrefix, backend.TicketPrefix}[w.rnd.IntN(3)] + key
	require.NoError(w.t, w.admin.Del(ctx, key).Err())
	w.mem.Delete(key)
	if w.rnd.IntN(2) == 0 {
		require.NoError(w.t, w.admin.RPush(ctx, key, "x").Err())
		w.mem.PutList(key)
	}
}

// queueCalls are calls about one queue, on both.
func (w *twins) queueCalls() (do func(c backend.Call) backend.Reply, try func(token, who string, ticket int64) backend.Call, queue func() []string, value func() string) {
	t := w.t
	do = func(c backend.Call) backend.Reply {
		t.Helper()
		if c.Key == "" {
			c.Key = "k"
		}
		c.QueueKey, c.EndsKey, c.TicketKey = "q", "e", "t"
		c.TTL, c.TicketTTL, c.Places = time.Minute, time.Minute, 3
		if c.Lease == 0 {
			c.Lease = 30 * time.Second
		}
		replies := w.ask([]backend.Call{c})
		require.Empty(t, difference(&replies[0][0], &replies[1][0], w.slack()), "%+v", replies)
		return replies[0][0]
	}
	try = func(token, who string, ticket int64) backend.Call {
		return backend.Call{Op: backend.Acquire, Token: token, Queue: backend.Queue{Who: who, Ticket: ticket}}
	}
	value = func() string { return do(backend.Call{Op: backend.Inspect}).Value }
	queue = func() (all []string) {
		for _, q := range do(backend.Call{Op: backend.Inspect}).Queue {
			all = append(all, q.Who)
		}
		return all
	}
	return do, try, queue, value
}

// The rules of a queue, one by one, on both.
func TestDifferentialQueue(t *testing.T) {
	w := newTwins(t, 1)
	do, try, queue, value := w.queueCalls()
	require.Equal(t, backend.OK, do(try("holder", "", 0)).Code, "nobody queues")
	require.Equal(t, backend.Held, do(try("t1", "b.1", 20)).Code)
	require.Equal(t, backend.Held, do(try("t2", "a.1", 20)).Code)
	r := do(try("t3", "c.1", 10))
	require.Equal(t, backend.Held, r.Code)
	require.Equal(t, 3, r.Length)
	require.Greater(t, r.TTL, 50*time.Second, "what is left of the lock")
	require.Equal(t, []string{"c.1", "a.1", "b.1"}, queue(), "by ticket, then by name")
	require.Equal(t, backend.Full, do(try("t4", "d.1", 30)).Code)
	require.Equal(t, backend.Held, do(try("t3", "c.1", 99)).Code)
	require.Equal(t, []string{"c.1", "a.1", "b.1"}, queue(), "who has a place keeps it")

	release := backend.Call{Op: backend.Release, Token: "holder", WakeKey: "w"}
	require.Equal(t, backend.Deleted, do(release).Code)
	require.Equal(t, "reserved:c.1", value())
	require.Equal(t, backend.Held, do(try("t5", "", 0)).Code, "it is kept")
	require.Equal(t, backend.Held, do(try("t2", "a.1", 20)).Code)
	do(backend.Call{Op: backend.Leave, WakeKey: "w", Queue: backend.Queue{Who: "c.1"}})
	require.Equal(t, "reserved:a.1", value(), "it is kept for the next")
	require.Equal(t, backend.OK, do(try("t6", "0.1", 5)).Code, "the first takes what was kept for another")
	do(backend.Call{Op: backend.Leave, WakeKey: "w", Queue: backend.Queue{Who: "0.1"}})
	require.Equal(t, []string{"a.1", "b.1"}, queue())
	require.Equal(t, "t6", value(), "a Leave after the name was won changes nothing else")
	require.Equal(t, backend.Gone, do(backend.Call{Op: backend.Release, Token: "other"}).Code)
	require.Equal(t, "t6", value())
	require.Equal(t, backend.Deleted, do(backend.Call{Op: backend.Release, Token: "t6"}).Code)
	require.Empty(t, value(), "an undo keeps it for nobody")

	// Far ahead of the clock, so that the next ticket is the counter's.
	require.Equal(t, backend.Held, do(try("t7", "far.1", 1<<52)).Code)
	require.EqualValues(t, 1<<52+1, do(try("t8", "", 0)).Ticket)
	do(backend.Call{Op: backend.Leave, WakeKey: "w", Queue: backend.Queue{Who: "far.1"}})

	// The dead are removed all together, and what was kept for them is free.
	soon := try("t9", "dead.1", 1)
	soon.Lease = 200 * time.Millisecond
	require.Equal(t, backend.OK, do(try("blocks", "a.1", 20)).Code)
	do(soon)
	do(backend.Call{Op: backend.Release, Token: "blocks", WakeKey: "w"})
	require.Equal(t, "reserved:dead.1", value())
	require.Eventually(t, func() bool {
		left, err := w.admin.Exists(t.Context(), "k").Result()
		_, _, stands := w.mem.Get("k")
		return err == nil && left == 0 && !stands
	}, 5*time.Second, time.Millisecond, "what is kept for a waiter lives as long as its entry")
	require.Equal(t, backend.OK, do(try("t10", "a.1", 20)).Code)
	require.Equal(t, []string{"a.1", "b.1"}, queue())
	w.state(t.Context())
}

// A queue's key that is no set ends a Leave there, with what stands behind it as it was.
func TestDifferentialLeaveOfABrokenQueue(t *testing.T) {
	w := newTwins(t, 1)
	do, try, _, _ := w.queueCalls()
	require.Equal(t, backend.OK, do(try("holder", "a.1", 5)).Code)
	require.NoError(t, w.admin.Del(t.Context(), "q").Err())
	require.NoError(t, w.admin.RPush(t.Context(), "q", "x").Err())
	w.mem.PutList("q")
	require.Equal(t, backend.Error, do(backend.Call{Op: backend.Leave, WakeKey: "w", Queue: backend.Queue{Who: "a.1"}}).Code)
	require.Contains(t, w.mem.Keys(), "e")
	w.state(t.Context())
}
