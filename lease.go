package redlock

import (
	"context"
	"database/sql/driver"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// Lease is a held lock. It lasts until it is released or lost. [Locker.Acquire], [Locker.TryAcquire] and their
// variants return it, and it is safe for concurrent use.
//
// Unlike a mutex, a lease can expire. The lease's Context, and the context that [Locker.Do] passes to its function, are
// cancelled when the holder can no longer rely on the lock. Work that ignores them may overlap with the next holder's.
type Lease struct {
	l    *Locker
	hold hold
	base context.Context // the context of the acquire; only its values are used
	jobRun

	mu         sync.Mutex
	ctx        context.Context
	ticketSlot chan struct{} // a semaphore of one that serializes Ticket calls; created by the first
}

// jobRun is the run of a job that a Lease was acquired for.
type jobRun struct {
	job   *marker.Job // the run of WithOncePer or WithTick, or nil
	rerun bool        // the rerun option of the job
}

// Fence is a fencing token: a number above zero and below 2^53 that strictly increases with every grant of a lock. A
// resource that remembers the highest token it has seen, and rejects requests with a lower one, is safe from a holder
// that was paused past the end of its lease. The Fence is zero without [WithFencing].
type Fence uint64

// Value implements [driver.Valuer], so that a Fence can be passed to database/sql. The value is an int64.
func (f Fence) Value() (driver.Value, error) {
	if f >= 1<<53 {
		return nil, &ConfigError{"fence", strconv.FormatUint(uint64(f), 10), "must be below 2^53; use the token that Lease.Fence returns"}
	}
	return int64(f), nil
}

// ErrClockSpread means that the clocks of the nodes, or a lock's counters on them, are too far apart to issue a
// fencing token. It is found in the chain of an [ErrNoQuorum].
var ErrClockSpread = fencing.ErrClockSpread

// newLease returns the Lease for the current holder of ld.
func (l *Locker) newLease(ctx context.Context, ld *leaseDriver) *Lease {
	le := &Lease{l: l, base: ctx}
	le.hold.open(ld)
	return le
}

// Names returns the names of the locks that the lease holds.
func (le *Lease) Names() []string { return le.hold.names() }

// Token returns the value of the lock's key; for the fencing token see [Lease.Fence]. The value is unique, except
// that a nested lease ([WithReentry]) and a lease that was handed over ([Lease.Release]) keep that of the lease
// they came from. Only a hold of at most a second ends in a hand-over, so no later holder has the token of a slower one.
// Treat the token as a secret: anybody who knows it can release the lock.
func (le *Lease) Token() string { return le.hold.token() }

// Fence returns the fencing token, to be sent to the resource with every write. It is greater than that of every
// earlier lease of the lock, and extending the lease does not change it. It is 0 without [WithFencing].
func (le *Lease) Fence() Fence { return le.hold.fence }

// Until returns the time at which the lease expires unless it is renewed: the end of the last confirmed validity.
// Before that time nobody else acquires the lock, unless the nodes themselves lost it. The Context is done a
// little earlier. Until is never more than the max TTL away, whatever the TTL ([WithTTL]), except in package redsync.
// After Release, Until keeps its last value; use [Lease.Err] to see whether the lock is held.
func (le *Lease) Until() time.Time { return le.hold.until() }

// Err returns nil while the holder may rely on the lease, a *[LostError] after a loss, and [ErrReleased] after a
// Release. It reads the clock itself, so it is correct even if timers fire late.
func (le *Lease) Err() error { return le.hold.err() }

// Extend sets the validity to at least ttl from now, less the drift, and never shortens it. With a ttl above the max
// TTL the keys last that long, and the validity advances with each refresh, as for [WithTTL].
//
// If no quorum confirms the extension, the old validity remains and the error is a *[QuorumError]. After a loss
// the error is the *[LostError], and after a Release it is [ErrReleased]. On a lease that renews itself, a quorum that
// answers after the node timeout still extends the lease, although Extend has failed. With [WithQuorumWait], Extend tries
// again while the lease is valid.
func (le *Lease) Extend(ctx context.Context, ttl time.Duration) error {
	// ttl has to pass the checks of WithTTL, except that it may be below the min hold: Extend never shortens a lease.
	opts := *le.hold.options()
	opts.ttl = ttl
	if opts.minHold > ttl {
		opts.minHold = 0
	}
	if err := opts.check(&le.l.settings); err != nil {
		return err
	}

	return le.hold.extend(ctx, ttl)
}

// FromContext returns the innermost lease that ctx carries, and whether there is one. A context carries a lease if it
// derives from [Lease.Context], or from the context that [Locker.Do] passes to its function.
func FromContext(ctx context.Context) (*Lease, bool) {
	le, ok := ctx.Value(leaseKey{}).(*Lease)
	return le, ok
}

// Do acquires the lock on name, runs fn, and releases the lock. The context of fn is done when ctx or the lease ends,
// whichever is first, and has the same cause. Do releases the lock only after fn has returned. It also releases on
// Goexit and on a panic, which it does not recover.
//
// Do returns nil only if fn returned nil and the lease was still valid then. Otherwise it returns the error of
// fn, joined with the *[LostError] if the lease was lost. It does not report a release that reached no quorum:
// the key expires with its TTL, and the Released hook gets the error. An error of [Locker.Acquire] is returned
// unchanged, and fn does not run.
//
// With [WithQuorumWait], Do waits for its release as [Lease.Release] does. In an outage it can therefore return that long
// after fn, even if ctx is done.
//
// [Locker.Shutdown] cancels the context of fn but does not end the lease. A nil result from fn therefore still means
// that the work is complete, and a job's run is recorded as such. If fn stops early, it should return its context's
// error.
func (l *Locker) Do(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	lease, err := l.Acquire(ctx, name, opts...)
	if err != nil {
		return err
	}
	return lease.do(ctx, fn)
}

// do runs fn under the lease and releases it.
func (le *Lease) do(ctx context.Context, fn func(ctx context.Context) error) error {
	finished := false
	defer func() {
		if !finished { // fn panicked or called Goexit
			if le.ownsRun() {
				le.MarkFailed("panic")
			}
			_ = le.Release(ctx)
		}
	}()

	fnErr := le.run(ctx, fn)
	finished = true

	// Read the lease's error before the release, after which it would be ErrReleased.
	lost := le.Err()
	if le.ownsRun() {
		le.markOutcome(ctx, fnErr, lost)
	}

	// The release may be the first to find the keys gone. Its other errors do not affect the work, which is done.
	releaseErr := le.Release(ctx)
	if gone, ok := errtype.As[*LostError](releaseErr); ok && lost == nil {
		lost = gone
	}

	switch {
	case lost == nil:
		return fnErr
	case fnErr == nil:
		return lost
	case errors.Is(fnErr, lost):
		return fnErr // fn has returned the cause of its context, which is not to appear twice
	}
	return errors.Join(fnErr, lost)
}

// Guard wraps fn so that every call runs under a lock. key computes the lock's name from the argument, which gives one
// lock per product, user or order. If key returns "", the call fails before fn runs. The errors are those of
// [Locker.Do].
func Guard[A, R any](
	l *Locker, key func(A) string, fn func(context.Context, A) (R, error), opts ...LockOption,
) func(context.Context, A) (R, error) {
	return func(ctx context.Context, arg A) (out R, err error) {
		err = l.Do(ctx, key(arg), func(ctx context.Context) error {
			var fnErr error
			out, fnErr = fn(ctx, arg)
			return fnErr
		}, opts...)
		return out, err
	}
}
