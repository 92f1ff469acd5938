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

// Alarm replaces a [time.Timer] that is reset often, in a loop that may be busy when it is due; see [After]. The zero
// Alarm is stopped. It is for one goroutine.
type Alarm struct {
	C     <-chan struct{} // gets one value when the time is over; read the field anew after Reset or Stop
	timer *time.Timer
}

// Reset makes C get a value after d, and none for an earlier Reset. It allocates nothing if it moves a time that is
// still to come.
func (a *Alarm) Reset(d time.Duration) {
	if d > 0 && a.timer != nil {
		wasPending := a.timer.Reset(d)
		if wasPending {
			return
		}
	}

	// The function of a timer that has fired may not have run yet, so only a new channel is safe from its value.
	a.Stop()
	due := make(chan struct{}, 1)
	a.C = due
	signal := func() {
		select {
		case due <- struct{}{}:
		default: // the Reset above has revived an old timer for a moment
		}
	}

	if d <= 0 {
		signal()
		return
	}
	a.timer = time.AfterFunc(d, signal)
}

// Stop makes C get no value until the next Reset.
func (a *Alarm) Stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
	*a = Alarm{}
}
