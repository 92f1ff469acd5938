package diag

import (
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// Quarantined is the error of a node that does not vote because it is in quarantine.
type Quarantined struct {
	Left     time.Duration // the remaining quarantine
	Why      string
	Do       string // the next step, if there is another than to wait
	Evicted  bool   // the cause is an eviction, which a full cache repeats before the quarantine ends
	LooksNew bool   // no node shows earlier use, and nothing keeps the quarantine from ending
	Unsealed error  // why the new seal, which starts the quarantine, could not be written
}

func (e *Quarantined) Error() string { return e.Between(e.Left, e.Left) }

// Between returns the text of e for several nodes, whose quarantines last from shortest to longest.
func (e *Quarantined) Between(shortest, longest time.Duration) string {
	left := shortest.Round(time.Millisecond).String()
	if upTo := longest.Round(time.Millisecond).String(); upTo != left {
		left += " to " + upTo
	}

	text := fmt.Sprintf("quarantined for another %s: %s", left, e.Why)
	if e.Unsealed != nil {
		// The quarantine has not begun, so waiting for its end would not help. Only 1 ms is left of one that has passed.
		text = fmt.Sprintf("its new seal could not be written: %v; it needs one because %s", e.Unsealed, e.Why)
		if longest > time.Millisecond {
			text += "; with that seal it is quarantined for " + left
		}
	}
	if e.Do != "" {
		text += "; " + e.Do
	}
	return text
}

// Is reports whether target is ErrQuarantined.
func (e *Quarantined) Is(target error) bool { return target == ErrQuarantined }

// Unwrap returns the error that prevented writing the seal, if any.
func (e *Quarantined) Unwrap() error { return e.Unsealed }

// LooksNew reports whether err is that of a node whose quarantine [Quarantined.LooksNew].
func LooksNew(err error) bool {
	q, ok := errtype.As[*Quarantined](err)
	return ok && q.LooksNew
}

// OnlyNeedsTime reports whether err is that of a node whose quarantine has begun, and ends without anybody's help.
func OnlyNeedsTime(err error) bool {
	q, ok := errtype.As[*Quarantined](err)
	if !ok {
		return false
	}
	return q.Do == "" && !q.Evicted && q.Unsealed == nil
}
