// Package election lets one of many processes lead, and another one take over when it is gone.
//
//	e := election.New(locker, "scheduler")
//	err := e.Run(ctx, func(ctx context.Context, term election.Term) error {
//		return schedule(ctx, term.Fence) // until ctx ends
//	})
//
// A leader holds a lock, so it has the lock's guarantee: its context ends before another
// process can lead. A process that was paused may still wake up later and write. Where that
// matters, send the term's fence with every write, and let the resource refuse lower ones
// (package fence).
//
// If a leader crashes, hangs or is cut off, another candidate leads within the TTL and 2
// seconds, as long as a majority of the nodes votes. After the loss of a majority the nodes
// that forgot their locks abstain first, for max TTL·1.01 + 2 s.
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

// Election is one process's part in an election: it stands, and it tells who leads. It is made
// by [New] and safe for concurrent use. Several calls of Run are several candidates.
type Election struct {
	l      *redlock.Locker
	name   string
	opts   []redlock.LockOption
	notify func(error)
	waits  func()
}

// New makes an election of that name over l. It sends nothing. A bad name or option is the
// error of every call, as a *[redlock.ConfigError].
//
// The options are those of a lock. Three of them matter here:
//
//   - [redlock.WithLabel] is what [Election.Leader] shows of this process
//   - [redlock.WithTTL] is how soon another one takes over after a crash
//   - [redlock.WithMaxHold] ends each term after that time
//
// Every term has a fence. [redlock.WithWait] has no effect, since the context of Run bounds the
// wait, and [redlock.WithReentry] lets no leader stand in its own election.
func New(l *redlock.Locker, name string, opts ...redlock.LockOption) *Election {
	return &Election{
		l: l, name: name,
		opts: append(slices.Clone(opts), redlock.WithFencing(), redlock.WithWait(redlock.Forever)),
	}
}

// Term is the time for which one process leads.
type Term struct {
	// Name is the election's.
	Name string
	// Fence is higher than that of every term before. Send it to the resources that the
	// leader writes to.
	Fence redlock.Fence
}

// ErrDone is for lead to return when its work is done for good: nobody in this process has to lead
// again. Run then returns nil, or the *[redlock.LostError] of a term that was over by then.
var ErrDone = errors.New("election: done")

// ErrYield is for lead to return when another candidate is to lead: Run resigns, and stands again
// behind those who wait. [redlock.Lease.Wanted] tells a leader that somebody wants to lead. A
// candidate that is to lead whenever it can has the options [redlock.WithAsking] and
// [redlock.WithFair].
var ErrYield = errors.New("election: stood down")

// Notify has f told what Run does not return: why a term ended after which it stands again, and
// about once a second what keeps it from standing. The first is a *[redlock.LostError]. The second
// is a deployment that has become [redlock.ErrConfig], or a full queue ([redlock.ErrQueueFull]).
//
// Call it before Run. Several calls of Run may call f at once.
func (e *Election) Notify(f func(err error)) { e.notify = f }

// WhenWaiting returns a copy of e whose Run calls f if its first round does not make this process the leader, because
// another one leads or too few nodes vote. Until Run has called f or lead, it is not known whether this process leads.
func (e *Election) WhenWaiting(f func()) *Election {
	with := *e
	with.waits = f
	return &with
}

// Run waits until this process leads, and then runs lead. The context of lead ends when the term
// does, or with ctx, and has the cause. It carries the lease ([redlock.FromContext]). Run waits
// for lead to return and then resigns, so that another process leads at once. It does so on a
// panic, too, which it lets pass.
//
// How lead returns decides what comes next:
//
//   - After the term was lost, with nil or an error that comes of the loss: Run stands again. Such
//     errors are that of its context, or its cause, [redlock.ErrLost] and [redlock.ErrNoQuorum] of
//     a lock inside lead, and that of a command of [os/exec.CommandContext] that was killed.
//   - After the term was lost, with another error: Run ends, with that error joined with the
//     *[redlock.LostError]. To stand again, return the context's cause instead.
//   - Before its context has ended: Run ends, with nil or lead's error. But if a lock inside lead
//     was lost first, and the term cannot be prolonged either, Run stands again.
//   - With [ErrDone]: Run ends.
//   - With [ErrYield]: Run stands again, behind those who wait.
//
// Run also ends with ctx, when the Locker is closed or shut down ([redlock.ErrClosed]), for bad
// arguments, and if the deployment is [redlock.ErrConfig] when it begins. If the deployment becomes so later, Run
// waits until that is mended.
func (e *Election) Run(ctx context.Context, lead func(ctx context.Context, term Term) error) error {
	if lead == nil {
		return &redlock.ConfigError{What: "lead", Value: "nil", Rule: "must be the function to run while leading"}
	}
	if ctx.Value(leading{e.l, e.name}) != nil {
		return &redlock.ConfigError{What: "name", Value: strconv.Quote(e.name), Rule: "is led under this context, and a second leader would have the same number; stand under a context of its own"}
	}
	// The first round does not wait: it shows whether the deployment can be waited for.
	opts := append(slices.Clone(e.opts), redlock.WithWait(0))
	for {
		t := term{e: e}
		err := e.l.Do(ctx, e.name, func(ctx context.Context) error { return t.run(ctx, lead) }, opts...)
		first := len(opts) > len(e.opts)
		switch {
		case t.led && errors.Is(t.err, ErrDone):
			if lost, ok := errors.AsType[*redlock.LostError](err); ok {
				return lost
			}
			return nil
		case t.led && errors.Is(t.err, ErrYield): // where ctx has ended, the next round says so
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
		case first && isVerdict(err): // it can be waited for
			if e.waits != nil {
				e.waits()
			}
		case !first && (isVerdict(err) || ofDeployment(err)): // a full queue, or nodes that are set up badly now
			e.tell(err)
			if !pause(ctx) {
				return ctx.Err()
			}
		default:
			return err
		}
		opts = e.opts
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

// ofDeployment reports whether an error is one that the nodes' operators can mend. Bad
// arguments are a ConfigError themselves, and stay bad.
func ofDeployment(err error) bool {
	_, argument := err.(*redlock.ConfigError) //nolint:errorlint // one that is wrapped is a node's
	return errors.Is(err, redlock.ErrConfig) && !argument
}

// leading marks the context of a leader.
type leading struct {
	l    *redlock.Locker
	name string
}

// term is one time of leading, as it was.
type term struct {
	e    *Election
	led  bool
	err  error              // lead's
	lost *redlock.LostError // of the term's own lease, if lead could know of it

	shutDown bool // the Locker's Shutdown has asked lead to stop
	outage   bool // lead returned what an outage did to a lock inside it, and the term's lease is next
}

func (t *term) run(ctx context.Context, lead func(context.Context, Term) error) error {
	lease, _ := redlock.FromContext(ctx)
	t.led = true
	t.err = lead(context.WithValue(ctx, leading{t.e.l, t.e.name}, true), Term{Name: t.e.name, Fence: lease.Fence()})
	switch {
	case ctx.Err() != nil:
		t.lost, _ = errors.AsType[*redlock.LostError](lease.Err())
		t.shutDown = errors.Is(context.Cause(ctx), redlock.ErrShutdown)
	case errors.Is(t.err, redlock.ErrLost) || errors.Is(t.err, redlock.ErrNoQuorum):
		// Leases are renewed at moments of their own, so another one may be lost first. 10 ms is the
		// least TTL that Extend takes, and no deadline.
		t.outage = lease.Extend(ctx, max(time.Until(lease.Until()), 10*time.Millisecond)) != nil
	}
	return t.err
}

// onlyLost reports whether a term ended by the loss of its lease, and lead had nothing
// else to tell.
func (t *term) onlyLost() bool { return t.lost != nil && t.onlyStopped() }

// onlyStopped reports whether lead returned nothing but what the end of its context brings about.
func (t *term) onlyStopped() bool {
	if child, ok := errors.AsType[*exec.ExitError](t.err); ok && !child.Exited() {
		return true
	}
	return t.err == nil || errors.Is(t.err, context.Canceled) || errors.Is(t.err, redlock.ErrLost) || errors.Is(t.err, redlock.ErrNoQuorum)
}

// Leader says who leads, as a majority of the nodes shows it.
type Leader struct {
	// Known says whether a majority of the nodes answered.
	Known bool
	// ID tells terms apart, and is "" when nobody leads. It is [fence.Lease] of the lease's
	// token. Terms that follow each other inside one process may share it.
	ID string
	// Label is the text that the leader gave as WithLabel.
	Label string
	// TTL is how long the leader stays if it does not renew its lease.
	TTL time.Duration
}

// Leader asks the nodes who leads. Use it for people and for routing, and not to keep two processes
// apart: the answer may be old when it arrives. Its errors are those of [redlock.Locker.Inspect].
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	s, err := e.l.Inspect(ctx, e.name)
	if err != nil {
		return Leader{}, err
	}
	out := Leader{Known: s.Known}
	if s.Held {
		out.ID, out.Label, out.TTL = fence.Lease(s.Token), s.Label, s.TTL
	}
	return out, nil
}

// watchEach is how often Watch asks, on average: often enough for people and routing,
// and one command a second for each node and watcher. The pause begins after the last answer, so it
// bounds no round trip.
const watchEach = time.Second

// Watch yields who leads now, and then every change that it sees. It asks about once a second, so it may
// miss a leader of a shorter time. It ends with ctx, without an error. An error of
// [Election.Leader] is yielded and ends it.
func (e *Election) Watch(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last Leader
		for first := true; ; first = false {
			now, err := e.Leader(ctx)
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				yield(Leader{}, err)
				return
			}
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
