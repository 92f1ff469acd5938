package trust

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file describes a State to the transport, which chooses its waits and its reports by it, and to the operators' code,
// which takes the length of a quarantine from it.

// Status is a copy of what a State knows at one moment.
type Status struct {
	// The seal.
	Seal          string // the text of the last valid one
	NeedsSeal     bool
	SealError     error // why the last Seal call failed; nil once the node has a seal again
	MayWrite      bool  // this client has asked for a lock, and is not changing the nodes
	TestModeError error // why test mode refuses the node

	// The quarantine.
	LongQuarantine   time.Duration // how long a quarantine lasts if nothing shortens it
	QuarantineLeft   time.Duration // as far as that is known; zero or negative if there is none
	WasSparedWhole   bool          // all the quarantine of the seal had passed before it was written
	MayProveHandover bool          // an inquiry may end the quarantine of the seal that is needed at once
	AwaitsCut        bool          // this client is about to cut a quarantine that a step of the server's clock has lengthened

	// The connection and the master.
	IsRejected    bool         // no vote counts on the last connection that was opened
	IsUnconfirmed bool         // the last confirmation has expired
	Confirmed     Confirmation // that one

	// The estimate of the server's clock, in µs.
	ServerTime int64 // its TIME now
	ClockAhead int64 // its TIME minus our monotonic clock; 0 if unknown
}

// Status returns what is known now.
func (n *State) Status(now clock.Moment) Status {
	return Status{
		Seal:          n.seal.text,
		NeedsSeal:     n.newSeal.needed,
		SealError:     n.sealing.err,
		MayWrite:      n.members.letsStatesSeal(),
		TestModeError: n.testModeErr,

		LongQuarantine:   n.longQuarantine(),
		QuarantineLeft:   n.quarantine.left(now.Instant),
		WasSparedWhole:   n.isSparedWhole(n.originOf(n.seal.text)),
		MayProveHandover: n.newSeal.needed && n.newSeal.cause.former.run != "",
		AwaitsCut:        n.sealing.wantCut && !n.newSeal.needed && n.members.mayRewriteSeal(),

		IsRejected:    n.rejection != nil,
		IsUnconfirmed: n.hasExpired(now.Instant),
		Confirmed:     n.confirmed,

		ServerTime: n.clock.timeAt(now.Instant),
		ClockAhead: n.clock.ahead,
	}
}

// DueQuarantine returns the length of the quarantine that a new seal would begin now. If none is planned, its cause is
// unknown, so that is the long quarantine.
func (n *State) DueQuarantine(now clock.Moment) time.Duration {
	if !n.newSeal.needed {
		return n.longQuarantine()
	}

	// Nothing is spared while longer leases of earlier settings may last, as in writeNewSeal.
	if extra := n.members.extraQuarantine(now.Mono); extra > 0 {
		return n.quarantineOf(origin{oldMasterStopped: n.newSeal.cause.oldMasterStopped}) + extra
	}
	return n.quarantineOf(n.newSeal.cause)
}

// UnprovenFor returns how much longer a node with a valid seal does not vote because it may have been replaced in between.
// r is the reply to a check.
func (n *State) UnprovenFor(r *backend.Reply, now clock.Moment) time.Duration {
	if got, _ := seal.Parse(r.Seal); n.wasReplacedSince(got, r) {
		return n.DueQuarantine(now)
	}
	return max(n.unprovenFor(r, now.Instant), n.returnedFor(now.Instant))
}
