package redsync

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/token"
)

// A mutex holds a lease that is not renewed, with the expiry as its TTL. The servers are authoritative, since others may
// extend or release the lock by its value. So a mutex whose lease has expired, or that has none, acts by the value.

// ownDrift is redlock's own allowance for clock drift.
const ownDrift = 0.01

// Mutex is a distributed lock. Create it with [Redsync.NewMutex].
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
	value string // of the most recent lock, or from WithValue
	lease *redlock.Lease
	// refuted is the end of the lease's validity when a call last found the lock gone, although the lease went on. A later
	// Lock or Extend has another end.
	refuted time.Time
}

// Name returns the mutex's name, which is its key on the servers.
func (m *Mutex) Name() string { return m.name }

// Value returns the lock's token on the servers, or "" before the first Lock.
func (m *Mutex) Value() string {
	_, value := m.last()
	return value
}

// Until returns the time until which the lock is valid: the expiry, minus the drift, after this mutex's last Lock or
// Extend. It returns the zero time before the first of those. Once a refresh ([WithExpiry]) or a call has found the lock
// lost, it returns a time in the past.
func (m *Mutex) Until() time.Time {
	m.mu.Lock()
	lease, refuted := m.lease, m.refuted
	m.mu.Unlock()
	if lease == nil {
		return time.Time{}
	}

	until := lease.Until()
	if wasTaken(lease.Err()) || until.Equal(refuted) {
		return until.Add(-m.expiry) // not the zero time, from which a program's sums would overflow
	}
	return until.Add(-clock.Scale(m.expiry, m.drift-ownDrift))
}

// refute makes Until report that the servers no longer have the lock of lease, which may be nil.
func (m *Mutex) refute(lease *redlock.Lease) {
	if lease == nil {
		return
	}

	until := lease.Until()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refuted = until
}

// Lease returns the underlying lease, for features that redsync lacks, such as a context that is cancelled at the
// expiry. It returns nil before the first Lock or Extend. The lease is not renewed, and an outage does not end it. Only
// Extend, or a refresh ([WithExpiry]), detects a loss. A successful Extend after the lease has ended creates a new one.
// Extend and unlock the mutex, not the lease.
func (m *Mutex) Lease() *redlock.Lease {
	lease, _ := m.last()
	return lease
}

// last returns the most recent lease and value.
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
func (m *Mutex) call(ctx context.Context, f func(ctx context.Context, k *link) error) (err error) {
	r := m.redsync
	defer func() { logRefusal(m.name, err) }()
	if ctx == nil {
		ctx = context.Background()
	}

	if r.given != nil {
		return f(ctx, r.given)
	}

	k, err := shared.enter(r, r.nodeTimeout(clock.Scale(m.expiry, m.timeoutFactor)))
	if err != nil {
		return err
	}
	defer shared.exit(k)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.open, cancel)()

	// checkKeys would send a name to the servers that f refuses for its length.
	if len(m.name) <= backend.MaxName {
		if err := r.checkKeys(ctx, k, m.name); errors.Is(err, redlock.ErrConfig) {
			return err // what else is wrong, f finds out
		}
	}

	err = f(ctx, k)
	if err != nil && r.open.Err() != nil {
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

// Unlock is UnlockContext with context.Background.
func (m *Mutex) Unlock() (bool, error) { return m.UnlockContext(context.Background()) }

// UnlockContext releases the lock, even if ctx is done. If the lock had already expired, so that somebody else may have
// held it, it returns false and [ErrLockAlreadyExpired]. If somebody else holds it now, the error is also an *[ErrTaken].
// If silent servers leave open whether it had expired, the error has a *[RedisError] for each of them instead.
//
// With an expiry above the max TTL it waits up to 500 ms for the connected servers outside the quorum, unless the mutex has
// [WithFailFast]. An unlock by value ([WithValue]) waits for every server, so one that hangs costs up to four timeouts.
func (m *Mutex) UnlockContext(ctx context.Context) (bool, error) {
	err := m.call(ctx, m.unlockBoth)
	return err == nil, err
}

func (m *Mutex) unlock(ctx context.Context, k *link) error {
	lease, value := m.last()

	// ended is the result of the lease's release, or the reason why there was none.
	var ended error
	switch {
	case lease != nil:
		ended = lease.Err()
		if needsRelease(lease, ended) {
			ended = lease.Release(ctx)
		}
		if errors.Is(ended, redlock.ErrClosed) && !errors.Is(ended, redlock.ErrLost) {
			lease, ended = nil, nil // an earlier Unlock failed, and its Locker has closed since
		}
	case value == "":
		ended = redlock.ErrReleased
	}

	// Only a lock whose lease was lost, or that has none, is left to be released by its value.
	switch {
	case errors.Is(ended, redlock.ErrReleased):
		return errors.Join(ErrLockAlreadyExpired, ended)
	case lease != nil && !errors.Is(ended, redlock.ErrLost):
		return k.failure(ended)
	}

	// Another mutex may have extended the keys, so the servers decide whether the lock had expired.
	found, err := m.free(ctx, k, value)
	doubt := k.doubt(found, value)
	switch {
	case err != nil && ended == nil:
		return k.failure(err)
	case err == nil && found.Token == value && !wasTaken(ended):
		return nil
	case ended == nil && doubt != nil:
		return doubt // the keys are deleted now, but nothing shows that the lock had expired before
	case found.Held && found.Token != value:
		return k.taken(errors.Join(ErrLockAlreadyExpired, ended, redlock.ErrHeld))
	case ended == nil:
		ended = redlock.ErrReleased
	}
	return errors.Join(ErrLockAlreadyExpired, ended, k.failure(err))
}

// needsRelease reports whether Unlock calls the Release of a lease whose Err is ended.
func needsRelease(lease *redlock.Lease, ended error) bool {
	if !errors.Is(ended, redlock.ErrLost) {
		return true
	}
	// A lease that is past its max hold still has its keys, and Shutdown waits for its Release.
	return wasLost(ended, redlock.LostMaxHold) && time.Now().Before(lease.Until())
}

// free deletes the keys that have the value, and returns the lock's previous state.
func (m *Mutex) free(ctx context.Context, k *link, value string) (redlock.Status, error) {
	ctx = context.WithoutCancel(ctx) // Unlock works even if its context is done
	found, err := m.inspect(ctx, k)
	if err != nil {
		return found, err
	}

	hasQuorum := found.Known || found.InDoubt
	for _, node := range found.Nodes {
		// Without a quorum of answers, the lock may still stand on the servers that were silent. Its holder may also be about
		// to put it back on those in quarantine, which the mark of a Break prevents.
		isUnknown := node.Err != nil || node.Quarantined
		mayHaveIt := isUnknown && !hasQuorum
		if node.Token == value || mayHaveIt {
			err = k.locker.Break(diag.Verbatim(ctx), m.name, value)
			if errors.Is(err, redlock.ErrHeld) {
				err = nil // another holder has the lock, so this mutex does not
			}
			break
		}
	}
	return found, err
}

// inspect returns the state of the lock. A mutex means each byte of its name, so that one is free if nothing has it.
func (m *Mutex) inspect(ctx context.Context, k *link) (redlock.Status, error) {
	return k.locker.Inspect(diag.Verbatim(ctx), m.name)
}

// wasTaken reports whether a lease has ended because the servers no longer had its key. The Extend that found this
// may have set the key again on some of them, so the key proves nothing.
func wasTaken(err error) bool { return wasLost(err, redlock.LostTaken, redlock.LostBroken) }

// Extend is ExtendContext with context.Background.
func (m *Mutex) Extend() (bool, error) { return m.ExtendContext(context.Background()) }

// ExtendContext makes the lock last for the expiry from now. It never shortens the lock, since another mutex may rely on
// its end. Every error matches [ErrExtendFailed], and is an *[ErrTaken] if the lock has expired.
// If silent servers leave that open, it has a *[RedisError] for each of them instead.
//
// An Extend by value ([WithValue]) fails while a quorum is in quarantine, even if the servers kept their data. The mutex
// that acquired the lock can still extend it.
func (m *Mutex) ExtendContext(ctx context.Context) (bool, error) {
	err := m.call(ctx, func(ctx context.Context, k *link) error {
		err := m.extend(ctx, k)
		if doubt := m.doubtRefusal(ctx, k, err); doubt != nil {
			return doubt
		}

		switch {
		case errors.Is(err, redlock.ErrHeld):
			m.refute(m.Lease())
			return k.taken(errors.Join(ErrExtendFailed, err))
		case errors.Is(err, redlock.ErrLost), errors.Is(err, redlock.ErrReleased):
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

// doubtRefusal returns the errors of the silent servers, if an extend was refused with err although the mutex may have its
// lock on them. Otherwise it returns nil.
func (m *Mutex) doubtRefusal(ctx context.Context, k *link, err error) error {
	refusal, ok := errtype.As[*redlock.QuorumError](err)
	if !ok || !errors.Is(err, redlock.ErrHeld) || m.Value() == "" {
		return nil
	}
	if refusal.N-refusal.Held < refusal.Need {
		return nil // the servers that have refused leave no room for a quorum
	}

	// The round has ended before all servers had answered, and a read waits for them.
	found, readErr := m.inspect(ctx, k)
	if readErr == nil && found.Token != m.Value() {
		return k.doubt(found, m.Value())
	}

	// The doubt remains, or the silent servers are back and have the lock.
	errs := []error{readErr}
	for _, node := range k.silent(err) {
		errs = append(errs, node)
	}
	return errors.Join(errs...)
}

func (m *Mutex) extend(ctx context.Context, k *link) error {
	lease, value := m.last()
	switch {
	case value == "" && m.again:
		return m.tryLock(ctx, k)
	case value == "":
		return redlock.ErrReleased
	case lease == nil:
		return m.adopt(ctx, k, value)
	}

	wasHeld := lease.Err() == nil // or else a key with the value may be another mutex's by now
	switch err := lease.Extend(ctx, m.expiry); {
	case err == nil:
		return m.keepPlain(ctx, k, lease)
	case errors.Is(err, redlock.ErrGivenAway):
		return err
	case m.again, wasLost(err, redlock.LostExpired, redlock.LostNoQuorum, redlock.LostClosed):
		// Another mutex may have extended the keys of a lost lease. WithSetNXOnExtend sets them again after any other failure, too.
		return m.adopt(ctx, k, value)
	case wasHeld && wasTaken(err):
		m.undoPlain(ctx, k, value)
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

	lease, err := m.adoptVotes(ctx, k, value)

	// Mutex.call may have left the check open. A failure releases nothing here, since the holder relies on the keys.
	if err == nil {
		err = m.redsync.checkKeys(ctx, k, m.name)
	}
	if err == nil {
		err = m.keepPlain(ctx, k, lease)
	}
	if err != nil {
		return err
	}

	return m.hold(k, lease)
}

// extendValue extends the keys that have the value, and makes a lease of them.
func (m *Mutex) extendValue(ctx context.Context, k *link, value string, setsAgain bool) (*redlock.Lease, error) {
	terms := token.ByValue{Value: value, Adopts: true, SetsAgain: setsAgain, FailsFast: m.failFast}
	return k.locker.TryAcquire(outside{ctx}, m.name, redlock.WithTTL(m.expiry), byValue(terms))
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

// Valid is ValidContext with context.Background.
func (m *Mutex) Valid() (bool, error) { return m.ValidContext(context.Background()) }

// ValidContext reports whether a quorum of the servers has the lock with this mutex's value. It waits for every server,
// and returns false without an error if the lock has expired. If the answer depends on servers that do not answer, the error
// has a *[RedisError] for each of them.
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

		found, err := m.inspect(ctx, k)
		if err == nil {
			valid, err = m.isValid(ctx, k, found.Held && found.Token == value)
		}
		if err == nil && found.Known && !valid {
			m.refute(lease)
		}

		switch {
		case err != nil || valid || found.Known:
			return err
		case found.InDoubt:
			return k.doubt(found, value) // the doubt may be about another holder
		}
		return k.unknown(found)
	})
	return valid, err
}
