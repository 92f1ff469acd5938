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
		// Closing the channel tells all waiting callers. The next delay is in place first, for them to wait on.
		d := t.next.Swap(&delay{happened: make(chan struct{})})
		d.err = err
		close(d.happened)
	})
	return t
}

// InTurn waits for its turn, in the order of the calls, and returns the result of work. If work, or the work before it,
// is late, that counts as a late request of ctx: without overtime, InTurn returns that error at once. InTurn returns
// diag.ErrClosed if ctx or the context of t ends.
func InTurn[T any](ctx context.Context, t *Turns, work func(context.Context) (T, error)) (value T, err error) {
	if ctx.Err() != nil || t.ctx.Err() != nil {
		return value, diag.ErrClosed
	}

	done := make(chan outcome[T], 1) // buffered, since the caller may have left
	left := make(chan struct{})
	late := t.next.Load()
	defer close(left)

	// A goroutine waits for the turn. The caller would lose its place in the channel's queue each time it reports a
	// delay.
	t.group.Go(func() {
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
