package hedge

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file spaces out the attempts of one activity on a server with few clients. They cannot overload it, so the pauses
// are short. They grow only if the Locker holds no lease, to spare a server that is silent for long.

// The bounds of the shortest time from the start of an attempt to that of the next.
const (
	minPause = 50 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// paceMemory is for how long a Pace remembers. It spans one whole attempt, and the pause before the next.
const paceMemory = 2 * Overtime

// Pace is what one activity, such as the dials of a node, remembers from one [Do] to the next. Each would otherwise begin
// with the shortest pauses again. It is safe for concurrent use.
type Pace struct {
	Patience *Patience // set before the first use

	mu       sync.Mutex
	usual    time.Duration // how long the last success took, if it was late
	misses   int           // how many attempts in a row were late or refused since then
	learntAt time.Time     // when either was set
	backlog  backlog       // from the attempts, and from the connections that they have opened
}

// newWait returns the wait from an attempt that begins now to the next. attempt counts from 0 in each Do.
func (p *Pace) newWait(attempt int, timeout time.Duration) *wait {
	usual, misses := p.recall()
	need := p.Patience.Demand().Need()

	// The second attempt is due when the first is late. For a server that is known to be slow, that is later.
	first := min(max(timeout, minPause), maxPause)
	further := min(max(2*timeout, minPause), maxPause)
	w := p.newWaitSince(time.Now())
	w.least = further
	if attempt == 0 {
		w.least = first
	}

	switch {
	case need == Holding && attempt == 0:
		w.quiet = first + min(usual, maxUsual)
	case need == Holding: // needs no jitter, since each client's renewals have their own phase
	case misses > 0 || usual > 0:
		backoff := max(further<<max(misses-1, 0), 2*usual)
		w.quiet = w.jitter.Shorten(min(backoff, need.longestPause()))
	}
	return w
}

// newWaitSince returns the wait of a request of the activity that was sent at began.
func (p *Pace) newWaitSince(began time.Time) *wait {
	w := p.Patience.newWait(began)

	p.mu.Lock()
	defer p.mu.Unlock()
	w.backlog = p.backlog.current()
	return w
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
	p.backlog.record(lateFor)
	p.misses = 0
	p.learntAt = time.Now()
}

// recordAnswer records that a connection of the activity has answered, trip after the request.
func (p *Pace) recordAnswer(trip, timeout time.Duration) {
	if trip <= timeout {
		trip = 0
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.backlog.record(trip)
}

// recordFailure records that a request of the activity has ended with err.
func (p *Pace) recordFailure(err error) {
	if !diag.IsTimeout(err) {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.backlog.recordTimeout()
}
