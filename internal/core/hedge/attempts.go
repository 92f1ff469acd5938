package hedge

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// These limit how many late attempts go on. The two oldest do, because the first may be on a dropped connection while
// the second is only slow. The newest do, because the network may have lost both and be slow now. An attempt in between
// is cancelled.
const (
	keptOldest = 2
	keptNewest = 4
)

// Attempts describes work that may be tried several times at once, such as a dial or a lookup of the master.
type Attempts[T any] struct {
	Try     func(context.Context) (T, error) // must return soon after its context has ended
	Discard func(T)                          // disposes of a success that came second; may be nil
	Timeout time.Duration                    // the node timeout
	Pace    *Pace                            // of the activity that this work is a part of
	Group   *sync.WaitGroup                  // counts the attempts, which may outlast Do for a moment
}

// outcome is the result of an attempt, or the news that it is late.
type outcome[T any] struct {
	attempt int
	value   T
	err     error
	late    bool
	lateFor time.Duration // how long the attempt took, if it has ended and was late
}

// Do makes an attempt, and further ones while that is late. It returns the first success, the failure of the first
// attempt, or diag.ErrClosed when ctx ends. Whenever the newest attempt is late or fails, Do calls [ReportLate] in the
// caller's goroutine. The attempts have overtime, and Do waits for them, even if ctx has none.
func Do[T any](ctx context.Context, a Attempts[T]) (value T, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	outcomes := make(chan outcome[T])
	var stops []context.CancelFunc
	for newest := 0; ctx.Err() == nil; newest++ {
		wait := a.Pace.newWait(newest, a.Timeout) // from before the attempt, which may miss the news of a new master
		pause := wait.review()
		stops = append(stops, a.start(ctx, newest, outcomes))

		// The next attempt begins once the newest is late or has failed, and the pause is over.
		for stalled := false; !stalled || pause != nil; {
			select {
			case o := <-outcomes:
				if o.err == nil {
					a.Pace.recordSuccess(o.lateFor)
					return o.value, nil
				}

				// The failure of a later attempt ends nothing: a server that refuses new connections may still answer
				// the first.
				if firstHasEnded := o.attempt == 0 && !o.late; firstHasEnded {
					a.Pace.recordFailure(o.err)
					return o.value, o.err
				}
				if o.attempt == newest {
					stalled = true
					ReportLate(ctx, o.err)
				}
			case <-pause:
				pause = wait.review()
			case <-wait.hurried:
				wait.shorten()
				pause = wait.review()
			case <-wait.woken:
				wait.shorten()
				pause = wait.review()
			case <-ctx.Done():
				return value, diag.ErrClosed
			}
		}

		a.Pace.recordMiss()

		// Make room for the next attempt.
		if len(stops) == keptOldest+keptNewest {
			stops[keptOldest]()
			stops = slices.Delete(stops, keptOldest, keptOldest+1)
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
		began := time.Now()
		var wasLate atomic.Bool
		value, err := a.Try(WithOvertime(ctx, func(err error) {
			wasLate.Store(true)
			send(outcome[T]{attempt: number, err: err, late: true})
		}))

		result := outcome[T]{attempt: number, value: value, err: err}
		if wasLate.Load() {
			result.lateFor = time.Since(began)
		}

		// Once ctx has ended, nobody takes the result, and a connection in it would leak.
		taken := false
		if ctx.Err() == nil {
			taken = send(result)
		}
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
		a.Pace.recordMiss()

		// The callers have the refusal, which says more than a timeout would.
		a.Pace.newWait(1, a.Timeout).await(Patient(ctx), a.Timeout)
	}
}

// InTime calls try, and cancels it once it is late. It is for a new connection beside one that still works, where a
// late one would be no gain. Later requests on a connection that try has opened do have overtime.
func InTime[T any](ctx context.Context, try func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return try(WithOvertime(ctx, func(error) { cancel() }))
}
