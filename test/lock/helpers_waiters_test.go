package lock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the kinds of callers that wait for one lock, and the record of their grants.

// hot is the lock that every kind of caller wants: the one permit of the semaphore "s".
const hot = "s#0"

// kind is a way to wait for hot.
type kind struct {
	name    string
	queue   string // under which name its callers queue
	acquire func(context.Context, *redlock.Locker, ...redlock.LockOption) (*redlock.Lease, error)
}

func (k kind) with(name string, opt redlock.LockOption) kind {
	return kind{name, k.queue, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return k.acquire(ctx, l, append(opts, opt)...)
	}}
}

// named is a plain caller of a lock.
func named(name string) kind {
	return kind{"plain", name, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, name, opts...)
	}}
}

// permitOf is a caller of the semaphore "s" of n permits.
func permitOf(n int) kind {
	return kind{"semaphore", "s#*", func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return redlock.NewSemaphore(l, "s", n).Acquire(ctx, opts...)
	}}
}

// lockKinds returns a plain caller, a fair one, a reader and a multi-lock that want one lock.
func lockKinds(name string) []kind {
	return []kind{
		named(name),
		named(name).with("fair", redlock.WithFair()),
		{"reader", name, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
			return l.AcquireShared(ctx, name, opts...)
		}},
		{"multi-lock", name, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"other", name}, opts...)
		}},
	}
}

var (
	kinds = append(lockKinds(hot), permitOf(1))

	plainKind, fairKind, readerKind, multiKind, permitKind = kinds[0], kinds[1], kinds[2], kinds[3], kinds[4]
)

// behind returns a kind that stands in the queue of k, and has to wait for a caller of k.
func behind(k kind) kind {
	if k.name == readerKind.name {
		return plainKind
	}
	return k
}

// rivalOf returns a kind of caller that stands in the same queue as k.
func rivalOf(k kind) kind {
	if k.queue == hot {
		return plainKind
	}
	return k
}

func forEachKind(t *testing.T, test func(t *testing.T, w *world, k kind)) {
	t.Helper()
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { atEachDistance(t, func(t *testing.T, w *world) { test(t, w, k) }) })
	}
}

// grant is when a caller got its lease.
type grant struct {
	who int
	at  time.Time
}

// callersOnly returns a world without nodes, for callers whose Lockers have their own.
func callersOnly(t *testing.T) *world {
	w := &world{t: t, ctx: t.Context()}
	t.Cleanup(w.callers.Wait)
	return w
}

// hold lets a new process acquire a lock.
func (w *world) hold(name string, opts ...redlock.LockOption) *redlock.Lease {
	lease, err := w.process().Acquire(w.ctx, name, opts...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

// fill lets a process take all n permits of the semaphore "s".
func (w *world) fill(l *redlock.Locker, n int, opts ...redlock.LockOption) []*redlock.Lease {
	held := make([]*redlock.Lease, n)
	var wg sync.WaitGroup
	for i := range held {
		wg.Go(func() {
			var err error
			held[i], err = permitOf(n).acquire(w.ctx, l, opts...)
			assert.NoError(w.t, err)
		})
	}
	wg.Wait()
	return held
}

// release returns when the release began.
func (w *world) release(lease *redlock.Lease) time.Time {
	began := time.Now()
	require.NoError(w.t, lease.Release(w.ctx))
	return began
}

// settle lets callers that have come join the queue.
func (w *world) settle() { time.Sleep(6*w.roundTrip + time.Millisecond) }

// use lets the caller who acquire a lease, and hold it for a while. It returns the error of the wait.
func (w *world) use(ctx context.Context, who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) error {
	lease, err := k.acquire(ctx, l, opts...)
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.grants = append(w.grants, grant{who, time.Now()})
	w.mu.Unlock()
	time.Sleep(hold)
	assert.NoError(w.t, lease.Release(context.Background()))
	return nil
}

// start lets a caller use the lock once, in the background.
func (w *world) start(who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) {
	w.callers.Go(func() { assert.NoError(w.t, w.use(w.ctx, who, l, k, hold, opts...), "caller %d", who) })
}

// join is start with a short hold, and returns when the caller stands in the queue.
func (w *world) join(who int, l *redlock.Locker, k kind, opts ...redlock.LockOption) {
	w.start(who, l, k, time.Millisecond, opts...)
	w.settle()
}

// keepBusy lets a caller use the lock again and again, until the test ends.
func (w *world) keepBusy(who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) {
	w.callers.Go(func() {
		for w.ctx.Err() == nil {
			_ = w.use(w.ctx, who, l, k, hold, opts...)
		}
	})
}

// granted returns the grants so far.
func (w *world) granted() []grant {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.grants)
}

// order waits for all callers, and returns in which order they got their leases.
func (w *world) order() (order []int) {
	w.callers.Wait()
	for _, g := range w.grants {
		order = append(order, g.who)
	}
	return order
}

// lastGrant waits for all callers, and returns when the last one got its lease.
func (w *world) lastGrant() time.Time {
	w.callers.Wait()
	require.NotEmpty(w.t, w.grants)
	return w.grants[len(w.grants)-1].at
}

// entries returns the queue of a kind on one node.
func (w *world) entries(node int, k kind) []string {
	return w.mems[node].Members(backend.QueuePrefix + locktest.DefaultPrefix + k.queue)
}

// within requires that d is at most so many round trips.
func (w *world) within(roundTrips float64, d time.Duration, what string) {
	w.t.Helper()
	require.LessOrEqual(w.t, float64(d)/float64(w.roundTrip), roundTrips, "round trips: %s", what)
}

// wait starts a caller that may never get its lease.
func (w *world) wait(l *redlock.Locker, k kind, opts ...redlock.LockOption) {
	w.callers.Go(func() { _ = w.use(w.ctx, 1, l, k, 0, opts...) })
}

// served requires that a caller gets its lease within d.
func (w *world) served(d time.Duration, l *redlock.Locker, k kind) {
	w.t.Helper()
	require.NoError(w.t, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(d)))
}

// longestWait returns the longest time without a grant to who, from since until now.
func (w *world) longestWait(who int, since time.Time) (longest time.Duration) {
	for _, g := range append(w.granted(), grant{who, time.Now()}) {
		if g.who == who {
			longest, since = max(longest, g.at.Sub(since)), g.at
		}
	}
	return longest
}

// gaps waits for all callers, and returns the times from grant to grant.
func (w *world) gaps() (gaps []time.Duration) {
	w.callers.Wait()
	for i, g := range w.grants[1:] {
		gaps = append(gaps, g.at.Sub(w.grants[i].at))
	}
	return gaps
}
