//go:build instrumented

package play

import (
	"cmp"
	"context"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the network of a storm. A batch takes time to reach its node, and may arrive after its sender has given
// up, behind the batches of a newer connection, or never.

// latencies has the values of storm.latency. With the first, a pipeline has only one batch in flight at a time.
var latencies = []time.Duration{node.NearLink / 3, time.Millisecond, 3 * time.Millisecond}

// longestDelay is how long a message may take in a lossy network.
const longestDelay = stormTTL / 3

// disturbs draws whether a fault hits a message, which happens once in so many while the network is lossy.
func (s *storm) disturbs(oneIn int) bool { return s.lossy && s.rand.IntN(oneIn) == 0 }

// drawDelay draws how long a message takes.
func (s *storm) drawDelay() time.Duration {
	if s.disturbs(20) {
		return s.upTo(longestDelay >> s.rand.IntN(5))
	}
	return s.upTo(s.latency)
}

// trip is what the network does to one batch.
type trip struct {
	there, back time.Duration // how long the batch takes, and its answer
	isLost      bool          // the batch does not arrive, and no later one of its connection does
	losesAnswer bool          // the node executes the batch, and the client does not hear of it
	resets      bool          // a proxy resets the client's side, and still forwards what it has read
}

// drawTrip draws the trip of a batch to n.
func (s *storm) drawTrip(n *memnode.Node, calls []backend.Call) trip {
	t := trip{there: s.drawDelay(), back: s.drawDelay(), isLost: s.disturbs(100)}
	if s.disturbs(s.resetOdds) {
		t.resets, t.there = true, s.upTo(longestDelay)
	}
	if s.faults.detour != nil && !s.calm && n == s.nodes[0] {
		return s.faults.detour(s, t, calls)
	}
	return t
}

// route leads from one process to one node.
type route struct {
	dialer
	s *storm
}

func (r route) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	defer interleave.Stop()
	if *r.cut {
		interleave.Sleep(timeout)
		return nil, errCut
	}
	began := time.Now()
	interleave.Sleep(r.s.upTo(r.s.latency))
	server, err := r.s.connect(ctx, cmp.Or(r.s.successors[r.n], r.n), timeout)
	if err != nil {
		return nil, err
	}
	return &link{route: r, began: began, server: server, timeout: hedge.Limit(ctx, timeout), changed: make(chan struct{}, 1)}, nil
}

// connect returns a connection to a server, which answers at once.
func (s *storm) connect(ctx context.Context, server *memnode.Node, timeout time.Duration) (backend.Conn, error) {
	if s.isOnCluster() {
		return s.group.cluster.connect(ctx, server, timeout)
	}
	return server.Dialer().Dial(ctx, timeout)
}

func (r route) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	r.n = cmp.Or(r.s.successors[r.n], r.n)
	sub, err := r.dialer.Listen(ctx, channel, timeout)
	if err != nil {
		return nil, err
	}
	return lossySubscription{sub, r.s}, nil
}

// lossySubscription delays and loses wake-ups.
type lossySubscription struct {
	backend.Subscription
	s *storm
}

func (l lossySubscription) Next() (string, error) {
	for {
		message, err := l.Subscription.Next()
		if err != nil {
			return "", err
		}
		if !l.s.faults.deaf && !l.s.disturbs(10) {
			interleave.Sleep(l.s.drawDelay())
			return message, nil
		}
	}
}

// link is a connection over a route. Like TCP it keeps the order of its batches, and delivers them after Close too.
type link struct {
	route       route
	began       time.Time    // when its dial did
	server      backend.Conn // answers at once
	timeout     time.Duration
	inTransit   []func() // what each message does when it reaches the node, oldest first
	lastArrival time.Time
	unread      []*batch
	lost        bool          // a batch was lost, so no later one arrives
	err         error         // why the client cannot use the link any more
	changed     chan struct{} // wakes Receive
}

// batch is the outcome of one Send.
type batch struct {
	replies  []backend.Reply
	err      error
	answered bool // the outcome has reached the client
}

func (l *link) Send(calls []backend.Call) {
	interleave.Stop()
	s, b := l.route.s, &batch{replies: make([]backend.Reply, len(calls))}
	l.unread = append(l.unread, b)
	if l.lost = l.lost || *l.route.cut; l.lost || l.err != nil {
		return
	}

	trip := s.drawTrip(l.route.n, calls)
	if l.lost = trip.isLost; l.lost {
		return
	}
	if trip.resets {
		l.fail(syscall.ECONNRESET)
	}

	calls = slices.Clone(calls)
	l.transmit(trip.there, func() {
		b.err = backend.Do(l.server, calls, b.replies)
		s.checkLemma()
		s.checkBrokenKeys()
		s.checkStaysUnlocked()
		s.observeCalls(l.route.n, calls)
		s.observeProbe(l.began, calls, b)

		if trip.losesAnswer {
			return
		}
		interleave.AfterFunc(trip.back, func() {
			b.answered = true
			l.wake()
		})
	})
}

// transmit calls arrive after the delay, and after all earlier messages have arrived.
func (l *link) transmit(delay time.Duration, arrive func()) {
	delay = max(delay, time.Until(l.lastArrival))
	l.lastArrival = time.Now().Add(delay)
	l.inTransit = append(l.inTransit, arrive)
	interleave.AfterFunc(delay, func() {
		oldest := l.inTransit[0] // the schedule may run the timers in any order
		l.inTransit = l.inTransit[1:]
		oldest()
	})
}

func (l *link) Receive(_ []backend.Call, replies []backend.Reply) error {
	b := l.unread[0]
	l.unread = l.unread[1:]
	timer := interleave.AfterFunc(l.timeout, func() {
		if !b.answered {
			l.fail(errCut)
		}
	})
	defer timer.Stop()
	for l.err == nil && !b.answered {
		<-l.changed
		interleave.Stop()
	}
	if l.err == nil {
		l.err = b.err
		copy(replies, b.replies)
	}
	return l.err
}

// Watch reports a hang-up at once, without the delay of the network.
func (l *link) Watch() <-chan struct{} { return l.server.(backend.WatchedConn).Watch() }

func (l *link) Close() {
	l.fail(os.ErrClosed)
	l.transmit(l.route.s.latency, l.server.Close)
}

// fail makes the link unusable for the client.
func (l *link) fail(err error) {
	if l.err == nil {
		l.err = err
	}
	l.wake()
}

func (l *link) wake() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}
