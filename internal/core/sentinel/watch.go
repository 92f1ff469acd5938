package sentinel

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// Watch tracks the master of a Sentinel group or an endpoint for one Locker, and makes the voter drop its connection
// when the master is replaced. It looks up the master when the voter asks, when a sentinel announces a failover or
// disconnects, and while the Locker holds leases. Otherwise it sends nothing.
type Watch struct {
	group       *Group
	wire        Wire
	voter       *node.Voter
	clock       clock.Source
	timeout     time.Duration
	quarantine  time.Duration // the group's full quarantine, including the time in which an old master may grant locks
	holdsLeases func() bool   // reports whether the Locker holds leases

	roster  atomic.Pointer[roster] // nil until a failover client's sentinels are found
	search  *search                // nil unless the group is that of a failover client
	peers   keptPeers              // the connections of an inquiry
	overdue overdueQueries
	home    locate.Home // see strangers.go

	ctx    context.Context // for all queries; canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts subscriptions, queries in flight and other goroutines

	lookups     *hedge.Turns   // admits one lookup at a time, and guards the fields of this block
	lookupPace  hedge.Pace     // of the attempts within the lookups
	lookupEnded time.Time      // when the last lookup ended
	lookupErr   error          // the error of the last lookup
	follower    followedMaster // the master that a majority last reported
	discovered  []string       // addresses of the sentinels that other sentinels have listed

	mu             sync.Mutex
	askSems        map[string]chan struct{}        // by sentinel address; each admits one query that is not late
	current        string                          // the address in follower
	subscriptions  map[string]backend.Subscription // by sentinel address; nil while connecting
	closed         bool
	polling        bool      // poll is running
	lastDisconnect time.Time // when a subscription last ended
}

// Node returns the group's URL, or the name of a failover client.
func (w *Watch) Node() string { return w.group.Node() }

// DB returns the master's database number.
func (w *Watch) DB() int { return w.group.Database }

// Lag returns how long a replaced master may continue to grant locks.
func (w *Watch) Lag() time.Duration { return trust.DeposedFor }

// Voter returns the group's voter.
func (w *Watch) Voter() *node.Voter { return w.voter }

// Dial looks up the master and connects to it.
func (w *Watch) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	m, err := w.master(ctx, locate.LookupTTL)
	if err != nil {
		return nil, err
	}

	explain := func(err error) error { return explainMaster(m.Addr, err) }
	conn, err := w.wire.Dial(hedge.Explained(ctx, explain), m.Addr, timeout)
	if err != nil {
		return nil, explain(err)
	}
	return conn, nil
}

// explainMaster adds advice to an error of connecting to the master at addr.
func explainMaster(addr string, err error) error {
	return diag.ExplainAnnounced("master "+addr, "as the sentinels name it", "monitor it under an address that clients reach, which its replicas have to announce too (replica-announce-ip)", err)
}

// Confirm runs a new lookup, and confirms the master to the voter if that succeeds.
func (w *Watch) Confirm(ctx context.Context, _ time.Duration) error {
	_, err := w.master(ctx, 0)
	return err
}

// Listen subscribes to a channel of the master.
func (w *Watch) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	m, err := w.master(ctx, locate.LookupTTL)
	if err != nil {
		return nil, err
	}
	return w.wire.ListenMaster(ctx, m.Addr, channel, timeout)
}

// Master returns the server that a majority of the sentinels reports as the master. It confirms that server to the
// voter, and tells the voter if it has replaced another.
//
// The result of a lookup that ended less than maxAge ago is reused, with two exceptions for a successful one. An
// endpoint's lookup is repeated, because it also opens the connection that the caller needs. A lookup is also repeated
// if its confirmation has expired, as after a suspend.
func (w *Watch) Master(maxAge time.Duration) (trust.MasterInfo, error) {
	return w.master(w.ctx, maxAge)
}

// master is Master as a request of ctx. A lookup that is late goes on even if ctx has no overtime.
func (w *Watch) master(ctx context.Context, maxAge time.Duration) (trust.MasterInfo, error) {
	calledAt := time.Now()
	return hedge.InTurn(ctx, w.lookups, func(ctx context.Context) (trust.MasterInfo, error) { return w.refresh(ctx, maxAge, calledAt) })
}

// canReuseLookup reports whether the last lookup serves a call of Master that came at calledAt. It needs a turn of w.lookups.
func (w *Watch) canReuseLookup(maxAge time.Duration, calledAt time.Time) bool {
	if w.lookupEnded.IsZero() || time.Since(w.lookupEnded) >= maxAge {
		return false
	}
	if w.lookupErr != nil {
		return locate.IsFailureCurrent(w.lookupErr, w.lookupEnded, calledAt)
	}

	// time.Since misses a suspend. The voter's clock does not, and then shows that the confirmation has expired.
	return w.group.Endpoint == nil && !w.voter.IsUnconfirmed()
}

// refresh does the work of Master, in a turn of w.lookups.
func (w *Watch) refresh(ctx context.Context, maxAge time.Duration, calledAt time.Time) (trust.MasterInfo, error) {
	if w.canReuseLookup(maxAge, calledAt) {
		return w.follower.Now, w.lookupErr
	}

	// The attempts get a copy, because they may outlast the turn that guards w.discovered.
	discovered := w.discovered
	found, err := hedge.Do(ctx, hedge.Attempts[majority]{
		Try:     func(ctx context.Context) (majority, error) { return w.lookUp(ctx, discovered) },
		Timeout: w.timeout, Pace: &w.lookupPace, Group: &w.wg,
	})
	w.lookupEnded = time.Now()
	w.lookupErr = err
	if err != nil {
		return trust.MasterInfo{}, err
	}

	if w.hasConfiguredSentinels() {
		w.confirmGroup(found.witnesses)
	}

	// Keep the known sentinels if none was listed, as just after SENTINEL RESET.
	if len(found.discovered) > 0 {
		w.discovered = found.discovered
	}

	was := w.follower.Now
	moved := w.follower.learn(found.master)
	m := w.follower.Now
	w.mu.Lock()
	w.current = m.Addr
	w.mu.Unlock()

	// For an endpoint, Addr is the server's ID. For a group, the voter fills in the run_id of its own server.
	if moved {
		old := trust.OldMaster{Addr: was.Addr}
		newID := ""
		if w.group.Endpoint != nil {
			old.ID = was.Addr
			newID = m.Addr
		}
		w.voter.RecordReplaced(old, newID)
	}
	w.voter.ConfirmMaster(m, moved, found.asked)

	// A voter that still dials the silent old master must not sit out its pause. An endpoint's voter waits for this lookup.
	if moved && w.group.Endpoint == nil {
		w.lookupPace.Patience.Hurry()
	}

	// An endpoint needs no subscription, since it announces no failovers. It needs no polling, since it has no
	// sentinels that could forget how long they have known the master.
	if w.group.Endpoint == nil {
		w.subscribe(slices.Concat(w.roster.Load().addrs, w.discovered))
		w.startPolling(node.SentinelEvery)
	}
	return m, nil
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
	tick := time.NewTimer(first)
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
	if w.group.Endpoint != nil || r == nil {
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

// MasterDialer returns a dialer for the current master, with which Locker.Check reads that server's settings.
func (w *Watch) MasterDialer() (backend.Dialer, error) {
	r, ok := w.wire.(*Redis)
	if !ok {
		return w.group.Endpoint, nil // nil for the fake sentinels of tests
	}

	m, err := w.Master(locate.LookupTTL)
	return r.dialer(r.Master, m.Addr), err
}

// Close cancels all queries and subscriptions, and closes the kept connections.
func (w *Watch) Close() {
	w.cancel()
	w.peers.close()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true

	for _, subscription := range w.subscriptions {
		if subscription != nil {
			subscription.Close()
		}
	}
	if kept, ok := w.wire.(interface{ close() }); ok {
		kept.close()
	}
}

// Wait blocks until the goroutines that Close has stopped have returned.
func (w *Watch) Wait() { w.wg.Wait() }

// isRetiredMaster reports whether r, the reply to Identify at the address of old, shows that old has stepped down or is
// the current master again. current is the address of the current master.
func isRetiredMaster(r *backend.Reply, old trust.OldMaster, current string) bool {
	if r.Code != backend.OK || r.Facts == nil {
		return false
	}

	if r.Master && old.Addr != current {
		return false
	}

	// A restarted server, or another machine at that address, is not the process that granted locks, and proves nothing
	// about it.
	return old.ID != "" && r.Facts.RunID == old.ID //mutant:AnyRetired true
}

// HasSteppedDown queries an old master directly, and reports whether it has stepped down or is the current master again. The
// voter asks after a failover: during the quarantine, a renewal counts only if no old master can still grant the lock.
func (w *Watch) HasSteppedDown(ctx context.Context, old trust.OldMaster, timeout time.Duration) bool {
	identify := func(ctx context.Context) (*backend.Reply, error) { return w.identify(ctx, old.Addr, timeout) }
	pace := &hedge.Pace{Patience: w.lookupPace.Patience}
	r, err := hedge.Do(ctx, hedge.Attempts[*backend.Reply]{Try: identify, Timeout: timeout, Pace: pace, Group: &w.wg})

	// Read the current master only now, since it may have changed during the query.
	current, open := w.currentMaster()
	return err == nil && open && isRetiredMaster(r, old, current)
}

// identify asks the server at addr what it is, over a new connection, or the kept one to an endpoint's old master. That
// works even while the server loads its data.
func (w *Watch) identify(ctx context.Context, addr string, timeout time.Duration) (*backend.Reply, error) {
	conn, err := w.wire.Dial(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	var r [1]backend.Reply
	return &r[0], hedge.Call(ctx, conn, timeout, []backend.Call{{Op: backend.Identify}}, r[:])
}

// hasFoundMaster reports whether any lookup has succeeded.
func (w *Watch) hasFoundMaster() bool {
	addr, _ := w.currentMaster()
	return addr != ""
}

// NewWatch returns a Watch of g, with a voter that dials through it. holdsLeases reports whether the Locker holds
// leases.
func NewWatch(g *Group, c node.Config, source clock.Source, watcher node.Watcher, holdsLeases func() bool) *Watch {
	w := &Watch{
		group: g, wire: g.Wire, holdsLeases: holdsLeases, clock: source, timeout: c.Timeout, quarantine: c.Deployment.Quarantine + trust.DeposedFor, follower: followedMaster{Name: g.Name},
		askSems: make(map[string]chan struct{}), subscriptions: make(map[string]backend.Subscription),
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.lookups = hedge.NewTurns(w.ctx, &w.wg)
	w.peers = keptPeers{ctx: w.ctx, wg: &w.wg}
	w.overdue = overdueQueries{patience: c.Patience, timeout: c.Timeout}
	w.lookupPace = hedge.Pace{Patience: c.Patience}

	c.Kind = trust.Sentinel
	// Lockers share a Group, but each closes its own connections to the sentinels.
	if r, ok := g.Wire.(*Redis); ok {
		w.wire = &Redis{Master: r.Master, Sentinel: r.Sentinel, testMode: c.Deployment.IsTestMode(), isNameProven: w.hasFoundMaster, idle: make(map[string]*sentinelConn)}
	}
	if g.Endpoint != nil {
		c.Kind = trust.Endpoint
	}

	if g.client != nil {
		w.search = newSearch(w.ctx, w.wire)
	} else {
		w.roster.Store(&roster{name: g.Name, addrs: g.Addrs, size: len(g.Addrs)})
	}

	// The endpoint needs the voter, so it comes last.
	w.voter = node.NewVoter(c, w, source, watcher)
	if g.Endpoint != nil {
		w.wire = newEndpoint(w.ctx, g.Endpoint, w.voter, &w.wg)
	}
	return w
}
