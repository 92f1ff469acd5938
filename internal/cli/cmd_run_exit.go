package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file ends run and elect. In an outage they wait for the nodes after their command has exited: to record its
// outcome, to release the lock, to withdraw records, and to delete keys whose TTL exceeds the max TTL. One signal ends
// all these waits, by shutting the Locker down.

// exitWaits lets a signal end the waits that follow a command. Only one goroutine calls its methods.
type exitWaits struct {
	aborted context.Context //nolint:containedctx // done once a signal has ended the waits
	abort   context.CancelFunc

	// releaseTime is enough for a release on nodes that answer. No signal cuts it short, since that would leave the lock to
	// its TTL without need.
	releaseTime time.Duration

	stop func() // ends listen; nil while it is not listening
}

func newExitWaits(a *app) exitWaits {
	aborted, abort := context.WithCancel(context.WithoutCancel(a.ctx))
	// Recording the outcome and releasing take several round trips, each of up to a node timeout. A larger factor would
	// give slow nodes more time, but delay the exit after a signal in an outage.
	return exitWaits{aborted: aborted, abort: abort, releaseTime: max(time.Second, 4*time.Duration(a.flags.NodeTimeout))}
}

// listen makes the next signal end the waits. An earlier signal was meant for the command, or for the wait for the lock.
func (d *exitWaits) listen() {
	if d.stop != nil {
		return
	}

	signals := catchEndingSignals()

	// A signal stays in the channel's buffer until releaseTime has passed.
	stopped := make(chan struct{})
	timer := time.AfterFunc(d.releaseTime, func() {
		select {
		case <-signals:
			d.abort()
		case <-stopped:
		}
	})

	d.stop = func() {
		timer.Stop()
		signal.Stop(signals)
		close(stopped)
	}
}

// catchEndingSignals returns a channel for the signals that would end this process.
func catchEndingSignals() chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	// Under nohup SIGHUP is ignored, and Notify would undo that.
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	return signals
}

// protectExitCode drops signals while the process exits, since one would take the place of the command's exit code. That ends
// after a while, in case the last output blocks.
func protectExitCode() {
	const timeToExit = 5 * time.Second
	signals := catchEndingSignals()
	time.AfterFunc(timeToExit, func() { signal.Stop(signals) })
}

// stopListening undoes listen. It has to be called before a further command starts, whose lease a signal must not end.
func (d *exitWaits) stopListening() {
	if d.stop != nil {
		d.stop()
		d.stop = nil
	}
}

// prepareExit returns a function that calls shutDown for l once. A signal that ends the waits calls shutDown too.
func (c *runCmd) prepareExit(a *app, l *redlock.Locker) func() (isFreed bool) {
	shutDown := sync.OnceValue(func() bool { return c.shutDown(a, l) })
	detach := context.AfterFunc(c.exitWaits.aborted, func() { shutDown() })

	return func() bool {
		c.exitWaits.listen()
		defer c.exitWaits.stopListening()
		defer protectExitCode()

		detach()
		return shutDown()
	}
}

// shutDown closes a Locker whose command has ended. With a TTL above the max TTL it first waits for deletes that an
// outage or a failover has held up, unless a signal ends the waits. It reports whether the lock is then known to be free,
// even if its Release has failed.
func (c *runCmd) shutDown(a *app, l *redlock.Locker) (isFreed bool) {
	// A key whose TTL is at most the max TTL expires soon, so its deletion is not worth waiting for.
	if a.flags.TTL <= a.flags.MaxTTL {
		aborted := c.exitWaits.aborted
		detach := context.AfterFunc(aborted, func() { _ = l.Shutdown(aborted) }) // ends the wait of Close for withdrawals
		defer detach()
		_ = l.Close() // always nil
		return false
	}

	ctx, cancel := context.WithTimeout(c.exitWaits.aborted, time.Duration(a.flags.MaxTTL))
	defer cancel()
	left, err := nodeset.CommandAPIOf(l).Shutdown(ctx)

	if len(left) > 0 && !c.Quiet && !a.flags.JSON {
		fmt.Fprintf(a.stderr, "redlock: notice: if the nodes missed the release, %q stays locked for up to %v; redlock break frees it sooner\n",
			left[0], time.Duration(a.flags.TTL))
	}
	return err == nil && len(left) == 0
}

// hasCutShort reports whether a signal has ended the waits, and err only says that the lease ended during them. That is
// no loss for a command that the lease has outlasted.
func (d *exitWaits) hasCutShort(err error) bool {
	lost, ok := errtype.As[*redlock.LostError](err)
	if !ok || d.aborted.Err() == nil {
		return false
	}
	return lost.Reason == redlock.LostClosed || lost.Reason == redlock.LostNoQuorum
}
