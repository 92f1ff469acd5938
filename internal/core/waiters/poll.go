package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file schedules the polls of a line. A poll gets queue numbers, keeps the entry alive and reads the lock.

const (
	// EntryLife is the minimum TTL of an entry; see [EntryTTL].
	EntryLife = 2 * time.Second
	// PollEvery is the pause between polls, give or take a tenth. It starts when the last poll was answered, so it does
	// not limit the round-trip time.
	PollEvery = EntryLife / 3
	// settleFirst is the first pause of a line that has the turn but sees neither a holder nor a free lock, as in a
	// split vote. The pause triples with each poll. Its only purpose is to limit the load on nearby nodes.
	settleFirst = 500 * time.Microsecond
)

// EntryTTL returns how long an entry lives unless it is refreshed. A waiter that dies delays the others for that long.
func EntryTTL(roundTrip time.Duration) time.Duration {
	//mutant:NoPrune return time.Hour
	return max(EntryLife, clock.CeilMillis(8*roundTrip))
}

// wakeSpread returns how long a line that one node has woken waits for the other nodes' wake-ups before it polls.
func wakeSpread(s *Situation) time.Duration { return s.RoundTrip/2 + time.Millisecond }

// NoAnchor is the Anchor of a poll that singles out no lock or permit.
const NoAnchor = -1

// Poll describes one round of calls to all nodes.
type Poll struct {
	Seq     uint32
	Number  int64 // the entry's number; 0 to write no entry
	Highest int64 // the highest number that the nodes have given to a caller of the line; 0 for none
	Anchor  int   // the index of the one lock of a multi-lock, or the one permit, in whose queue the entry waits
}

// pollState is the state of a line's polls, and what they have learned from the nodes.
type pollState struct {
	Who string // the entry's name; set by the driver when it sends the first poll

	seq         uint32
	polling     bool          // a quorum has not yet answered the last poll
	failed      bool          // the last poll got no quorum, or the queue is unusable
	pollAt      time.Duration // when the next regular poll is due
	earlyPollAt time.Duration // when an event, such as a wake-up, makes a poll due
	interval    time.Duration // the pause after the answers to this poll: PollEvery with jitter
	misses      int           // consecutive polls and attempts that found no holder

	sentNumber, sentHighest int64 // the Number and Highest of the last poll
	joined                  bool  // a quorum has the entry
	hasRival                bool  // the queue had another waiter when it was last read
	highest                 int64
	offer                   int64         // the number for a waiter that arrived at answeredAt; 0 before the first answers
	answeredAt              time.Duration // when a quorum last answered
	firstAnsweredAt         time.Duration

	views    []*View // the answers to the last poll, by node; nil once they have been used
	answers  int     // the number of views without an error
	reported bool
	woken    []bool // by node: a wake-up has arrived since the last poll began
	wakes    int
	legacy   []bool // by node: a legacy waiter has waited there for longer than this line

	anchor, sentAnchor int
	gatherUntil        time.Duration // until when a multi-lock stays in the queues of all its locks
	gathers            int           // how often the multi-lock has entered all its queues
	ceded              ceded
	permitTokens       []string // the tokens that held the permits when a poll last showed this line first
	follows            bool     // another multi-lock of this process polls for this one; see follow.go
}

// HasPolled reports whether the line has begun a poll.
func (l *Line[T]) HasPolled() bool { return l.seq > 0 }

// HasEntry reports whether the line may have an entry on the nodes.
func (l *Line[T]) HasEntry() bool { return l.sentNumber != 0 }

// HasJoined reports whether a quorum has stored the line's entry, with numbers for all fair and asking callers. It is
// also true if the queue is unusable, since there is then nothing to wait for.
func (l *Line[T]) HasJoined() bool {
	if l.failed {
		return true
	}
	return l.joined && !l.polling && !l.isOutdated()
}

// HasLegacyWaiter reports whether a legacy waiter should get the lock right after this line.
func (l *Line[T]) HasLegacyWaiter() bool { return slices.Contains(l.legacy, true) }

// isNumberedByNodes reports whether c needs its own number from a quorum, which takes a poll.
func (l *Line[T]) isNumberedByNodes(c *Caller[T]) bool { return l.Fair || c.asking }

// number returns the queue number of the first caller, or 0 if it is not known yet. A plain caller's number is computed
// here from the last offer: it is the nodes' time when the caller arrived, or when its process last had the turn.
func (l *Line[T]) number() int64 {
	c := l.Callers[0]
	if c.number != 0 || l.offer == 0 || l.isNumberedByNodes(c) {
		return c.number
	}
	return l.offer + (max(c.Since, l.servedAt, l.firstAnsweredAt) - l.answeredAt).Microseconds()
}

// fixNumber stores the first caller's number before it is used. Each offer would give a slightly different one, and the
// entry would have to be written again after every poll.
func (l *Line[T]) fixNumber() { l.Callers[0].number = l.number() }

// hasStaleEntry reports whether the entry on the nodes has another number than the first caller.
func (l *Line[T]) hasStaleEntry() bool { return l.HasEntry() && l.sentNumber != l.number() }

// isOutdated reports whether a poll is needed to update the entry on the nodes, or to get a number for a caller.
func (l *Line[T]) isOutdated() bool {
	for _, c := range [...]*Caller[T]{l.Callers[0], l.Callers[len(l.Callers)-1]} {
		if c.number == 0 && c.Full == 0 && l.isNumberedByNodes(c) {
			return true
		}
	}
	renumbered := l.number() != l.sentNumber && l.number() != 0
	counterBehind := l.highest > l.sentHighest
	anchorMoved := l.anchor != l.sentAnchor && l.seq > 0
	return renumbered || counterBehind || anchorMoved
}

// awaitsHandOver reports whether the first caller is likely to be handed the lease of this process, which needs no node.
func (l *Line[T]) awaitsHandOver(s *Situation) bool {
	return s.HeldLocally && !l.isNumberedByNodes(l.Callers[0])
}

// planFirstPoll makes a line that awaits a hand-over poll eventually, so that operators see its callers too.
func (l *Line[T]) planFirstPoll(s *Situation) {
	if l.pollAt == Never && l.awaitsHandOver(s) {
		l.pollAt = s.Now + PollEvery
	}
}

// pollDue returns when the next poll is due.
func (l *Line[T]) pollDue(s *Situation) time.Duration {
	if l.polling {
		return l.pollAt
	}
	readyToJoin := !l.HasEntry() && l.offer != 0
	//mutant:NoPoll if l.HasJoined() { return l.earlyPollAt }
	switch {
	case l.awaitsHandOver(s) && !readyToJoin:
		return l.pollAt
	case l.trying == len(l.Callers):
		return l.pollAt
	case !l.failed && !l.NoWait && l.isOutdated():
		return s.Now
	case l.answers >= l.quorum && !s.HeldLocally:
		return min(l.pollAt, l.earlyPollAt, l.answeredAt+min(l.pauseAfterAnswers(s), PollEvery*2))
	}
	return min(l.pollAt, l.earlyPollAt)
}

// beginPoll starts a poll, which the driver has to send now.
func (l *Line[T]) beginPoll(s *Situation) *Poll {
	//mutant:FreshTicket if c := l.Callers[0]; l.joined && s.Now >= l.pollAt { c.number, c.arrivedAfter = 0, l.seq }
	if l.answers >= l.quorum {
		l.misses++
		if l.isBlocked() {
			l.misses = 0
		}
	}
	l.forgetAnswers()
	l.seq++
	if l.woken == nil {
		l.woken, l.legacy = make([]bool, l.nodes), make([]bool, l.nodes)
	}
	l.views, l.answers = make([]*View, l.nodes), 0
	l.polling, l.reported = true, false
	l.pollAt, l.earlyPollAt = s.Now+max(PollEvery, 3*s.RoundTrip), Never
	l.fixNumber()
	switch n := l.number(); {
	case l.failed && s.Now-l.answeredAt > EntryTTL(s.RoundTrip):
		l.sentNumber = 0 // on the few nodes that it reaches, the entry would only deny others a quorum
	case n != 0 && !l.NoWait:
		l.sentNumber = n
	}
	l.sentHighest, l.sentAnchor = l.highest, l.anchor
	l.interval = PollEvery - PollEvery/10 + time.Duration(s.Random)%(PollEvery/5)
	return &Poll{Seq: l.seq, Number: l.sentNumber, Highest: l.highest, Anchor: l.anchor}
}

// forgetAnswers discards the answers and wake-ups so far, which the coming attempt or poll supersedes.
func (l *Line[T]) forgetAnswers() {
	clear(l.woken)
	l.wakes = 0
	if !l.polling {
		l.views, l.answers = nil, 0
	}
}

// pollAfterMiss schedules the poll after a refused attempt: at once the first time, then after growing pauses.
func (l *Line[T]) pollAfterMiss(now time.Duration) {
	if l.misses == 0 || l.NoWait {
		l.earlyPollAt = now
	}
	l.earlyPollAt = min(l.earlyPollAt, now+l.settlePause())
	l.misses++
}

// settlePause returns the pause between polls while it is undecided who gets the lock.
func (l *Line[T]) settlePause() time.Duration {
	d := settleFirst
	for i := 0; i < l.misses && d < PollEvery; i++ {
		d *= 3
	}
	return d
}

// HandleWakeUp records a wake-up from a node, and schedules an early poll. If a quorum has woken the line, Next
// normally starts an attempt instead of that poll.
func (l *Line[T]) HandleWakeUp(node int, s *Situation) {
	if l.seq == 0 || l.woken[node] {
		return
	}
	l.woken[node] = true
	l.earlyPollAt = min(l.earlyPollAt, s.Now+wakeSpread(s))
	l.wakes++
	if l.wakes == l.quorum {
		l.earlyPollAt, l.misses = s.Now, 0
	}
}

// HandleSubscriptionChange makes a line that has an entry poll at once, since it may have missed a wake-up.
func (l *Line[T]) HandleSubscriptionChange(now time.Duration) {
	if l.HasEntry() {
		l.earlyPollAt = min(l.earlyPollAt, now)
	}
}

// HandleView records a node's answer to the poll with the given Seq.
func (l *Line[T]) HandleView(seq uint32, node int, v *View, now time.Duration) {
	l.legacy[node] = l.isBehindLegacyWaiter(v)
	if seq != l.seq || l.views == nil || len(l.Callers) == 0 {
		return
	}
	l.views[node] = v
	switch {
	case v.Err == nil:
		l.answers++
		if l.answers == l.quorum {
			l.assignNumbers(now)
			l.hasRival = l.count(func(v *View) bool { return showsRival(&v.QueuePosition, l.HasEntry()) }) > 0
			l.watchPermits()
		}
	case l.polling && l.count(func(v *View) bool { return v.Err != nil }) > l.nodes-l.quorum:
		l.giveUpPoll(now)
	}
}

// isBehindLegacyWaiter reports whether v shows a legacy waiter that came before the line's entry.
func (l *Line[T]) isBehindLegacyWaiter(v *View) bool {
	if v.Err != nil || v.LegacySince == 0 {
		return false
	}
	return v.LegacySince < l.sentNumber || !l.HasEntry()
}

// giveUpPoll ends a poll that got no quorum, and schedules an attempt. Only an attempt gives the caller an error that
// explains what is wrong, and it may succeed without the queue.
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

// assignNumbers completes a poll that a quorum has answered, and numbers the fair and asking callers. A fair caller gets
// the highest offer: any later caller's quorum includes a node that has seen it. An asking caller gets the number just
// above those of the fair callers.
func (l *Line[T]) assignNumbers(now time.Duration) {
	l.polling, l.pollAt = false, now+l.interval
	l.joined = l.HasEntry()
	if l.joined {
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
	l.offer, l.answeredAt, l.failed = offer, now, offer == 0 // permits can be read even if the queue is unusable
	l.assignNumber(0, counter)
	for i := l.firstNewcomer(); i < len(l.Callers); i++ {
		l.assignNumber(i, counter)
	}
}

// firstNewcomer returns the index from which the callers behind the first may need a number from the nodes. It spares
// each poll a walk through thousands of callers.
func (l *Line[T]) firstNewcomer() int {
	i := len(l.Callers)
	if !l.Fair && !l.Asking {
		return i
	}
	for i > 1 && l.Callers[i-1].number == 0 {
		i--
	}
	return i
}

// assignNumber numbers the i-th caller, if it needs a number from the nodes and joined before the last poll began.
// counter is the highest counter that the nodes showed.
func (l *Line[T]) assignNumber(i int, counter int64) {
	c := l.Callers[i]
	needsNumber := l.isNumberedByNodes(c) && c.number == 0
	if !needsNumber || c.arrivedAfter >= l.seq || l.offer == 0 {
		return
	}
	if full := l.countFull(i); l.Fair && full > l.nodes-l.quorum {
		c.Full = full
		return
	}
	c.number = l.offer
	meetsHolder := l.Kind != Shared || l.showsWriter()
	if c.asking && meetsHolder { //mutant:AskerBehind false
		c.number = counter + 1
	}
	c.number = max(c.number, l.highest)
	l.highest = c.number
}

// countFull returns the number of nodes whose queue has no room for a caller with ahead callers before it in the line.
func (l *Line[T]) countFull(ahead int) int {
	if l.HasEntry() {
		ahead-- // the entry, which Length counts, represents one of them
	}
	return l.count(func(v *View) bool { return v.Err == nil && v.Length+ahead >= l.capacity })
}

// count returns the number of answers to the last poll for which fits is true.
func (l *Line[T]) count(fits func(*View) bool) (n int) {
	for _, v := range l.views {
		if v != nil && fits(v) {
			n++
		}
	}
	return n
}
