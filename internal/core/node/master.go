package node

import (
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

// lookupOf describes a lookup that began at asked, and has just ended.
func (p *Pipeline) lookupOf(asked clock.Instant, now clock.Moment) trust.Lookup {
	return trust.Lookup{Began: asked, Ended: now.Instant, ReplyTime: p.replyTime()}
}

// confirmMaster records that a lookup that began at asked has confirmed m as the master of a Sentinel group or an
// endpoint. moved says that m is another server than before.
func (p *Pipeline) confirmMaster(m trust.MasterInfo, moved bool, asked, now clock.Moment) {
	p.endLookupWait(now)
	p.trust.ConfirmMaster(m, moved, p.lookupOf(asked.Instant, now))
	if moved {
		p.leaveOldMaster()
	}
}

// confirmOwner records that a lookup that began at asked has named o as the owner of the bucket, which is connecting.
func (p *Pipeline) confirmOwner(o trust.Owner, asked, now clock.Moment) {
	p.endLookupWait(now)
	p.trust.ConfirmOwner(o, p.lookupOf(asked.Instant, now))
}

// confirmEpoch records that a lookup that began at asked has named the same owner of a connected bucket, under epoch.
func (p *Pipeline) confirmEpoch(epoch int64, asked, now clock.Moment) {
	haveWaited := p.mustAwaitConfirmation(now)
	mustReconnect := p.trust.ConfirmEpoch(epoch, p.lookupOf(asked.Instant, now))

	switch {
	case mustReconnect:
		p.drop()
	case haveWaited:
		p.progressAt = now.Mono
	}
}

// RecordProbe records that a probe that began at asked has reached d, and drops the connection to any other server.
func (v *Voter) RecordProbe(d trust.Destination, asked clock.Moment) {
	v.change(func(p *Pipeline) {
		if asked.Mono < p.dialBegan.Mono {
			return // the pipeline's own connection is newer
		}

		// The old server may still answer, but other clients now get their locks from the new one.
		moved := p.trust.RecordProbe(d, asked.Instant, clock.Quick(v.clock).Instant)
		if moved { //mutant:MoveIgnored false
			p.leaveOldMaster()
		}
	})
}

// leaveOldMaster gives up the connection, since another server is the master now.
func (p *Pipeline) leaveOldMaster() {
	p.drop()
	p.reports.add(Event{Moved: true})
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

	// An endpoint's dial begins with a probe. If that has found the move, a second dial would only double a failover's handshakes.
	p.isEndingConn = p.wasDroppedSinceDial() && !p.trust.IsConfirmedEndpoint()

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
