package trust

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file lets the quarantine of a Sentinel group's master count from its failover, and not from the first caller who
// notices that. The part that has passed by then is called spared; wantSeal plans it, and writeNewSeal takes it off. A
// quarantine has to outlast two things:
//
//   - The votes of earlier masters. They are over a long quarantine after a majority of the sentinels began to name this
//     one, since no later lookup confirms another. They report that time for the address, which another process may have
//     had until just now. So unless they have promoted the server, the time counts from when this client first found them
//     watching it (watched.go), and never from before its start.
//   - This server's own votes, which it may have lost just now. They are over a short quarantine from now, unless it has
//     never voted.
//
// The age counts only if the sentinels give it after the server has shown its replication ID. Since an earlier lookup the
// server may have been replaced, demoted and promoted again. So a seal that could be spared anything waits for one more lookup.
//
// test/model/failover.pml models the rule.

// ageLookup is the progress of that lookup. wantSeal begins with ageUnasked for each new seal.
type ageLookup uint8

const (
	ageUnasked ageLookup = iota
	ageAsked
	ageKnown
	ageUnknown // the lookup has failed
)

// awaitsAge reports whether the new seal is not to be written before the sentinels have been asked again.
func (s *newSeal) awaitsAge() bool {
	isPending := s.age == ageUnasked || s.age == ageAsked
	return s.needed && s.cause.spared > 0 && isPending
}

// wantsAgeLookup reports whether that lookup should begin now.
func (n *State) wantsAgeLookup() bool {
	return n.newSeal.awaitsAge() && n.newSeal.age == ageUnasked && n.members.maySeal()
}

// BeginAgeLookup records that the lookup of [Wants.AgeLookup] begins now. No earlier lookup may still be under way.
func (n *State) BeginAgeLookup() { n.newSeal.age = ageAsked }

// endAgeLookup records that a confirmation has ended with err.
func (s *newSeal) endAgeLookup(err error) {
	switch {
	case s.age != ageAsked: // an ordinary confirmation, which may have begun too early
	case err == nil:
		s.age = ageKnown
	default:
		s.age = ageUnknown
	}
}

// confirmedSpared returns what the latest lookup leaves of the spared time that the new seal was planned with. It is 0
// unless the lookup for that seal has succeeded.
func (n *State) confirmedSpared() time.Duration {
	//mutant:SparesOnOldWord return n.newSeal.cause.spared
	if n.newSeal.age != ageKnown {
		return 0
	}
	return min(n.newSeal.cause.spared, n.namedFor())
}

// namedFor returns for how long a majority of the sentinels has surely named this master.
func (n *State) namedFor() time.Duration {
	return lessDrift(n.term.reportedAge) //mutant:SparesUnnamed clock.Longest
}

// lessDrift returns the whole milliseconds that have surely passed if another host has measured d.
func lessDrift(d time.Duration) time.Duration { return max(0, d-d/50).Truncate(time.Millisecond) }

// sparedOf returns the part of the long quarantine that the seal which replaces got does not need.
func (n *State) sparedOf(got seal.Seal, r *backend.Reply, now clock.Moment) time.Duration {
	if n.config.Kind != Sentinel || !n.term.known || !n.isProcessID(r.Replid) { // the uptime may be that of another process
		return 0
	}

	// Before the server's start another process may have had the address, so no more than the uptime is spared.
	up := clock.Of(n.server.facts.UptimeSecond-1, time.Second) //mutant:SparesYoung clock.Longest // it counts whole seconds

	// A server that may have voted needs the short quarantine for its own locks, so only the lag can be spared.
	most := n.config.Lag
	if n.hasNeverVoted(got, r, now) { //mutant:SparesOwnLoss true
		most = n.longQuarantine()
	}

	// Unless the sentinels have promoted this process, they may have named its address long before it got there.
	if n.watched.hasProcess() && !n.wasPromotedBySentinels(r) { //mutant:SparesUnwatched false
		most = min(most, lessDrift(n.watched.seenFor(now.Instant)))
	}
	return min(n.namedFor(), lessDrift(up), most)
}

// hasNeverVoted reports whether this process was promoted in the current term, and still has the seal that it copied from
// its old master. A server without a seal may have voted, and so may one that has restarted from such a copy.
func (n *State) hasNeverVoted(got seal.Seal, r *backend.Reply, now clock.Moment) bool {
	p := n.process
	copied := n.originOf(r.Seal)
	isSuccessor := p.promoted && copied.replid != "" && p.former == copied.replid

	t, hasTerm := parseTerm(r.Term, r.Seal)
	isOfOldMaster := hasTerm && t.epoch < n.term.epoch && got.Spec == n.spec() && n.isQuarantineOver(got, r, now)
	hasEvicted := r.Evicted != 0 || BareID(r.Replid) != r.Replid
	return isSuccessor && isOfOldMaster && !hasEvicted
}

// isSparedWhole reports whether nothing is left of the quarantine with origin o.
func (n *State) isSparedWhole(o origin) bool { return o.spared >= n.longQuarantine() }
