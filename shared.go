package redlock

import (
	"context"
	"fmt"
)

// This file implements read locks, where several leases share one lock.

// AcquireShared acquires the read lock on name. The lock is held either by any number of readers or by one writer,
// which uses [Locker.Acquire], [Locker.TryAcquire] or [Locker.AcquireAll]. Readers and writers wait in one queue, so
// neither starves the other: a waiting writer keeps new readers out, and a release wakes all readers ahead of the next
// writer. A reader's lease needs a quorum, and is renewed, lost, extended and released like any other, so no writer
// acquires the lock while a reader may rely on it.
//
// AcquireShared waits as Acquire does. A reader has no label, and its Fence is 0.
//
// [WithFencing], [WithFair], [WithReentry], [WithCrashPause] and the options of a job do not apply to readers. They are
// ignored as defaults of the Locker, and are a *[ConfigError] if passed to the call. So is a context that carries a
// lease of the same lock: the call would wait for itself, as a writer would under a reader. The other errors are those
// of Acquire.
func (l *Locker) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindShared, name)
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
	case r.kind == kindShared:
		return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is held by the lease in this context; AcquireShared has no reentry, so use that lease (FromContext)"}
	case !r.outer.hold.isShared(): //mutant:Upgrades true
		return nil
	}
	return &ConfigError{"name", fmt.Sprintf("%q", r.name), "is read-locked by the lease in this context, so a writer would wait for itself; " +
		"release that lease first, or acquire the write lock from the start"}
}
