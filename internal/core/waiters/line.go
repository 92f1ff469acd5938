package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file manages the callers of a line and decides when they try. poll.go decides when the line polls, number.go gives
// the callers their numbers, and turn.go interprets the answers.

// Kind is what a line waits for.
type Kind uint8

// The kinds of line.
const (
	Exclusive Kind = iota // one lock
	Shared                // one lock, as a reader
	Multi                 // all of several locks
	Permit                // any one of several locks
)

// Want is what the callers of a line have in common. Callers share a line only if their Wants are equal.
type Want struct {
	Kind   Kind
	Locks  int // the number of locks or permits
	Bucket string
	Fair   bool
	Asking bool
	NoWait bool // for Permit: the line has a single caller, and does not join the queue
}

// unscheduled is the time of an event that is not due at any time.
const unscheduled = clock.Longest

// maxFailures is how many attempts may fail for a reason of the caller's own before it is sent to the back, where it
// holds up nobody. Such an attempt finishes too late, as with a TTL that is too short, or gets no quorum although the
// polls do.
const maxFailures = 3

// Caller is one waiting call in a line. T is the data that the line's driver keeps for it.
type Caller[T any] struct {
	Data T

	// The caller's place, which add sets. number stays once it is known, unless promote, sendToBack or markServed moves
	// the caller. Full ends the call, and is never cleared.
	Since        time.Duration // when the caller arrived
	arrivedAfter uint32        // the Seq of the last poll that began before that; only a later one can number the caller
	asking       bool          // the caller goes ahead of the plain waiters
	number       int64         // the caller's number in the queue; 0 until it is known
	Full         int           // if above 0, the caller gets no number, since the queue is full on so many nodes

	// The caller's attempt. nextStep sets Trying, and handleLoss or remove ends it. Turn and Permit apply only in between.
	Trying bool
	Turn   *token.Turn // the turn to present; nil if the attempt ignores the queue
	Permit int         // the permit to try

	// The attempts that failed for a reason of the caller's own (maxFailures). handleLoss counts them, and nothing resets them.
	failures int
	failedAt time.Duration // when the last of them failed
}

// lineState holds the callers of one process that wait for the same thing, in order of arrival.
type lineState[T any] struct {
	// These never change.
	Want
	nodes, quorum int
	capacity      int // how many fair callers the queue admits

	// Callers changes only by add, remove and sendToBack. The entry on the nodes stands for the first one.
	Callers  []*Caller[T]
	servedAt time.Duration // when this process last had its turn (markServed); no plain caller's number is older

	// The attempts. Only readers and the callers of a semaphore try side by side.
	trying int // the number of callers with Trying set

	// tryAt is when the first caller tries even without the turn, or unscheduled if the line waits for its turn. It is
	// set for a line without an entry whose lock may be free, after an attempt or a poll that got no quorum, after a
	// win that came too late, and after a refusal while the polls fail. Until then only a wake-up by a quorum starts an
	// attempt. Every attempt resets it to unscheduled.
	tryAt   time.Duration
	backoff time.Duration // the latest pause that a caller's Backoff returned

	polls
	numbering
	anchoring
	permitState
}

// newLineState returns an empty line. buf is an empty slice to reuse for the callers, or nil.
func newLineState[T any](w Want, nodes, quorum, capacity int, buf []*Caller[T]) lineState[T] {
	l := lineState[T]{Want: w, Callers: buf, nodes: nodes, quorum: quorum, capacity: capacity, backoff: PollEvery}
	l.pollAt = unscheduled
	l.earlyPollAt = unscheduled
	l.anchor = NoAnchor

	// An exclusive line keeps a tryAt of 0 and tries at once, so a free lock costs no poll. The other kinds poll first:
	// a reader or a multi-lock has been refused already, and a semaphore has no permit to try yet.
	if w.Kind != Exclusive {
		l.tryAt = unscheduled
		l.earlyPollAt = 0
	}
	return l
}

// situation is the outside state that a line needs for a decision.
type situation struct {
	Now          time.Duration
	HeldLocally  bool          // Exclusive only: this process holds the lock, so a hand-over, a release or a loss will follow
	Unsubscribed bool          // no node can wake this process
	RoundTrip    time.Duration // to the farthest node
	Random       uint32
}

// lineStep is what the driver of a line has to do now, in the order of the fields.
type lineStep[T any] struct {
	Poll   *plannedPoll  // the poll to send, or nil
	Notify int           // how many entries to wake, because there are free permits for them
	Try    []*Caller[T]  // the callers that are to make an attempt; valid until the line changes
	Report *Report       // the report for the first caller, or nil
	At     time.Duration // when to call nextStep again, unless an event comes first
}

// add appends a caller to the line.
func (l *lineState[T]) add(c *Caller[T], now time.Duration) {
	c.Since = now
	c.asking = l.Asking
	c.arrivedAfter = l.seq
	l.Callers = append(l.Callers, c)
}

// remove removes a caller from the line. won reports that the caller has acquired the lock.
func (l *lineState[T]) remove(c *Caller[T], won bool, now time.Duration) {
	// The next caller does not inherit the number of c, or it would overtake other processes that came before it.
	i := slices.Index(l.Callers, c)
	l.Callers = deleteAt(l.Callers, i)
	//mutant:InheritedNumber if l.Fair && i == 0 && len(l.Callers) > 0 { l.Callers[0].number = c.number }

	if !c.Trying {
		if i == 0 {
			l.shortenBackoff(now) // the backoff was that of the caller that left
		}
		return
	}

	// If the attempt has not won, the lock may be free, and no wake-up would say so. The line therefore tries or polls
	// at once.
	l.trying--
	switch {
	case won:
		l.misses = 0
		l.anchor = NoAnchor
		l.gathers = 0
		l.markServed(now)
	case !l.hasPolled():
		l.tryAt = now
	default:
		l.earlyPollAt = now
	}
}

// deleteAt removes the element at index i. Removing the first of many, as a queue does, takes constant time.
func deleteAt[E any](s []*E, i int) []*E {
	if i > 0 || len(s) <= 2 { // a short slice keeps its capacity, for reuse
		return slices.Delete(s, i, i+1)
	}

	s[0] = nil
	return s[1:]
}

// promote moves the first caller ahead of the plain waiters, because its process has asked the holder for the lock. A
// fair caller keeps its place.
func (l *lineState[T]) promote() {
	if c := l.Callers[0]; !c.asking && !l.Fair {
		c.asking = true
		c.number = 0
		c.arrivedAfter = l.seq
	}
}

// markServed records that this process has had its turn, which moves its plain callers to the back of the queue.
func (l *lineState[T]) markServed(now time.Duration) {
	// Without this a process with many callers would stay first for ever. Fair and asking callers keep their numbers.
	//mutant:KeepsPlace return
	l.servedAt = now
	if len(l.Callers) > 0 && !l.isNumberedByNodes(l.Callers[0]) {
		l.Callers[0].number = 0
	}
}

// beforeRelease is called when this process is about to release the lock. If the entry's number on the nodes is out of
// date, it returns a poll that must reach them first, so that they reserve the lock for the right entry. Otherwise it
// returns nil. served reports that the holder came from this line.
func (l *lineState[T]) beforeRelease(s *situation, served bool) *plannedPoll {
	if served {
		l.markServed(s.Now)
	}

	l.pinEntryNumber()
	if l.hasStaleEntry() {
		return l.beginPoll(s)
	}

	// The answers so far describe the lock before this release, and must not decide the next step.
	l.forgetNews()
	return nil
}

// handleLeaseEnd is called when a lease of this process on the lock has ended. A line without an entry tries at once.
// A line with an entry waits briefly for the wake-up, and then polls.
func (l *lineState[T]) handleLeaseEnd(s *situation) {
	if !l.hasEntry() {
		l.tryAt = s.Now
		return
	}
	l.tryAt = unscheduled
	l.earlyPollAt = min(l.earlyPollAt, s.Now+wakeSpread(s))
}

// Loss describes why an attempt failed.
type Loss struct {
	Refused    bool          // a quorum of nodes voted, and the lock was refused
	Paused     bool          // the lock is free, but a crash pause is in force
	Late       bool          // a quorum granted the lock, but too late for the caller to use the lease
	Outage     bool          // no quorum voted, and the caller will say when to try again (Lines.EndPause)
	RetryAfter time.Duration // when another attempt may succeed; 0 if unknown
	Backoff    time.Duration // the pause that the caller's Backoff returned
}

// handleLoss records that the attempt of c failed, and schedules the next poll or attempt.
func (l *lineState[T]) handleLoss(c *Caller[T], loss Loss, now time.Duration) {
	c.Trying = false
	l.backoff = loss.Backoff
	l.trying--

	// After a refusal the line waits for its turn, and a poll shows what is in the way.
	if loss.Refused {
		l.pollAfterRefusal(now)

		// While the polls fail, only another attempt can find the lock free. A multi-lock also gives up its anchor:
		// another lock may be in the way, so its followers must not wait for this line.
		if l.failed && l.Kind != Permit {
			l.planTry(now, loss.Backoff)
			l.anchor = NoAnchor
		}

		switch {
		case l.Kind != Permit:
		case loss.Paused:
			l.avoidPermit(c.Permit, loss.RetryAfter, now)
		case l.NoWait:
			l.refused = append(l.refused, c.Permit)
		}
		return
	}

	// The attempt got no quorum, or won too late. No release will announce a better moment, so the line sets a time.
	pause := loss.Backoff
	if loss.Outage {
		pause = unscheduled // until Lines.EndPause
	}
	l.planTry(now, pause)
	if l.hasEntry() {
		l.shortenBackoff(now) // others may be waiting for this caller
	}

	// A caller that fails although the nodes work may never win, and would hold up the whole queue. An outage does not
	// count against the caller, so a quorum must have answered a poll since its last failure.
	pollsSucceed := !l.failed && l.answeredAt > c.failedAt
	if loss.Late || pollsSucceed {
		c.failures++
		c.failedAt = now
		if c.failures >= maxFailures { //mutant:HopelessFirst false
			l.sendToBack(c, now)
		}
	}
}

// sendToBack moves c to the end of the line, as if it had just arrived.
func (l *lineState[T]) sendToBack(c *Caller[T], now time.Duration) {
	i := slices.Index(l.Callers, c)
	l.Callers = append(slices.Delete(l.Callers, i, i+1), c)

	c.Since = now
	c.number = 0
	c.asking = false
	c.arrivedAfter = l.seq
	l.markServed(now)
}

// planTry schedules an attempt by the first caller after the pause, with or without the turn.
func (l *lineState[T]) planTry(now, pause time.Duration) {
	// The lower limit prevents a busy loop. The upper one keeps a huge backoff from reading as unscheduled.
	l.tryAt = now + min(max(pause, time.Millisecond), unscheduled-now-1)
}

// shortenBackoff brings a scheduled attempt forward, to at most PollEvery from now.
func (l *lineState[T]) shortenBackoff(now time.Duration) {
	if l.tryAt != unscheduled {
		l.tryAt = min(l.tryAt, now+PollEvery)
	}
}

// ackReport records the caller's response to a Report: its backoff, and in again whether it has deleted the keys of a
// dead ticket (Lease.Ticket) that blocked the lock, in which case the line polls at once.
func (l *lineState[T]) ackReport(backoff time.Duration, again bool, now time.Duration) {
	l.backoff = backoff
	if again {
		l.earlyPollAt = now
	}
}

// nextStep advances the line to s.Now, and returns what its driver has to do. It may be called at any time.
func (l *lineState[T]) nextStep(s *situation) (step lineStep[T]) {
	if len(l.Callers) == 0 || l.follows {
		return lineStep[T]{At: unscheduled}
	}

	if l.polling && s.Now >= l.pollAt {
		l.giveUpPoll(s.Now)
	}

	// While this process holds the lock, an attempt could only be refused.
	if !s.HeldLocally {
		step.Try, step.Notify = l.choose(s)
	}
	for _, c := range step.Try {
		l.beginTry(c)
	}
	if len(step.Try) > 0 {
		l.tryAt = unscheduled
		l.forgetNews()
	}

	step.Report = l.takeReport(s)

	l.planFirstPoll(s)
	if l.pollDue(s) <= s.Now {
		step.Poll = l.beginPoll(s)
	}

	// tryAt counts only when an attempt could begin. Otherwise a time in the past would fire the timer again and again.
	step.At = l.pollDue(s)
	if !s.HeldLocally && l.trying == 0 {
		step.At = min(step.At, l.tryAt)
	}
	return step
}

// choose returns the callers that are to try now, and how many entries to wake.
func (l *lineState[T]) choose(s *situation) (try []*Caller[T], notify int) {
	oneAtATime := l.Kind == Exclusive || l.Kind == Multi
	switch {
	case l.trying == len(l.Callers):
		return nil, 0
	case l.trying > 0 && oneAtATime:
		return nil, 0
	case l.tryAt <= s.Now && l.trying == 0:
		// A planned attempt is due, which needs no turn.
		if l.Kind == Permit {
			return l.pickAnyPermit(s), 0
		}
		return l.Callers[:1], 0
	case l.tryAt != unscheduled && l.wakes < l.quorum:
		return nil, 0 // the backoff is not over
	}
	return l.chooseByTurn(s)
}

// chooseByTurn is choose for a line that tries only if it has the turn.
func (l *lineState[T]) chooseByTurn(s *situation) (try []*Caller[T], notify int) {
	// The nodes may still have the number of a caller that has left. The next caller would overtake other processes
	// with that turn, so it waits for the poll that moves the entry.
	l.pinEntryNumber()
	if l.hasStaleEntry() { //mutant:DepartedTurn false
		return nil, 0
	}

	if l.Kind == Permit {
		return l.pickPermits(s)
	}

	mayTry := l.isOpen() // a quorum has woken the line, or shows its locks as available
	if l.Kind == Multi {
		mayTry = l.moveAnchor(mayTry, s)
	}

	switch {
	case !mayTry:
		return nil, 0
	case l.Kind == Shared:
		return slices.DeleteFunc(slices.Clone(l.Callers), func(c *Caller[T]) bool { return c.Trying }), 0
	}
	return l.Callers[:1], 0
}

// beginTry marks c as trying, and sets the turn that its attempt presents.
func (l *lineState[T]) beginTry(c *Caller[T]) {
	c.Trying = true
	c.Turn = nil
	l.trying++

	switch {
	case l.Kind == Permit:
		// The line is not in the queue of this permit, so it has no turn to present there.
	case l.hasEntry() && l.number() != 0:
		l.pinNumber()
		c.Turn = &token.Turn{Who: l.Who, Number: l.number()}
		//mutant:DepartedTurn c.Turn.Number = l.sentNumber
	case l.offer != 0 || l.Fair || l.Kind == Shared:
		// The empty Turn does not overtake queued waiters. Before its line has read the queue, a writer that is not
		// fair goes without a Turn, so that a free lock costs a single SET.
		c.Turn = &token.Turn{}
	}
}
