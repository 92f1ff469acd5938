package protocol

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Rules say who wins a round, and for how long. Package redlock has the only implementation.
type Rules interface {
	vote.Rules
	ValidFor(ttl time.Duration) time.Duration // the TTL less the drift
	Margin(ttl time.Duration) time.Duration   // how long before the end of the validity a holder is told to stop
}

// Phase is where a token stands in its life. The package comment has the diagram.
type Phase uint8

// The phases.
const (
	Acquiring   Phase = iota
	Failed            // the attempt did not win
	Held              // the lease stands
	Lost              // the lease ended by itself
	Left              // the lease ended here, and its keys are left to their TTL, to a release or to a ticket
	Releasing         // a release round is out
	ReleaseOwed       // the release found no quorum: the deletes are owed, and may be sent again
	Released
)

// State is the state of one attempt, and of the lease that it becomes.
type State struct {
	node.Token
	Rules      Rules
	Fence      *Fence // nil without WithFencing
	TTL        time.Duration
	Phase      Phase
	InFlight   bool         // the latest extend round is not decided
	Seq        uint32       // the number of the latest extend or release round; 0 before the first
	RoundStart clock.Moment // before the first byte of the acquire, or of the latest extend round, was sent
	Nodes      []Node

	// While acquiring.
	Round       vote.Round
	Quarantines []time.Duration   // the time that is left of each quarantine that a node reported
	Refusals    *inspect.Snapshot // what the nodes said with their refusals of several locks; nil for none

	// While held.
	Validity      Validity
	HeldSince     clock.Instant // when the lease was won, or last handed over
	Generation    uint32        // says which holder has the lease: one more with every hand-over
	HandOvers     int32         // in a row
	FailedExtends int32         // extend rounds that failed since the last one that succeeded
	SentTTL       time.Duration // of the latest extend round
	ExtendErr     error         // why the latest extend round failed; nil if it succeeded
}

// Node is what a token knows of one node.
type Node struct {
	Backing   Backing
	Confirmed bool         // its answer counted in the last round that succeeded
	owed      bool         // a delete of ours may reach it late, so the answer Gone proves nothing
	Queued    bool         // it refused the acquire since another waiter has the turn
	Code      backend.Code // its answer in the latest round
	Counted   bool         // its answer to the latest extend round counts
	ReaddedIn uint32       // the round that was out when it reported a key that somebody had deleted; 0 for none
	Err       error        // why its answer does not count
}

// Names returns the names of the locks that the token is for.
func (s *State) Names() []string {
	if s.Several != nil {
		return slices.Clone(s.Several.Names)
	}
	return []string{s.Name}
}

// IsAlive reports whether a holder may go on working. That ends a margin before the validity (promise P6).
func (s *State) IsAlive(now clock.Instant) bool {
	return s.Phase == Held && s.Validity.Left(now) > s.Margin()
}

// Margin returns how long before the end of the validity the holder is told to stop.
func (s *State) Margin() time.Duration {
	return s.Rules.Margin(s.TTL)
}

// IsPromised reports whether the holder was told that nobody else holds the lock at this instant.
func (s *State) IsPromised(now clock.Instant) bool {
	return (s.Phase == Held || s.KeepUntilExpiry.Load()) && s.Validity.Left(now) > 0
}

// Ending says how a lease ends without a release, and so what becomes of its keys.
type Ending uint8

// The endings.
const (
	// Taken: a quorum no longer has the key. The remaining keys may be deleted at once.
	Taken Ending = iota
	// RanOut: the lease was not renewed in time. Its keys stay until the validity has ended: the holder may rely on
	// Lease.Until, which is later than the end of its context by the margin.
	RanOut
	// Stopped: the holder was told to stop, and may still work. The keys are left to their TTL or to a release.
	Stopped
)

// End ends a lease that was not released.
func (s *State) End(how Ending) {
	s.Phase = Lost
	if how == Stopped {
		s.Phase = Left
	}
	s.KeepUntilExpiry.Store(how == RanOut)
	s.Ended.Store(true)
	s.InFlight = false
}

// ShouldUndo reports whether a failed attempt, or a lost lease, needs a delete on node i. That is every node,
// also where no answer came (hazard H1), except one that answered HELD and was sent nothing since: a repeated
// acquire is never refused by its own key (hazard H5), but an extend may have set the key later.
func (s *State) ShouldUndo(i int) bool {
	extended := s.Seq > 0
	return extended || s.Round.Votes[i] != vote.Held
}

// HasSeenBreak reports whether a node's latest answer was that Break, or a ticket's redeemer, has ended the token.
// To a token that is OnlyMine every absent key gives that answer, so it learns of no Break.
func (s *State) HasSeenBreak() bool {
	return !s.OnlyMine && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Code == backend.Broken })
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
