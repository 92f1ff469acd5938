package diag

import (
	"fmt"
	"time"
)

// Quarantined is the error of a node that does not vote because it is in quarantine.
type Quarantined struct {
	Left     time.Duration // the remaining quarantine
	Why      string
	Do       string // the next step, if there is another than to wait
	Evicted  bool   // the cause is an eviction, which a full cache repeats before the quarantine ends
	Unsealed error  // why the new seal, which starts the quarantine, could not be written
}

func (e *Quarantined) Error() string {
	text := fmt.Sprintf("quarantined for another %v: %s", e.Left.Round(time.Millisecond), e.Why)
	if e.Unsealed != nil {
		text += fmt.Sprintf("; the quarantine begins with its new seal, which could not be written: %v", e.Unsealed)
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
