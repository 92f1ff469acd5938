package node

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file passes the results of lookups to package trust, and keeps the connection with the master that they name. Once
// they name another, nothing more is sent on the old connection, and a silent one is closed at once.
//
// Batches in flight may still return. They count only under the old master's own confirmation (mustAwaitConfirmation, awaitRecord), and a
// backing counts from before its request, so the successor's quarantine outlasts them. Under Sentinel they give no vote at
// all after a failover, since the old master's seal has an earlier term than the lookup has shown.

// Confirm records the result of a lookup, and leaves any other master.
func (v *Voter) Confirm(c trust.Confirmation) {
	v.change(func(p *Pipeline) { p.Confirm(c, clock.Quick(v.clock)) })
}

// ConfirmBy is Confirm for a probe. If the Voter must leave its server, it goes on with the probe's connection, since the next dial
// may not get there. It returns whether it has taken conn.
func (v *Voter) ConfirmBy(c trust.Confirmation, conn backend.Conn) (isTaken bool) {
	v.update(func(p *Pipeline, now clock.Moment) []Result { // unlike change, it reports an outranked server at once
		hasLeft := p.Confirm(c, now)

		// Whatever has swallowed an earlier attempt may also have dropped the idle connection. A lease may not have the time to find out.
		hasOvertaken := p.confirming && c.AsOf.Mono-p.lookupBegan.Mono >= p.Timeout
		if !hasLeft && hasOvertaken && p.serves() && len(p.out) == 0 {
			p.replace()
			hasLeft = true
		}

		isTaken = hasLeft && v.second.conn == nil && !p.isVoterClosing
		if isTaken {
			v.second = dialled{conn: conn, began: c.AsOf}
			v.secondDrops = p.drops
		}
		return nil
	})
	v.Notify()
	return isTaken
}

// EndOutranking is [trust.State.EndOutranking].
func (v *Voter) EndOutranking(id string) { v.change(func(p *Pipeline) { p.trust.EndOutranking(id) }) }

// ResumeRenewals is [Pipeline.ResumeRenewals].
func (v *Voter) ResumeRenewals() { v.change((*Pipeline).ResumeRenewals) }

// ResumeRenewals records that an outranked server has answered, or is late.
func (p *Pipeline) ResumeRenewals() { p.isOutranking = false }

// awaitsOutranking reports whether a renewal waits to hear of the outranked server. It would not count before, and after a restart
// it may be the lease's last chance to win the node back.
func (p *Pipeline) awaitsOutranking() bool {
	return p.isOutranking && !p.isVoterClosing && slices.ContainsFunc(p.queue, func(c *Call) bool { return c.Op == backend.Extend })
}

// Confirm records the result of a lookup, and reports whether it has given up the connection.
func (p *Pipeline) Confirm(c trust.Confirmation, now clock.Moment) (hasLeft bool) {
	if p.mustAwaitConfirmation(now) {
		p.progressAt = now.Mono // the node timeout of the calls that have waited starts now
	}

	outcome := p.trust.Confirm(c, trust.Arrival{Now: now.Instant, ReplyTime: p.replyTime()})
	p.takeNotices()

	// The old server may still answer, but other clients now get their locks from the new one.
	isElsewhere := outcome == trust.Confirmed && p.serves() && p.trust.IsOtherProcess()
	hasLeft = outcome == trust.Moved || outcome == trust.NeedsConnection || isElsewhere
	if hasLeft {
		p.Deployment.noteLostConn(p.queue)
		p.drop()
	}
	return hasLeft
}

// drop gives up the connection, or the one being dialled: the master may have changed, a shared connection has ended,
// or a second one is quicker. The driver closes it once its batches have returned, or at once if it is silent.
func (p *Pipeline) drop() {
	p.endIdleDials()
	p.released.isLeft = true
	p.drops++ // markOpen closes a connection whose dial began before this
	p.isEndingConn = p.isEndingConn || p.phase == phaseOpen
}

// wasDroppedSinceDial reports whether the master may have changed since the last dial began, which may so have gone to the
// old one.
func (p *Pipeline) wasDroppedSinceDial() bool { return p.dropsAtDial != p.drops }

// markOpen opens the pipeline after a successful connection check.
func (p *Pipeline) markOpen(f *backend.Facts, now clock.Moment) {
	p.conn = lostConn{ID: f.ClientID, Addr: f.Addr, RunID: f.RunID}
	p.phase = phaseOpen
	p.progressAt = now.Mono
	p.catchesUp = true
	p.isEndingConn = p.wasDroppedSinceDial()

	// After a late check only renewals and deletes use the connection, until a reply comes in time (endStall).
	if !p.slow {
		p.markUp()
	}
}

// mustAbort reports whether the driver must close the connection without waiting for its batches.
func (p *Pipeline) mustAbort() bool {
	if !p.silent {
		return false
	}

	if p.isVoterClosing {
		return true
	}

	// A connection that is to end may lead to a replaced master. Its late replies would be counted under the
	// confirmation of the successor.
	return p.isEndingConn //mutant:SlowOldMaster false
}

// abortIfDue closes a silent connection that the pipeline has given up, which fails its batches. v.mu must be held.
func (v *Voter) abortIfDue() {
	if v.pipeline.mustAbort() {
		v.wg.Go(v.conn.Close) // in the background, since Close may block and v.mu is held
	}
}

// takeSecond removes and returns the connection that has replaced a late one. It is not usable if there is none, or if
// the master may have changed since it was dialled. The caller must then close it.
func (v *Voter) takeSecond() (d dialled, usable bool) {
	v.mu.Lock()
	defer v.mu.Unlock()

	d = v.second
	v.second = dialled{}
	return d, d.conn != nil && v.secondDrops == v.pipeline.drops
}
