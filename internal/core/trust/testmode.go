package trust

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file implements the unsafe test mode. Its clients neither need nor write a seal, so they leave nothing that
// conflicts with other settings. A seal that they find was written by another client, and means one of two things:
//
//   - The server belongs to a real deployment. No vote counts for the life of the Locker, because after a restart the
//     deployment's servers would look new.
//   - A client without test mode reached a throw-away server first. Its seal is recent, and is ignored with a warning.
//     If that client outlasts the quarantine, it clears the seal's timestamp. Test mode therefore saves a copy of the
//     recent seal under a key that no other mode reads, and which takes the role of the origin key in its calls.

// How long after its quarantine a seal is still attributed to a client that reached a throw-away server first. These
// times do not depend on the round-trip time.
const (
	freshFor  = time.Hour      // enough for a person to read the error and try again
	copiedFor = 24 * time.Hour // longer than a test run; a client that stays longer is a real service
)

// isBegunWithin reports whether the seal was written by a lock request, and its quarantine ended less than span ago.
// InitForce writes no timestamp, and a client that outlasts the quarantine clears it, as Init does.
func isBegunWithin(s seal.Seal, span, wall time.Duration) bool {
	return seal.HasQuarantine(s.Mode) && s.List == 0 && wall < s.At+seal.Quarantine(s.MaxTTL)+span
}

// isReal reports whether the reply to a check shows a real deployment.
func isReal(r *backend.Reply, wall time.Duration) bool {
	if r.Seal == "" || r.Seal == r.Origin { // no other client has written or rewritten a seal
		return false
	}

	// The seal may have lost its timestamp since it was copied, so the copy tells its age. That age is limited too, or
	// one test run would admit test mode for ever.
	got, _ := seal.Parse(r.Seal)
	if got.EqualsOrCorrects(r.Origin) {
		copied, _ := seal.Parse(r.Origin)
		return !isBegunWithin(copied, copiedFor, wall) //mutant:EndlessCopy false
	}
	return !isBegunWithin(got, freshFor, wall)
}

// readInTestMode replaces readSeal in test mode.
func (n *State) readInTestMode(r *backend.Reply, now clock.Moment) Verdict {
	got, _ := seal.Parse(r.Seal)
	if n.testModeErr == nil && isReal(r, now.Wall) { //mutant:TestModeAnywhere false
		n.testModeErr = diag.OtherSeal.Wrong("node "+n.config.Name, "", fmt.Sprintf("belongs to a real deployment, which test mode would make unsafe: it has %s; "+
			"%s, or if it is a throw-away server, set test mode on all its clients, flush it and restart them", got.Describe(r.Seal), diag.TestModeOff))
		n.members.setForeign(n.config.Index, foreignSeal{err: n.testModeErr, blocksAll: true, permanent: true})
	}
	if n.testModeErr != nil {
		n.newSeal.needed = false
		n.observeSeal(seal.Foreign, false, false)
		return Verdict{vote: vote.Foreign, err: n.testModeErr}
	}

	if r.Seal != "" {
		n.notify(Notice{Kind: SealIgnored})
	}

	// Like a seal, the copy is written only after the other nodes were checked: one of them may show a real deployment.
	needsCopy := r.Seal != "" && !got.EqualsOrCorrects(r.Origin)
	shown := seal.Ours
	if needsCopy {
		shown = seal.Missing // has the other nodes checked
	}
	n.observeSeal(shown, needsCopy && !n.newSeal.needed, false)
	n.newSeal.needed = needsCopy
	n.newSeal.expect = r.Seal
	return Verdict{ok: true}
}

// copySeal turns c into a Seal call that writes the copy, and leaves the seal and its quarantine unchanged.
func (n *State) copySeal(c backend.Call) backend.Call {
	c.Expect = n.newSeal.expect
	c.Value = n.newSeal.expect
	c.Origin = n.newSeal.expect
	return c
}
