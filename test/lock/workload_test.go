package lock_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

// This file mixes every kind of call with timeouts, shutdowns and node faults, in virtual time. A seed fixes the plan but
// not the order of the goroutines, so only what holds in every order is required: no latency, and no fairness.

var (
	workloadSeeds = flag.Int("workload.seeds", 60, "how many seeds TestWorkload_KeepsEveryInvariant plays")
	workloadKinds = []string{"plain", "fair", "shared", "all", "permit", "ticket", "job", "elect", "redsync"}
)

const workloadPermits = 2

func TestWorkload_KeepsEveryInvariant(t *testing.T) {
	for seed := range testmain.Share(t, *workloadSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { require.Empty(t, newWorkload(t, seed).play()) })
		})
	}
}

// The Lockers have nodes of their own, so nothing keeps their callers apart.
func TestWorkload_RejectsBadInput(t *testing.T) {
	for kind, want := range map[string]string{"plain": "too many holders", "permit": "too many holders", "job": "ran twice"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorkload(t, 0)
				w.kinds, w.restarts = []string{kind}, false
				for i := range w.lockers {
					w.lockers[i].Store(locktest.OverMem(t, locktest.InitialisedNodes(t, 1)))
				}
				require.Contains(t, fmt.Sprint(w.play()), want)
			})
		})
	}
}

// workload is the run of one seed.
type workload struct {
	t                *testing.T
	rand             *rand.Rand // for the plan; each task has its own
	mems             []*memnode.Node
	lockers          [3]atomic.Pointer[redlock.Locker]
	kinds            []string
	faulty, restarts bool
	trip, hold       time.Duration // the longest round trip, and the longest hold

	mu         sync.Mutex
	holders    map[*redlock.Lease]string // with the kind of call
	fences     map[string]redlock.Fence
	ticks      map[string]bool
	grants     int
	violations []string
}

func drawFrom[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func drawUpTo(r *rand.Rand, d time.Duration) time.Duration {
	return 1 + time.Duration(r.Int64N(int64(d)))
}

// newWorkload plans a run. Any 18 seeds in a row have every kind of call, with faults and without.
func newWorkload(t *testing.T, seed int) *workload {
	t.Helper()
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	w := &workload{
		t: t, rand: r, mems: locktest.InitialisedNodes(t, drawFrom(r, 1, 3, 3, 5)),
		kinds: []string{workloadKinds[seed%len(workloadKinds)]}, faulty: seed%2 == 1, restarts: r.IntN(3) == 0,
		trip: drawFrom(r, time.Millisecond, 40*time.Millisecond), hold: drawFrom(r, 5*time.Millisecond, 500*time.Millisecond),
		holders: map[*redlock.Lease]string{}, fences: map[string]redlock.Fence{}, ticks: map[string]bool{},
	}
	if w.faulty {
		w.hold = drawFrom(r, time.Second, locktest.DefaultTTL/2) // so that renewals and whole quarantines occur
	}
	for range r.IntN(5) {
		w.kinds = append(w.kinds, drawFrom(r, workloadKinds...))
	}
	for i := range w.lockers {
		w.lockers[i].Store(w.open())
	}
	for _, m := range w.mems {
		m.Delay(drawUpTo(r, w.trip))
	}
	return w
}

func (w *workload) open() *redlock.Locker { return locktest.OverMem(w.t, w.mems, locktest.NoLog) }

func (w *workload) anyLocker(r *rand.Rand) *atomic.Pointer[redlock.Locker] {
	return &w.lockers[r.IntN(len(w.lockers))]
}

// expect notes a violation unless ok.
func (w *workload) expect(ok bool, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !ok {
		w.violations = append(w.violations, fmt.Sprintf(format, args...))
	}
}

// play runs the workload, and returns the violations.
func (w *workload) play() []string {
	length := 30 * (w.hold + w.trip)
	end := time.Now().Add(length)
	ctx, cancel := context.WithDeadline(w.t.Context(), end.Add(10*time.Minute)) // only a call that hangs gets there
	defer cancel()
	var tasks sync.WaitGroup
	repeat := func(pause time.Duration, step func(*rand.Rand)) {
		r := rand.New(rand.NewPCG(w.rand.Uint64(), 0))
		tasks.Go(func() {
			for time.Now().Before(end) {
				time.Sleep(drawUpTo(r, pause))
				step(r)
			}
		})
	}
	shutDown := func(l *redlock.Locker) {
		err := l.Shutdown(ctx)
		w.expect(err == nil, "Shutdown: %v", err)
	}

	if w.faulty {
		for _, m := range w.mems[w.rand.IntN(len(w.mems)):] {
			repeat(length/2, func(r *rand.Rand) { afflict(r, m) })
		}
	}
	if w.restarts {
		repeat(length/3, func(r *rand.Rand) { shutDown(w.anyLocker(r).Swap(w.open())) })
	}
	for range 4 + w.rand.IntN(6) {
		repeat(w.hold+w.trip, func(r *rand.Rand) { w.call(ctx, r) })
	}

	tasks.Wait()
	w.expect(w.grants > 0 || w.faulty, "no lock was granted")

	last := w.lockers[0].Load()
	shutDown(w.lockers[1].Load())
	shutDown(w.lockers[2].Load())
	err := locktest.RegainVotes(ctx, last, time.Sleep) // which outlasts the keys that faults have left
	w.expect(err == nil, "%v", err)
	busy, err := last.Busy(ctx, "*")
	w.expect(err == nil && len(busy) == 0, "busy at the end: %+v, %v", busy, err)
	shutDown(last)
	return w.violations
}

// afflict gives a node one fault, and ends it.
func afflict(r *rand.Rand, m *memnode.Node) {
	fault := drawFrom(r, []struct{ begin, end func() }{
		{m.Kill, m.Start},
		{m.Hang, m.Resume},
		{m.Kill, m.Forget},
		{func() { m.LoseReplies(true) }, func() { m.LoseReplies(false) }},
	}...)
	fault.begin()
	time.Sleep(drawUpTo(r, drawFrom(r, 500*time.Millisecond, 15*time.Second)))
	fault.end()
}

// call makes one call, and judges its error.
func (w *workload) call(run context.Context, r *rand.Rand) {
	ctx, limit := run, drawUpTo(r, 4*drawFrom(r, w.trip, w.hold))
	var opts []redlock.LockOption
	allowed := []error{nil, redlock.ErrDone}
	switch r.IntN(5) {
	case 0:
		var cancel func()
		ctx, cancel = context.WithTimeout(run, limit)
		defer cancel()
		allowed = append(allowed, context.DeadlineExceeded, redlock.ErrHeld) // an election may return its first refusal
	case 1:
		opts, allowed = append(opts, redlock.WithWait(drawFrom(r, 0, limit))), append(allowed, redlock.ErrHeld)
	}
	if w.restarts {
		allowed = append(allowed, redlock.ErrClosed)
	}
	kind := drawFrom(r, w.kinds...)
	if kind != "shared" && r.IntN(2) == 0 {
		opts = append(opts, redlock.WithFencing())
	}

	err := w.do(ctx, r, kind, opts)
	w.expect(run.Err() == nil, "%s hung: %v", kind, err)
	w.expect(w.faulty || slices.ContainsFunc(allowed, func(e error) bool { return errors.Is(err, e) }), "%s failed without a fault: %v", kind, err)
}

func (w *workload) do(ctx context.Context, r *rand.Rand, kind string, opts []redlock.LockOption) error {
	l, name := w.anyLocker(r).Load(), drawFrom(r, "a", "a", "b")
	work := func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		w.work(r, lease, kind)
		return nil
	}

	switch kind {
	case "fair":
		return l.Do(ctx, name, work, append(opts, redlock.WithFair())...)
	case "shared":
		return l.DoShared(ctx, name, work, opts...)
	case "all":
		return l.DoAll(ctx, drawFrom(r, []string{"a", "b"}, []string{"c", name}), work, opts...)
	case "permit":
		return redlock.NewSemaphore(l, "s", workloadPermits).Do(ctx, work, opts...)
	case "elect":
		return election.New(l, name).Run(ctx, func(ctx context.Context, _ election.Term) error { return work(ctx) })
	case "job":
		tick := time.Now().Truncate(4 * w.hold)
		return l.Do(ctx, name, func(ctx context.Context) error {
			w.expect(w.noteRun(name, tick) || w.faulty, "tick %v of %s ran twice", tick, name) // a fault may erase the record
			return work(ctx)
		}, append(opts, redlock.WithTick(tick))...)
	case "redsync":
		m := redsync.Over(l).NewMutex(name, redsync.WithTries(1e6))
		if err := m.LockContext(ctx); err != nil {
			return errors.Join(err, ctx.Err())
		}
		w.work(r, m.Lease(), kind)
		_, err := m.Unlock()
		return err
	case "ticket":
		lease, err := l.Acquire(ctx, name, opts...)
		if err != nil {
			return err
		}
		return w.passOn(r, lease)
	}
	return l.Do(ctx, name, work, opts...)
}

// passOn gives a lease away as a ticket, and redeems that twice.
func (w *workload) passOn(r *rand.Rand, lease *redlock.Lease) error {
	ctx := w.t.Context()
	w.work(r, lease, "ticket")
	ticket, err := lease.Ticket(ctx, 2*locktest.DefaultTTL)
	if err != nil {
		_ = lease.Release(ctx)
		return err
	}
	time.Sleep(drawUpTo(r, w.hold))
	if lease, err = w.anyLocker(r).Load().Redeem(ctx, ticket); err != nil {
		return err
	}
	w.work(r, lease, "ticket")
	err = lease.Release(ctx)
	_, again := w.anyLocker(r).Load().Redeem(ctx, ticket)
	w.expect(again != nil, "a ticket gave a second lease")
	return err
}

// noteRun notes a job's run, and reports whether it is the first of its tick.
func (w *workload) noteRun(name string, tick time.Time) (first bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	key := fmt.Sprint(name, tick)
	first, w.ticks[key] = !w.ticks[key], true
	return first
}

// work holds a lease for a while.
func (w *workload) work(r *rand.Rand, lease *redlock.Lease, kind string) {
	err := w.admit(lease, kind)
	w.expect(err == nil, "%s of %v: %v", kind, lease.Names(), err)
	select {
	case <-time.After(drawUpTo(r, w.hold)):
	case <-lease.Context().Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.holders, lease)
}

// admit notes a new holder, and judges it against the others. Each permit of a semaphore is a lock.
func (w *workload) admit(lease *redlock.Lease, kind string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.holders, func(l *redlock.Lease, _ string) bool { return l.Err() != nil })
	if lease.Err() == nil {
		w.grants++
		w.holders[lease] = kind
		return w.judge(lease, kind)
	}
	return nil
}

// judge returns what is wrong with a valid lease. w.mu must be held.
func (w *workload) judge(lease *redlock.Lease, kind string) error {
	for _, name := range lease.Names() {
		for other, otherKind := range w.holders {
			if other != lease && slices.Contains(other.Names(), name) && (kind != "shared" || otherKind != "shared") {
				return fmt.Errorf("too many holders: also %s", otherKind)
			}
		}
		if f := lease.Fence(); f != 0 && f <= w.fences[name] {
			return fmt.Errorf("fencing token %d after %d", f, w.fences[name])
		}
		w.fences[name] = max(w.fences[name], lease.Fence())
	}
	return nil
}
