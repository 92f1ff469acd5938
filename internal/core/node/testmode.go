package node

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the unsafe test mode. Its clients need no seal and write none, so they leave nothing that another
// setting could trip over. A seal that they find is another client's, and shows one of two things:
//
//   - A real deployment. No vote counts for the life of the Locker, since after a restart its servers would look new.
//   - A client that asked a throw-away server first. Its seal is fresh, and is passed over with a warning. That client
//     may go on to outlast the quarantine, which takes the time from its seal. So a copy of the fresh seal is left
//     under a key of the mode's own, which stands where other modes have the origin. No other mode reads that key.

// How long after its quarantine a seal is taken for that of a client that asked first. No round trip matters to them.
const (
	freshFor  = time.Hour      // time enough for a person to read the error and try again
	copiedFor = 24 * time.Hour // longer than tests run beside such a client; after that it is a service in earnest
)

// isBegunWithin reports whether a request began the seal, and its quarantine ended less than span ago. Init writes no
// time, and a client that has outlasted the quarantine takes the time away.
func isBegunWithin(s seal.Seal, span, wall time.Duration) bool {
	return s.Mode == seal.Strict && s.List == 0 && wall < s.At+seal.Quarantine(s.MaxTTL)+span
}

// isReal reports whether a check shows a real deployment.
func isReal(r *backend.Reply, wall time.Duration) bool {
	if r.Seal == "" || r.Seal == r.Origin { // no other client has come, or stayed
		return false
	}
	got, _ := seal.Parse(r.Seal)
	if got.Corrects(r.Origin) {
		copied, _ := seal.Parse(r.Origin)
		return !isBegunWithin(copied, copiedFor, wall)
	}
	return !isBegunWithin(got, freshFor, wall)
}

// readInTestMode is readSeal for the test mode.
func (n *State) readInTestMode(r *backend.Reply, now clock.Moment) eligibility {
	got, _ := seal.Parse(r.Seal)
	if n.testModeErr == nil && isReal(r, now.Wall) {
		n.testModeErr = diag.Wrong("node "+n.Name, "", fmt.Sprintf("belongs to a real deployment, which test mode would make unsafe: it has %s; "+
			"leave out %s, or if it is a throw-away server, set test mode on all its clients, flush it and restart them", got.Describe(r.Seal), diag.TestMode))
		n.Deployment.setForeign(n.SealIndex, foreignSeal{err: n.testModeErr, blocksAll: true, permanent: true})
	}
	if n.testModeErr != nil {
		n.needSeal = false
		n.observeSeal(seal.Foreign, false, false)
		return eligibility{vote: vote.Foreign, foreign: true, err: n.testModeErr}
	}
	if r.Seal != "" && !n.sealIgnored {
		n.sealIgnored, n.events = true, append(n.events, Event{SealIgnored: true})
	}
	// The copy waits for the other nodes as a seal does: one of them may show a real deployment.
	wants, shown := r.Seal != "" && !got.Corrects(r.Origin), seal.Ours
	if wants {
		shown = seal.Missing
	}
	n.observeSeal(shown, wants && !n.needSeal, false)
	n.needSeal, n.expect = wants, r.Seal
	return eligibility{ok: true}
}

// copySeal makes a Seal call of c that leaves the seal and its quarantine as they are, and writes the copy.
func (n *State) copySeal(c backend.Call) backend.Call {
	c.Expect, c.Value, c.Origin = n.expect, n.expect, n.expect
	return c
}

// TestModeError returns why the test mode refuses the node, and nil if it does not.
func (v *Voter) TestModeError() error {
	for _, part := range v.parts() {
		if err := guarded(part, func(n *State, _ clock.Moment) error { return n.testModeErr }); err != nil {
			return err
		}
	}
	return nil
}
