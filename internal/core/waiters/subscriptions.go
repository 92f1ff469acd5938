package waiters

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Subscriptions are the connections by which a Locker is woken: at most one per node, open
// while somebody waits there and a little longer, shared by all names.
type Subscriptions struct {
	Fair FairCallers

	set     *nodeset.Set
	lines   listener
	channel string // random: this Locker's
	mu      sync.Mutex
	at      []subscription
	closed  bool
	wg      sync.WaitGroup
}

// listener is who relies on subscriptions.
type listener interface {
	Heard(name string, node int, spent bool)
	Deafened(node int)
	Listening(node int) bool
}

// NewSubscriptions does no I/O. They are to be given to [NewLines] before one is opened.
func NewSubscriptions(set *nodeset.Set) *Subscriptions {
	s := &Subscriptions{set: set, channel: backend.ChannelPrefix + node.NewID(), at: make([]subscription, len(set.Voters))}
	s.Fair.subs = s
	return s
}

// subscription is the connection to one node.
type subscription struct {
	conn  backend.Subscription
	ready chan struct{} // closed when the dial that is out has ended; nil when none is
	deaf  time.Time     // until then it is not tried again
	timer *time.Timer   // looks whether anybody still listens
}

// How long subscriptions and their failures are kept. Both times begin after a dial has ended, and bound no
// round trip.
const (
	Linger  = 3 * time.Second // a subscription that nobody needs any more is closed after once to twice that
	shunFor = time.Second     // before a node that could not be listened to is tried again
)

// jitter is d, a tenth more or less.
func jitter(d time.Duration) time.Duration {
	return d - d/10 + rand.N(d/5+1)
}

// Rank is the weight of a node for a name. The heaviest that is healthy is the
// name's designated node. It need not be the same for all processes: a release on
// each node wakes one who waits there.
func Rank(node, name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(node)) // never fails
	_, _ = h.Write([]byte{0})
	_, _ = h.Write([]byte(name))
	x := h.Sum64() // whose last bytes hardly mix
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	return x ^ x>>33
}

// Designated is the node through which a name's waiters are woken: the first of
// its ranking that is connected, out of quarantine and can be listened to; -1 for
// none. Of a Cluster that is said of the name's bucket, which WithBucket may have
// chosen.
func (s *Subscriptions) Designated(name, bucket string) int {
	best, most := -1, uint64(0)
	for i := range s.set.Voters {
		v := s.set.ServesAt(i, name, bucket)
		if r := Rank(s.set.Names[i], name); (best < 0 || r > most) && v.Serves() && !v.Quarantined() && s.can(i) {
			best, most = i, r
		}
	}
	return best
}

// can says whether a node may be listened to.
func (s *Subscriptions) can(i int) bool {
	if _, ok := s.set.Voters[i].Dialer().(backend.Listener); !ok {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.closed && (s.at[i].deaf.IsZero() || time.Now().After(s.at[i].deaf))
}

// Hears says whether a node can wake us already.
func (s *Subscriptions) Hears(i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at[i].conn != nil
}

// Open makes sure that the node can wake us, within ctx.
func (s *Subscriptions) Open(ctx context.Context, i int) bool {
	for {
		s.mu.Lock()
		a := &s.at[i]
		if s.closed || !a.deaf.IsZero() && time.Now().Before(a.deaf) {
			s.mu.Unlock()
			return false
		}
		if a.conn != nil {
			s.mu.Unlock()
			return true
		}
		if a.ready == nil {
			a.ready = make(chan struct{})
			s.wg.Go(func() { s.listen(i) })
		}
		ready := a.ready
		s.mu.Unlock()
		select {
		case <-ready:
		case <-ctx.Done():
			return false
		case <-s.set.Closed:
			return false
		}
	}
}

// listen is the goroutine of one subscription.
func (s *Subscriptions) listen(i int) {
	conn, err := s.set.Voters[i].Dialer().(backend.Listener).Listen(s.set.Following(), s.channel, s.set.Timeout)
	s.mu.Lock()
	a := &s.at[i]
	close(a.ready)
	a.ready = nil
	if err != nil || s.closed {
		a.deaf = time.Now().Add(shunFor)
		s.mu.Unlock()
		if err == nil {
			conn.Close()
		}
		return
	}
	a.conn, a.deaf = conn, time.Time{}
	a.timer = time.AfterFunc(Linger, func() { s.idle(i, conn, false) })
	s.mu.Unlock()
	for {
		m, err := conn.Next()
		if err != nil {
			break
		}
		if who, ok := strings.CutPrefix(m, "2"); ok {
			s.Fair.Heard(who, i)
		} else if name, ok := strings.CutPrefix(m[min(1, len(m)):], s.set.Prefix); ok && m != "" {
			s.lines.Heard(name, i, m[0] == '1')
		}
	}
	s.drop(i, conn)
}

// drop closes a subscription, and tells those who relied on it.
func (s *Subscriptions) drop(i int, conn backend.Subscription) {
	s.mu.Lock()
	if a := &s.at[i]; a.conn == conn {
		a.conn = nil
		a.timer.Stop()
	}
	s.mu.Unlock()
	conn.Close()
	s.lines.Deafened(i)
	s.Fair.Deafened(i)
}

// idle closes a subscription that nobody has needed twice in a row.
func (s *Subscriptions) idle(i int, conn backend.Subscription, unused bool) {
	used := s.lines.Listening(i) || s.Fair.Listening(i)
	s.mu.Lock()
	a := &s.at[i]
	if a.conn != conn || s.closed {
		s.mu.Unlock()
		return
	}
	if used || !unused {
		a.timer = time.AfterFunc(Linger, func() { s.idle(i, conn, !used) })
		s.mu.Unlock()
		return
	}
	s.mu.Unlock()
	conn.Close() // listen sees it, and drops it
}

// Lost is a node that does not vote any more: who waits there moves on at once,
// instead of relying on a connection that may be as dead without saying so.
func (s *Subscriptions) Lost(i int) {
	s.mu.Lock()
	conn := s.at[i].conn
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

// sendUnregister takes the process off a node's list, without waiting for it.
func (s *Subscriptions) sendUnregister(name, bucket string, node int) {
	s.sendWake(backend.Unregister, name, bucket, node)
}

// sendPassOn lets a node wake the next, without waiting for it.
func (s *Subscriptions) sendPassOn(name, bucket string, node int) {
	s.sendWake(backend.PassOn, name, bucket, node)
}

func (s *Subscriptions) sendWake(op backend.Op, name, bucket string, place int) {
	if place < 0 {
		return
	}
	key := backend.WakePrefix + s.set.Prefix + name
	own := &backend.Call{Op: op, Key: key[len(backend.WakePrefix):], Spot: bucket, WakeKey: key, Channel: s.channel}
	s.set.Voters[place].Submit(&node.Call{Op: op, Node: int32(place), Own: own}, clock.Quick(s.set.Clock), false)
}

// register puts the process on a node's list of those who wait for a name.
func (s *Subscriptions) register(ctx context.Context, name, bucket string, at int) bool {
	answers, err := s.set.Ask(ctx, []int{at}, func(int) backend.Call {
		return backend.Call{
			Op: backend.Register, WakeKey: backend.WakePrefix + s.set.Prefix + name, Spot: s.set.Spot(name, bucket), Channel: s.channel,
			TTL: min(ListLife, s.set.Deployment.Quarantine.Truncate(time.Millisecond)),
		}
	})
	return err == nil && answers[at].Code == backend.OK
}

// shun keeps waiters away from a node for a moment.
func (s *Subscriptions) shun(at int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at[at].deaf = time.Now().Add(shunFor)
}
