package hedge

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// keptAttempts is how many late attempts get their overtime. The first may use a connection that was dropped, and the
// second may be slow. Each further attempt is cancelled when the next begins.
const keptAttempts = 2

// The bounds of the time from the start of an attempt to that of the next. They limit a rate, and are no timeouts.
const (
	minPause = 50 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// Attempts describes work that may be tried several times at once.
type Attempts[T any] struct {
	Try     func(context.Context) (T, error) // must return soon after its context has ended
	Discard func(T)                          // disposes of a success that came second; may be nil
	Timeout time.Duration                    // the node timeout
	Group   *sync.WaitGroup                  // counts the attempts, which may outlast Do for a moment
}

func (a Attempts[T]) pause() time.Duration { return min(max(a.Timeout, minPause), maxPause) }

// outcome is the result of an attempt, or the news that it is late.
type outcome[T any] struct {
	attempt int
	value   T
	err     error
	late    bool
}

// Do makes an attempt, and further ones while that is late. It returns the first success, the failure of the first
// attempt, or diag.ErrClosed when ctx ends. Whenever the newest attempt is late or fails, Do calls [ReportLate] in the
// caller's goroutine.
func Do[T any](ctx context.Context, a Attempts[T]) (value T, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome[T])
	for newest := 0; ctx.Err() == nil; newest++ {
		stop := a.start(ctx, newest, outcomes)
		pause := time.After(a.pause())
		for stalled := false; !stalled || pause != nil; {
			select {
			case o := <-outcomes:
				if o.err == nil || o.attempt == 0 && !o.late {
					return o.value, o.err
				}
				if o.attempt == newest {
					stalled = true
					ReportLate(ctx, o.err)
				}
			case <-pause:
				pause = nil
			case <-ctx.Done():
				return value, diag.ErrClosed
			}
		}
		if newest >= keptAttempts {
			stop()
		}
	}
	return value, diag.ErrClosed
}

// start begins the attempt with the given number, and returns the function that cancels it.
func (a Attempts[T]) start(ctx context.Context, number int, outcomes chan<- outcome[T]) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	send := func(o outcome[T]) bool {
		select {
		case outcomes <- o:
			return true
		case <-ctx.Done():
			return false
		}
	}
	a.Group.Go(func() {
		value, err := a.Try(WithOvertime(ctx, func(err error) { send(outcome[T]{attempt: number, err: err, late: true}) }))
		taken := ctx.Err() == nil && send(outcome[T]{attempt: number, value: value, err: err})
		if !taken && err == nil && a.Discard != nil {
			a.Discard(value)
		}
	})
	return cancel
}

// Retry repeats [Do] until it succeeds or ctx ends, and reports each failure as late. It is for the second connection
// beside a silent one, which may still answer although the server takes no other.
func Retry[T any](ctx context.Context, a Attempts[T]) (value T, ok bool) {
	for {
		value, err := Do(ctx, a)
		if err == nil || ctx.Err() != nil {
			return value, err == nil
		}
		ReportLate(ctx, err)
		select {
		case <-time.After(a.pause()):
		case <-ctx.Done():
		}
	}
}
