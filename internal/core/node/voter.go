package node

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file connects a node's Pipeline to the real world. The Voter guards it with a mutex, performs the
// pipeline's steps on a real connection, and delivers the answers. One goroutine at a time drives the pipeline: it dials
// and sends. On a near link it also reads the replies. Otherwise a second goroutine reads while batches are in flight.

// Voter sends calls to one node and delivers their answers. It is safe for concurrent use.
type Voter struct {
	// These are set before the first call, and never change.
	dialer   backend.Dialer
	follower Follower              // nil if nothing follows the node
	outrank  func(trust.Outranked) // nil except for an address; must not block
	clock    clock.Source
	watcher  Watcher
	buckets  *buckets // for a Cluster's vote; nil for any other node
	partOf   *buckets // for a bucket: its vote

	// These can be read without mu. The first three are copies of the state, made by update and at a hang-up.
	// receive sets the fourth.
	serves      atomic.Bool // the pipeline is open and has no failure; not the same as Pipeline.serves
	needsSeal   atomic.Bool
	clockAhead  atomic.Int64
	lostRenewal atomic.Bool // the connection of the last extend ended before its reply
	usage       usage       // of a bucket; changes only under mu (bounds.go)

	// The Voter's goroutines. Close cancels ctx, and waits for wg.
	ctx    context.Context // for dials and lookups
	cancel context.CancelFunc
	kick   chan struct{} // passes the claimed pipeline to the driver goroutine
	wg     sync.WaitGroup

	mu         sync.Mutex // guards the fields below, except pipeline.Config
	pipeline   *Pipeline
	expiry     expiryTimer
	isTroubled bool // as the Deployment was last told

	// The connections (connect.go). dial sets conn and watchdog, and a WantHangUp clears conn. replaceBy leaves a
	// connection in second, which the next dial takes unless the master has changed meanwhile.
	conn        backend.Conn    // nil if not connected
	watchdog    *hedge.Watchdog // of conn; the goroutine that drives may read it without mu
	second      dialled
	secondDrops int        // the pipeline's drops for which second is usable
	dials       hedge.Pace // has a mutex of its own

	// The driver. Only the goroutine that has set driven (claim) may call Pipeline.Next. It either passes the claim on
	// through kick, or gives it up under mu once Next has nothing to do. So a call that is queued meanwhile is never
	// overlooked.
	driven  bool
	started bool   // the driver goroutine has been started, by the first claim
	busy    bool   // the last batch had several calls, so more are likely to follow
	sent    uint64 // counts the batches, by which a watch tells a reply from a hang-up (idle.go)

	// The receiver. While receiving is set, the receiver goroutine reads all replies, which keeps them in order. send
	// starts it, and takeUnread ends it when unread is 0.
	receiving bool
	unread    int // the number of batches left for the receiver goroutine to read

	reporting bool // a goroutine is reporting events to the watcher; only one does at a time (reportEvents)
}

// Watcher holds the callbacks for a node's events. They are called without any mutex of the node held.
type Watcher struct {
	OnEvent     func(*Voter, Event) // the node went down or came up, or there is a warning
	OnObserved  func()              // an observation of this node's seal requires waking the other pipelines
	OnNeedsSeal func()              // the node needs a seal; may be nil
}

// Follower finds the current master of a node. It is the Dialer of every node but an address.
type Follower interface {
	// Confirm looks up the current master, and reports it to the Voter through [Voter.Confirm] or [Voter.Drop].
	Confirm(ctx context.Context, timeout time.Duration) error
	// HasSteppedDown reports whether an old master has stepped down, or is in fact the current master.
	HasSteppedDown(ctx context.Context, old trust.OldMaster, timeout time.Duration) bool
	// Peers queries the master and the other servers of its group for an inquiry.
	Peers(ctx context.Context, q trust.Question, timeout time.Duration) trust.Peers
}

// NewVoter returns a Voter, which connects when its first call is submitted.
func NewVoter(c Config, d backend.Dialer, source clock.Source, w Watcher) *Voter {
	v := &Voter{pipeline: NewPipeline(c), dialer: d, clock: source, watcher: w, kick: make(chan struct{}, 1)}
	v.follower, _ = d.(Follower)
	v.dials.Patience = c.Patience
	v.ctx, v.cancel = context.WithCancel(context.Background())
	return v
}

// SetFollower gives an address its Follower, and the function that deals with a server from which it has moved. It must be called before
// the first call is submitted.
func (v *Voter) SetFollower(f Follower, outrank func(trust.Outranked)) {
	v.follower = f
	v.outrank = outrank
}

// Submit queues a call, whose answer goes to its Sink, possibly before Submit returns. If inline is set and the node is
// near and idle, the calling goroutine runs the batch itself. That saves two goroutine switches when there is no other
// node to wait for.
func (v *Voter) Submit(c *Call, now clock.Moment, inline bool) {
	if v.buckets != nil {
		v.buckets.submit(c, now, inline)
		return
	}

	a, drives, inline := v.enqueue(c, now, inline)
	if a != nil {
		v.trimVote() // c may be owed now
		deliver(c, a)
	}

	switch {
	case inline:
		v.driveHere()
	case drives:
		v.kick <- struct{}{}
	}
	v.notifyNeedsSeal()
}

// SubmitAll queues several calls before it wakes the pipeline. A near node has one batch in flight at a time, so a
// batch that began after the first call would cost the others a second round trip.
func (v *Voter) SubmitAll(calls []Call, now clock.Moment) {
	if v.buckets != nil {
		for i := range calls {
			v.buckets.submit(&calls[i], now, false)
		}
		return
	}

	claimed := false
	for i := range calls {
		a, drives, _ := v.enqueue(&calls[i], now, false)
		if a != nil {
			v.trimVote()
			deliver(&calls[i], a)
		}
		claimed = claimed || drives
	}

	if claimed {
		v.kick <- struct{}{}
	}
	v.notifyNeedsSeal()
}

// enqueue submits c to the pipeline. a is the answer if c was rejected immediately. drives reports whether the caller
// has claimed the pipeline. It must then send on v.kick, or if here is set, may drive in its own goroutine instead.
func (v *Voter) enqueue(c *Call, now clock.Moment, inline bool) (a *Answer, drives, here bool) {
	v.mu.Lock()
	defer v.mu.Unlock()

	p := v.pipeline
	if p.isVoterClosing {
		return failure(diag.ErrClosed), false, false
	}

	a = p.Submit(c, now)
	v.account()

	// Even a rejected call may have ended the idle dials, and then the driver has to connect.
	if a != nil && !p.mustDial {
		return a, false, false
	}
	drives = v.claim()
	return a, drives, drives && inline && v.canDriveInline()
}

// canDriveInline reports whether the connection is idle and quick enough for a caller to drive. v.mu must be held.
func (v *Voter) canDriveInline() bool {
	p := v.pipeline
	if !p.serves() || v.busy || v.receiving {
		return false
	}
	return !p.slow && p.isNear() && canAwait(v.conn)
}

// canAwait reports whether a caller can wait on conn, and leave at the node timeout without ending it.
func canAwait(conn backend.Conn) bool {
	c, ok := conn.(backend.AwaitingConn)
	return ok && c.CanAwait()
}

// claim reserves the pipeline for the caller, and reports whether it did. It fails if another goroutine is driving,
// which then checks for new work before it stops. v.mu must be held.
func (v *Voter) claim() bool {
	if v.driven {
		return false
	}

	v.driven = true
	if !v.started {
		v.started = true
		v.wg.Go(v.work)
	}
	return true
}

// change calls f with v.mu held, and then wakes the pipeline. Events that f adds wait for the next update.
func (v *Voter) change(f func(p *Pipeline)) {
	v.mu.Lock()
	defer v.mu.Unlock()

	p := v.pipeline
	f(p)
	v.account()
	v.reportTrouble(clock.Quick(v.clock))
	v.abortIfDue()

	// A Voter that has never been used gets no goroutine until it is to connect.
	starts := p.mustDial && !p.isVoterClosing
	if v.started || starts {
		v.wakeDriver()
	}
}

// account updates the shared bounds and the expiry timer after a change of the pipeline. v.mu must be held.
func (v *Voter) account() {
	v.recordUsage()
	v.setExpiryTimer()
}

// wakeDriver passes the pipeline to the driver goroutine, unless a goroutine is driving. v.mu must be held.
func (v *Voter) wakeDriver() {
	claimed := v.claim()
	if claimed {
		v.kick <- struct{}{} // never blocks: there is one send per claim
	}
}

// work is the driver goroutine. It runs until Close.
func (v *Voter) work() {
	var timer clock.Alarm // either timer may fall due while this goroutine drives
	defer timer.Stop()
	watch := &hangUpWatch{}
	defer watch.timer.Stop()

	for {
		// Only a kick comes with the claim on the pipeline, so no other case may drive.
		select {
		case <-v.kick:
		case <-timer.C:
			v.handleTimer()
			continue
		case <-watch.timer.C:
			v.beginWatch(watch)
			continue
		case <-watch.ended:
			v.endWatch(watch)
			continue
		}

		wake := v.drive(false)
		v.watchNewConn(watch)
		finished := v.finish()
		if finished {
			return
		}
		timer.Reset(wake)
	}
}

// driveHere drives the pipeline in the calling goroutine. If the caller's log handler panics, the pipeline passes to the
// driver goroutine, so that it keeps working after the caller recovers.
func (v *Voter) driveHere() {
	returned := false
	defer func() {
		if !returned {
			v.kick <- struct{}{}
		}
	}()

	v.drive(true)
	returned = true
}

// drive performs the pipeline's steps until it is idle, and returns the time until it must be woken. If inline is set,
// drive stops after one step and leaves any remaining work to the driver goroutine.
func (v *Voter) drive(inline bool) (wake time.Duration) {
	for stepped := false; ; stepped = true {
		t := v.nextTask(inline, stepped)
		deliverAll(t.Cancelled)
		switch {
		case t.passesOn:
			v.kick <- struct{}{}
			return 0
		case t.Want == WantDial:
			v.dial()
		case t.Want == WantSend:
			v.send(t.conn, t.Batch, t.reads, inline)
		case t.Want == WantHangUp:
			t.conn.Close()
		case t.idle:
			return t.wake
		}

		if t.yields && !inline {
			runtime.Gosched()
		}
	}
}

// task is a step of the pipeline, with what the driver needs to perform it without the mutex.
type task struct {
	Step
	conn     backend.Conn
	reads    bool          // WantSend: the driver reads the replies itself
	yields   bool          // WantSend: yield afterwards, so that other goroutines can queue more calls
	passesOn bool          // the driver goroutine must take over
	idle     bool          // the claim on the pipeline has been released
	wake     time.Duration // if idle: the time until the pipeline must be woken
}

// nextTask returns the pipeline's next step. A caller that drives inline and has already stepped gets no further step.
func (v *Voter) nextTask(inline, stepped bool) (t task) {
	v.mu.Lock()
	defer v.mu.Unlock()

	p := v.pipeline
	now := clock.Quick(v.clock)
	if !inline || !stepped {
		t.Step = p.Next(now)
		t.conn = v.conn
		v.account()
	}

	switch t.Want {
	case WantSend:
		// If no batch can be sent before this one returns, the driver may as well read it, which saves a goroutine
		// switch.
		staysAlone := p.isNear() || t.Batch.isGreeting
		t.reads = !v.receiving && staysAlone
		v.sent++
		v.busy = len(t.Batch.out) > 1
		t.yields = v.busy
	case WantHangUp:
		v.conn = nil
		v.serves.Store(false)
	case WantConfirm:
		v.wg.Go(v.lookUp)
	case WantInquiry:
		q := t.Question
		v.wg.Go(func() { v.askPeers(q) })
	case WantNothing:
		// A caller has no timer, and must return. So it passes on any work, including a Close that found the pipeline
		// claimed and would otherwise wait for ever.
		t.passesOn = inline && p.hasWork(now)
		//mutant:RaceIdlePipeline t.passesOn = t.passesOn && !p.isVoterClosing
		if t.passesOn {
			break
		}

		v.driven = false
		t.idle = true
		t.wake = clock.Longest
		if at, ok := p.wakeAt(now); ok {
			t.wake = at - now.Mono
		}
	case WantDial: // drive dials, without the mutex
	}
	return t
}

// send sends a batch. It reads the replies if reads is set, and otherwise leaves them to the receiver goroutine. A caller
// that drives inline also leaves replies that are late.
func (v *Voter) send(conn backend.Conn, b *Batch, reads, inline bool) {
	v.watchdog.RecordSend()
	if v.lostRenewal.Load() && b.renews() {
		// If only writes are slow, a second connection always answers its check first, and would cut off every renewal.
		v.watchdog.ExpectLate()
	}

	conn.Send(b.Calls)
	for _, written := range b.written {
		select {
		case written <- struct{}{}:
		default:
		}
	}

	// A caller must return at the node timeout, and Receive would wait for a late reply.
	if reads && inline {
		reads = conn.(backend.AwaitingConn).Await(v.pipeline.Timeout)
	}
	if reads {
		v.receive(conn, b)
		return
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	v.unread++
	if !v.receiving {
		v.receiving = true
		v.wg.Go(v.receiveAll)
	}
}

// receiveAll is the receiver goroutine. It runs while batches are in flight.
func (v *Voter) receiveAll() {
	for {
		conn, b := v.takeUnread()
		if b == nil {
			return
		}
		v.receive(conn, b)
	}
}

// takeUnread returns the oldest batch in flight. If there is none, it marks the receiver as stopped and returns nil. It
// wakes the driver if the previous replies may have created work.
func (v *Voter) takeUnread() (backend.Conn, *Batch) {
	v.mu.Lock()
	defer v.mu.Unlock()

	p := v.pipeline
	if v.unread == 0 || p.hasWork(clock.Quick(v.clock)) {
		v.wakeDriver()
	}

	if v.unread == 0 {
		v.receiving = false
		return nil, nil
	}
	v.unread--
	return v.conn, p.out[0]
}

// receive reads the replies to the oldest batch, and delivers the answers.
func (v *Voter) receive(conn backend.Conn, b *Batch) {
	err := conn.Receive(b.Calls, b.Replies)
	if b.renews() {
		v.lostRenewal.Store(err != nil)
	}

	v.update(func(p *Pipeline, now clock.Moment) []Result {
		v.watchdog.RecordReply(now.Mono-b.sentAt.Mono, err)
		p.delivering++ // until the answers are delivered, Patience must keep their callers waiting
		return p.Replied(err, now)
	})

	// The results point into b, so it can be reused only after update has delivered them.
	v.mu.Lock()
	defer v.mu.Unlock()
	v.pipeline.delivering--
	v.pipeline.recycle(b)
}

// update calls f with v.mu held. It then delivers f's results and reports the pending events to the watcher. Unlike
// change, it does not wake the pipeline.
func (v *Voter) update(f func(p *Pipeline, now clock.Moment) []Result) {
	v.mu.Lock()
	p := v.pipeline
	now := clock.Quick(v.clock)
	results := f(p, now)
	v.account()
	v.reportTrouble(now)
	v.abortIfDue()
	pending := p.reports.isPending()
	status := p.trust.Status(now)
	v.serves.Store(p.phase == phaseOpen && p.failure == nil)
	v.needsSeal.Store(status.NeedsSeal)
	v.clockAhead.Store(status.ClockAhead)
	v.mu.Unlock()

	// The rest runs without the mutex, since sinks and watchers may call the Voter again.
	v.trimVote()
	deliverAll(results)

	// Other goroutines leave their events to the one that is reporting, so it goes on until none is left.
	for pending {
		pending = v.reportEvents()
	}
	v.notifyNeedsSeal()
}

// reportEvents passes the pending events to the watcher, and returns whether there were any. It leaves them to another
// goroutine that is reporting already, so that "down" never overtakes the "up" that follows it.
func (v *Voter) reportEvents() (reported bool) {
	var events []Event
	var wakeOthers bool
	v.mu.Lock()
	if !v.reporting {
		events, wakeOthers = v.pipeline.TakeEvents()
		reported = len(events) > 0 || wakeOthers
		v.reporting = reported
	}
	closing := v.pipeline.isVoterClosing
	v.mu.Unlock()
	if !reported {
		return false
	}

	// The flag is cleared even if a callback panics, or no event would be reported again.
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.reporting = false
	}()

	for _, event := range events {
		switch {
		case closing: // a node that is being closed reports nothing
		case event.outranked.ID != "":
			v.outrank(event.outranked)
		case event.asksOldMaster:
			v.askOldMasters()
		default:
			v.watcher.OnEvent(v, event)
		}
	}

	if wakeOthers {
		v.watcher.OnObserved()
	}
	return true
}

func (v *Voter) notifyNeedsSeal() {
	if v.watcher.OnNeedsSeal != nil && v.needsSeal.Load() {
		v.watcher.OnNeedsSeal()
	}
}

// Close closes the connection and waits for the Voter's goroutines. Calls queued on a working connection are still sent,
// so that a process that exits right after a failed attempt or a Release leaves no keys behind. A dial is aborted, and
// so is a connection that is or falls silent.
func (v *Voter) Close() {
	var greeting backend.Conn
	v.change(func(p *Pipeline) {
		p.isVoterClosing = true
		p.endPacing() // this is the last chance for those deletes
		if p.phase == phaseGreeting {
			greeting = v.conn
		}
	})

	// The context ends dials and lookups. The wait for a first connection check ends only with its connection.
	v.cancel()
	if greeting != nil {
		greeting.Close()
	}

	// Only when the goroutines have ended can none of them leave another second connection.
	v.wg.Wait()
	second, _ := v.takeSecond()
	second.close()
}

// finish closes the connection of a closing Voter once nothing is left to send or receive, and reports whether it did.
// The pipeline then stays claimed permanently.
func (v *Voter) finish() bool {
	v.mu.Lock()
	p := v.pipeline
	if !p.isVoterClosing || v.driven || v.receiving {
		v.mu.Unlock()
		return false
	}

	left := p.queue
	conn := v.conn
	for _, c := range left {
		p.oweUndo(c, clock.Quick(v.clock)) // so that OpenUndos still shows it
	}
	v.driven = true
	p.queue = nil
	v.conn = nil
	v.mu.Unlock()

	for _, c := range left {
		deliver(c, failure(diag.ErrClosed))
	}
	if conn != nil {
		conn.Close()
	}
	return true
}

// Serves reports whether the node, or on a Cluster any of its buckets, has an open connection and no current failure.
func (v *Voter) Serves() bool {
	if v.buckets == nil {
		return v.serves.Load()
	}
	return slices.ContainsFunc(v.buckets.parts, (*Voter).Serves)
}
