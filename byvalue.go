package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements the locks of package redsync, whose value the program may choose and whose validity may
// exceed the max TTL.

// ByValue returns the option with terms added. Package redsync finds this method by a type assertion. The type of terms
// is internal, so no other program can use an option to give up the protection of the quarantine.
func (f lockOption) ByValue(terms *token.ByValue) LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		s.byValue = terms
		if terms.Value != "" { //mutant:LabelledValue false
			s.label = "" // an acquire with a label would treat an existing key with the same value as its own
		}
		if terms.Adopts { // adopting is not a new grant of the lock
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
	// A failure that the call has counted is no new one. The attempt of a caller ahead gets as long as its own would.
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
