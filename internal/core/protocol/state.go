package protocol

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Rules decides whether a round is won, and how long its lease is valid. Package redlock has the only implementation.
type Rules interface {
	vote.Rules
	ValidFor(ttl time.Duration) time.Duration // the TTL less the drift
	Margin(ttl time.Duration) time.Duration   // how long before the end of the validity a holder is told to stop
}

// Phase is the stage of a token's life cycle. The package comment has the diagram.
type Phase uint8

// The phases.
const (
	Acquiring   Phase = iota
	Failed            // the attempt did not win
	Held              // the lease is held
	Lost              // the lease expired, or its keys were gone
	Left              // the client ended the lease, and left its keys to their TTL, a release or a ticket
	Releasing         // a release round is in flight
	ReleaseOwed       // the release reached no quorum: the deletes are owed, and may be sent again
	Released
)

// State is the state of one attempt, and of the lease that it becomes.
type State struct {
	token.Token
	Rules      Rules
	Fence      *Fence        // nil without WithFencing
	Long       *Long         // nil unless a TTL above the max TTL was asked for
	TTL        time.Duration // of the acquire: the lease's TTL, or the max TTL if that is less
	ByValue    bool          // the token is that of a lock of package redsync (byvalue.go)
	Phase      Phase
	Ending     Ending       // how the lease ended without a release; set once, by End
	InFlight   bool         // the latest extend round is not decided
	Seq        uint32       // the number of the latest extend or release round; 0 before the first
	RoundStart clock.Moment // taken before the first byte of the acquire, or of the latest extend round, was sent
	Nodes      []Node

	// While acquiring.
	Round    vote.Round
	Refusals *holders.Snapshot // the holders that nodes reported when they refused several locks, or nil

	// While held.
	Validity      Validity
	HeldSince     clock.Instant // when the lease was won, or last handed over
	Generation    uint32        // identifies the current holder; incremented by HandOver and GiveAway
	HandOvers     int32         // the number of consecutive hand-overs
	FailedExtends int32         // extend rounds that failed since the last one that succeeded
	SentTTL       time.Duration // the TTL of the latest extend round
	AskedAt       time.Duration // monotonic: when the latest extend round began, or last asked nodes again
	RepairAt      time.Duration // monotonic: when an early round is due, to win a vote that the lease lacks; 0 if none is
	CalmUntil     time.Duration // monotonic: a key that is set again before then brings no round forward
	ExtendErr     error         // why the last decided extend round failed, or nil; the driver sets it
}

// Node is a token's state for one node.
type Node struct {
	Backing   Backing
	Confirmed bool         // the key is expected there: the node counted in the last successful round, or see ExpectKeysAfterGap
	SharesKey bool         // another part of the lease has the same key there, and deletes it first
	owed      bool         // the node has failed the release round before this one
	Queued    bool         // the node refused the acquire because another waiter has the turn
	Code      backend.Code // the node's answer in the latest round
	Counted   bool         // the node's answer to the latest extend round counts
	amnesia   amnesia      // whether the node lacks the key because it has lost data (forgotten.go)
	Refills   bool         // the latest extend round is meant to set an absent key there; see MaySetKey
	Refilled  bool         // a long key may have been set again there since the last successful round began
	ReaddedIn uint32       // the round in flight when the node reported setting a deleted key again; 0 if none
	Err       error        // why the node's answer does not count
}

// IsAlive reports whether the holder may continue working. It becomes false a margin before the end of the validity
// (promise P6).
func (s *State) IsAlive(now clock.Instant) bool {
	// Validity.Left uses whichever local clock has advanced furthest, since the monotonic clock stops while a host is
	// suspended.
	//mutant:OneClock now.Boot, now.Wall = s.Validity.From.Boot, s.Validity.From.Wall
	return s.Phase == Held && s.Validity.Left(now) > s.Margin()
}

// Margin returns how long before the end of the validity the holder is told to stop.
func (s *State) Margin() time.Duration {
	// Timers fire late, and the holder's context has to be done before the validity ends.
	//mutant:NoMargin return 0
	return s.Rules.Margin(s.TTL)
}

// IsPromised reports whether the holder has been promised, through Lease.Until, that nobody else holds the lock at now.
// Only the exhaustive search uses it, to check that a quorum backs every such promise.
func (s *State) IsPromised(now clock.Instant) bool {
	return (s.Phase == Held || s.KeepUntilExpiry.Load()) && s.Validity.Left(now) > 0
}

// ShouldUndo reports whether a failed attempt or a lost lease needs a delete on node i. Every node needs one, even if
// it did not answer (hazard H1), except a node that answered Held and was sent nothing since. Held proves that our key
// was absent, because a repeated acquire is never refused by its own key (hazard H5); but a later extend may have set
// it.
func (s *State) ShouldUndo(i int) bool {
	//mutant:UndoGranted return s.Round.Votes[i] == vote.Granted
	extended := s.Seq > 0 //mutant:HeldStays false
	return extended || s.Round.Votes[i] != vote.Held
}

// HasSeenBreak reports whether any node's latest answer says that the token was ended by Break or by the redemption of
// a ticket. That decides which reason a lost lease reports. It is always false for a round that limits refills
// (byvalue.go), which gets that answer for every absent key.
func (s *State) HasSeenBreak() bool {
	return !s.limitsRefills() && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Code == backend.Broken })
}

// AwaitsAny reports whether the latest round still lacks the answer of some node.
func (s *State) AwaitsAny() bool {
	for i := range s.Nodes {
		if s.Awaits(i) {
			return true
		}
	}
	return false
}

// Awaits reports whether the round that is open still lacks the answer of node i.
func (s *State) Awaits(i int) bool {
	switch {
	case s.Phase != Acquiring:
		return s.Nodes[i].Code == backend.None && s.Nodes[i].Err == nil
	case s.Fence != nil && s.Fence.WriteBack.Votes != nil:
		return s.Fence.WriteBack.Votes[i] == vote.Pending
	}
	return s.Round.Votes[i] == vote.Pending
}
