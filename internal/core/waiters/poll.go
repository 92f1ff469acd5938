package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is the polls of a line, by which it gets its numbers, keeps its entry alive and reads the lock.

const (
	// EntryLife is the least time that an entry lives unless it is refreshed; see [Lease].
	EntryLife = 2 * time.Second
	// PollEvery is the pause before a poll, give or take a tenth. It begins with the answers to the last poll, so it
	// bounds no round trip.
	PollEvery = EntryLife / 3
	// settleFirst is the first pause of a line that has the turn and sees neither a holder nor a free lock. It grows
	// threefold with each poll. It only limits the load on near nodes.
	settleFirst = 500 * time.Microsecond
)

// EntryTTL returns how long an entry lives unless it is refreshed, and so how long a dead waiter delays the others.
func EntryTTL(roundTrip time.Duration) time.Duration {
	return max(EntryLife, clock.CeilMillis(8*roundTrip))
}

// wakeSpread returns how long a line that one node has woken waits for the others before it polls.
func wakeSpread(s *Situation) time.Duration { return s.RoundTrip/2 + time.Millisecond }

// NoAnchor is the Anchor of a poll that singles out no lock.
const NoAnchor = -1

// Poll is one round of calls, to all nodes.
type Poll struct {
	Seq     uint32
	Number  int64 // of the entry; 0 for none
	Highest int64 // of all numbers that the nodes gave to the callers; 0 for none
	Anchor  int   // the one lock of a multi-lock, or the one permit, in whose queue the entry stands
}

// pollState is what a line knows from the nodes.
type pollState struct {
	Who string // the entry; set by the driver when it sends the first poll

	seq         uint32
	polling     bool          // the last poll has not been answered by a quorum yet
	failed      bool          // it never was
	pollAt      time.Duration // when the next one is due anyway
	earlyPollAt time.Duration // when something that happened makes it due
	interval    time.Duration // the pause after its answers
	misses      int           // polls and tries in a row that showed no holder

	written, raised int64 // the Number and Highest of the last poll
	joined          bool  // a quorum has the entry
	highest         int64
	offer           int64         // the number for a waiter that came at heardAt; 0 before the first answers
	answeredAt      time.Duration // when a quorum last answered
	firstAnsweredAt time.Duration

	views    []*View // the answers to the last poll, by node; nil once they are used up
	answers  int     // of them, those without an error
	reported bool
	woken    []bool // by node, since the last poll began
	wakes    int
	legacy   []bool // by node: an older client's waiter has waited there for longer

	anchor, polledAnchor int
	gatherUntil          time.Duration // how long a multi-lock stays in all its queues
	gathers              int           // how often it has entered them
	offered              offered
	holders              []string // of the permits, when a poll last showed the line first
}

// HasPolled reports whether the line has begun a poll.
func (l *Line[T]) HasPolled() bool { return l.seq > 0 }

// HasEntry reports whether the line may have an entry on the nodes.
func (l *Line[T]) HasEntry() bool { return l.written != 0 }

// HasJoined reports whether a quorum has had the line's entry with the number of every caller that is fair or
// asks, or whether the queue cannot be used.
func (l *Line[T]) HasJoined() bool { return l.failed || l.joined && !l.polling && !l.isOutdated() }

// HasLegacyWaiter reports whether an older client's waiter is to have the lock after this line.
func (l *Line[T]) HasLegacyWaiter() bool { return slices.Contains(l.legacy, true) }

// isNumberedByNodes reports whether the caller needs a number of its own from a quorum, which takes a poll.
func (l *Line[T]) isNumberedByNodes(c *Caller[T]) bool { return l.Fair || c.asking }

// number returns the number of the first caller, and 0 if it is not known. That of a plain caller is reckoned from the
// last offer: the nodes' time at its arrival, or at the last turn of its process.
func (l *Line[T]) number() int64 {
	c := l.Callers[0]
	if c.number == 0 && l.offer != 0 && !l.isNumberedByNodes(c) {
		c.number = l.offer + (max(c.Since, l.servedAt, l.firstAnsweredAt) - l.answeredAt).Microseconds()
	}
	return c.number
}

// isOutdated reports whether the nodes lack something that the line knows, or a caller lacks its number.
func (l *Line[T]) isOutdated() bool {
	for _, c := range [...]*Caller[T]{l.Callers[0], l.Callers[len(l.Callers)-1]} {
		if c.number == 0 && c.Full == 0 && l.isNumberedByNodes(c) {
			return true
		}
	}
	return l.number() != l.written && l.number() != 0 || l.highest > l.raised || l.anchor != l.polledAnchor && l.seq > 0
}

// pollDue returns when the next poll begins.
func (l *Line[T]) pollDue(s *Situation) time.Duration {
	if l.polling {
		return l.pollAt
	}
	idle := s.HeldLocally && !l.isNumberedByNodes(l.Callers[0]) // a hand-over is likely, and needs no node
	switch {
	case idle && l.pollAt == Never:
		l.pollAt = s.Now + PollEvery // operators are to see these callers, too
		return l.pollAt
	case idle && (l.written != 0 || l.offer == 0) || l.trying == len(l.Callers):
		return l.pollAt
	case !l.failed && !l.NoWait && l.isOutdated():
		return s.Now
	case l.answers >= l.quorum && !s.HeldLocally:
		return min(l.pollAt, l.earlyPollAt, l.answeredAt+min(l.pause(s), PollEvery*2))
	}
	return min(l.pollAt, l.earlyPollAt)
}

// beginPoll returns a poll that is to be sent now.
func (l *Line[T]) beginPoll(s *Situation) *Poll {
	if l.answers >= l.quorum {
		l.misses++
		if l.isBlocked() {
			l.misses = 0
		}
	}
	l.forgetAnswers()
	if l.seq++; l.woken == nil {
		l.woken, l.legacy = make([]bool, l.nodes), make([]bool, l.nodes)
	}
	l.views, l.answers = make([]*View, l.nodes), 0
	l.polling, l.reported = true, false
	l.pollAt, l.earlyPollAt = s.Now+max(PollEvery, 3*s.RoundTrip), Never
	switch n := l.number(); {
	case l.failed && s.Now-l.answeredAt > EntryTTL(s.RoundTrip):
		l.written = 0 // on the few nodes that it reaches its entry would only keep a quorum from others
	case n != 0 && !l.NoWait:
		l.written = n
	}
	l.raised, l.polledAnchor = l.highest, l.anchor
	l.interval = PollEvery - PollEvery/10 + time.Duration(s.Random)%(PollEvery/5)
	return &Poll{Seq: l.seq, Number: l.written, Highest: l.highest, Anchor: l.anchor}
}

// forgetAnswers drops the answers and wake-ups so far: a try or a poll tells more.
func (l *Line[T]) forgetAnswers() {
	clear(l.woken)
	l.wakes = 0
	if !l.polling {
		l.views, l.answers = nil, 0
	}
}

// pollAfterMiss plans the poll after a try that was refused: at once the first time, and then ever later.
func (l *Line[T]) pollAfterMiss(now time.Duration) {
	if l.misses == 0 || l.NoWait {
		l.earlyPollAt = now
	}
	l.earlyPollAt = min(l.earlyPollAt, now+l.settlePause())
	l.misses++
}

// settlePause returns the pause while it is open who gets the lock.
func (l *Line[T]) settlePause() time.Duration {
	d := settleFirst
	for i := 0; i < l.misses && d < PollEvery; i++ {
		d *= 3
	}
	return d
}

// HandleWakeUp takes a wake-up from a node.
func (l *Line[T]) HandleWakeUp(node int, s *Situation) {
	if l.seq == 0 || l.woken[node] {
		return
	}
	l.woken[node] = true
	l.earlyPollAt = min(l.earlyPollAt, s.Now+wakeSpread(s))
	if l.wakes++; l.wakes == l.quorum {
		l.earlyPollAt, l.misses = s.Now, 0
	}
}

// HandleSubscriptionChange tells that nodes can wake the line from now on. It may have missed a wake-up.
func (l *Line[T]) HandleSubscriptionChange(now time.Duration) {
	if l.written != 0 {
		l.earlyPollAt = min(l.earlyPollAt, now)
	}
}

// HandleView takes the answer of a node to the poll seq.
func (l *Line[T]) HandleView(seq uint32, node int, v *View, now time.Duration) {
	l.legacy[node] = v.Err == nil && v.LegacySince != 0 && (v.LegacySince < l.written || l.written == 0)
	if seq != l.seq || l.views == nil || len(l.Callers) == 0 {
		return
	}
	l.views[node] = v
	switch {
	case v.Err == nil:
		if l.answers++; l.answers == l.quorum {
			l.assignNumbers(now)
			l.watchPermits()
		}
	case l.polling && l.count(func(v *View) bool { return v.Err != nil }) > l.nodes-l.quorum:
		l.giveUpPoll(now)
	}
}

// giveUpPoll ends a poll without a quorum. Only an attempt tells what is wrong, and it may win without the queue.
func (l *Line[T]) giveUpPoll(now time.Duration) {
	l.polling, l.failed, l.pollAt = false, true, now+PollEvery
	switch {
	case l.tryAt != Never || l.trying > 0:
	case l.tried && !l.NoWait:
		l.planTry(now, l.backoff)
	default:
		l.tryAt = now
	}
}

// assignNumbers numbers the callers, now that a quorum has answered. The number of a fair caller is the largest offer:
// any later caller asks a node that has it. That of a caller who asks is just above those of the fair ones.
func (l *Line[T]) assignNumbers(now time.Duration) {
	l.polling, l.pollAt = false, now+l.interval
	if l.joined = l.written != 0; l.joined {
		l.shortenBackoff(now) // others may be waiting for this line
	}
	var offer, counter int64
	for _, v := range l.views {
		if v != nil && v.Err == nil {
			offer, counter = max(offer, v.Offer), max(counter, v.Counter)
		}
	}
	if l.offer == 0 {
		l.firstAnsweredAt = now
	}
	l.offer, l.answeredAt, l.failed = offer, now, offer == 0 // permits can be read where the queue cannot be used
	for i, c := range l.Callers {
		if !l.isNumberedByNodes(c) || c.number != 0 || c.after >= l.seq || offer == 0 {
			continue
		}
		if full := l.countFull(i); l.Fair && full > l.nodes-l.quorum {
			c.Full = full
			continue
		}
		if c.number = offer; c.asking && (l.Kind != Shared || l.showsWriter()) {
			c.number = counter + 1
		}
		c.number = max(c.number, l.highest)
		l.highest = c.number
	}
}

// countFull returns on how many nodes the queue has no place for a caller behind so many others of its line.
func (l *Line[T]) countFull(ahead int) int {
	if l.written != 0 {
		ahead-- // the entry stands for one of them
	}
	return l.count(func(v *View) bool { return v.Err == nil && v.Length+ahead >= l.capacity })
}

// count returns how many answers to the last poll fit.
func (l *Line[T]) count(fits func(*View) bool) (n int) {
	for _, v := range l.views {
		if v != nil && fits(v) {
			n++
		}
	}
	return n
}
