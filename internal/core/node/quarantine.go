package node

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file says how long a node's quarantine lasts, and what callers are told meanwhile. sealing.go starts it.

// Quarantine returns how long the node does not vote after it may have lost locks: the deployment's quarantine, plus
// the time for which a replaced master of this vote may continue to grant locks (hazard H12).
func (n *State) Quarantine() time.Duration {
	//mutant:NoLag return n.Deployment.Quarantine
	return n.Deployment.Quarantine + n.PredecessorLag()
}

// PredecessorLag returns how long a master that this server may have replaced can continue to grant locks. A Plain node
// has no configured lag, so DeposedFor is assumed if it turns out to be a promoted replica.
func (n *State) PredecessorLag() time.Duration {
	if n.wasReplica && n.Lag == 0 { //mutant:PlainHeir false
		return DeposedFor
	}
	return n.Lag
}

// mayHaveReplaced reports whether the server may have replaced a master that still grants locks. If so, an extend does
// not count here during the quarantine until the old master has reported that it stepped down (predecessor.go), and
// the lease depends on the other nodes.
func (n *State) mayHaveReplaced() bool {
	return n.PredecessorLag() > 0 //mutant:CopyCounts false
}

// checkSealAge is the second guard of a quarantine, after the quarantine key. That key expires by the node's wall
// clock, which is likely to be stepped just after a boot. So a full quarantine must also have passed by our clocks:
// either since the seal's timestamp, or since we first read this exact seal. The timestamp may come from a client with
// a wrong clock, so a seal that we saw appear is never taken to be older than our last read before it.
func (n *State) checkSealAge(s seal.Seal, now clock.Moment) eligibility {
	q := n.sealQuarantine()
	if n.sealPassed {
		return eligibility{ok: true}
	}
	n.sealHasTime = s.At != 0
	if s.At == 0 { //mutant:NodeClockOnly true
		n.endQuarantine()
		return eligibility{ok: true}
	}
	left := min(s.At+q-now.Wall, q-now.Waited(n.sealSeen))
	if n.sealAfter != (clock.Instant{}) { //mutant:SealAge false
		left = max(left, q-(now.Mono-n.sealAfter.Mono))
	}
	if left <= 0 {
		n.endQuarantine()
		return eligibility{ok: true}
	}
	n.wantTime = s.At > n.Deployment.sealTime(now)+q
	return n.quarantined(left, "its seal was written less than a quarantine ago, by this client's clock")
}

// endQuarantine records that the quarantine is over, and that no replaced master can grant locks any more.
func (n *State) endQuarantine() {
	n.sealPassed, n.Predecessors, n.evicted = true, Predecessors{}, false
}

func (n *State) quarantined(left time.Duration, why string) eligibility {
	if n.evicted {
		why = whyEvicted
	}
	if n.needSeal && !n.Deployment.IsSealingEnabled() { // this client only reads, so waiting alone would not help
		why += "; the quarantine begins with the next acquire, or with redlock check --seal"
	}
	unsealed := n.sealErr
	if unsealed == nil && n.needSeal {
		unsealed = n.Deployment.MembershipError()
	}
	var err error = &diag.Quarantined{Left: left, Why: why, Evicted: n.evicted, Unsealed: unsealed}
	if c, ok := errors.AsType[*diag.Config](n.sealErr); ok { // waiting does not fix a configuration error
		err = diag.Wrong("quarantined, and its seal was refused:", c.Value, c.Rule)
	}
	return eligibility{vote: failVote(err), quarantined: true, left: left, err: err}
}

// quarantineLeft returns the remaining quarantine as far as it is known. It is zero or negative if there is none.
func (n *State) quarantineLeft(now clock.Instant) time.Duration {
	if n.quarLen == 0 {
		return 0
	}
	return n.quarLen - (now.Mono - n.quarFrom.Mono)
}

// QuarantineAnswer returns the answer to an acquire that need not be sent because the node is known to be in
// quarantine. It returns nil if no quarantine is known.
func (n *State) QuarantineAnswer(now clock.Moment) *Answer {
	if n.Deployment.Mode != seal.Strict { //mutant:NoSeal true //mutant:BucketSeal n.Votes > 0
		return nil
	}
	left := n.quarantineLeft(now.Instant) //mutant:NoQuarantine 0
	if n.needSeal {
		left = n.quarantineOf(n.cause)
	}
	if left <= 0 {
		return nil
	}
	s := n.quarantined(left, n.orEvicted("it restarted, was promoted, lost its data or is new"+initAdvice))
	return &Answer{Vote: s.vote, Err: s.err, Left: left, Quarantined: true}
}
