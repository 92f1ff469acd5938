package waiters

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file decides when a line polls (pollDue), and follows each poll from beginPoll to completePoll or giveUpPoll. A poll
// writes the line's entry, which would otherwise expire, and reads the lock and its queue. It acquires nothing.
//
// A line polls for three reasons:
//
//   - Regularly, to keep its entry alive and to make up for a lost wake-up.
//   - At once, if the entry on the nodes is out of date. So a line joins the queue with two polls: the first learns a
//     number (number.go), and the second writes the entry with it.
//   - Early, if the lock may have become free: after a wake-up, after a refused attempt, or when the holder's key is due
//     to expire (turn.go).

const (
	// EntryLife is the minimum TTL of an entry; see entryTTLFor.
	EntryLife = 2 * time.Second
	// PollEvery is the pause between polls, give or take a tenth. It starts when the last poll was answered, so a slow
	// link only makes polls rarer.
	PollEvery = EntryLife / 3
	// firstSettlePause is the pause of a line that has the turn, while no quorum shows the lock as held and none as
	// free, as in a split vote. The pause triples with each miss. It limits the load only where a round trip is
	// shorter.
	firstSettlePause = 500 * time.Microsecond
)

// entryTTLFor returns how long an entry lives unless it is refreshed. A waiter that dies delays the others for that long.
// On a slow link the entry outlasts several polls.
func entryTTLFor(roundTrip time.Duration) time.Duration {
	//mutant:NoPrune return time.Hour
	return max(EntryLife, clock.CeilMillis(8*roundTrip))
}

// wakeSpread returns how long a line that one node has woken waits for the other nodes' wake-ups before it polls.
func wakeSpread(s *situation) time.Duration { return s.RoundTrip/2 + time.Millisecond }

// NoAnchor is the Anchor of a poll that singles out no lock. A multi-lock then waits in the queues of all its locks.
const NoAnchor = -1

// plannedPoll describes one round of calls to all nodes.
type plannedPoll struct {
	Seq     uint32
	Number  int64 // the entry's number; 0 to write no entry, and leave any earlier one to expire
	Highest int64 // the nodes are to offer only numbers above this one, which a caller of the line has; 0 for none
	Anchor  int   // the index of the one lock of a multi-lock in whose queue the entry waits
}

// polls is the state of a line's polls. All times are the driver's, as in situation.Now.
type polls struct {
	Who string // the entry's name; set by the driver when it sends the first poll

	// The last poll. beginPoll raises seq and sets polling. completePoll clears polling when a quorum has answered, and
	// giveUpPoll when none can, or none has by pollAt. failed stays set until a later poll succeeds. Meanwhile the line
	// does not rely on the queue: its first caller tries after each backoff.
	seq     uint32 // counts the polls begun; an answer to an earlier one is ignored
	polling bool
	failed  bool // the last poll that has ended got no quorum, or showed that the queue is unusable, as when an ACL denies its keys

	// The next poll. pollAt is the regular one: completePoll sets it to interval after the answers. While polling is set,
	// pollAt is the deadline of the poll in flight instead. Events set earlyPollAt, and beginPoll resets it to unscheduled.
	pollAt      time.Duration // unscheduled until the first poll is planned or begun
	earlyPollAt time.Duration
	interval    time.Duration // PollEvery with jitter, drawn for each poll

	// misses counts the refused attempts, and the polls that showed neither a holder nor a waiter ahead (isBlocked). Both
	// suggest a split vote, which ends without a wake-up, so the line polls again soon, and less soon after each miss
	// (settlePause). A win, a wake-up by a quorum or a poll that shows a holder or a waiter ahead resets it.
	misses int

	// What the last poll has told the nodes; beginPoll records it. While that differs from what the line would tell them
	// now, the entry is out of date (isOutdated). completePoll sets joined. A multi-lock that begins to follow another
	// gives up its entry and any poll in flight (follow).
	sentNumber  int64 // 0 if the line has no entry
	sentHighest int64
	sentAnchor  int
	joined      bool // the last poll that a quorum has answered wrote the entry

	// The news since the last poll began. handleView and handleWakeUp add to it. A new poll or attempt uses it up
	// (forgetNews), so that the same news never starts two attempts.
	views     []*nodeView // the answers to that poll, by node; nil once they are used up
	goodViews int         // how many of the views have no error
	reported  bool        // takeReport has passed the views to the first caller
	woken     []bool      // by node: a wake-up has arrived
	wakes     int         // how many of woken are set

	// hasRival reports that the queue had another waiter when a quorum last answered. It outlasts the views, since it is
	// needed when this process releases the lock.
	hasRival bool
}

// hasPolled reports whether the line has begun a poll.
func (l *lineState[T]) hasPolled() bool { return l.seq > 0 }

// hasEntry reports whether the line keeps an entry on the nodes. They may not have stored it yet.
func (l *lineState[T]) hasEntry() bool { return l.sentNumber != 0 }

// hasJoined reports whether a quorum has stored the line's entry, with numbers for all fair and asking callers. An
// asking caller waits for that before it asks the holder to release. So hasJoined is also true if the polls fail, or that
// caller would never ask.
func (l *lineState[T]) hasJoined() bool {
	if l.failed {
		return true
	}
	return l.joined && !l.polling && !l.isOutdated()
}

// awaitsHandOver reports whether the first caller is likely to be handed the lease of this process, which needs no node.
func (l *lineState[T]) awaitsHandOver(s *situation) bool {
	return s.HeldLocally && !l.isNumberedByNodes(l.Callers[0])
}

// planFirstPoll makes a line that awaits a hand-over poll eventually, so that Locker.Inspect lists its callers too.
func (l *lineState[T]) planFirstPoll(s *situation) {
	if l.pollAt == unscheduled && l.awaitsHandOver(s) {
		l.pollAt = s.Now + PollEvery
	}
}

// pollDue returns when the next poll is due or, while one is in flight, when that is given up. An early poll serves only
// to start an attempt, so it is left out while none could follow.
func (l *lineState[T]) pollDue(s *situation) time.Duration {
	if l.polling {
		return l.pollAt
	}

	// A line that knows its number joins the queue even while it awaits a hand-over, in case none comes.
	readyToJoin := !l.hasEntry() && l.offer != 0

	// No case waits beyond the regular poll, since a wake-up may be lost.
	//mutant:NoPoll if l.hasJoined() { return l.earlyPollAt }
	switch {
	case l.awaitsHandOver(s) && !readyToJoin:
		return l.pollAt
	case l.trying == len(l.Callers):
		return l.pollAt // all callers are trying already
	case !l.failed && !l.NoWait && l.isOutdated():
		// A line whose polls fail stays outdated, so for such a line this would be a busy loop.
		return s.Now
	case l.goodViews >= l.quorum && !s.HeldLocally:
		// The views say when the lock may become free. The pause may be unscheduled, so it is bounded before the sum.
		pause := min(l.pauseAfterAnswers(s), 2*PollEvery)
		return min(l.pollAt, l.earlyPollAt, l.answeredAt+pause)
	}
	return min(l.pollAt, l.earlyPollAt)
}

// beginPoll starts a poll, which the driver has to send now.
func (l *lineState[T]) beginPoll(s *situation) *plannedPoll {
	// The last poll is judged before its views are discarded. The caller keeps its number, or it would lose its place
	// with every poll.
	//mutant:FreshTicket if c := l.Callers[0]; l.joined && s.Now >= l.pollAt { c.number, c.arrivedAfter = 0, l.seq }
	l.countPollMiss()
	l.forgetNews()

	l.seq++
	if l.woken == nil {
		l.woken = make([]bool, l.nodes)
	}
	l.views = make([]*nodeView, l.nodes)
	l.goodViews = 0
	l.polling = true
	l.reported = false

	// The poll is given up at pollAt. On a slow link that has to be well over a round trip away, or every poll would
	// fail. It also has to leave time for another poll before the entry expires (entryTTLFor).
	l.pollAt = s.Now + max(PollEvery, 3*s.RoundTrip)
	l.earlyPollAt = unscheduled

	l.pinNumber()
	switch n := l.number(); {
	case l.failed && s.Now-l.answeredAt > entryTTLFor(s.RoundTrip):
		// The entry has expired on the nodes that we cannot reach. If it stayed alive on the others, they would refuse
		// the processes behind it, which may well reach a quorum.
		l.sentNumber = 0
	case n != 0 && !l.NoWait:
		l.sentNumber = n
	}
	l.sentHighest = l.highest
	l.sentAnchor = l.anchor

	// The jitter of a tenth either way keeps the processes from polling in step.
	l.interval = PollEvery - PollEvery/10 + time.Duration(s.Random)%(PollEvery/5)
	return &plannedPoll{Seq: l.seq, Number: l.sentNumber, Highest: l.highest, Anchor: l.anchor}
}

// countPollMiss counts the last poll as a miss, or resets the count if it has shown a holder or a waiter ahead. It does
// nothing without the views of a quorum: the poll has then failed, or an attempt has used them up.
func (l *lineState[T]) countPollMiss() {
	switch {
	case l.goodViews < l.quorum: // there is nothing to judge
	case l.isBlocked():
		l.misses = 0
	default:
		l.misses++
	}
}

// forgetNews discards the answers and wake-ups so far, which the coming attempt or poll supersedes. The answers
// to a poll in flight stay, or it would never reach its quorum.
func (l *lineState[T]) forgetNews() {
	clear(l.woken)
	l.wakes = 0
	if !l.polling {
		l.views = nil
		l.goodViews = 0
	}
}

// pollAfterRefusal schedules the poll after a refused attempt: at once the first time, then after growing pauses.
func (l *lineState[T]) pollAfterRefusal(now time.Duration) {
	// A NoWait line goes on to another permit, so it need not wait for a split vote to end.
	if l.misses == 0 || l.NoWait {
		l.earlyPollAt = now
	}
	l.earlyPollAt = min(l.earlyPollAt, now+l.settlePause())
	l.misses++
}

// settlePause returns the pause between polls while it is undecided who gets the lock.
func (l *lineState[T]) settlePause() time.Duration {
	d := firstSettlePause
	for i := 0; i < l.misses && d < PollEvery; i++ {
		d *= 3
	}
	return d
}

// handleWakeUp records a wake-up from a node, and schedules an early poll. If a quorum has woken the line, nextStep
// normally starts an attempt instead of that poll.
func (l *lineState[T]) handleWakeUp(node int, s *situation) {
	// A multi-lock that has only followed another has no woken slice yet. And each node counts once towards the quorum.
	if !l.hasPolled() || l.woken[node] {
		return
	}

	l.woken[node] = true
	l.earlyPollAt = min(l.earlyPollAt, s.Now+wakeSpread(s))
	l.wakes++
	if l.wakes == l.quorum {
		l.earlyPollAt = s.Now
		l.misses = 0
	}
}

// handleSubscriptionChange schedules an early poll for a line that has an entry, since a wake-up may have been lost.
func (l *lineState[T]) handleSubscriptionChange(now time.Duration) {
	if l.hasEntry() {
		l.earlyPollAt = min(l.earlyPollAt, now)
	}
}

// handleView records a node's answer to the poll with the given Seq. A quorum completes a poll even after it was given up, unless
// an attempt has begun since.
func (l *lineState[T]) handleView(seq uint32, node int, v *nodeView, now time.Duration) {
	if seq != l.seq || l.views == nil || len(l.Callers) == 0 {
		return
	}

	l.views[node] = v
	switch {
	case v.Err == nil:
		l.goodViews++
		if l.goodViews == l.quorum {
			l.completePoll(now)
		}
	case l.polling && l.count(func(v *nodeView) bool { return v.Err != nil }) > l.nodes-l.quorum:
		// So many nodes have failed that no quorum is left to wait for.
		l.giveUpPoll(now)
	}
}

// completePoll ends a poll that a quorum has answered. The answers of the other nodes are still added to the views.
func (l *lineState[T]) completePoll(now time.Duration) {
	l.polling = false
	l.pollAt = now + l.interval

	// An earlier failure may have planned a late attempt. That must not hold up those who now queue behind this line.
	l.joined = l.hasEntry()
	if l.joined {
		l.shortenBackoff(now)
	}

	l.assignNumbers(now)

	// A poll without an offer has not reached the queue. Only the poll of a semaphore gets this far, by reading its
	// permits.
	l.failed = l.offer == 0

	l.hasRival = l.count(func(v *nodeView) bool { return showsRival(&v.QueuePosition, l.hasEntry()) }) > 0
}

// giveUpPoll ends a poll that got no quorum, and schedules an attempt. Only an attempt gives the caller an error that
// explains what is wrong, and it may succeed without the queue.
func (l *lineState[T]) giveUpPoll(now time.Duration) {
	l.polling = false
	l.failed = true
	l.pollAt = now + PollEvery

	if l.tryAt == unscheduled && l.trying == 0 { // no attempt is planned or under way
		l.tryAt = now
	}
}

// count returns the number of answers to the last poll for which fits is true.
func (l *lineState[T]) count(fits func(*nodeView) bool) (n int) {
	for _, v := range l.views {
		if v != nil && fits(v) {
			n++
		}
	}
	return n
}
