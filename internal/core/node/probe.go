package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file decides how long calls wait for the probe of a Plain node that takes part in replication. Its probes follow an
// endpoint's schedule (confirm.go), but one that is overdue holds up no call. Other Plain nodes are probed by package
// nodeset: every 15 s while the Locker is in use, and no call waits for that.

// manyClients is the number of connections from which a server is probed as seldom as possible. A TLS handshake costs
// it about a millisecond, so a thousand clients that probe every 2 s would make it too slow to vote.
const manyClients = 250

// maxProbeWait is the longest that calls wait for a probe, apart from its round trips.
const maxProbeWait = time.Second

// probeTrips are the round trips of a probe: DNS, TCP, TLS (two with TLS 1.2), login and INFO.
const probeTrips = 6

// isProbed reports whether the pipeline itself probes its Plain node, and makes batches wait for that.
func (p *Pipeline) isProbed(now clock.Moment) bool { return p.trust.Status(now).IsProbed }

// probePatience returns how long the queued calls wait for a probe. A longer wait notices a move even behind a slow
// name lookup, but uses up the time of the calls' leases.
func (p *Pipeline) probePatience() time.Duration {
	wait := maxProbeWait
	for _, c := range p.queue {
		switch c.Op {
		case backend.Acquire:
			wait = min(wait, c.TTL/4) // the lease must keep most of its validity
		case backend.Extend:
			// An extend may come shortly before its lease ends, so it can spare far less: 250 ms of a TTL of 10 s. A
			// holder trusts even a long key only for the max TTL.
			wait = min(wait, c.TTL/40, p.Deployment.MaxTTL/40)
		}
	}

	return wait + probeTrips*min(p.pace.rtt.least(), p.Timeout)
}

// lacksProbe reports whether the last new connection is too old for a batch that is sent now, and no probe is overdue.
// A lease counts from before its request, so the time of the reply does not matter.
func (p *Pipeline) lacksProbe(now clock.Moment) bool {
	if now.LongestSince(p.trust.Status(now).ConfirmedAt) <= trust.ConfirmationTTL { //mutant:RestedUnprobed true
		return false
	}

	running := now.LongestSince(p.lookupBegan) // beyond trust.ProbeLimit only if this process was paused
	isOverdue := p.confirming && running >= p.probePatience() && running <= trust.ProbeLimit
	return !isOverdue
}

// limitProbeWait makes the pipeline wake when the probe that holds up a batch is overdue. The callers' node timeout
// starts then at the latest.
func (p *Pipeline) limitProbeWait(now clock.Moment) {
	if end := p.lookupBegan.Mono + p.probePatience(); p.Kind == trust.Plain && end > now.Mono {
		p.probeWaitEnd = end
		p.progressAt = end
	}
}

// WantsSpare reports whether a Plain node should keep a probe's connection, by which to ask its server after a failover
// whether it has stepped down. That only saves leases, so it must not bring the server near its maxclients.
func (v *Voter) WantsSpare() bool {
	return guarded(v, func(p *Pipeline, now clock.Moment) bool {
		f := &p.server.facts
		hasRoom := f.MaxClients == 0 || 4*f.Clients < f.MaxClients // MaxClients is 0 if unknown
		return p.isProbed(now) && hasRoom
	})
}
