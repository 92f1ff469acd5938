package diag

import (
	"fmt"
	"time"
)

// Quarantined is a node in quarantine, with the time it still abstains.
type Quarantined struct {
	Left     time.Duration
	Why      string
	Evicted  bool  // the cause is an eviction, which a full cache repeats before the quarantine ends
	Unsealed error // why its seal could not be written, from which the time counts
}

func (e *Quarantined) Error() string {
	text := fmt.Sprintf("quarantined for another %v: %s", e.Left.Round(time.Millisecond), e.Why)
	if e.Unsealed != nil {
		text += fmt.Sprintf("; the quarantine begins with its new seal, which could not be written: %v", e.Unsealed)
	}
	return text
}

// Is reports whether target is ErrQuarantined.
func (e *Quarantined) Is(target error) bool { return target == ErrQuarantined }

// Unwrap gives what the server said to the seal.
func (e *Quarantined) Unwrap() error { return e.Unsealed }
