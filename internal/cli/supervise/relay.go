//go:build unix

package supervise

import (
	"slices"
	"syscall"
	"time"
)

const (
	// signalSkew is how long after the supervisor the watchdog may hear of the same signal from the same sender, who tells one
	// process after the other.
	signalSkew = 50 * time.Millisecond

	// holdBack is how long a signal is held back that the job may have had.
	holdBack = 2 * time.Second
)

// receivers are those of our two processes that had a signal.
type receivers int

const (
	bySupervisor receivers = 1 << iota
	byWatchdog
	byBoth = bySupervisor | byWatchdog
)

// relay decides when the job gets a signal that the supervisor or the watchdog had.
//
// One that both had comes from somebody who tells every process, as systemd does, or every process of this program, as
// pidof(8) does. The first has told the job, which may take a second TERM for "at once"; the second has not. So such a
// signal is passed on late, unless it proves to have reached the job.
type relay struct {
	waiting   []pendingSignal
	began     time.Duration // when the command was started
	continued time.Duration // when the watchdog last had CONT; 0 for never
}

// pendingSignal is a signal that has not been passed on yet.
type pendingSignal struct {
	sig syscall.Signal
	at  time.Duration
	by  receivers
	due time.Duration
}

// receive takes a signal. Whoever repeats one that is held back is in earnest.
func (r *relay) receive(sig syscall.Signal, by receivers, now time.Duration) {
	i := slices.IndexFunc(r.waiting, func(h pendingSignal) bool { return h.sig == sig })
	switch {
	case sig == syscall.SIGCONT:
		r.continued = now
	case i < 0 && by == bySupervisor:
		r.waiting = append(r.waiting, pendingSignal{sig, now, by, now + signalSkew})
	case i < 0:
		r.waiting = append(r.waiting, pendingSignal{sig, now, by, now + 5*signalSkew}) // the supervisor's word of it takes longer
	case r.waiting[i].by == byBoth:
		r.waiting[i] = pendingSignal{sig, now, byBoth, min(r.waiting[i].due, now+signalSkew)}
		r.continued = 0
	case r.waiting[i].by != by:
		r.waiting[i].by, r.waiting[i].due = byBoth, now+holdBack
	}
}

// take returns the signals that are to be passed on now, and those that have reached the job without us. The proof of that
// is the command's death by the signal (fatal), or a CONT along with it: systemd and killall5(8) send one to all.
// A CONT just after the start proves nothing: its sender may have listed the processes before there was a command.
func (r *relay) take(now time.Duration, fatal syscall.Signal) (pass, had []syscall.Signal) {
	r.waiting = slices.DeleteFunc(r.waiting, func(h pendingSignal) bool {
		continued := r.continued != 0 && (r.continued-h.at).Abs() <= 5*signalSkew && h.at > r.began+5*signalSkew
		switch {
		case h.by == byBoth && (h.sig == fatal || continued && IsTermination(h.sig)):
			had = append(had, h.sig)
		case now >= h.due:
			pass = append(pass, h.sig)
		default:
			return false
		}
		return true
	})
	return pass, had
}
