package node

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file follows the address of a Plain node, which may move although nobody has declared that (hazard H12). Each new
// connection shows where the address leads, be it the pipeline's own or a probe. A server that takes part in replication
// is confirmed on an Endpoint's schedule (failover.go), but only a move that is seen costs it a vote. Other servers are
// probed too, by package nodeset: every 15 s while the Locker is in use, and no call waits for that.

// ProbeLimit is how long a probe may take. It allows for a name server that does not answer.
const ProbeLimit = hedge.Overtime

// manyClients is the number of connections from which a server is probed as seldom as possible. A TLS handshake costs
// it about a millisecond, so a thousand clients that probe every 2 s would make it too slow to vote.
const manyClients = 250

// errUnprobed is the error of a call that was sent before a check showed that it should have waited for a probe.
var errUnprobed = errors.New("it has or had a replica, which may have been promoted; the next request checks where its address leads")

// Destination is a server that an address leads to.
type Destination struct {
	ID             string // the run_id, unless the server hides that
	RefusesWrites  bool   // as when it has none of the replicas that min-replicas-to-write demands
	replid, former string
}

// DestinationOf returns the server that sent r, a successful reply to Identify.
func DestinationOf(r *backend.Reply) Destination {
	return newDestination(r.Facts, r.Replid, r.Former)
}

func newDestination(f *backend.Facts, replid, former string) Destination {
	return Destination{ID: cmp.Or(f.RunID, replid, HiddenReplid), RefusesWrites: f.GoodReplicas == 0, replid: replid, former: former}
}

// Succeeds reports whether the server was promoted from a copy of old.
func (d Destination) Succeeds(old Destination) bool { return d.former != "" && d.former == old.replid }

// address is what is known about where a Plain node's address leads.
type address struct {
	// mayFailOver says that the server takes part in replication, so that batches wait for a recent probe. Each
	// connection check decides that anew. An unexplained change of the replication ID sets it until the next check.
	mayFailOver bool

	// The servers that the address has led to. recordDestination updates these for each new connection, be it the
	// pipeline's or a probe. While returnedAt is set, the server is in a quarantine that only this client knows of.
	// endReturn ends it.
	currentID  string        // the server that the address led to last
	granting   Destination   // the last of those servers that accepted writes
	left       []string      // the IDs of earlier such servers, oldest first
	returnedAt clock.Instant // when the address led back to the current server; zero if it did not

	// The pipeline's last probe. Each call of Next clears waitEnd, and sets it again if a batch still waits.
	probedAt clock.Instant // when the probe began
	waitEnd  time.Duration // monotonic: when a batch stops waiting for the probe; 0 if none waits
}

// isProbed reports whether the pipeline itself probes a Plain node, and makes batches wait for that. The probes of
// package nodeset do not depend on it.
func (n *State) isProbed() bool {
	return n.Kind == Plain && n.address.mayFailOver //mutant:Unprobed false
}

// learnAddress records the server of a connection check that has passed.
func (n *State) learnAddress(f *backend.Facts, now clock.Instant) {
	if n.Kind != Plain {
		return
	}

	// A server with min-replicas-to-write is meant to have replicas, even if none is connected.
	hasReplicas := f.Replicas > 0 || f.RequiresReplicas()
	// A replica that is gone counts too, since it may have left by being promoted.
	hadReplicas := f.HadReplicas //mutant:ReplicasForgotten false
	n.address.mayFailOver = hasReplicas || hadReplicas || f.Promoted

	n.recordDestination(newDestination(f, n.process.replid, n.process.former), now)
}

// recordDestination records that the address leads to d, and reports whether it led to another server before.
func (n *State) recordDestination(d Destination, now clock.Instant) (moved bool) {
	a := &n.address
	moved = a.currentID != "" && a.currentID != d.ID
	if moved {
		n.predecessors.Add(OldMaster{Addr: a.currentID, ID: a.currentID}, d.ID)
		a.returnedAt = clock.Instant{}
		if a.wasReplaced(d) {
			a.returnedAt = now
		}
	}
	a.currentID = d.ID

	// A server that refuses writes grants no locks, so the server before it has missed none.
	if d.RefusesWrites {
		return moved
	}
	if a.granting.ID != d.ID {
		a.left = append(a.left[max(0, len(a.left)-MaxOld):], a.granting.ID)
	}
	a.granting = d
	return moved
}

// wasReplaced reports whether another server has been the master since d was. The seal of d does not show that (hazard
// H11), and a Plain node has no terms.
func (a *address) wasReplaced(d Destination) bool {
	if d.Succeeds(a.granting) {
		return false // its promotion has made its seal stale
	}

	// Either this client has left d itself, or it knows only the replica that was promoted in the place of d.
	wasLeft := slices.Contains(a.left, d.ID) //mutant:LeftServer false
	isAncestor := a.granting.Succeeds(d)     //mutant:Ancestor false
	return wasLeft || isAncestor
}

// hasReturned reports whether the address has led back to a server that has not served a quarantine since.
func (a *address) hasReturned() bool { return a.returnedAt != clock.Instant{} }

const whyReturned = "its address has led to another master in between, whose locks it does not know (list an address that leads to one master at a time)"

// returnedFor returns how much longer the server does not vote because the address has led back to it. It is zero or
// negative if there is no such wait.
func (n *State) returnedFor(now clock.Instant) time.Duration {
	if !n.address.hasReturned() {
		return 0
	}
	return n.Quarantine() - now.ShortestSince(n.address.returnedAt)
}

// endReturn records that the current server has served its quarantine.
func (a *address) endReturn() {
	a.returnedAt = clock.Instant{}
	a.left = slices.DeleteFunc(a.left, func(id string) bool { return id == a.currentID })
}

// RecordProbe records that a probe that began at asked has reached d, and drops the connection to any other server. A
// server that refuses writes replaces nobody, unless it was promoted in the place of ours: it may have granted locks
// before.
func (v *Voter) RecordProbe(d Destination, asked clock.Moment) {
	v.change(func(p *Pipeline) {
		n := p.n
		if asked.Mono < p.dialBegan.Mono {
			return // the pipeline's own connection is newer
		}

		isSuccessor := d.Succeeds(n.address.granting) //mutant:MuteSuccessor false
		if d.RefusesWrites && !isSuccessor {
			return
		}

		// The old server may still answer, but other clients now get their locks from the new one.
		moved := n.recordDestination(d, clock.Quick(v.clock).Instant)
		if moved { //mutant:MoveIgnored false
			p.drop()
			n.reports.add(Event{Moved: true})
		}
	})
}

// WantsSpare reports whether a Plain node should keep a probe's connection, by which to ask its server after a failover
// whether it has stepped down. That only saves leases, so it must not bring the server near its maxclients.
func (v *Voter) WantsSpare() bool {
	return guarded(v, func(n *Machine, _ clock.Moment) bool {
		f := &n.server.facts
		hasRoom := f.MaxClients == 0 || 4*f.Clients < f.MaxClients // MaxClients is 0 if unknown
		return n.isProbed() && hasRoom
	})
}

// recordDial counts a Plain node as confirmed at asked, after a new connection or a probe. A probe that fails shows no
// move, and so counts like one that has found the server.
func (n *State) recordDial(asked clock.Instant) {
	if n.Kind == Plain && asked.Mono >= n.confirmedAt.Mono {
		n.confirmedAt = asked
	}
}

// maxProbeWait is the longest that calls wait for a probe, apart from its round trips.
const maxProbeWait = time.Second

// probePatience returns how long the queued calls wait for a probe. A longer wait notices a move even behind a slow
// name lookup, but uses up the time of the calls' leases.
func (p *Pipeline) probePatience() time.Duration {
	n := p.n
	wait := maxProbeWait
	for _, c := range p.queue {
		switch c.Op {
		case backend.Acquire:
			wait = min(wait, c.TTL/4) // the lease must keep most of its validity
		case backend.Extend:
			// An extend may come shortly before its lease ends, so it can spare far less: 250 ms of a TTL of 10 s. A
			// holder trusts even a long key only for the max TTL.
			wait = min(wait, c.TTL/40, n.Deployment.MaxTTL/40)
		}
	}

	// The round trips are those of DNS, TCP, TLS (two with TLS 1.2), login and INFO.
	return wait + 6*min(n.pace.rtt.least(), n.Timeout)
}

// lacksProbe reports whether the last new connection is too old for a batch that is sent now, and no probe is overdue.
// A lease counts from before its request, so the time of the reply does not matter.
func (p *Pipeline) lacksProbe(now clock.Moment) bool {
	n := p.n
	if now.LongestSince(n.confirmedAt) <= ConfirmationTTL { //mutant:RestedUnprobed true
		return false
	}

	running := now.LongestSince(n.address.probedAt) // beyond ProbeLimit only if this process was paused
	isOverdue := p.confirming && running >= p.probePatience() && running <= ProbeLimit
	return !isOverdue
}

// limitProbeWait makes the pipeline wake when the probe that holds up a batch is overdue. The callers' node timeout
// starts then at the latest.
func (p *Pipeline) limitProbeWait(now clock.Moment) {
	n := p.n
	if end := n.address.probedAt.Mono + p.probePatience(); n.Kind == Plain && end > now.Mono {
		n.address.waitEnd = end
		p.progressAt = end
	}
}

// endProbe is Pipeline.confirmed for a Plain node.
func (p *Pipeline) endProbe(err error, now clock.Moment) {
	// The time for which calls have waited for the probe is not a part of their node timeout.
	if p.mustAwaitConfirmation(now) {
		p.progressAt = now.Mono
	}
	p.confirming = false

	// A failed probe counts from its end, or a busy client would wait anew for each probe that hangs. But if this
	// process was paused, the failure may be old, and another probe is due.
	at := p.n.address.probedAt
	if wasPaused := now.LongestSince(at) > ProbeLimit+maxProbeWait; err != nil && !wasPaused {
		at = now.Instant
	}
	p.n.recordDial(at)
}
