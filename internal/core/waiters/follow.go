package waiters

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file lets the multi-locks of one process share their polls. Those that wait at the same anchor form a group, in
// the order of their queue numbers. The first one leads: it has the only entry there, and polls. The others follow, and
// send nothing. A follower keeps its number, and takes over as soon as the leader gets the turn or gives up.

// group is the multi-locks of one process that wait at the same anchor. joinGroup and leaveGroup keep lines sorted, and
// remove a group that has none.
type group[L, W any] struct {
	lines   []*line[L, W] // the leader first
	callers int           // of all lines
	verdict error         // why they have to wait, as one of them last found

	findings Findings // of all lines, while they were in the group
}

// anchorPlace is where a multi-lock waits for its turn. The zero value is that of a line outside any group.
type anchorPlace struct {
	lock   anchorLock
	number int64
}

// anchorLock identifies a group.
type anchorLock struct{ name, bucket string }

// waitsAtAnchor reports whether the line has nothing to do until its turn comes at its anchor. An asking caller needs
// its own entry, to go ahead of the others.
func (l *lineState[T]) waitsAtAnchor() bool {
	return l.anchor != NoAnchor && !l.Callers[0].asking
}

// copyAnchor spares a new line its first poll. It sets the anchor at which leader waits, and copies what leader knows
// of the nodes' time, from which the new line computes its number.
func (l *lineState[T]) copyAnchor(anchor int, leader *lineState[T]) {
	l.anchor = anchor
	l.offer = leader.offer
	l.answeredAt = leader.answeredAt
}

// follow stops the polls of the line, since its group's leader polls for it. Its driver has to remove its entry from
// the queues.
func (l *lineState[T]) follow() {
	l.follows = true
	l.polling = false
	l.joined = false
	l.sentNumber = 0
	l.forgetNews()
}

// findGroup anchors a new multi-lock, which has no offer yet, at the lock that refused its first caller, if other lines
// wait there. That saves it any poll. ls.mu must be held.
func (ls *Lines[L, W]) findGroup(li *line[L, W]) {
	blocker := li.Callers[0].Data.Blocker
	if g := ls.groups[anchorLock{blocker, li.Bucket}]; g != nil && li.offer == 0 {
		ls.makeEntry(li) // the entry's name orders the lines that have the same number
		li.copyAnchor(slices.Index(li.names, blocker), &g.lines[0].lineState)
	}
}

// regroup moves li to the group in which it belongs now, and lets it lead or follow there. ls.mu must be held.
func (ls *Lines[L, W]) regroup(li *line[L, W], now time.Duration) {
	var place anchorPlace
	if li.waitsAtAnchor() {
		li.pinNumber()
		place = anchorPlace{anchorLock{li.names[li.anchor], li.Bucket}, li.number()}
	}
	if place == li.place {
		return
	}

	oldGroup := li.place.lock
	ls.leaveGroup(li)
	li.place = place
	if place == (anchorPlace{}) {
		ls.lead(li, now)
	} else {
		ls.joinGroup(li, now)
	}

	// The old group needs a new leader if li led it. This comes last, since li may have joined the same group again.
	ls.leadGroup(oldGroup, now)
}

// compareLines orders the lines of a group as the nodes order their entries.
func compareLines[L, W any](a, b *line[L, W]) int {
	return cmp.Or(cmp.Compare(a.place.number, b.place.number), strings.Compare(a.Who, b.Who))
}

// joinGroup adds li to the group of its place. ls.mu must be held.
func (ls *Lines[L, W]) joinGroup(li *line[L, W], now time.Duration) {
	g := ls.groups[li.place.lock]
	if g == nil {
		g = new(group[L, W])
		ls.groups[li.place.lock] = g
	}

	at, _ := slices.BinarySearchFunc(g.lines, li, compareLines)
	g.lines = slices.Insert(g.lines, at, li)
	li.group = g
	g.callers += len(li.Callers)

	if at > 0 {
		ls.follow(li)
		return
	}

	// The line has the lowest number, so it replaces the previous leader.
	ls.lead(li, now)
	if len(g.lines) > 1 {
		ls.follow(g.lines[1])
	}
}

// leaveGroup removes li from its group, if it has one. The caller has to call leadGroup. ls.mu must be held.
func (ls *Lines[L, W]) leaveGroup(li *line[L, W]) {
	if g := li.group; g != nil {
		at, _ := slices.BinarySearchFunc(g.lines, li, compareLines)
		g.lines = deleteAt(g.lines, at)
		g.callers -= len(li.Callers)
		if len(g.lines) == 0 {
			delete(ls.groups, li.place.lock)
		}
	}

	li.place = anchorPlace{}
	li.group = nil
}

// leadGroup lets the first line of a group poll, if there is such a group. ls.mu must be held.
func (ls *Lines[L, W]) leadGroup(lock anchorLock, now time.Duration) {
	if g := ls.groups[lock]; g != nil {
		ls.lead(g.lines[0], now)
	}
}

// follow makes li a follower. ls.mu must be held.
func (ls *Lines[L, W]) follow(li *line[L, W]) {
	li.follow()
	ls.removeEntry(li)
}

// lead lets li poll for itself again, at once. It does nothing unless li follows. ls.mu must be held.
func (ls *Lines[L, W]) lead(li *line[L, W], now time.Duration) {
	if li.follows {
		li.follows = false
		li.earlyPollAt = now
		ls.advance(li, now)
	}
}

// countArrivals updates the count of li's group when n callers have entered li, or with a negative n have left it.
func (li *line[L, W]) countArrivals(n int) {
	if li.group != nil {
		li.group.callers += n
	}
}

// entryCallers returns for how many callers the entry of li stands. That is only shown to operators.
func (li *line[L, W]) entryCallers() int {
	if li.group != nil {
		return li.group.callers
	}
	return len(li.Callers)
}

// setVerdict records why the callers of li have to wait, and those of its group.
func (li *line[L, W]) setVerdict(verdict error) {
	li.verdict = verdict
	if li.group != nil {
		li.group.verdict = verdict
	}
}

// latestVerdict returns why the callers of li have to wait, or nil if none has heard from the nodes.
func (li *line[L, W]) latestVerdict() error {
	if li.group != nil {
		return cmp.Or(li.group.verdict, li.verdict)
	}
	return li.verdict
}
