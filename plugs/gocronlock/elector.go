package gocronlock

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
)

// ErrNotLeader says why a job does not run here: another host leads, or none yet.
var ErrNotLeader = errors.New("gocronlock: another replica leads")

// Elector lets one host run all jobs: give it to [gocron.WithDistributedElector]. It is made by
// [Stand] and safe for concurrent use.
type Elector struct {
	resign context.CancelFunc
	known  chan struct{} // closed when the first round of the election is over
	done   chan struct{}
	err    error // why it stands no more, when done is closed

	mu   sync.Mutex
	term context.Context //nolint:containedctx // it ends with the term, and is nil without one
	jobs sync.WaitGroup  // the contexts of the term that are not cancelled yet
}

// Stand makes this host a candidate, until ctx ends or Close is called. What you gave to e.Notify
// is told why terms end.
//
// If the term is lost, a job that is still at work may overlap with its next run on another host.
// [Elector.Context] tells the job to stop. To keep the next run out meanwhile, call [redlock.Locker.Do]
// inside the task, or let the resource check a fencing token. A [Locker] does not help: gocron asks
// none when it has an Elector.
func Stand(ctx context.Context, e *election.Election) *Elector {
	ctx, resign := context.WithCancel(ctx)
	el := &Elector{resign: resign, known: make(chan struct{}), done: make(chan struct{})}
	know := sync.OnceFunc(func() { close(el.known) })
	go func() {
		defer know()
		defer close(el.done)
		el.err = e.WhenWaiting(know).Run(ctx, func(ctx context.Context, _ election.Term) error {
			el.setTerm(ctx)
			know()
			<-ctx.Done()
			el.setTerm(nil) //nolint:staticcheck // nil is no term
			el.jobs.Wait()
			return context.Cause(ctx)
		})
		switch {
		case ctx.Err() != nil:
			el.err = nil // it was asked to go
		case !errors.Is(el.err, redlock.ErrClosed): // which the program has asked for, too
			slog.Error("redlock: this replica does not stand for leader any more, and runs no scheduled jobs", "error", el.err)
		}
	}()
	return el
}

func (el *Elector) setTerm(term context.Context) {
	el.mu.Lock()
	defer el.mu.Unlock()
	el.term = term
}

// currentLease returns the lease of the term, and nil without one.
func (el *Elector) currentLease() (lease *redlock.Lease) {
	el.mu.Lock()
	defer el.mu.Unlock()
	if el.term != nil {
		lease, _ = redlock.FromContext(el.term)
	}
	return lease
}

// Context gives a job a context that ends with ctx or with the term: by a loss, a Shutdown or a resignation. Call it in
// the job, and cancel it at the end: the host does not resign before, so no successor begins beside the job. If this
// host does not lead, the context has ended already. [redlock.FromContext] finds the lease of the term in it.
func (el *Elector) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	el.mu.Lock()
	defer el.mu.Unlock()
	ctx, cancel := endWith(ctx, el.term)
	if el.term == nil {
		return ctx, cancel
	}
	el.jobs.Add(1)
	return ctx, sync.OnceFunc(func() {
		cancel()
		el.jobs.Done()
	})
}

// IsLeader tells gocron whether this host leads. It is nil on the host that leads. Just after [Stand] it waits for the
// first round of the election, or until ctx ends, so that a job that starts at once is not skipped.
func (el *Elector) IsLeader(ctx context.Context) error {
	select {
	case <-el.known:
	case <-ctx.Done():
	}
	if lease := el.currentLease(); lease != nil {
		return lease.Err()
	}
	select {
	case <-el.done:
		return errors.Join(ErrNotLeader, el.err)
	default:
		return ErrNotLeader
	}
}

// Close resigns, so that another host leads at once. Shut the scheduler down first: its jobs must
// have ended. The error says why this host had stopped standing before, as for a deployment that
// is [redlock.ErrConfig].
func (el *Elector) Close() error {
	el.resign()
	<-el.done
	return el.err
}
