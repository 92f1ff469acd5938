package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// This file lets a goroutine wait for the verdict of a round, which leaseDriver.Answered signals.

// await waits until the round is decided or the nodes time out. It returns ctx.Err() if ctx ends first.
func (ld *leaseDriver) await(ctx context.Context) error {
	_, err := ld.awaitNodes(ctx, ld.decided)
	return err
}

// awaitNodes waits for signal, which the nodes' answers trigger, for one node timeout. The wait is prolonged by
// extraTime while a node that has not answered is still making progress. It returns ctx.Err() if ctx ends first.
func (ld *leaseDriver) awaitNodes(ctx context.Context, signal <-chan struct{}) (signalled bool, err error) {
	// A caller that did the I/O itself has its answer already, and needs no timer.
	select {
	case <-signal:
		return true, nil
	default:
	}

	t := ld.l.getTimer(ld.l.settings.nodeTimeout)
	defer ld.l.putTimer(t)
	for {
		select {
		case <-signal:
			return true, nil
		case <-t.C:
			more := ld.extraTime()
			if more == 0 {
				return false, nil
			}
			t.Reset(more)
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// extraTime returns how much longer to wait for missing answers from nodes that are connecting, are still answering
// earlier calls, or have to be asked again.
func (ld *leaseDriver) extraTime() (d time.Duration) {
	for i, v := range ld.l.nodes.Voters {
		ld.mu.Lock()
		awaited := ld.state.Awaits(i)
		ld.mu.Unlock()
		if awaited {
			d = max(d, v.ForKey(ld.state.RoutingKey).Patience())
		}
	}
	return d
}

// isDoneExtending reports whether the lease has ended without deleting its keys, or is held and awaits no more answers.
// ld.mu must be held.
func (ld *leaseDriver) isDoneExtending() bool {
	if ld.state.Phase == protocol.Held {
		return !ld.state.AwaitsAny()
	}
	return ld.state.Phase == protocol.Left
}

// signal wakes the goroutine that waits for a verdict. ld.mu must be held.
func (ld *leaseDriver) signal() { waiters.Signal(ld.decided) }

// drainSignal discards a signal that was not received. ld.mu must be held.
func (ld *leaseDriver) drainSignal() {
	select {
	case <-ld.decided:
	default:
	}
}

// recycleSignal returns ld.decided to the pool. ld.mu must be held, so that a concurrent signal cannot send on the
// channel once another driver has it.
func (ld *leaseDriver) recycleSignal() {
	ld.drainSignal()
	ld.l.signals.Put(ld.decided)
	ld.decided = nil
}

// newSignal returns an empty channel for leaseDriver.decided, from the pool if possible.
func (l *Locker) newSignal() chan struct{} {
	if s, ok := l.signals.Get().(chan struct{}); ok {
		return s
	}
	return make(chan struct{}, 1)
}

// getTimer returns a timer that fires after d, from the pool if possible.
func (l *Locker) getTimer(d time.Duration) *time.Timer {
	t, ok := l.timers.Get().(*time.Timer)
	if !ok {
		return time.NewTimer(d)
	}
	t.Reset(d)
	return t
}

// putTimer stops t and returns it to the pool. A timer that has fired is discarded, because with GODEBUG
// asynctimerchan=1 a stale value may remain in its channel.
func (l *Locker) putTimer(t *time.Timer) {
	if t.Stop() {
		l.timers.Put(t)
	}
}
