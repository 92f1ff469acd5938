package fencing

import (
	"sync"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file is what a Locker remembers of the fences that its leases had. A grant takes a
// block of numbers, of which hand-overs may use the others. So may the next lease of the
// name, if nobody else was granted it in between: then the end of the block still stands at
// the counters, and to look there is all that a node has to do.

// generation is how many names make a generation, of which there are two.
const generation = 4096

// leftover is what a lease left of its block. None: end is 0.
type leftover struct {
	next, end int64         // the numbers
	since     clock.Instant // when the block was asked for
}

// Leftovers are those of names that had a fence lately.
type Leftovers struct {
	mu          sync.Mutex
	now, before map[string]leftover
}

// take gives what is left for a counter, once, and says whether that had been seen lately.
func (s *Leftovers) take(key string) (left leftover, seen bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left, seen = s.now[key]; !seen {
		left, seen = s.before[key]
	}
	s.put(key, leftover{})
	return left, seen
}

// keep remembers what a lease that is over has left.
func (s *Leftovers) keep(key string, left leftover) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(key, left)
}

func (s *Leftovers) put(key string, left leftover) {
	if _, ok := s.now[key]; !ok && len(s.now) >= generation || s.now == nil {
		s.now, s.before = make(map[string]leftover), s.now
	}
	s.now[key] = left
}

// LoadLeftover looks for numbers that are left for the name. They are no good where a node may have
// lost what others were granted since, and votes again: it has the old end then, while the
// script would go by its clock. For half the quarantine that cannot be.
func (f *Attempt) LoadLeftover(s *Leftovers, d *node.Deployment, now clock.Instant) {
	left, seen := s.take(f.Key)
	f.Fresh, f.since = !seen, now
	if d.Mode == seal.Strict && now.Since(left.since) < d.Quarantine/2 {
		f.left, f.Known = left, left.end
	}
}

// IsReused says that the lease has the numbers that an earlier one left.
func (f *Attempt) IsReused() bool {
	return f.left.end > 0 && f.Value == f.left.end
}

// IsStale says that a node which lost a grant may be among those that showed the old end. That matters also where
// the lease takes a new block: such a node has not gone on from its clock.
func (f *Attempt) IsStale(now clock.Instant) bool {
	return f.left.end > 0 && now.Since(f.left.since).Microseconds() >= 4*f.Limit
}

// SaveLeftover keeps what is left of the block of a lease that is over.
func (f *Attempt) SaveLeftover(s *Leftovers, handed int32) {
	left := leftover{next: f.Number(handed) + 1, end: f.Value, since: f.since}
	if f.IsReused() {
		left.since = f.left.since
	}
	if left.next > left.end {
		left = leftover{}
	}
	s.keep(f.Key, left)
}
