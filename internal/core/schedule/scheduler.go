package schedule

import (
	"container/heap"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Lease is the interface through which a Scheduler calls a lease. Neither method is called under the Scheduler's mutex.
type Lease interface {
	// Expire ends the lease if it has expired, and reports whether it did.
	Expire(now clock.Moment) bool
	// Tick renews the lease, or deletes its keys if it has ended. It is called after Expire has returned false, and
	// must call Set if the lease is to be due again. After a suspend it is called even if the lease is not due.
	Tick(now clock.Moment)
}

// Entry is the element of a Scheduler's heap. It is stored inside the lease, so it needs no allocation.
type Entry[L any] struct {
	Lease L
	due   time.Duration // when the lease is next due, on the monotonic clock
	ends  time.Duration // when the lease ends, on the monotonic clock
	seen  time.Duration // when the lease was last found due, on the monotonic clock; MinInt64 before that
	slot  int32         // the index in the heap plus one; 0 if not in the heap

	exempt bool // Emptied does not wait for the entry
}

// Scheduler tracks all leases of a Locker with one heap, one timer and at most one goroutine, which runs only while a
// lease is due. Renewals that are due together are submitted together, so they share the pipelines' batches.
type Scheduler[L Lease] struct {
	clock clock.Source

	mu     sync.Mutex
	queue  dueQueue[L]
	exempt int           // how many entries of the queue are exempt
	armed  time.Duration // when the timer fires, on the monotonic clock; MaxInt64 if it is not set
	stop   func() bool   // stops the timer; nil until it is first set
	firing bool
	closed bool
	idle   sync.Cond     // broadcast when firing becomes false
	last   clock.Instant // when the clocks were last compared
	empty  chan struct{} // closed once no lease is left; nil while nobody waits for that
}

// clockCheckEvery is how often this machine's monotonic clock is compared with its boot and wall clocks while there are
// leases. Timers stop while a machine is suspended, so this bounds how long after a resume its expired leases are ended
// (hazard H23). The check contacts no node.
const clockCheckEvery = 500 * time.Millisecond

// slack is how far the local clocks may diverge between two comparisons before the machine is assumed to have been
// suspended.
const slack = 5 * time.Millisecond

// minGap is the shortest time between two calls of one lease, unless its end comes first. A lease that is always due
// would otherwise fill a core.
const minGap = time.Millisecond

// New returns an empty Scheduler.
func New[L Lease](c clock.Source) *Scheduler[L] {
	s := &Scheduler[L]{clock: c, armed: math.MaxInt64}
	s.idle.L = &s.mu
	return s
}

// dueQueue is a min-heap of entries, ordered by due time.
type dueQueue[L any] []*Entry[L]

func (q dueQueue[L]) Len() int           { return len(q) }
func (q dueQueue[L]) Less(i, j int) bool { return q[i].due < q[j].due }
func (q dueQueue[L]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].slot = int32(i + 1)
	q[j].slot = int32(j + 1)
}

// Push implements [heap.Interface].
func (q *dueQueue[L]) Push(x any) {
	e := x.(*Entry[L])
	e.slot = int32(len(*q) + 1)
	*q = append(*q, e)
}

// Pop implements [heap.Interface].
func (q *dueQueue[L]) Pop() any {
	old := *q
	e := old[len(old)-1]
	old[len(old)-1] = nil // the array must not keep the lease alive
	*q = old[:len(old)-1]
	e.slot = 0
	return e
}

// Set adds e or updates its times, which are on the monotonic clock. The lease is called at due, and again at end, when
// it must no longer be relied on or its keys may be deleted. Any times are safe for the other leases. Set does
// nothing after Close.
func (s *Scheduler[L]) Set(e *Entry[L], due, end time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return
	}

	// minGap delays the next call, but never past the end, since the holder has to be stopped in time. An end for which
	// the lease has been called already gets no such exception, or the lease would be due without a pause.
	if e.slot == 0 {
		e.seen = math.MinInt64
	}
	if end <= e.seen {
		end = e.seen + minGap
	}
	e.due = min(max(due, e.seen+minGap), end)
	e.ends = end

	if e.slot == 0 {
		heap.Push(&s.queue, e)
	} else {
		heap.Fix(&s.queue, int(e.slot-1))
	}
	s.arm()
}

// Drop removes e, if it is scheduled.
func (s *Scheduler[L]) Drop(e *Entry[L]) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if e.slot != 0 {
		heap.Remove(&s.queue, int(e.slot-1))
		if e.exempt {
			e.exempt = false
			s.exempt--
		}
		s.wakeIfEmpty()
	}
}

// Exempt tells Emptied not to wait for e, which stays scheduled. Whoever waits already learns of it at the next firing:
// the caller is a cleanup of the garbage collector, which must not close a channel of a test in virtual time.
func (s *Scheduler[L]) Exempt(e *Entry[L]) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if e.slot != 0 && !e.exempt {
		e.exempt = true
		s.exempt++
	}
}

// Emptied returns a channel that is closed once the Scheduler has no leases but exempt ones. Locker.Shutdown waits for that.
func (s *Scheduler[L]) Emptied() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.empty == nil {
		s.empty = make(chan struct{})
	}

	// wakeIfEmpty may clear s.empty.
	empty := s.empty
	s.wakeIfEmpty()
	return empty
}

// wakeIfEmpty closes the channel of Emptied if only exempt leases are left. s.mu must be held.
func (s *Scheduler[L]) wakeIfEmpty() {
	if s.empty != nil && len(s.queue) == s.exempt {
		close(s.empty)
		s.empty = nil
	}
}

// arm sets the timer for the first due entry. It only ever moves the timer to an earlier time, since firing too early
// costs just one check of the heap. s.mu must be held.
func (s *Scheduler[L]) arm() {
	// A running Fire arms the timer itself when it returns.
	if s.firing || s.closed || len(s.queue) == 0 || s.armed <= s.queue[0].due {
		return
	}

	// A due time in the past is raised to now, since at-now could otherwise overflow.
	now := clock.Quick(s.clock).Mono
	at := max(now, min(s.queue[0].due, now+clockCheckEvery))
	if s.armed <= at {
		return
	}

	if s.stop != nil {
		s.stop()
	}
	s.armed = at
	s.stop = s.clock.AfterFunc(at-now, s.Fire)
}

// TicksAtOnce is how many Tick calls Fire makes before it checks again for leases that have expired.
const TicksAtOnce = 32

// Fire processes all leases that are due. It ends expired leases first, because their holders rely on being stopped in
// time, whereas renewals and deletes can wait.
func (s *Scheduler[L]) Fire() {
	begun := s.begin()
	if !begun {
		return
	}

	var toTick []*Entry[L]
	for {
		for _, e := range s.takeDue() {
			expired := e.Lease.Expire(clock.Read(s.clock))
			if !expired {
				toTick = append(toTick, e)
			}
		}
		if len(toTick) == 0 {
			break
		}

		// More leases may expire during a burst of renewals, so only a few are renewed before the next check.
		batch := toTick[:min(len(toTick), TicksAtOnce)]
		for _, e := range batch {
			e.Lease.Tick(clock.Read(s.clock))
		}
		clear(batch)
		toTick = toTick[len(batch):]
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.firing = false
	s.arm()
	s.wakeIfEmpty() // for Exempt
	s.idle.Broadcast()
}

// begin starts a firing. It returns false if another is in progress or s is closed.
func (s *Scheduler[L]) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.firing || s.closed {
		return false
	}

	s.firing = true
	s.armed = math.MaxInt64
	return true
}

// takeDue returns the entries that are due, or every entry if the machine may have been suspended. A due entry stays in
// the heap, rescheduled for its end, so that while it waits for its Tick it is still found by Close and still expires
// on time.
func (s *Scheduler[L]) takeDue() (due []*Entry[L]) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := clock.Read(s.clock)
	if s.closed {
		return nil
	}

	// Due times are on the monotonic clock, so they are too late if the other clocks have advanced further. Every pass
	// checks that, since busy leases can keep one firing going for any time.
	suspended := s.last != (clock.Instant{}) && now.LongestSince(s.last) > now.Mono-s.last.Mono+slack
	s.last = now.Instant
	if suspended {
		due = slices.Clone(s.queue)
	}

	for len(s.queue) > 0 && s.queue[0].due <= now.Mono {
		e := s.queue[0]
		e.due = e.ends
		e.seen = now.Mono
		if e.ends <= now.Mono {
			e.due = math.MaxInt64 // not due again, until Expire or Tick reschedules the lease
		}
		heap.Fix(&s.queue, 0) //mutant:RaceUnqueuedLease skip
		//mutant:RaceUnqueuedLease heap.Pop(&s.queue)

		// After a suspend, due has every entry already.
		if !suspended {
			due = append(due, e)
		}
	}
	return due
}

// Close stops the Scheduler, waits for a running Fire to return, and then removes and returns all entries.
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
	s.exempt = 0
	s.wakeIfEmpty()
	for _, e := range left {
		e.slot = 0
	}
	return left
}

// All returns a snapshot of the entries.
func (s *Scheduler[L]) All() []*Entry[L] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.queue)
}

// HasLeases reports whether the Scheduler has any leases, including ended ones whose keys are yet to be deleted.
func (s *Scheduler[L]) HasLeases() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) > 0
}
