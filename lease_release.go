package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file implements Lease.Release, which either hands the lease over to the next caller of this Locker
// (lease_handover.go) or deletes its keys on every node.

// releasePlan is the result of beginRelease: what a Release still has to do once ld.mu is unlocked.
type releasePlan struct {
	step            releaseStep
	err             error         // stepNone: the result of Release
	notify          bool          // stepNone: report err to the hooks
	effects                       // stepExpired: the effects of the expiry
	otherDone       chan struct{} // stepWait: closed when the other Release ends
	nextWaiter      *waiter       // stepHanded: the new holder
	seq             uint32        // stepDelete: the number of the release round
	hiddenFromHooks bool          // do not report the release to the hooks
	held            time.Duration // how long the holder had the lease
	left            time.Duration // the remaining validity at the release
}

type releaseStep uint8

const (
	stepNone    releaseStep = iota // nothing is left to do
	stepExpired                    // the lease had expired, which was noticed only now
	stepWait                       // another Release is in progress
	stepHanded                     // the lease was handed over to a waiter of this Locker
	stepDone                       // an earlier Release has freed the driver's keys, but perhaps not those of later parts
	stepDelete                     // the deletes are to be sent
)

// release implements Lease.Release. Its error shows whether work may have overlapped with another holder's (promise
// P7). It waits for a quorum until the deadline, if that is not zero.
func (ld *leaseDriver) release(ctx context.Context, h *hold, deadline time.Time) error {
	for {
		now := clock.Read(ld.l.settings.clock)
		ld.mu.Lock()
		hiddenFromHooks := ld.hiddenFromHooks // read first, since a hand-over resets it for the next holder
		p := ld.beginRelease(h, now)
		p.hiddenFromHooks = hiddenFromHooks
		ld.mu.Unlock()

		// After stepExpired and stepWait the lease is in another phase, so the loop makes a new plan.
		switch p.step {
		case stepExpired:
			ld.apply(&p.effects)
		case stepWait:
			<-p.otherDone // bounded by the other Release's timeouts
		case stepHanded:
			ld.wakeNextWaiter(p.nextWaiter)
			ld.reportRelease(ctx, &p, nil)
			return nil
		case stepDelete:
			return ld.deleteKeys(ctx, &p, now, deadline)
		case stepDone:
			return ld.releaseLaterParts(ctx, deadline)
		case stepNone:
			if p.notify {
				ld.reportRelease(ctx, &p, p.err)
			}
			return p.err
		}
	}
}

// beginRelease decides what a Release has to do, and makes the state changes for it. ld.mu must be held.
func (ld *leaseDriver) beginRelease(h *hold, now clock.Moment) (p releasePlan) {
	s := &ld.state

	// A Lease that was handed over, given away or closed must not free the lock, which others may hold with its token.
	handedOver := h.gen != s.Generation                 //mutant:OldHandle false
	released := !handedOver && h.isHandleClosedLocked() //mutant:ReleasedTwice false
	if handedOver || released {
		return releasePlan{err: ErrReleased}
	}

	p.held = now.Mono - s.HeldSince.Mono
	p.left = s.Validity.Left(now.Instant)
	switch {
	case s.Phase == protocol.Held && p.left <= 0:
		return releasePlan{step: stepExpired, effects: ld.end(ld.expiryReason())} // the timer has not fired yet
	case s.Phase == protocol.Lost:
		p.err = ld.lost
		p.notify = !ld.releaseReported // only the first Release of a lost lease calls the hook
		ld.releaseReported = true
		return p
	case s.Phase == protocol.Released:
		return releasePlan{step: stepDone}
	case s.Phase == protocol.Releasing:
		if ld.releaseDone == nil {
			ld.releaseDone = make(chan struct{})
		}
		return releasePlan{step: stepWait, otherDone: ld.releaseDone}
	case s.Phase != protocol.ReleaseOwed:
		// With reentry, only the last open Lease frees the lock. A Release that retries its deletes was the last.
		if othersRemain := ld.closeHandle(h); othersRemain {
			if s.Ending == protocol.Outlived {
				p.err = ld.lost
			}
			return p
		}
	}

	if s.Phase == protocol.Held {
		p.nextWaiter = ld.handOver(now)
		if p.nextWaiter != nil {
			h.end = s.Validity.Until()
			p.step = stepHanded
			return p
		}
	}

	ld.beginDelete(&p, now)
	return p
}

// beginDelete ends the lease for its holder and begins a release round, whose deletes deleteKeys sends.
// ld.mu must be held.
func (ld *leaseDriver) beginDelete(p *releasePlan, now clock.Moment) {
	s := &ld.state
	// A Release that retries its deletes keeps what the first one has found: the holder stopped working then.
	if s.Phase != protocol.ReleaseOwed {
		ld.left = p.left
		ld.clearMarkerOnRelease()
		if s.MinHold > 0 {
			s.KeepUntil = s.HeldSince.Mono + s.MinHold // the nodes then shorten the key to this time, and do not delete it
		}

		// If a long mutex of package redsync has gone unconfirmed for a max TTL, another holder may have won. Every node
		// that lacks the key then counts towards a loss.
		s.ExpectKeysAfterGap(now.Instant)
		for i := range ld.traces {
			ld.traces[i] = node.DeleteTrace{ValidUntil: s.Validity.End(), HasGap: s.IsPastQuarantine(now.Instant)}
		}
	}

	p.step = stepDelete
	p.left = ld.left
	ld.releaseReported = true
	p.seq = s.BeginRelease()
	ld.result = protocol.ReleaseOpen
	ld.decided = ld.l.newSignal()

	ld.wakeExtenders()
	ld.cancelAll(ErrReleased)

	// The release is counted before the scheduler drops the lease, so that Shutdown cannot miss it.
	ld.l.releases.enter()
	ld.l.sched.Drop(&ld.due)
}

// deleteKeys sends the deletes and waits for the verdict.
func (ld *leaseDriver) deleteKeys(ctx context.Context, p *releasePlan, now clock.Moment, deadline time.Time) error {
	defer ld.l.releases.leave() // after the hooks, since the process may exit once Shutdown returns

	// A deferred Release often has a context that is done. It must still free the lock, and report the result.
	uncancelled := context.Background() //mutant:ReleaseOnCtx ctx // hazard H32

	// All parts send their deletes before any waits for the answers.
	ld.sendDeletes(p.seq, now, ld.hasOneNode())
	later := ld.releaseLaterParts(ctx, deadline)
	_ = ld.await(uncancelled) // fails only with its context

	// A mutex of package redsync may reuse its token, so a repeated delete could free a later lease.
	mayRepeat := !ld.state.Recurs //mutant:RecurringRetry true
	if mayRepeat && !deadline.IsZero() {
		ld.deleteThroughOutage(uncancelled, deadline)
	}
	ld.l.lines.AfterReleaseReplies(&ld.inLine, ld.bucket())

	if ld.awaitsAllDeletes() {
		ld.l.lines.RemoveHolder(&ld.inLine) // the next caller need not wait for the remaining nodes
		ld.awaitOtherDeletes()
	}

	err := ld.finishRelease(p.left)

	// The holder has finished, so a failed release is to cause no crash pause, unless the work was interrupted.
	if mayRepeat && lacksQuorum(err) && !marker.IsInterrupted(ctx) {
		ld.withdrawCrashMarker()
	}

	ld.l.lines.RemoveHolder(&ld.inLine)
	err = joinReleases(err, later)
	ld.reportRelease(ctx, p, err)
	return err
}

// settleRelease decides the release round without the answers that are missing, and returns its outcome. ld.mu must be held.
func (ld *leaseDriver) settleRelease() protocol.ReleaseOutcome {
	if ld.result == protocol.ReleaseOpen {
		ld.result = cmp.Or(ld.state.ExpireRelease(), protocol.ReleaseNoQuorum)
	}
	return ld.result
}

// finishRelease ends a release round, wakes concurrent Release calls, and returns the result.
// left is the validity that remained when Release was first called.
func (ld *leaseDriver) finishRelease(left time.Duration) error {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	s := &ld.state
	outcome := ld.settleRelease()
	ld.recycleSignal()
	if ld.releaseDone != nil {
		close(ld.releaseDone)
		ld.releaseDone = nil
	}

	switch s.EndRelease(outcome, left) {
	case protocol.ReleaseLost:
		if ld.lost == nil { // the release is the first to notice the loss
			reason := LostTaken
			if left <= 0 {
				reason = LostExpired
			}
			ld.lost = ld.lostError(reason, "release")
		}
		return ld.lost
	case protocol.ReleaseNoQuorum:
		return ld.releaseError()
	}
	return nil
}
