package waiters

import (
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Lines drives the lines of one Locker. A line exists only while it has callers. L is the type of a lease, and W the
// type of a caller's options.
//
// Lock order: a lease's mutex, then Lines.mu, then the mutex of a voter or of the Subscriptions.
type Lines[L, W any] struct {
	// These do not change once a caller has entered.
	Capacity int // how many fair callers may queue for a lock
	set      *nodeset.Set
	subs     *Subscriptions
	began    time.Time // the zero of all times in this package

	// mu guards the fields below, and all lines, callers and holders. Whatever may change a line's next step calls advance
	// before it unlocks mu. Only AddHolder and BeforeRelease leave that to the RemoveHolder that follows.
	mu     sync.Mutex
	closed bool // set by Close; no line polls or tries afterwards

	// The lines. Enter adds a line to byName, makeEntry to byWho and regroup to a group. removeLine takes it out of all
	// three when its last caller leaves.
	byName     map[string]*line[L, W]      // by lock name: the head of a linked list of lines
	byWho      map[string]*line[L, W]      // by entry name
	groups     map[anchorLock]*group[L, W] // the multi-locks that share their polls
	entryCount uint64                      // the number of entries made so far, which makes their names unique

	// held has this process's exclusive leases of a single lock, by its name, from AddHolder until RemoveHolder.
	held map[string]*Holder[L]

	// Hints that outlast the lines. Both maps are bounded, and losing an element costs only time.
	memos     map[memo]time.Duration   // when each memo expires
	fullReads map[string]time.Duration // by semaphore: when its next full read is due

	// These only save allocations.
	unused  []*line[L, W] // never a line that had an entry, since late answers may still reach that
	scratch situation     // reused by situation
}

//mutant:RaceLockedBackoff func (ls *Lines[L, W]) Mutex() *sync.Mutex { return &ls.mu }

// NewLines makes an empty Lines that is woken through subs.
func NewLines[L, W any](subs *Subscriptions, capacity int) *Lines[L, W] {
	ls := &Lines[L, W]{
		Capacity: capacity, set: subs.set, subs: subs, began: time.Now(), byName: make(map[string]*line[L, W]), byWho: make(map[string]*line[L, W]),
		held: make(map[string]*Holder[L]), memos: make(map[memo]time.Duration),
		fullReads: make(map[string]time.Duration), groups: make(map[anchorLock]*group[L, W]),
	}
	subs.lines = ls
	return ls
}

// line is a lineState together with the state that Lines needs to drive it.
type line[L, W any] struct {
	lineState[CallerData[L, W]]

	// newLine sets these. Only next changes, when the line behind it is removed.
	name  string
	names []string    // the locks of a multi-lock, or the permits of a semaphore
	next  *line[L, W] // the next line for the same name

	entry   *queueEntry // made for the first poll, or when a multi-lock finds its group; nil until then
	verdict error       // why the callers have to wait, as one of them last found (setVerdict)

	findings   Findings // see findings.go
	unwritable error    // set while so many nodes refuse writes that no quorum is left (watchWrites)

	// The group of a multi-lock, and the line's place in it. Both are set or both are zero; regroup changes them.
	place anchorPlace
	group *group[L, W]

	// The timer that calls advance. setTimer only ever brings it forward, and timerAt is unscheduled once it has fired.
	timer   *time.Timer
	timerAt time.Duration
}

// Waiter is a caller in a line.
type Waiter[L, W any] = Caller[CallerData[L, W]]

// CallerData is the data that Lines keeps for each caller.
type CallerData[L, W any] struct {
	// The caller gives these to Enter, and they never change.
	Options      W
	Label        string
	Blocker      string        // the first lock of a multi-lock that refused the caller's attempt; "" if unknown
	ExpiresEarly bool          // the caller's lease may expire before the next waiter polls
	ExpiresAfter time.Duration // when the caller's lock may end without a release, by its TTL or min hold; 0 if it does not
	Joined       chan struct{} // signaled once a fair or asking caller is in the queue, or the polls fail; may be nil

	line         *line[L, W] // set by Enter
	joinSignaled bool        // Joined has been signaled; never cleared

	// The messages for the caller. Lines leaves a lease or a report here and then signals, and NextMove takes it. A
	// signal may be spurious. A lease is handed only to a caller that is blocked, since any other would leave it unused
	// meanwhile.
	Signal      chan struct{} // nil until the caller first blocks
	blocked     bool          // the caller is waiting on Signal or about to call NextMove; false while it makes a move
	handedLease *Holder[L]
	report      *Report
}

// Signal sends a signal on a channel of capacity 1 without blocking. It does nothing if the channel is full or nil.
func Signal(at chan struct{}) {
	select {
	case at <- struct{}{}:
	default:
	}
}

// now returns the time used to schedule waits. It follows the timers, not the Clock that leases rely on.
func (ls *Lines[L, W]) now() time.Duration { return time.Since(ls.began) }

// Enter adds a caller to its line, which it creates if necessary. names are the locks of a multi-lock, or the permits
// of the semaphore called name.
func (ls *Lines[L, W]) Enter(name string, names []string, want Want, data CallerData[L, W]) *Waiter[L, W] {
	// The lines of multi-locks and semaphores get names that keep them apart from those of single locks.
	switch want.Kind {
	case Multi:
		name = strings.Join(names, "\n")
	case Permit:
		name += PermitsQueue
	}

	ls.mu.Lock()
	defer ls.mu.Unlock()

	li := ls.byName[name]
	for li != nil && !li.admits(want) {
		li = li.next
	}
	if li == nil {
		li = ls.newLine(name, names, want)
	}

	w := &Waiter[L, W]{Data: data}
	w.Data.line = li
	w.Data.blocked = true
	now := ls.now()
	li.add(w, now)
	li.countArrivals(1)

	// RecordReleaseRequest could not promote a caller that had not arrived yet.
	if len(li.Callers) == 1 && ls.hasAsked(li, now) {
		li.promote()
	}

	// A fair or asking caller needs a poll for its number, and a caller with no idle one before it may be able to try.
	// Any other caller leaves the next step as it is.
	othersAreTrying := len(li.Callers) == li.trying+1
	if li.Fair || li.Asking || othersAreTrying {
		ls.advance(li, now)
	}
	return w
}

// admits reports whether a caller with want may enter li. A caller that does not wait gets a line of its own.
func (li *line[L, W]) admits(want Want) bool { return li.Want == want && !want.NoWait }

// maxUnused limits how many lines are kept for reuse. Most lines have one caller, and last for one round trip.
const maxUnused = 64

// newLine adds an empty line to byName. ls.mu must be held.
func (ls *Lines[L, W]) newLine(name string, names []string, want Want) (li *line[L, W]) {
	if last := len(ls.unused) - 1; last >= 0 {
		li = ls.unused[last]
		ls.unused = ls.unused[:last]
	} else {
		li = new(line[L, W])
	}

	// A reused line keeps its timer and the memory of its callers.
	li.lineState = newLineState(want, len(ls.set.Voters), ls.set.Majority, ls.Capacity, li.Callers)
	li.name = name
	li.names = names
	li.next = ls.byName[name]
	li.timerAt = unscheduled
	li.verdict = nil
	li.findings = Findings{}
	li.unwritable = nil

	ls.byName[name] = li
	return li
}

// Exit removes a caller from its line. won reports that the caller has acquired the lock. If a lease was handed to the
// caller just as it gave up, Exit returns that lease, and the caller has to pass it on.
func (ls *Lines[L, W]) Exit(w *Waiter[L, W], won bool) (handedLease *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	li := w.Data.line
	now := ls.now()
	changesNextStep := w.Trying || w == li.Callers[0]
	li.countArrivals(-1)
	li.remove(w, won, now)
	if won {
		ls.recordWin(li, now)
	}

	switch {
	case len(li.Callers) == 0:
		ls.removeLine(li, now)
	case won && li.Kind == Exclusive && ls.holderOf(li) == nil:
		// The lease is not registered as a holder here, as with a lock of package redsync, so no RemoveHolder will
		// follow to resume the other callers.
		li.handleLeaseEnd(ls.situation(li, now))
		ls.advance(li, now)
	case changesNextStep:
		ls.advance(li, now)
	}

	// An expiry wakes nobody. So the next waiter is woken now, to learn when the lease expires.
	wonShortLease := won && w.Data.ExpiresEarly
	if wonShortLease && li.hasEntry() && !ls.closed {
		for _, key := range li.entry.Queues {
			ls.notify(key, li.Bucket, 1)
		}
	}
	return w.Data.handedLease
}

// removeLine removes a line that has no callers left. ls.mu must be held.
func (ls *Lines[L, W]) removeLine(li *line[L, W], now time.Duration) {
	switch first := ls.byName[li.name]; {
	case first != li:
		for first.next != li {
			first = first.next
		}
		first.next = li.next
	case li.next != nil:
		ls.byName[li.name] = li.next
	default:
		delete(ls.byName, li.name)
	}

	if li.Kind == Multi {
		oldGroup := li.place.lock
		ls.leaveGroup(li)
		ls.leadGroup(oldGroup, now)
	}

	ls.withdraw(li)
	li.next = nil

	// Late answers may still reach a line that had an entry, and a long slice of callers would waste memory.
	if li.entry == nil && len(ls.unused) < maxUnused && cap(li.Callers) <= 2 {
		ls.unused = append(ls.unused, li)
	}
}

// withdraw stops the polls of a line, and removes its entry from the queues. ls.mu must be held.
func (ls *Lines[L, W]) withdraw(li *line[L, W]) {
	if li.timer != nil {
		li.timer.Stop()
	}
	if li.entry != nil {
		delete(ls.byWho, li.Who)
		ls.removeEntry(li)
	}
}

// removeEntry removes the entry of a line that has polled from all queues. ls.mu must be held.
func (ls *Lines[L, W]) removeEntry(li *line[L, W]) {
	for _, call := range li.entry.leave() {
		ls.broadcast(call.Call)
	}
}

// Close removes all entries from the queues, so it must be called while the connections are open. No line polls
// afterwards.
func (ls *Lines[L, W]) Close() {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	ls.closed = true
	for _, li := range ls.byName {
		for ; li != nil; li = li.next {
			ls.withdraw(li)
		}
	}
}

// situation returns the situation of li, and opens the subscriptions if li has an entry. ls.mu must be held, and the
// result is valid until it is released.
func (ls *Lines[L, W]) situation(li *line[L, W], now time.Duration) *situation {
	s := &ls.scratch
	*s = situation{Now: now, HeldLocally: ls.holderOf(li) != nil, Random: rand.Uint32()} // #nosec G404 -- a jitter

	// These calls take further mutexes. An uncontended lock never polls, and so does not pay for them.
	if li.hasPolled() {
		s.RoundTrip = ls.set.RoundTrip()
		if li.hasEntry() {
			canWake := ls.subs.Open()
			s.Unsubscribed = !canWake
		}
	}
	return s
}

// advance carries out the next step of li: it sends the poll, signals the callers and sets the timer. ls.mu must be
// held, which also makes the calls about an entry reach each node in order.
func (ls *Lines[L, W]) advance(li *line[L, W], now time.Duration) {
	if ls.closed || len(li.Callers) == 0 {
		return
	}

	if li.Kind == Multi {
		ls.findGroup(li)
	}
	step := li.nextStep(ls.situation(li, now))
	if li.Kind == Multi {
		ls.regroup(li, now)
	}

	// regroup may just have made the line a follower, which must not write an entry.
	if step.Poll != nil && !li.follows {
		ls.sendPoll(li, step.Poll)
	}
	if step.Notify > 0 {
		ls.notify(ls.set.Prefix+li.name, li.Bucket, step.Notify)
	}

	for _, w := range step.Try {
		// An attempt without a Turn ignores the queue and its pause. It would take back the lock that this process has
		// just yielded.
		if w.Turn == nil && li.Kind != Permit && ls.hasMemo(memo{li.name, yielded}, now) {
			w.Turn = &token.Turn{}
		}
		Signal(w.Data.Signal)
	}

	if first := li.Callers[0]; step.Report != nil {
		first.Data.report = step.Report
		Signal(first.Data.Signal)
	}
	if step.Report != nil && li.isReportAFinding(now) {
		ls.recordBlocked(li, now)
	}

	if li.Fair || li.Asking {
		li.signalJoined()
	}

	ls.setTimer(li, step.At, now)
}

// signalJoined signals the newest callers once they are in the queue, or have been found not to fit in it. Failing
// polls count as having joined, or an asking caller would never ask the holder.
func (li *line[L, W]) signalJoined() {
	joined := li.hasJoined()
	for i := len(li.Callers) - 1; i >= 0 && !li.Callers[i].Data.joinSignaled; i-- {
		w := li.Callers[i]
		if w.Full > 0 {
			Signal(w.Data.Signal)
		} else if joined {
			w.Data.joinSignaled = true
			Signal(w.Data.Joined)
		}
	}
}

// setTimer makes the timer of li call advance at the time at, or earlier. ls.mu must be held.
func (ls *Lines[L, W]) setTimer(li *line[L, W], at, now time.Duration) {
	// A timer that fires early does no harm, since advance sets it again.
	if at == unscheduled || at >= li.timerAt {
		return
	}

	li.timerAt = at
	if li.timer != nil {
		li.timer.Reset(at - now)
		return
	}

	li.timer = time.AfterFunc(at-now, func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		li.timerAt = unscheduled
		ls.advance(li, ls.now())
	})
}

// Move is what a caller has to do next. The zero Move means to block on [CallerData.Signal].
type Move[L any] struct {
	HandedLease *Holder[L]  // a lease that was handed to the caller
	Full        int         // if positive, give up: the queue is full on this many nodes
	Report      *Report     // a report to read, and to answer with AckReport
	Try         bool        // make an attempt, and report its result with Exit or HandleLoss
	Turn        *token.Turn // the turn to present in the attempt
	Permit      int         // the permit to try in the attempt
}

// NextMove returns what w has to do next. A handed lease or a report is returned only once.
func (ls *Lines[L, W]) NextMove(w *Waiter[L, W]) (m Move[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	data := &w.Data
	switch {
	case data.handedLease != nil:
		m.HandedLease = data.handedLease
	case w.Trying:
		m.Try = true
		m.Turn = w.Turn
		m.Permit = w.Permit
	default:
		m.Full = w.Full
		m.Report = data.report
	}

	// A report that was not returned is dropped, since the lease or the attempt supersedes it.
	data.handedLease = nil
	data.report = nil

	// The channel is made only now, so that a caller that wins at once does not allocate it.
	data.blocked = m == (Move[L]{})
	if data.blocked && data.Signal == nil {
		data.Signal = make(chan struct{}, 1)
	}
	return m
}

// HandleLoss records that the attempt of w failed with the error verdict.
func (ls *Lines[L, W]) HandleLoss(w *Waiter[L, W], verdict error, loss Loss) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	li := w.Data.line
	now := ls.now()
	li.setVerdict(verdict)
	w.Data.blocked = true
	if loss.Refused {
		ls.recordBlocked(li, now)
	} else {
		ls.addFinding(li, verdict, now)
	}

	li.handleLoss(w, loss, now)
	ls.advance(li, now)
}

// EndPause lets the line of w try again after a Loss with Outage.
func (ls *Lines[L, W]) EndPause(w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	// A wake-up may have started an attempt meanwhile.
	if li := w.Data.line; li.tryAt != unscheduled {
		now := ls.now()
		li.planTry(now, 0)
		ls.advance(li, now)
	}
}

// AckReport records the response of w to a Report: the error that explains the wait, the longest pause before the next
// poll if no wake-up can be expected, and in again whether to poll at once, since w has deleted keys that were in the
// way.
func (ls *Lines[L, W]) AckReport(w *Waiter[L, W], verdict error, backoff time.Duration, again bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	li := w.Data.line
	now := ls.now()
	li.setVerdict(verdict)
	w.Data.blocked = true

	li.ackReport(backoff, again, now)
	ls.advance(li, now)
}

// Verdict returns the token of the holder if the holder is in this process, and the latest error that explains why the
// line of w waits. The error is nil until a caller of the line has heard from the nodes. That of a multi-lock
// may name the locks of another one, which polls for both.
func (ls *Lines[L, W]) Verdict(w *Waiter[L, W]) (own *node.Token, verdict error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	li := w.Data.line
	if h := ls.holderOf(li); h != nil {
		own = h.Token
	}
	return own, li.latestVerdict()
}

// Entries returns the queue entries of the lines that wait for the named lock, and the number of their callers.
// Only tests use it.
func (ls *Lines[L, W]) Entries(name string) (joined []string, callers int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	for li := ls.byName[name]; li != nil; li = li.next {
		callers += len(li.Callers)
		if li.hasEntry() && li.hasJoined() {
			joined = append(joined, li.Who)
		}
	}
	return joined, callers
}
