package hedge

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file tells whether a node's server has so many clients that their handshakes could overload it. The connection check
// shows their number.

// crowdSize is the number of connections from which a server is crowded. The n-th Locker to connect sees at least n, so fewer
// than crowdSize Lockers take a server for quiet, however large the fleet is.
const crowdSize = 200

// crowdMemory is for how long a server stays crowded although it shows fewer clients. After a restart or a failover, the
// crowd is on its way.
const crowdMemory = 2 * time.Minute

// The first Lockers of a fleet find its server quiet. So a new Locker counts again after firstRecount, and then whenever
// its age has doubled, for as long as the number grows. After lastRecount the regular checks do.
const (
	firstRecount = 2 * time.Second
	lastRecount  = time.Minute
)

// crowd is what the connection checks of a node have shown. The times are monotonic.
type crowd struct {
	isFleet atomic.Bool // see RecordFleet

	mu      sync.Mutex
	clients int           // of the last count
	size    int           // the largest recent count; 0 if the server is not crowded
	largeAt time.Duration // when a server last showed that

	firstAt    time.Duration // of the first count
	recountAge time.Duration // the time after firstAt at which the next is due; 0 if none is
	recounted  int           // clients, when the last recount was sent
}

// RecordClients records how many connections a server of the node has at the monotonic time now.
func (p *Patience) RecordClients(clients int, now time.Duration) {
	if p == nil {
		return
	}

	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()

	// A server that hides its clients shows 0, and another count would show no more.
	if c.clients == 0 && clients > 0 {
		c.firstAt = now
		c.recountAge = NewJitter().Shorten(firstRecount)
	}
	c.clients = clients

	// After a failover the first clients find only a part of the crowd, so a lower count replaces only an old one.
	if clients >= c.size || now-c.largeAt >= crowdMemory {
		c.size = clients
		c.largeAt = now
	}
	if c.size < crowdSize {
		c.size = 0
	}
}

// TakeRecount reports whether a batch that is sent at the monotonic time now should carry a connection check. If so, the next
// is due only later.
func (p *Patience) TakeRecount(now time.Duration) bool {
	if p == nil {
		return false
	}

	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()

	age := now - c.firstAt
	if c.recountAge == 0 || age < c.recountAge {
		return false
	}

	hasGrown := c.clients > c.recounted
	c.recounted = c.clients
	c.recountAge = 2 * age
	if !hasGrown || c.recountAge >= lastRecount {
		c.recountAge = 0
	}
	return hasGrown
}

// IsCrowded reports whether the node's server is crowded.
func (p *Patience) IsCrowded() bool { return p.Crowd() > 0 }

// RecordFleet records whether other Lockers are known to use the node. A crowd alone may be the pools of an application.
func (p *Patience) RecordFleet(isFleet bool) {
	if p != nil {
		p.crowd.isFleet.Store(isFleet)
	}
}

// handshakeTime is twice what a TLS handshake costs a server with a key of RSA 2048, since the server has other work too.
const handshakeTime = 2 * time.Millisecond

// fleetRound returns how long the server of a known fleet may need to open each of its connections anew, and otherwise 0. If
// the clients tried again sooner, it would never catch up. The limit lets two steps of a dial use up their overtime.
func (p *Patience) fleetRound() time.Duration {
	if p == nil || !p.crowd.isFleet.Load() {
		return 0
	}
	return min(clock.Of(int64(p.Crowd()), handshakeTime), 2*Overtime)
}

// Crowd returns the most connections that the node's server has shown lately, or 0 if it is not crowded.
func (p *Patience) Crowd() int {
	if p == nil {
		return 0
	}

	p.crowd.mu.Lock()
	defer p.crowd.mu.Unlock()
	return p.crowd.size
}
