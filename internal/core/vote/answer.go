package vote

import (
	"errors"
	"time"
)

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
