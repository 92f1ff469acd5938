package redlock

import (
	"context"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file implements multi-locks, where one lease holds several locks.

// maxNames limits the number of locks that one lease holds.
const maxNames = waiters.MaxLocks

// AcquireAll acquires several locks as one lease, all or none (a multi-lock). It takes at most 128 different
// names. It holds none of them while it waits for a holder, so callers that list them in different orders do not
// deadlock.
//
// AcquireAll waits as [Locker.Acquire] does, in the queue of one of the locks that are held. When its turn comes there,
// it keeps the turn while it waits for the other locks, and then lets other waiters pass. It keeps its first turn for
// 30 ms and each later one for twice as long, up to a second; round trips add to these times, at most 24 of them. Like
// any writer it keeps new readers out of the lock that it waits for. So it does not deadlock with callers that acquire
// the locks one by one, but it may starve if they keep holding them for over a second. The callers of one Locker that
// wait behind the same lock share their polls, even if their other locks differ.
//
// On a Redis Cluster the locks stay in their own buckets, and the lease is lost if any of them is. The buckets are asked
// at once. A call that does not wait asks them one after the other, so that of simultaneous callers one acquires.
//
// With [WithFencing] the fencing token is higher than every earlier token of any of the locks, and lower than every later
// one. With more than one name, [WithFair], [WithCrashPause] and the options of a job are a *[ConfigError]. The other
// errors are those of Acquire.
func (l *Locker) AcquireAll(ctx context.Context, names []string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindMulti, "")
	for _, name := range names {
		if err := checkLength(name); err != nil { // before it is compared with the others
			return nil, err
		}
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

	// applyOptions also checks r.name and finds its outer lease, so it runs for each name.
	for i, name := range r.names {
		r.name = name
		if i > 0 {
			opts = nil // already applied with the first name
		}
		if err := r.applyOptions(ctx, opts); err != nil {
			return nil, err
		}
		if r.outer != nil {
			return nil, &ConfigError{"name", fmt.Sprintf("%q", name), "is held by the lease in this context; AcquireAll has no reentry"}
		}
	}

	// A single name is an ordinary lock, to which all options apply.
	r.name = r.names[0]
	if len(r.names) == 1 {
		r.kind = kindExclusive
		r.names = nil
	} else if err := l.fitOptions(callAll, &r.opts, &noOptions); err != nil {
		return nil, err
	}

	return r.dispatch(ctx)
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
