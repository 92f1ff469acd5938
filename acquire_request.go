package redlock

import (
	"cmp"
	"context"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the state of a call that acquires a lock. Each exported method builds a request and runs its dispatch.

// request holds the state of one acquire call across all its attempts.
type request struct {
	l     *Locker
	kind  requestKind
	name  string
	outer *Lease // the lease on this lock that the context carries, or nil

	kindArguments
	callOptions
	admission
	attemptHistory
	waitState
	limits limits
}

// requestKind is what a call acquires. It is set before dispatch, and does not change. Reentry is no kind, because a
// nested call becomes an ordinary one if its outer lease ends.
type requestKind uint8

const (
	kindExclusive requestKind = iota // one lock, which may be a permit that a semaphore tries
	kindShared                       // one lock, as a reader
	kindMulti                        // all of several locks
	kindSemaphore                    // any one permit
	kindRedeem                       // the lock of a ticket
	kindAdopt                        // the keys that already have the call's value, for package redsync
)

// kindArguments are the arguments that only some kinds of request have.
type kindArguments struct {
	names  []string      // the locks of kindMulti, or the permits of kindSemaphore
	ticket *token.Ticket // the ticket of kindRedeem
	turn   *token.Turn   // for kindExclusive: the queue entry for which a semaphore's caller tries this permit, or nil
}

// callOptions are the settings of one call. They do not change once dispatch has begun.
type callOptions struct {
	opts         lockSettings
	usesDefaults bool // opts are the Locker's own, except for the wait
	noWait       bool // the call is a TryAcquire
}

// admission has the steps that admit the caller once the lock is won (acquire_admission.go).
type admission struct {
	job   *marker.Job   // nil without a period or tick
	crash *marker.Crash // nil without WithCrashPause
}

// attemptHistory is what a call has learned from its attempts so far (acquire_refusal.go).
type attemptHistory struct {
	attempts      int
	permitsTried  int        // by a semaphore, since the call last waited for a quorum
	unadmitted    int        // the tries that won the lock and were not admitted, since the call last waited for a quorum
	maybeRedeemed bool       // an attempt to redeem the ticket has lost its answers
	verdict       error      // the error of the last round
	blocker       string     // the first lock of a multi-lock that a quorum refused in the last round; "" if unknown
	failedIn      string     // the bucket of the copy that the last round did not get; "" for the own keys (acquire_places.go)
	lostToHolder  bool       // the last round lost to a holder, and not to a split vote
	obstacleGone  bool       // an obstacle has gone (a dead ticket's keys, or a quarantine), so a retry may win
	last          *attempt   // the last attempt of a call that does not wait
	split         *splitVote // nil unless a call that does not wait has backed off in a split vote
}

// waitState is where a call waits between its attempts (wait.go).
type waitState struct {
	waiter *waiter       // the call's place in its line; nil while it is not in one
	joined chan struct{} // signaled once the call is in the queue on the nodes; may be nil
	pauses int           // the number of calls to Backoff

	turns quorumWait // its turn among the calls that wait out an outage (wait_quorum.go)

	sampler clock.Alarm // see armSampler; stopped until the call has to wait
}

// newRequest returns a request with the Locker's default options.
func (l *Locker) newRequest(kind requestKind, name string) *request {
	return &request{
		l: l, kind: kind, name: name, callOptions: callOptions{opts: l.settings.lock},
		waitState: waitState{turns: l.newQuorumWait(l.stopping)},
	}
}

// applyOptions applies the options of a call and checks its arguments, before any I/O.
func (r *request) applyOptions(ctx context.Context, opts []LockOption) error {
	// The options decide which names are valid, but a bad name is reported first.
	badOption := r.opts.apply(opts, &r.l.settings)
	if err := cmp.Or(r.checkName(), badOption); err != nil {
		return err
	}

	// For a TryAcquire this also sets the wait to 0.
	if r.noWait || r.opts.wait == 0 {
		_ = r.l.fitOptions(callTry, &r.opts, &noOptions) // callTry rejects no option
	}

	r.outer = r.l.leaseIn(ctx, r.name)
	if err := r.checkSharedNesting(); err != nil {
		return err
	}
	if r.outer != nil && !r.opts.reentry {
		return &ConfigError{"name", strconv.Quote(r.name), "is held by the lease in this context, so acquiring it would wait for itself; " +
			"in the holder's goroutine, allow it (WithReentry) or use that lease (FromContext); " + otherGoroutineAdvice}
	}
	return nil
}

// otherGoroutineAdvice ends the errors of a call that would wait for itself. A goroutine that shared the lease instead
// would run beside the holder.
const otherGoroutineAdvice = "in another goroutine, wait your turn under context.Background(), and do not let the holder wait for that goroutine"

// lockNames returns the names of all locks that the call wants.
func (r *request) lockNames() []string {
	if r.names == nil {
		return []string{r.name}
	}
	return r.names
}

// leaseIn returns the lease on name that ctx carries, or nil. Acquiring name again would wait for that lease.
func (l *Locker) leaseIn(ctx context.Context, name string) *Lease {
	// Most contexts carry no lease. This check spares them the allocation of a heldKey.
	if _, under := FromContext(ctx); !under {
		return nil
	}
	le, _ := ctx.Value(heldKey{l, name}).(*Lease)
	return le
}

// nest returns a lease that is nested in r.outer. It returns nil, nil if r.outer has just ended; the call then proceeds
// as an ordinary acquire.
func (r *request) nest(ctx context.Context) (*Lease, error) {
	outer := r.outer
	opts := r.opts

	// The call's options are checked against those of the outer lease, which stay in force.
	maxHold, minHold, hasCrashMarker := outer.hold.limits()
	origin := lockSettings{leaseOptions: outer.hold.options().leaseOptions, holdOptions: holdOptions{maxHold, minHold}}
	if hasCrashMarker && origin.crashPause == 0 { // the crash marker came with a ticket
		origin.crashPause = opts.crashPause
	}

	// The last Release frees the lock, and may be that of the nested lease, so it inherits the wait for a quorum.
	if opts.given&optQuorumWait == 0 {
		opts.quorumWait = outer.hold.quorumWait
	}
	optionErr := r.l.fitOptions(callNested, &opts, &origin)

	le := &Lease{l: r.l, base: ctx, jobRun: outer.jobRun}
	le.hold.quorumWait = opts.quorumWait
	nested, err := le.hold.nestIn(&outer.hold, r.nestedReadLocks(), optionErr)
	if !nested {
		return nil, err
	}
	return le, nil
}
