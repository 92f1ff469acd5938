package hedge

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file tells whether so many Lockers use a node that their handshakes could overload its server. The server's connections are
// no sign of that, since most are usually the idle ones of an application's pools. So the Lockers count one another.

// CrowdSize is the number of Lockers from which a server is crowded. Their probes take a tenth of a core at 1 ms for a handshake.
// Without TLS it takes unencryptedFactor times as many.
const (
	CrowdSize         = 100
	unencryptedFactor = 10
)

// crowdMemory is for how long a server stays crowded although it shows fewer Lockers. After a restart or a failover, the
// crowd is on its way.
const crowdMemory = 2 * time.Minute

// crowd is what is known of a node's clients.
type crowd struct {
	mu          sync.Mutex
	connections int           // in the last connection check
	from        int           // how many Lockers make its server crowded
	size        int           // the largest recent count of Lockers
	largeAt     time.Duration // monotonic: when that was counted
	isCounted   bool          // a count has succeeded
}

// RecordConnections records how many connections a server of the node has, and whether it is reached without TLS.
func (p *Patience) RecordConnections(connections int, isUnencrypted bool) {
	if p == nil {
		return
	}

	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()

	c.connections = connections
	c.from = CrowdSize
	if isUnencrypted {
		c.from *= unencryptedFactor
	}
}

// MayBeCrowded reports whether the Lockers are worth counting. The first of a fleet find few connections, and stay uncounted
// until their next connection check.
func (p *Patience) MayBeCrowded() bool {
	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.size >= max(c.from, 1) || 3*c.connections > c.from
}

// RecordLockers records how many Lockers use the node at the monotonic time now.
func (p *Patience) RecordLockers(lockers int, now time.Duration) {
	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()

	// After a failover the first clients find only a part of the crowd, so a lower count replaces only an old one.
	switch {
	case lockers < c.size && !c.isCounted:
		c.largeAt = now - crowdMemory // the same goes for an overload, so an estimate lasts until the next count
	case lockers >= c.size || now-c.largeAt >= crowdMemory:
		c.size = lockers
		c.largeAt = now
	}
	c.isCounted = true
}

// RecordMissedCount records that the server has not answered a count. A fleet that starts at once may overload it before it is
// counted, so until the first count its connections stand in, two for each Locker.
func (p *Patience) RecordMissedCount() {
	c := &p.crowd
	c.mu.Lock()
	defer c.mu.Unlock()

	if !c.isCounted {
		c.size = c.connections / 2
	}
}

// IsCrowded reports whether the node's server is crowded.
func (p *Patience) IsCrowded() bool { return p.Crowd() > 0 }

// reconnectTime is what a Locker's two TLS handshakes cost a server with a key of RSA 2048, doubled since it has other work too.
const reconnectTime = 4 * time.Millisecond

// fleetRound returns how long a crowded server may need to connect each of its Lockers anew. If they tried again sooner, it would
// never catch up. The limit lets two steps of a dial use up their overtime.
func (p *Patience) fleetRound() time.Duration {
	return min(clock.Of(int64(p.Crowd()), reconnectTime), 2*Overtime)
}

// Crowd returns the most Lockers that have used the node lately, or 0 if its server is not crowded.
func (p *Patience) Crowd() int {
	if p == nil {
		return 0
	}

	p.crowd.mu.Lock()
	defer p.crowd.mu.Unlock()
	if p.crowd.size < p.crowd.from {
		return 0
	}
	return p.crowd.size
}
