package redsync

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	longestKey = 10 * time.Second // the longest expiry that is a key's TTL; above, the lock is renewed
	ownDrift   = 0.01             // what the lock itself allows for clocks
	forEver    = 24 * time.Hour   // who would wait for longer waits without an end

	countedTries = 1000             // whose delays are asked for; later ones count as their mean
	shortestTry  = time.Millisecond // the least that a delay counts for; no wait cuts a try short
)

var errElsewhere = errors.New("redsync: a mutex of WithValue can unlock, but not extend; hand the lock on with redlock's Lease.Ticket")

// Mutex is a lock on one name. It is made by [Redsync.NewMutex].
type Mutex struct {
	redsync *Redsync
	name    string
	expiry  time.Duration
	tries   int
	delay   DelayFunc
	drift   float64
	again   bool

	mu    sync.Mutex
	value string // of the lock that was had last, or was given
	lease *redlock.Lease
	end   *time.Timer // of a lock that is renewed
	until time.Time   // …the same as a time
}

// Name is the mutex's name, which is the key on the servers.
func (m *Mutex) Name() string { return m.name }

// Value is the lock's token on the servers, "" before the first Lock.
func (m *Mutex) Value() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.value
}

// Until is when the lock may pass to somebody else, zero before the first Lock. For an expiry
// above 10 s it moves on with each renewal: ask again, or use the context of [Mutex.Lease].
func (m *Mutex) Until() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lease == nil {
		return time.Time{}
	}
	until := m.lease.Until().Add(-m.margin(min(m.expiry, longestKey)))
	if end := m.until.Add(-m.margin(m.expiry)); m.end != nil && end.Before(until) {
		return end
	}
	return until
}

// margin is what the drift factor takes from a time, beyond what the lock takes itself.
func (m *Mutex) margin(of time.Duration) time.Duration {
	return time.Duration((m.drift - ownDrift) * float64(of))
}

// Lease gives you the lease of this lock, for what redsync has no name for, such as a context that
// ends with it. It is nil before the first Lock. Unlock the mutex, and do not release the lease.
func (m *Mutex) Lease() *redlock.Lease {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lease
}

// Lock is LockContext without a context.
func (m *Mutex) Lock() error { return m.LockContext(context.Background()) }

// TryLock is TryLockContext without a context.
func (m *Mutex) TryLock() error { return m.TryLockContext(context.Background()) }

// LockContext takes the lock, and waits for it as long as its tries take. The error is an
// *[ErrTaken], a *[RedisError] for every server that gave no vote, or [ErrFailed] where ctx ended.
func (m *Mutex) LockContext(ctx context.Context) error { return m.lock(ctx, m.tries) }

// TryLockContext takes the lock if it is free, and waits for nobody.
func (m *Mutex) TryLockContext(ctx context.Context) error { return m.lock(ctx, 1) }

func (m *Mutex) lock(ctx context.Context, tries int) error {
	if m.redsync.err != nil {
		return m.redsync.err
	}
	if ctx == nil {
		ctx = context.Background()
	}
	opts := []redlock.LockOption{redlock.WithWait(m.patience(tries)), redlock.WithBackoff(redlock.Backoff(m.delay))}
	if m.expiry <= longestKey {
		opts = append(opts, redlock.WithTTL(m.expiry), redlock.WithoutRenewal())
	}
	lease, err := m.redsync.locker.Acquire(ctx, m.name, opts...)
	if err != nil {
		return m.redsync.failure(ctx, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lease, m.value, m.end = lease, lease.Token(), nil
	if m.expiry > longestKey {
		m.until = time.Now().Add(m.expiry)
		end := time.AfterFunc(m.expiry, func() { _ = lease.Release(context.Background()) })
		m.end = end
		context.AfterFunc(lease.Context(), func() {
			end.Stop()
			runtime.KeepAlive(m) // a program may forget a lock that is to last
		})
	}
	return nil
}

// patience is how long so many tries take.
func (m *Mutex) patience(tries int) time.Duration {
	if tries <= 1 {
		return 0
	}
	wait, counted := 0.0, min(tries-1, countedTries)
	for i := 1; i <= counted && wait <= float64(forEver); i++ {
		wait += float64(max(m.delay(i), shortestTry))
	}
	if wait *= float64(tries-1) / float64(counted); wait > float64(forEver) {
		return redlock.Forever
	}
	return time.Duration(wait)
}

// Unlock is UnlockContext without a context.
func (m *Mutex) Unlock() (bool, error) { return m.UnlockContext(context.Background()) }

// UnlockContext frees the lock. It is false with [ErrLockAlreadyExpired] if the lock had ended
// before, so that somebody else may have had it meanwhile.
func (m *Mutex) UnlockContext(ctx context.Context) (bool, error) {
	if m.redsync.err != nil {
		return false, m.redsync.err
	}
	m.mu.Lock()
	lease, value := m.lease, m.value
	if m.end != nil {
		m.end.Stop()
	}
	m.mu.Unlock()
	var err error
	switch {
	case lease != nil:
		err = lease.Release(ctx)
	case value != "":
		err = m.unlockElsewhere(ctx, value)
	default:
		err = redlock.ErrReleased
	}
	if errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrReleased) {
		return false, errors.Join(ErrLockAlreadyExpired, err)
	}
	if err != nil {
		return false, m.redsync.failure(ctx, err)
	}
	return true, nil
}

// unlockElsewhere frees a lock by its value.
func (m *Mutex) unlockElsewhere(ctx context.Context, value string) error {
	status, err := m.redsync.locker.Inspect(ctx, m.name)
	if err == nil && status.Known && status.Token != value {
		return redlock.ErrReleased
	}
	return errors.Join(err, m.redsync.locker.Break(ctx, m.name, value))
}

// Extend is ExtendContext without a context.
func (m *Mutex) Extend() (bool, error) { return m.ExtendContext(context.Background()) }

// ExtendContext lets the expiry begin anew. It is false with [ErrExtendFailed] if the lock has
// ended, or was taken elsewhere.
func (m *Mutex) ExtendContext(ctx context.Context) (bool, error) {
	if m.redsync.err != nil {
		return false, m.redsync.err
	}
	m.mu.Lock()
	lease, end, value := m.lease, m.end, m.value
	m.mu.Unlock()
	err := redlock.ErrReleased
	if lease != nil {
		err = lease.Err()
	}
	switch {
	case err == nil && end == nil:
		err = lease.Extend(ctx, m.expiry)
	case err == nil && end.Stop(): // else it ends at this moment
		m.mu.Lock()
		m.until = time.Now().Add(m.expiry)
		m.mu.Unlock()
		end.Reset(m.expiry)
	case err == nil:
		err = redlock.ErrReleased
	}
	if err != nil && m.again && (errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrReleased)) {
		err = m.lock(ctx, 1)
	}
	if err != nil && lease == nil && value != "" {
		err = errors.Join(errElsewhere, err)
	}
	if err != nil {
		return false, errors.Join(ErrExtendFailed, err)
	}
	return true, nil
}

// Valid is ValidContext without a context.
func (m *Mutex) Valid() (bool, error) { return m.ValidContext(context.Background()) }

// ValidContext says whether the lock is held. It asks the servers only of one that was taken
// elsewhere ([WithValue]).
func (m *Mutex) ValidContext(ctx context.Context) (bool, error) {
	if lease := m.Lease(); lease != nil {
		return lease.Err() == nil, nil
	}
	value := m.Value()
	if value == "" || m.redsync.err != nil {
		return false, m.redsync.err
	}
	status, err := m.redsync.locker.Inspect(ctx, m.name)
	return status.Held && status.Token == value, err
}
