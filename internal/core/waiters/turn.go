package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/holders"
)

// This file interprets the answers to a poll for lineState.nextStep: whether the line has the turn, and if not, how
// long it pauses. It also decides in which queues a multi-lock waits.

// MaxLocks is the maximum number of locks or permits that a line can wait for.
const MaxLocks = 128

// nodeView is one node's answer to a poll. It must not be changed after it is passed to a line.
type nodeView struct {
	backend.QueuePosition // for a multi-lock, the worst position among its locks

	Err     error              // why the answer does not count
	Seen    []backend.KeyState // the locks that are not free
	Blocked [MaxLocks]bool     // by lock: a key or a waiter ahead keeps the line from it on this node

	Unwritable error // why the node takes no writes for now, or nil
}

// Report holds the answers to a poll after which the callers of a line have to keep waiting.
type Report struct {
	Views        []*nodeView // by node; nil if the node has not answered
	NeedsBackoff bool        // no wake-up can be expected, so the caller's backoff sets the time of the next poll
}

// Snapshot returns the state of the locks according to r. keys are the keys of the line's locks.
func (r *Report) Snapshot(keys []string) *holders.Snapshot {
	s := holders.NewSnapshot(keys)
	for i, v := range r.Views {
		if v != nil && v.Err == nil {
			s.Add(i, v.Seen)
		}
	}
	return s
}

// takeReport returns the Report of a poll that started no attempt, or nil. It returns each poll's Report only once.
func (l *lineState[T]) takeReport(s *situation) *Report {
	switch {
	case l.goodViews < l.quorum || l.reported: // there is nothing new to report
		return nil
	case s.HeldLocally || l.tryAt != unscheduled: // the line waits for a holder in this process, or for a planned attempt
		return nil
	case l.NoWait && s.Now < l.pollAt && l.mayFindPermit(s.Now):
		// A report ends a call that does not wait, and the missing answers may still show a free permit.
		return nil
	}

	// A quorum has answered, so l.failed means here that the queue is unusable, and no wake-up will come.
	// The caller reads the report without the mutex, while late answers are still added to l.views.
	l.reported = true
	return &Report{Views: slices.Clone(l.views), NeedsBackoff: s.Unsubscribed || l.failed}
}

// isOpen reports whether a quorum of nodes has woken the line or shown that it could acquire its locks.
func (l *lineState[T]) isOpen() bool {
	// A wake-up is about one lock only.
	wakeIsEnough := l.Kind != Multi

	open := 0
	for i, v := range l.views {
		woken := l.woken[i] && wakeIsEnough
		if woken || l.isOpenIn(v) {
			open++
		}
	}

	// The loop finds nothing once the views have been discarded, so the wake-ups are also counted alone.
	wokenByQuorum := wakeIsEnough && l.wakes >= l.quorum
	return open >= l.quorum || wokenByQuorum
}

// isOpenIn reports whether v shows that the line could acquire all its locks. v may be nil.
func (l *lineState[T]) isOpenIn(v *nodeView) bool {
	return v != nil && v.Err == nil && !slices.Contains(v.Blocked[:l.Locks], true)
}

// anchoring records in which queues a multi-lock waits.
type anchoring struct {
	// anchor is the one lock of a multi-lock in whose queue the entry waits (moveAnchor, copyAnchor). A win resets it
	// to NoAnchor, and so does a refusal while the polls fail.
	anchor int

	// A multi-lock gathers when it has the turn at its anchor: it waits in the queues of all its locks, with NoAnchor.
	// moveAnchor begins that, and chooses an anchor again after gatherUntil.
	gatherUntil time.Duration
	gathers     int // how often the line has gathered since its last win

	// follows is set while another multi-lock of this process polls for this one (follow.go). The line then has no entry,
	// and nextStep does nothing.
	follows bool
}

// gatherFor returns how long a multi-lock keeps its turn at some locks while it waits for the others. The wait may be
// in vain, so it is short at first, and doubles each time. The longest wait outlasts another process's turn of
// hand-overs, even if that ends with a hold of a second.
func (l *lineState[T]) gatherFor(s *situation) time.Duration {
	// An endless wait could deadlock with a holder that wants a second lock. With no wait at all, two busy locks would
	// never be free together.
	//mutant:EndlessGather return time.Hour
	//mutant:NoGather return 0

	// The first wait is a 32nd of the longest. A longer one would keep the free locks idle for longer, and a shorter
	// one would need more tries. The round trips are never halved, since the line has to poll all its queues in that
	// time.
	longest := time.Second + turnLength(s.RoundTrip)
	halvings := max(0, 5-l.gathers)
	return longest>>halvings + 4*s.RoundTrip
}

// moveAnchor decides which queues a multi-lock waits in, and reports whether it may try. open reports that a quorum
// shows all its locks as available. The multi-lock waits in the queue of one lock that blocks it, the anchor. When it
// gets the turn there, it enters all its queues, but only for a limited time: the holder of one lock may be waiting for
// another one, which would be a deadlock.
func (l *lineState[T]) moveAnchor(open bool, s *situation) bool {
	switch {
	case l.sentAnchor != NoAnchor:
		// The last poll read only the anchor. Even with the turn there, the line has to poll all its locks before it
		// tries.
		hasTurn := open || l.wakes >= l.quorum
		if l.anchor != NoAnchor && hasTurn {
			l.anchor = NoAnchor
			l.gatherUntil = s.Now + l.gatherFor(s)
			l.gathers++
		}
		return false
	case !open && l.goodViews >= l.quorum && s.Now >= l.gatherUntil:
		// The new anchor is the lock that is blocked on the most nodes.
		most := -1
		for lock := range l.Locks {
			if n := l.count(func(v *nodeView) bool { return v.Blocked[lock] }); n > most {
				l.anchor = lock
				most = n
			}
		}
	case open:
		l.anchor = NoAnchor
	}
	return open
}

// showsWriter reports whether the last poll found a writer holding the lock. Without one, an asking reader has nobody to
// ask, and would only overtake the waiting writers.
func (l *lineState[T]) showsWriter() bool {
	return l.count(func(v *nodeView) bool { return len(v.Seen) > 0 && v.Seen[0].Token != "" && !v.Seen[0].IsReservation() }) > 0
}

// showsGone reports whether the last poll shows that the holder of token can no longer have a quorum. It is asked about
// a lease of this process: if that is lost, the line stops waiting for it, even before its holder notices.
func (l *lineState[T]) showsGone(token string) bool {
	lacks := func(v *nodeView) bool {
		hasToken := len(v.Seen) > 0 && v.Seen[0].Token == token
		return v.Err == nil && !hasToken
	}
	return l.count(lacks) > l.nodes-l.quorum
}

// isNext reports whether the line is first in the queue on a quorum of nodes.
func (l *lineState[T]) isNext() bool {
	return l.count(func(v *nodeView) bool { return v.Err == nil && v.Ahead == 0 }) >= l.quorum
}

// snapshot returns the holders that the last poll showed. Its keys are empty, since the line builds no errors from it.
func (l *lineState[T]) snapshot() *holders.Snapshot {
	return (&Report{Views: l.views}).Snapshot(make([]string, l.Locks))
}

// isBlocked reports whether the line is behind other waiters or a yield, or waits for holders whose release will wake
// it. A reservation counts as a holder.
func (l *lineState[T]) isBlocked() bool {
	if !l.isNext() {
		return true
	}

	held := l.snapshot().Held(l.quorum)
	if l.Kind == Permit {
		return held == l.Locks
	}
	return held > 0
}

// pauseAfterAnswers returns how long after the last answers the line polls again, unless it is woken first. It returns
// unscheduled if the answers give no reason to poll before the regular time.
func (l *lineState[T]) pauseAfterAnswers(s *situation) time.Duration {
	if l.NoWait {
		return unscheduled
	}

	// The caller's backoff sets the pace if no wake-up can be expected: the process has no subscription, or the nodes
	// answer but the queue is unusable (l.failed), as when an ACL denies its keys.
	d := unscheduled
	if s.Unsubscribed || l.failed {
		d = max(l.backoff, time.Millisecond)
	}

	// A multi-lock has to give up its turns when its time to gather ends.
	if l.gatherUntil > l.answeredAt && l.anchor == NoAnchor {
		d = min(d, l.gatherUntil-l.answeredAt)
	}

	var expires time.Duration
	switch {
	case !l.isNext():
		// v.Wait is the time until a yield's pause of the queue ends or, without a pause, until the first entry
		// expires, whose process may have died. Neither event wakes anybody.
		for _, v := range l.views {
			if v == nil || v.Wait <= 0 {
				continue
			}
			if expires == 0 || v.Wait < expires {
				expires = v.Wait
			}
		}
	case !l.isBlocked():
		// This looks like a split vote, whose callers delete their keys without waking anybody.
		return min(d, l.settlePause())
	case l.Kind == Permit:
		expires = l.snapshot().UntilOneFree(l.quorum)
	default:
		expires = l.snapshot().UntilAllFree(l.quorum)
	}

	if expires > 0 {
		d = min(d, expires+2*time.Millisecond) // Redis deletes a key in the millisecond after its TTL ends
	}
	return d
}
