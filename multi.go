package redlock

import (
	"context"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file implements multi-locks, where one lease holds several locks, and read locks, where several leases share
// one.

// maxNames limits the number of locks that one lease holds.
const maxNames = waiters.MaxLocks

// AcquireAll acquires several locks as one lease, all or none (a multi-lock). It takes at most 128 different
// names. Each node grants all of the locks or none, so callers that list them in different orders do not
// deadlock.
//
// AcquireAll waits as [Locker.Acquire] does, in the queue of one of the locks that are held. When its turn comes there,
// it keeps the turn while it waits for the other locks, and then lets other waiters pass. It keeps its first turn for
// 30 ms and each later one for twice as long, up to a second. Like any writer it keeps new readers out of the lock that
// it waits for. So it does not deadlock with callers that acquire the locks one by one, but it may starve if they keep
// holding them for over a second.
//
// With [WithFencing] the fencing token is higher than every earlier token of any of the locks. On a Redis Cluster the
// names must be in one bucket, which [WithBucket] ensures; otherwise the error is a *[ConfigError] that names the
// buckets. With more than one name, [WithFair], [WithCrashPause] and the options of a job are a *ConfigError too. The
// other errors are those of Acquire.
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
			opts = nil // already applied with the first name
		}
		if err := r.applyOptions(ctx, opts); err != nil {
			return nil, err
		}
		if r.outer != nil {
			return nil, &ConfigError{"name", fmt.Sprintf("%q", name), "is held by the lease in this context; AcquireAll has no reentry"}
		}
		if err := r.checkSameBucket(name); err != nil {
			return nil, err
		}
	}
	if r.name = r.names[0]; len(r.names) == 1 {
		r.names = nil
	} else if err := l.fitOptions(callAll, &r.opts, &noOptions); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
}

// checkSameBucket returns an error if, on any Cluster, name is not in the same bucket as the call's first name.
func (r *request) checkSameBucket(name string) error {
	if r.opts.bucket != "" {
		return nil
	}
	for _, v := range r.l.nodes.Voters {
		first, other := v.ForKey(r.l.settings.prefix+r.names[0]), v.ForKey(r.l.settings.prefix+name)
		if first != other {
			return &ConfigError{"names", fmt.Sprintf("%q in %s and %q in %s", r.names[0], first.Config().Name, name, other.Config().Name),
				"are in different buckets of the Redis Cluster; give WithBucket to every call that locks them, or lock them one by one"}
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

// AcquireShared acquires the read lock on name. The lock is held either by any number of readers or by one writer,
// which uses [Locker.Acquire], [Locker.TryAcquire] or [Locker.AcquireAll]. Readers and writers wait in one queue, so
// neither starves the other: a waiting writer keeps new readers out, and a release wakes all readers ahead of the next
// writer. A reader's lease needs a quorum, and is renewed, lost, extended and released like any other, so no writer
// acquires the lock while a reader may rely on it.
//
// AcquireShared waits as Acquire does. A reader has no label, and its Fence is 0. Clients older than this method wait
// for readers as for any holder, and warn of a key of another type.
//
// [WithFencing], [WithFair], [WithReentry], [WithCrashPause] and the options of a job do not apply to readers. They are
// ignored as defaults of the Locker, and are a *[ConfigError] if passed to the call. So is a context that carries a
// lease of the same lock: the call would wait for itself, as a writer would under a reader. The other errors are those
// of Acquire.
func (l *Locker) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := &request{l: l, name: name, opts: l.settings.lock, shared: true}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	if err := l.fitOptions(callShared, &r.opts, &noOptions); err != nil {
		return nil, err
	}
	return r.dispatch(ctx)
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

// checkSharedNesting returns an error if a call is nested in a lease of the same lock and either of them is a reader. A
// writer under a reader would wait for itself, or with reentry get a lease that is not exclusive. Readers have no
// reentry at all.
func (r *request) checkSharedNesting() error {
	switch {
	case r.outer == nil:
		return nil
	case r.shared:
		return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is held by the lease in this context; AcquireShared has no reentry, so use that lease (FromContext)"}
	case !r.outer.owner.state.Shared: //mutant:Upgrades true
		return nil
	}
	return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is read-locked by the lease in this context, so a writer would wait for itself; " +
		"release that lease first, or acquire the write lock from the start"}
}
