package waiters

import (
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Lines are the lines of one Locker. A line exists only while it has callers. L is a lease, and W what a caller wants
// of one.
//
// The mutex may be taken under a lease's. That of a voter, and that of the subscriptions, may be taken under it.
type Lines[L, W any] struct {
	Capacity int // how many fair callers may queue for a lock

	set        *nodeset.Set
	subs       *Subscriptions
	began      time.Time
	mu         sync.Mutex
	byName     map[string]*line[L, W] // the first of the lines for a name
	byWho      map[string]*line[L, W] // those that have polled
	held       map[string]*Holder[L]  // the holders in this process
	memos      map[memo]time.Duration // until when each one holds
	unused     []*line[L, W]
	entryCount uint64    // how many entries
	scratch    Situation // saves an allocation
	closed     bool
}

// NewLines makes lines that are woken through subs.
func NewLines[L, W any](subs *Subscriptions, capacity int) *Lines[L, W] {
	ls := &Lines[L, W]{
		Capacity: capacity, set: subs.set, subs: subs, began: time.Now(), byName: make(map[string]*line[L, W]), byWho: make(map[string]*line[L, W]),
		held: make(map[string]*Holder[L]), memos: make(map[memo]time.Duration),
	}
	subs.lines = ls
	return ls
}

// line is a Line at work.
type line[L, W any] struct {
	Line[CallerData[L, W]]

	name    string
	names   []string    // of a multi-lock, or the permits
	next    *line[L, W] // another line for the same name
	entry   *Entry      // nil before the first poll
	timer   *time.Timer
	timerAt time.Duration
	verdict error // why the callers wait, as one of them last found
}

// Waiter is a caller in a line.
type Waiter[L, W any] = Caller[CallerData[L, W]]

// CallerData is what Lines keep with a caller.
type CallerData[L, W any] struct {
	Options      W
	Label        string
	ExpiresEarly bool          // its lease may expire before the next waiter polls
	Signal       chan struct{} // has a signal when there is something to do; nil until the caller rests
	Joined       chan struct{} // gets a signal once the caller stands in the queue; may be nil

	line         *line[L, W]
	blocked      bool // the caller waits for Woken, so a lease may be handed to it
	joinSignaled bool // it knows that it has joined
	handedLease  *Holder[L]
	report       *Report
}

// Notify leaves a signal in a channel that holds one, unless it has one already, or there is no channel.
func Notify(at chan struct{}) {
	select {
	case at <- struct{}{}:
	default:
	}
}

// now returns the time by which waits are planned. It is that of the timers, and not the Clock that leases trust.
func (ls *Lines[L, W]) now() time.Duration { return time.Since(ls.began) }

// Enter puts a caller into its line. names are the locks of a multi-lock, or the permits of the semaphore name.
func (ls *Lines[L, W]) Enter(name string, names []string, want Want, data CallerData[L, W]) *Waiter[L, W] {
	switch want.Kind {
	case Multi:
		name = strings.Join(names, "\n")
	case Permit:
		name += PermitsQueue
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[name]
	for li != nil && (li.Want != want || want.NoWait) {
		li = li.next
	}
	if li == nil {
		li = ls.newLine(name, names, want)
	}
	w := &Waiter[L, W]{Data: data}
	w.Data.line, w.Data.blocked = li, true
	now := ls.now()
	li.Add(w, now)
	if len(li.Callers) == 1 && ls.hasAsked(li, now) {
		li.Promote()
	}
	if li.Fair || li.Asking || len(li.Callers) == li.trying+1 { // any other caller changes nothing but a count
		ls.advance(li, now)
	}
	return w
}

// maxUnused bounds the lines that are kept for the next name: most have one caller, for one round trip.
const maxUnused = 64

func (ls *Lines[L, W]) newLine(name string, names []string, want Want) (li *line[L, W]) {
	if last := len(ls.unused) - 1; last >= 0 {
		li, ls.unused = ls.unused[last], ls.unused[:last]
	} else {
		li = new(line[L, W])
	}
	li.Line = NewLine(want, len(ls.set.Voters), ls.set.Majority, ls.Capacity, li.Callers)
	li.name, li.names, li.next, li.timerAt, li.verdict = name, names, ls.byName[name], Never, nil
	ls.byName[name] = li
	return li
}

// Exit takes a caller out of its line. It returns a lease that was handed to the caller at that very moment, which
// the caller has to pass on.
func (ls *Lines[L, W]) Exit(w *Waiter[L, W], won bool) (handedLease *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li, now := w.Data.line, ls.now()
	matters := w.Trying || w == li.Callers[0]
	switch li.Remove(w, won, now); {
	case len(li.Callers) == 0:
		ls.removeLine(li)
	case won && li.Kind == Exclusive && ls.holderOf(li) == nil: // no Ended will follow, so the others have to ask the nodes
		li.HandleLeaseEnd(ls.situation(li, now))
		ls.advance(li, now)
	case matters:
		ls.advance(li, now)
	}
	if won && w.Data.ExpiresEarly && li.HasEntry() && !ls.closed {
		for _, key := range li.entry.nextQueues() {
			ls.notify(key, li.Bucket, 1) // the next waiter has to read when the lease expires
		}
	}
	return w.Data.handedLease
}

// removeLine forgets a line without callers.
func (ls *Lines[L, W]) removeLine(li *line[L, W]) {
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
	ls.withdraw(li)
	if li.next = nil; li.entry == nil && len(ls.unused) < maxUnused && cap(li.Callers) <= 2 {
		ls.unused = append(ls.unused, li)
	}
}

// withdraw ends the polls of a line, and takes its entry out of the queues.
func (ls *Lines[L, W]) withdraw(li *line[L, W]) {
	if li.timer != nil {
		li.timer.Stop()
	}
	if li.entry != nil {
		delete(ls.byWho, li.Who)
		for _, call := range li.entry.Leave() {
			ls.broadcast(call.Call)
		}
	}
}

// Close takes all entries out of the queues, while the connections still stand. No line polls after it.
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

// situation returns what a line sees, and subscribes if it has an entry. The mutex is held, and the result is valid
// for as long.
func (ls *Lines[L, W]) situation(li *line[L, W], now time.Duration) *Situation {
	s := &ls.scratch
	*s = Situation{Now: now, HeldLocally: ls.holderOf(li) != nil, Random: rand.Uint32()} // #nosec G404 -- a jitter

	if li.HasPolled() { // a free lock does not pay for these
		s.RoundTrip, s.Unsubscribed = ls.set.RoundTrip(), li.HasEntry() && !ls.subs.Open()
	}
	return s
}

// advance does what a line wants now. The mutex is held, so the calls about an entry reach each node in their order.
func (ls *Lines[L, W]) advance(li *line[L, W], now time.Duration) {
	if ls.closed || len(li.Callers) == 0 {
		return
	}
	step := li.Next(ls.situation(li, now))
	if step.Poll != nil {
		ls.sendPoll(li, step.Poll)
	}
	if step.Notify > 0 {
		ls.notify(ls.set.Prefix+li.name, li.Bucket, step.Notify)
	}
	for _, w := range step.Try {
		if w.Turn == nil && li.Kind != Permit && ls.hasMemo(memo{li.name, yielded}, now) {
			w.Turn = &node.Turn{}
		}
		Notify(w.Data.Signal)
	}
	if first := li.Callers[0]; step.Report != nil {
		first.Data.report = step.Report
		Notify(first.Data.Signal)
	}
	if li.Fair || li.Asking {
		li.signalJoined()
	}
	ls.setTimer(li, step.At, now)
}

// signalJoined tells the callers that came last whether they stand in the queue, or have no place in it.
func (li *line[L, W]) signalJoined() {
	joined := li.HasJoined()
	for i := len(li.Callers) - 1; i >= 0 && !li.Callers[i].Data.joinSignaled; i-- {
		w := li.Callers[i]
		if w.Full > 0 {
			Notify(w.Data.Signal)
		} else if w.Data.joinSignaled = joined; joined {
			Notify(w.Data.Joined)
		}
	}
}

func (ls *Lines[L, W]) setTimer(li *line[L, W], at, now time.Duration) {
	if at == Never || at >= li.timerAt { // a timer that comes too early does no harm
		return
	}
	if li.timerAt = at; li.timer != nil {
		li.timer.Reset(at - now)
		return
	}
	li.timer = time.AfterFunc(at-now, func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		li.timerAt = Never
		ls.advance(li, ls.now())
	})
}

// Move is what a caller does next. The zero Move is to rest until its Woken has a signal.
type Move[L any] struct {
	HandedLease *Holder[L] // a lease that was handed to the caller
	Full        int        // on how many nodes the queue has no place for it
	Report      *Report    // to be read, and answered by Reported
	Try         bool       // to make an attempt, and to tell its result by Exit or Lost
	Turn        *node.Turn // of the attempt
	Permit      int        // of the attempt
}

// NextMove returns what a caller does next.
func (ls *Lines[L, W]) NextMove(w *Waiter[L, W]) (m Move[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	data := &w.Data
	switch {
	case data.handedLease != nil:
		m.HandedLease = data.handedLease
	case w.Trying:
		m.Try, m.Turn, m.Permit = true, w.Turn, w.Permit
	default:
		m.Full, m.Report = w.Full, data.report
	}
	data.handedLease, data.report = nil, nil
	if data.blocked = m == (Move[L]{}); data.blocked && data.Signal == nil {
		data.Signal = make(chan struct{}, 1)
	}
	return m
}

// HandleLoss takes the result of a caller's attempt that did not win.
func (ls *Lines[L, W]) HandleLoss(w *Waiter[L, W], verdict error, loss Loss) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li, now := w.Data.line, ls.now()
	li.verdict, w.Data.blocked = verdict, true
	li.HandleLoss(w, loss, now)
	ls.advance(li, now)
}

// AckReport takes what a caller has made of a Report, and the pause that it wants before the next poll at most.
func (ls *Lines[L, W]) AckReport(w *Waiter[L, W], verdict error, backoff time.Duration, again bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li, now := w.Data.line, ls.now()
	li.verdict, w.Data.blocked = verdict, true
	li.AckReport(backoff, again, now)
	ls.advance(li, now)
}

// Verdict returns why the callers of a line wait, or the holder if that is this process. Both are nil if nobody has
// asked the nodes yet.
func (ls *Lines[L, W]) Verdict(w *Waiter[L, W]) (own *node.Token, verdict error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := w.Data.line
	if h := ls.holderOf(li); h != nil {
		own = h.Token
	}
	return own, li.verdict
}

// Entries returns the entries that the lines for a name have in its queue, and how many callers these lines have.
func (ls *Lines[L, W]) Entries(name string) (joined []string, callers int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for li := ls.byName[name]; li != nil; li = li.next {
		if callers += len(li.Callers); li.HasEntry() && li.HasJoined() {
			joined = append(joined, li.Who)
		}
	}
	return joined, callers
}
