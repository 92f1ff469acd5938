package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is the callers of a line, and when they try. poll.go is when the line polls, and turn.go what it makes of
// the answers.

// Kind is what a line waits for.
type Kind uint8

// The kinds.
const (
	Exclusive Kind = iota // one lock
	Shared                // one lock, to read
	Multi                 // all of several locks
	Permit                // any one of several locks
)

// Want is what the callers of a line have in common.
type Want struct {
	Kind   Kind
	Locks  int // how many locks or permits
	Bucket string
	Fair   bool
	Asking bool
	NoWait bool // of a Permit: one caller, which stays out of the queue
}

// Never is the time of what is not planned.
const Never = clock.Longest

// maxFailures is how many tries may fail for a cause of the caller's own before it goes to the back, since it would hold
// up everybody. Such a try is late, as with a TTL that is too short, or finds no quorum although the polls do.
const maxFailures = 3

// Caller is one call in a line. T is what the line's driver keeps with it.
type Caller[T any] struct {
	Data   T
	Since  time.Duration // when it came
	Trying bool          // it is to make an attempt, and has not told the result
	Turn   *node.Turn    // of that attempt; nil for one that does not heed the queue
	Permit int           // of that attempt
	Full   int           // on how many nodes the queue has no place for it

	number   int64         // in the queue; 0 until it is known
	asking   bool          // it goes before the plain waiters
	after    uint32        // the last poll that began before it came
	failures int           // tries that failed for a cause of its own
	failedAt time.Duration // when the last one did
}

// Line is the callers of one process that want the same, in the order of their arrival.
type Line[T any] struct {
	Want
	Callers []*Caller[T]

	nodes, quorum int
	capacity      int                   // of the queue, for fair callers
	trying        int                   // how many callers are
	tried         bool                  // one has been
	tryAt         time.Duration         // when the first caller tries without having the turn
	backoff       time.Duration         // as the callers last wanted it
	servedAt      time.Duration         // when the process last had its turn
	avoid         map[int]time.Duration // until when a permit is not tried

	pollState
}

// NewLine returns an empty line. buf, which may be nil, saves an allocation for its callers.
func NewLine[T any](w Want, nodes, quorum, capacity int, buf []*Caller[T]) Line[T] {
	l := Line[T]{Want: w, Callers: buf, nodes: nodes, quorum: quorum, capacity: capacity, backoff: PollEvery}
	l.pollAt, l.earlyPollAt, l.anchor = Never, Never, NoAnchor
	if w.Kind != Exclusive { // its first caller has been refused, or does not know a permit to try
		l.tryAt, l.earlyPollAt = Never, 0
	}
	return l
}

// Situation is what a line sees of the world.
type Situation struct {
	Now          time.Duration
	HeldLocally  bool          // this process holds the lock: a hand-over, a release or a loss will follow
	Unsubscribed bool          // no node can wake this process
	RoundTrip    time.Duration // to the farthest node
	Random       uint32
}

// Step is what a line wants done now, in this order.
type Step[T any] struct {
	Poll   *Poll         // nil for none
	Notify int           // how many entries are to be woken, since there are permits for them
	Try    []*Caller[T]  // valid until the line changes
	Report *Report       // for the first caller; nil for none
	At     time.Duration // when Next is to be called again, unless something happens before
}

// Add puts a caller at the end of the line.
func (l *Line[T]) Add(c *Caller[T], now time.Duration) {
	c.Since, c.asking, c.after = now, l.Asking, l.seq
	l.Callers = append(l.Callers, c)
}

// Remove takes a caller out of the line. won says that it has the lock.
func (l *Line[T]) Remove(c *Caller[T], won bool, now time.Duration) {
	i := slices.Index(l.Callers, c)
	l.Callers = slices.Delete(l.Callers, i, i+1)
	if !c.Trying {
		if i == 0 {
			l.shortenBackoff(now) // it was that caller's
		}
		return
	}
	l.trying--
	switch {
	case won:
		l.misses, l.anchor, l.gathers, l.holders = 0, NoAnchor, 0, nil
		l.MarkServed(now)
	case l.seq == 0:
		l.tryAt = now
	default:
		l.earlyPollAt = now
	}
}

// Promote lets the first caller go before the plain waiters, since its process has asked the holder for the lock.
func (l *Line[T]) Promote() {
	if c := l.Callers[0]; !c.asking && !l.Fair {
		c.asking, c.number, c.after = true, 0, l.seq
	}
}

// MarkServed sends the plain callers to the back of the queue: their process has had its turn.
func (l *Line[T]) MarkServed(now time.Duration) {
	l.servedAt = now
	if len(l.Callers) > 0 && !l.isNumberedByNodes(l.Callers[0]) {
		l.Callers[0].number = 0
	}
}

// BeforeRelease tells that this process is about to release the lock. It returns a poll that has to reach the nodes first,
// so that they reserve the lock for the right entry, or nil. served says that the holder came from this line.
func (l *Line[T]) BeforeRelease(s *Situation, served bool) *Poll {
	if served {
		l.MarkServed(s.Now)
	}
	if l.written != 0 && l.written != l.number() {
		return l.beginPoll(s)
	}
	l.forgetAnswers()
	return nil
}

// HandleLeaseEnd tells that a lease of this process on the lock has ended.
func (l *Line[T]) HandleLeaseEnd(s *Situation) {
	if l.written == 0 {
		l.tryAt = s.Now
		return
	}
	l.tryAt, l.earlyPollAt = Never, min(l.earlyPollAt, s.Now+wakeSpread(s))
}

// Loss is why an attempt did not win.
type Loss struct {
	Refused    bool          // a quorum voted
	Paused     bool          // the lock is free, and a crash pause is in force
	Late       bool          // a quorum granted the lock, and the caller could make no lease of that
	RetryAfter time.Duration // when another attempt may win; 0 if that is not known
	Backoff    time.Duration // the caller's
}

// HandleLoss takes the result of a caller's attempt.
func (l *Line[T]) HandleLoss(c *Caller[T], loss Loss, now time.Duration) {
	c.Trying, l.backoff = false, loss.Backoff
	l.trying--
	if loss.Refused {
		if l.pollAfterMiss(now); l.failed && l.Kind != Permit { // polls tell it nothing
			l.planTry(now, loss.Backoff)
		}
		if l.Kind == Permit && (loss.Paused || l.NoWait) {
			l.avoidPermit(c.Permit, loss.RetryAfter, now)
		}
		return
	}
	pause := loss.Backoff
	if loss.RetryAfter > 0 {
		pause = min(pause, loss.RetryAfter+time.Millisecond)
	}
	if l.planTry(now, pause); l.written != 0 {
		l.shortenBackoff(now) // others may be waiting for this caller
	}
	if loss.Late || !l.failed && l.answeredAt > c.failedAt {
		c.failures, c.failedAt = c.failures+1, now
		if c.failures >= maxFailures {
			l.sendToBack(c, now)
		}
	}
}

// sendToBack lets a caller come anew.
func (l *Line[T]) sendToBack(c *Caller[T], now time.Duration) {
	i := slices.Index(l.Callers, c)
	l.Callers, c.Since, c.number, c.asking, c.after = append(slices.Delete(l.Callers, i, i+1), c), now, 0, false, l.seq
	l.MarkServed(now)
}

// planTry lets the first caller try after a pause, whether it has the turn or not.
func (l *Line[T]) planTry(now, pause time.Duration) {
	l.tryAt = now + min(max(pause, time.Millisecond), Never-now-1)
}

// shortenBackoff lets a planned try come before the next poll.
func (l *Line[T]) shortenBackoff(now time.Duration) {
	if l.tryAt != Never {
		l.tryAt = min(l.tryAt, now+PollEvery)
	}
}

// AckReport takes the answer to a Report: the caller's backoff, and whether it has removed what stood in the way.
func (l *Line[T]) AckReport(backoff time.Duration, again bool, now time.Duration) {
	if l.backoff = backoff; again {
		l.earlyPollAt = now
	}
}

// Next returns what is to be done now. It may be called any number of times.
func (l *Line[T]) Next(s *Situation) (step Step[T]) {
	if len(l.Callers) == 0 {
		return Step[T]{At: Never}
	}
	if l.polling && s.Now >= l.pollAt {
		l.giveUpPoll(s.Now)
	}
	if !s.HeldLocally {
		step.Try, step.Notify = l.choose(s)
	}
	for _, c := range step.Try {
		l.beginTry(c)
	}
	if len(step.Try) > 0 {
		l.tryAt = Never
		l.forgetAnswers()
	}
	step.Report = l.takeReport(s)
	if l.pollDue(s) <= s.Now {
		step.Poll = l.beginPoll(s)
	}
	if step.At = l.pollDue(s); !s.HeldLocally && l.trying == 0 {
		step.At = min(step.At, l.tryAt)
	}
	return step
}

// choose returns the callers that try now, and how many entries to wake.
func (l *Line[T]) choose(s *Situation) (try []*Caller[T], notify int) {
	switch {
	case l.trying == len(l.Callers), l.trying > 0 && (l.Kind == Exclusive || l.Kind == Multi):
		return nil, 0
	case l.tryAt <= s.Now && l.trying == 0:
		if l.Kind == Permit && !l.pickAnyPermit(s) {
			return nil, 0
		}
		return l.Callers[:1], 0
	case l.tryAt != Never && l.wakes < l.quorum, l.written != 0 && l.written != l.number():
		return nil, 0 // the backoff is not over, or the turn would be that of a caller which has left
	case l.Kind == Permit:
		return l.pickPermits(s)
	case !l.checkTurn(s):
		return nil, 0
	case l.Kind == Shared:
		return slices.DeleteFunc(slices.Clone(l.Callers), func(c *Caller[T]) bool { return c.Trying }), 0
	}
	return l.Callers[:1], 0
}

// beginTry sets up the attempt of a caller.
func (l *Line[T]) beginTry(c *Caller[T]) {
	c.Trying, c.Turn, l.tried = true, nil, true
	l.trying++
	switch {
	case l.Kind == Permit && c.Permit != l.anchor:
	case l.written != 0 && l.number() != 0:
		c.Turn = &node.Turn{Who: l.Who, Number: l.number()}
	case l.offer != 0 || l.Fair || l.Kind == Shared:
		c.Turn = &node.Turn{}
	}
}
