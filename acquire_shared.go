package redlock

import (
	"context"
)

// This file implements read locks, where several leases share one lock.

// AcquireShared acquires the read lock on name. The lock is held either by any number of readers or by one writer,
// which uses [Locker.Acquire], [Locker.TryAcquire] or [Locker.AcquireAll]. Readers and writers wait in one queue, so
// neither starves the other: a waiting writer keeps new readers out, and a release wakes all readers ahead of the next
// writer. A reader's lease needs a quorum, and is renewed, lost, extended and released like any other, so no writer
// acquires the lock while a reader may rely on it.
//
// AcquireShared waits as Acquire does. A reader has no label, and its Fence is 0, unless it is nested in a writer.
//
// If ctx carries a read or a write lease of the same lock, the call needs [WithReentry], and returns a nested lease
// without waiting. A writer under a reader is a *[ConfigError] even with that option.
//
// [WithFencing], [WithFair], [WithCrashPause] and the options of a job do not apply to readers. They are ignored as
// defaults of the Locker, and are a *ConfigError if passed to the call. The other errors are those of Acquire.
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
