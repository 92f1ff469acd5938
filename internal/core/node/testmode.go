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
//   - A real deployment. The node is refused for the life of the Locker, since after a restart it would look new.
//   - A client that asked a throw-away server first. Its seal is fresh, and is passed over with a warning. That client
//     may go on to outlast the quarantine, after which its seal is like a real deployment's. So a copy of the fresh
//     seal is left under a key of the mode's own, which stands where other modes have the origin.

// freshFor is how long after its quarantine a seal is taken for that of a client that asked first: time enough for
// a person to read the error and try again.
const freshFor = time.Hour

// isFresh reports whether a seal was begun by a request a short while ago. Init writes no time, and a client that has
// outlasted the quarantine takes the time away.
func isFresh(s seal.Seal, wall time.Duration) bool {
	return s.Mode == seal.Strict && s.List == 0 && wall < s.At+seal.Quarantine(s.MaxTTL)+freshFor
}

// readInTestMode is readSeal for the test mode.
func (n *State) readInTestMode(r *backend.Reply, now clock.Moment) eligibility {
	got, _ := seal.Parse(r.Seal)
	copied := got.Corrects(r.Origin)
	if n.production == nil && r.Seal != "" && !copied && !isFresh(got, now.Wall) {
		n.production = diag.Wrong("node "+n.Name, "", fmt.Sprintf("belongs to a real deployment, which test mode would make unsafe: it has %s; "+
			"leave out %s, or if it is a throw-away server, give all its clients the test mode, flush it and start them again", got.Describe(r.Seal), diag.TestMode))
	}
	if n.production != nil {
		n.needSeal = false
		n.shows(seal.Foreign, false, false)
		n.Deployment.setForeign(n.Place, foreignSeal{err: n.production, ends: true})
		return eligibility{vote: vote.Foreign, foreign: true, err: n.production}
	}
	if r.Seal != "" && !n.passedOver {
		n.passedOver, n.notes = true, append(n.notes, Note{PassedOver: true})
	}
	// The copy waits for the other nodes as a seal does: one of them may show a real deployment.
	wants, shown := r.Seal != "" && !copied, seal.Ours
	if wants {
		shown = seal.Missing
	}
	n.shows(shown, wants && !n.needSeal, false)
	n.needSeal, n.expect = wants, r.Seal
	return eligibility{ok: true}
}

// copySeal makes a Seal call of c that leaves the seal and its quarantine as they are, and writes the copy.
func (n *State) copySeal(c backend.Call) backend.Call {
	c.Expect, c.Value, c.Origin = n.expect, n.expect, n.expect
	return c
}

// Production returns why the test mode refuses the node, and nil if it does not.
func (v *Voter) Production() error {
	for _, part := range v.parts() {
		if err := guarded(part, func(n *State, _ clock.Moment) error { return n.production }); err != nil {
			return err
		}
	}
	return nil
}
