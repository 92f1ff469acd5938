package waiters

import (
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Subscriptions are the connections by which a Locker is woken: one to each node, for all its lines. They are open
// while somebody waits, and a little longer.
type Subscriptions struct {
	set     *nodeset.Set
	lines   listener
	channel string // random: this Locker's
	mu      sync.Mutex
	at      []subscription
	open    int // how many have a connection
	closed  bool
	wg      sync.WaitGroup
}

// listener is who relies on subscriptions.
type listener interface {
	HandleWakeUp(who string, node int)
	HandleSubscriptionChange()
	NeedsWakeUps() bool
}

// NewSubscriptions does no I/O. They are to be given to [NewLines] before one is opened.
func NewSubscriptions(set *nodeset.Set) *Subscriptions {
	return &Subscriptions{set: set, channel: backend.ChannelPrefix + node.NewID(), at: make([]subscription, len(set.Voters))}
}

// subscription is the connection to one node.
type subscription struct {
	conn    backend.Subscription
	dialled time.Time   // when its last dial began
	busy    bool        // it is being dialled, or stands
	stale   bool        // it is being dialled to a server that has lost the vote since
	retryAt time.Time   // until then it is not tried again
	timer   *time.Timer // looks whether anybody still listens
}

// How long subscriptions and their failures are kept. Both times begin after a dial has ended, and bound no
// round trip.
const (
	Linger      = 3 * time.Second // a subscription that nobody needs any more is closed after once to twice that
	redialPause = time.Second     // before a node whose subscription failed is tried again
)

// IsSubscribed says whether a node can wake us already.
func (s *Subscriptions) IsSubscribed(i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[i].conn != nil
}

// Open begins to subscribe at every node where that is possible and has not been done. It returns whether any node can
// wake this process, or is about to.
func (s *Subscriptions) Open() (canWake bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, v := range s.set.Voters {
		a := &s.at[i]
		if to, ok := v.Dialer().(backend.Listener); ok && !a.busy && !s.closed && v.Serves() && !time.Now().Before(a.retryAt) {
			a.busy, a.stale, a.dialled = true, false, time.Now()
			s.wg.Go(func() { s.listen(i, to) })
		}
		canWake = canWake || a.conn != nil || a.busy && a.retryAt.IsZero()
	}
	return canWake
}

// listen is the goroutine of one subscription.
func (s *Subscriptions) listen(i int, to backend.Listener) {
	defer func() {
		if s.unregister(i) {
			s.lines.HandleSubscriptionChange()
		}
	}()
	conn, err := to.Listen(s.set.Following(), s.channel, s.set.Timeout)
	if err != nil {
		return
	}
	defer conn.Close()
	first, ok := s.register(i, conn)
	if first {
		s.lines.HandleSubscriptionChange()
	}
	for ok {
		m, err := conn.Next()
		if err != nil {
			return
		}
		if who, ok := strings.CutPrefix(m, backend.WakeUp); ok {
			s.lines.HandleWakeUp(who, i)
		}
	}
}

// register records a subscription, unless it is stale or all are closed. first says that it is the only one.
func (s *Subscriptions) register(i int, conn backend.Subscription) (first, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.at[i]
	if s.closed || a.stale {
		return false, false
	}
	a.conn, a.retryAt = conn, time.Time{}
	a.timer = time.AfterFunc(Linger, func() { s.closeIfIdle(i, conn, false) })
	s.open++
	return s.open == 1, true
}

// drop records the end of a subscription or of its dial, and returns whether none is left.
func (s *Subscriptions) unregister(i int) (noneLeft bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.at[i]
	if a.conn == nil || time.Since(a.dialled) < redialPause {
		a.retryAt = time.Now().Add(redialPause)
	}
	if a.conn != nil {
		a.timer.Stop()
		s.open--
	}
	a.conn, a.busy = nil, false
	return s.open == 0
}

// closeIfIdle closes a subscription that nobody has needed twice in a row.
func (s *Subscriptions) closeIfIdle(i int, conn backend.Subscription, unused bool) {
	used := s.lines.NeedsWakeUps()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a := &s.at[i]; {
	case a.conn != conn || s.closed:
	case used || !unused:
		a.timer = time.AfterFunc(Linger, func() { s.closeIfIdle(i, conn, !used) })
	default:
		conn.Close() // listen sees it, and drops it
	}
}

// Disconnect closes the subscription at a server that does not vote any more. Its connection may stay open and bring no wake-up.
func (s *Subscriptions) Disconnect(i int) {
	s.mu.Lock()
	conn := s.at[i].conn
	s.at[i].stale = true
	s.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
}

// Close ends all subscriptions and waits for them.
func (s *Subscriptions) Close() {
	s.mu.Lock()
	s.closed = true
	for i := range s.at {
		if a := &s.at[i]; a.conn != nil {
			a.timer.Stop()
			a.conn.Close()
		}
	}
	s.mu.Unlock()
	s.wg.Wait()
}
