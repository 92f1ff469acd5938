package redlock

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements the locks of package redsync, the drop-in replacement for go-redsync. The program may choose
// their value (the token), so another process can extend or unlock them. Their validity may exceed the max TTL, and a
// wait for them is limited by a number of tries, not by a time (redsync_tries.go).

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

// adopt makes a lease from existing keys that have the call's value, with one round of extends.
func (r *request) adopt(ctx context.Context) (*Lease, error) {
	l := r.l
	l.prepareNodes(ctx)

	plan := r.planAttempt(nil)
	a := l.newAttempt(&plan, r.leaseSettings())
	if err := a.adopt(ctx); err != nil {
		return nil, err
	}
	return l.newLease(ctx, a.asDriver()), nil
}
