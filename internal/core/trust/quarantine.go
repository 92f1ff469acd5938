package trust

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file says how long a node's quarantine lasts. sealing.go starts it, and reason.go explains it.

// quarantine is what the server last reported of its quarantine key. A connection check and the reply to a Seal call
// replace it. A closing check shows only whether the key exists.
type quarantine struct {
	from   clock.Instant // when the remaining quarantine was last read
	length time.Duration // the remaining quarantine at that time
	seal   string        // the seal that was read with it
}

// left returns the remaining quarantine as far as it is known. It is zero or negative if there is none.
func (q *quarantine) left(now clock.Instant) time.Duration {
	if q.length == 0 {
		return 0
	}
	return q.length - (now.Mono - q.from.Mono)
}

// end returns the monotonic time at which the quarantine key expires.
func (q *quarantine) end() time.Duration { return q.from.Mono + q.length }

// hasWaitedOut reports whether all the time has passed that the quarantine of the current seal had left when we read it.
// If its key still exists, the server's clock was set back, and we may end it (test/model/setback.pml).
func (n *State) hasWaitedOut(now clock.Instant) bool {
	if n.quarantine.length == 0 || n.quarantine.seal != n.seal.text {
		return false
	}
	return n.quarantine.left(now) <= 0 //mutant:EndedUnwaited true
}

// longQuarantine returns the long quarantine, for which the node does not vote after it may have lost locks: the
// deployment's short one, plus the time for which a replaced master of this vote may continue to grant locks (hazard
// H12).
func (n *State) longQuarantine() time.Duration {
	//mutant:NoLag return n.settings.Quarantine
	return n.settings.Quarantine + n.predecessorLag()
}

// predecessorLag returns how long a master that this server may have replaced can continue to grant locks. An address
// that is no endpoint has no lag of its own, so DeposedFor applies if its server was promoted, or it has led back there.
func (n *State) predecessorLag() time.Duration {
	hasReplaced := n.replication.wasReplica || n.address.hasReturned()
	if hasReplaced { //mutant:PlainHeir false
		return cmp.Or(n.config.Lag, DeposedFor)
	}
	return n.config.Lag
}

// mayHaveReplaced reports whether the server may have replaced a master that still grants locks. If so, an extend
// counts here during the quarantine only with proof that the old master cannot grant the lock (predecessor.go). Until
// then the lease depends on the other nodes.
func (n *State) mayHaveReplaced() bool {
	return n.predecessorLag() > 0 //mutant:CopyCounts false
}

// checkSealAge is the second guard of a quarantine, after the quarantine key. That key expires by the node's wall
// clock, which is likely to be stepped just after a boot. So a full quarantine must also have passed by our clocks:
// either since the seal's timestamp, or since we first read this exact seal. The timestamp may come from a client with
// a wrong clock, so a seal that we saw appear is never taken to be older than our last read before it.
func (n *State) checkSealAge(s seal.Seal, now clock.Moment) Verdict {
	q := n.sealQuarantine()
	if n.seal.passed {
		return Verdict{ok: true}
	}

	// A seal has no timestamp if it needed no quarantine, or if a client has seen all of that pass.
	n.seal.hasTime = s.At != 0
	if s.At == 0 { //mutant:NodeClockOnly true
		n.endQuarantine()
		return Verdict{ok: true}
	}

	byTimestamp := s.At + q - now.Wall
	byFirstRead := q - now.ShortestSince(n.seal.seen)
	left := min(byTimestamp, byFirstRead)
	if n.seal.after != (clock.Instant{}) { //mutant:SealAge false
		left = max(left, q-(now.Mono-n.seal.after.Mono))
	}
	if left <= 0 {
		n.endQuarantine()
		return Verdict{ok: true}
	}

	// A timestamp far in the future is corrected, or every new client would wait a whole quarantine by its own clock.
	n.sealing.wantTime = s.At > n.members.sealTime(now)+q
	return n.quarantined(left, "its seal was written less than a quarantine ago, by this client's clock")
}

// endQuarantine records that the quarantine is over, and that no replaced master can grant locks any more.
func (n *State) endQuarantine() {
	n.seal.passed = true
	n.predecessors = predecessors{}
	n.eviction.causedQuarantine = false
	n.address.returnedAt = clock.Instant{}
	n.address.rival = ""
	n.members.wasInUse.Store(true)
	n.members.hasVoted.Store(true)
}

// quarantined returns the verdict on a node whose quarantine lasts for left, with the error for the callers.
func (n *State) quarantined(left time.Duration, why string) Verdict {
	why, do := n.explain(why)
	looksNew := n.looksNew(why, do)
	if looksNew && diag.IsReadInTest() {
		do = "wait, or in tests only, skip the wait with " + n.settings.Reader.TestMode()
	}

	// The quarantine begins only with the new seal, so the error also says what keeps that from being written.
	unsealed := n.sealing.err
	if unsealed == nil && n.newSeal.needed {
		unsealed = n.members.unverifiedError()
	}

	var err error = &diag.Quarantined{
		Left: left, Why: why, Do: do, Evicted: n.evictionsRecur(), LooksNew: looksNew && unsealed == nil, Unsealed: unsealed,
	}
	if c, ok := errtype.As[*diag.Config](n.sealing.err); ok { // waiting does not fix a configuration error
		err = c.Kind.Wrong("quarantined, and its seal was refused:", c.Value, c.Rule)
	}
	return Verdict{vote: failVote(err), quarantined: true, left: left, err: err}
}

// QuarantineAnswer returns the answer to an acquire that need not be sent because the node is known to be in
// quarantine. It returns nil if no quarantine is known.
func (n *State) QuarantineAnswer(now clock.Moment) *Answer {
	if !n.settings.HasQuarantine() { //mutant:NoSeal true //mutant:BucketSeal n.config.ClusterVotes > 0
		return nil
	}

	left := n.quarantine.left(now.Instant) //mutant:NoQuarantine 0
	if n.newSeal.needed {
		left = n.quarantineOf(n.newSeal.cause) // the quarantine has not begun yet
	}
	if left <= 0 {
		return nil
	}

	s := n.quarantined(left, n.whyQuarantined())
	return &Answer{vote: s.vote, Err: s.err, Left: left, Quarantined: true}
}

// quarantineOf returns how long a quarantine with this origin lasts. It is never 0, which would mean that the node votes.
func (n *State) quarantineOf(o origin) time.Duration {
	if o.oldMasterStopped {
		return n.settings.Quarantine
	}
	return max(time.Millisecond, n.longQuarantine()-o.spared)
}

// sealQuarantine returns the full length of the quarantine of the seal that was read last.
func (n *State) sealQuarantine() time.Duration { return n.quarantineOf(n.originOf(n.seal.text)) }
