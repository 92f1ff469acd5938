package chaos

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

// errLeft is a candidate that left although nobody wanted it to.
var errLeft = errors.New("a candidate has left its election")

// campaign is a candidature, until it resigns by itself. An error is one that no fault
// explains.
func (w *worker) campaign(ctx context.Context) error {
	o := judge.Op{Client: w.name, Kind: judge.Acquire, Name: lockName(rand.IntN(w.o.Names))}
	beginAcquire := func() {
		o.Outcome = ""
		o.Token = ""
		o.Until = 0
		o.Fence = 0
		o.Start = w.clock.now()
		w.rec.begin(o)
	}
	var unexplained error // a term that ended without saying why
	resigned := false
	e := election.New(w.locker, o.Name)
	beginAcquire()
	err := e.Run(ctx, func(ctx context.Context, _ election.Term) error {
		lease, _ := redlock.FromContext(ctx)
		o.End = w.clock.now()
		h := w.recordGrant(&o, lease)
		w.lead(ctx, h)
		end := w.beginRelease(h) // Run releases it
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
		beginAcquire()
		return context.Cause(ctx)
	})
	if !resigned {
		o.End = w.clock.now()
		o.Outcome = judge.Failed
		w.rec.done(o)
		if ctx.Err() == nil {
			return fmt.Errorf("%w: %w", errLeft, err)
		}
	}
	return unexplained
}

// lead holds for a term: mostly a few TTLs, so that it is faults which end terms.
func (w *worker) lead(ctx context.Context, h *holding) {
	ctx, cancel := context.WithTimeout(ctx, w.o.validity()/4+time.Duration(rand.Int64N(int64(4*w.o.validity()))))
	defer cancel()
	for ctx.Err() == nil && h.lease.Err() == nil {
		w.hold(ctx, h)
	}
}
