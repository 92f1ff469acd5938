package redlock

import (
	"context"
	"database/sql/driver"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// Lease is what a holder has: the right to a name until it is released or lost.
// It is made by Acquire and TryAcquire, and safe for concurrent use.
//
// It is a lease, not a mutex: it ends by itself. Work under its Context, or
// under Do, stops when it may no longer rely on it; work that ignores both may
// overlap with the next holder's.
type Lease struct {
	owner   *owner
	fence   Fence
	gen     uint32          // the lease is this one's while it equals owner.state.gen
	handle  *handle         // nil but for a nested lease
	tenancy *marker.Tenancy // of WithCrashPause; nil without it
	period  *marker.Period  // of WithOncePer; nil without it
	end     time.Time       // Until, once the lease was handed on or the handle released; guarded by owner.mu
	given   atomic.Bool     // by a Ticket
	base    context.Context // values only
	cleanup runtime.Cleanup

	mu  sync.Mutex
	ctx context.Context
}

// Fence is a number that every grant of a name has, and that rises strictly in the
// order of the grants: above zero and below 2^53. A resource that remembers the
// highest one that it saw, and refuses what comes with a lower one, is safe from a
// holder that was paused past the end of its lease. It is zero without WithFencing.
type Fence uint64

// Value makes the fence an argument of database/sql, as an int64.
func (f Fence) Value() (driver.Value, error) {
	if f >= 1<<53 {
		return nil, &ConfigError{"fence", strconv.FormatUint(uint64(f), 10), "must be below 2^53; take the one that Lease.Fence gives"}
	}
	return int64(f), nil
}

// ErrClockSpread means that the clocks of the nodes, or a name's counters on them, are too far apart
// for a fence. Found in the chain of an [ErrNoQuorum].
var ErrClockSpread = fencing.ErrClockSpread

func newLease(ctx context.Context, o *owner) *Lease {
	o.mu.Lock()
	le := &Lease{owner: o, gen: o.state.Generation, fence: Fence(o.state.FencingToken()), base: ctx}
	o.mu.Unlock()
	// A lease that nobody can release any more must not be renewed for ever (promise P4). The owner does
	// not lead back to the Lease.
	le.cleanup = runtime.AddCleanup(le, (*owner).abandon, o)
	return le
}

// Names returns the names that the lease holds.
func (le *Lease) Names() []string { return le.owner.state.Names() }

// Token returns the value at the lock's key: unique to this lease. It is a secret of sorts: whoever
// knows it can release the lock.
func (le *Lease) Token() string { return le.owner.state.ID }

// Fence returns the number to give to the resource with every write. It is greater than that of every
// earlier lease of the name; extending does not change it. It is 0 without [WithFencing].
func (le *Lease) Fence() Fence { return le.fence }

// Until returns when the lease ends unless it is renewed. That is the end of the validity that was
// confirmed last: before that instant nobody else is given the name, unless the nodes themselves lost
// it. The Context is done a little earlier. After Release it stays what it was; Err tells.
func (le *Lease) Until() time.Time {
	le.owner.mu.Lock()
	defer le.owner.mu.Unlock()
	if le.gen != le.owner.state.Generation || le.gone() {
		return le.end
	}
	return le.owner.state.Validity.Until()
}

// Err returns nil while the holder may rely on the lease, the *[LostError] after a loss and
// [ErrReleased] after a Release. It compares the clock itself, so it is right even where timers are
// late (promise P6).
func (le *Lease) Err() error {
	if le.over() {
		return ErrReleased
	}
	err := le.owner.check(le.gen)
	runtime.KeepAlive(le)
	return le.ending(err)
}

// Extend sets the validity to at least ttl from now, less the drift, and never shortens it. ttl is at
// most the max TTL. When no majority confirms it the old validity stands (promise P9) and the error is
// a *[QuorumError]; after a loss it is the *[LostError], after a Release [ErrReleased].
func (le *Lease) Extend(ctx context.Context, ttl time.Duration) error {
	opts := *le.owner.opts
	if opts.ttl = ttl; opts.minHold > ttl {
		opts.minHold = 0
	}
	if err := opts.check(&le.owner.l.settings); err != nil {
		return err
	}
	if le.over() {
		return ErrReleased
	}
	err := le.owner.extend(ctx, clock.CeilMillis(ttl), le.gen)
	runtime.KeepAlive(le)
	return le.ending(err)
}

// Release frees the name, and reports whether the lease was lost before. It ignores ctx's cancellation
// (promise P7), not its values, and takes at most the node timeout.
//
// Nil: the lease was valid and is over. A *[LostError]: it had ended before, so
// work may have overlapped with another holder's. A *[QuorumError]: no majority
// answered; the lease is over for its holder and the deletes are still owed to
// the nodes; calling again tries again. [ErrReleased]: it was released before.
func (le *Lease) Release(ctx context.Context) error {
	if t := le.tenancy; t != nil && !le.given.Load() {
		_ = t.TakeBack(context.WithoutCancel(ctx), t.Mark) // a node that keeps it costs the next one a pause
	}
	err := le.owner.release(ctx, le)
	le.cleanup.Stop()
	runtime.KeepAlive(le)
	return le.ending(err)
}

// Context returns a context that is done when the lease is released or lost, with the cause
// (context.Cause): a *[LostError] or [ErrReleased]. It carries the values of the context that Acquire
// had, not its cancellation. It is done before Until, whatever the network does (promise P6).
//
// Who waits for its end relies on the lease: while a context that was made from it is not
// cancelled, or a function of [context.AfterFunc] not stopped, the lease is renewed, also
// when its Lease was forgotten.
func (le *Lease) Context() context.Context {
	le.mu.Lock()
	defer le.mu.Unlock()
	if le.ctx == nil {
		inner, cancel := context.WithCancelCause(context.WithoutCancel(le.base))
		o := le.owner
		o.mu.Lock()
		switch {
		case le.gen != o.state.Generation || le.gone():
			cancel(le.ending(ErrReleased))
		case o.lost != nil:
			cancel(o.lost)
		case o.state.Phase != protocol.Held:
			cancel(ErrReleased)
		case le.handle != nil:
			le.handle.cancel = cancel
		default:
			o.cancel = cancel
		}
		o.mu.Unlock()
		le.ctx = &leaseContext{Context: inner, lease: le, cancel: cancel}
	}
	return le.ctx
}

// leaseContext is a context that dies with its lease. Its Err compares the
// clock, because its timer may be late.
type leaseContext struct {
	context.Context
	lease  *Lease
	cancel context.CancelCauseFunc
}

// Err is the context's, and Canceled as soon as the lease does not stand.
func (c *leaseContext) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}
	if err := c.lease.Err(); err != nil {
		c.cancel(err)
	}
	return c.Context.Err()
}

// Value finds the lease for FromContext, and for an Acquire that would wait for
// itself.
func (c *leaseContext) Value(key any) any {
	switch k := key.(type) {
	case leaseKey:
		return c.lease
	case heldKey:
		if k.l == c.lease.owner.l && slices.Contains(c.lease.owner.state.Names(), k.name) && c.lease.Err() == nil {
			return c.lease
		}
	}
	return c.Context.Value(key)
}

type leaseKey struct{}

type heldKey struct {
	l    *Locker
	name string
}

// FromContext returns the innermost lease of a context that is derived from Lease.Context or was given by Do.
func FromContext(ctx context.Context) (*Lease, bool) {
	le, ok := ctx.Value(leaseKey{}).(*Lease)
	return le, ok
}

// Do runs fn while it holds name. fn's context ends with ctx or with the lease, whichever is first,
// with the cause kept. Do waits for fn and then releases, also on a panic, which it lets pass, and on
// Goexit.
//
// It returns nil only if fn returned nil and the lease was valid when it did (promise P5); otherwise
// fn's error joined with the *[LostError]. Of a release that found no majority it says nothing: the
// key dies with its TTL, and a hook tells. The errors of Acquire are returned as they are, and fn is
// not run then.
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
		if !finished { // a panic or Goexit goes on its way
			_ = le.Release(ctx)
		}
	}()
	fnErr := le.run(ctx, fn)
	finished = true
	lost := le.Err()
	if fnErr == nil && lost == nil {
		le.markDone(ctx)
	}
	if gone, ok := errors.AsType[*LostError](le.Release(ctx)); ok && lost == nil {
		lost = gone
	}
	switch {
	case lost == nil:
		return fnErr
	case fnErr == nil:
		return lost
	case errors.Is(fnErr, lost):
		return fnErr
	}
	return errors.Join(fnErr, lost)
}

// run gives fn a context that ends with the caller's or with the lease.
func (le *Lease) run(ctx context.Context, fn func(ctx context.Context) error) error {
	inner, cancel := context.WithCancelCause(ctx)
	held := le.Context()
	stop := context.AfterFunc(held, func() { cancel(context.Cause(held)) })
	defer func() {
		stop()
		cancel(nil)
	}()
	return fn(&leaseContext{Context: inner, lease: le, cancel: cancel})
}

// Guard wraps fn so that every call holds the name that key computes from its
// argument: per-product, per-user, per-order. An argument that is empty makes a
// name that is refused, before fn is run. The errors are those of [Locker.Do].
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
