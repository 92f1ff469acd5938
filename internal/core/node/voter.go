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
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the shell around a node's state machines: it guards them, does what the pipeline wants on a real
// connection, and hands out the answers. One goroutine at a time drives the pipeline: it dials and sends. On a near
// link it also reads the replies, and on any other a second goroutine does, while batches are in flight.

// Voter is a node at work. It is safe for concurrent use.
type Voter struct {
	dialer  backend.Dialer
	clock   clock.Source
	watcher Watcher
	buckets *buckets // of a Cluster's vote; nil for any other node

	serves    atomic.Bool // the pipeline does
	needsSeal atomic.Bool

	ctx    context.Context // of dials and questions; it ends with Close
	cancel context.CancelFunc
	kick   chan struct{} // hands the pipeline, with driven set, to the driver's goroutine
	wg     sync.WaitGroup

	mu        sync.Mutex // guards the rest, but for the state's Config
	state     *State
	conn      backend.Conn // nil without
	started   bool         // the driver's goroutine is there
	driven    bool         // somebody asks the pipeline what it wants, or is about to
	unread    int          // batches that were left to the receiver's goroutine
	receiving bool         // that goroutine is there
	busy      bool         // the last batch had several calls: more are on their way
}

// Watcher is told what happens to a node. No mutex of the node is held then.
type Watcher struct {
	OnEvent     func(*Voter, Event) // the node went down or came back, or there is something to warn of
	OnObserved  func()              // the last node was asked for its seal
	OnNeedsSeal func()              // the node wants a seal; may be nil
}

// Follower is the Dialer of a node that is not [Plain].
type Follower interface {
	// Confirm finds out which server has the vote, and tells the Voter by Vouched, Stays or Drop.
	Confirm(ctx context.Context, timeout time.Duration) error
	// Retired asks an old master whether it is no master any more, or is the one that votes now.
	Retired(ctx context.Context, old OldMaster, timeout time.Duration) bool
	// Peers asks the master, and the other servers of its group.
	Peers(ctx context.Context, q Question, timeout time.Duration) Peers
}

// sharedConn is a Conn that other nodes use, too.
type sharedConn interface{ Greeting() *Greeting }

// NewVoter returns a node that connects with its first call.
func NewVoter(c Config, d backend.Dialer, source clock.Source, w Watcher) *Voter {
	v := &Voter{state: NewState(c), dialer: d, clock: source, watcher: w, kick: make(chan struct{}, 1)}
	v.ctx, v.cancel = context.WithCancel(context.Background())
	return v
}

// Submit hands a call to the pipeline. With inline set the caller's own goroutine runs the batch if the node is near
// and idle, which saves two switches where there is no other node to wait for.
func (v *Voter) Submit(c *Call, now clock.Moment, inline bool) {
	if v.buckets != nil {
		v.buckets.submit(c, now, inline)
		return
	}
	a, drives, inline := v.enqueue(c, now, inline)
	if a != nil {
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

// enqueue gives a call to the pipeline, which may answer it at once. It returns whether the caller has to get the
// pipeline driven, and whether it may do that itself.
func (v *Voter) enqueue(c *Call, now clock.Moment, inline bool) (a *Answer, drives, here bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := &v.state.Pipeline
	if p.closing {
		return &Answer{Vote: vote.Failed, Err: diag.ErrClosed}, false, false
	}
	if a = p.Submit(c, now); a != nil {
		return a, false, false
	}
	drives = v.claim()
	return nil, drives, drives && inline && p.Serves() && !v.busy && !v.receiving && p.isNear()
}

// claim takes the pipeline, unless somebody drives it: that one looks at it again before it stops. The mutex is held.
func (v *Voter) claim() bool {
	if v.driven {
		return false
	}
	if v.driven = true; !v.started {
		v.started = true
		v.wg.Go(v.work)
	}
	return true
}

// change runs f under the mutex, and lets the pipeline look again at what it wants.
func (v *Voter) change(f func(p *Pipeline)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := &v.state.Pipeline
	f(p)
	if (v.started || p.probe && !p.closing) && v.claim() {
		v.kick <- struct{}{} // it never blocks: there is one for each claim
	}
}

// work is the driver's goroutine. It lives until Close.
func (v *Voter) work() {
	timer := time.NewTimer(clock.Longest)
	defer timer.Stop()
	for {
		select {
		case <-v.kick:
		case <-timer.C:
			v.Notify()
			continue
		}
		wake := v.drive(false)
		if v.finish() {
			return
		}
		timer.Reset(wake)
	}
}

// driveHere drives the pipeline in a caller's goroutine. A log handler of the caller's that panics there, and is
// recovered from, leaves the pipeline to the driver's goroutine.
func (v *Voter) driveHere() {
	over := false
	defer func() {
		if !over {
			v.kick <- struct{}{}
		}
	}()
	v.drive(true)
	over = true
}

// drive does what the pipeline wants until it wants nothing, and returns when it may want something again. With
// inline set it stops after one step, and leaves the rest to the driver's goroutine.
func (v *Voter) drive(inline bool) (wake time.Duration) {
	for stepped := false; ; stepped = true {
		t := v.nextTurn(inline, stepped)
		deliverAll(t.Cancelled)
		switch {
		case t.leaves:
			v.kick <- struct{}{}
			return 0
		case t.Want == WantDial:
			v.dial()
		case t.Want == WantSend:
			v.send(t.conn, t.Batch, t.reads)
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

// turn is a step of the pipeline, with what the driver needs to take it.
type turn struct {
	Step
	conn   backend.Conn
	reads  bool          // WantSend: the driver reads the replies itself
	yields bool          // WantSend: other goroutines go first after it
	leaves bool          // the driver's goroutine has to go on
	idle   bool          // nobody drives the pipeline any more…
	wake   time.Duration // …until a call comes, or this time has passed
}

// nextTurn asks the pipeline what it wants. A caller who drives inline, and has stepped, takes no further step.
func (v *Voter) nextTurn(inline, stepped bool) (t turn) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p, now := &v.state.Pipeline, clock.Quick(v.clock)
	if !inline || !stepped {
		t.Step, t.conn = p.Next(now), v.conn
	}
	switch t.Want {
	case WantSend:
		t.reads = !v.receiving && (p.isNear() || t.Batch.isGreeting)
		v.busy = len(t.Batch.Out) > 1
		t.yields = v.busy
	case WantHangUp:
		v.conn = nil
		v.serves.Store(false)
	case WantConfirm:
		v.wg.Go(v.confirm)
	case WantInquiry:
		q := t.Question
		v.wg.Go(func() { v.askPeers(q) })
	case WantNothing:
		if t.leaves = inline && p.hasWork(now); t.leaves {
			break
		}
		v.driven, t.idle, t.wake = false, true, clock.Longest
		if at, ok := p.WakeAt(); ok {
			t.wake = at - now.Mono
		}
	case WantDial:
	}
	return t
}

// dial connects the pipeline.
func (v *Voter) dial() {
	conn, err := v.dialer.Dial(v.ctx, v.state.Timeout)
	if sole, ok := conn.(backend.OnlyNodeConn); ok && err == nil && v.state.Deployment.N == 1 {
		sole.SetOnlyNode()
	}
	var greeting *Greeting
	if shared, ok := conn.(sharedConn); ok && err == nil {
		greeting = shared.Greeting()
	}
	v.update(func(p *Pipeline, now clock.Moment) []Result {
		if v.conn = conn; p.closing {
			return nil // an aborted dial says nothing of the node
		}
		return p.Dialled(err, greeting, now)
	})
}

// send sends a batch, and reads its replies or leaves that to the receiver's goroutine.
func (v *Voter) send(conn backend.Conn, b *Batch, reads bool) {
	conn.Send(b.Calls)
	if reads {
		v.receive(conn, b)
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.unread++; !v.receiving {
		v.receiving = true
		v.wg.Go(v.receiveAll)
	}
}

// receiveAll is the receiver's goroutine. It lives while batches are in flight.
func (v *Voter) receiveAll() {
	for conn, b := v.nextUnread(); b != nil; conn, b = v.nextUnread() {
		v.receive(conn, b)
	}
}

// nextUnread returns the oldest batch in flight, or nil and ends the receiver. It gets the pipeline driven where the
// last replies may have made it want something.
func (v *Voter) nextUnread() (backend.Conn, *Batch) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := &v.state.Pipeline
	if (v.unread == 0 || p.hasWork(clock.Quick(v.clock))) && v.claim() {
		v.kick <- struct{}{}
	}
	if v.unread == 0 {
		v.receiving = false
		return nil, nil
	}
	v.unread--
	return v.conn, p.out[0]
}

// receive reads the replies to the oldest batch, and hands out the answers.
func (v *Voter) receive(conn backend.Conn, b *Batch) {
	err := conn.Receive(b.Calls, b.Replies)
	v.update(func(p *Pipeline, now clock.Moment) []Result {
		p.delivering++
		return p.Replied(err, now)
	})
	v.mu.Lock()
	defer v.mu.Unlock()
	v.state.Pipeline.delivering--
	v.state.Pipeline.recycle(b)
}

// update runs f under the mutex, delivers the results that it returns, and tells the watcher what has happened.
func (v *Voter) update(f func(p *Pipeline, now clock.Moment) []Result) {
	v.mu.Lock()
	n := v.state
	results := f(&n.Pipeline, clock.Quick(v.clock))
	events, asked := n.TakeEvents()
	closing := n.Pipeline.closing
	v.serves.Store(n.Pipeline.phase == phaseOpen)
	v.needsSeal.Store(n.needSeal)
	v.mu.Unlock()
	deliverAll(results)
	for _, event := range events {
		switch {
		case closing:
		case event.AskOldMaster:
			v.askOldMasters()
		default:
			v.watcher.OnEvent(v, event)
		}
	}
	if asked {
		v.watcher.OnObserved()
	}
	v.notifyNeedsSeal()
}

func (v *Voter) notifyNeedsSeal() {
	if v.watcher.OnNeedsSeal != nil && v.needsSeal.Load() {
		v.watcher.OnNeedsSeal()
	}
}

// confirm asks which server has the vote.
func (v *Voter) confirm() {
	err := v.dialer.(Follower).Confirm(v.ctx, v.state.Timeout)
	v.update(func(p *Pipeline, now clock.Moment) []Result { return p.Confirmed(err, now) })
	v.Notify()
}

// askPeers is a round of an inquiry. A client that lists the server as a plain one asks nobody, and learns what others find.
func (v *Voter) askPeers(q Question) {
	var peers Peers
	if d, ok := v.dialer.(Follower); ok {
		peers = d.Peers(v.ctx, q, v.state.Timeout)
	}
	v.change(func(p *Pipeline) { p.Inquired(q, peers, clock.Quick(v.clock)) })
}

// askOldMasters asks the old masters, unless they were asked less than a second ago.
func (v *Voter) askOldMasters() {
	d, ok := v.dialer.(Follower)
	v.mu.Lock()
	defer v.mu.Unlock()
	if !ok || v.state.Pipeline.closing {
		return
	}
	for _, old := range v.state.Predecessors.BeginQueries(clock.Quick(v.clock).Instant) {
		v.wg.Go(func() {
			retired := d.Retired(v.ctx, old, v.state.Timeout)
			v.mu.Lock()
			defer v.mu.Unlock()
			v.state.Predecessors.EndQuery(old, retired)
		})
	}
}

// Close ends the connection and waits for that. Calls that wait for a connection that works are still sent, so that a
// process which ends right after a failed attempt or a Release leaves nothing behind. Connecting is aborted.
func (v *Voter) Close() {
	var greeting backend.Conn
	v.change(func(p *Pipeline) {
		if p.closing = true; p.phase == phaseGreeting {
			greeting = v.conn
		}
	})
	v.cancel()
	if greeting != nil {
		greeting.Close()
	}
	v.wg.Wait()
}

// finish ends the connection of a Voter that was closed, once nothing is left to send or to receive, and returns
// whether it did. The pipeline stays claimed for good.
func (v *Voter) finish() bool {
	v.mu.Lock()
	p := &v.state.Pipeline
	if !p.closing || v.driven || v.receiving {
		v.mu.Unlock()
		return false
	}
	left, conn := p.queue, v.conn
	v.driven, p.queue, v.conn = true, nil, nil
	v.mu.Unlock()
	for _, c := range left {
		deliver(c, &Answer{Vote: vote.Failed, Err: diag.ErrClosed})
	}
	if conn != nil {
		conn.Close()
	}
	return true
}

// Serves reports whether the node has a connection; of a Cluster's vote, whether any bucket has.
func (v *Voter) Serves() bool {
	if v.buckets == nil {
		return v.serves.Load()
	}
	return slices.ContainsFunc(v.buckets.parts, (*Voter).Serves)
}
