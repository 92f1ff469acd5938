package redlock

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is the leases that are not one name for one holder: several names at once, and one name
// for several readers.

// maxNames is how many names one lease may hold.
const maxNames = 128

// AcquireAll acquires several locks as one lease, all or none (a multi-lock). It takes at most 128 different
// names. Each node grants all of the locks or none, so callers that list them in different orders do not
// deadlock.
//
// AcquireAll waits as [Locker.Acquire] does, but it retries after the backoff and does not queue, so it may
// starve while others keep acquiring one of the locks, for writing or reading. With [WithFencing] the fencing
// token is above every earlier token of every one of the locks. On a Redis Cluster the names must be in one
// bucket, which [WithBucket] ensures; otherwise the error is a *[ConfigError] that names the buckets. The other
// errors are those of Acquire.
func (l *Locker) AcquireAll(ctx context.Context, names []string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, opts: l.settings.lock}
	for _, name := range names {
		if !slices.Contains(r.names, name) {
			r.names = append(r.names, name)
		}
		if len(r.names) > maxNames {
			return nil, &ConfigError{"names", fmt.Sprint(len(names)), fmt.Sprintf("must be at most %d different ones", maxNames)}
		}
	}
	if len(r.names) == 0 {
		return nil, &ConfigError{"names", "none", "give at least one"}
	}
	for i, name := range r.names {
		if r.name = name; i > 0 {
			opts = nil // they were taken with the first
		}
		if err := r.applyOptions(ctx, opts); err != nil {
			return nil, err
		}
		if r.outer != nil {
			return nil, &ConfigError{"name", fmt.Sprintf("%q", name), "is held by the lease in this context; AcquireAll has no reentry"}
		}
		if err := r.apart(name); err != nil {
			return nil, err
		}
	}
	if r.name = r.names[0]; len(r.names) == 1 {
		r.names = nil
	} else if err := l.fitOptions(callAll, &r.opts, &noOptions); err != nil {
		return nil, err
	}
	return r.acquire(ctx)
}

// apart refuses a name that does not lie in the first one's bucket, on some Cluster.
func (r *request) apart(name string) error {
	if r.opts.bucket != "" {
		return nil
	}
	for _, v := range r.l.nodes.Voters {
		first, other := v.Of(r.l.settings.prefix+r.names[0]), v.Of(r.l.settings.prefix+name)
		if first != other {
			return &ConfigError{"names", fmt.Sprintf("%q in %s and %q in %s", r.names[0], first.Config().Name, name, other.Config().Name),
				"lie in different buckets of the Redis Cluster; give WithBucket to every call that locks them, or lock them one by one"}
		}
	}
	return nil
}

// DoAll runs fn while it holds the locks on all names. It acquires them as [Locker.AcquireAll] does, and runs fn
// as [Locker.Do] does.
func (l *Locker) DoAll(ctx context.Context, names []string, fn func(ctx context.Context) error, opts ...LockOption) error {
	lease, err := l.AcquireAll(ctx, names, opts...)
	if err != nil {
		return err
	}
	return lease.do(ctx, fn)
}

// claimFor returns how long a waiting writer keeps new readers out with one claim, and so how long a writer that
// died does. The writer renews the claim with each poll, which takes waiters.PollEvery and a tenth at most, and
// three round trips: to register, to try, and to check whether the readers have left. Two more allow
// for calls that wait behind others.
func claimFor(roundTrip time.Duration) time.Duration {
	return 2*time.Second + (5 * roundTrip).Truncate(time.Millisecond)
}

// AcquireShared acquires the read lock on name. Any number of readers hold the lock at once, or one writer does,
// through [Locker.Acquire], [Locker.TryAcquire] or [Locker.AcquireAll]. A writer that waits in Acquire blocks new
// readers within a second, so readers cannot starve it; a stream of writers starves readers. (A waiting
// AcquireAll blocks nobody.) A reader's lease needs a quorum, and is renewed, lost, extended and released like
// any other, so no writer acquires the lock while a reader may rely on it.
//
// AcquireShared waits as Acquire does, but it retries after the backoff and does not queue. A reader's label is
// not shown. [WithFencing], [WithFair] and [WithReentry] as defaults of the Locker do not apply to readers, whose
// Fence is 0. Callers in the queue of WithFair go before new readers. Clients older than this method wait for
// readers as for any holder, and warn of a key of another type.
//
// Passing WithFencing, WithFair or WithReentry to the call is a *[ConfigError]. So is a context that carries a
// lease of the same lock: the call would wait for itself, as a writer would under a reader. The other errors are
// those of Acquire.
func (l *Locker) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, shared: true}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	if err := l.fitOptions(callShared, &r.opts, &noOptions); err != nil {
		return nil, err
	}
	return r.acquire(ctx)
}

// DoShared runs fn while it holds the read lock on name. It acquires the lock as [Locker.AcquireShared] does, and
// runs fn as [Locker.Do] does.
func (l *Locker) DoShared(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	lease, err := l.AcquireShared(ctx, name, opts...)
	if err != nil {
		return err
	}
	return lease.do(ctx, fn)
}

// claims keeps new readers out while a writer waits; with 0 it lets them in again. It
// waits for no answer: it is a courtesy to the writer, and no vote rests on it.
func (r *request) claims(d time.Duration) {
	l := r.l
	if r.claimed == "" {
		r.claimed = l.token()
	}
	key := l.settings.prefix + r.name
	spot := r.opts.bucket
	for i, v := range l.nodes.Voters {
		own := &backend.Call{Op: backend.Claim, Key: key, Spot: spot, ClaimKey: backend.ClaimPrefix + key, Token: r.claimed, TTL: d}
		v.Submit(&node.Call{Op: backend.Claim, Node: int32(i), Own: own}, clock.Quick(l.settings.clock), false) // #nosec G115 -- a few nodes
	}
}

// unclaim ends what claims began.
func (r *request) unclaim() {
	if r.claimed != "" {
		r.claims(0)
	}
}

// sharedIn refuses to write under a lease that reads: the call would wait for itself,
// and with reentry it would get what is not exclusive. To read has no reentry at all.
func (r *request) sharedIn() error {
	switch {
	case r.outer == nil:
		return nil
	case r.shared:
		return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is held by the lease in this context; AcquireShared has no reentry, so use that lease (FromContext)"}
	case !r.outer.owner.state.Shared:
		return nil
	}
	return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is held shared by the lease in this context, so a writer would wait for itself; " +
		"release that lease first, or acquire the name to write from the start"}
}
