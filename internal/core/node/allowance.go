package node

import "time"

// Rate is how often something may happen: Burst times at once, and then once in each Every.
type Rate struct {
	Burst int
	Every time.Duration
}

// Allowance is what is left of a [Rate]. It lets the clock pace a retry that callers' calls set off, without delaying the
// first few. The zero value has the whole burst. Times are monotonic.
type Allowance struct {
	fullAt time.Duration // when the whole burst is available again; 0 if nothing was spent
}

// Left returns how often the thing may happen now.
func (a *Allowance) Left(r Rate, now time.Duration) int {
	if a.fullAt == 0 || a.fullAt <= now {
		return r.Burst
	}

	missing := (a.fullAt - now + r.Every - 1) / r.Every
	return max(0, r.Burst-int(missing))
}

// Spend records that the thing has happened once.
func (a *Allowance) Spend(r Rate, now time.Duration) {
	if a.fullAt == 0 || a.fullAt < now {
		a.fullAt = now
	}
	a.fullAt += r.Every
}

// Take spends one of the allowance, and reports whether one was left.
func (a *Allowance) Take(r Rate, now time.Duration) bool {
	if a.Left(r, now) == 0 {
		return false
	}

	a.Spend(r, now)
	return true
}
