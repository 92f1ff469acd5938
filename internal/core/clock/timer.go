package clock

import "time"

// AfterFunc is [time.AfterFunc] for a duration that may be 0, as a measured one is in virtual time. It sets no timer
// that is already due: the race detector of Go 1.26 crashes if goroutines of one synctest bubble run such timers at the
// same moment (golang/go#78156).
func AfterFunc(d time.Duration, f func()) (stop func() bool) {
	if d > 0 {
		return time.AfterFunc(d, f).Stop
	}
	go f()
	return func() bool { return false }
}

// After returns a channel that is closed after d. It replaces [time.After] in a loop that may be busy when d is over. The next
// select would run that timer itself, which crashes the race detector as described at [AfterFunc].
func After(d time.Duration) <-chan struct{} {
	over := make(chan struct{})
	AfterFunc(d, func() { close(over) })
	return over
}
