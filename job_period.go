package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file lets a job's start wait for the end of the last period, if it has come slightly early. Package marker
// decides which starts those are.

// outwaitPeriod waits while err is the refusal of an early start, and the call may wait that long. It returns nil if
// the call is to try for the lock, and otherwise the error that ends the call.
func (r *request) outwaitPeriod(ctx context.Context, err error) error {
	for {
		done, ok := errtype.As[*DoneError](err)
		if !ok || !done.refusal.IsEarly {
			return err
		}
		end := time.Now().Add(done.RetryAfter)
		if !r.mayWaitUntil(ctx, end) {
			return err
		}

		r.job.NoteWait(&done.refusal)
		if err := r.pauseUntil(ctx, nil, end); err != nil {
			return err
		}
		r.limits.holder.advance(end) // the pause was no wait for a quorum

		// Other hosts have waited for the same moment, and one of them may have run the job by now.
		err = r.checkRecords(ctx)
	}
}

// mayWaitUntil reports whether the call's context, and its wait for a holder or for a quorum, last until end.
func (r *request) mayWaitUntil(ctx context.Context, end time.Time) bool {
	left := time.Until(end)
	isScheduled := r.opts.scheduled != nil
	switch {
	case endsSoon(ctx, left):
		return false
	case isScheduled && left < marker.Tolerance: // the integrations have no wait of their own that would cover this
		return true
	case r.noWait && !isScheduled:
		return false
	}
	return r.limits.waitLeft(end) > 0 || r.limits.quorumEnd().After(end)
}
