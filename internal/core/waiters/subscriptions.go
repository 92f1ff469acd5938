package waiters

import (
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Subscriptions holds the pub/sub connections on which a Locker receives wake-ups: one for each node, shared by all its
// lines. They stay open while a caller waits, and for a short time afterwards; see [Linger].
type Subscriptions struct {
	// These do not change after NewLines.
	set     *nodeset.Set
	lines   listener
	channel string // the Locker's own channel, with a random name

	// mu guards the rest. It is never held during a call of lines, which takes the mutexes in the other order.
	mu     sync.Mutex
	at     []subscription // by node
	open   int            // the number of subscriptions that have a connection
	closed bool           // set by Close; no subscription opens afterwards
	wg     sync.WaitGroup // the goroutines of listen
}

// listener is the part of Lines that Subscriptions calls.
type listener interface {
	HandleWakeUp(who string, node int)
	HandleSubscriptionChange()
	NeedsWakeUps() bool
}

// NewSubscriptions returns Subscriptions that are not yet open. Pass them to [NewLines] before calling Open.
func NewSubscriptions(set *nodeset.Set) *Subscriptions {
	return &Subscriptions{set: set, channel: backend.ChannelPrefix + token.NewID(), at: make([]subscription, len(set.Voters))}
}

// subscription is the connection to one node.
type subscription struct {
	// The goroutine of listen, of which there is at most one. Open sets busy and starts it, and unregister clears busy.
	busy    bool
	dialled time.Time // when its dial began
	stale   bool      // Disconnect was called since then, so the connection is not to be used

	// The connection, from register until unregister.
	conn  backend.Subscription
	timer *time.Timer // runs closeIfIdle

	retryAt time.Time // no dial begins before this time; set when a dial fails or its connection ends at once
}

// Both durations start after a dial has ended, so neither limits the round-trip time.
const (
	Linger      = 3 * time.Second // an unused subscription is closed after one to two times Linger
	redialPause = time.Second     // the pause before a node whose subscription failed is dialled again
)

// IsSubscribed reports whether the subscription at node i is open. Only tests use it.
func (s *Subscriptions) IsSubscribed(i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[i].conn != nil
}

// Open starts to subscribe, in the background, at every node that supports it and has no subscription yet. It reports
// whether any node can wake this process, or soon will.
func (s *Subscriptions) Open() (canWake bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for i, v := range s.set.Voters {
		a := &s.at[i]
		if to, ok := v.Dialer().(backend.Listener); ok && s.shouldSubscribe(i) {
			a.busy = true
			a.stale = false
			a.dialled = time.Now()
			s.wg.Go(func() { s.listen(i, to) })
		}

		// A dial after a failure is likely to fail again, so the lines do not count on it.
		expectedSoon := a.busy && a.retryAt.IsZero()
		canWake = canWake || a.conn != nil || expectedSoon
	}
	return canWake
}

// shouldSubscribe reports whether a new subscription at node i is due. s.mu must be held.
func (s *Subscriptions) shouldSubscribe(i int) bool {
	if s.at[i].busy || s.closed {
		return false
	}

	// Serves means that the voter has an open connection, so a node that is down is not dialled.
	return s.set.Voters[i].Serves() && !time.Now().Before(s.at[i].retryAt)
}

// listen subscribes at node i, and passes each wake-up to the lines until the connection ends. It runs in its own
// goroutine.
func (s *Subscriptions) listen(i int, to backend.Listener) {
	defer func() {
		noneLeft := s.unregister(i)
		if noneLeft {
			s.lines.HandleSubscriptionChange()
		}
	}()

	// Errors are dropped, since wake-ups are only hints: the lines go on polling, and Open dials again.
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

// register records conn as the subscription at node i. ok is false if the dial is stale or s is closed. first reports
// that no other subscription is open.
func (s *Subscriptions) register(i int, conn backend.Subscription) (first, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	a := &s.at[i]
	if s.closed || a.stale {
		return false, false
	}

	a.conn = conn
	a.retryAt = time.Time{}
	a.timer = time.AfterFunc(Linger, func() { s.closeIfIdle(i, conn, false) })
	s.open++
	return s.open == 1, true
}

// unregister records that the subscription at node i, or its dial, has ended. It reports whether none is left open.
func (s *Subscriptions) unregister(i int) (noneLeft bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Every step of a waiting line calls Open. Without a pause, a node that refuses or drops subscriptions would be
	// dialled in a busy loop.
	a := &s.at[i]
	if a.conn == nil || time.Since(a.dialled) < redialPause {
		pause := redialPause
		if s.set.Voters[i].Config().Patience.IsCrowded() {
			pause = hedge.CrowdPause // the dial may only have been late
		}
		a.retryAt = time.Now().Add(hedge.NewJitter().Shorten(pause))
	}

	if a.conn != nil {
		a.timer.Stop()
		s.open--
	}
	a.conn = nil
	a.busy = false
	return s.open == 0
}

// closeIfIdle closes conn if no line needed it at two consecutive checks. wasIdle is the result of the previous check.
func (s *Subscriptions) closeIfIdle(i int, conn backend.Subscription, wasIdle bool) {
	// This call takes Lines.mu, which must not be taken under s.mu.
	isIdle := !s.lines.NeedsWakeUps()

	s.mu.Lock()
	defer s.mu.Unlock()

	switch a := &s.at[i]; {
	case a.conn != conn || s.closed: // conn has been closed already
	case !isIdle || !wasIdle:
		a.timer = time.AfterFunc(Linger, func() { s.closeIfIdle(i, conn, isIdle) })
	default:
		conn.Close() // listen then returns, and unregisters conn
	}
}

// Disconnect closes the subscription at node i, whose server is down, has been replaced, or refuses its seal and so
// cannot vote. The connection could otherwise stay open and never deliver a wake-up.
func (s *Subscriptions) Disconnect(i int) {
	s.mu.Lock()
	conn := s.at[i].conn
	s.at[i].stale = true
	s.mu.Unlock()

	if conn != nil {
		conn.Close()
	}
}

// Close closes all subscriptions and waits for their goroutines.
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

	// The goroutines need s.mu to unregister, so the wait comes after the unlock.
	s.wg.Wait()
}
