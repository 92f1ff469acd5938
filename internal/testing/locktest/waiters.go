package locktest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
)

// FairWorld runs f in virtual time, over nodes that take a millisecond, and clients
// whose pipelines are open.
func FairWorld(t *testing.T, nodes, clients int, f func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := MemNodes(nodes)
		var all []*redlock.Locker
		for range clients {
			l := OverMem(t, mems, redlock.WithMaxTTL(10*time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
			all = append(all, l)
		}
		require.NoError(t, all[0].Init(t.Context()))
		for _, l := range all {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		for _, n := range mems {
			n.Delay(time.Millisecond)
		}
		f(t, mems, all)
	})
}

// FairTurns lets callers queue, and tells in which order they had the name.
type FairTurns struct {
	t     *testing.T
	Order chan int
	Ended chan error
}

// NewFairTurns begins a record of turns.
func NewFairTurns(t *testing.T) *FairTurns {
	return &FairTurns{t: t, Order: make(chan int, 1000), Ended: make(chan error, 1000)}
}

// Queue lets l queue for x as caller i, hold it for a moment, and release it. It
// returns when the caller waits.
func (q *FairTurns) Queue(ctx context.Context, l *redlock.Locker, i int, opts ...redlock.LockOption) {
	q.t.Helper()
	go func() {
		lease, err := l.Acquire(ctx, "x", append(opts, redlock.WithFair(), redlock.WithLabel(fmt.Sprint("caller ", i)))...)
		if err == nil {
			q.Order <- i
			time.Sleep(3 * time.Millisecond)
			err = lease.Release(context.Background())
		}
		q.Ended <- err
	}()
	time.Sleep(20 * time.Millisecond)
	synctest.Wait()
}

// Took is the order of n grants.
func (q *FairTurns) Took(n int) (order []int) {
	q.t.Helper()
	for range n {
		require.NoError(q.t, <-q.Ended)
		order = append(order, <-q.Order)
	}
	return order
}

// EnqueueDeadWaiter puts a waiter that is dead into the queue of x, on all nodes.
func EnqueueDeadWaiter(t *testing.T, l *redlock.Locker, who string, ticket int64) {
	t.Helper()
	answers, err := NodesOf(l).Ask(t.Context(), nil, func(int) backend.Call {
		c := backend.Call{Op: backend.Acquire, Key: "lock:x", Token: "of the dead", TTL: time.Second}
		c.Queue = backend.Queue{
			QueueKey: backend.QueuePrefix + c.Key, EndsKey: backend.EndsPrefix + c.Key, TicketKey: backend.TicketPrefix + c.Key,
			Who: backend.ChannelPrefix + who, Ticket: ticket, Lease: waiters.WaiterLease, TicketTTL: waiters.TicketLife(waiters.WaiterLease), Places: QueueCapacity,
		}
		return c
	})
	require.NoError(t, err)
	for _, a := range answers {
		require.Equal(t, backend.Held, a.Code)
	}
}

// NextHolder has another caller of the process wait for a name, after which it is released
// and handed over.
func NextHolder(t *testing.T, l *redlock.Locker, lease *redlock.Lease, before func(), opts ...redlock.LockOption) *redlock.Lease {
	t.Helper()
	got := make(chan *redlock.Lease)
	go func() {
		heir, err := l.Acquire(t.Context(), lease.Names()[0], opts...)
		if err != nil {
			t.Error(err)
		}
		got <- heir
	}()
	synctest.Wait()
	before()
	require.NoError(t, lease.Release(t.Context()))
	return <-got
}

// SharedWorld runs f over three nodes and two clients, in virtual time.
func SharedWorld(t *testing.T, f func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker), opts ...redlock.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := MemNodes(3)
		a, b := OverMem(t, mems, opts...), OverMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		f(t, mems, a, b)
	})
}

// StartReaders is readers that come and overlap, until stop.
func StartReaders(t *testing.T, l *redlock.Locker) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			time.Sleep(time.Duration(i) * 100 * time.Millisecond)
			for ctx.Err() == nil {
				if lease, err := l.AcquireShared(ctx, "x", redlock.WithWait(0)); err == nil {
					time.Sleep(400 * time.Millisecond)
					_ = lease.Release(t.Context())
				} else {
					time.Sleep(50 * time.Millisecond)
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// WakeWorld runs f over three nodes and two Lockers, which act as two processes.
func WakeWorld(t *testing.T, f func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := MemNodes(3)
		for _, n := range mems {
			n.Delay(100 * time.Microsecond)
		}
		a, b := OverMem(t, mems), OverMem(t, mems)
		require.NoError(t, a.Init(t.Context()))
		StopListWatch(a, b) // calls are counted
		for _, l := range []*redlock.Locker{a, b} {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		f(t, mems, a, b)
	})
}

// WaitInBackground lets l wait for a name, until ctx ends.
func WaitInBackground(ctx context.Context, l *redlock.Locker, name string) <-chan error {
	done := make(chan error, 1)
	go func() {
		lease, err := l.Acquire(ctx, name)
		if err == nil {
			err = lease.Release(context.Background())
		}
		done <- err
	}()
	return done
}

// RegisteredAt is the node where l is registered and rests, -1 for none.
func RegisteredAt(l *redlock.Locker, name string) (node int) {
	if front, _ := LinesOf(l).Front(name); front.Stage == waiters.StageRest {
		return front.Node
	}
	return -1
}

// FarWorld runs f in virtual time, over three nodes and one connected Locker for each of roundTrips. The node
// timeout of a Locker is a quarter above its round trip, as the default of 250 ms is above 200 ms.
func FarWorld(t *testing.T, roundTrips []time.Duration, f func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := InitialisedNodes(t, 3)
		var all []*redlock.Locker
		for _, roundTrip := range roundTrips {
			var nodes []redlock.Node
			for _, n := range mems {
				nodes = append(nodes, redlock.NodeOver(farListener{FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return roundTrip / 2 }}}))
			}
			l, err := redlock.New(nodes, redlock.WithNodeTimeout(roundTrip*5/4), NoLog)
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			StopListWatch(l)
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
			all = append(all, l)
		}
		f(t, mems, all)
	})
}

// farListener is a FarDialer whose node wakes waiters, with the same delay.
type farListener struct{ FarDialer }

func (f farListener) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	time.Sleep(2 * f.Trip())
	s, err := f.Dialer.(backend.Listener).Listen(ctx, channel, timeout)
	if err != nil {
		return nil, err
	}
	return &farSubscription{s, f.Trip}, nil
}

type farSubscription struct {
	backend.Subscription
	trip func() time.Duration
}

func (s *farSubscription) Next() (string, error) {
	defer time.Sleep(s.trip())
	return s.Subscription.Next()
}
