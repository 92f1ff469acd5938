package redlock

import (
	"errors"
	"time"
)

// This file limits the wait for a lock of package redsync by a number of tries, not by a time.

// countsTries reports whether the call's deadline is only the time of its next try.
func (r *request) countsTries() bool { return r.opts.byValue != nil && r.opts.byValue.SkipTry != nil }

// verdictPoll is how often a call that counts tries checks whether the attempt of a caller ahead of it has failed.
const verdictPoll = 10 * time.Millisecond

// prolongWait moves the deadline of a call that counts tries, so that it keeps its place in the queue from one try to the
// next. It reports whether the wait goes on.
func (r *request) prolongWait(verdict error) bool {
	// The line may still show a failure that the call has already counted as a try. The call then waits for the attempt
	// of the caller ahead of it, for as long as an attempt of its own could take.
	isCounted := errors.Is(r.opts.byValue.Unanswered, verdict)
	awaitsNext := isCounted && time.Since(r.limits.waitEnd) < r.l.settings.nodeTimeout

	switch {
	case verdict == nil, awaitsNext:
		return r.limits.postponeCheck(time.Now().Add(verdictPoll))
	case errors.Is(verdict, ErrHeld):
		return r.limits.postponeCheck(r.opts.byValue.SkipTry())
	}
	return false
}
