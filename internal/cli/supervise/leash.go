package supervise

import "time"

// KillBefore is how long before the end of the validity a command is killed. Like the other times of
// this package, it concerns only processes of this machine.
const KillBefore = 20 * time.Millisecond

// LeastGrace is the shortest time between TERM and the end of the validity that leaves the
// command a moment of its own before KILL.
const LeastGrace = KillBefore + 10*time.Millisecond

// pollInterval is how long a watcher sleeps at most. A machine that was suspended has moved the
// clock but not the timers.
const pollInterval = 250 * time.Millisecond

// action is what a job has to hear now.
type action int

const (
	keepRunning action = iota
	sendTerm           // TERM
	sendKill           // KILL
)

// deadline says how long a command may go on. All times are those of one clock that does not
// stand still while the machine or a process does.
type deadline struct {
	end   time.Duration // of the lease's validity; it moves with each renewal
	grace time.Duration // how long before it the command is told to end
	cut   bool          // the lease is lost, or not wanted any more: the grace begins now

	termSent bool          // the command was told to end, for good
	killAt   time.Duration // when it is killed, then
	lead     time.Duration // how much earlier the killing begins, since the job has many processes
}

// due is what the command has to hear, and how long that answer holds at most.
func (l *deadline) due(now time.Duration) (action, time.Duration) {
	kill := l.end - KillBefore - l.lead
	if !l.termSent && (l.cut || now >= l.end-l.grace) && now < kill {
		l.termSent, l.killAt = true, now+l.grace
		return sendTerm, 0
	}
	if l.termSent {
		kill = min(kill, l.killAt)
	}
	if now >= kill {
		return sendKill, 0
	}
	if !l.termSent {
		kill = min(kill, l.end-l.grace)
	}
	return keepRunning, min(kill-now, pollInterval)
}
