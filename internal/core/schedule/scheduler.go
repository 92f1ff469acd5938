package schedule

import (
	"container/heap"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Lease is what a Scheduler looks at. Neither method is called under the Scheduler's mutex.
type Lease interface {
	// Expire ends the lease if its time is up, and says whether it did.
	Expire(now clock.Moment) bool
	// Tick renews the lease, or frees what it left.
	Tick(now clock.Moment)
}

// Entry is the place of a lease in a Scheduler. It is a part of the lease, so it costs no allocation.
type Entry[L any] struct {
	Lease L
	due   time.Duration // when the Scheduler looks again…
	ends  time.Duration // …and at the latest
	slot  int           // its index in the heap, plus one; 0 outside
}

// Scheduler keeps every lease of a Locker: one heap, one timer, and at most one
// goroutine, which lives while something is due. Ten thousand leases need no
// ten thousand goroutines; what falls due together goes out together, in the
// pipelines' batches.
type Scheduler[L Lease] struct {
	clock clock.Source

	mu     sync.Mutex
	queue  dueQueue[L]
	armed  time.Duration // monotonic; what the timer is set to
	stop   func() bool
	firing bool
	closed bool
	idle   sync.Cond     // firing is over
	last   clock.Instant // when it fired last
	empty  chan struct{} // closed once no lease is left; nil while nobody waits for that
}

// clockCheckEvery is how often the clocks are compared while a lease stands: a machine
// that was suspended finds its leases ended at most this long after it resumed,
// although its timers stood still (hazard H23). No node is asked for that.
const clockCheckEvery = 500 * time.Millisecond

// slack is how far the clocks may part between two firings of a machine that did not sleep. The clocks
// are all local.
const slack = 5 * time.Millisecond

// New makes a Scheduler without leases.
func New[L Lease](c clock.Source) *Scheduler[L] {
	s := &Scheduler[L]{clock: c, armed: math.MaxInt64}
	s.idle.L = &s.mu
	return s
}

// dueQueue is a heap of leases by when they are due.
type dueQueue[L any] []*Entry[L]

func (q dueQueue[L]) Len() int           { return len(q) }
func (q dueQueue[L]) Less(i, j int) bool { return q[i].due < q[j].due }
func (q dueQueue[L]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].slot, q[j].slot = i+1, j+1
}

// Push is for container/heap.
func (q *dueQueue[L]) Push(x any) {
	e := x.(*Entry[L])
	e.slot = len(*q) + 1
	*q = append(*q, e)
}

// Pop is for container/heap.
func (q *dueQueue[L]) Pop() any {
	old := *q
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	e.slot = 0
	return e
}

// Set makes the scheduler look at e at the given monotonic time, and at its end, which
// is when e must not be relied on any more, or may be freed.
func (s *Scheduler[L]) Set(e *Entry[L], due, end time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	e.due, e.ends = min(due, end), end
	if e.slot == 0 {
		heap.Push(&s.queue, e)
	} else {
		heap.Fix(&s.queue, e.slot-1)
	}
	s.arm()
}

// Drop forgets e.
func (s *Scheduler[L]) Drop(e *Entry[L]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.slot != 0 {
		heap.Remove(&s.queue, e.slot-1)
		s.wakeIfEmpty()
	}
}

// Emptied returns a channel that is closed once the Scheduler keeps no lease.
func (s *Scheduler[L]) Emptied() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.empty == nil {
		s.empty = make(chan struct{})
	}
	empty := s.empty
	s.wakeIfEmpty()
	return empty
}

// wakeIfEmpty closes the channel of Emptied if no lease is left. s.mu must be held.
func (s *Scheduler[L]) wakeIfEmpty() {
	if s.empty != nil && len(s.queue) == 0 {
		close(s.empty)
		s.empty = nil
	}
}

// arm sets the timer for what is due first. A timer that fires too early costs
// one look at the heap, so it is only ever moved forward.
func (s *Scheduler[L]) arm() {
	if s.firing || s.closed || len(s.queue) == 0 || s.armed <= s.queue[0].due {
		return
	}
	now := clock.Quick(s.clock).Mono
	at := min(s.queue[0].due, now+clockCheckEvery)
	if s.armed <= at {
		return
	}
	if s.stop != nil {
		s.stop()
	}
	s.armed = at
	s.stop = s.clock.AfterFunc(max(at-now, 0), s.Fire)
}

// TicksAtOnce is how many leases are renewed or freed before the scheduler looks again
// whether others end meanwhile.
const TicksAtOnce = 32

// Fire deals with everything that is due. Leases whose time is up end first: somebody
// relies on that, whereas renewals have time, and what is over may be freed at any time.
func (s *Scheduler[L]) Fire() {
	all, ok := s.begin()
	if !ok {
		return
	}
	var rest []*Entry[L]
	for {
		for _, e := range s.due(all) {
			if !e.Lease.Expire(clock.Read(s.clock)) {
				rest = append(rest, e)
			}
		}
		if all = false; len(rest) == 0 {
			break
		}
		now := rest[:min(len(rest), TicksAtOnce)]
		for _, e := range now {
			e.Lease.Tick(clock.Read(s.clock))
		}
		clear(now)
		rest = rest[len(now):]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firing = false
	s.arm()
	s.idle.Broadcast()
}

// begin is the start of a firing, unless another one is under way. all: the machine
// slept, so every lease is to be looked at.
func (s *Scheduler[L]) begin() (all, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.firing || s.closed {
		return false, false
	}
	s.firing = true
	s.armed = math.MaxInt64
	now := clock.Read(s.clock)
	// The other clocks went on without the monotonic one, on which things are due.
	all = s.last != (clock.Instant{}) && now.Since(s.last) > now.Mono-s.last.Mono+slack
	s.last = now.Instant
	return all, true
}

// due gives the leases that have to be looked at. They stay in the queue, until their end:
// one that waits for its look is not forgotten by Close, nor does it outlive its time.
func (s *Scheduler[L]) due(all bool) (due []*Entry[L]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := clock.Quick(s.clock).Mono
	if s.closed {
		return nil
	}
	if all {
		due = slices.Clone(s.queue)
	}
	for len(s.queue) > 0 && s.queue[0].due <= now {
		e := s.queue[0]
		if e.due = e.ends; e.ends <= now {
			e.due = math.MaxInt64 // its look says when the next one is
		}
		heap.Fix(&s.queue, 0)
		if !all {
			due = append(due, e)
		}
	}
	return due
}

// Close forgets all leases, and returns them, once no tick runs any more.
func (s *Scheduler[L]) Close() []*Entry[L] {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.stop != nil {
		s.stop()
	}
	for s.firing {
		s.idle.Wait()
	}
	left := s.queue
	s.queue = nil
	s.wakeIfEmpty()
	for _, e := range left {
		e.slot = 0
	}
	return left
}

// All are the entries of this moment.
func (s *Scheduler[L]) All() []*Entry[L] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.queue)
}

// HasLeases reports whether the Scheduler keeps any lease.
func (s *Scheduler[L]) HasLeases() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) > 0
}
