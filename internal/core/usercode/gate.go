package usercode

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// Grace is how long a function that should return at once is waited for.
const Grace = 50 * time.Millisecond

// Await waits for done, and reports whether it was closed within d.
func Await(done <-chan struct{}, d time.Duration) bool {
	if d <= 0 { // see clock.AfterFunc on timers that are already due
		return IsDone(done)
	}

	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}

// ErrStuck is the error of a call that a Gate did not make.
var ErrStuck = fmt.Errorf("earlier calls have not returned, so the next one waits: %w", os.ErrDeadlineExceeded)

// Gate stops waiting for calls that hang, and keeps their goroutines few. A fixed limit on their number would end all
// calls for good. So after a call has hung, further ones fail at once with [ErrStuck], for half as long as calls have
// been hanging, and at most for maxWait.
//
// Calls are tracked by subject: a string that says what is called, such as a callback's name and a server's address.
// The zero Gate is ready for use, and is safe for concurrent use.
type Gate struct {
	mu     sync.Mutex
	stuck  map[string][]stuckCall   // by subject, oldest first; those since the last call that returned in time
	limits map[string]time.Duration // by subject; those that Limit has raised
}

const (
	maxWait  = 5 * time.Minute  // the longest that calls which hang delay the next
	maxLimit = 32 * time.Second // the most to which Limit raises a function's time
)

// Limit returns the context to pass to a user's callback, such as a Dialer, and a function to call afterwards. The
// context ends after the duration usual, since other calls may be waiting for this one inside the user's code. A
// callback that needs longer, as behind a silent name server, gets twice the time at each try, up to maxLimit, and
// keeps that until it is quick again.
func (g *Gate) Limit(ctx context.Context, subject string, usual time.Duration) (limited context.Context, done func()) {
	g.mu.Lock()
	defer g.mu.Unlock()

	limit := max(usual, g.limits[subject])
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, limit)

	return limited, func() {
		cancel()
		g.mu.Lock()
		defer g.mu.Unlock()
		switch took := time.Since(began); {
		case took >= limit:
			if g.limits == nil {
				g.limits = make(map[string]time.Duration)
			}
			g.limits[subject] = min(2*limit, maxLimit)
		case took < usual && ctx.Err() == nil: // a call that was cancelled does not show that the function is quick
			delete(g.limits, subject)
		}
	}
}

// stuckCall is a call that Run has stopped waiting for.
type stuckCall struct {
	leftAt time.Time
	done   <-chan struct{}
}

func (c stuckCall) hasReturned() bool { return IsDone(c.done) }

// IsDone reports whether done is closed.
func IsDone(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// Run calls f in a new goroutine, and returns its error. If ctx ends first, Run returns the cause of that, and f may
// still be running. While earlier calls with the same subject hang, Run may return [ErrStuck] without calling f.
func (g *Gate) Run(ctx context.Context, subject string, f func() error) error {
	if !g.admit(subject) {
		return ErrStuck
	}

	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = f()
	}()

	// A function that watches its context returns a moment after that ends, and must not count as hanging.
	select {
	case <-done:
	case <-ctx.Done():
		if !Await(done, Grace) {
			g.leave(subject, done)
		}
	}

	// f may still be running, so err must not be read.
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	// A call has returned in time, so the earlier ones no longer delay the next.
	g.forget(subject)
	return err
}

// admit forgets the calls that have returned, and reports whether another may be made now.
func (g *Gate) admit(subject string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	calls := slices.DeleteFunc(g.stuck[subject], stuckCall.hasReturned)
	if len(calls) == 0 {
		delete(g.stuck, subject)
		return true
	}
	g.stuck[subject] = calls

	newest := &calls[len(calls)-1]
	hangingFor := newest.leftAt.Sub(calls[0].leftAt)
	if time.Since(newest.leftAt) < min(hangingFor/2, maxWait) {
		return false
	}
	newest.leftAt = time.Now() // so that no other call passes together with this one
	return true
}

// leave records that Run has left a call behind.
func (g *Gate) leave(subject string, done <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.stuck == nil {
		g.stuck = make(map[string][]stuckCall)
	}
	g.stuck[subject] = append(g.stuck[subject], stuckCall{time.Now(), done})
}

func (g *Gate) forget(subject string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.stuck, subject)
}
