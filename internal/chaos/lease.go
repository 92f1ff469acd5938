package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file tests whether a lock keeps its promise, however fast its holder would notice a fault. The holder is paused
// at the start of its lease, so it can neither notice nor release. No other client may then acquire the lock.

// errNotAsked is a lease in which no rival has asked for the lock.
var errNotAsked = unshown("no other client asked the servers for the lock after the fault; retry a refused lock at least every second")

// lease is what is known of the lease of a paused holder. Its times are on the run's clock.
type lease struct {
	from     time.Duration // the holder's first line, which is later than the grant
	validity time.Duration // that the program was told to ask for
	expires  time.Duration // the first of the holder's keys; 0 if none with a TTL was seen
	isIntact bool          // the holder stood still, and its keys were unchanged when the fault struck
	struck   time.Duration // the end of the fault
	asked    time.Duration // when the servers were seen to have had a rival's request; 0 if never
}

// watchedUntil leaves the holder time to renew afterwards.
func (l lease) watchedUntil() time.Duration { return l.from + l.validity*3/4 }

// isCertain reports whether the holder's keys would have outlived the watch, had the fault not struck.
func (l lease) isCertain() bool { return l.isIntact && l.expires >= l.from+l.validity*4/5 }

// isBrokenAt reports whether a hold that began at that time was granted within the lease.
func (l lease) isBrokenAt(granted time.Duration) bool {
	return l.isCertain() && granted < l.watchedUntil()
}

// checkRefusal returns an error unless a rival was refused within the lease. granted is the beginning of the next hold, or 0.
func (l lease) checkRefusal(granted time.Duration) error {
	end := l.watchedUntil()
	if isEarly := granted != 0 && granted < end; isEarly {
		switch {
		case !l.isIntact:
			return missed("the lock was free after the fault, but the holder may have released it; signals reach only the program's process group")
		case l.expires == 0:
			return unshown("the lock was free after the fault, but the test found no key with a TTL that shows the holder's lease; it sees only database 0")
		case granted < l.expires:
			return missed("the lock was free after the fault, but its key had a shorter TTL than $CHAOS_TTL; ask for that TTL, or give yours as --ttl")
		}
		end = l.expires
	}
	switch {
	case l.asked != 0 && l.asked+(end-l.from)/10 < end: // a grant would have been logged in time
		return nil
	case l.struck > end-l.validity/4:
		return missed("the fault missed the lease, since it was over only %.1f s after the grant; try a longer --ttl", (l.struck - l.from).Seconds())
	case l.asked != 0:
		return missed("the other client asked for the lock only at the end of the lease; retry a refused lock at least every second, or try a longer --ttl")
	}
	return errNotAsked
}

// strikeWithinLease calls strike while all clients stand still, and lets all but the holder go on. It returns nil if the
// lock was refused to them until shortly before the lease ends.
func (s *stage) strikeWithinLease(ctx context.Context, strike func()) error {
	resumeRivals := s.stopRivals()
	keys, err := s.findKeys(ctx)
	if err != nil {
		return err
	}
	l := lease{from: s.first.First, validity: s.r.c.validity(), expires: keys.firstExpiry()}
	resumeHolder := s.inject(ctx, Fault{Kind: PauseClient, Client: s.holder()})
	s.look()
	lines := s.first.Lines
	_ = sleep(ctx, max(l.validity/50, 50*time.Millisecond)) // a release that is under way arrives
	l.isIntact = s.r.areUnchanged(ctx, keys)
	s.began = s.now()
	strike()
	l.struck, s.ended = s.now(), s.now()

	requests := s.r.field.countRequests(ctx)
	resumeRivals()
	if err := s.await(ctx, func() bool {
		if l.asked == 0 && s.r.field.countRequests(ctx).exceeds(requests) {
			l.asked = s.now()
		}
		return s.hasNext() || s.now() > l.watchedUntil()
	}); err != nil {
		return err
	}
	l.isIntact = l.isIntact && s.first.Lines <= lines+1
	resumeHolder()
	if err := s.watchFor(ctx, l.validity/10); err != nil { // a holder that works on beside its rival tells the plainer story
		return err
	}
	return s.judgeLease(l)
}

func (s *stage) judgeLease(l lease) error {
	next, came := s.next()
	if came && l.isBrokenAt(next.First) {
		return s.accuse(judge.RuleTwice, next.First, grantedTwice(s.first, next, l), s.first, next)
	}
	err := l.checkRefusal(next.First)
	if errors.Is(err, errNotAsked) && s.r.c.scenario.splits {
		return unfit("the waiter asked none of the servers that it could reach")
	}
	return err
}

func grantedTwice(holder, rival worklog.Hold, l lease) string {
	return fmt.Sprintf("%s acquired %q %.1f s into the lease of %s, which had %.1f s left and was not released",
		rival.Client, rival.Lock, (rival.First - l.from).Seconds(), holder.Client, (min(l.expires, l.from+l.validity) - rival.First).Seconds())
}
