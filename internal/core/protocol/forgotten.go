package protocol

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file tells a key that a node has forgotten from one that was unlocked, for the refills of byvalue.go. A long mutex
// that only nodes in quarantine lack is not lost, since they grant nothing. It refills them even if they are a quorum, as a
// single server always is. A Break that all of them have forgotten is thereby undone (test/model/alone.pml).

// amnesia is what a node's answers have shown about its losses of data. A loss is named by [trust.Answer.Loss].
type amnesia struct {
	until    time.Duration // monotonic: the end of the quarantine that explains why the key was missing; 0 if none does
	last     uint32        // the loss at the last answer
	ruledOut uint32        // a loss that explains no missing key
	afterGap bool          // the lease had a gap when it found that quarantine, so the node may have granted the lock before it
}

// recordAmnesia records whether a loss of data explains the answer of node i to the latest round.
func (s *State) recordAmnesia(i int, a *trust.Answer, now clock.Instant) {
	if a.Code != backend.Mine && !lacksKey(a.Code) {
		return // the answer shows nothing of the key
	}
	m := &s.Nodes[i].amnesia

	// A key that the node still had after its loss can only have been deleted. That takes two answers, since the loss may
	// lie between the first and its closing check.
	outlivedLoss := a.Code == backend.Mine && a.Loss == m.last //mutant:OneLossForAll false
	// Only the mark of a Break refuses a refill.
	isMarked := a.Code == backend.Broken && s.MaySetKey(i, now) //mutant:MarkExcused false
	if outlivedLoss || isMarked {
		m.ruledOut = a.Loss
	}
	m.last = a.Loss

	// A node whose quarantine has lasted since its last answer has granted nothing meanwhile.
	if m.until <= now.Mono {
		m.afterGap = s.hasGap(now)
	}

	// Another token's key is mostly about to be deleted: that of an attempt, which the quarantine makes fail, or one whose
	// release the node has lost. After a gap, one that stays may be a successor's.
	hasSuccessor := a.Code == backend.Other && m.afterGap && !s.leavesTimeToYield(a.Left)
	isExplained := a.Quarantined && a.Loss != m.ruledOut && !hasSuccessor //mutant:AnyAbsenceExcused true

	m.until = 0
	if lacksKey(a.Code) && isExplained {
		m.until = s.RoundStart.Mono + a.Left
	}
}

// lacksKey reports whether an extend with this answer has not found the token's key.
func lacksKey(c backend.Code) bool {
	return c == backend.Readded || c == backend.Other || c == backend.Broken
}

// hasForgotten reports whether the node's quarantine explains why it lacked the key at its last answer.
func (n *Node) hasForgotten() bool { return n.amnesia.until != 0 }

// isOnlyForgotten reports whether the lease is a long mutex, and every node that lacks its key in the latest round has
// forgotten it.
func (s *State) isOnlyForgotten() bool {
	//mutant:ForgottenIsLost return false
	showsUnlock := func(n Node) bool { return lacksKey(n.Code) && !n.hasForgotten() }
	return s.isLengthenedMutex() && !slices.ContainsFunc(s.Nodes, showsUnlock)
}

// isLengthenedMutex reports whether the lease trusts its expiry, and a quorum has confirmed that.
func (s *State) isLengthenedMutex() bool { return s.TrustsExpiry() && s.Long.expiry.Length > 0 }

// timeToRefill returns how long the nodes that have forgotten a long mutex all stay in quarantine. It returns 0 unless there
// are such nodes, and all others had the key in the latest round.
func (s *State) timeToRefill(now clock.Instant) time.Duration {
	if !s.isLengthenedMutex() {
		return 0
	}

	var until time.Duration
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.hasForgotten():
			if until == 0 || n.amnesia.until < until {
				until = n.amnesia.until
			}
		case n.Code != backend.Mine: //mutant:SilenceAgrees lacksKey(n.Code)
			return 0 // the node shows an unlock, or is silent and may remember one
		}
	}
	return max(0, until-now.Mono) //mutant:RefillsLate min(until, time.Second)
}

// IsRefillable reports whether further rounds may put a long mutex back on all nodes, although the latest has failed.
func (s *State) IsRefillable(now clock.Instant) bool { return s.timeToRefill(now) > 0 }

// mayRefillAll reports whether the next round is to refill every node that has forgotten the key.
func (s *State) mayRefillAll(now clock.Instant) bool {
	left := s.timeToRefill(now)
	if left == 0 { //mutant:NoQuorumRefill true
		return false
	}

	// In a gap the nodes may have served an earlier quarantine, granted the lock and forgotten that too. So the mutex yields
	// to a successor that puts its own key back.
	afterGap := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.hasForgotten() && n.amnesia.afterGap })
	yields := afterGap && s.leavesTimeToYield(left) //mutant:StaleGoesFirst false
	return !yields
}

// leavesTimeToYield reports whether a mutex may wait longer, with so much left of a quarantine. A short quarantine has
// lasted for a refresh's interval and a second when this becomes false.
func (s *State) leavesTimeToYield(left time.Duration) bool {
	return left > s.Long.MaxTTL/3*2+time.Second
}
