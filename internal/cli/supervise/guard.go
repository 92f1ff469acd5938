//go:build unix

package supervise

import (
	"context"
	"slices"
	"syscall"
	"time"
)

// body is the command, with all that it began, as its guard sees it.
type body interface {
	until(end time.Duration) (told bool)            // tells the watchdog, and whether that has told the command to end
	finish()                                        // tells all of it to end, because the lease does
	signal(s syscall.Signal)                        // to all of it
	sift(signals []syscall.Signal) []syscall.Signal // those that the command has not had itself; it takes a moment
	hear(s syscall.Signal)                          // what a shell or a terminal told this process
	pause(by syscall.Signal) bool                   // the command was stopped; false if the lease ended meanwhile
	rest() []process                                // what has not ended
	kill() (unkillable []process)                   // all of it
	leaveTerminal()                                 // the command itself has ended
}

// moment is how long after this process a command may hear of the same signal from the same
// sender: systemd tells all processes of a unit, one after the other.
const moment = 50 * time.Millisecond

// guard waits for a command and stops it in time when its lease ends.
type guard struct {
	body  body
	lease Lease
	grace time.Duration
	all   bool                 // until all that the command began has ended
	now   func() time.Duration // a clock that never stands still

	ended   chan struct{}       // closed when the command itself has ended
	signals chan syscall.Signal // for the command
	told    chan syscall.Signal // to stop, or to go on
	stopped chan syscall.Signal // what stopped the command
	changed chan struct{}       // the lease was renewed, or a process ended
}

// turn is the state of a guard.
type turn struct {
	leash
	why   error         // the command was told to end, if not that no renewal came
	asked bool          // a signal told it to end
	over  bool          // the command itself has ended
	since time.Duration // when it had
}

// run returns when the command has ended, or what is left of it cannot be ended.
func (g *guard) run(ctx context.Context) (cut bool, left []process, why error) {
	t := turn{leash: leash{grace: g.grace}}
	news, quit := make(chan told), make(chan struct{})
	defer close(quit)
	go g.sift(news, quit)
	ended, lease, done := g.ended, g.lease.Context().Done(), ctx.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ended:
			ended, t.over, t.since = nil, true, g.now()
			g.body.leaveTerminal()
		case s := <-news:
			t.asked = t.asked || Ends(s.Signal)
			if s.news {
				g.body.signal(s.Signal)
			}
		case s := <-g.told:
			if g.lease.Err() == nil {
				g.body.hear(s)
			}
		case by := <-g.stopped:
			if !g.body.pause(by) {
				t.why, t.told, t.last = g.lease.Err(), true, 0
			}
		case <-done:
			done, t.cut, t.why = nil, true, ctx.Err()
		case <-lease:
			lease, t.cut, t.why = nil, true, g.lease.Err()
		case <-g.changed:
		case <-timer.C:
		}
		if over, left := g.turn(&t, timer); over {
			return t.told, left, t.why
		}
	}
}

// told is a signal that this process had.
type told struct {
	syscall.Signal
	news bool // to the command
}

// sift takes the signals of a moment together, and finds out what is news to the command. Who asks
// it to end once more is in earnest.
func (g *guard) sift(out chan<- told, quit <-chan struct{}) {
	asked := false
	for {
		var all []syscall.Signal
		select {
		case s := <-g.signals:
			all = append(all, s)
		case <-quit:
			return
		}
		for len(g.signals) > 0 {
			if s := <-g.signals; !slices.Contains(all, s) { // as the kernel does with those that wait
				all = append(all, s)
			}
		}
		ending, news := slices.ContainsFunc(all, Ends), all
		if !asked || !ending {
			news = g.body.sift(slices.Clone(all))
		}
		asked = asked || ending
		for _, s := range all {
			select {
			case out <- told{s, slices.Contains(news, s)}:
			case <-quit:
				return
			}
		}
	}
}

// turn does what is due now.
func (g *guard) turn(t *turn, timer *time.Timer) (over bool, left []process) {
	now := g.now()
	t.end = now + remains(g.lease.Until())
	if g.body.until(t.end) && !t.told { // while this process stood still
		t.told, t.last = true, now+g.grace
	}
	if t.over && g.leaves(t, now) {
		return true, nil
	}
	what, wait := t.due(now)
	switch what {
	case endNow:
		g.body.finish()
	case killNow:
		t.told = true
		return true, g.body.kill()
	case goOn:
	}
	timer.Reset(wait)
	return false, nil
}

// leaves says whether a command that has ended itself leaves nothing that is to be waited for.
// What it left in the background is, if it has to end: for as long as it may take for that.
func (g *guard) leaves(t *turn, now time.Duration) bool {
	if !t.told && !g.all && (!t.asked || now >= t.since+g.grace) {
		return true
	}
	return len(g.body.rest()) == 0
}

// remains is the time until a moment, by the clock that went furthest: the monotonic one stands
// still while the machine sleeps.
func remains(until time.Time) time.Duration {
	now := time.Now()
	return min(until.Sub(now), until.Round(0).Sub(now.Round(0)))
}
