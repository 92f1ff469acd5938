package hedge

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file decides what happens to a late request: it fails, or it goes on if its context has overtime.

// Overtime is how long a late request may still be answered. A dropped connection does not wait for it, since a second
// one replaces that. It is less than trust.DeposedFor, so no master is replaced and succeeded within one reply.
const Overtime = 10 * time.Second

type lateKey struct{}

// WithOvertime returns a context whose requests go on when they are late. late receives the error with which such a
// request would have failed. It may be called several times, from any goroutine.
func WithOvertime(ctx context.Context, late func(error)) context.Context {
	return context.WithValue(ctx, lateKey{}, late)
}

// Patient is [WithOvertime] for work whose delay no caller needs to be told of.
func Patient(ctx context.Context) context.Context { return WithOvertime(ctx, func(error) {}) }

// HasOvertime reports whether the requests of ctx go on when they are late.
func HasOvertime(ctx context.Context) bool { return ctx.Value(lateKey{}) != nil }

// ReportLate reports that a request of ctx is late. If it returns false, the request must fail with err.
func ReportLate(ctx context.Context, err error) (goOn bool) {
	late, ok := ctx.Value(lateKey{}).(func(error))
	if ok {
		late(err)
	}
	return ok
}

// Explained returns a context that passes the errors of late requests through explain. Those errors reach the callers
// through [ReportLate], and would otherwise lack the advice that is added to a returned error.
func Explained(ctx context.Context, explain func(error) error) context.Context {
	if !HasOvertime(ctx) {
		return ctx
	}
	return WithOvertime(ctx, func(err error) { ReportLate(ctx, explain(err)) })
}

// Limit returns the time after which a request of ctx fails, if it is late after timeout.
func Limit(ctx context.Context, timeout time.Duration) time.Duration {
	if HasOvertime(ctx) {
		return timeout + Overtime
	}
	return timeout
}

// Timer times the steps of one piece of work, such as a dial and its handshake. It is safe for concurrent use.
type Timer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu    sync.Mutex
	step  int // counts the steps, so that the timer of an earlier one does nothing
	timer *time.Timer
}

// NewTimer returns a Timer, and a context that ends when a step has reached its [Limit], with the step's error as the
// cause. The caller must call Stop.
func NewTimer(ctx context.Context) (context.Context, *Timer) {
	t := new(Timer)
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t.ctx, t
}

// Expect ends the previous step, and begins one that is late after d, with the error err.
func (t *Timer) Expect(d time.Duration, err error) { t.ExpectLong(d, Overtime, err) }

// ExpectLong is like Expect, with overtime in place of [Overtime]. It is for steps that may resolve a host name, since
// a resolver can take longer than that to get past a silent name server.
func (t *Timer) ExpectLong(d, overtime time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.endStep()
	if t.ctx.Err() != nil {
		return
	}

	step := t.step
	t.timer = time.AfterFunc(d, func() {
		isCurrent := t.beginOvertime(step, overtime, err)
		if !isCurrent {
			return
		}

		goOn := ReportLate(t.ctx, err)
		if !goOn {
			t.cancel(err)
		}
	})
}

// beginOvertime starts the overtime of a step. It returns false if that step has ended.
func (t *Timer) beginOvertime(step int, overtime time.Duration, err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if step != t.step {
		return false
	}
	t.timer = time.AfterFunc(overtime, func() { t.cancel(err) })
	return true
}

// endStep stops the timer of the current step. t.mu must be held.
func (t *Timer) endStep() {
	t.step++
	if t.timer != nil {
		t.timer.Stop()
	}
}

// Stop ends the last step and the Timer's context.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endStep()
	t.cancel(nil)
}

// Call is [backend.Do] as a request of ctx that is late after timeout. If the request is given up, conn is closed.
func Call(ctx context.Context, conn backend.Conn, timeout time.Duration, calls []backend.Call, replies []backend.Reply) error {
	ctx, timer := NewTimer(ctx)
	defer timer.Stop()
	timer.Expect(timeout, os.ErrDeadlineExceeded)

	// A Conn takes no context, so only closing it ends the wait. The error is then the reason for closing.
	keepOpen := context.AfterFunc(ctx, conn.Close)
	err := backend.Do(conn, calls, replies)
	if !keepOpen() {
		return context.Cause(ctx)
	}
	return err
}
