package cluster

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file spares a new master the inquiry rounds that would show nothing new. Each of its buckets has an inquiry of its
// own, in every client. So a bucket skips a round if another has just made one in vain. A skipped round proves nothing: a
// proof still comes only from a round that began after the bucket asked for it (member.askPeers).

// round is one query of a master and its peers. It does not change.
type round struct {
	by    *member
	asked []peer
	peers trust.Peers
	ended time.Time
}

// seenRounds is what a bucket knows of the rounds about one question.
type seenRounds struct {
	question trust.Question
	own      *round // the last that the bucket has waited for; nil if there is none
	ownAt    time.Time
	last     *round // own, or a later one that has stood for it
}

// ownRoundEvery is for how long a bucket skips rounds that show what its own did. The proof of that one may have been lost,
// as to a server that refused the seal.
const ownRoundEvery = 3 * time.Second

// takeFruitless reports whether another bucket has just made a round, in which this one would have found
// nothing new about q.
func (s *seenRounds) takeFruitless(q trust.Question) bool {
	if s.own == nil || s.question != q {
		return false
	}

	newest := s.own.by.lastRound.Load()
	if newest == s.last || !slices.Equal(newest.asked, s.own.asked) {
		return false
	}

	// An older round would delay this bucket's proof. And if a replica is missing, the bucket must reread its seal.
	if time.Since(newest.ended) >= freshFailure || newest.peers.MissesReplica() {
		return false
	}

	repeatsOwn := newest.showsSameAs(s.own) && time.Since(s.ownAt) < ownRoundEvery
	if newest.hasHeard(q.Former) && !repeatsOwn {
		return false
	}

	s.last = newest
	return true
}

// hasHeard reports whether the process with the given run_id is among the peers that have answered.
func (r *round) hasHeard(runID string) bool {
	return slices.ContainsFunc(r.peers.Others, func(p trust.Peer) bool { return p.Facts != nil && p.Facts.RunID == runID })
}

// showsSameAs reports whether each server has the same role and history in both rounds, and its clock the same verdict.
func (r *round) showsSameAs(other *round) bool {
	isSame := func(a, b trust.Peer) bool { return standingOf(&a) == standingOf(&b) }
	isSameMaster := isSame(trust.Peer{Reply: r.peers.Master}, trust.Peer{Reply: other.peers.Master})
	return isSameMaster && slices.EqualFunc(r.peers.Others, other.peers.Others, isSame)
}

// standing is the part of a server's answer that changes while a failover completes.
type standing struct {
	isMaster, isClockNear bool
	replid, former        string
}

func standingOf(p *trust.Peer) standing {
	return standing{isMaster: p.Master, isClockNear: p.Behind <= trust.MaxClockAhead, replid: p.Replid, former: p.Former}
}
