//go:build unix

package supervise

import (
	"slices"
	"syscall"
	"time"
)

const (
	// signalSkew is the longest expected delay between the supervisor's and the watchdog's copies of a signal, when the
	// sender signals one process after the other.
	signalSkew = 50 * time.Millisecond

	// holdBack is how long to delay a signal that the job may already have received.
	holdBack = 2 * time.Second
)

// receivers is the set of our two processes that received a signal.
type receivers int

const (
	bySupervisor receivers = 1 << iota
	byWatchdog
	byBoth = bySupervisor | byWatchdog
)

// relay decides when to forward a signal that the supervisor or the watchdog received.
//
// If both received it, the sender signalled either every process, as systemd does, or every process of this program, as
// with pidof(8). In the first case the job has the signal already, and a second SIGTERM might make it exit without
// cleanup. In the second case it does not. So such a signal is forwarded after a delay, unless there is evidence that it
// reached the job.
type relay struct {
	waiting   []pendingSignal
	began     time.Duration // when the command was started
	continued time.Duration // when the watchdog last received SIGCONT; 0 for never
}

// pendingSignal is a signal that has not been forwarded yet.
type pendingSignal struct {
	sig syscall.Signal
	at  time.Duration
	by  receivers
	due time.Duration
}

// receive records a signal. If a signal that is being held back is sent again, it is forwarded soon.
func (r *relay) receive(sig syscall.Signal, by receivers, now time.Duration) {
	i := slices.IndexFunc(r.waiting, func(h pendingSignal) bool { return h.sig == sig })
	switch {
	case sig == syscall.SIGCONT:
		// SIGCONT is not forwarded here. It is only evidence for take.
		r.continued = now
	case i < 0 && by == bySupervisor:
		// The delay shows whether the watchdog gets the signal too.
		r.waiting = append(r.waiting, pendingSignal{sig, now, by, now + signalSkew})
	case i < 0:
		// The supervisor's copy takes longer, since it comes through the link.
		r.waiting = append(r.waiting, pendingSignal{sig, now, by, now + 5*signalSkew})
	case r.waiting[i].by == byBoth:
		// The sender has repeated a signal that is being held back, so the job probably did not get the first one.
		r.waiting[i] = pendingSignal{sig, now, byBoth, min(r.waiting[i].due, now+signalSkew)}
		r.continued = 0
	case r.waiting[i].by != by:
		// This is the other process's copy, so the job may have one too.
		r.waiting[i].by = byBoth
		r.waiting[i].due = now + holdBack
	}
}

// take removes and returns the signals to forward now, and those that reached the job directly. fatal is the signal
// that killed the command, if any.
func (r *relay) take(now time.Duration, fatal syscall.Signal) (pass, alreadyReceived []syscall.Signal) {
	r.waiting = slices.DeleteFunc(r.waiting, func(h pendingSignal) bool {
		// A signal has reached the job if it killed the command, or if a SIGCONT came with it, as systemd and
		// killall5(8) send to all processes. A SIGCONT just after the start is no evidence, since the sender may have
		// listed the processes before the command existed.
		cameWithCont := r.continued != 0 && (r.continued-h.at).Abs() <= 5*signalSkew
		commandExisted := h.at > r.began+5*signalSkew
		wentToAll := cameWithCont && commandExisted && IsTermination(h.sig)
		reachedJob := h.sig == fatal || wentToAll

		// A signal that only one of our processes received was not sent to all.
		switch {
		case h.by == byBoth && reachedJob:
			alreadyReceived = append(alreadyReceived, h.sig)
		case now >= h.due:
			pass = append(pass, h.sig)
		default:
			return false
		}
		return true
	})
	return pass, alreadyReceived
}
