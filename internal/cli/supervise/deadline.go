package supervise

import "time"

// KillBefore is how long before the lease expires a command is killed. Like the other durations in this package, it
// concerns only local processes, and does not depend on the network.
const KillBefore = 20 * time.Millisecond

// LeastGrace is the shortest grace period that leaves the command some time between SIGTERM and SIGKILL.
const LeastGrace = KillBefore + 10*time.Millisecond

// pollInterval is the longest sleep between two checks of the clock. While a machine is suspended, its clock advances
// but its timers do not.
const pollInterval = 250 * time.Millisecond

// action is what must be done to a job now.
type action int

const (
	keepRunning action = iota
	sendTerm
	sendKill
)

// deadline decides when a command gets SIGTERM and SIGKILL. All times are on one clock, which keeps running while the
// machine is suspended or a process is stopped.
type deadline struct {
	end   time.Duration // the lease's expiry, which each renewal moves
	grace time.Duration // how long before end the command gets SIGTERM
	cut   bool          // the lease is lost or no longer wanted, so the grace period begins now

	termSent bool          // SIGTERM was sent; a later renewal does not undo that
	killAt   time.Duration // the end of the grace period, if termSent
	lead     time.Duration // how much earlier to begin killing, because the job has many processes
}

// due returns the action for the time now, and how long the caller may wait before asking again.
func (l *deadline) due(now time.Duration) (action, time.Duration) {
	kill := l.end - KillBefore - l.lead

	// If SIGKILL is due already, as after a suspension, SIGTERM is skipped: a clean-up would run without the lock.
	graceHasBegun := l.cut || now >= l.end-l.grace
	if !l.termSent && graceHasBegun && now < kill {
		l.termSent = true
		l.killAt = now + l.grace
		return sendTerm, 0
	}

	// A late renewal moves the expiry, but does not lengthen a grace period that has begun.
	if l.termSent {
		kill = min(kill, l.killAt)
	}
	if now >= kill {
		return sendKill, 0
	}

	next := kill
	if !l.termSent {
		next = min(kill, l.end-l.grace)
	}
	return keepRunning, min(next-now, pollInterval)
}
