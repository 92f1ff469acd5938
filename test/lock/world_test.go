package lock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the rig of the tests of the queue: processes at a distance from three nodes, in virtual time.

// hot is the lock that every kind of caller wants: the one permit of the semaphore "s".
const hot = "s#0"

// kind is a way to wait for hot.
type kind struct {
	name    string
	queue   string // under which name its callers queue
	acquire func(context.Context, *redlock.Locker, ...redlock.LockOption) (*redlock.Lease, error)
}

var (
	plainKind = kind{"plain", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, hot, opts...)
	}}
	fairKind = kind{"fair", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, hot, append(opts, redlock.WithFair())...)
	}}
	readerKind = kind{"reader", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireShared(ctx, hot, opts...)
	}}
	multiKind = kind{"multi-lock", hot, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.AcquireAll(ctx, []string{"other", hot}, opts...)
	}}
	permitKind = permitOf(1)

	kinds = []kind{plainKind, fairKind, readerKind, multiKind, permitKind}
)

// permitOf is a caller of the semaphore "s" of n permits.
func permitOf(n int) kind {
	return kind{"semaphore", "s#*", func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return redlock.NewSemaphore(l, "s", n).Acquire(ctx, opts...)
	}}
}

// named is a plain caller of another lock.
func named(name string) kind {
	return kind{"plain", name, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
		return l.Acquire(ctx, name, opts...)
	}}
}

// world is three nodes and the processes that use them.
type world struct {
	*testing.T
	mems      []*memnode.Node
	roundTrip time.Duration
	ctx       context.Context // ends with the test, and after ten minutes
	callers   sync.WaitGroup

	mu     sync.Mutex
	grants []grant
	sent   map[*redlock.Locker][]backend.Call // to the first node
}

// grant is when a caller got its lease.
type grant struct {
	who int
	at  time.Time
}

func inWorld(t *testing.T, roundTrip time.Duration, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		w := &world{T: t, mems: locktest.InitialisedNodes(t, 3), roundTrip: roundTrip, ctx: ctx, sent: make(map[*redlock.Locker][]backend.Call)}
		defer w.callers.Wait()
		defer cancel()
		test(w)
	})
}

// atEachDistance runs a test in one region, and in make test-all also in one rack and across an ocean.
func atEachDistance(t *testing.T, test func(w *world)) {
	t.Helper()
	for _, roundTrip := range firstOrAll(t, 30*time.Millisecond, 200*time.Microsecond, 200*time.Millisecond) {
		t.Run(roundTrip.String(), func(t *testing.T) { inWorld(t, roundTrip, test) })
	}
}

// firstOrAll returns the first case in make test, and all of them in make test-all.
func firstOrAll[T any](t *testing.T, cases ...T) []T {
	t.Helper()
	if testmain.Short(t) {
		return cases[:1]
	}
	return cases
}

func forEachKind(t *testing.T, test func(w *world, k kind)) {
	t.Helper()
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { atEachDistance(t, func(w *world) { test(w, k) }) })
	}
}

// process starts one at the world's distance.
func (w *world) process() *redlock.Locker {
	return w.processAt(func(int) time.Duration { return w.roundTrip })
}

func (w *world) processes(n int) (all []*redlock.Locker) {
	for range n {
		all = append(all, w.process())
	}
	return all
}

// processAt starts one with a round trip of its own to each node.
func (w *world) processAt(roundTrip func(node int) time.Duration) *redlock.Locker {
	var l *redlock.Locker
	made := locktest.Far(w.T, w.mems, roundTrip, func(node int, calls []backend.Call) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if node == 0 && l != nil {
			w.sent[l] = append(w.sent[l], calls...)
		}
	})
	time.Sleep(2 * w.roundTrip)
	w.mu.Lock()
	defer w.mu.Unlock()
	l = made
	return l
}

// sentBy returns the calls that a process has sent to one node since the last time, without the checks of the node.
func (w *world) sentBy(l *redlock.Locker) []backend.Call {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.sent, l)
	return slices.DeleteFunc(w.sent[l], func(c backend.Call) bool { return c.Op == backend.Check || c.Op == backend.Hello })
}

// hold lets a new process acquire a lock.
func (w *world) hold(name string, opts ...redlock.LockOption) *redlock.Lease {
	lease, err := w.process().Acquire(w.ctx, name, opts...)
	require.NoError(w, err)
	w.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

// release returns when the release began.
func (w *world) release(lease *redlock.Lease) time.Time {
	began := time.Now()
	require.NoError(w, lease.Release(w.ctx))
	return began
}

// sleep lets virtual time pass.
func (*world) sleep(d time.Duration) { time.Sleep(d) }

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
	assert.NoError(w, lease.Release(context.Background()))
	return nil
}

// start lets a caller use the lock once, in the background.
func (w *world) start(who int, l *redlock.Locker, k kind, hold time.Duration, opts ...redlock.LockOption) {
	w.callers.Go(func() { assert.NoError(w, w.use(w.ctx, who, l, k, hold, opts...), "caller %d", who) })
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
	require.NotEmpty(w, w.grants)
	return w.grants[len(w.grants)-1].at
}

// entries returns the queue of a kind on one node.
func (w *world) entries(node int, k kind) []string {
	return w.mems[node].Members(backend.QueuePrefix + locktest.DefaultPrefix + k.queue)
}

// within requires that d is at most so many round trips.
func (w *world) within(roundTrips float64, d time.Duration, what string) {
	w.Helper()
	require.LessOrEqual(w, float64(d)/float64(w.roundTrip), roundTrips, "round trips: %s", what)
}
