package redsync

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is Lock and TryLock.

const longestValue = 512 // that Locker.Break takes

// Lock is LockContext with context.Background.
func (m *Mutex) Lock() error { return m.LockContext(context.Background()) }

// TryLock is TryLockContext with context.Background.
func (m *Mutex) TryLock() error { return m.TryLockContext(context.Background()) }

// LockContext acquires the lock, with up to [WithTries] tries. If only a quarantine keeps it from the lock and no server
// shows a holder, it waits for that quarantine, which costs no try. It does not wait after an eviction, since a full
// cache would never leave quarantine.
//
// The error is an *[ErrTaken], or contains a *[RedisError] for every server that did not vote, or is [ErrFailed] if ctx
// is done.
func (m *Mutex) LockContext(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, k *link) error {
		err := m.lock(ctx, k)
		if err != nil && ctx.Err() != nil {
			return ErrFailed
		}
		return k.failure(err)
	})
}

// TryLockContext acquires the lock if it is free. It does not wait for a holder, and for a quarantine only if the Locker of
// [Over] has [redlock.WithQuorumWait]. If ctx is done, the error matches [ErrFailed] and the error of ctx.
func (m *Mutex) TryLockContext(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, k *link) error {
		err := m.tryLock(ctx, k)
		if err != nil && ctx.Err() != nil {
			return errors.Join(ErrFailed, err)
		}
		return k.failure(err)
	})
}

// lock makes all tries of the mutex.
func (m *Mutex) lock(ctx context.Context, k *link) error {
	terms, err := m.newTerms()
	if err != nil {
		return err
	}

	t := &tries{k: k, name: m.name, limit: m.tries, delayAfter: m.delay}
	terms.SkipTry = t.skip
	return t.run(ctx, func(queues bool) error {
		terms.Unanswered = t.unanswered

		opts := []redlock.LockOption{redlock.WithWait(0)}
		if queues {
			opts = []redlock.LockOption{redlock.WithWait(time.Nanosecond), redlock.WithBackoff(t.backoff)} // SkipTry prolongs the wait
		}
		if t.unanswered != nil { // the Locker of Over may wait for a quorum, which it is to do once, and not in every try
			opts = append(opts, redlock.WithQuorumWait(0))
		}

		return m.acquire(ctx, k, terms, opts...)
	})
}

// tryLock makes one attempt.
func (m *Mutex) tryLock(ctx context.Context, k *link) error {
	terms, err := m.newTerms()
	if err != nil {
		return err
	}
	return m.acquire(ctx, k, terms, redlock.WithWait(0))
}

// newTerms returns the terms of a new lock, with its value if the program chooses that.
func (m *Mutex) newTerms() (terms token.ByValue, err error) {
	terms = token.ByValue{SetsAgain: m.again, FailsFast: m.failFast}
	if m.newValue == nil {
		return terms, nil
	}

	terms.Value, err = m.newValue()
	if err != nil {
		return terms, err
	}
	return terms, checkValue(terms.Value)
}

// acquire wins a lease and holds it.
func (m *Mutex) acquire(ctx context.Context, k *link, terms token.ByValue, opts ...redlock.LockOption) error {
	lease, err := k.locker.Acquire(ctx, m.name, append(opts, redlock.WithTTL(m.expiry), byValue(terms))...)
	if err != nil {
		return err
	}

	// Mutex.call goes on if the clients did not answer its check, but no lock may be held before they have passed it.
	err = m.redsync.checkKeys(ctx, k, m.name)
	if err == nil && terms.Value != "" {
		// An acquire that is sent twice takes a key with its value for its own. That may be an older one, with less time left.
		err = lease.Extend(ctx, m.expiry)
	}
	if err == nil {
		err = m.takePlain(ctx, k, lease)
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

// checkValue rejects a value that would look like a free lock, or could not be unlocked. The error omits the value,
// which is a secret.
func checkValue(value string) error {
	if value == "" || len(value) > longestValue || strings.HasPrefix(value, backend.Reserved) {
		return &redlock.ConfigError{What: "the lock's value", Rule: `must have 1 to 512 bytes, and not begin with "` + backend.Reserved + `"`}
	}
	return nil
}
