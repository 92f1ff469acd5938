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
	g       *Group
	wire    Wire
	v       *node.Voter
	clock   clock.Source
	timeout time.Duration
	lasts   time.Duration // the vote's quarantine
	holds   func() bool   // reports whether the Locker holds leases

	ctx    context.Context // of all questions; it ends with Close
	cancel context.CancelFunc
	asked  sync.WaitGroup // of subscriptions, and of questions that are out

	look   chan struct{}            // one look-up at a time; it guards:
	at     time.Time                // when the last one ended…
	err    error                    // …in vain
	follow Follower                 // the master, as a majority named it last
	seen   []string                 // sentinels that were named
	turns  map[string]chan struct{} // per sentinel: one question at a time

	mu            sync.Mutex
	subscriptions map[string]backend.Subscription // nil while it connects
	closed        bool
	polls         bool      // poll runs
	lostAt        time.Time // when a subscription ended last
}

// Node names the group.
func (w *Watch) Node() string { return w.g.Node() }

// DB is the database of the master.
func (w *Watch) DB() int { return w.g.Database }

// Lag is how long a master that was replaced may go on granting.
func (w *Watch) Lag() time.Duration { return node.DeposedFor }

// Voter returns the group's vote.
func (w *Watch) Voter() *node.Voter { return w.v }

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
func (w *Watch) Master(fresh time.Duration) (node.MasterInfo, error) {
	select {
	case w.look <- struct{}{}:
	case <-w.ctx.Done():
		return node.MasterInfo{}, diag.ErrClosed
	}
	defer func() { <-w.look }()
	if !w.at.IsZero() && time.Since(w.at) < fresh && (w.err != nil || w.g.Endpoint == nil && !w.v.IsUnconfirmed()) { // time.Since knows of no suspend
		return w.follow.Now, w.err
	}
	asked := clock.Quick(w.clock)
	m, err := w.lookUp()
	if w.at, w.err = time.Now(), err; err != nil {
		return node.MasterInfo{}, err
	}
	was := w.follow.Now
	moved := w.follow.Learn(m)
	if moved {
		old, heir := node.OldMaster{Addr: was.Addr}, ""
		if w.g.Endpoint != nil {
			old.ID, heir = was.Addr, m.Addr
			w.asked.Go(func() { w.makeStale(was.Addr) })
		}
		w.v.RecordReplaced(old, heir)
	}
	w.v.ConfirmMaster(m, moved, asked)
	if w.g.Endpoint == nil {
		w.listen(slices.Concat(w.g.Addrs, w.seen))
		w.startPolling()
	}
	return m, nil
}

// startPolling runs poll, unless it runs already.
func (w *Watch) startPolling() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.polls && !w.closed {
		w.polls = true
		w.asked.Go(w.poll)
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
		if w.stopPolling() {
			return
		}
		_, _ = w.Master(node.LookupTTL)
	}
}

// stopPolling ends the polls if there is no reason for them any more, and returns whether it did.
func (w *Watch) stopPolling() bool {
	holds := w.holds()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.polls = holds || time.Since(w.lostAt) < w.lasts+node.ConfirmationTTL
	return !w.polls
}

// sentinelAnswer is what one sentinel answered.
type sentinelAnswer struct {
	addr string
	said Report
	err  error
}

// lookUp asks all sentinels at once, those that they name too, until a majority of them names one master. One alone
// may be on the wrong side of a cut. It needs no limit of its own, since each request of a question has one.
func (w *Watch) lookUp() (node.MasterInfo, error) {
	view := NewView(w.g.Name, len(w.g.Addrs))
	answers := make(chan sentinelAnswer, 3*MaxSentinels)
	over := make(chan struct{})
	defer close(over)
	asked := make(map[string]bool)
	ask := func(addrs []string) {
		for _, addr := range addrs {
			if !asked[addr] {
				asked[addr] = true
				w.ask(addr, answers, over)
			}
		}
	}
	ask(w.g.Addrs)
	ask(w.seen)
	var enough <-chan time.Time
	for heard := 0; heard < len(asked); heard++ {
		select {
		case a := <-answers:
			view.hear(a, slices.Contains(w.g.Addrs, a.addr))
		case <-enough:
			heard = len(asked)
			continue
		case <-w.ctx.Done():
			return node.MasterInfo{}, diag.ErrClosed
		}
		m, ok := view.Master()
		if ok && len(view.addrs) > 0 {
			w.seen = view.addrs
		}
		if ok && m.Age >= w.lasts {
			return m, nil
		}
		if ok && enough == nil { // where it is new to one of them, another may know it for longer
			enough = time.After(w.timeout / 4)
		}
		ask(view.addrs)
	}
	if m, ok := view.Master(); ok {
		return m, nil
	}
	return node.MasterInfo{}, w.unsettled(view)
}

// ask asks one sentinel, behind the question of an earlier look-up that may still be out, unless this look-up is over
// by then. A question that has begun goes on, so that a far sentinel gets its connection, too.
func (w *Watch) ask(addr string, answers chan<- sentinelAnswer, over <-chan struct{}) {
	turn := w.turns[addr]
	if turn == nil {
		turn = make(chan struct{}, 1)
		w.turns[addr] = turn
	}
	w.asked.Go(func() {
		select {
		case turn <- struct{}{}:
		case <-over:
			return
		}
		defer func() { <-turn }()
		a := sentinelAnswer{addr: addr}
		a.said, a.err = w.wire.Ask(w.ctx, addr, w.g.Name, w.timeout)
		answers <- a
	})
}

// unsettled says why there is no master to follow.
func (w *Watch) unsettled(view *View) error {
	if w.g.Endpoint != nil {
		for _, only := range view.failed {
			return only.Err // there is nobody else to speak of
		}
	}
	return view.NoMajorityError()
}

// listen subscribes at those of the sentinels that it does not hear yet.
func (w *Watch) listen(addrs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, addr := range addrs {
		if _, ok := w.subscriptions[addr]; !ok && !w.closed {
			w.subscriptions[addr] = nil
			w.asked.Go(func() { w.hear(addr) })
		}
	}
}

// hear waits for one sentinel's news of a switch. It is a hint and no more: whom to follow, a majority says. A
// subscription that ends is made anew after the next look-up.
func (w *Watch) hear(addr string) {
	defer w.record(addr, nil)
	subscription, err := w.wire.Listen(w.ctx, addr, w.timeout)
	if err != nil {
		return
	}
	defer subscription.Close()
	defer w.noteLoss()
	for open := w.record(addr, subscription); open; {
		text, err := subscription.Next()
		if open = err == nil; open && strings.HasPrefix(text, w.g.Name+" ") {
			_, _ = w.Master(0)
		}
	}
}

// noteLoss records that a sentinel has gone, as in a restart.
func (w *Watch) noteLoss() {
	w.mu.Lock()
	w.lostAt = time.Now()
	w.mu.Unlock()
	w.startPolling()
}

// record keeps the subscription at a sentinel, or with nil forgets it. It returns false once the Watch is closed.
func (w *Watch) record(addr string, subscription backend.Subscription) bool {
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
func (w *Watch) CheckSubscribe() (deaf bool, err error) {
	if w.g.Endpoint != nil {
		return false, nil
	}
	failures := make(chan error, len(w.g.Addrs))
	for _, addr := range w.g.Addrs {
		go func() {
			subscription, err := w.wire.Listen(w.ctx, addr, w.timeout)
			if err == nil {
				subscription.Close()
			}
			failures <- err
		}()
	}
	for range w.g.Addrs {
		why := <-failures
		if e, ok := errors.AsType[*diag.Config](Refusal(why)); ok && e.Rule == RightsAdvice {
			deaf = true
		} else if why != nil {
			err = Refusal(why)
		}
	}
	return deaf, err
}

// MasterDialer returns the way to the server that has the vote now.
func (w *Watch) MasterDialer() (backend.Dialer, error) {
	r, ok := w.wire.(*Redis)
	if !ok {
		return w.g.Endpoint, nil // nil for a test's sentinels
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
func (w *Watch) Wait() { w.asked.Wait() }

// IsRetiredMaster reads what the server says of itself at an old master's address, which
// may be the one that is followed, again. After a restart, or on another machine, it is
// not the one that granted, and does not speak for it.
func IsRetiredMaster(r *backend.Reply, old node.OldMaster, follows string) bool {
	if r.Code != backend.OK || r.Facts == nil || r.Master && old.Addr != follows {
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
	follows, open := w.follows()
	return open && IsRetiredMaster(&r[0], old, follows)
}

// NewWatch returns the watch of a group, with a voter that dials through it. holds reports whether the Locker holds leases.
func NewWatch(g *Group, c node.Config, source clock.Source, watcher node.Watcher, holds func() bool) *Watch {
	w := &Watch{
		g: g, wire: g.Wire, holds: holds, clock: source, timeout: c.Timeout, lasts: c.Deployment.Quarantine + node.DeposedFor, follow: Follower{Name: g.Name},
		look: make(chan struct{}, 1), turns: make(map[string]chan struct{}), subscriptions: make(map[string]backend.Subscription),
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	c.Kind = node.Sentinel
	if r, ok := g.Wire.(*Redis); ok {
		w.wire = &Redis{Master: r.Master, Sentinel: r.Sentinel, kept: make(map[string]*redisconn.Client)}
	}
	if g.Endpoint != nil {
		c.Kind, w.wire = node.Endpoint, &endpoint{Dialer: g.Endpoint, lasts: w.lasts, ctx: w.ctx, asked: &w.asked, silent: silences{}, kept: make(map[string]*keptConn)}
	}
	w.v = node.NewVoter(c, w, source, watcher)
	return w
}
