package waiters

import "time"

// This file gives the callers of a line their numbers. The nodes order a queue by number, and a line's entry has the
// number of its first caller.

// numbering is what the polls have shown of the nodes' numbers.
type numbering struct {
	// An offer is the number that a node would give to a new waiter: roughly its time, in µs. assignNumbers records the
	// highest offer of each poll that a quorum answers. Together, offer and answeredAt convert our time into numbers.
	// A multi-lock that follows another without a poll of its own copies the two (copyAnchor).
	offer           int64         // the number for a waiter that arrived at answeredAt; 0 if unknown
	answeredAt      time.Duration // when a quorum last answered
	firstAnsweredAt time.Duration // when a poll of its own first gave an offer; no caller counts as having arrived before that

	// highest is the highest number that assignNumber has given to a fair or asking caller, and never falls. The next poll
	// raises the nodes' counters to it, so that no later caller gets a lower one.
	highest int64
}

// isNumberedByNodes reports whether c needs its own number from a quorum, which takes a poll.
func (l *lineState[T]) isNumberedByNodes(c *Caller[T]) bool { return l.Fair || c.asking }

// number returns the queue number of the first caller, or 0 if it is not known yet. A plain caller's number is computed
// here from the last offer: it is the nodes' time when the caller arrived, or when its process last had the turn.
func (l *lineState[T]) number() int64 {
	c := l.Callers[0]
	if c.number != 0 || l.offer == 0 || l.isNumberedByNodes(c) {
		return c.number
	}
	return l.offer + (max(c.Since, l.servedAt, l.firstAnsweredAt) - l.answeredAt).Microseconds()
}

// pinNumber stores the first caller's number before it is used. Each offer would give a slightly different one, and the
// entry would have to be written again after every poll.
func (l *lineState[T]) pinNumber() { l.Callers[0].number = l.number() }

// pinEntryNumber is pinNumber for a line that has an entry. It precedes hasStaleEntry, whose result could otherwise
// change with the offer of a poll in flight.
func (l *lineState[T]) pinEntryNumber() {
	if l.hasEntry() {
		l.pinNumber()
	}
}

// hasStaleEntry reports whether the entry on the nodes has another number than the first caller.
func (l *lineState[T]) hasStaleEntry() bool { return l.hasEntry() && l.sentNumber != l.number() }

// isOutdated reports whether a poll is needed to update the entry on the nodes, or to get a number for a caller.
func (l *lineState[T]) isOutdated() bool {
	// Checking both ends is enough: promote clears the first caller's number, and new callers arrive at the back.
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

// assignNumbers records the offer of a poll that a quorum has answered, and numbers the fair and asking callers. A fair
// caller gets the highest offer: any later caller's quorum includes a node that has seen it. An asking caller gets the
// number just above those of the fair callers.
func (l *lineState[T]) assignNumbers(now time.Duration) {
	var offer, counter int64
	for _, v := range l.views {
		if v != nil && v.Err == nil {
			offer = max(offer, v.Offer)
			counter = max(counter, v.Counter)
		}
	}

	if l.offer == 0 {
		l.firstAnsweredAt = now
	}
	l.offer = offer
	l.answeredAt = now

	l.assignNumber(0, counter)
	for i := l.firstNewcomer(); i < len(l.Callers); i++ {
		l.assignNumber(i, counter)
	}
}

// firstNewcomer returns the index from which the callers behind the first may need a number from the nodes. It spares
// each poll a walk through thousands of callers.
func (l *lineState[T]) firstNewcomer() int {
	i := len(l.Callers)
	if !l.Fair && !l.Asking {
		return i
	}

	for i > 1 && l.Callers[i-1].number == 0 {
		i--
	}
	return i
}

// assignNumber numbers the i-th caller, if it needs a number from the nodes and arrived before the last poll began. If
// the queue has no room for a fair caller, it sets Full instead. counter is the highest counter that the nodes showed.
func (l *lineState[T]) assignNumber(i int, counter int64) {
	// A poll that began before the caller arrived may have missed an earlier waiter, which the caller would overtake.
	c := l.Callers[i]
	needsNumber := l.isNumberedByNodes(c) && c.number == 0
	if !needsNumber || c.arrivedAfter >= l.seq || l.offer == 0 {
		return
	}

	// A fair caller is turned away if the nodes whose queue has room are too few for a quorum.
	if full := l.countFull(i); l.Fair && full > l.nodes-l.quorum {
		c.Full = full
		return
	}

	// Only fair and asking callers raise the counter, so the number after it goes ahead of the plain waiters. Otherwise
	// the lock that this caller has asked for would go to one of them. A reader has nobody to ask unless a writer
	// holds the lock.
	c.number = l.offer
	meetsHolder := l.Kind != Shared || l.showsWriter()
	if c.asking && meetsHolder { //mutant:AskerBehind false
		c.number = counter + 1
	}

	// The nodes may not have heard of the last number that this line gave, and its callers have to keep their order.
	c.number = max(c.number, l.highest)
	l.highest = c.number
}

// countFull returns the number of nodes whose queue has no room for a caller with ahead callers before it in the line.
func (l *lineState[T]) countFull(ahead int) int {
	if l.hasEntry() {
		ahead-- // Length already counts one of these callers, as the line's entry
	}
	return l.count(func(v *nodeView) bool { return v.Err == nil && v.Length+ahead >= l.capacity })
}
