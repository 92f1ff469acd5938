package sentinel

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the state of a Watch, and creates and closes it. master.go has its main work.

// Watch tracks the master of a Sentinel group for one Locker, and makes the voter drop its connection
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

	lookups     *hedge.Turns       // admits one lookup at a time, and guards the fields of this block
	lookupPace  hedge.Pace         // of the attempts within the lookups
	lookupEnded time.Time          // when the last lookup ended
	lookupErr   error              // the error of the last lookup
	followed    trust.Confirmation // the master that a majority last reported
	discovered  []string           // addresses of the sentinels that other sentinels have listed

	mu             sync.Mutex
	askSems        map[string]chan struct{}        // by sentinel address; each admits one query that is not late
	current        string                          // the address in followed
	subscriptions  map[string]backend.Subscription // by sentinel address; nil while connecting
	closed         bool
	polling        bool      // poll is running
	lastDisconnect time.Time // when a subscription last ended
}

// Node returns the group's URL, or the name of a failover client.
func (w *Watch) Node() string { return w.group.Node() }

// DB returns the master's database number.
func (w *Watch) DB() int { return w.group.Database }

// Voter returns the group's voter.
func (w *Watch) Voter() *node.Voter { return w.voter }

// Listen subscribes to a channel of the master.
func (w *Watch) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	m, err := w.master(ctx, locate.LookupTTL)
	if err != nil {
		return nil, err
	}
	return w.wire.ListenMaster(ctx, m.Addr, channel, timeout)
}

// MasterDialer returns a dialer for the current master, with which Locker.Check reads that server's settings.
func (w *Watch) MasterDialer() (backend.Dialer, error) {
	r, ok := w.wire.(*Redis)
	if !ok {
		return nil, nil //nolint:nilnil // the fake sentinels of tests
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
	if kept, ok := w.wire.(*Redis); ok {
		kept.close()
	}
}

// Wait blocks until the goroutines that Close has stopped have returned.
func (w *Watch) Wait() { w.wg.Wait() }

// hasFoundMaster reports whether any lookup has succeeded.
func (w *Watch) hasFoundMaster() bool {
	addr, _ := w.currentMaster()
	return addr != ""
}

// NewWatch returns a Watch of g, with a voter that dials through it. holdsLeases reports whether the Locker holds
// leases.
func NewWatch(g *Group, c node.Config, source clock.Source, watcher node.Watcher, holdsLeases func() bool) *Watch {
	w := &Watch{
		group: g, wire: g.Wire, holdsLeases: holdsLeases, clock: source, timeout: c.Timeout, quarantine: c.Deployment.Quarantine + trust.DeposedFor,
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

	if g.client != nil {
		w.search = newSearch(w.ctx, w.wire)
	} else {
		w.roster.Store(&roster{name: g.Name, addrs: g.Addrs, size: len(g.Addrs)})
	}

	w.voter = node.NewVoter(c, w, source, watcher)
	return w
}

// currentMaster returns the address of the master that a majority last reported, and false once the Watch is closed.
func (w *Watch) currentMaster() (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current, !w.closed
}
