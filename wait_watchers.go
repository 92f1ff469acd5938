package redlock

import (
	"context"
	"sync"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file runs the goroutines that accompany a wait: one asks the holders to release, and one notices that the call's
// job has run elsewhere.

// needsWatchers reports whether the call, while it waits, asks the holders to release (WithAsking), or has to notice
// that its job has run elsewhere.
func (r *request) needsWatchers() bool { return r.opts.asking || r.job != nil }

// waitWithWatchers runs waitForLock alongside the goroutines that ask the holders and watch the job's run record.
func (r *request) waitWithWatchers(ctx context.Context) (lease *Lease, err error) {
	waits, stop := context.WithCancelCause(ctx)
	var watchers sync.WaitGroup
	var asked map[string]string // by lock name: the token of the last holder that was asked to release

	if r.opts.asking {
		r.joined = make(chan struct{}, 1)
		names := r.namesToAsk(ctx)
		watchers.Go(func() { asked = r.askHolders(waits, names) })
	}

	if r.job != nil {
		watchers.Go(func() {
			if refusal := r.job.Await(waits); refusal != nil {
				stop(r.doneError(refusal))
			}
		})
	}

	// The cleanup is deferred, since the caller's Backoff may panic.
	defer func() {
		stop(nil)
		watchers.Wait()
		r.withdrawRequests(ctx, lease, asked)
	}()

	lease, err = r.waitForLock(waits)
	if _, ended := errtype.As[*diag.Ended](err); ended && ctx.Err() == nil {
		err = context.Cause(waits) // the job's watcher has ended the wait, with a DoneError
	}
	return lease, err
}
