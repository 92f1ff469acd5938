package waiters

import (
	"maps"
	"sync"
	"time"
)

// This file supplies Locker.Blocked, which shows an operator the locks whose holders may be stuck. The waiting callers
// report here from wait_blocked.go of the root package.

const (
	// SampleEvery is how often a caller that is waiting for a holder calls [Blockages.NoteWaiting].
	SampleEvery = 10 * time.Second

	// blockageGap ends a blockage that nobody has confirmed for this long. It is longer than an ordinary restart or
	// failover, which a holder may survive, and than the pause of a caller that comes once a minute.
	blockageGap = 90 * time.Second

	// maxBlockages limits what callers leave behind when they give up, since each may have had a name of its own.
	maxBlockages = 4096
)

// Goal is what callers wait for. Readers and writers of one lock have different goals, since a reader that hangs blocks
// only the writers.
type Goal struct {
	Kind  Kind
	Name  string // of the lock, the semaphore, or the first lock of a multi-lock
	Names string // of all locks of a multi-lock, joined
}

// blockage is a period in which callers have found their goal held, and none has acquired it.
type blockage struct{ first, last time.Time }

func (b blockage) isOver(now time.Time) bool { return now.Sub(b.last) > blockageGap }

// Blockages measures for how long holders have kept the callers of one Locker out. A line cannot do that: it ends with
// its last caller, so callers with short deadlines never make one old. The zero value is ready for use.
type Blockages struct {
	mu      sync.Mutex
	byGoal  map[Goal]blockage
	sweptAt time.Time
}

// NoteWaiting records that a caller is still waiting for a holder. It ignores maxBlockages, so that a flood of other
// names cannot hide a long wait. The callers themselves take far more memory than their entries.
func (bs *Blockages) NoteWaiting(goal Goal, now time.Time) {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	bs.sweep(now)
	bs.prolong(goal, now)
}

// NoteGaveUp records that a caller's wait has ended while another held the lock.
func (bs *Blockages) NoteGaveUp(goal Goal, now time.Time) {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	bs.sweep(now)
	if _, isKnown := bs.byGoal[goal]; isKnown || len(bs.byGoal) < maxBlockages {
		bs.prolong(goal, now)
	}
}

// NoteAcquired ends the blockage of goal.
func (bs *Blockages) NoteAcquired(goal Goal) {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	delete(bs.byGoal, goal)
}

// Lengths returns the length of the longest current blockage of each name. A single finding has no length, and is left out.
func (bs *Blockages) Lengths(now time.Time) map[string]time.Duration {
	bs.mu.Lock()
	defer bs.mu.Unlock()

	lengths := make(map[string]time.Duration)
	for goal, b := range bs.byGoal {
		if length := b.last.Sub(b.first); !b.isOver(now) && length > lengths[goal.Name] {
			lengths[goal.Name] = length
		}
	}
	return lengths
}

// prolong extends the blockage of goal until now, or begins one. bs.mu must be held.
func (bs *Blockages) prolong(goal Goal, now time.Time) {
	if bs.byGoal == nil {
		bs.byGoal = make(map[Goal]blockage)
	}

	b, isKnown := bs.byGoal[goal]
	if !isKnown || b.isOver(now) {
		b.first = now
	}
	b.last = now
	bs.byGoal[goal] = b
}

// sweep deletes the blockages that are over. It reads all entries, so most calls skip it. bs.mu must be held.
func (bs *Blockages) sweep(now time.Time) {
	if now.Sub(bs.sweptAt) < SampleEvery {
		return
	}

	bs.sweptAt = now
	maps.DeleteFunc(bs.byGoal, func(_ Goal, b blockage) bool { return b.isOver(now) })
}
