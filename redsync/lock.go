package redsync

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is Lock and TryLock.

const (
	forEver      = 24 * time.Hour   // a longer wait has no end
	countedTries = 1000             // tries whose delays are computed; later ones count as the mean
	shortestTry  = time.Millisecond // the least that a delay counts for; no wait cuts a try short
	longestValue = 512              // that Locker.Break takes
)

// Lock is LockContext with context.Background.
func (m *Mutex) Lock() error { return m.LockContext(context.Background()) }

// TryLock is TryLockContext with context.Background.
func (m *Mutex) TryLock() error { return m.TryLockContext(context.Background()) }

// LockContext acquires the lock, waiting for as long as the delays between its tries add up to. If the servers are in
// quarantine at that point, it waits once for the quarantine to end, and then starts its tries again. It does not wait
// after an eviction, since a full cache would never leave quarantine.
//
// The error is an *[ErrTaken], or contains a *[RedisError] for every server that did not vote, or is [ErrFailed] if ctx
// is done.
func (m *Mutex) LockContext(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, k *link) error {
		err := m.lock(ctx, k, m.patience(), true)
		if err != nil && ctx.Err() != nil {
			return ErrFailed
		}
		return k.failure(err)
	})
}

// TryLockContext acquires the lock if it is free. It waits neither for a holder nor for a quarantine. If ctx is done, the
// error matches [ErrFailed] and the error of ctx.
func (m *Mutex) TryLockContext(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, k *link) error {
		err := m.lock(ctx, k, 0, false)
		if err != nil && ctx.Err() != nil {
			return errors.Join(ErrFailed, err)
		}
		return k.failure(err)
	})
}

func (m *Mutex) lock(ctx context.Context, k *link, wait time.Duration, sitsOut bool) error {
	terms := token.ByValue{SetsAgain: m.again, FailsFast: m.failFast}
	if m.newValue != nil {
		var err error
		if terms.Value, err = m.newValue(); err != nil {
			return err
		}
		if err := checkValue(terms.Value); err != nil {
			return err
		}
	}
	acquire := func(wait time.Duration) (*redlock.Lease, error) {
		return k.locker.Acquire(ctx, m.name, redlock.WithTTL(m.expiry), byValue(terms), redlock.WithWait(wait), redlock.WithBackoff(redlock.Backoff(m.delay)))
	}
	lease, err := acquire(wait)
	if left := quarantineLeft(err); sitsOut && left > 0 && ctx.Err() == nil {
		lease, err = acquire(left + max(wait, time.Second))
	}
	if err != nil {
		return err
	}
	if err = m.redsync.checkKeys(ctx, k, m.name); err == nil && terms.Value != "" {
		// An acquire that is sent twice takes a key with its value for its own. That may be an older one, with less time left.
		err = lease.Extend(ctx, m.expiry)
	}
	if err != nil {
		_ = lease.Release(ctx)
		return err
	}
	if err := m.hold(k, lease); err != nil { // its keys expire about now
		return errors.Join(ErrFailed, err)
	}
	return nil
}

// quarantineLeft returns for how long an acquire will fail as with err because of a quarantine, and zero if that is
// not the cause or its end is unknown.
func quarantineLeft(err error) time.Duration {
	quorum, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || !errors.Is(err, redlock.ErrNoQuorum) {
		return 0
	}
	if q, ok := errors.AsType[*diag.Quarantined](err); !ok || q.Unsealed != nil || q.Evicted {
		return 0
	}
	return quorum.RetryAfter
}

// patience returns the sum of the delays between the tries.
func (m *Mutex) patience() time.Duration {
	if m.tries <= 1 {
		return 0
	}
	wait, counted := 0.0, min(m.tries-1, countedTries)
	for i := 1; i <= counted && wait <= float64(forEver); i++ {
		wait += float64(max(m.delay(i), shortestTry))
	}
	if wait *= float64(m.tries-1) / float64(counted); wait > float64(forEver) {
		return redlock.Forever
	}
	return time.Duration(wait)
}

// checkValue rejects a value that would look like a free lock, or could not be unlocked. The error omits the value,
// which is a secret.
func checkValue(value string) error {
	if value == "" || len(value) > longestValue || strings.HasPrefix(value, backend.Reserved) {
		return &redlock.ConfigError{What: "the lock's value", Rule: `must have 1 to 512 bytes, and not begin with "` + backend.Reserved + `"`}
	}
	return nil
}
