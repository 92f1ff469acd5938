package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file decides when a node's master is looked up. The Follower performs the lookups, and master.go passes their results
// on. The pipeline asks for one in the background while calls are being sent, and never while it is idle. Calls wait for it
// only if the last confirmation is too old for them, as after an idle period.

// The minimum intervals between confirmations. A lookup starts only after the previous one has finished, and calls wait
// only if two are ConfirmationTTL apart, so these intervals do not depend on the round-trip time.
const (
	// SentinelEvery applies to a Sentinel group. Clients leave an old master within this time, long before its successor
	// may grant locks.
	SentinelEvery = vote.OldMasterPoll
	// ConfirmEvery applies to a Cluster, whose reply is large, and at most to an address, which needs a new connection each time.
	ConfirmEvery = trust.ConfirmationTTL / 3
)

// mustAwaitConfirmation reports whether a batch must wait for a confirmation. The current one may be too old for its first call,
// or expire before the replies arrive. A later call waits for the next batch (addWaiting).
func (p *Pipeline) mustAwaitConfirmation(now clock.Moment) bool {
	answered := now.Add(p.replyTime())
	if first := p.firstSendable(); first != nil {
		return !p.trust.IsConfirmed(first.askedAt, answered) || p.isUncovered(first)
	}
	return !p.trust.IsConfirmed(now.Instant, answered)
}

// isUncovered reports whether c is a vote that was asked for too long after the last confirmation.
func (p *Pipeline) isUncovered(c *Call) bool {
	return c.needsClosingCheck() && !p.trust.Covers(c.askedAt) && !p.isNeedless(c) && !p.isVoterClosing
}

// confirmEvery returns the least interval between two confirmations.
func (p *Pipeline) confirmEvery() time.Duration {
	if p.Kind == trust.Sentinel {
		return SentinelEvery
	}
	return min(ConfirmEvery, p.trust.Slack()*2/3) // a busy client's lookup has the last third to finish
}

// isConfirmDue reports whether a pipeline that has something to send should start a confirmation now.
func (p *Pipeline) isConfirmDue(now clock.Moment) bool {
	if p.confirming || p.isVoterClosing {
		return false
	}
	if p.trust.Sharing().HasCompany {
		cannotWait := p.mustAwaitConfirmation(now) && p.spareTime() <= 0

		// The probes of a whole fleet would keep a late server late. Only a lease needs one ahead of time.
		mayBeEarly := !p.isLate() || p.Patience.Demand().Need() == hedge.Holding
		isOwnDue := mayBeEarly && p.hasOldOwnProbe(now)
		return cannotWait || isOwnDue
	}

	// A failed lookup of the master leaves the confirmation as it is, so confirmAt spaces out the retries.
	intervalOver := p.confirmationAge(now) >= p.confirmEvery() && now.Mono >= p.confirmAt
	return intervalOver || p.mustAwaitConfirmation(now)
}

// confirmationAge returns how long ago the last successful lookup began.
func (p *Pipeline) confirmationAge(now clock.Moment) time.Duration {
	return now.LongestSince(p.trust.Status(now).Confirmed.AsOf)
}

// beginConfirmation returns the step that begins a confirmation.
func (p *Pipeline) beginConfirmation(now clock.Moment) Step {
	p.confirming = true
	p.confirmAt = now.Mono + p.confirmEvery()
	p.lookupBegan = now.Instant
	p.reads.hasGivenUp = false
	p.reads.isOld = false
	return Step{Want: WantConfirm}
}

// LookedUp completes a WantConfirm, after the Follower has recorded the result. err is the reason if there was no
// result. If the master of an open connection is still unconfirmed, the node is marked down, and LookedUp returns the
// calls that fail.
func (p *Pipeline) LookedUp(err error, now clock.Moment) []Result {
	if errors.Is(err, diag.ErrClosed) {
		return nil // the Locker is closing: there are no more lookups, and Close sends the queued calls
	}

	p.confirming = false
	p.trust.EndLookup(p.lookupBegan, err)

	// A failed lookup costs nothing while the last confirmation lasts. A slow one that began before the call is followed by another.
	// But no lookup would be late enough for a call from before the user's clock was set back.
	first := p.firstSendable()
	isTooEarly := err == nil && (first == nil || first.askedAt.Mono > p.lookupBegan.Mono && first.askedAt.Mono <= now.Mono)
	if !p.serves() || !p.mustAwaitConfirmation(now) || isTooEarly {
		p.endStall()
		return nil
	}

	p.Deployment.noteLostConn(p.queue)
	err = p.trust.RejectUnconfirmed(err)
	return p.reject(err, now, nil)
}

// isAgeLookupDue reports whether the lookup for which a new seal waits can begin. One that is under way began too early.
func (p *Pipeline) isAgeLookupDue(w *trust.Wants) bool {
	return w.AgeLookup && !p.confirming && !p.isVoterClosing
}

// replyTime returns how long the replies to a batch may take: the node timeout, or as long as the last ones. It is capped,
// or with a long timeout even a new confirmation would not last until then.
func (p *Pipeline) replyTime() time.Duration {
	return min(max(p.Timeout, p.pace.lastTrip), trust.ConfirmationTTL/3)
}

// isNextLookupDue reports whether another lookup follows at once on the one that has ended. A renewal that has waited for a slow
// one may have left before its end, and so without beginning the lookup that the next renewal needs.
func (p *Pipeline) isNextLookupDue(now clock.Moment) bool {
	return p.serves() && slices.ContainsFunc(p.out, (*Batch).renews) && p.isConfirmDue(now)
}

// lookUp performs a WantConfirm.
func (v *Voter) lookUp() {
	for isDue := true; isDue; {
		err := v.follower.Confirm(v.withOvertime(v.ctx, (*Pipeline).markConfirmationLate), v.pipeline.Timeout)
		v.update(func(p *Pipeline, now clock.Moment) []Result {
			failed := p.LookedUp(err, now)
			isDue = p.isNextLookupDue(now)
			if isDue {
				p.beginConfirmation(now)
			}
			return failed
		})
		v.Notify()
	}
}

// askOldMasters asks the replaced masters whether they have stepped down, at most once a second.
func (v *Voter) askOldMasters() {
	v.mu.Lock()
	defer v.mu.Unlock()

	if v.follower == nil || v.pipeline.isVoterClosing {
		return
	}

	for _, old := range v.pipeline.trust.BeginQueries(clock.Quick(v.clock).Instant) {
		v.wg.Go(func() {
			hasSteppedDown := v.follower.HasSteppedDown(hedge.Patient(v.ctx), old, v.pipeline.Timeout)
			v.mu.Lock()
			defer v.mu.Unlock()
			v.pipeline.trust.EndQuery(old, hasSteppedDown)
		})
	}
}
