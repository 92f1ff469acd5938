package waiters

import (
	"slices"
	"time"
)

// This file decides which permits the line of a semaphore tries. fullread.go decides how it reads them.

// permitState is what the line of a semaphore remembers of its permits. It guides which permit the line tries.
type permitState struct {
	avoid   map[int]time.Duration // by permit: until when it is not tried; set by avoidPermit
	refused []int                 // the permits that have refused a NoWait line, which it tries last
	ceded   ceded                 // replaced by takeUnclaimed when this line has no share of the free permits
}

// freePermits returns the permits that are free on at least votes nodes, except those that the line is trying or
// avoiding.
func (l *lineState[T]) freePermits(votes int, now time.Duration) (free []int) {
	// The callers that try are near the front, so the loop ends early in a long line.
	var taken [MaxLocks]bool
	for i, left := 0, l.trying; left > 0; i++ {
		if c := l.Callers[i]; c.Trying {
			taken[c.Permit] = true
			left--
		}
	}

	for permit := range l.Locks {
		showsFree := func(v *nodeView) bool { return v.Err == nil && !v.Blocked[permit] }
		if !taken[permit] && now >= l.avoid[permit] && l.count(showsFree) >= votes {
			free = append(free, permit)
		}
	}
	return free
}

// mayFindPermit reports whether the outstanding answers could still complete a quorum for another free permit.
func (l *lineState[T]) mayFindPermit(now time.Duration) bool {
	silent := l.nodes - l.count(func(*nodeView) bool { return true })
	return len(l.freePermits(max(1, l.quorum-silent), now)) > len(l.freePermits(l.quorum, now))
}

// pickPermits assigns this process's share of the free permits to its callers. It returns those callers, and how many
// entries to wake. The permits are dealt round-robin to the waiting processes in queue order, so processes that see the
// same state try different permits.
func (l *lineState[T]) pickPermits(s *situation) (try []*Caller[T], notify int) {
	if l.goodViews < l.quorum {
		return nil, 0
	}

	// Leave one free permit to each process ahead of this one. If nothing remains, take those that they have not used.
	ahead, processes := l.placeInQueue()
	free := l.freePermits(l.quorum, s.Now)
	remaining := free[min(ahead, len(free)):]
	if len(remaining) == 0 {
		remaining = l.takeUnclaimed(free, ahead, s)
	}
	remaining = l.preferUntried(remaining)

	// A newcomer is not in the queue yet. It counts itself, and starts at random, since other newcomers see the same
	// permits.
	start := 0
	if !l.hasEntry() {
		processes++
		start = int(s.Random % MaxLocks)
	}

	// Take one permit in each round of the deal. Of seven free permits, the second of three processes tries the second
	// and the fifth.
	next := 0
	for _, c := range l.Callers {
		if next >= len(remaining) {
			break
		}
		if !c.Trying {
			c.Permit = remaining[(start+next)%len(remaining)]
			try = append(try, c)
			next += max(processes, 1)
		}
	}

	// A release wakes only the first entry, so that process wakes the others for which there is a permit.
	leftNoneAhead := l.hasEntry() && len(remaining) == len(free)
	served := min(len(free), processes)
	if leftNoneAhead && served > 1 {
		return try, served
	}
	return try, 0
}

// preferUntried returns those of the free permits that have not refused the line, or all of them if there is none. The
// poll is newer than the refusals, so such a permit is worth another attempt. But it may look free and refuse each time,
// as for waiters in its own queue, and must not use up the attempts that another permit would reward.
func (l *lineState[T]) preferUntried(free []int) []int {
	if l.refused == nil {
		return free
	}

	untried := slices.DeleteFunc(slices.Clone(free), func(permit int) bool { return slices.Contains(l.refused, permit) })
	if len(untried) == 0 {
		return free
	}
	return untried
}

// placeInQueue returns how many processes are ahead of this line, and how many wait in all. The nodes may disagree, so
// ahead is the lowest number that a quorum of them does not exceed. A quorum must have answered.
func (l *lineState[T]) placeInQueue() (ahead, processes int) {
	var aheads []int
	for _, v := range l.views {
		if v != nil && v.Err == nil {
			aheads = append(aheads, v.Ahead)
			processes = max(processes, v.Length)
		}
	}

	slices.Sort(aheads)
	return aheads[l.quorum-1], processes
}

// ceded records the free permits that a line has left to the processes ahead of it.
type ceded struct {
	permits []int
	ahead   int           // the number of processes ahead
	at      time.Duration // when the permits were first left to them
}

// takeUnclaimed returns the free permits that the processes ahead have had enough time to acquire, provided that none
// of those processes has left the queue. They have died, or use a semaphore with fewer permits.
func (l *lineState[T]) takeUnclaimed(free []int, ahead int, s *situation) (permits []int) {
	// The nodes count at most MaxLocks entries ahead. At that limit, an equal count does not show that none has left.
	if last := l.ceded; len(last.permits) > 0 && last.ahead == ahead && ahead < MaxLocks {
		// The processes ahead need some round trips to be woken, poll and try. Half of PollEvery outlasts a burst of
		// early polls, yet on a fast link lets the next regular one take the permits. A shorter wait would overtake
		// slow processes, and a longer one would leave the permits idle.
		if l.answeredAt-last.at < PollEvery/2+8*s.RoundTrip {
			return nil
		}
		permits = slices.DeleteFunc(slices.Clone(free), func(permit int) bool { return !slices.Contains(last.permits, permit) })
	}

	l.ceded = ceded{free, ahead, l.answeredAt}
	return permits
}

// pickAnyPermit assigns a random permit to the first caller, for the attempt that is planned after a poll or attempt
// without a quorum, or after a late win. It returns that caller, or nobody if no permit is left to try.
func (l *lineState[T]) pickAnyPermit(s *situation) (try []*Caller[T]) {
	permits := l.freePermits(0, s.Now) // with 0 votes, even a permit that is held counts as free
	if len(permits) == 0 {
		l.tryAt = unscheduled
		return nil
	}

	l.Callers[0].Permit = permits[int(s.Random%MaxLocks)%len(permits)]
	return l.Callers[:1]
}

// avoidPermit keeps the line from trying a permit that looks free during the pause that WithCrashPause imposes
// after a holder's crash. d is the rest of that pause.
func (l *lineState[T]) avoidPermit(permit int, d, now time.Duration) {
	if l.avoid == nil {
		l.avoid = make(map[int]time.Duration)
	}

	// A long pause is checked again after EntryLife, so the line notices if an operator has ended it.
	l.avoid[permit] = now + min(d, EntryLife)
	if l.NoWait {
		l.avoid[permit] = unscheduled
	}
}
