package fencing

import (
	"sync"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file keeps the numbers that a Locker's leases did not use. A grant takes a block of numbers. The lease uses the
// first, and hand-overs may use the others. So may the Locker's next lease of the lock, if nobody else was granted the
// lock in between. In that case the counters still show the end of the block, and a node only has to read its counter.

// generation is the number of locks in each of the two maps of Leftovers. When the newer is full, the older is dropped.
const generation = 4096

// leftover is the unused part of a block. If there is none, end is 0.
type leftover struct {
	next, end int64         // the first and the last unused number
	since     clock.Instant // when the block was requested
}

// Leftovers holds the leftovers of the locks that were recently acquired with fencing.
type Leftovers struct {
	mu          sync.Mutex
	now, before map[string]leftover
}

// take removes and returns the leftover for a counter's key, and reports whether that key was used recently.
func (s *Leftovers) take(key string) (left leftover, seen bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left, seen = s.now[key]; !seen {
		left, seen = s.before[key]
	}
	s.put(key, leftover{})
	return left, seen
}

// keep stores the leftover of a lease that has ended.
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

// LoadLeftover takes the lock's leftover from s, if it is safe to use. It is unsafe if a node may have lost later grants
// and be voting again: that node would show the old end of the block, where the script would continue from its clock.
// In strict mode this cannot happen within half the quarantine.
func (f *Attempt) LoadLeftover(s *Leftovers, d *node.Deployment, now clock.Instant) {
	left, seen := s.take(f.Key)
	f.Fresh, f.since = !seen, now
	if d.Mode == seal.Strict && now.Since(left.since) < d.Quarantine/2 { //mutant:OldNumbers true
		f.left, f.Known = left, left.end
	}
}

// IsReused reports whether the lease uses the numbers that an earlier lease left.
func (f *Attempt) IsReused() bool {
	return f.left.end > 0 && f.Value == f.left.end //mutant:BlindNumbers f.left.end > 0
}

// IsStale reports whether the leftover has become so old that a node which showed its end may have lost a later grant.
// This matters even if the lease takes a new block, because such a node has not continued from its clock.
func (f *Attempt) IsStale(now clock.Instant) bool {
	//mutant:OldEnd if !f.IsReused() { return false }
	return f.left.end > 0 && now.Since(f.left.since).Microseconds() >= 4*f.Limit //mutant:OldNumbers false
}

// SaveLeftover stores in s the unused numbers of a lease that has ended after handed hand-overs.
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
