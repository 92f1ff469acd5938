package builtin

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file is the built-in client with [Spec.Elections]. Each term of a leader is recorded as a hold, so that the
// judge finds two leaders as it finds two holders.

// errLeft is the error of a candidate whose election ended although it neither resigned nor was stopped.
var errLeft = errors.New("a candidate has left its election")

// campaign takes part in one election until the worker resigns. It returns only errors that no fault explains.
func (w *worker) campaign(ctx context.Context) error {
	o := judge.Op{Client: w.name, Kind: judge.Acquire, Name: LockName(rand.IntN(w.o.Names))}
	beginAcquire := func() {
		o.Outcome = ""
		o.Token = ""
		o.Until = 0
		o.Fence = 0
		o.Start = w.clock.Now()
		w.rec.begin(o)
	}

	var unexplained error // the error of a term that ended without a known cause
	resigned := false
	e := election.New(w.locker, o.Name)
	beginAcquire()
	err := e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		lease, _ := redlock.FromContext(ctx)
		o.End = w.clock.Now()
		h := w.recordGrant(&o, lease)
		w.lead(ctx, h)

		// Run releases the lease after this function has returned, so the outcome of the release is not seen here.
		end := w.beginRelease(h)
		end.Outcome = judge.Unknown
		end.End = end.Start
		w.rec.done(end)

		if ctx.Err() == nil {
			resigned = true
			return election.ErrDone
		}
		if cause := context.Cause(ctx); !errors.Is(cause, redlock.ErrLost) && !errors.Is(cause, context.Canceled) {
			unexplained = fmt.Errorf("%w: a term ended with %w", errLeft, cause)
		}

		// Run campaigns again after a lost term.
		beginAcquire()
		return context.Cause(ctx)
	})

	// Without a resignation, the last acquire is still open in the history.
	if !resigned {
		o.End = w.clock.Now()
		o.Outcome = judge.Failed
		w.rec.done(o)
		if ctx.Err() == nil {
			return fmt.Errorf("%w: %w", errLeft, err)
		}
	}
	return unexplained
}

// lead holds the lease for a term. That mostly lasts a few TTLs, so that faults have the time to end it.
func (w *worker) lead(ctx context.Context, h *holding) {
	ctx, cancel := context.WithTimeout(ctx, w.o.validity()/4+time.Duration(rand.Int64N(int64(4*w.o.validity()))))
	defer cancel()
	for ctx.Err() == nil && h.lease.Err() == nil {
		w.hold(ctx, h)
	}
}
