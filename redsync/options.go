package redsync

import (
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Option configures a mutex in [Redsync.NewMutex].
type Option interface {
	Apply(m *Mutex)
}

// OptionFunc adapts a function to an Option.
type OptionFunc func(m *Mutex)

// Apply sets the option on a mutex. NewMutex calls it.
func (f OptionFunc) Apply(m *Mutex) { f(m) }

// DelayFunc returns the delay after a try. Tries are counted from 1.
type DelayFunc func(tries int) time.Duration

func usualDelay(int) time.Duration { return 50*time.Millisecond + rand.N(200*time.Millisecond) }

// WithExpiry sets how long the lock lasts without Unlock or Extend, even if its process has exited. The default is 8 s
// and the minimum 10 ms; more than ten years count as ten.
//
// An expiry above the max TTL, 10 s by default, is refreshed while the program keeps the mutex. That puts back a key that
// a server has lost, and lengthens nothing. Lock then takes a second round trip, and waits up to 5 % of the expiry for a
// slow server unless [WithFailFast] is set. A quorum must answer both round trips within the max TTL.
func WithExpiry(expiry time.Duration) Option {
	return OptionFunc(func(m *Mutex) { m.expiry = min(expiry, clock.Longest) })
}

// WithTries sets how often Lock tries. The default is 32. A try on servers that hang takes a whole timeout
// ([WithTimeoutFactor]). While the lock is held, Lock counts its tries but polls less often, because a release wakes it.
func WithTries(tries int) Option { return OptionFunc(func(m *Mutex) { m.tries = tries }) }

// WithRetryDelay sets the delay between two tries. The default is 50 to 250 ms.
func WithRetryDelay(delay time.Duration) Option {
	return WithRetryDelayFunc(func(int) time.Duration { return delay })
}

// WithRetryDelayFunc sets the delay after each failed try but the last.
func WithRetryDelayFunc(delay DelayFunc) Option {
	return OptionFunc(func(m *Mutex) { m.delay = delay })
}

// WithDriftFactor sets the fraction of the expiry that Until subtracts for clock drift. The default and minimum is 0.01.
func WithDriftFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.drift = max(factor, ownDrift) })
}

// WithValue lets Unlock, Extend and Valid act on a lock that another mutex acquired, in any process, given that mutex's
// Value. Lock does not use the value.
func WithValue(value string) Option { return OptionFunc(func(m *Mutex) { m.value = value }) }

// WithGenValueFunc sets the function that generates the lock's value, once per Lock or TryLock. A value has 1 to 512
// bytes and must be unique: as with redsync, callers with equal values can release and take each other's lock. With this
// option Lock takes a second round trip, and a failed delete is not retried, since it could hit a later lock with that value.
// The key then stays until it expires, and also refuses the call's other tries.
func WithGenValueFunc(genValueFunc func() (string, error)) Option {
	return OptionFunc(func(m *Mutex) { m.newValue = genValueFunc })
}

// WithSetNXOnExtend lets Extend reacquire an expired lock with the same value, if nobody else holds it.
func WithSetNXOnExtend() Option { return OptionFunc(func(m *Mutex) { m.again = true }) }

// WithTimeoutFactor sets the timeout for each server, as a fraction of the expiry. The timeout is rounded up to 250 ms,
// 500 ms, 1 s, 2 s and so on, to at most a minute, because mutexes with the same timeout share connections. The default
// is the client's ReadTimeout, or 5 s. A Redsync from [Over] keeps its Locker's timeout, and logs a warning.
func WithTimeoutFactor(factor float64) Option {
	return OptionFunc(func(m *Mutex) { m.timeoutFactor = factor })
}

// WithFailFast makes Lock and Unlock return as soon as a quorum has answered, even with an expiry above the max TTL, for
// which they would otherwise wait for all servers. The other servers still get the request unless the program exits first.
// With a shorter expiry both always return that early, as does Extend on a mutex that holds its lock.
func WithFailFast(failFast bool) Option { return OptionFunc(func(m *Mutex) { m.failFast = failFast }) }

// WithShufflePools has no effect, since all servers are asked at once.
func WithShufflePools(bool) Option { return OptionFunc(func(*Mutex) {}) }
