package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file is how a Locker ends: in order, by Shutdown, or at once, by Close.

// ErrShutdown is the cause ([context.Cause]) with which [Locker.Shutdown] ends the contexts of holders. It matches
// [ErrClosed]. It is no loss: the lock is held until the holder releases it.
var ErrShutdown = fmt.Errorf("%w: the holder is asked to stop and release, for a shutdown", ErrClosed)

// Shutdown ends the Locker in order, so that other processes get its locks at once and not after their TTL:
//
//  1. Waiting and new acquires get [ErrClosed], and [Locker.Health] reports it.
//  2. The Context of every lease, and the context of every function under [Locker.Do], is cancelled with the cause
//     [ErrShutdown]. The leases stay valid and are still renewed, so a holder may finish its step in safety.
//  3. Shutdown waits until every lease is released or lost. Do releases when its function returns; whoever called
//     Acquire calls [Lease.Release]. It also waits for the Released hooks of those releases.
//  4. Shutdown calls [Locker.Close].
//
// If ctx ends first, Shutdown closes the Locker and returns a *[ShutdownError] that names the locks that were still
// held. Their keys are left to expire, since their holders may still be working. So give it a context with a deadline,
// and not the one that the signal has cancelled. It may be called more than once, and beside Close; each call reports
// the locks that Close has left. A holder or a hook that calls Shutdown waits for itself, so call it in a new goroutine there.
func (l *Locker) Shutdown(ctx context.Context) error {
	l.shutDown.Store(true)
	l.stop()
	for _, e := range l.sched.All() {
		e.Lease.askToStop()
	}
	// In this order, since a call may still begin a lease that it has to give back, and a lease ends with a release.
	_ = awaitClosed(ctx, l.waiting.idle()) && awaitClosed(ctx, l.sched.Emptied()) && awaitClosed(ctx, l.releases.idle())
	why := cmp.Or(ctx.Err(), ErrClosed)
	_ = l.Close() // it has no error
	if len(l.unreleased) == 0 {
		return nil
	}
	return &ShutdownError{Held: slices.Compact(slices.Sorted(slices.Values(l.unreleased))), Err: why}
}

// ShutdownError reports that locks were still held when the context of [Locker.Shutdown] ended, or [Locker.Close] was called.
type ShutdownError struct {
	Held []string // the names of those locks, sorted
	Err  error    // the context's error, or else ErrClosed
}

func (e *ShutdownError) Error() string {
	const shown = 5
	names := fmt.Sprintf("%q", e.Held[:min(len(e.Held), shown)])
	if len(e.Held) > shown {
		names += fmt.Sprintf(" and %d more", len(e.Held)-shown)
	}
	return fmt.Sprintf("redlock: shutdown: %v, and %s were not released, so others wait until their TTL is up; "+
		"let holders watch their context and release, or give Shutdown more time", e.Err, names)
}

// Unwrap returns Err.
func (e *ShutdownError) Unwrap() error { return e.Err }

// Close ends the Locker without waiting for holders; [Locker.Shutdown] waits for them. Waiters get [ErrClosed]. The Context of every lease is cancelled ([LostClosed])
// and its renewal stops; its keys are left to expire. Pending commands are still sent to the nodes that answer,
// and Close waits for them, for at most a few node timeouts. If the Locker has tried to lock, Close also waits up to
// twelve node timeouts for a node that is still connecting or needs a seal, so that a restarted node begins its
// quarantine. It may be called more than once.
func (l *Locker) Close() error {
	l.closing.Do(func() {
		l.stop()
		l.lists.Finish()
		close(l.nodes.Closed)
		for _, e := range l.sched.Close() {
			o := e.Lease
			o.mu.Lock()
			fx := o.end(LostClosed)
			o.mu.Unlock()
			o.apply(&fx)
			if fx.lost != nil {
				l.unreleased = append(l.unreleased, fx.lost.Names...)
			}
		}
		l.lines.Close()
		<-l.admissions.idle() // by now only the vote of a Redeem or a Ticket waits for nodes
		l.nodes.AwaitSeals(context.Background())
		l.nodes.Unfollow()
		l.subscriptions.Close()
		l.lists.Worker.Wait()
		l.nodes.Disconnect()
		l.events.Close()
	})
	return nil
}

// stop ends all waits, and refuses further acquires.
func (l *Locker) stop() { l.stopOnce.Do(func() { close(l.stopping) }) }

// isStopping reports whether Shutdown or Close has begun.
func (l *Locker) isStopping() bool {
	select {
	case <-l.stopping:
		return true
	default:
		return false
	}
}

// askToStop cancels the contexts of a lease that is held, and leaves the lease as it is.
func (o *owner) askToStop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.Phase == protocol.Held {
		o.cancelAll(ErrShutdown)
	}
}

// awaitClosed waits for done, and reports whether done was closed before ctx ended.
func awaitClosed(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// activity counts calls under way, for whoever has to wait until there is none. Calls take no mutex before that.
type activity struct {
	open    atomic.Int64
	awaited atomic.Bool

	mu   sync.Mutex
	none chan struct{} // closed once no call is open; nil while nobody waits
}

func (a *activity) enter() { a.open.Add(1) }

func (a *activity) leave() {
	if a.open.Add(-1) == 0 && a.awaited.Load() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.wakeIfIdle()
	}
}

// idle returns a channel that is closed once no call is open.
func (a *activity) idle() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.awaited.Store(true)
	if a.none == nil {
		a.none = make(chan struct{})
	}
	none := a.none
	a.wakeIfIdle()
	return none
}

// wakeIfIdle closes the channel of idle if no call is open. a.mu must be held.
func (a *activity) wakeIfIdle() {
	if a.none != nil && a.open.Load() == 0 {
		close(a.none)
		a.none = nil
	}
}
