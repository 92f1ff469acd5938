// Package election implements leader election on a distributed lock: one of several processes leads, and another takes
// over when it fails or resigns.
//
//	e := election.New(locker, "scheduler")
//	err := e.Run(ctx, func(ctx context.Context, term election.Term) error {
//		return schedule(ctx, term.Fence) // until ctx is cancelled
//	})
//
// The leader holds a lock, so it has the lock's guarantee: its context is cancelled before another process can lead. A
// paused leader may still wake up later and write. To prevent that, send the term's fencing token with every read and
// write, and let the resource reject lower ones (package fence).
//
// If the leader crashes, hangs or is cut off, another candidate takes over within the TTL plus 2 seconds, provided that
// a quorum of the nodes votes. Without a quorum nobody leads, and nodes that lost their data vote again only after their
// quarantine.
package election

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
)

// Election campaigns for leadership and reports the current leader. Create it with [New]. It is safe for concurrent use,
// and each concurrent call of Run is a separate candidate.
type Election struct {
	l      *redlock.Locker
	name   string
	opts   []redlock.LockOption
	notify func(error)
	waits  func()
}

// New returns the election with the given name. It does not contact the nodes. If the name or an option is invalid,
// every later call returns a *[redlock.ConfigError].
//
// The options are those of a lock. These three matter most:
//
//   - [redlock.WithLabel] describes this process in [Election.Leader]
//   - [redlock.WithTTL] sets how soon another candidate takes over after a crash
//   - [redlock.WithMaxHold] limits the length of a term
//
// Every term has a fencing token. [redlock.WithWait] and [redlock.WithHolderWait] have no effect, since Run's context limits
// the wait. [redlock.WithReentry] does not let a leader campaign in its own election. Every candidate has
// [redlock.WithStandby], so its wait raises no alert.
func New(l *redlock.Locker, name string, opts ...redlock.LockOption) *Election {
	return &Election{
		l: l, name: name,
		opts: append(slices.Clone(opts), redlock.WithFencing(), redlock.WithWait(redlock.Forever), redlock.WithStandby()),
	}
}

// Term is a period in which one process leads.
type Term struct {
	// Name is the name of the election.
	Name string
	// Fence is the term's fencing token, which is higher than that of every earlier term. Send it with the leader's reads and writes.
	Fence redlock.Fence
}

// ErrDone is returned by lead when its work is finished, so that this candidate need not lead again. Run then returns
// nil, or a *[redlock.LostError] if the lock had been lost by then.
var ErrDone = errors.New("election: done")

// ErrYield is returned by lead to let another candidate lead: Run resigns, and campaigns again behind those that are
// waiting. [redlock.Lease.Wanted] tells a leader that another candidate has asked for the lock. Give a preferred
// candidate the options [redlock.WithAsking] and [redlock.WithFair].
var ErrYield = errors.New("election: stood down")

// Notify sets a function for the errors that Run survives. f gets a *[redlock.LostError] when a term is lost and Run
// campaigns again. It also gets, about once a second, any error that prevents campaigning: a deployment that has become
// misconfigured ([redlock.ErrConfig]), or a full queue ([redlock.ErrQueueFull]).
//
// Call Notify before Run. Concurrent calls of Run may call f concurrently.
func (e *Election) Notify(f func(err error)) { e.notify = f }

// WhenWaiting returns a copy of e whose Run calls f if this process does not win the first round, because another
// process leads or too few nodes vote. Until Run has called f or lead, it is unknown whether this process leads.
func (e *Election) WhenWaiting(f func()) *Election {
	with := *e
	with.waits = f
	return &with
}

// Run campaigns until this process leads, and then calls lead. The context of lead is cancelled, with a cause, when the
// term ends or ctx is done, and carries the lease ([redlock.FromContext]). When lead returns or panics, Run resigns, so
// that another process can lead at once. A panic then continues.
//
// The result of lead decides whether Run campaigns again:
//
//   - The lock was lost, and lead returns nil or an error caused by the loss: Run campaigns again. Such errors are the
//     context's error or cause, [redlock.ErrLost] or [redlock.ErrNoQuorum] from a lock inside lead, and the error of a
//     command that [os/exec.CommandContext] killed.
//   - The lock was lost, and lead returns any other error: Run returns that error, joined with the *[redlock.LostError].
//     To campaign again, return the context's cause instead.
//   - lead returns before its context is cancelled: Run returns the same result. As an exception, Run campaigns again if
//     a lock inside lead was lost first, and the term's own lease cannot be renewed either.
//   - lead returns [ErrDone]: Run returns.
//   - lead returns [ErrYield]: Run campaigns again, behind the candidates that are waiting.
//
// Run also returns when ctx is done (with the result of lead, if it was leading), when the Locker is closed or shut down
// ([redlock.ErrClosed]), for invalid arguments, and if the deployment is misconfigured at the start
// ([redlock.ErrConfig]). If the deployment becomes misconfigured later, Run waits until it is fixed. It campaigns through
// any outage, so [redlock.WithQuorumWait] has no effect on it.
func (e *Election) Run(ctx context.Context, lead func(ctx context.Context, term Term) error) error {
	if lead == nil {
		return &redlock.ConfigError{What: "lead", Value: "nil", Rule: "must be the function to run while leading"}
	}
	if ctx.Value(leading{e.l, e.name}) != nil {
		return &redlock.ConfigError{What: "name", Value: strconv.Quote(e.name), Rule: "already has a leader in this context, and a second one would share its fencing token; campaign with a separate context"}
	}

	// The lease must not wait for a quorum, since Run has to see an outage. The candidate must, or it would lose its place.
	noQuorumWait := redlock.WithQuorumWait(0).(interface{ Campaign() redlock.LockOption })
	campaign := append(slices.Clone(e.opts), noQuorumWait.Campaign())

	// The first round does not wait, so that a misconfiguration is reported at once.
	opts := append(slices.Clone(campaign), redlock.WithWait(0))

	for {
		t := term{e: e}
		err := e.l.Do(ctx, e.name, func(ctx context.Context) error { return t.run(ctx, lead) }, opts...)
		first := len(opts) > len(campaign) // only the first round has WithWait(0)

		switch {
		case t.led && errors.Is(t.err, ErrDone):
			var lost *redlock.LostError
			if errors.As(err, &lost) {
				return lost
			}
			return nil
		case t.led && errors.Is(t.err, ErrYield): // if ctx is done, the next round reports that
		case ctx.Err() != nil:
			return err
		case t.led && t.shutDown && t.onlyStopped():
			return redlock.ErrShutdown
		case t.led && t.outage:
			e.tell(t.err)
		case t.led && !t.onlyLost():
			return err
		case t.led:
			e.tell(t.lost)
		case first && isVerdict(err): // held or no quorum: worth waiting for
			if e.waits != nil {
				e.waits()
			}
		case !first && isVerdict(err), !first && ofDeployment(err): // a full queue, or nodes that have become misconfigured
			e.tell(err)
			if !pause(ctx) {
				return ctx.Err()
			}
		default:
			return err
		}

		opts = campaign
	}
}

func (e *Election) tell(err error) {
	if e.notify != nil {
		e.notify(err)
	}
}

func isVerdict(err error) bool {
	return errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
}

// ofDeployment reports whether err is a misconfiguration of the nodes, which an operator can fix. An invalid argument is
// an unwrapped ConfigError, and never goes away.
func ofDeployment(err error) bool {
	_, argument := err.(*redlock.ConfigError) //nolint:errorlint // one that is wrapped is a node's
	return errors.Is(err, redlock.ErrConfig) && !argument
}

// leading marks the context of a leader.
type leading struct {
	l    *redlock.Locker
	name string
}

// term records how one term went.
type term struct {
	e    *Election
	led  bool
	err  error              // lead's
	lost *redlock.LostError // of the term's own lease, if lead could know of it

	shutDown bool // the Locker's Shutdown has asked lead to stop
	outage   bool // lead returned the loss of an inner lock, and the term's lease cannot be renewed either
}

func (t *term) run(ctx context.Context, lead func(context.Context, Term) error) error {
	lease, _ := redlock.FromContext(ctx)
	t.led = true
	t.err = lead(context.WithValue(ctx, leading{t.e.l, t.e.name}, true), Term{Name: t.e.name, Fence: lease.Fence()})

	switch {
	case ctx.Err() != nil:
		_ = errors.As(lease.Err(), &t.lost) // nil unless the lease was lost
		t.shutDown = errors.Is(context.Cause(ctx), redlock.ErrShutdown)
	case errors.Is(t.err, redlock.ErrLost) || errors.Is(t.err, redlock.ErrNoQuorum):
		// Leases are renewed at different moments, so an inner one may be lost first. 10 ms is the
		// shortest TTL that Extend accepts, not a deadline.
		t.outage = lease.Extend(ctx, max(time.Until(lease.Until()), 10*time.Millisecond)) != nil
	}
	return t.err
}

// onlyLost reports whether the term's lease was lost, and lead returned no unrelated error.
func (t *term) onlyLost() bool { return t.lost != nil && t.onlyStopped() }

// onlyStopped reports whether lead returned nil, or an error caused by the cancellation of its context.
func (t *term) onlyStopped() bool {
	var child *exec.ExitError
	if errors.As(t.err, &child) && !child.Exited() { // a signal killed it, as exec.CommandContext does
		return true
	}

	ofLock := errors.Is(t.err, redlock.ErrLost) || errors.Is(t.err, redlock.ErrNoQuorum)
	return t.err == nil || errors.Is(t.err, context.Canceled) || ofLock
}

// Leader describes the current leader, according to a majority of the nodes.
type Leader struct {
	// Known reports whether the answers show who leads, or that nobody does. It is false if no majority of the nodes
	// answered, and if a leader may have the rest of its majority on the silent ones ([redlock.Status.InDoubt]).
	Known bool
	// ID identifies the term, and is "" when nobody leads. It is [fence.Lease] of the lease's token. Consecutive terms within
	// one process may have the same ID.
	ID string
	// Label is the leader's [redlock.WithLabel].
	Label string
	// TTL is the time until the leader's lock expires on the nodes, unless it is renewed.
	TTL time.Duration
}

// Leader returns the current leader. The result may already be out of date, so use it for display and routing, never for
// mutual exclusion. The errors are those of [redlock.Locker.Inspect].
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	s, err := e.l.Inspect(ctx, e.name)
	if err != nil {
		return Leader{}, err
	}

	out := Leader{Known: s.Known}
	if s.Held {
		out.ID = fence.Lease(s.Token)
		out.Label = s.Label
		out.TTL = s.TTL
	}
	return out, nil
}

// watchEach is how often Watch asks, on average: often enough for people and routing,
// and one command a second for each node and watcher. The pause begins after the last answer, so it
// bounds no round trip.
const watchEach = time.Second

// Watch yields the current leader, and then every change. It polls about once a second, so it may miss a shorter term.
// The sequence ends without an error when ctx is done, or after yielding an error of [Election.Leader].
func (e *Election) Watch(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last Leader
		for first := true; ; first = false {
			now, err := e.Leader(ctx)
			if ctx.Err() != nil { // first, so that the end of ctx is not yielded as an error
				return
			}
			if err != nil {
				yield(Leader{}, err)
				return
			}

			// The TTL changes with every poll, so it is not compared.
			if first || now.Known != last.Known || now.ID != last.ID {
				if !yield(now, nil) {
					return
				}
			}

			last = now
			if !pause(ctx) {
				return
			}
		}
	}
}

// pause waits for about a second, spread so that callers do not ask in step. It reports
// false when ctx has ended.
func pause(ctx context.Context) bool {
	t := time.NewTimer(watchEach/2 + rand.N(watchEach))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
