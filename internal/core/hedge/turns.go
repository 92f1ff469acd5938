package hedge

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// Turns runs one piece of work at a time, such as the lookups of a master. The work serves those who wait behind it
// too, so it has overtime, and goes on if its own caller leaves.
type Turns struct {
	ctx   context.Context
	group *sync.WaitGroup
	turn  chan struct{}
	next  atomic.Pointer[delay] // the next time that the work is late
}

// delay is one report that the work is late.
type delay struct {
	happened chan struct{}
	err      error // valid once happened is closed
}

// NewTurns returns Turns whose work ends with ctx, and is counted by group.
func NewTurns(ctx context.Context, group *sync.WaitGroup) *Turns {
	t := &Turns{group: group, turn: make(chan struct{}, 1)}
	t.next.Store(&delay{happened: make(chan struct{})})
	t.ctx = WithOvertime(ctx, func(err error) {
		d := t.next.Swap(&delay{happened: make(chan struct{})})
		d.err = err
		close(d.happened)
	})
	return t
}

// InTurn waits for its turn, in the order of the calls, and returns the result of work. If work, or the work before it,
// is late, that counts as a late request of ctx. InTurn returns diag.ErrClosed if ctx or the context of t ends.
func InTurn[T any](ctx context.Context, t *Turns, work func(context.Context) (T, error)) (value T, err error) {
	if ctx.Err() != nil || t.ctx.Err() != nil {
		return value, diag.ErrClosed
	}
	done := make(chan outcome[T], 1)
	left := make(chan struct{})
	late := t.next.Load()
	defer close(left)
	t.group.Go(func() { // it keeps the place in the line while the caller reports delays
		select {
		case t.turn <- struct{}{}:
			defer func() { <-t.turn }()
			value, err := work(t.ctx)
			done <- outcome[T]{value: value, err: err}
		case <-left:
		}
	})
	for {
		select {
		case o := <-done:
			return o.value, o.err
		case <-late.happened:
			err = late.err
			late = t.next.Load()
			if !ReportLate(ctx, err) {
				return value, err
			}
		case <-ctx.Done():
			return value, diag.ErrClosed
		case <-t.ctx.Done():
			return value, diag.ErrClosed
		}
	}
}
