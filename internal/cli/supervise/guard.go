//go:build unix

package supervise

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// processTree is the guard's interface to the job, so that tests can replace it. See job for the methods.
type processTree interface {
	signal(sig syscall.Signal)
	signalCommand(sig syscall.Signal)
	interrupt(sig syscall.Signal)
	suspend(sig syscall.Signal)
	terminate(sig syscall.Signal, r reach)
	assume(sig syscall.Signal)
	terminateRest(r reach)
	kill(r reach) (unkillable string)
	running(r reach) bool
	names(r reach) string
}

// linger is how long processes left by the command get to exit by themselves, such as a tee that writes its last line.
// It is also long enough for a termination signal that killed the command to reach the watchdog.
const linger = 2 * signalSkew

// guard decides which signals a job gets, and when its lock may be released. It never sleeps: the watchdog reports events
// to it, and calls step.
type guard struct {
	Rules
	tree     processTree
	now      func() time.Duration // a clock that keeps running while the machine is suspended
	say      func(report)
	deadline deadline
	relay    relay

	relaysTerminal bool // the supervisor gets the terminal's signals in the job's place

	stopping    bool           // the job was asked to terminate, so the lock is kept until all of it has exited
	askedBy     syscall.Signal // the last signal that may have asked the job to terminate
	hangupUntil time.Duration  // an exit before this time is attributed to a SIGHUP
	exited      bool           // the command has exited
	exitedAt    time.Duration  // when the command exited
	fatal       syscall.Signal // the signal that killed the command, if any

	isRestSignalled bool // a termination signal came while only the command's remaining processes kept the lock
	hasNamedRest    bool // a notice has said which processes keep the lock

	rest    phase         // the progress of stopping the command's remaining processes
	restAt  time.Duration // when the remaining processes got SIGTERM
	outcome Outcome
}

// phase is the progress of stopping a job's remaining processes.
type phase int

const (
	notAsked phase = iota
	asked
	announced // a notice has listed the processes
	killed
)

// receive records a signal that the supervisor or the watchdog received.
func (g *guard) receive(sig syscall.Signal, by receivers) {
	g.relay.receive(sig, by, g.now())
	if IsTermination(sig) && g.isAwaitingRest() {
		g.isRestSignalled = true
	}

	switch {
	case sig == syscall.SIGHUP:
		// SIGHUP may mean "reload", so it counts as a request to stop only if the command exits soon. That time begins
		// now, since the job may have received the signal directly.
		g.askedBy = sig
		g.hangupUntil = g.now() + holdBack
	case IsTermination(sig):
		g.askedBy = sig
		g.stopping = true
	}
}

// commandEnded records the command's exit.
func (g *guard) commandEnded(status syscall.WaitStatus) {
	g.exited = true
	g.exitedAt = g.now()
	if status.Signaled() {
		g.fatal = status.Signal()
	}
	endedBySignal := IsTermination(g.fatal) || g.exitedAt < g.hangupUntil
	g.stopping = g.stopping || g.Rest == StopRest || endedBySignal
}

// step takes the actions that are due. It reports whether the job is over, and otherwise how long the next step may wait
// if nothing happens.
func (g *guard) step() (wait time.Duration, over bool) {
	g.passSignals()

	if g.exited && !g.keepsLock() {
		g.outcome.Finished = g.outcome.Finished || !g.outcome.Cut

		// The awaited processes were asked to end, so their work may be incomplete even if the command has succeeded.
		wasAskedToEnd := g.stopping || g.now() < g.hangupUntil
		wereAwaited := g.Rest == AwaitAll || g.isRestSignalled
		if wereAwaited && wasAskedToEnd {
			g.outcome.Status = cmp.Or(g.outcome.Status, syscall.WaitStatus(g.askedBy))
		}
		return 0, true
	}

	what, wait := g.deadline.due(g.now())
	if what != keepRunning && !g.outcome.Cut {
		g.outcome.Cut = true
		// A command that has exited by itself has finished, if it has left only daemons for which the lock is not kept.
		g.outcome.Finished = g.exited && !g.stopping && !g.tree.running(g.reach())
	}

	switch what {
	case sendTerm:
		// Killing many processes takes time, and must be over when the lease expires. The estimate is twice the time
		// that it takes to send them SIGTERM. The cap preserves about half of the grace period.
		begin := g.now()
		g.tree.terminate(syscall.SIGTERM, withDaemons)
		g.deadline.lead = min(2*(g.now()-begin), g.Grace/2)
	case sendKill:
		g.outcome.Unkillable = g.tree.kill(withDaemons)
		g.outcome.Killed = true
		return 0, true
	case keepRunning:
		g.nameRest()
		before := g.rest
		after := g.stopRest()
		if after != before {
			wait = 0 // the signals may have ended the job
		}
	}

	// No event marks the end of a signal's delay or of linger, so those are polled.
	hasJustExited := g.exited && g.now() < g.exitedAt+linger
	if len(g.relay.waiting) > 0 || hasJustExited {
		wait = min(wait, signalSkew/5)
	}
	return wait, false
}

// passSignals forwards the signals that are due to the job.
func (g *guard) passSignals() {
	pass, alreadyReceived := g.relay.take(g.now(), g.fatal)
	for _, sig := range alreadyReceived {
		g.tree.assume(sig)
	}

	for _, sig := range pass {
		g.forward(sig)
		if sig == syscall.SIGHUP {
			g.hangupUntil = g.now() + holdBack // the command's time to exit begins anew
		}
	}
}

// forward sends the job a signal that was meant for the command.
func (g *guard) forward(sig syscall.Signal) {
	// A terminal signals a whole process group. A shell relies on that: after Ctrl-C it waits for its child to exit.
	isFromTerminal := g.relaysTerminal && isTerminalSignal(sig)
	sparesDescendants := g.CommandOnly && !g.exited

	switch {
	case isStop(sig) && g.exited:
		// Only a stop of the command is noticed. Processes that were stopped after its exit would keep the lock forever.
	case g.CommandOnly && g.exited && !isFromTerminal && !IsTermination(sig):
		// Its addressee is gone. A signal such as SIGUSR1 would kill the remaining processes, whose status nobody sees.
	case sparesDescendants && !isFromTerminal:
		g.tree.signalCommand(sig)
	case sparesDescendants && IsTermination(sig):
		g.tree.interrupt(sig)
	case isStop(sig):
		g.tree.suspend(sig)
	case IsTermination(sig):
		// Daemons get the signal only with AwaitAll, where they are part of the work.
		g.tree.terminate(sig, g.Rest == AwaitAll)
	default:
		g.tree.signal(sig)
	}
}

// keepsLock reports whether the command has left processes for which the lock must be kept.
func (g *guard) keepsLock() bool {
	// In a job that is cut, even daemons must end before the lease does.
	if g.outcome.Cut || g.now() < g.exitedAt+linger {
		return g.tree.running(withDaemons)
	}

	// This is asked at every step, since a new daemon may leave the job's session only after the command has exited.
	return g.tree.running(g.reach())
}

// reach returns whether daemons count among the processes that keep the lock.
func (g *guard) reach() reach { return g.Rest != AwaitRest }

// isAwaitingRest reports whether the command has exited by itself, and the work goes on in its remaining processes.
func (g *guard) isAwaitingRest() bool { return g.exited && !g.stopping && g.tree.running(g.reach()) }

// nameRest says once which processes keep the lock, since one of them may be a server that never exits. With AwaitAll
// the user has asked for that wait.
func (g *guard) nameRest() {
	isDue := g.Rest == AwaitRest && !g.outcome.Cut && g.now() >= g.exitedAt+holdBack
	if isDue && !g.hasNamedRest && g.isAwaitingRest() {
		g.hasNamedRest = true
		g.say(report{Notice: "the command has exited, and the lock is kept until the processes that it started have exited too: " + g.tree.names(g.reach()) +
			"; to run a daemon without the lock, start it with setsid -f PROGRAM </dev/null >/dev/null 2>&1"})
	}
}

// stopRest stops the command's remaining processes: with SIGTERM, and after the stop timeout with SIGKILL. It returns
// the phase reached.
func (g *guard) stopRest() phase {
	now := g.now()
	isTerminationPending := slices.ContainsFunc(g.relay.waiting, func(h pendingSignal) bool { return IsTermination(h.sig) })
	mustStopRest := g.exited && g.stopping && now >= g.exitedAt+linger

	switch {
	case !mustStopRest || g.outcome.Cut: // the deadline ends a job that is cut
	case g.rest == notAsked:
		// A delayed signal goes first. Otherwise the processes would get two, and might exit without cleanup.
		if !isTerminationPending {
			g.rest = asked
			g.restAt = now
			g.tree.terminateRest(g.reach())
		}
	case g.rest != killed && g.StopTimeout > 0 && now >= g.restAt+g.StopTimeout:
		g.rest = killed

		// Killing work that was still going on is a failure. With AwaitAll, step sets the status; with StopRest it is
		// the expected end.
		if g.Rest == AwaitRest {
			g.outcome.Status = syscall.WaitStatus(syscall.SIGKILL)
		}

		text := fmt.Sprintf("the command has exited, and its remaining processes did not exit within --stop-timeout %v, so they are killed: %s", g.StopTimeout, g.tree.names(g.reach()))
		if left := g.tree.kill(g.reach()); left != "" {
			text = "the command has exited, and its remaining processes cannot be killed, so the lock is kept until they exit: " + left
		}
		g.say(report{Warning: text})
	case g.rest == asked && now >= g.restAt+holdBack:
		g.rest = announced
		g.say(report{Notice: "the command has exited, and the lock is kept until its remaining processes have stopped: " + g.tree.names(g.reach())})
	}
	return g.rest
}
