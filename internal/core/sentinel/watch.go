package sentinel

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Watch is a Sentinel group at work for one Locker: it knows the master, and
// drops the connections to one that was replaced.
type Watch struct {
	g       *Group
	wire    Wire
	v       *node.Voter
	timeout time.Duration
	lasts   time.Duration // the vote's quarantine

	begin sync.Once
	Asked sync.WaitGroup // of the background, and of questions that are out
	done  chan struct{}  // closed with the Locker
	kick  chan struct{}  // a sentinel told of a switch

	Look   chan struct{} // one look-up at a time; it guards:
	at     time.Time     // when the last one ended…
	err    error         // …in vain
	Follow Follower      // the master, as a majority named it last
	seen   []string      // sentinels that were named

	Mu            sync.Mutex
	Subscriptions map[string]backend.Subscription // nil while it connects
	closed        bool
}

// Node names the group.
func (w *Watch) Node() string { return w.g.Node() }

// DB is the database of the master.
func (w *Watch) DB() int { return w.g.Database }

// Lag is how long a master that was replaced may go on granting.
func (w *Watch) Lag() time.Duration { return node.DeposedFor }

// Dial asks for the master and connects to it.
func (w *Watch) Dial(timeout time.Duration) (backend.Conn, error) {
	m, err := w.Master(timeout, node.ViewFresh)
	if err != nil {
		return nil, err
	}
	w.begin.Do(func() { w.Asked.Go(w.work) })
	conn, err := w.wire.Dial(m.Addr, timeout)
	if err != nil {
		return nil, diag.Announced("master "+m.Addr, "as the sentinels name it", "monitor it under an address that clients reach, which its replicas have to announce too (replica-announce-ip)", err)
	}
	return conn, nil
}

// Listen subscribes to a channel of the master.
func (w *Watch) Listen(channel string, timeout time.Duration) (backend.Subscription, error) {
	m, err := w.Master(timeout, node.ViewFresh)
	if err != nil {
		return nil, err
	}
	return w.wire.ListenMaster(m.Addr, channel, timeout)
}

// Master is who a majority of the sentinels names. A look-up that ended less than
// fresh ago serves, but for one that connected to the master on the way: that is a new
// connection for whoever wants one.
func (w *Watch) Master(timeout, fresh time.Duration) (node.Named, error) {
	select {
	case w.Look <- struct{}{}:
	case <-w.done:
		return node.Named{}, diag.ErrClosed
	}
	defer func() { <-w.Look }()
	asked := clock.Quick(w.v.Clock)
	if !w.at.IsZero() && time.Since(w.at) < fresh && (w.err != nil || w.g.Endpoint == nil && !w.v.Unheard(asked)) { // time.Since knows of no suspend
		return w.Follow.Now, w.err
	}
	m, err := w.lookUp(timeout)
	w.at, w.err = time.Now(), err
	if err != nil {
		if w.v.Open.Load() && w.v.Unheard(clock.Quick(w.v.Clock)) {
			w.v.Drop()
		}
		return node.Named{}, err
	}
	was := w.Follow.Now
	moved := w.Follow.Learn(m)
	w.v.Vouched(asked, m, moved)
	if moved {
		old, heir := node.OldMaster{Addr: was.Addr}, ""
		if w.g.Endpoint != nil {
			old.ID, heir = was.Addr, m.Addr
		}
		w.v.Replaced(old, heir)
		w.v.Drop()
	}
	return m, nil
}

// sentinelAnswer is what one sentinel answered.
type sentinelAnswer struct {
	addr string
	said Said
	err  error
}

// lookUp asks all sentinels at once, those that they name too, until a majority
// of them names one master. One alone may be on the wrong side of a cut.
func (w *Watch) lookUp(timeout time.Duration) (node.Named, error) {
	view := NewView(w.g.Name, len(w.g.Addrs))
	answers := make(chan sentinelAnswer, 3*MaxSentinels)
	asked := make(map[string]bool) // true until it has answered
	ask := func(addrs []string) {
		for _, addr := range addrs {
			if _, ok := asked[addr]; ok {
				continue
			}
			asked[addr] = true
			w.Asked.Go(func() {
				a := sentinelAnswer{addr: addr}
				a.said, a.err = w.wire.Ask(addr, w.g.Name, timeout)
				answers <- a
			})
		}
	}
	ask(w.g.Addrs)
	ask(w.seen)
	end := time.Now().Add(timeout)
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	found := false
	for heard := 0; heard < len(asked); {
		select {
		case a := <-answers:
			heard++
			asked[a.addr] = false
			view.hear(a, slices.Contains(w.g.Addrs, a.addr))
			m, ok := view.Master()
			if ok && len(view.addrs) > 0 {
				w.seen = view.addrs
			}
			if ok && m.Age >= w.lasts {
				return m, nil
			}
			if ok && !found { // where it is new to one of them, another may know it for longer
				limit.Reset(min(timeout/4, time.Until(end)))
				found = true
			}
			ask(view.addrs)
		case <-limit.C:
			if m, ok := view.Master(); ok {
				return m, nil
			}
			for _, addr := range node.Silent(asked) {
				view.fail(addr, os.ErrDeadlineExceeded, slices.Contains(w.g.Addrs, addr))
			}
			return node.Named{}, w.unsettled(view)
		}
	}
	if m, ok := view.Master(); ok {
		return m, nil
	}
	return node.Named{}, w.unsettled(view)
}

// unsettled says why there is no master to follow.
func (w *Watch) unsettled(view *View) error {
	if w.g.Endpoint != nil {
		for _, only := range view.failed {
			return only.Err // there is nobody else to speak of
		}
	}
	return view.Unsettled()
}

// work asks the sentinels in the background while a connection is open. When none
// is, those who dial ask.
func (w *Watch) work() {
	every := node.SentinelEvery
	if w.g.Endpoint != nil {
		every = EndpointEvery
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if w.g.Endpoint == nil {
			w.listen()
		}
		select {
		case <-tick.C:
		case <-w.kick:
		case <-w.done:
			return
		}
		if w.v.Open.Load() && (w.g.Endpoint == nil || w.v.Used()) {
			_, _ = w.Master(w.timeout, 0)
		}
	}
}

// listen hears every sentinel that it does not hear yet.
func (w *Watch) listen() {
	w.Look <- struct{}{}
	addrs := append(slices.Clone(w.g.Addrs), w.seen...)
	<-w.Look
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, addr := range addrs {
		if _, ok := w.Subscriptions[addr]; !ok && !w.closed {
			w.Subscriptions[addr] = nil
			w.Asked.Go(func() { w.hear(addr) })
		}
	}
}

// hear waits for one sentinel's news of a switch. It is a hint and no more: whom
// to follow, a majority says.
func (w *Watch) hear(addr string) {
	subscription, err := w.wire.Listen(addr, w.timeout)
	w.Mu.Lock()
	if err != nil || w.closed {
		delete(w.Subscriptions, addr) // tried again with the next tick
		w.Mu.Unlock()
		if err == nil {
			subscription.Close()
		}
		return
	}
	w.Subscriptions[addr] = subscription
	w.Mu.Unlock()
	for {
		text, err := subscription.Next()
		if err != nil {
			break
		}
		if strings.HasPrefix(text, w.g.Name+" ") {
			select {
			case w.kick <- struct{}{}:
			default:
			}
		}
	}
	subscription.Close()
	w.Mu.Lock()
	delete(w.Subscriptions, addr)
	w.Mu.Unlock()
}

// Deaf says that one of the given sentinels does not let us hear of switches.
func (w *Watch) Deaf() bool {
	if w.g.Endpoint != nil {
		return false
	}
	refused := make(chan bool, len(w.g.Addrs))
	for _, addr := range w.g.Addrs {
		go func() {
			subscription, err := w.wire.Listen(addr, w.timeout)
			if err == nil {
				subscription.Close()
			}
			e, ok := errors.AsType[*diag.Config](Refusal(err))
			refused <- ok && e.Rule == TakeRights
		}()
	}
	deaf := false
	for range w.g.Addrs {
		deaf = <-refused || deaf
	}
	return deaf
}

// Close ends what goes on in the background.
func (w *Watch) Close() {
	close(w.done)
	w.Mu.Lock()
	w.closed = true
	for _, subscription := range w.Subscriptions {
		if subscription != nil {
			subscription.Close()
		}
	}
	w.Mu.Unlock()
	if e, ok := w.wire.(*endpoint); ok {
		e.close()
	}
}

// RetiredMaster reads what the server says of itself at an old master's address, which
// may be the one that is followed, again. After a restart, or on another machine, it is
// not the one that granted, and does not speak for it.
func RetiredMaster(r *backend.Reply, old node.OldMaster, follows string) bool {
	if r.Code != backend.OK || r.Facts == nil || r.Master && old.Addr != follows {
		return false
	}
	return old.ID != "" && r.Facts.RunID == old.ID
}

// Retired asks an old master of the group itself.
func (w *Watch) Retired(old node.OldMaster, timeout time.Duration) bool {
	conn, err := w.wire.Dial(old.Addr, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	var r [1]backend.Reply
	if conn.Do([]backend.Call{{Op: backend.Identify}}, r[:]) != nil { // which it answers while it loads its successor's data
		return false
	}
	select {
	case w.Look <- struct{}{}:
	case <-w.done:
		return false
	}
	follows := w.Follow.Now.Addr
	<-w.Look
	return RetiredMaster(&r[0], old, follows)
}

// NewWatch puts a watch between a voter and its group.
func NewWatch(g *Group, v *node.Voter) *Watch {
	w := &Watch{
		g: g, v: v, timeout: v.State.Timeout, lasts: v.State.Deployment.Quarantine + node.DeposedFor, done: make(chan struct{}),
		kick: make(chan struct{}, 1), Look: make(chan struct{}, 1), Subscriptions: make(map[string]backend.Subscription),
		Follow: Follower{Name: g.Name}, wire: g.Wire,
	}
	if g.Endpoint != nil {
		w.wire = &endpoint{Dialer: g.Endpoint, lasts: w.lasts, kept: make(map[string]keptConn)}
	}
	v.Dialer, v.State.Group, v.State.Endpoint = w, true, g.Endpoint != nil
	return w
}
