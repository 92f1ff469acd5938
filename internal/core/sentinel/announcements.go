package sentinel

import (
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file starts the lookups that no call asks for: when a sentinel announces a failover or disconnects, and while the
// Locker holds leases. Without them a confirmation expires all the same.

// subscribe subscribes to the failover announcements of each sentinel in addrs that has no subscription yet.
func (w *Watch) subscribe(addrs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, addr := range addrs {
		if _, ok := w.subscriptions[addr]; !ok && !w.closed {
			w.subscriptions[addr] = nil // the entry keeps the next lookup from subscribing again
			w.wg.Go(func() { w.receiveSwitches(addr) })
		}
	}
}

// resubscribeAfter is the pause after a subscription could not be opened. The lookups do not depend on it.
const resubscribeAfter = 5 * time.Second

// receiveSwitches looks up the master whenever the sentinel at addr announces a failover of the group. The announcement
// is only a hint; the majority decides. A subscription that ends is restarted after the next successful lookup.
func (w *Watch) receiveSwitches(addr string) {
	defer w.setSubscription(addr, nil)
	subscription, err := w.wire.Listen(hedge.Patient(w.ctx), addr, w.timeout)
	if err != nil {
		// Meanwhile the entry stays, or each lookup would dial a sentinel that refuses the subscription.
		select {
		case <-time.After(hedge.NewJitter().Shorten(resubscribeAfter)):
		case <-w.ctx.Done():
		}
		return
	}
	defer subscription.Close()
	defer w.recordDisconnect()

	open := w.setSubscription(addr, subscription)
	for open {
		text, err := subscription.Next()
		open = err == nil
		// A sentinel may monitor several groups. An announcement begins with the name of its group.
		if open && strings.HasPrefix(text, w.roster.Load().name+" ") {
			_, _ = w.Master(0) // after a failure, the next regular lookup tries again
		}
	}
}

// recordDisconnect records that a sentinel's subscription has ended, as in a restart, and starts polling.
func (w *Watch) recordDisconnect() {
	w.mu.Lock()
	w.lastDisconnect = time.Now()
	w.mu.Unlock()

	// All clients lose a sentinel at once, and would then poll in step.
	w.startPolling(hedge.NewJitter().Shorten(node.SentinelEvery))
}

// setSubscription stores the subscription to the sentinel at addr, or removes the entry if subscription is nil. It
// returns false once the Watch is closed.
func (w *Watch) setSubscription(addr string, subscription backend.Subscription) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.subscriptions[addr] = subscription
	if subscription == nil {
		delete(w.subscriptions, addr)
	}
	return !w.closed
}

// SubscriptionCount returns, for tests, the number of sentinels whose failover announcements the Watch is subscribed
// to.
func (w *Watch) SubscriptionCount() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, subscription := range w.subscriptions {
		if subscription != nil {
			n++
		}
	}
	return n
}

// CheckSubscribe reports, for Locker.Check, whether a sentinel of the roster denies the right to subscribe to failover
// announcements. err is the error of a sentinel that failed for another reason.
func (w *Watch) CheckSubscribe() (denied bool, err error) {
	r := w.roster.Load()
	if r == nil {
		return false, nil
	}

	failures := make(chan error, len(r.addrs))
	for _, addr := range r.addrs {
		go func() {
			subscription, err := w.wire.Listen(w.ctx, addr, w.timeout)
			if err == nil {
				subscription.Close()
			}
			failures <- err
		}()
	}

	for range r.addrs {
		why := <-failures
		if diag.KindOf(Refusal(why)).Has(diag.NoRight) {
			denied = true
		} else if why != nil {
			err = Refusal(why)
		}
	}
	return denied, err
}

// startPolling starts poll, unless it is running or the Watch is closed. first is the time until its first lookup.
func (w *Watch) startPolling(first time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.polling && !w.closed {
		w.polling = true
		w.wg.Go(func() { w.poll(first) })
	}
}

// poll looks up the master once a second while the Locker holds leases, however rarely they are renewed, and for one
// quarantine after a sentinel has disconnected. Sentinels that restart forget how long they have known the master, and
// only a client that has followed the master without a gap still knows.
func (w *Watch) poll(first time.Duration) {
	var tick clock.Alarm // a lookup may outlast it
	tick.Reset(first)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			return
		}

		tick.Reset(node.SentinelEvery)
		if w.stopPollingIfIdle() {
			return
		}
		_, _ = w.Master(locate.LookupTTL) // a success reaches the voter, and a failure lets its confirmation expire
	}
}

// stopPollingIfIdle marks polling as stopped if it is no longer needed, and reports whether it did so.
func (w *Watch) stopPollingIfIdle() bool {
	holdsLeases := w.holdsLeases()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.polling = holdsLeases || time.Since(w.lastDisconnect) < w.quarantine+trust.ConfirmationTTL
	return !w.polling
}
