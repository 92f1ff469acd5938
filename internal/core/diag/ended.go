package diag

import (
	"errors"
	"fmt"
)

// Ended is the error of a call whose context ended. It wraps both the context's error and the verdict, which says why
// the last attempt failed. So errors.Is matches either, such as a deadline and a held lock (promise P3).
type Ended struct {
	Ctx     error // ctx.Err()
	Cause   error // context.Cause(ctx)
	Verdict error // the verdict of the last round; nil if no round finished
}

func (e *Ended) Error() string {
	if e.Verdict == nil {
		return "redlock: " + e.Ctx.Error()
	}
	return fmt.Sprintf("redlock: gave up waiting: %v; last try: %v", e.Ctx, e.Verdict)
}

func (e *Ended) Unwrap() []error {
	errs := []error{e.Ctx}
	// A context without a cause of its own returns its error as the cause.
	if e.Cause != nil && !errors.Is(e.Ctx, e.Cause) {
		errs = append(errs, e.Cause)
	}
	if e.Verdict != nil {
		errs = append(errs, e.Verdict)
	}
	return errs
}
