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
	limit := min(max(2*p.n.Timeout, 5*firstWait), maxWait)
	p.backoff = min(doubled, limit)

	// The backoff counts from the start of the dial, so that a hung server has a dial waiting when it resumes.
	p.retryAt = p.dialledAt + p.n.Deployment.Jitter.Shorten(p.backoff)

	p.restIfUnneeded(now)
	if p.idleDials.isOn {
		p.planIdleDial(now)
	}
}

// needsNewTry reports whether c would rather wait for the node than fail by what the last try has found. It must be asked
// before the call ends the pipeline's rest.
func (p *Pipeline) needsNewTry(c *Call, now clock.Moment) bool {
	d := p.n.Deployment
	if c.Patient || !d.isShortOfVotes.Load() {
		return c.Patient
	}

	// A call is not Patient on a Cluster while other buckets seem to serve. But this one's last try may be long past.
	isResting := p.idleDials.isOn || p.paceTestAt != 0
	return isResting || d.Demand.HasWokenSince(now.Mono-p.n.Timeout)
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

// servesLease reports whether c keeps a lease alive, or frees its lock. There are only as many such calls as leases allow.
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
		isDown := p.phase == phaseDown && !p.n.reports.up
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

// QueuedNeed returns what depends on the calls that wait for the node's connection. It is hedge.Resting if there are none.
func (v *Voter) QueuedNeed() hedge.Need {
	return guarded(v, func(n *Machine, _ clock.Moment) hedge.Need {
		switch queue := n.Pipeline.queue; {
		case slices.ContainsFunc(queue, (*Call).servesLease):
			return hedge.Holding
		case len(queue) > 0:
			return hedge.InUse
		}
		return hedge.Resting
	})
}
