package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file decides when a node that is down is dialled again. That is after a backoff, or sooner for a call that cannot do
// without the node. While nothing needs the node, it gets only the idle dials (idle.go).

// The bounds of the backoff between dials of a node that is down. They are not timeouts, so they do not depend on the
// round-trip time.
const (
	firstWait = 10 * time.Millisecond
	maxWait   = 500 * time.Millisecond
)

// EarlyDials is how often calls may have a node dialled before its backoff is over. So a program that calls at most once a
// second finds its server as soon as that is back, and a busier one opens no connection for each call.
var EarlyDials = Rate{Burst: 10, Every: time.Second}

// planRedial lengthens the backoff of a node that has just failed, and sets the time of its next dial.
func (p *Pipeline) planRedial(now clock.Moment) {
	// Calls fail until the next dial, so the limit is for how long a server that is back may go unused. A lower limit
	// costs more dials to a dead server, which 5*firstWait bounds if the node timeout is very short.
	doubled := max(2*p.backoff, firstWait)
	limit := min(max(2*p.Timeout, 5*firstWait), maxWait)
	p.backoff = min(doubled, limit)

	// The backoff counts from the start of the dial, so that a hung server has a dial waiting when it resumes.
	p.retryAt = p.dialledAt + p.Deployment.Jitter.Shorten(p.backoff)

	p.restIfUnneeded(now)
	if p.idleDials.isOn {
		p.planIdleDial(now)
	}
}

// needsNewTry reports whether c would rather wait for the node than fail by what the last try has found. It must be asked
// before the call ends the pipeline's rest.
func (p *Pipeline) needsNewTry(c *Call, now clock.Moment) bool {
	d := p.Deployment
	if c.Patient {
		return true
	}

	// An acquire ends with a quorum, so the wait costs it nothing, and a node that seems to serve may have failed unnoticed.
	// Other calls wait only if they must. They are not Patient then on a Cluster, while other buckets seem to serve.
	if c.Op != backend.Acquire && !d.isShortOfVotes.Load() {
		return false
	}

	// During a rest the last try may be long past.
	isResting := p.idleDials.isOn || p.paceTestAt != 0
	return isResting || d.Demand.HasWokenSince(now.Mono-p.Timeout)
}

// admitDespiteFailure reports whether c may wait for a node that is down for callers, and takes one of the EarlyDials if c
// needs one for that. needsTry is the result of needsNewTry.
func (p *Pipeline) admitDespiteFailure(c *Call, needsTry bool, now clock.Moment) bool {
	if !needsTry {
		return p.staysQueued(c)
	}

	causesDial := p.phase == phaseDown && !p.mustDial
	if !causesDial || c.servesLease() {
		return true
	}
	return p.earlyDials.Take(EarlyDials, now.Mono)
}

// servesLease reports whether c keeps a lease alive, or frees its lock. No allowance may refuse its dial.
func (c *Call) servesLease() bool {
	freesLock := c.Op == backend.Release && !c.Undo
	return c.Renews || freesLock
}

// isRedialDue reports whether a node that is down should be dialled now.
func (p *Pipeline) isRedialDue(now clock.Moment) bool {
	if p.phase != phaseDown {
		return false
	}

	isTime := !p.idleDials.stopped && now.Mono >= p.retryAt
	return p.mustDial || isTime
}

// Redial makes a node that is down dial without waiting for its backoff.
func (v *Voter) Redial() {
	v.change(func(p *Pipeline) {
		isDown := p.phase == phaseDown && !p.reports.up
		p.mustDial = p.mustDial || isDown
	})
}

// handleTimer wakes the pipeline at the time that it has asked for. If that was the end of a backoff, the node is dialled
// whatever the Locker's clock shows: a test's clock may stand still, and then never restores the EarlyDials.
func (v *Voter) handleTimer() {
	v.change(func(p *Pipeline) {
		awaitsRedial := p.phase == phaseDown && !p.idleDials.isOn
		p.mustDial = p.mustDial || awaitsRedial
	})
}

// Queued says which calls wait for a node's connection.
type Queued uint8

// The values of Queued.
const (
	NoCalls    Queued = iota
	OtherCalls        // none of them serves a lease
	LeaseCalls        // a renewal or a release is among them
)

// Queued returns which calls wait for the node's connection.
func (v *Voter) Queued() Queued {
	return guarded(v, func(p *Pipeline, _ clock.Moment) Queued {
		switch queue := p.queue; {
		case slices.ContainsFunc(queue, (*Call).servesLease):
			return LeaseCalls
		case len(queue) > 0:
			return OtherCalls
		}
		return NoCalls
	})
}

// isUnneeded reports whether the Locker rests, and owes the node no delete of a key that may still exist.
func (p *Pipeline) isUnneeded(now clock.Moment) bool {
	d := p.Deployment
	if len(p.queue) > 0 || d.Demand.Need() != hedge.Resting {
		return false
	}

	shortKeysLast := len(p.owed.of) > 0 && d.Demand.SinceCall(now.Mono) < d.MaxTTL
	return !shortKeysLast && !p.owesLastingDelete(now)
}

// owesLastingDelete reports whether the node is owed the delete of a long key or a crash marker, an undo, or a step of a ticket.
func (p *Pipeline) owesLastingDelete(now clock.Moment) bool {
	for _, d := range p.owed.of {
		if d.longUntil > now.Mono || d.call != nil || d.crashKey != "" {
			return true
		}
	}

	// A delete on a silent connection becomes owed only when that ends.
	isLasting := func(c *Call) bool { return c.isLastingDelete(now) }
	hasLasting := func(b *Batch) bool { return slices.ContainsFunc(b.out, isLasting) }
	return slices.ContainsFunc(p.queue, isLasting) || slices.ContainsFunc(p.out, hasLasting)
}

// isLastingDelete reports whether c would become such a delete if it failed.
func (c *Call) isLastingDelete(now clock.Moment) bool {
	if c.Op != backend.Release || c.Token == nil {
		return c.Owed
	}

	hasMarker := c.Token.CrashKey != "" && !c.Undo
	return hasMarker || time.Duration(c.Token.LongUntil.Load()) > now.Mono
}
