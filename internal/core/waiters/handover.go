package waiters

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file decides whether a lease is handed over to another caller of this process, and to which one. A rival is a
// waiter outside that caller's line, which a hand-over makes wait longer. So that rivals do not starve, this process's
// turn of hand-overs ends some round trips after it got the lock. That is the only turn that this file means.

const (
	// turnRoundTrips is for how many round trips a process may go on handing over while a rival waits. Passing the lock
	// through the nodes takes two, so from then on hand-overs would save less than a tenth of the time.
	turnRoundTrips = 20
	// minRoundTrip is the least that counts as a round trip. On a faster link, waking a process takes longer than the link.
	minRoundTrip = time.Millisecond
)

// turnLength returns for how long a process may go on handing over while a rival waits.
func turnLength(roundTrip time.Duration) time.Duration {
	//mutant:NoStandBack return time.Hour
	return turnRoundTrips * max(roundTrip, minRoundTrip)
}

// isTurnOver reports whether a further hand-over of h is allowed only if no rival waits. ls.mu must be held.
func (ls *Lines[L, W]) isTurnOver(h *Holder[L]) bool {
	lasted := ls.now() - h.turnAt

	// The first comparison is a shortcut, since QuorumRoundTrip takes the mutexes of the voters.
	return lasted > turnLength(0) && lasted > turnLength(ls.set.QuorumRoundTrip())
}

// showsRival reports whether the queue has an entry besides any of the line's own.
func showsRival(p *backend.QueuePosition, hasEntry bool) bool {
	if hasEntry {
		return p.Length > 1
	}
	return p.Length > 0
}

// NextWaiter picks the caller to which the lease of h is handed over, or returns nil. It considers the first caller of
// each exclusive line that is not fair; the caller must be blocked, and fits must accept its options. It picks nobody
// if the lease is known to be gone, or if the turn is over and a poll has shown a rival. From this moment the lease is
// the picked caller's, who must be signaled with SignalCaller once the old holder's contexts have ended.
func (ls *Lines[L, W]) NextWaiter(h *Holder[L], fits func(W) bool) *Waiter[L, W] {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	if h.broken || ls.held[h.Token.Name] != h {
		return nil
	}

	for li := ls.byName[h.Token.Name]; li != nil; li = li.next {
		if li.hasRival && ls.isTurnOver(h) {
			return nil
		}

		w := li.Callers[0]
		takesHandOvers := li.Kind == Exclusive && !li.Fair
		idle := w.Data.blocked && !w.Trying && w.Data.handedLease == nil // blocked: it waits for a signal
		if takesHandOvers && idle && fits(w.Data.Options) {
			w.Data.handedLease = h
			h.served = li.Want
			h.inUse = false
			return w
		}
	}
	return nil
}

// SignalCaller signals w, which NextWaiter has picked.
func (ls *Lines[L, W]) SignalCaller(w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	Signal(w.Data.Signal)
}

// RivalSearch collects the nodes' answers on whether a rival waits for a lock.
type RivalSearch struct {
	hasEntry bool
	found    atomic.Bool
}

// Answered implements the Sink of a call.
func (s *RivalSearch) Answered(_ *node.Call, a *node.Answer) {
	if a.Reply == nil || a.Reply.QueuePosition == nil {
		return
	}
	if showsRival(a.Reply.QueuePosition, s.hasEntry) {
		s.found.Store(true)
	}
}

// BeginRivalSearch is called by w when it has been handed the lease of h. It returns nil while the turn of this process
// lasts. After that it reads the queue on all nodes, since a rival may have come after the line's last poll. w must then
// renew the lease, and call EndRivalSearch if that succeeds: a node answers in order, so the renewal's quorum has answered
// the search, too.
func (ls *Lines[L, W]) BeginRivalSearch(w *Waiter[L, W], h *Holder[L]) *RivalSearch {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	if !ls.isTurnOver(h) {
		return nil
	}

	li := w.Data.line
	search := &RivalSearch{hasEntry: li.hasEntry()}
	read := QueueCall(backend.Register, h.Token.Key, li.Bucket) // without a number it writes no entry
	read.Who = backend.Entry(ls.subs.channel, 0, backend.RoleOther)

	now := clock.Quick(ls.set.Clock)
	for _, v := range ls.set.Voters {
		v.Submit(&node.Call{Op: read.Op, Own: &read, Sink: search}, now, false)
	}
	return search
}

// EndRivalSearch reports whether the caller that was handed the lease of h may keep it, because no rival waits. If so,
// a new turn of this process begins.
func (ls *Lines[L, W]) EndRivalSearch(h *Holder[L], search *RivalSearch) (keeps bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	if search.found.Load() {
		return false
	}

	h.turnAt = ls.now()
	return true
}

// MarkBroken prevents a hand-over of the lease with the given token, which Break is about to delete. The lease's next
// renewal finds that it is lost.
func (ls *Lines[L, W]) MarkBroken(name, token string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	if h := ls.held[name]; h != nil && h.Token.ID == token {
		h.broken = true
		ls.resumeLines(name)
	}
}
