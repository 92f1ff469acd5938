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
// names. Each node grants all of the locks or none, so callers that list them in different orders do not
// deadlock.
//
// AcquireAll waits as [Locker.Acquire] does, in the queue of one of the locks that are held. When its turn comes there,
// it keeps the turn while it waits for the other locks, and then lets other waiters pass. It keeps its first turn for
// 30 ms and each later one for twice as long, up to a second; round trips add to these times, at most 24 of them. Like
// any writer it keeps new readers out of the lock that it waits for. So it does not deadlock with callers that acquire
// the locks one by one, but it may starve if they keep holding them for over a second. The callers of one Locker that
// wait behind the same lock share their polls, even if their other locks differ.
//
// With [WithFencing] the fencing token is higher than every earlier token of any of the locks. On a Redis Cluster the
// names must be in one bucket, which [WithBucket] ensures; otherwise the error is a *[ConfigError] that names the
// buckets. With more than one name, [WithFair], [WithCrashPause] and the options of a job are a *ConfigError too. The
// other errors are those of Acquire.
func (l *Locker) AcquireAll(ctx context.Context, names []string, opts ...LockOption) (*Lease, error) {
	r := l.newRequest(kindMulti, "")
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
		if err := r.checkSameBucket(name); err != nil {
			return nil, err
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

// checkSameBucket returns an error if, on any Cluster, name is not in the same bucket as the call's first name.
func (r *request) checkSameBucket(name string) error {
	if r.opts.bucket != "" {
		return nil
	}

	for _, v := range r.l.nodes.Voters {
		// On a Cluster each bucket has its own voter. Any other node has one for all keys.
		first := v.ForKey(r.l.settings.prefix + r.names[0])
		other := v.ForKey(r.l.settings.prefix + name)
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
