package interop

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// mini is a miniredis, and a context that ends a test in which a call hangs.
type mini struct {
	*miniredis.Miniredis
	t   *testing.T
	ctx context.Context //nolint:containedctx // of one test
}

func startMini(t *testing.T) mini {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return mini{miniredis.RunT(t), t, ctx}
}

// closeAfterConnections keeps the server open until its last connection has ended. A Locker without test mode sends
// commands on which a closing miniredis panics.
func (m mini) closeAfterConnections() {
	m.t.Cleanup(func() {
		require.Eventually(m.t, func() bool { return m.CurrentConnectionCount() == 0 }, time.Minute, time.Millisecond)
	})
}

// locker returns one more process in test mode.
func (m mini) locker(opts ...redlock.Option) *redlock.Locker {
	return m.plainLocker(append(opts, redlock.WithUnsafeTestMode())...)
}

func (m mini) plainLocker(opts ...redlock.Option) *redlock.Locker {
	return m.over([]redlock.Node{redlock.Master(&redis.Options{Addr: m.Addr()})}, opts...)
}

func (m mini) over(nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	l, err := redlock.New(nodes, append(opts, redlock.WithNodeTimeout(2*time.Second))...)
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = l.Close() })
	return l
}

func (m mini) must(lease *redlock.Lease, err error) *redlock.Lease {
	m.t.Helper()
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

func (m mini) isHeld(_ *redlock.Lease, err error) {
	m.t.Helper()
	require.ErrorIs(m.t, err, redlock.ErrHeld)
}

// awaitWaiters returns when so many processes wait for the lock "job".
func (m mini) awaitWaiters(l *redlock.Locker, n int) {
	m.t.Helper()
	require.Eventually(m.t, func() bool {
		s, err := l.Inspect(m.ctx, "job")
		return err == nil && len(s.Waiting) == n
	}, 30*time.Second, time.Millisecond)
}

func TestMiniredisErrorAdvisesTestMode(t *testing.T) {
	m := startMini(t)
	m.closeAfterConnections()
	_, err := m.plainLocker(redlock.WithLogger(slog.New(slog.DiscardHandler))).Acquire(m.ctx, "job")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "WithUnsafeTestMode()")
	m.must(m.locker().TryAcquire(m.ctx, "job"))
}

func TestMiniredisLocksAndShowsTheHolder(t *testing.T) {
	m := startMini(t)
	a, b := m.locker(redlock.WithMaxTTL(time.Hour)), m.locker()
	require.NoError(t, a.InitForce(m.ctx))
	require.NoError(t, a.Health(m.ctx).Err())
	require.True(t, a.Check(m.ctx)[0].OK, "%+v", a.Check(m.ctx))
	lease := m.must(a.TryAcquire(m.ctx, "job", redlock.WithLabel("a")))
	m.isHeld(b.TryAcquire(m.ctx, "job"))
	require.NoError(t, lease.Extend(m.ctx, time.Hour))
	s, err := b.Inspect(m.ctx, "job")
	require.NoError(t, err)
	require.Equal(t, []any{true, "a", lease.Token(), time.Hour}, []any{s.Held, s.Label, s.Token, s.TTL})
	held, err := b.Held(m.ctx, "*")
	require.NoError(t, err)
	require.Len(t, held, 1)
	require.NoError(t, b.Break(m.ctx, "job", lease.Token()))
	require.ErrorIs(t, lease.Extend(m.ctx, time.Hour), redlock.ErrLost)
}

// After a flush or a restart of miniredis the lock can be acquired at once, and the fencing token still rises.
func TestMiniredisFlushedAndRestarted(t *testing.T) {
	m := startMini(t)
	l := m.locker(redlock.WithFencing(), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	var last redlock.Fence
	for _, forget := range []func(){func() {}, func() {}, m.FlushAll, m.FlushDB, func() { m.Close(); require.NoError(t, m.Restart()) }} {
		forget()
		lease := m.must(l.TryAcquire(m.ctx, "job"))
		require.Greater(t, lease.Fence(), last)
		last = lease.Fence()
		require.NoError(t, lease.Release(m.ctx))
	}
}

// No key expires meanwhile, so this shows that waiting needs no FastForward.
func TestMiniredisWaitersTakeTurns(t *testing.T) {
	type do = func(*redlock.Locker, context.Context, func(context.Context) error) error
	with := func(opts ...redlock.LockOption) do {
		return func(l *redlock.Locker, ctx context.Context, f func(context.Context) error) error {
			return l.Do(ctx, "job", f, opts...)
		}
	}

	for name, do := range map[string]do{
		"plain": with(), "fair": with(redlock.WithFair()), "fenced": with(redlock.WithFencing()), "crash pause": with(redlock.WithCrashPause(time.Hour)),
		"semaphore": func(l *redlock.Locker, ctx context.Context, f func(context.Context) error) error {
			return redlock.NewSemaphore(l, "job", 1).Do(ctx, f)
		},
		"several": func(l *redlock.Locker, ctx context.Context, f func(context.Context) error) error {
			return l.DoAll(ctx, []string{"job", "other"}, f)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := startMini(t)

			var inside atomic.Int32
			var wg sync.WaitGroup
			for range 3 {
				l := m.locker()
				for range 6 {
					wg.Go(func() {
						assert.NoError(t, do(l, m.ctx, func(ctx context.Context) error {
							defer inside.Add(-1)
							assert.EqualValues(t, 1, inside.Add(1))
							_, err := l.Inspect(ctx, "job") // work that takes a round trip
							return err
						}))
					})
				}
			}
			wg.Wait()
		})
	}
}

// A waiter that gave up and closed its Locker does not keep the next caller from the released lock.
func TestMiniredisWaiterThatGivesUp(t *testing.T) {
	m := startMini(t)
	a, b := m.locker(), m.locker()
	lease := m.must(a.TryAcquire(m.ctx, "job"))
	m.isHeld(b.Acquire(m.ctx, "job", redlock.WithWait(50*time.Millisecond)))
	require.NoError(t, b.Close())
	require.NoError(t, lease.Release(m.ctx))
	m.must(m.locker().TryAcquire(m.ctx, "job"))
}

// On miniredis two readers share a lock and keep a writer waiting, and a semaphore of two permits admits only two.
func TestMiniredisReadersAndPermits(t *testing.T) {
	m := startMini(t)
	a, b := m.locker(), m.locker()
	readers := []*redlock.Lease{m.must(a.AcquireShared(m.ctx, "job")), m.must(b.AcquireShared(m.ctx, "job"))}
	m.isHeld(b.TryAcquire(m.ctx, "job"))
	wrote := make(chan error)
	go func() { wrote <- b.Do(m.ctx, "job", func(context.Context) error { return nil }) }()
	m.awaitWaiters(a, 1)
	for _, reader := range readers {
		require.NoError(t, reader.Extend(m.ctx, 10*time.Second))
		require.NoError(t, reader.Release(m.ctx))
	}
	require.NoError(t, <-wrote)

	ours, theirs := redlock.NewSemaphore(a, "pool", 2), redlock.NewSemaphore(b, "pool", 2)
	permit := m.must(ours.TryAcquire(m.ctx))
	m.must(theirs.TryAcquire(m.ctx))
	m.isHeld(theirs.TryAcquire(m.ctx))
	require.NoError(t, permit.Release(m.ctx))
	m.must(theirs.TryAcquire(m.ctx))
}

// Over three miniredis servers, leases of one or two names are acquired, extended and released, with rising fencing
// tokens.
func TestMiniredisThreeServers(t *testing.T) {
	m := startMini(t)
	nodes, err := redlock.ParseNodes(m.Addr(), miniredis.RunT(t).Addr(), miniredis.RunT(t).Addr())
	require.NoError(t, err)
	l := m.over(nodes, redlock.WithUnsafeTestMode(), redlock.WithFencing())
	var last redlock.Fence
	for _, names := range [][]string{{"job"}, {"job", "other"}, {"job"}} {
		lease := m.must(l.AcquireAll(m.ctx, names))
		require.Greater(t, lease.Fence(), last)
		last = lease.Fence()
		require.NoError(t, lease.Extend(m.ctx, 10*time.Second))
		require.NoError(t, lease.Release(m.ctx))
	}
}

// On miniredis, another Locker can redeem a lease's ticket and release the lock.
func TestMiniredisTickets(t *testing.T) {
	m := startMini(t)
	ticket, err := m.must(m.locker().TryAcquire(m.ctx, "job")).Ticket(m.ctx, time.Minute)
	require.NoError(t, err)
	require.NoError(t, m.must(m.locker().Redeem(m.ctx, ticket)).Release(m.ctx))
}

// On miniredis the second candidate leads once the first is done, and Leader names each during its term.
func TestMiniredisElection(t *testing.T) {
	m := startMini(t)
	a, b := m.locker(redlock.WithLabel("a")), m.locker(redlock.WithLabel("b"))
	second := make(chan error, 1)
	leads := func(label string) {
		leader, err := election.New(a, "job").Leader(m.ctx)
		assert.Equal(t, label, leader.Label, "%v", err)
	}
	require.NoError(t, election.New(a, "job").Run(m.ctx, func(context.Context, election.Term) error {
		go func() {
			second <- election.New(b, "job").Run(m.ctx, func(context.Context, election.Term) error { leads("b"); return election.ErrDone })
		}()
		m.awaitWaiters(a, 1)
		leads("a")
		return election.ErrDone
	}))
	require.NoError(t, <-second)
}

func TestMiniredisRenews(t *testing.T) {
	testmain.Long(t)
	m := startMini(t)
	const ttl = 3 * time.Second
	lease := m.must(m.locker().TryAcquire(m.ctx, "job", redlock.WithTTL(ttl)))
	m.FastForward(ttl / 2)
	require.Eventually(t, func() bool { return m.TTL("lock:job") == ttl }, 30*time.Second, time.Millisecond)
	require.NoError(t, lease.Release(m.ctx))
}

// Keys expire by FastForward alone.
func TestMiniredisClock(t *testing.T) {
	m := startMini(t)
	l := m.locker()
	require.NoError(t, m.Set("lock:job", "of a holder that crashed"))
	m.SetTTL("lock:job", time.Millisecond)
	m.isHeld(l.Acquire(m.ctx, "job", redlock.WithWait(20*time.Millisecond)))
	m.FastForward(time.Millisecond)
	m.must(l.Acquire(m.ctx, "job"))

	require.NoError(t, m.must(l.TryAcquire(m.ctx, "short", redlock.WithMinHold(10*time.Second))).Release(m.ctx))
	m.isHeld(l.TryAcquire(m.ctx, "short"))
	crashed, pause := m.locker(), redlock.WithCrashPause(time.Hour)
	m.must(crashed.TryAcquire(m.ctx, "risky", pause))
	require.NoError(t, crashed.Close())
	m.FastForward(10 * time.Second)
	m.must(l.TryAcquire(m.ctx, "short"))
	_, err := l.TryAcquire(m.ctx, "risky", pause)
	require.Error(t, err)
	m.FastForward(time.Hour)
	m.must(l.TryAcquire(m.ctx, "risky", pause))

	daily := func() error {
		return l.Do(m.ctx, "report", func(context.Context) error { return nil }, redlock.WithOncePer(24*time.Hour))
	}
	require.NoError(t, daily())
	require.ErrorIs(t, daily(), redlock.ErrDone)
	m.FastForward(24 * time.Hour)
	require.NoError(t, daily())

	tick := redlock.WithTick(time.Now().Truncate(time.Hour))
	require.NoError(t, m.must(l.TryAcquire(m.ctx, "hourly", tick)).Release(m.ctx))
	_, err = l.TryAcquire(m.ctx, "hourly", tick)
	require.ErrorIs(t, err, redlock.ErrDone)
}

func Example_miniredis() {
	server, err := miniredis.Run()
	if err != nil {
		panic(err)
	}
	defer server.Close()
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer rdb.Close()

	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithUnsafeTestMode())
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	fmt.Println(locker.Do(context.Background(), "job", func(context.Context) error { return nil }))
	// Output: <nil>
}
