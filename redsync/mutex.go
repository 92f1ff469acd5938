package redsync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// A mutex holds a lease that is not renewed, with the expiry as its TTL. The servers have the last word, since others may
// extend or free the lock by its value. So where the lease has run out, or there is none, a mutex goes by the value.

// ownDrift is what the lock itself allows for clocks.
const ownDrift = 0.01

// Mutex is a lock on one name. It is made by [Redsync.NewMutex].
type Mutex struct {
	redsync       *Redsync
	name          string
	expiry        time.Duration
	tries         int
	delay         DelayFunc
	drift         float64
	timeoutFactor float64                // zero for none
	newValue      func() (string, error) // nil for the lock's own tokens
	again         bool                   // WithSetNXOnExtend
	failFast      bool

	mu    sync.Mutex
	value string // of the lock that was had last, or was given
	lease *redlock.Lease
}

// Name is the mutex's name, which is the key on the servers.
func (m *Mutex) Name() string { return m.name }

// Value is the lock's token on the servers, "" before the first Lock.
func (m *Mutex) Value() string {
	_, value := m.last()
	return value
}

// Until is when the lock may pass to somebody else: the expiry after the last Lock or Extend of this mutex, less the
// drift. It is zero before the first of those.
func (m *Mutex) Until() time.Time {
	lease := m.Lease()
	if lease == nil {
		return time.Time{}
	}
	return lease.Until().Add(-time.Duration((m.drift - ownDrift) * float64(m.expiry)))
}

// Lease returns the lease of this lock, for what redsync has no name for, such as a context that ends with the expiry.
// It is nil before the first Lock or Extend. The lease is not renewed, so it learns of a loss only by an Extend. After it
// has ended, an Extend that succeeds makes a new one. Extend and unlock the mutex, not the lease.
func (m *Mutex) Lease() *redlock.Lease {
	lease, _ := m.last()
	return lease
}

// last returns the lease and the value of the lock that was had last.
func (m *Mutex) last() (*redlock.Lease, string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lease, m.value
}

// hold makes a lease that of the mutex, unless it has ended: the check of the clients may take longer than the expiry.
func (m *Mutex) hold(k *link, lease *redlock.Lease) error {
	if err := lease.Err(); err != nil {
		return err
	}
	if m.redsync.given == nil {
		shared.keep(k, lease)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lease, m.value = lease, lease.Token()
	return nil
}

// call runs f with an open link, and with a context that also ends with Close. It refuses clients that change keys.
func (m *Mutex) call(ctx context.Context, f func(ctx context.Context, k *link) error) error {
	r := m.redsync
	if ctx == nil {
		ctx = context.Background()
	}
	if r.given != nil {
		return f(ctx, r.given)
	}
	k, err := shared.enter(r, r.nodeTimeout(time.Duration(min(m.timeoutFactor*float64(m.expiry), float64(mostTimeout)))))
	if err != nil {
		return err
	}
	defer shared.exit(k)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.open, cancel)()
	if err := r.checkKeys(ctx, k, m.name); errors.Is(err, redlock.ErrConfig) {
		return err // what else is wrong, f finds out
	}
	if err = f(ctx, k); err != nil && r.open.Err() != nil {
		return redlock.ErrClosed
	}
	return err
}

// byValue returns the option for a lease on redsync's terms.
func byValue(terms token.ByValue) redlock.LockOption {
	type maker interface {
		ByValue(terms *token.ByValue) redlock.LockOption
	}
	return redlock.WithoutRenewal().(maker).ByValue(&terms) //nolint:forcetypeassert // every LockOption is one
}

// Unlock is UnlockContext without a context.
func (m *Mutex) Unlock() (bool, error) { return m.UnlockContext(context.Background()) }

// UnlockContext frees the lock, also if ctx has ended. It is false with [ErrLockAlreadyExpired] if the lock had ended
// before, so that somebody else may have had it meanwhile. If somebody else has it now, the error is an *[ErrTaken], too.
func (m *Mutex) UnlockContext(ctx context.Context) (bool, error) {
	err := m.call(ctx, m.unlock)
	return err == nil, err
}

func (m *Mutex) unlock(ctx context.Context, k *link) error {
	lease, value := m.last()
	var ended error
	switch {
	case lease != nil:
		if ended = lease.Err(); !errors.Is(ended, redlock.ErrLost) {
			ended = lease.Release(ctx)
		}
		if errors.Is(ended, redlock.ErrClosed) && !errors.Is(ended, redlock.ErrLost) {
			lease, ended = nil, nil // an earlier Unlock failed, and its Locker has closed since
		}
	case value == "":
		ended = redlock.ErrReleased
	}
	switch {
	case errors.Is(ended, redlock.ErrReleased):
		return errors.Join(ErrLockAlreadyExpired, ended)
	case lease != nil && !errors.Is(ended, redlock.ErrLost):
		return k.failure(ended)
	}
	found, err := m.free(ctx, k, value)
	switch {
	case err != nil && ended == nil:
		return k.failure(err)
	case err == nil && found.Token == value && !wasTaken(ended):
		return nil
	case found.Held && found.Token != value:
		return k.taken(errors.Join(ErrLockAlreadyExpired, ended, redlock.ErrHeld))
	case ended == nil:
		ended = redlock.ErrReleased
	}
	return errors.Join(ErrLockAlreadyExpired, ended, k.failure(err))
}

// free deletes the keys that have the value, and returns what stood on the servers before.
func (m *Mutex) free(ctx context.Context, k *link, value string) (redlock.Status, error) {
	ctx = context.WithoutCancel(ctx)
	found, err := k.locker.Inspect(ctx, m.name)
	if err != nil {
		return found, err
	}
	for _, node := range found.Nodes {
		if node.Token == value || node.Err != nil && !found.Known {
			if err = k.locker.Break(ctx, m.name, value); errors.Is(err, redlock.ErrHeld) {
				err = nil // another holder has the lock, so this one has not
			}
			break
		}
	}
	return found, err
}

// wasTaken reports whether a lease has ended because the servers no longer had its key. The Extend that found this
// may have set the key again on some of them, so the key proves nothing.
func wasTaken(err error) bool { return wasLost(err, redlock.LostTaken, redlock.LostBroken) }

// Extend is ExtendContext without a context.
func (m *Mutex) Extend() (bool, error) { return m.ExtendContext(context.Background()) }

// ExtendContext lets the lock stand for the expiry from now. It never shortens the lock, on whose end another mutex may
// rely. Every error matches [ErrExtendFailed]. It is an *[ErrTaken] if the lock has ended.
func (m *Mutex) ExtendContext(ctx context.Context) (bool, error) {
	err := m.call(ctx, func(ctx context.Context, k *link) error {
		switch err := m.extend(ctx, k); {
		case errors.Is(err, redlock.ErrLost), errors.Is(err, redlock.ErrReleased), errors.Is(err, redlock.ErrHeld):
			return k.taken(errors.Join(ErrExtendFailed, err))
		default:
			return k.failure(err)
		}
	})
	if err != nil && !errors.Is(err, ErrExtendFailed) {
		err = errors.Join(ErrExtendFailed, err)
	}
	return err == nil, err
}

func (m *Mutex) extend(ctx context.Context, k *link) error {
	lease, value := m.last()
	switch {
	case value == "" && m.again:
		return m.lock(ctx, k, 0, false)
	case value == "":
		return redlock.ErrReleased
	case lease == nil:
		return m.adopt(ctx, k, value)
	}
	switch err := lease.Extend(ctx, m.expiry); {
	case err == nil, errors.Is(err, redlock.ErrGivenAway):
		return err
	case m.again, wasLost(err, redlock.LostExpired, redlock.LostNoQuorum, redlock.LostClosed):
		return m.adopt(ctx, k, value)
	case wasTaken(err):
		_, _ = m.free(ctx, k, value) // now, since a program may exit at this error
		return err
	default:
		return err
	}
}

// adopt extends the lock by its value, and holds the new lease.
func (m *Mutex) adopt(ctx context.Context, k *link, value string) error {
	if err := checkValue(value); err != nil {
		return err
	}
	terms := token.ByValue{Value: value, Adopts: true, SetsAgain: m.again, FailsFast: m.failFast}
	lease, err := k.locker.TryAcquire(outside{ctx}, m.name, redlock.WithTTL(m.expiry), byValue(terms))
	if err == nil {
		err = m.redsync.checkKeys(ctx, k, m.name)
	}
	if err != nil {
		return err
	}
	return m.hold(k, lease)
}

// outside is a context that carries no lease. Under one of the same lock, adopt would count as a nested acquire.
type outside struct{ context.Context }

// Value hides the leases among the values.
func (c outside) Value(key any) any {
	value := c.Context.Value(key)
	if _, ok := value.(*redlock.Lease); ok {
		return nil
	}
	return value
}

// Valid is ValidContext without a context.
func (m *Mutex) Valid() (bool, error) { return m.ValidContext(context.Background()) }

// ValidContext asks the servers whether a quorum of them has the lock with this mutex's value.
func (m *Mutex) ValidContext(ctx context.Context) (valid bool, err error) {
	err = m.call(ctx, func(ctx context.Context, k *link) error {
		lease, value := m.last()
		if value == "" {
			return nil
		}
		if lease != nil {
			if ended := lease.Err(); wasTaken(ended) || errors.Is(ended, redlock.ErrReleased) {
				return nil
			}
		}
		found, err := k.locker.Inspect(ctx, m.name)
		if valid = found.Held && found.Token == value; err != nil || found.Known {
			return err
		}
		return k.unknown(found)
	})
	return valid, err
}
