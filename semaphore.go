package redlock

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// maxPermits limits the n of [NewSemaphore], because a poll reads all permits.
const maxPermits = waiters.MaxLocks

// Semaphore is a distributed semaphore: at most n of its permits are held at a time. The permits are n ordinary
// locks, name#0 to name#(n-1), so a semaphore has the same guarantee as a lock. (A counter on each node would
// not: see docs/design/decisions.md.)
//
// All clients of a semaphore must use the same n. While they differ, the largest n is the limit, and the additional
// permits are acquired more slowly while clients with a smaller n are waiting. Make a Semaphore once per process. It is
// safe for concurrent use.
type Semaphore struct {
	l       *Locker
	name    string
	permits *[]string // the names of the locks; a pointer keeps Semaphore comparable
	err     error     // a bad argument, reported by every call
}

// NewSemaphore returns a semaphore of n permits, from 1 to 128, on l. name follows the rules for the name of a
// lock, and so do the names of the permits: 4 092 bytes fit with any n. NewSemaphore does no I/O; every call on the
// semaphore reports a bad argument as a *[ConfigError].
func NewSemaphore(l *Locker, name string, n int) *Semaphore {
	s := &Semaphore{l: l, name: name}
	if n < 1 || n > maxPermits {
		s.err = &ConfigError{"semaphore", fmt.Sprintf("%.40q of %d", name, n), fmt.Sprintf("must have from 1 to %d permits", maxPermits)}
		return s
	}

	// The name is checked before it is copied for each permit.
	s.err = l.checkNativeName(name)
	if s.err != nil {
		return s
	}

	permits := make([]string, n)
	for i := range permits {
		permits[i] = name + "#" + strconv.Itoa(i)
	}
	s.permits = &permits
	s.err = l.checkName(permits[n-1]) // the last name is the longest
	return s
}

// Acquire waits until it has a permit, ctx ends, or the time of [WithWait] is up. It returns an ordinary lease with the
// name of the permit. One round trip reads all permits, and another acquires a free one. Waiting processes take turns
// in the order of their arrival, and the release of any permit wakes them. A permit that expires before an older one may
// stay free until the next poll, for 667 ms.
//
// If ctx carries a permit of this semaphore, Acquire takes another permit, or with [WithReentry] returns a nested lease
// of the same one. Callers that take several permits in this way can deadlock, each holding some and waiting for the
// rest. Let them collect their permits under a second lock, as docs/recipes.md#several-permits-for-one-job does.
//
// WithWait, hooks and errors are as for [Locker.Acquire]. The error matches [ErrHeld] if all permits are taken. The
// hooks are called with the name of the semaphore, and after a success with the name of the permit.
func (s *Semaphore) Acquire(ctx context.Context, opts ...LockOption) (*Lease, error) {
	return s.acquire(ctx, opts, false)
}

// TryAcquire acquires a permit if one is free and it is not a waiting process's turn. It never waits for a holder.
//
// It reads the permits, tries one that is free, and after a refusal reads them again, for at most n attempts. So it can
// lose each race to other callers, and return [ErrHeld] although some permit was free at every moment. If that matters,
// call [Semaphore.Acquire] with a short [WithWait], which also costs the nodes less.
func (s *Semaphore) TryAcquire(ctx context.Context, opts ...LockOption) (*Lease, error) {
	return s.acquire(ctx, opts, true)
}

// Do runs fn while it holds a permit, as [Locker.Do] does with a lock.
func (s *Semaphore) Do(ctx context.Context, fn func(ctx context.Context) error, opts ...LockOption) error {
	lease, err := s.Acquire(ctx, opts...)
	if err != nil {
		return err
	}
	return lease.do(ctx, fn)
}

// acquire checks the arguments of a call before any I/O, and runs it.
func (s *Semaphore) acquire(ctx context.Context, opts []LockOption, noWait bool) (*Lease, error) {
	if s.err != nil {
		return nil, s.err
	}

	r := s.l.newRequest(kindSemaphore, s.name)
	r.names = *s.permits
	if err := r.opts.apply(opts, &s.l.settings); err != nil {
		return nil, err
	}

	if noWait || r.opts.wait == 0 {
		_ = s.l.fitOptions(callTry, &r.opts, &noOptions) // sets the wait to 0; callTry refuses no option
	}
	if err := s.l.fitOptions(callPermit, &r.opts, &noOptions); err != nil {
		return nil, err
	}

	// If ctx carries a permit, a reentrant call nests in it. Any other call needs a permit that ctx does not carry.
	// A read lock on a permit's name is no permit, since others may hold it too.
	carried := 0
	for _, name := range *s.permits {
		if outer := s.l.leaseIn(ctx, name); outer != nil {
			carried++
			if r.opts.reentry && !outer.hold.isReaderOf(name) {
				nested := s.l.newRequest(kindExclusive, name)
				nested.opts = r.opts
				nested.outer = outer
				return nested.dispatch(ctx)
			}
		}
	}

	if carried == len(*s.permits) {
		return nil, &ConfigError{
			What: "semaphore", Value: fmt.Sprintf("%q of %d", s.name, carried),
			Rule: "all of its permits are held by the context, so acquiring one would wait for itself; " +
				"in the holder's goroutine, allow it (WithReentry) or raise n; " + otherGoroutineAdvice,
		}
	}

	return r.dispatch(ctx)
}

// tryPermit tries to acquire permit i without waiting. A *QuorumError is changed to name the semaphore, not the permit.
func (r *request) tryPermit(ctx context.Context, i int, turn *token.Turn) (*Lease, error) {
	one := r.l.newRequest(kindExclusive, r.names[i])
	one.opts = r.opts
	one.turn = turn
	one.limits = r.limits.forPermit()
	one.verdict = r.latestVerdict()
	if _, err := one.prepareSteps(ctx); err != nil {
		return nil, err
	}

	lease, err := one.takePermit(ctx)
	r.attempts++
	r.permitsTried++
	r.failedIn = one.failedIn
	if q, ok := err.(*QuorumError); ok { //nolint:errorlint // one that is wrapped belongs to an error that ends the call
		q.Name = r.name
		q.Holder = ""
		r.verdict = q
	}
	return lease, err
}

// takePermit is try for the request of one permit. The semaphore's own request does all waiting and retrying.
func (r *request) takePermit(ctx context.Context) (*Lease, error) {
	if ctx.Err() != nil {
		return nil, r.contextError(ctx) // before anything is sent
	}
	lease, err := r.acquireNoWait(ctx)
	if err != nil {
		return nil, err
	}

	lease, failed := r.admitOrRelease(ctx, lease)
	return lease, failed.err
}
