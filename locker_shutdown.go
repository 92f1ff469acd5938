package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

// This file stops a Locker: gracefully with Shutdown, or immediately with Close.

// ErrShutdown is the cause ([context.Cause]) with which [Locker.Shutdown] cancels the contexts of holders. It matches
// [ErrClosed]. It does not mean that the lease is lost: the lock stays held until the holder releases it.
var ErrShutdown = fmt.Errorf("%w: the holder is asked to stop and release, for a shutdown", ErrClosed)

// Shutdown stops the Locker gracefully, so that other processes can acquire its locks at once instead of after their
// TTL:
//
//  1. Waiting and new acquires fail with [ErrClosed], which [Locker.Health] also reports.
//  2. The Context of every lease, and the context of every function under [Locker.Do], is cancelled with the cause
//     [ErrShutdown]. The leases stay valid and are still renewed, so a holder can safely finish its current step.
//     For that it may still reenter its lock ([WithReentry]) under [context.WithoutCancel]; Shutdown does not cancel
//     the context of that nested lease.
//  3. Shutdown waits until every lease is released or lost, and for the Released hooks of those releases. Do releases
//     when its function returns; a caller of Acquire must call [Lease.Release]. A holder that is past its max hold
//     ([WithMaxHold]) still has its keys, so Shutdown waits for its release too, until [Lease.Until]. With a TTL above
//     the max TTL it waits until the keys expire, and also for a lease that was lost in an outage. It does not wait for a
//     renewed lease that the garbage collector has found leaked, which nobody can release.
//  4. If a lock with a TTL above the max TTL was released in an outage or a failover, and its keys could still block it,
//     Shutdown waits for their deletes, for at most the max TTL. It logs the locks that stay blocked, which is no error.
//  5. Shutdown calls [Locker.Close], whose wait for withdrawals ends with ctx, and within the same max TTL.
//
// If ctx ends first, Shutdown closes the Locker and returns a *[ShutdownError] that names the locks that were still
// held; it names leaked ones in any case. Their keys are left to expire, since their holders may still be working. Pass
// a context with a deadline, not the one that the termination signal has already cancelled.
//
// Shutdown may be called more than once, and concurrently with Close; each call reports the locks that were held when
// the Locker closed. A holder or a hook must call Shutdown in a new goroutine, or it would wait for itself.
func (l *Locker) Shutdown(ctx context.Context) error { return l.drainAndClose(ctx, l.logBlockedLocks) }

// drainAndClose implements Shutdown. If long locks stay blocked, it passes their names to reportBlocked before Close,
// which flushes the log.
func (l *Locker) drainAndClose(ctx context.Context, reportBlocked func(names []string)) error {
	l.shutDown.Store(true)
	l.stop()
	for _, e := range l.sched.All() {
		e.Lease.askToStop()
	}

	// The order matters: an acquire in progress may still win a lease that it then has to release, and a lease leaves
	// the scheduler before its release has finished.
	if awaitClosed(ctx, l.waiting.idle()) && awaitClosed(ctx, l.sched.Emptied()) {
		awaitClosed(ctx, l.releases.idle()) //mutant:RaceUnawaitedRelease skip
	}
	why := cmp.Or(ctx.Err(), ErrClosed) // read now, since ctx gets a further timeout below

	// One limit holds for all that is owed to the nodes, also in a Close that has already begun.
	ctx, cancel := context.WithTimeout(ctx, l.settings.maxTTL)
	defer cancel()
	context.AfterFunc(ctx, func() { l.outOfTime.Store(true) })

	// Close would drop the pending deletes of long keys, which would then block their locks for the whole TTL.
	l.finishLongDeletes(ctx, reportBlocked) //mutant:ExitOwing skip
	_ = l.Close()                           // always nil

	if len(l.unreleased) == 0 {
		return nil
	}
	return &ShutdownError{Held: slices.Compact(slices.Sorted(slices.Values(l.unreleased))), Err: why}
}

// finishLongDeletes waits for the deletes of long keys, and reports the locks that stay blocked.
func (l *Locker) finishLongDeletes(ctx context.Context, reportBlocked func(names []string)) {
	if l.nodes.IsClosed() {
		return
	}

	l.nodes.BeginExit()
	names := l.namesOfKeys(l.nodes.AwaitLongDeletes(ctx))
	if len(names) > 0 {
		reportBlocked(names)
	}
}

func (l *Locker) logBlockedLocks(names []string) {
	l.log.Warn("undeleted", "redlock: the nodes may have missed the release of long locks, which then stay locked until their TTL is over",
		"locks", listNames(names), "do", "when the nodes are back, free them with "+diag.ForReader("Locker.Break", "redlock break --token"))
}

// reportOpenUndos logs the locks whose records a closed Locker could not withdraw.
func (l *Locker) reportOpenUndos() {
	if names := l.namesOfKeys(l.nodes.OpenUndos()); len(names) > 0 {
		l.log.Warn("unwithdrawn", "redlock: the nodes may have missed the withdrawal of run records or crash markers, which then refuse other callers",
			"locks", listNames(names), "do", "when the nodes are back, end a period or a crash pause with "+diag.ForReader("Locker.Reset", "redlock reset"))
	}
}

func (l *Locker) namesOfKeys(keys []string) (names []string) {
	for _, key := range keys {
		names = append(names, strings.TrimPrefix(key, l.settings.prefix))
	}
	return names
}

// listNames returns the first few names, quoted, and how many more there are.
func listNames(names []string) string {
	const shown = 5
	list := fmt.Sprintf("%q", names[:min(len(names), shown)])
	if len(names) > shown {
		list += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return list
}

// ShutdownError reports that locks were still held when [Locker.Shutdown] stopped waiting, or [Locker.Close] was called.
type ShutdownError struct {
	Held []string // the names of those locks, sorted
	Err  error    // the context's error, or else ErrClosed
}

func (e *ShutdownError) Error() string {
	return fmt.Sprintf("redlock: shutdown: %v, and %s were not released, so others wait until their TTL is up; "+
		"let holders watch their context and release, or give Shutdown more time", e.Err, listNames(e.Held))
}

// Unwrap returns Err.
func (e *ShutdownError) Unwrap() error { return e.Err }

// Close stops the Locker without waiting for holders; use [Locker.Shutdown] to wait for them. Waiters get [ErrClosed].
// The Context of every lease is cancelled ([LostClosed]), its renewal stops, and its keys are left to expire.
//
// Pending commands are still sent to the nodes that answer, and Close waits for them for at most a few node timeouts,
// or a second if a release still needs a new connection to a server with hundreds of clients.
// If the Locker has tried to acquire a lock, Close also waits up to twelve node timeouts for a node that is still
// connecting or needs a seal, so that a restarted node begins its quarantine. It waits as long, but at most the max TTL,
// for a quorum to withdraw the run record or crash marker that a failed call has left, and logs those that may stay.
// Close may be called more than once.
func (l *Locker) Close() error {
	l.closing.Do(func() {
		// Refuse new calls, and end the leases and the waits.
		l.stop()
		l.nodes.BeginExit()
		l.lists.Finish()
		close(l.nodes.Closed)
		for _, e := range l.sched.Close() {
			l.unreleased = append(l.unreleased, e.Lease.endForClose()...)
		}
		l.lines.Close()

		// Finish the writes that other clients depend on, while the nodes are still connected. The admissions come
		// first, since those that fail add undos.
		usercode.Await(l.admissions.idle(), max(admissionSteps*l.settings.nodeTimeout, minAdmissionTime))
		l.nodes.AwaitPutOffDeletes(l.outOfTime.Load)
		l.nodes.AwaitUndos(l.outOfTime.Load)
		l.nodes.AwaitSeals(context.Background())

		l.nodes.Unfollow()
		l.subscriptions.Close()
		l.lists.Worker.Wait()
		l.nodes.Disconnect()

		// Only now is it known which undos stay open, since Disconnect sends what is pending to the nodes that answer.
		l.reportOpenUndos()
		l.events.Close()
	})
	return nil
}

// Close waits for a Redeem or a Ticket that still needs the nodes' votes. The wait is bounded, because a call that is
// being admitted may also hang in its Schedule. admissionSteps is in node timeouts, and allows for connecting.
const (
	admissionSteps   = 24
	minAdmissionTime = 6 * time.Second
)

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

// awaitClosed waits for done, and reports whether done was closed before ctx ended.
func awaitClosed(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// activity counts the calls in progress, so that Shutdown and Close can wait until there are none. enter and leave take
// no mutex until idle has been called.
type activity struct {
	open    atomic.Int64
	awaited atomic.Bool

	mu   sync.Mutex
	none chan struct{} // closed once no call is in progress; nil while nobody waits
}

func (a *activity) enter() { a.open.Add(1) }

func (a *activity) leave() {
	stillOpen := a.open.Add(-1)
	if stillOpen == 0 && a.awaited.Load() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.wakeIfIdle()
	}
}

// idle returns a channel that is closed once no call is in progress.
func (a *activity) idle() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()

	// awaited is set before the count is read. So either the last leave sees it, or wakeIfIdle below sees no call.
	a.awaited.Store(true)
	if a.none == nil {
		a.none = make(chan struct{})
	}
	none := a.none // wakeIfIdle may clear a.none
	a.wakeIfIdle()
	return none
}

// wakeIfIdle closes the channel that idle returned if no call is in progress. a.mu must be held.
func (a *activity) wakeIfIdle() {
	if a.none != nil && a.open.Load() == 0 {
		close(a.none)
		a.none = nil
	}
}
