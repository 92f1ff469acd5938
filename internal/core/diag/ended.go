package diag

import (
	"errors"
	"fmt"
)

// Ended is a verdict that the end of the caller's context turned into a
// result: both match (promise P3).
type Ended struct {
	Ctx     error // ctx.Err() or its cause
	Cause   error
	Verdict error // the last round's, nil when none was finished
}

func (e *Ended) Error() string {
	if e.Verdict == nil {
		return "redlock: " + e.Ctx.Error()
	}
	return fmt.Sprintf("redlock: gave up waiting: %v; last try: %v", e.Ctx, e.Verdict)
}

func (e *Ended) Unwrap() []error {
	errs := []error{e.Ctx}
	if e.Cause != nil && !errors.Is(e.Ctx, e.Cause) {
		errs = append(errs, e.Cause)
	}
	if e.Verdict != nil {
		errs = append(errs, e.Verdict)
	}
	return errs
}
