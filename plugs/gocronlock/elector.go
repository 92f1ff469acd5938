package gocronlock

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
)

// ErrNotLeader reports that a job does not run on this host, because another host leads or no leader is elected yet.
var ErrNotLeader = errors.New("gocronlock: another replica leads")

// Elector makes the elected leader run all jobs. Create it with [Stand], and pass it to
// [gocron.WithDistributedElector]. It is safe for concurrent use.
type Elector struct {
	resign context.CancelFunc
	known  chan struct{} // closed when the first round of the election is over
	done   chan struct{}
	err    error // why the campaign ended; valid once done is closed

	mu   sync.Mutex
	term context.Context //nolint:containedctx // it ends with the term, and is nil without one
	jobs sync.WaitGroup  // the contexts of the term that are not cancelled yet
}

// Stand starts a campaign for this host, which lasts until ctx is done or Close is called. The function given to
// e.Notify learns why terms end.
//
// If the leader loses its lock, a running job may overlap with its next run on another host. [Elector.Context] tells
// the job to stop. To exclude the next run meanwhile, call [redlock.Locker.Do] inside the task, or let the resource
// check a fencing token. A [Locker] does not help: with an Elector gocron calls none, not even that of
// [gocron.WithDistributedJobLocker].
func Stand(ctx context.Context, e *election.Election) *Elector {
	ctx, resign := context.WithCancel(ctx)
	el := &Elector{resign: resign, known: make(chan struct{}), done: make(chan struct{})}
	know := sync.OnceFunc(func() { close(el.known) })

	go func() {
		defer know() // after done, so that IsLeader returns the error of a campaign that had no first round
		defer close(el.done)

		el.err = e.WhenWaiting(know).Run(ctx, func(ctx context.Context, _ election.Term) error {
			el.setTerm(ctx)
			know()
			<-ctx.Done()

			// Returning resigns, so the jobs end first, or the successor's runs would overlap with them. Without a term,
			// Context adds no further job.
			el.setTerm(nil) //nolint:staticcheck // nil is no term
			el.jobs.Wait()
			return context.Cause(ctx)
		})

		switch {
		case ctx.Err() != nil:
			el.err = nil // the program ended the campaign
		case !errors.Is(el.err, redlock.ErrClosed): // closing the Locker is deliberate, too
			slog.Error("redlock: this replica has stopped campaigning for leader, and runs no scheduled jobs", "error", el.err)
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

// Context returns a context that is cancelled with ctx or when the term ends, by a loss, a Shutdown or a resignation.
// Call it in the job, and cancel it when the job ends: the host does not resign until then, so no successor overlaps
// with the job. If this host does not lead, the context is already cancelled. [redlock.FromContext] returns the term's
// lease from it.
func (el *Elector) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	el.mu.Lock()
	defer el.mu.Unlock()

	ctx, cancel := endWith(ctx, el.term)
	if el.term == nil {
		return ctx, cancel
	}

	// A CancelFunc may be called twice, and a second Done would count for another job, or panic.
	el.jobs.Add(1)
	return ctx, sync.OnceFunc(func() {
		cancel()
		el.jobs.Done()
	})
}

// IsLeader implements [gocron.Elector]. It returns nil if this host leads. Right after [Stand] it waits for the first
// round of the election, or until ctx is done, so that a job that starts immediately is not skipped.
func (el *Elector) IsLeader(ctx context.Context) error {
	select {
	case <-el.known:
	case <-ctx.Done():
	}

	if lease := el.currentLease(); lease != nil {
		return lease.Err() // the lease may be lost before the term is cleared
	}

	select {
	case <-el.done:
		return errors.Join(ErrNotLeader, el.err)
	default:
		return ErrNotLeader
	}
}

// Close resigns, so that another host can lead at once. Shut the scheduler down first, so that its jobs have ended.
// If the campaign had already failed, for example with [redlock.ErrConfig], Close returns that error.
func (el *Elector) Close() error {
	el.resign()
	<-el.done
	return el.err
}
