package node

import (
	"sync"
	"time"
)

// Siblings is what the buckets on one connection of a Cluster know of its server's refusal. That concerns them all, so
// they share the retries which a single pipeline would make. It is safe for concurrent use, and its mutex is taken after a
// Voter's.
type Siblings struct {
	mu      sync.Mutex
	refuses bool          // no write test has passed since the server last refused a bucket
	testAt  time.Duration // monotonic: while refuses is set, the earliest time of any bucket's next write test
	repeats Allowance     // of repeated deletes
}

// takeWriteTest reports whether a bucket is to send the write test that is due. If so, no other does until next, unless
// the test passes. Times are monotonic. s may be nil.
func (s *Siblings) takeWriteTest(now, next time.Duration) bool {
	if s == nil {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuses && now < s.testAt {
		return false
	}
	s.testAt = next
	return true
}

// isRefusing reports whether no write test has passed since the server last refused a bucket. s may be nil.
func (s *Siblings) isRefusing() bool {
	if s == nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refuses
}

// recordRefusal records whether the server refuses locks. s may be nil.
func (s *Siblings) recordRefusal(refuses bool) {
	if s == nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuses = refuses
}

// withRepeats calls f with the allowance of repeated deletes: that of all siblings, or else the pipeline's own.
func (p *Pipeline) withRepeats(f func(*Allowance)) {
	s := p.siblings
	if s == nil {
		f(&p.owed.repeats)
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.repeats)
}
