package vote

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Answer is the outcome of a call to one node.
type Answer struct {
	Code        backend.Code   // None if the outcome is unknown or the call was never sent
	Vote        Vote           // acquires only
	Err         error          // why the call failed, or why it does not count
	Left        time.Duration  // remaining quarantine of the node, or zero
	Quarantined bool           // the node is in quarantine
	Clock       int64          // the node's TIME minus our monotonic clock in µs; set for acquires with fencing
	Reply       *backend.Reply // the node's reply; nil if there was none
	OldMaster   OldMaster      // for ErrOldMaster
}

// OldMaster says for how long other clients may still count the votes of the masters that a node's master has replaced.
type OldMaster struct {
	IsBounded bool          // CountsFor is a limit that can be relied on, which takes sentinels
	CountsFor time.Duration // from the answer on
}

// ErrNoReply is the error of a call that was sent but not answered.
var ErrNoReply = errors.New("no reply")

// ErrOldMaster is the error of an extend that does not count because a replaced master may still grant locks.
var ErrOldMaster = errors.New("its master was replaced, or may have been after a restart, and the old master may still grant locks; " +
	"renewals count here again once the old master reports that it is no longer a master, or the quarantine ends")

// OldMasterPoll is how often a replaced master is polled, and so how soon a retry after ErrOldMaster can succeed.
const OldMasterPoll = time.Second
