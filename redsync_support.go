package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements the locks of package redsync, the drop-in replacement for go-redsync. The program may choose
// their value (the token), so another process can extend or unlock them. Their validity may exceed the max TTL, and a
// wait for them is limited by a number of tries, not by a time.

// ByValue returns the option with terms added. Package redsync finds this method by a type assertion. The type of terms
// is internal, so no other program can use an option to give up the protection of the quarantine.
func (f lockOption) ByValue(terms *token.ByValue) LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		s.byValue = terms

		// An acquire with a label would treat an existing key with the same value as its own.
		if terms.Value != "" { //mutant:LabelledValue false
			s.label = ""
		}

		// Adopting existing keys is not a new grant of the lock, so the options of a grant do not apply.
		if terms.Adopts {
			s.fencing = false
			s.crashPause = 0
			s.jobOptions = jobOptions{}
		}
	})
}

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

// adopt makes a lease from existing keys that have the call's value, with one round of extends.
func (r *request) adopt(ctx context.Context) (*Lease, error) {
	l := r.l
	l.prepareNodes(ctx)

	a := r.newAttempt(nil)
	if err := a.adopt(ctx); err != nil {
		return nil, err
	}
	return l.newLease(ctx, a.asDriver()), nil
}
