package redsync

import (
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Option is an argument of [Redsync.NewMutex].
type Option interface {
	Apply(m *Mutex)
}

// OptionFunc is a function that is an Option.
type OptionFunc func(m *Mutex)

// Apply sets the option on a mutex. NewMutex calls it.
func (f OptionFunc) Apply(m *Mutex) { f(m) }

// DelayFunc says how long to wait after a try, counted from 1.
type DelayFunc func(tries int) time.Duration

func usualDelay(int) time.Duration { return 50*time.Millisecond + rand.N(200*time.Millisecond) }

// WithExpiry sets how long the lock stands on the servers without Unlock or Extend, also after its process has gone.
// The default is 8 s, the least 10 ms, and more than ten years count as ten.
func WithExpiry(expiry time.Duration) Option {
	return OptionFunc(func(m *Mutex) { m.expiry = min(expiry, clock.Longest) })
}

// WithTries sets how long Lock waits: for the delays between so many tries. It asks less often
// than that, because a release wakes it. Default 32.
func WithTries(tries int) Option { return OptionFunc(func(m *Mutex) { m.tries = tries }) }

// WithRetryDelay sets the delay between two tries. Default 50 to 250 ms.
func WithRetryDelay(delay time.Duration) Option {
	return WithRetryDelayFunc(func(int) time.Duration { return delay })
}

// WithRetryDelayFunc sets the delay after each try.
func WithRetryDelayFunc(delay DelayFunc) Option {
	return OptionFunc(func(m *Mutex) { m.delay = delay })
}

// WithDriftFactor sets how much earlier than the expiry Until is, as a share of the expiry.
// Default 0.01, and never less.
func WithDriftFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.drift = max(factor, ownDrift) })
}

// WithValue lets Unlock, Extend and Valid work on a lock that another mutex has taken, in any process, by its Value.
// Lock does not use the value.
func WithValue(value string) Option { return OptionFunc(func(m *Mutex) { m.value = value }) }

// WithGenValueFunc sets the function that makes the lock's value, once for each Lock or TryLock. A value has 1 to 512
// bytes. Make it unique: as with redsync, callers with equal values can free and take each other's lock. Lock takes a
// second round trip, and a failed delete is not repeated later, when it could hit the next lock with that value.
func WithGenValueFunc(genValueFunc func() (string, error)) Option {
	return OptionFunc(func(m *Mutex) { m.newValue = genValueFunc })
}

// WithSetNXOnExtend lets Extend take a lock again that has ended, with the same value, if nobody else has it.
func WithSetNXOnExtend() Option { return OptionFunc(func(m *Mutex) { m.again = true }) }

// WithTimeoutFactor sets how long a server may take to answer, as a share of the expiry. The time is rounded up to
// 250 ms, 500 ms, 1 s, 2 s and so on, and is at most a minute; mutexes with the same time share connections. The
// default is the client's ReadTimeout, or 5 s. A Redsync of [Over] keeps its Locker's timeout, and logs a warning.
func WithTimeoutFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.timeoutFactor = factor })
}

// WithFailFast lets Lock return once a quorum has answered, also with an expiry above the max TTL, for which it would wait
// for all servers. The other servers still get the lock, unless the program exits first. With a shorter expiry Lock
// always returns then, as do Extend and Unlock of a mutex that holds its lock.
func WithFailFast(failFast bool) Option { return OptionFunc(func(m *Mutex) { m.failFast = failFast }) }

// WithShufflePools asks that no server is always the first. That is always so, since all are asked at once.
func WithShufflePools(bool) Option { return OptionFunc(func(*Mutex) {}) }
