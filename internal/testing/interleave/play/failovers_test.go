//go:build instrumented

package play

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the failovers of a group (group_test.go), and what must hold around them.

// groupQuarantine is for how long a promoted replica that may lack a lock does not vote.
var groupQuarantine = seal.Quarantine(stormTTL) + trust.DeposedFor

// failoverTTL is the TTL of long leases and mutexes on a group. It exceeds groupQuarantine, so that their keys are still
// there when the new master votes.
const failoverTTL = 5 * stormTTL

// errNoReplicas is what a master with min-replicas-to-write answers when it is alone.
var errNoReplicas = errors.New("NOREPLICAS Not enough good replicas to write")

// failOver returns faults that play a failover between two grants. Without those, a storm in which nobody gets a lock
// would pass.
func failOver(prepare, failover func(*storm)) faultSet {
	return faultSet{prepare: prepare, inject: func(s *storm) {
		s.awaitGrant("before the failover")
		failover(s)
		s.endHolds()
		s.awaitGrant("after the failover")
	}}
}

// awaitGrant requires that the current master grants a lock, and keeps the callers competing until it has.
func (s *storm) awaitGrant(when string) {
	s.owed++
	defer func() { s.owed-- }()
	patience := groupQuarantine + failoverTTL + stormTTL // a replica may have kept a ticket, or a mutex that was unlocked by value
	began, before := time.Now(), s.masterGrants
	for s.masterGrants == before && s.broken == "" {
		if time.Since(began) > patience {
			s.violated("no progress: the master has granted no lock in %v %s", patience, when)
		}
		interleave.Sleep(briefHold)
	}
}

// checkReleasedLocksAreFree requires that no failover has undone the release of a Locker that stayed open. All callers have
// released their leases by now.
func (s *storm) checkReleasedLocksAreFree() {
	if s.workload.tickets {
		return // a ticket that nobody redeems keeps its keys
	}

	interleave.Sleep(trust.DeposedFor + stormTTL)
	for _, key := range s.nodes[0].Keys() {
		for _, token := range holders(s.nodes[0], key) {
			if strings.HasPrefix(untagged(key), keyPrefix) && (!s.workload.mutexes || s.freedValues[token]) {
				s.violated("the master has %s, which was released", key)
			}
		}
	}

	patience := groupQuarantine + failoverTTL
	lease, err := s.processes[0].l.Acquire(context.Background(), contested, redlock.WithWait(patience))
	if err != nil {
		s.violated("no progress: %s was released, and cannot be acquired: %v", contested, err)
		return
	}
	_ = lease.Release(context.Background())
}

// countGrant counts a new lease if the master has its key. An old master's grant does not show that a failover has ended.
func (s *storm) countGrant(g *grant) {
	if s.group != nil && timeLeft(s.nodes[0], g.lease.Names()[0], g.lease.Token()) > 0 {
		s.masterGrants++
	}
}

// isolateMaster cuts the master off with one sentinel and some processes, and promotes a replica that lags. The old
// master takes writes throughout, as it does without min-replicas-to-write.
func (s *storm) isolateMaster() {
	g := s.group
	interleave.Sleep(s.upTo(stormTTL))
	replicated := g.servers[0].Snapshot()
	interleave.Sleep(s.upTo(stormTTL >> s.rand.IntN(8)))

	g.servers[0].Cut(true)
	partition := groupQuarantine + s.upTo(2*stormTTL)
	for _, v := range g.views {
		switch s.rand.IntN(3) { // the others reach both sides
		case 0:
			v.cutServers[1], v.cutSentinels = true, [3]bool{false, true, true}
			v.p.strandedUntil = time.Now().Add(partition)
		case 1:
			v.cutServers[0], v.cutSentinels[0] = true, true
		}
	}
	if g.stopsAlone {
		interleave.AfterFunc(trust.DeposedFor-s.upTo(stormTTL/2), func() { refuseWrites(g.servers[0]) })
	}

	g.promote(replicated)
	interleave.Sleep(partition)
	g.depose()
}

// isolateGuardedMaster is isolateMaster with min-replicas-to-write: the old master stops taking writes within trust.DeposedFor.
func (s *storm) isolateGuardedMaster() {
	s.group.stopsAlone = true
	s.isolateMaster()
}

// refuseWrites makes n answer as a master that lacks its replicas.
func refuseWrites(n *memnode.Node) {
	for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Release, backend.Raise, backend.Seal} {
		n.Refuse(op, errNoReplicas)
	}
}

// sealLate is isolateMaster with a successor that refuses writes at first, so that a part of its quarantine has passed when
// it is sealed. Once it has granted a lock, it is flushed.
func (s *storm) sealLate() {
	heir := s.group.servers[1]
	heir.MinReplicas(false)
	interleave.AfterFunc(s.upTo(2*groupQuarantine), func() { heir.MinReplicas(true) })
	s.isolateMaster()
	interleave.Sleep(groupQuarantine)
	s.awaitGrant("before the flush")
	heir.Flush()
	s.wait()
}

// switchTwice is two planned failovers, in which the old master steps down at once. The replica may lag, and its clock
// may be ahead.
func (s *storm) switchTwice() {
	g := s.group
	ahead := stormTTL
	if s.workload.fenced {
		ahead = fenceTolerance
	}
	if s.rand.IntN(2) == 0 {
		g.servers[1].StepClock(s.upTo(ahead))
	}

	for range 2 {
		interleave.Sleep(s.upTo(2 * stormTTL))
		replicated := g.servers[g.master].Snapshot()
		if s.rand.IntN(2) == 0 {
			interleave.Sleep(s.upTo(stormTTL))
		}
		g.promote(replicated)
		g.depose()
	}
	s.outlastQuarantine()
}

// switchBack promotes the replica. Once that grants locks, the old master is named again: it has run on, with its old
// data and its old replication ID.
func (s *storm) switchBack() {
	g := s.group
	interleave.Sleep(s.upTo(stormTTL))
	g.promote(g.servers[0].Snapshot())
	g.servers[0].Reset()
	interleave.Sleep(groupQuarantine + stormTTL + s.upTo(stormTTL))
	g.switchMaster()
	s.outlastQuarantine()
	g.depose()
}

// addTwin is addAgedSentinels with an empty master in place of the replica.
func (s *storm) addTwin() {
	twin := memnode.New("twin", nil)
	s.addAgedSentinels()
	s.group.servers[1] = twin
}

// moveName gives the master's host name to another process, while the master runs on. Sentinel 0 and some clients follow
// the name at once, sentinel 1 late, and sentinel 2 never.
func (s *storm) moveName() {
	g := s.group
	old, twin := g.servers[0], g.servers[1]
	interleave.Sleep(s.upTo(stormTTL))
	switch s.rand.IntN(3) { // or it stays empty
	case 0:
		twin.Restore(old.Snapshot())
	case 1:
		twin.TakeOver(old.Snapshot())
	}

	g.sentinels[0].followedName = true
	for _, v := range g.views {
		v.nameMoved = s.rand.IntN(2) == 0
	}
	old.Reset()
	interleave.Sleep(s.upTo(2 * groupQuarantine >> s.rand.IntN(6)))

	if s.rand.IntN(2) == 0 { // it follows because it is reset
		g.sentinels[1] = naming{since: time.Now(), blankFor: s.upTo(infoPeriod)}
	}
	g.sentinels[1].followedName = true
	interleave.Sleep(g.sentinels[1].blankFor)
	g.master = 1
	s.nodes[0] = twin

	// The clients of the old process learn nothing of that, and use it until their confirmations expire.
	partition := groupQuarantine + s.upTo(stormTTL)
	for _, v := range g.views {
		if !v.nameMoved {
			v.cutSentinels = [3]bool{true, true, false}
			v.p.strandedUntil = time.Now().Add(partition)
		}
	}
	interleave.Sleep(partition)

	for _, v := range g.views {
		v.nameMoved = true
		clear(v.cutSentinels[:])
	}
}

// killMaster is a failover that never comes.
func (s *storm) killMaster() { s.nodes[0].Kill() }

// outlastQuarantine lets the callers work until no lease from before a failover can last without a renewal.
func (s *storm) outlastQuarantine() {
	if s.workload.long || s.workload.mutexes {
		interleave.Sleep(groupQuarantine + s.upTo(stormTTL))
		return
	}
	s.wait()
}

// isUnprotected reports whether g is a mutex that docs/assumptions.md does not protect: its holder was cut off from the
// new master, which lacks its key. Like any lease, such a mutex is still safe for the max TTL after its grant.
func (s *storm) isUnprotected(g *grant) bool {
	if !s.workload.mutexes || g.since.After(g.p.strandedUntil) {
		return false
	}
	return time.Since(g.since) > stormTTL && timeLeft(s.nodes[0], contested, g.lease.Token()) == 0
}
