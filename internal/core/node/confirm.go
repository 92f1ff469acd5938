package node

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file decides when a node's master is looked up. The Follower performs the lookups, and master.go passes their results
// on. The pipeline asks for one in the background while calls are being sent, and never while it is idle. Calls wait for it
// only if the last confirmation is about to expire, as after an idle period.

// The minimum intervals between confirmations. A lookup starts only after the previous one has finished, and calls wait
// only if two are ConfirmationTTL apart, so these intervals do not depend on the round-trip time.
const (
	// SentinelEvery applies to a Sentinel group. Clients leave an old master within this time, long before its successor
	// may grant locks.
	SentinelEvery = vote.OldMasterPoll
	// ConfirmEvery applies to a Cluster, whose reply is large, and to an endpoint, which needs a new connection each time.
	ConfirmEvery = trust.ConfirmationTTL / 3
)

// mustAwaitConfirmation reports whether a batch must wait for a confirmation, because the current one might expire
// before the replies arrive. A Plain node waits only if it replicates, and only until its probe is overdue.
func (p *Pipeline) mustAwaitConfirmation(now clock.Moment) bool {
	if p.Kind == trust.Plain {
		return p.isProbed(now) && p.lacksProbe(now)
	}

	now.Mono += p.replyTime() // the confirmation has to be valid when the replies come
	return p.trust.Status(now).IsUnconfirmed
}

// confirmEvery returns the least interval between two confirmations.
func (p *Pipeline) confirmEvery() time.Duration {
	if p.Kind == trust.Sentinel {
		return SentinelEvery
	}
	if p.Kind == trust.Plain && p.server.facts.Clients >= manyClients {
		return trust.ConfirmationTTL - maxProbeWait // the probe still has time to finish before calls would wait for it
	}
	return trust.ConfirmationTTL / 3
}

// isConfirmDue reports whether a pipeline that has something to send should start a confirmation now.
func (p *Pipeline) isConfirmDue(now clock.Moment) bool {
	status := p.trust.Status(now)
	isFixed := p.Kind == trust.Plain && !status.IsProbed
	if isFixed || p.confirming || p.isVoterClosing {
		return false
	}
	if p.trust.Sharing().HasCompany {
		cannotWait := p.mustAwaitConfirmation(now) && p.spareTime() <= 0
		return cannotWait || p.hasOldOwnProbe(now)
	}

	// A failed lookup of the master leaves ConfirmedAt as it is, so confirmAt spaces out the retries.
	intervalOver := now.LongestSince(status.ConfirmedAt) >= p.confirmEvery() && now.Mono >= p.confirmAt
	return intervalOver || p.mustAwaitConfirmation(now)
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

// confirmed completes a WantConfirm, after the Follower has recorded the result. err is the reason if there was no
// result. If the master of an open connection is still unconfirmed, the node is marked down, and confirmed returns the
// calls that fail. A failed probe never takes a Plain node down.
func (p *Pipeline) confirmed(err error, now clock.Moment) []Result {
	if p.Kind == trust.Plain {
		p.endLookupWait(now)
		p.confirming = false
		p.trust.EndLookup(p.lookupOf(p.lookupBegan, now), err)
		return nil
	}
	if errors.Is(err, diag.ErrClosed) {
		return nil // the Locker is closing: there are no more lookups, and Close sends the queued calls
	}

	p.confirming = false
	p.trust.EndLookup(p.lookupOf(p.lookupBegan, now), err)

	// A failed lookup costs nothing while the last confirmation lasts.
	if !p.serves() || !p.mustAwaitConfirmation(now) {
		p.endStall()
		return nil
	}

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

// endLookupWait is called before a lookup is recorded. If calls have waited for it, their node timeout starts now.
func (p *Pipeline) endLookupWait(now clock.Moment) {
	if p.mustAwaitConfirmation(now) {
		p.progressAt = now.Mono
	}
}

// ConfirmMaster is Pipeline.confirmMaster.
func (v *Voter) ConfirmMaster(m trust.MasterInfo, moved bool, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.confirmMaster(m, moved, asked, clock.Quick(v.clock)) })
}

// ConfirmOwner is Pipeline.confirmOwner.
func (v *Voter) ConfirmOwner(o trust.Owner, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.confirmOwner(o, asked, clock.Quick(v.clock)) })
}

// ConfirmEpoch is Pipeline.confirmEpoch.
func (v *Voter) ConfirmEpoch(epoch int64, asked clock.Moment) {
	v.change(func(p *Pipeline) { p.confirmEpoch(epoch, asked, clock.Quick(v.clock)) })
}

// RecordReplaced records that the master old was replaced, and starts asking whether it has stepped down. An empty
// old.ID means the server that was connected last. newMaster is the ID of its successor, or "" if that is not known
// yet.
func (v *Voter) RecordReplaced(old trust.OldMaster, newMaster string) {
	v.change(func(p *Pipeline) { p.trust.RecordReplaced(old, newMaster) })
	v.askOldMasters() // outside change, since it takes v.mu
}

// confirm performs a WantConfirm.
func (v *Voter) confirm() {
	err := v.follower.Confirm(v.withOvertime(v.ctx, (*Pipeline).markConfirmationLate), v.pipeline.Timeout)
	v.update(func(p *Pipeline, now clock.Moment) []Result { return p.confirmed(err, now) })
	v.Notify()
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
