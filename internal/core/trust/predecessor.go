package trust

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file tracks the masters that a node's current master has replaced. While the new master is in quarantine, the
// old one may still grant locks (hazard H12): our key expires there regardless of extends on the new master, and
// another client can then acquire the lock from it. However, an old master that reports that it has stepped down cannot
// have granted any lock whose key was still there at that time. Such a lease continues on its replicated key, so a
// manual failover or a slot migration does not end a lease that is still valid when the old master steps down.
// Under Sentinel the clock can prove the same (oldMastersCountFor).

// OldMaster identifies a master that was replaced.
type OldMaster struct {
	Addr string
	ID   string // its run_id, or its node ID in a Cluster
}

// predecessors tracks the masters that were replaced since the last quarantine ended. It is a state machine without
// connection or clock. endQuarantine empties it.
type predecessors struct {
	// The old masters. add adds one, and endQuery removes one that has stepped down. seen and overflowed stay set. An
	// empty active proves something only if seen is set and overflowed is not (haveAllSteppedDown).
	active     []OldMaster // the old masters that may still grant locks
	seen       bool        // a replacement was observed; nothing is known about unobserved ones
	overflowed bool        // there were more than maxOld

	// The queries. beginQueries starts one for each old master, and no further ones until endQuery has ended all.
	pending  int           // how many are in progress
	outdated []OldMaster   // replaced since those queries began, so their answers may be from an earlier failover
	next     clock.Instant // the earliest time of the next queries
}

// maxOld is the most old masters that are tracked. With more, no extend counts until the quarantine ends.
const maxOld = 8

// add records that old was replaced. newMaster is the ID of its successor, or "" if that is unknown.
func (p *predecessors) add(old OldMaster, newMaster string) {
	p.seen = true
	if p.pending > 0 {
		p.outdated = append(p.outdated, old)
	}

	// All earlier masters stay, since any of them may still grant locks. Only one that is the master again leaves the
	// list.
	p.active = slices.DeleteFunc(p.active, func(o OldMaster) bool { return o.ID == newMaster || o == old }) //mutant:LastAsked nil
	p.overflowed = p.overflowed || len(p.active) == maxOld
	if !p.overflowed {
		p.active = append(p.active, old)
	}
}

// haveAllSteppedDown reports whether a replacement was observed, and every old master has reported that it stepped down. It
// stays false after an overflow.
func (p *predecessors) haveAllSteppedDown() bool {
	return p.seen && !p.overflowed && len(p.active) == 0
}

// beginQueries returns the old masters to query now, if any, and marks their queries as in progress.
func (p *predecessors) beginQueries(now clock.Instant) []OldMaster {
	if p.pending > 0 || now.Mono < p.next.Mono {
		return nil
	}

	p.pending = len(p.active)
	p.next = now
	p.next.Mono += vote.OldMasterPoll
	return slices.Clone(p.active)
}

// endQuery records the result of a query that beginQueries returned.
func (p *predecessors) endQuery(of OldMaster, hasSteppedDown bool) {
	// A server that was replaced again since the query began may have been promoted after it answered.
	outdated := slices.Contains(p.outdated, of) //mutant:SlowWord false
	if hasSteppedDown && !outdated {
		p.active = slices.DeleteFunc(p.active, func(o OldMaster) bool { return o == of })
	}

	p.pending = max(p.pending-1, 0)
	if p.pending == 0 {
		p.outdated = nil
	}
}

// BeginQueries returns the old masters that the transport is to ask now whether they have stepped down. It must pass each
// result to [State.EndQuery].
func (n *State) BeginQueries(now clock.Instant) []OldMaster { return n.predecessors.beginQueries(now) }

// EndQuery records the answer of an old master. One that gave none has not stepped down.
func (n *State) EndQuery(of OldMaster, hasSteppedDown bool) {
	n.predecessors.endQuery(of, hasSteppedDown)
}

// naming says since when the sentinels have named the current master. learnNaming restarts since at a new master, a new
// epoch or a gap in the confirmations. The checks keep the other two fields up to date.
type naming struct {
	since     clock.Instant // when the first of an unbroken series of confirmations ended
	replid    string        // the replication ID that the server showed last
	changedAt time.Duration // monotonic: when it first showed that ID
}

func (m *naming) learnReplid(replid string, now clock.Instant) {
	if replid != m.replid {
		m.replid = replid
		m.changedAt = now.Mono
	}
}

// oldMastersCountFor returns how much longer any client may count the vote of an earlier master, and false if no clock
// bounds that. Once a majority of the sentinels has named this master, none confirms an earlier one, and the confirmations
// from before expire. An address, in contrast, may lead other clients to the old master for longer.
func (n *State) oldMastersCountFor(now clock.Instant) (time.Duration, bool) {
	withDrift := ConfirmationTTL + ConfirmationTTL/50 // of our clock, and of theirs

	// A server with a new ID may have been a replica since its last confirmation, which shortens its successor's
	// quarantine.
	isCurrent := n.confirmed.AsOf.Mono > n.naming.changedAt //mutant:NamedBefore true

	namedFor := now.ShortestSince(n.naming.since)
	if n.mayHaveTakenAddress() {
		namedFor = min(namedFor, n.watched.seenFor(now))
	}
	return max(0, withDrift-namedFor), n.config.Kind == Sentinel && isCurrent
}

// haveOldMastersSteppedDown reports whether every master that the server has replaced is known to have stepped down.
func (n *State) haveOldMastersSteppedDown() bool {
	return n.predecessors.haveAllSteppedDown() && !n.mayHaveTakenAddress()
}

// awaitOldMaster marks the answer to an extend as one that counts only if no old master can grant the lock.
func (n *State) awaitOldMaster(a *Answer, now clock.Instant) {
	a.Err = vote.ErrOldMaster

	switch {
	case a.Code == backend.Mine:
		// The new master has the key. The extend counts if the key on the old master outlasts that master's votes.
		a.OldMaster.CountsFor, a.OldMaster.IsBounded = n.oldMastersCountFor(now)
	case a.Code == backend.Readded && n.replication.wasReplica:
		// The old master grants locks for a second or two after the promotion, and their keys are not replicated. The
		// answer is treated as lost, which any answer may be, so that the next extend decides.
		a.Code = backend.None
	}
}
