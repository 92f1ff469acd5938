package sentinel

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// Watch is a Sentinel group at work for one Locker: it knows the master, and drops the connection to one that was
// replaced. It asks when its voter does, when a sentinel tells of a switch or goes away, and while the Locker holds
// leases. So an idle Locker sends nothing.
type Watch struct {
	group       *Group
	wire        Wire
	voter       *node.Voter
	clock       clock.Source
	timeout     time.Duration
	quarantine  time.Duration // the vote's quarantine
	holdsLeases func() bool   // reports whether the Locker holds leases

	ctx    context.Context // of all questions; it ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // of subscriptions, and of questions that are out

	lookupSem   chan struct{}            // one look-up at a time; it guards:
	lookupEnded time.Time                // when the last one ended…
	lookupErr   error                    // …in vain
	follower    Follower                 // the master, as a majority named it last
	discovered  []string                 // sentinels that were named
	askSems     map[string]chan struct{} // per sentinel: one question at a time

	mu             sync.Mutex
	subscriptions  map[string]backend.Subscription // nil while it connects
	closed         bool
	polling        bool      // poll runs
	lastDisconnect time.Time // when a subscription ended last
}

// Node names the group.
func (w *Watch) Node() string { return w.group.Node() }

// DB is the database of the master.
func (w *Watch) DB() int { return w.group.Database }

// Lag is how long a master that was replaced may go on granting.
func (w *Watch) Lag() time.Duration { return node.DeposedFor }

// Voter returns the group's vote.
func (w *Watch) Voter() *node.Voter { return w.voter }

// Dial asks for the master and connects to it.
func (w *Watch) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	m, err := w.Master(node.LookupTTL)
	if err != nil {
		return nil, err
	}
	conn, err := w.wire.Dial(ctx, m.Addr, timeout)
	if err != nil {
		return nil, diag.ExplainAnnounced("master "+m.Addr, "as the sentinels name it", "monitor it under an address that clients reach, which its replicas have to announce too (replica-announce-ip)", err)
	}
	return conn, nil
}

// Confirm asks for the master, and tells the voter.
func (w *Watch) Confirm(context.Context, time.Duration) error {
	_, err := w.Master(0)
	return err
}

// Listen subscribes to a channel of the master.
func (w *Watch) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	m, err := w.Master(node.LookupTTL)
	if err != nil {
		return nil, err
	}
	return w.wire.ListenMaster(ctx, m.Addr, channel, timeout)
}

// Master returns the server that a majority of the sentinels names. A look-up that ended less than fresh ago serves,
// but for one that connected to the master on the way: that is a new connection for whoever wants one.
func (w *Watch) Master(maxAge time.Duration) (node.MasterInfo, error) {
	select {
	case w.lookupSem <- struct{}{}:
	case <-w.ctx.Done():
		return node.MasterInfo{}, diag.ErrClosed
	}
	defer func() { <-w.lookupSem }()
	if !w.lookupEnded.IsZero() && time.Since(w.lookupEnded) < maxAge && (w.lookupErr != nil || w.group.Endpoint == nil && !w.voter.IsUnconfirmed()) { // time.Since knows of no suspend
		return w.follower.Now, w.lookupErr
	}
	asked := clock.Quick(w.clock)
	m, err := w.lookUp()
	if w.lookupEnded, w.lookupErr = time.Now(), err; err != nil {
		return node.MasterInfo{}, err
	}
	was := w.follower.Now
	moved := w.follower.Learn(m)
	if moved {
		old, newID := node.OldMaster{Addr: was.Addr}, ""
		if w.group.Endpoint != nil {
			old.ID, newID = was.Addr, m.Addr
			w.wg.Go(func() { w.makeSealStale(was.Addr) })
		}
		w.voter.RecordReplaced(old, newID)
	}
	w.voter.ConfirmMaster(m, moved, asked)
	if w.group.Endpoint == nil {
		w.subscribe(slices.Concat(w.group.Addrs, w.discovered))
		w.startPolling()
	}
	return m, nil
}

// startPolling runs poll, unless it runs already.
func (w *Watch) startPolling() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.polling && !w.closed {
		w.polling = true
		w.wg.Go(w.poll)
	}
}

// poll asks once a second while the Locker holds leases, however rarely they are renewed, and for a quarantine after a
// sentinel has gone. Sentinels that restart forget for how long they have had the master, and only a client that has
// followed it without a gap still knows.
func (w *Watch) poll() {
	tick := time.NewTicker(node.SentinelEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			return
		}
		if w.stopPollingIfIdle() {
			return
		}
		_, _ = w.Master(node.LookupTTL)
	}
}

// stopPollingIfIdle ends the polls if there is no reason for them any more, and returns whether it did.
func (w *Watch) stopPollingIfIdle() bool {
	holdsLeases := w.holdsLeases()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.polling = holdsLeases || time.Since(w.lastDisconnect) < w.quarantine+node.ConfirmationTTL
	return !w.polling
}

// sentinelAnswer is what one sentinel answered.
type sentinelAnswer struct {
	addr   string
	report Report
	err    error
}

// lookUp asks all sentinels at once, those that they name too, until a majority of them names one master. One alone
// may be on the wrong side of a cut. It needs no limit of its own, since each request of a question has one.
func (w *Watch) lookUp() (node.MasterInfo, error) {
	view := NewView(w.group.Name, len(w.group.Addrs))
	answers := make(chan sentinelAnswer, 3*MaxSentinels)
	done := make(chan struct{})
	defer close(done)
	asked := make(map[string]bool)
	ask := func(addrs []string) {
		for _, addr := range addrs {
			if !asked[addr] {
				asked[addr] = true
				w.ask(addr, answers, done)
			}
		}
	}
	ask(w.group.Addrs)
	ask(w.discovered)
	var grace <-chan time.Time
	for answered := 0; answered < len(asked); answered++ {
		select {
		case a := <-answers:
			view.addAnswer(a, slices.Contains(w.group.Addrs, a.addr))
		case <-grace:
			answered = len(asked)
			continue
		case <-w.ctx.Done():
			return node.MasterInfo{}, diag.ErrClosed
		}
		m, ok := view.Master()
		if ok && len(view.discovered) > 0 {
			w.discovered = view.discovered
		}
		if ok && m.Age >= w.quarantine {
			return m, nil
		}
		if ok && grace == nil { // where it is new to one of them, another may know it for longer
			grace = time.After(w.timeout / 4)
		}
		ask(view.discovered)
	}
	if m, ok := view.Master(); ok {
		return m, nil
	}
	return node.MasterInfo{}, w.noMasterError(view)
}

// ask asks one sentinel, behind the question of an earlier look-up that may still be out, unless this look-up is over
// by then. A question that has begun goes on, so that a far sentinel gets its connection, too.
func (w *Watch) ask(addr string, answers chan<- sentinelAnswer, done <-chan struct{}) {
	sem := w.askSems[addr]
	if sem == nil {
		sem = make(chan struct{}, 1)
		w.askSems[addr] = sem
	}
	w.wg.Go(func() {
		select {
		case sem <- struct{}{}:
		case <-done:
			return
		}
		defer func() { <-sem }()
		a := sentinelAnswer{addr: addr}
		a.report, a.err = w.wire.Ask(w.ctx, addr, w.group.Name, w.timeout)
		answers <- a
	})
}

// noMasterError says why there is no master to follow.
func (w *Watch) noMasterError(view *View) error {
	if w.group.Endpoint != nil {
		for _, only := range view.failed {
			return only.Err // there is nobody else to speak of
		}
	}
	return view.NoMajorityError()
}

// subscribe subscribes at those of the sentinels that it does not hear yet.
func (w *Watch) subscribe(addrs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, addr := range addrs {
		if _, ok := w.subscriptions[addr]; !ok && !w.closed {
			w.subscriptions[addr] = nil
			w.wg.Go(func() { w.receiveSwitches(addr) })
		}
	}
}

// receiveSwitches waits for one sentinel's news of a switch. It is a hint and no more: whom to follow, a majority says. A
// subscription that ends is made anew after the next look-up.
func (w *Watch) receiveSwitches(addr string) {
	defer w.setSubscription(addr, nil)
	subscription, err := w.wire.Listen(w.ctx, addr, w.timeout)
	if err != nil {
		return
	}
	defer subscription.Close()
	defer w.recordDisconnect()
	for open := w.setSubscription(addr, subscription); open; {
		text, err := subscription.Next()
		if open = err == nil; open && strings.HasPrefix(text, w.group.Name+" ") {
			_, _ = w.Master(0)
		}
	}
}

// recordDisconnect records that a sentinel has gone, as in a restart.
func (w *Watch) recordDisconnect() {
	w.mu.Lock()
	w.lastDisconnect = time.Now()
	w.mu.Unlock()
	w.startPolling()
}

// setSubscription keeps the subscription at a sentinel, or with nil forgets it. It returns false once the Watch is closed.
func (w *Watch) setSubscription(addr string, subscription backend.Subscription) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.subscriptions[addr] = subscription; subscription == nil {
		delete(w.subscriptions, addr)
	}
	return !w.closed
}

// SubscriptionCount returns how many sentinels would tell of a switch.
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

// CheckSubscribe reports whether one of the given sentinels does not let us hear of switches. err is why one could not be asked.
func (w *Watch) CheckSubscribe() (denied bool, err error) {
	if w.group.Endpoint != nil {
		return false, nil
	}
	failures := make(chan error, len(w.group.Addrs))
	for _, addr := range w.group.Addrs {
		go func() {
			subscription, err := w.wire.Listen(w.ctx, addr, w.timeout)
			if err == nil {
				subscription.Close()
			}
			failures <- err
		}()
	}
	for range w.group.Addrs {
		why := <-failures
		if e, ok := errors.AsType[*diag.Config](Refusal(why)); ok && e.Rule == RightsAdvice {
			denied = true
		} else if why != nil {
			err = Refusal(why)
		}
	}
	return denied, err
}

// MasterDialer returns the way to the server that has the vote now.
func (w *Watch) MasterDialer() (backend.Dialer, error) {
	r, ok := w.wire.(*Redis)
	if !ok {
		return w.group.Endpoint, nil // nil for a test's sentinels
	}
	m, err := w.Master(node.LookupTTL)
	return r.dialer(r.Master, m.Addr), err
}

// Close ends all questions and subscriptions.
func (w *Watch) Close() {
	w.cancel()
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

// Wait returns when what Close has ended is over.
func (w *Watch) Wait() { w.wg.Wait() }

// IsRetiredMaster reads what the server says of itself at an old master's address, which
// may be the one that is followed, again. After a restart, or on another machine, it is
// not the one that granted, and does not speak for it.
func IsRetiredMaster(r *backend.Reply, old node.OldMaster, current string) bool {
	if r.Code != backend.OK || r.Facts == nil || r.Master && old.Addr != current {
		return false
	}
	return old.ID != "" && r.Facts.RunID == old.ID
}

// Retired asks an old master of the group itself.
func (w *Watch) Retired(ctx context.Context, old node.OldMaster, timeout time.Duration) bool {
	conn, err := w.wire.Dial(ctx, old.Addr, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	var r [1]backend.Reply
	if backend.Do(conn, []backend.Call{{Op: backend.Identify}}, r[:]) != nil { // which it answers while it loads its successor's data
		return false
	}
	current, open := w.currentMaster()
	return open && IsRetiredMaster(&r[0], old, current)
}

// NewWatch returns the watch of a group, with a voter that dials through it. holds reports whether the Locker holds leases.
func NewWatch(g *Group, c node.Config, source clock.Source, watcher node.Watcher, holdsLeases func() bool) *Watch {
	w := &Watch{
		group: g, wire: g.Wire, holdsLeases: holdsLeases, clock: source, timeout: c.Timeout, quarantine: c.Deployment.Quarantine + node.DeposedFor, follower: Follower{Name: g.Name},
		lookupSem: make(chan struct{}, 1), askSems: make(map[string]chan struct{}), subscriptions: make(map[string]backend.Subscription),
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	c.Kind = node.Sentinel
	if r, ok := g.Wire.(*Redis); ok {
		w.wire = &Redis{Master: r.Master, Sentinel: r.Sentinel, idle: make(map[string]*redisconn.Client)}
	}
	if g.Endpoint != nil {
		c.Kind, w.wire = node.Endpoint, &endpoint{Dialer: g.Endpoint, keepFor: w.quarantine, ctx: w.ctx, wg: &w.wg, silentReplicas: silenceTracker{}, kept: make(map[string]*keptConn)}
	}
	w.voter = node.NewVoter(c, w, source, watcher)
	return w
}
