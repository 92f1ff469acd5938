package trust

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file follows the address of a Plain node, which may move although nobody has declared that (hazard H12). Each new
// connection shows where the address leads, be it the one for the calls or a probe. Unlike an endpoint, a Plain node does
// not lose its vote if no probe succeeds. Only a move that is seen has an effect: the transport leaves the old server, and
// a server to which the address leads back serves a quarantine.

// ProbeLimit is how long a probe may take. It allows for a name server that does not answer.
const ProbeLimit = 10 * time.Second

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
	// one for the calls or a probe. While returnedAt is set, the server is in a quarantine that only this client knows of.
	// endReturn ends it.
	currentID  string        // the server that the address led to last
	granting   Destination   // the last of those servers that accepted writes
	left       []string      // the IDs of earlier such servers, oldest first
	returnedAt clock.Instant // when the address led back to the current server; zero if it did not
}

// isProbed reports whether the node is a Plain one whose batches need a recent probe.
func (n *State) isProbed() bool {
	return n.config.Kind == Plain && n.address.mayFailOver //mutant:Unprobed false
}

// learnAddress records the server of a connection check that has passed.
func (n *State) learnAddress(f *backend.Facts, now clock.Instant) {
	if n.config.Kind != Plain {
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
		n.predecessors.add(OldMaster{Addr: a.currentID, ID: a.currentID}, d.ID)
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
		a.left = append(a.left[max(0, len(a.left)-maxOld):], a.granting.ID)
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
	return n.longQuarantine() - now.ShortestSince(n.address.returnedAt)
}

// endReturn records that the current server has served its quarantine.
func (a *address) endReturn() {
	a.returnedAt = clock.Instant{}
	a.left = slices.DeleteFunc(a.left, func(id string) bool { return id == a.currentID })
}

// RecordProbe records that a probe that began at began has reached d, and reports whether the address led to another server
// before. The caller must then drop its connection. A server that refuses writes replaces nobody, unless it was promoted in
// the place of ours: it may have granted locks before.
func (n *State) RecordProbe(d Destination, began, now clock.Instant) (moved bool) {
	n.learnProbe(d.ID, began)

	isSuccessor := d.Succeeds(n.address.granting) //mutant:MuteSuccessor false
	if d.RefusesWrites && !isSuccessor {
		return false
	}
	return n.recordDestination(d, now)
}

// endProbe is EndLookup for a Plain node.
func (n *State) endProbe(l Lookup, err error) {
	// A failed probe counts from its end, or a busy client would wait anew for each probe that hangs. But if this
	// process was paused, the failure may be old, and another probe is due.
	wasPaused := l.Ended.LongestSince(l.Began) > ProbeLimit+time.Second
	if err != nil && !wasPaused {
		n.recordDial(l.Ended)
		return
	}
	n.recordDial(l.Began)
}

// recordDial counts a Plain node as confirmed at asked, after a new connection or a probe. A probe that fails shows no
// move, and so counts like one that has found the server.
func (n *State) recordDial(asked clock.Instant) {
	if n.config.Kind == Plain && asked.Mono >= n.confirmedAt.Mono {
		n.confirmedAt = asked
	}
}
