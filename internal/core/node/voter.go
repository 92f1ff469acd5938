package node

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the shell around a node's pipelines: it guards the state machine,
// runs what it wants on real connections, and hands out the answers. A pipeline has
// one goroutine, started with its first call and ended by Close.

// WideLink is the round trip from which a node gets more than one pipeline: below
// it one pipeline at a time is the fastest, above it calls would queue for the
// length of somebody else's trip.
const (
	WideLink     = 300 * time.Microsecond
	maxPipelines = 8
)

// Voter is a node and its pipelines, at work.
type Voter struct {
	Mu        sync.Mutex // guards the State, with its pipelines
	State     *State
	Dialer    backend.Dialer
	Clock     clock.Source
	Pipelines []*runner   // one for each pipeline of the State, in the same order
	Open      atomic.Bool // some pipeline serves
	needs     atomic.Bool // a bucket that wants a seal
	Closed    bool

	OnNote  func(*Voter, Note) // a node went down or came back
	OnAsked func()             // the last node was asked for its seal
	OnNeed  func()             // a bucket wants a seal; nil for a server of its own
	Buckets *Buckets           // a vote of a Cluster: its buckets; nil for a server of its own
	wg      sync.WaitGroup
	done    chan struct{}
}

// NewVoter is a node with one pipeline, which connects with the first call.
func NewVoter(n *State, d backend.Dialer, clock clock.Source) *Voter {
	v := &Voter{State: n, Dialer: d, Clock: clock, done: make(chan struct{})}
	v.Pipelines = []*runner{NewRunner(v, n.Pipelines[0])}
	return v
}

// runner runs one pipeline.
type runner struct {
	v       *Voter
	L       *Pipeline
	Conn    backend.Conn
	Running bool          // somebody is about to ask the pipeline what it wants, or does it
	Started bool          // the goroutine is there
	busy    bool          // the last batch had several calls: more are on their way
	replied bool          // its batch is back, and it is handing out the answers
	kick    chan struct{} // hands the pipeline, with running set, to the goroutine
	results []result
}

// NewRunner is one that waits for its pipeline to want something.
func NewRunner(v *Voter, l *Pipeline) *runner {
	return &runner{v: v, L: l, kick: make(chan struct{}, 1)}
}

// Submit hands a call to its pipeline. With inline set the caller's own goroutine
// runs the batch when the pipeline is idle and connected, which saves two switches
// where there is no other node to wait for.
func (v *Voter) Submit(c *Call, now clock.Moment, inline bool) {
	if v.Buckets != nil {
		v.Buckets.submit(c, now, inline)
		return
	}
	v.Mu.Lock()
	if v.Closed {
		v.Mu.Unlock()
		deliver(c, &Answer{Vote: vote.Failed, Err: diag.ErrClosed})
		return
	}
	r := v.Pick(c)
	a := r.L.Submit(c, now)
	// Whoever runs the pipeline sees the call before it stops, and one that did not take it
	// knows itself when to go on.
	start := !r.Running && (a == nil || !r.Started)
	if start {
		inline = inline && a == nil && r.L.Phase == PhaseOpen && !r.busy && v.State.RTT.Least() <= WideLink
		r.occupy()
	}
	v.Mu.Unlock()
	if a != nil {
		deliver(c, a)
	}
	switch {
	case !start:
	case inline:
		r.runHere()
	default:
		r.hand()
	}
	v.need()
}

// Pick chooses the pipeline of a call. A token keeps, per node, the pipeline that it
// was first given, so that a release never overtakes its acquire. Those who come to
// wait and those who go take the first, for the same reason, and so do claims.
func (v *Voter) Pick(c *Call) *runner {
	var kept *uint8
	if c.Op == backend.Register || c.Op == backend.Unregister || c.Op == backend.Claim {
		return v.Pipelines[0]
	}
	if c.Token != nil {
		kept = &c.Token.Pipeline[v.State.Index]
		if *kept != 0 {
			return v.Pipelines[*kept-1]
		}
	}
	best := v.Pipelines[0]
	if v.State.RTT.Least() > WideLink {
		for _, r := range v.Pipelines[1:] {
			if best.load() == 0 {
				break
			}
			if r.load() < best.load() {
				best = r
			}
		}
		if best.load() > 0 && len(v.Pipelines) < maxPipelines && best.L.Phase == PhaseOpen {
			l := &Pipeline{N: v.State, Id: uint8(len(v.Pipelines))}
			v.State.Pipelines = append(v.State.Pipelines, l)
			best = NewRunner(v, l)
			v.Pipelines = append(v.Pipelines, best)
		}
	}
	if kept != nil {
		*kept = best.L.Id + 1
	}
	return best
}

// load is how busy a pipeline is.
func (r *runner) load() int {
	n := len(r.L.Queue)
	if r.Running && !r.replied { // a caller who asks again at once needs no new connection
		n++
	}
	return n
}

// occupy marks an idle pipeline as running, and starts its goroutine with the first
// call. The mutex is held.
func (r *runner) occupy() {
	r.Running = true
	if !r.Started {
		r.Started = true
		r.v.wg.Go(r.work)
	}
}

// hand gives the pipeline, marked as running, to its goroutine. It never blocks:
// there is one token for one running.
func (r *runner) hand() { r.kick <- struct{}{} }

// Poke makes the pipelines look again at what they want: another node was asked, a
// probe is due at once.
func (v *Voter) Poke(probe bool) {
	v.Mu.Lock()
	var idle []*runner
	for _, r := range v.Pipelines {
		if probe && (r.L.Phase == phaseDown || r.L.Phase == phaseCold) {
			r.L.probe = true
		}
		if !r.Running && !v.Closed && (r.Started || probe) {
			r.occupy()
			idle = append(idle, r)
		}
	}
	v.Mu.Unlock()
	for _, r := range idle {
		r.hand()
	}
}

// work is the pipeline's goroutine.
func (r *runner) work() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-r.kick:
		case <-timer.C:
			if !r.take() {
				continue
			}
		case <-r.v.done:
			r.drain()
			return
		}
		wake, ok := r.Run(false)
		if r.idle() {
			return
		}
		if !ok {
			wake = time.Hour
		}
		timer.Reset(wake)
	}
}

// idle ends the goroutine of a pipeline that was closed because nobody needs it; the next call
// starts another one.
func (r *runner) idle() bool {
	r.v.Mu.Lock()
	defer r.v.Mu.Unlock()
	if r.Running || r.L.Phase != phaseCold || r.L.Id == 0 || r.v.Closed {
		return false
	}
	r.Started = false
	return true
}

// take marks an idle pipeline as running.
func (r *runner) take() bool {
	r.v.Mu.Lock()
	defer r.v.Mu.Unlock()
	if r.Running {
		return false
	}
	r.Running = true
	return true
}

// runHere runs the pipeline in a caller's goroutine. A log handler of the caller's that panics
// there, and is recovered from, leaves the pipeline to its own goroutine.
func (r *runner) runHere() {
	over := false
	defer func() {
		if !over {
			r.hand()
		}
	}()
	r.Run(true)
	over = true
}

// Run does what the pipeline wants until it wants nothing, and says when it may
// want something again. With inline set it stops after one batch and hands the
// rest to the goroutine.
func (r *runner) Run(inline bool) (wake time.Duration, ok bool) {
	v, l := r.v, r.L
	for sent := false; ; {
		if r.gathers() {
			runtime.Gosched()
		}
		v.Mu.Lock()
		r.replied = false
		now := clock.Quick(v.Clock)
		if inline && sent {
			if len(l.Queue) > 0 || l.Phase != PhaseOpen || l.HangUp {
				v.Mu.Unlock()
				r.hand()
				return 0, false
			}
		}
		w, dropped := l.Next(now)
		if w == WantNothing {
			r.Running = false
			closed := v.Closed
			at, later := l.WakeAt()
			v.Mu.Unlock()
			v.cancelled(dropped)
			if closed && inline {
				r.hand() // drain may be waiting for the pipeline; its own goroutine is not in there yet
			}
			return max(at-now.Mono, 0), later
		}
		v.Mu.Unlock()
		v.cancelled(dropped)
		switch w {
		case WantDial:
			r.dial()
		case WantSend:
			r.send()
			sent = true
		case WantHangUp:
			r.hangUp()
		}
	}
}

// enoughCalls are worth a round trip of their own.
const enoughCalls = 8

// gathers says whether those whom the last batch answered go first: they are about to ask again, and
// make one full batch of what were two. An only node would be idle meanwhile, so it gets what there is.
func (r *runner) gathers() bool {
	if !r.busy || r.v.State.Deployment.N > 1 {
		return r.busy
	}
	r.v.Mu.Lock()
	defer r.v.Mu.Unlock()
	return len(r.L.Queue) < enoughCalls
}

// dial connects the pipeline.
func (r *runner) dial() {
	v := r.v
	conn, err := v.Dialer.Dial(v.State.Timeout)
	if sole, ok := conn.(backend.Sole); ok && err == nil && v.State.Deployment.N == 1 {
		sole.SetSole()
	}
	v.Mu.Lock()
	r.Conn = conn
	failed := r.L.Dialled(err, clock.Quick(v.Clock))
	a := Answer{Vote: v.State.failVote(r.L.failure), Err: r.L.failure}
	notes, asked := v.takeNotes()
	v.Mu.Unlock()
	for _, c := range failed {
		deliver(c, &a)
	}
	v.tell(notes, asked)
}

// send runs the pipeline's batch.
func (r *runner) send() {
	v, l := r.v, r.L
	r.busy = len(l.Out) > 1
	err := r.Conn.Do(l.Calls, l.Replies)
	if err != nil {
		r.hangUp()
	}
	v.Mu.Lock()
	r.results = l.Replied(err, clock.Quick(v.Clock), r.results[:0])
	r.replied = err == nil
	notes, asked := v.takeNotes()
	v.Mu.Unlock()
	for i := range r.results {
		deliver(r.results[i].C, &r.results[i].A)
	}
	clear(r.results)
	v.tell(notes, asked)
}

// hangUp ends the connection.
func (r *runner) hangUp() {
	if r.Conn != nil {
		r.Conn.Close()
		r.Conn = nil
	}
}

// cancelled answers the calls that needed no sending any more.
func (v *Voter) cancelled(calls []*Call) {
	for _, c := range calls {
		a := Answer{Vote: vote.Failed, Err: ErrCancelled}
		switch c.Op {
		case backend.Release:
			a = Answer{Code: backend.Gone}
		case backend.Acquire:
			v.Mu.Lock()
			if q := v.State.Abstains(clock.Quick(v.Clock)); q != nil {
				a = *q
			}
			v.Mu.Unlock()
		}
		deliver(c, &a)
	}
}

// deliver hands an answer to whoever wants it. The call is another's then.
func deliver(c *Call, a *Answer) {
	if c.Sink != nil {
		c.Sink.Answered(c, a)
	}
	if c.set != nil {
		c.set.Done(1)
	}
}

// ErrCancelled is a call that was not sent because its attempt or lease was
// over by then.
var ErrCancelled = errors.New("not sent: the attempt was over")
