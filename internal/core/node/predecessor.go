package node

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

// Predecessors tracks the masters that were replaced since the last quarantine ended. It is a state machine without
// connection or clock. endQuarantine empties it.
type Predecessors struct {
	// The old masters. Add adds one, and EndQuery removes one that has stepped down. seen and overflowed stay set. An
	// empty Active proves something only if seen is set and overflowed is not (HaveAllSteppedDown).
	Active     []OldMaster // the old masters that may still grant locks
	seen       bool        // a replacement was observed; nothing is known about unobserved ones
	overflowed bool        // there were more than MaxOld

	// The queries. BeginQueries starts one for each old master, and no further ones until EndQuery has ended all.
	pending  int           // how many are in progress
	outdated []OldMaster   // replaced since those queries began, so their answers may be from an earlier failover
	Next     clock.Instant // the earliest time of the next queries
}

// MaxOld is the most old masters that are tracked. With more, no extend counts until the quarantine ends.
const MaxOld = 8

// Add records that old was replaced. newMaster is the ID of its successor, or "" if that is unknown.
func (p *Predecessors) Add(old OldMaster, newMaster string) {
	p.seen = true
	if p.pending > 0 {
		p.outdated = append(p.outdated, old)
	}

	// All earlier masters stay, since any of them may still grant locks. Only one that is the master again leaves the
	// list.
	p.Active = slices.DeleteFunc(p.Active, func(o OldMaster) bool { return o.ID == newMaster || o == old }) //mutant:LastAsked nil
	p.overflowed = p.overflowed || len(p.Active) == MaxOld
	if !p.overflowed {
		p.Active = append(p.Active, old)
	}
}

// HaveAllSteppedDown reports whether a replacement was observed, and every old master has reported that it stepped down. It
// stays false after an overflow.
func (p *Predecessors) HaveAllSteppedDown() bool { return p.seen && !p.overflowed && len(p.Active) == 0 }

// BeginQueries returns the old masters to query now, if any, and marks their queries as in progress.
func (p *Predecessors) BeginQueries(now clock.Instant) []OldMaster {
	if p.pending > 0 || now.Mono < p.Next.Mono {
		return nil
	}

	p.pending = len(p.Active)
	p.Next = now
	p.Next.Mono += SentinelEvery
	return slices.Clone(p.Active)
}

// EndQuery records the result of a query that BeginQueries returned.
func (p *Predecessors) EndQuery(of OldMaster, hasSteppedDown bool) {
	// A server that was replaced again since the query began may have been promoted after it answered.
	outdated := slices.Contains(p.outdated, of) //mutant:SlowWord false
	if hasSteppedDown && !outdated {
		p.Active = slices.DeleteFunc(p.Active, func(o OldMaster) bool { return o == of })
	}

	p.pending = max(p.pending-1, 0)
	if p.pending == 0 {
		p.outdated = nil
	}
}

// naming says since when the sentinels have named the current master. confirmMaster restarts since at a new master, a new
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
	isCurrent := n.confirmedAt.Mono > n.naming.changedAt //mutant:NamedBefore true

	namedFor := now.ShortestSince(n.naming.since)
	if n.mayHaveTakenAddress() {
		namedFor = min(namedFor, n.watched.seenFor(now))
	}
	return max(0, withDrift-namedFor), n.Kind == Sentinel && isCurrent
}

// haveOldMastersSteppedDown reports whether every master that the server has replaced is known to have stepped down.
func (n *State) haveOldMastersSteppedDown() bool {
	return n.predecessors.HaveAllSteppedDown() && !n.mayHaveTakenAddress()
}

// awaitOldMaster marks the answer to an extend as one that counts only if no old master can grant the lock.
func (n *State) awaitOldMaster(a *Answer, now clock.Instant) {
	a.Err = vote.ErrOldMaster
	n.reports.askOldMaster()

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
