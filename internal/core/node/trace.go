package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file keeps a release from taking its own work for a loss (promise P7). The delete of a lease may run on a node
// several times: again after a broken connection, as an owed delete, and in each round of the release. One rule covers
// them all: a missing key shows a loss only if the first delete that can have reached the key has not found it, while the
// lease was valid.

// DeleteTrace is what the deletes of one lease have found on one node. The holder sets the exported fields before it
// submits the first, and the node's mutex guards the others. A nil DeleteTrace records and explains nothing.
type DeleteTrace struct {
	ValidUntil time.Duration // monotonic: from then on the key may have expired by itself
	HasGap     bool          // the lease has gone unconfirmed for so long that a quarantine may have come and gone

	found   finding
	process uint32 // with foundUnknown: the number of the first serverProcess that may have run a delete
}

// finding is what a delete has found at the lease's key.
type finding uint8

const (
	foundNothing finding = iota // no delete has reached the key yet
	foundUnknown                // a delete may have removed the key: its reply was lost, or was an error
	foundKey                    // the key was there, or nothing shows any more that it was not
	foundMissing                // the key was gone before any delete of ours could remove it
)

// serverProcess is the process of the latest connection check.
type serverProcess struct {
	runID  string
	number uint32 // changes with the process, and takes less room in each lease than runID
}

// learnProcess notes whether the connection check r shows another process than the last. One that has lost its data counts
// as another. knownSeal is the seal that the node had before r.
func (p *Pipeline) learnProcess(r *backend.Reply, knownSeal string) {
	// The seal goes with the data, and another client's new one has another time. Without a run_id nothing else shows a
	// restart.
	isSame := r.Facts.RunID == p.process.runID
	if knownSeal != "" {
		isSame = isSame && r.Seal == knownSeal
	} else {
		isSame = isSame && r.Facts.RunID != ""
	}

	if !isSame {
		p.process = serverProcess{runID: r.Facts.RunID, number: p.process.number + 1}
	}
}

// isOpen reports whether a further delete can still change the finding.
func (t *DeleteTrace) isOpen() bool {
	return t != nil && t.found != foundKey && t.found != foundMissing
}

// explainsAbsence reports whether it is no sign of a loss that the node lacks the key.
func (t *DeleteTrace) explainsAbsence() bool {
	return t != nil && t.found == foundKey //mutant:OwnDeleteIsLoss false
}

// excuse records that the node's quarantine has made a missing key harmless. It may be over by the next round.
func (t *DeleteTrace) excuse() {
	if t != nil {
		t.found = foundKey
	}
}

// traceDelete records the replies to one run of a lease's delete. An owed delete has one for each lock of the lease.
func (p *Pipeline) traceDelete(t *DeleteTrace, replies []backend.Reply, now clock.Moment) {
	if !t.isOpen() || !slices.ContainsFunc(replies, mayHaveRun) {
		return
	}

	switch {
	case slices.ContainsFunc(replies, hasNoResult):
		if t.found == foundNothing {
			t.found = foundUnknown
			t.process = p.process.number
		}
	case !slices.ContainsFunc(replies, isGone), p.isAbsenceHarmless(t, now), p.mayHaveDeleted(t):
		t.found = foundKey
	default:
		t.found = foundMissing
	}
}

// isAbsenceHarmless reports whether the key may have expired by now, or the node has lost its data and votes for nobody.
// A later round of the release could tell neither.
func (p *Pipeline) isAbsenceHarmless(t *DeleteTrace, now clock.Moment) bool {
	mayHaveExpired := now.Mono >= t.ValidUntil //mutant:ExpiryIsLoss false
	return mayHaveExpired || p.trust.QuarantineAnswer(now) != nil
}

// mayHaveDeleted reports whether an earlier delete without a result explains why the server lacks the key.
func (p *Pipeline) mayHaveDeleted(t *DeleteTrace) bool {
	if t.found != foundUnknown { //mutant:AnyRepeatExcused false
		return false
	}

	// Another process may have lost the key instead. That is harmless only if a quarantine has kept others from its vote.
	isProtected := p.Deployment.HasQuarantine() && !t.HasGap //mutant:RestartExcused true
	return t.process == p.process.number || isProtected
}

// mayHaveRun reports whether the server may have begun the call's script.
func mayHaveRun(r backend.Reply) bool { return !r.NoScript && !r.BundleDenied }

// hasNoResult reports whether r leaves open what the call has done. A script may fail after it has written.
func hasNoResult(r backend.Reply) bool { return r.Code == backend.None || r.Code == backend.Error }

func isGone(r backend.Reply) bool { return r.Code == backend.Gone }
