package protocol

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// MaxHandOvers is how often in a row a lease passes on inside a process. Then it is released, whether or not
// others wait, so that no other process starves.
const MaxHandOvers = 8

// CanHandOver reports whether the lease may pass to another caller of this process.
func (s *State) CanHandOver(now clock.Moment) bool {
	switch {
	case s.HandOvers >= MaxHandOvers:
		return false
	case now.Mono-s.HeldSince.Mono < s.MinHold: // the release keeps the key for the rest of the min hold
		return false
	case s.isBlockSpent():
		return false
	}
	return s.IsAlive(now.Instant)
}

// HandOver gives the lease to another caller, whose hold begins now.
func (s *State) HandOver(now clock.Moment, minHold time.Duration) {
	s.Generation++
	s.HandOvers++
	s.MinHold, s.HeldSince = minHold, now.Instant
}

// CheckHandOver tells the receiver of a hand-over whether the lease still stands, and whether it has to be extended
// first: because the nodes were asked too long ago, or because the key would expire within the receiver's min hold.
func (s *State) CheckHandOver(now clock.Moment) (alive, extendFirst bool) {
	unchecked := now.Since(s.Validity.From.Instant) >= s.maxUnchecked()
	tooShort := s.Validity.Left(now.Instant) < s.MinHold
	return s.IsAlive(now.Instant), unchecked || tooShort
}

// maxUnchecked returns for how long a lease is handed over without asking the nodes, where Break may have ended it.
func (s *State) maxUnchecked() time.Duration { return s.TTL / 100 }

// isUnchecked reports whether no round has begun since the lease was handed over.
func (s *State) isUnchecked() bool { return s.HandOvers > 0 && s.RoundStart.Mono <= s.HeldSince.Mono }

// GiveAway ends a lease whose keys stand for a ticket from now on.
func (s *State) GiveAway() {
	s.Generation++
	s.Phase, s.InFlight = Left, false
	s.Ended.Store(true)
}

// Redeem lets the attempt take over the keys of a ticket.
func (s *State) Redeem(t *token.Ticket) {
	s.Redeems = &node.Redemption{From: t.Token, CrashMarker: t.CrashMarker, NeedsRecord: t.Recorded}
}

// TakeValue makes the attempt one of package redsync.
func (s *State) TakeValue(terms *token.ByValue) {
	s.ID, s.Recurs, s.OnlyMine = cmp.Or(terms.Value, s.ID), terms.MayRecur(), !terms.SetsAgain
}

// MayRefill reports whether an extend of a token that is OnlyMine may set an absent key on node i. That is so where the
// node did not count in the last round that succeeded, and so on no quorum. Whoever has the value takes a quorum of its keys
// for an unbroken lock, and an extend may arrive after the expiry, when another holder has come and gone.
func (s *State) MayRefill(i int) bool { return !s.Nodes[i].Confirmed }

// AdoptionVote returns the vote of a node that was asked to extend a key which the caller knows only by its value. A
// node in quarantine has none: the caller has no earlier vote of it that could still back the key.
func AdoptionVote(a *node.Answer) *node.Answer {
	switch {
	case a.Err != nil:
		return &node.Answer{Code: a.Code, Vote: vote.Failed, Err: a.Err}
	case a.Quarantined:
		return &node.Answer{Code: a.Code, Vote: vote.Failed, Err: &diag.Quarantined{Left: a.Left, Why: "it may have forgotten another holder"}, Left: a.Left}
	case a.Code == backend.Mine, a.Code == backend.Readded:
		return &node.Answer{Code: a.Code, Vote: vote.Granted}
	case a.Code == backend.Other, a.Code == backend.Broken:
		return &node.Answer{Code: a.Code, Vote: vote.Held}
	}
	return &node.Answer{Code: a.Code, Vote: vote.Failed, Err: extendError(a.Code)}
}
