package hedge

import (
	"sync"
	"time"
)

// This file decides when a late attempt gets another beside it. If the server is overloaded, each further attempt costs it
// a handshake, and a fleet of clients can keep it down that way. If the network has swallowed the attempt, only another
// one finds out when that is over. The two look alike, so the pause grows unless a lease is at stake.

// The bounds of the time from the start of an attempt to that of the next. They limit a rate, and are no timeouts.
const (
	minPause = 50 * time.Millisecond

	maxPause        = 500 * time.Millisecond  // while Holding
	maxPauseInUse   = 2500 * time.Millisecond // less its jitter, still about the interval of a healthy endpoint's probes
	maxPauseResting = 8 * time.Second         // as between idle dials
)

// maxUsualHolding limits for how long a lease waits for an attempt that is only as late as the last one. The server may
// be quick again, and the attempt lost.
const maxUsualHolding = 2 * time.Second

// paceMemory is for how long a Pace remembers. It spans one whole attempt, and the pause before the next.
const paceMemory = 2 * Overtime

// Pace is what one activity, such as the dials of a node, remembers from one [Do] to the next. Each would otherwise begin
// with the shortest pauses again. It is safe for concurrent use.
type Pace struct {
	// These are set before the first use.
	Demand *Demand
	// IsRoutine says that the work recurs every second or two, as a lookup does. Only then does the time that it took last show
	// how the server is now, and only then does a lease wait for that time.
	IsRoutine bool

	mu       sync.Mutex
	usual    time.Duration // how long the last success took, if it was late
	misses   int           // how many attempts in a row were late or refused since then
	learntAt time.Time     // when either was set
}

// pause returns the least time from the start of an attempt to that of the next. attempt counts from 0 in each Do.
func (p *Pace) pause(attempt int, timeout time.Duration) time.Duration {
	usual, misses := p.recall()
	need := p.Demand.Need()

	// The second attempt is due when the first is late. For a server that is known to be slow, that is later.
	first := min(max(timeout, minPause), maxPause)
	further := min(max(2*timeout, minPause), maxPause)
	switch {
	case need == Holding && attempt == 0 && p.IsRoutine:
		return min(first+usual, maxUsualHolding)
	case need == Holding && attempt == 0:
		return first
	case need == Holding:
		return further // needs no jitter, since each client's renewals have their own phase
	case misses == 0 && usual == 0:
		return first
	}

	// The answers of an overloaded server vary widely, so an attempt gets twice the time of the last.
	backoff := max(further<<max(misses-1, 0), 2*usual)
	return NewJitter().Shorten(min(backoff, need.longestPause()))
}

// longestPause returns for how long a Locker that is not Holding lets a late request go on alone.
func (n Need) longestPause() time.Duration {
	if n == Resting {
		return maxPauseResting
	}
	return maxPauseInUse
}

// recall returns the usual time and the misses, unless they are too old to say anything about the server.
func (p *Pace) recall() (usual time.Duration, misses int) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if time.Since(p.learntAt) > paceMemory {
		p.usual = 0
		p.misses = 0
	}
	return p.usual, p.misses
}

// maxMisses is enough doublings to take minPause beyond every limit.
const maxMisses = 10

// recordMiss records that an attempt was late, or was refused beside a late one.
func (p *Pace) recordMiss() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.misses = min(p.misses+1, maxMisses)
	p.learntAt = time.Now()
}

// recordSuccess records that an attempt has succeeded. lateFor is how long it took, or 0 if it was in time.
func (p *Pace) recordSuccess(lateFor time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usual = lateFor
	p.misses = 0
	p.learntAt = time.Now()
}
