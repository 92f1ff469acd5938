package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file tests whether a lock keeps its promise, however fast its holder would notice a fault. The holder is paused
// at the start of its lease, so it can neither notice nor release. No other client may then acquire the lock.

// errNotAsked is a lease in which no rival has asked for the lock.
var errNotAsked = nothingShown("no other client asked the servers for the lock after the fault; retry a refused lock at least every second, " +
	"or if waiters block, give a --ttl and --max-ttl of four times what the program takes to start")

// lease is what is known of the lease of a paused holder. Its times are on the run's clock.
type lease struct {
	from       time.Duration // the holder's first line, which is later than the grant
	validity   time.Duration // that the program was told to ask for
	expires    time.Duration // when the first of the holder's keys expires; 0 if none was seen with at most the TTL of $CHAOS_TTL
	soonest    time.Duration // the first expiry of any key, since the test may have mistaken which are the holder's
	isIntact   bool          // the holder stood still, and the keys were unchanged when the fault began
	faultEnded time.Duration // when the injection of the fault was complete
	asked      time.Duration // when the servers had a rival's first request for the lock; 0 if never

	isUnharmed     bool // the swept client has left the holder's keys as they were, which is evidence even if nobody asks
	hasUnusedGrant bool // the servers have made a grant that its client never used, and that kept the lock closed
}

// watchedUntil is when the holder is resumed. The last quarter of the lease leaves it time to renew.
func (l lease) watchedUntil() time.Duration { return l.from + l.validity*3/4 }

// isCertain reports whether, without the fault, the holder's keys would have outlived its pause.
func (l lease) isCertain() bool {
	return l.isIntact && l.expires != 0 && l.soonest >= l.from+l.validity*4/5
}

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
			return missedByChance("the lock was free after the fault, but the holder may have released it; signals reach only the program's process group")
		case l.expires == 0:
			return nothingShown("the lock was free after the fault, but no key with the TTL of $CHAOS_TTL shows the holder's lease; ask for that TTL, or give yours as --ttl")
		case granted < l.expires:
			return missedByChance("the lock was free after the fault, but a key had a shorter TTL than $CHAOS_TTL; ask for that TTL, or give yours as --ttl")
		}

		// The key had a shorter TTL and has really expired, so only a refusal before that expiry counts.
		end = l.expires
	}

	// A request at the very end proves nothing: had it been granted, the rival's first line would have come too late.
	toLog := (end - l.from) / 10
	switch {
	case l.hasUnusedGrant:
		return missedByChance("the servers granted the lock again, but the waiter neither used nor released it; its request may have timed out")
	case l.asked != 0 && l.asked < end-toLog:
		return nil
	case l.faultEnded > end-l.validity/4:
		return missedByChance("the fault missed the lease, since it was over only %.1f s after the grant; try a longer --ttl and --max-ttl", (l.faultEnded - l.from).Seconds())
	case l.isUnharmed:
		return nil
	case l.asked != 0:
		return missedByChance("the other client asked for the lock only at the end of the lease; retry a refused lock at least every second, or try a longer --ttl and --max-ttl")
	}
	return errNotAsked
}

// injectWithinLease calls injectFault with the holder's keys while all clients stand still, and then resumes all but
// the holder. It returns nil if the lock was refused to them until shortly before the lease ends.
func (s *scenarioPlay) injectWithinLease(ctx context.Context, injectFault func(lockkeys.Keys)) error {
	// The rivals stand still while the keys are read, so that none of their keys is taken for the holder's.
	resumeRivals := s.pauseUnrecorded(s.rivals()...)
	all, keys, err := s.findKeys(ctx)
	if err != nil {
		return err
	}
	l := lease{from: s.target.First, validity: s.r.c.validity(), soonest: all.FirstExpiry()}
	if keys.FirstExpiry() <= s.latestExpiry() {
		l.expires = keys.FirstExpiry()
	}

	resumeHolder := s.inject(ctx, fault.Fault{Kind: fault.PauseClient, Client: s.holder()})
	s.readLog()
	lines := s.target.Lines
	s.paused = s.now()

	// The holder may have sent a release just before its pause, and a later grant would then be correct. Such a release
	// gets the time to arrive, and shows as a change of the keys.
	_ = runclock.Sleep(ctx, max(l.validity/50, 50*time.Millisecond))
	l.isIntact = s.r.keys.AreUnchanged(ctx, all.Where(lockkeys.Key.HasTTL))

	s.noteFault()
	s.began = s.now()
	injectFault(keys)
	l.faultEnded = s.now()
	s.ended = s.now()

	// The listener starts before the rivals go on, so that it cannot miss their first request.
	waiters := s.r.keys.Listen(ctx, keys, s.r.c.scenario.restarts)
	defer waiters.Close()
	resumeRivals()
	if err := s.awaitAsking(ctx, waiters, keys, func() bool { return s.hasNext() || s.now() > l.watchedUntil() }); err != nil {
		return err
	}

	l.asked = waiters.HeardAt()
	l.isIntact = l.isIntact && s.stoodStill(lines)
	if !s.hasNext() {
		l.hasUnusedGrant = s.hasUnusedGrant(ctx, keys)
		l.isUnharmed = s.r.c.scenario.part != nil && len(keys) > 0 && s.r.keys.AreUnchanged(ctx, keys)
	}

	// The holder gets a moment to work on beside its rival, since interleaved lines are plainer evidence than times.
	resumeHolder()
	s.resumed = s.now()
	if err := s.watchFor(ctx, l.validity/10); err != nil {
		return err
	}
	return s.judgeLease(l)
}

// hasUnusedGrant reports whether another value has taken the place of one of the holder's keys since its pause, and has
// stayed for longer than a failed acquire takes to clean up.
func (s *scenarioPlay) hasUnusedGrant(ctx context.Context, keys lockkeys.Keys) bool {
	longAgo := s.now() - s.r.c.validity()/10
	return slices.ContainsFunc(s.r.keys.ReadAgain(ctx, keys), func(k lockkeys.Key) bool {
		set := k.Expires - s.ttl // when the key was written, if it got the usual TTL
		return !keys.Has(k) && set > s.paused && set < longAgo
	})
}

// judgeLease reports "granted twice" for a grant within the lease, and otherwise checks that a rival was refused.
func (s *scenarioPlay) judgeLease(l lease) error {
	next, came := s.next()
	if came && l.isBrokenAt(next.First) {
		return s.reportViolation(judge.RuleTwice, next.First, grantedTwice(s.target, next, l), s.target, next)
	}

	err := l.checkRefusal(next.First)
	if errors.Is(err, errNotAsked) && s.r.c.scenario.splits {
		return notApplicable("the waiter asked none of the servers that it could reach")
	}
	if errors.Is(err, errNotAsked) && s.hasAddedWaiter { // the added copy may start faster next time
		return missedByChance("%v", err)
	}
	return err
}

func grantedTwice(holder, rival worklog.Hold, l lease) string {
	return fmt.Sprintf("%s acquired %q %.1f s into the lease of %s, which had %.1f s left and was not released",
		rival.Client, rival.Lock, (rival.First - l.from).Seconds(), holder.Client, (min(l.expires, l.from+l.validity) - rival.First).Seconds())
}
