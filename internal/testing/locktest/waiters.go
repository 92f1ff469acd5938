package locktest

import (
	"context"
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

// EnqueueDeadWaiter puts a waiter that is dead into the queue of x, on all nodes.
func EnqueueDeadWaiter(t *testing.T, l *redlock.Locker, who string, number int64) {
	t.Helper()
	EnqueueDeadWaiterFor(t, l, "x", who, number)
}

// EnqueueDeadWaiterFor is EnqueueDeadWaiter for any lock.
func EnqueueDeadWaiterFor(t *testing.T, l *redlock.Locker, name, who string, number int64) {
	t.Helper()
	answers, err := NodesOf(l).Ask(t.Context(), nil, func(int) backend.Call {
		c := waiters.QueueCall(backend.Register, DefaultPrefix+name, "")
		c.CounterKey, c.LabelKey = backend.QueueCounterPrefix+c.Key, backend.LabelKey(c.Key)
		c.Who, c.Number, c.Highest, c.Lease, c.Count = backend.ChannelPrefix+who, number, number, waiters.EntryLife, 1
		return c
	})
	require.NoError(t, err)
	for _, a := range answers {
		require.Equal(t, backend.OK, a.Code)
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
		require.NoError(t, a.InitForce(t.Context()))
		StopListWatch(a, b) // calls are counted
		for _, l := range []*redlock.Locker{a, b} {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		f(t, mems, a, b)
	})
}

// FarWorld runs f in virtual time, over three nodes and one connected Locker for each of roundTrips. The node
// timeout of a Locker is a quarter above its round trip, as the default of 250 ms is above 200 ms.
func FarWorld(t *testing.T, roundTrips []time.Duration, f func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := InitialisedNodes(t, 3)
		var all []*redlock.Locker
		for _, roundTrip := range roundTrips {
			all = append(all, Far(t, mems, func(int) time.Duration { return roundTrip }, nil, redlock.WithNodeTimeout(roundTrip*5/4)))
		}
		f(t, mems, all)
	})
}

// Far returns a connected Locker without a log, which has a round trip of its own to each node, and is woken with the same
// delay. sent, which may be nil, sees each batch of calls that the Locker sends.
func Far(t *testing.T, mems []*memnode.Node, roundTrip func(node int) time.Duration, sent func(node int, calls []backend.Call), opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var nodes []redlock.Node
	for i, n := range mems {
		far := FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return roundTrip(i) / 2 }}
		d := farListener{Dialer: far, far: far}
		if sent != nil {
			d.Dialer = interceptedDialer{far, func(calls []backend.Call, replies []backend.Reply, next Run) error {
				sent(i, calls)
				return next(calls, replies)
			}}
		}
		nodes = append(nodes, redlock.NodeOver(d))
	}
	l, err := redlock.New(nodes, append(opts, NoLog)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	StopListWatch(l)
	require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	return l
}

// farListener is a way to a node that wakes waiters, with the delay of far.
type farListener struct {
	backend.Dialer
	far FarDialer
}

func (f farListener) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	time.Sleep(2 * f.far.Trip())
	s, err := f.far.Dialer.(backend.Listener).Listen(ctx, channel, timeout)
	if err != nil {
		return nil, err
	}
	far := &farSubscription{s, make(chan farMessage, 1024)}
	go func() {
		for err == nil {
			var text string
			text, err = s.Next()
			far.underWay <- farMessage{text, err, time.Now().Add(f.far.Trip())}
		}
	}()
	return far, nil
}

// farSubscription delays each message by itself, so a burst arrives as a burst.
type farSubscription struct {
	backend.Subscription
	underWay chan farMessage
}

type farMessage struct {
	text    string
	err     error
	arrives time.Time
}

func (s *farSubscription) Next() (string, error) {
	m := <-s.underWay
	time.Sleep(time.Until(m.arrives))
	return m.text, m.err
}
