package node

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is the life of a node's connection, as a state machine without goroutine, socket or clock. The shell
// (voter.go), the simulator and the search ask it what it wants, do that, and tell it what came of it.

type phase uint8

// The phases of a pipeline.
const (
	phaseCold     phase = iota // never connected, or about to connect anew
	phaseDialing               // a dial is out
	phaseGreeting              // connected; the connection check is next, or out
	phaseOpen                  // serves
	phaseDown                  // the last try failed; calls fail fast until a probe succeeds
)

// The bounds on what a node that stops reading costs in memory.
const (
	maxQueue    = 1 << 16 // calls that wait; one more fails at once
	maxBatch    = 512     // calls in one batch
	maxInFlight = 1 << 14 // calls in all batches that are out
)

// The pauses between the dials of a node that is down. They pace the dials and limit none, so the round trip does
// not matter.
const (
	firstWait = 10 * time.Millisecond
	maxWait   = 500 * time.Millisecond
)

// factsAge is the age at which the connection check is repeated. It goes with a batch, and nobody waits for it.
const factsAge = time.Minute

var errQueueFull = errors.New("too many requests are queued for this node; it answers more slowly than they arrive")

// Want is what a pipeline asks its shell to do.
type Want uint8

// What a pipeline may want.
const (
	WantNothing Want = iota // until a call or a reply comes, or until WakeAt
	WantDial                // connect, and call Dialled
	WantConfirm             // ask who the vote's master is, and call Confirmed; go on meanwhile
	WantInquiry             // put the Question to the servers of the vote's group, and call Inquired; go on meanwhile
	WantSend                // send the Batch, and call Replied for each batch in the order of sending
	WantHangUp              // close the connection, on which no batch is out any more
)

// Step is what a pipeline wants done now.
type Step struct {
	Want      Want
	Batch     *Batch   // for WantSend
	Question  Question // for WantInquiry
	Cancelled []Result // calls that need no sending any more
}

// Pipeline is the one connection to a node: the calls that wait for it, and the batches that are in flight on it.
type Pipeline struct {
	n *State

	phase      phase
	queue      []*Call
	requeued   int      // so many calls at the head of the queue have been sent before
	out        []*Batch // in flight, the oldest first
	inFlight   int      // calls in them
	delivering int      // batches that are read, and whose answers the shell still hands out
	spare      []*Batch

	// What the connection check said of the connection that is open, or was.
	conn    lostConn
	checked clock.Instant // when the last one was sent; zero if one is due
	adopted bool          // it was that of a shared connection, and the pipeline's own is not answered yet

	lost       []lostConn // connections of unknown remains, to be killed
	owed       ledger
	cleaningUp bool // a batch in flight carries kills or owed deletes
	fresh      bool // the connection is new, or is to be checked anew: what is owed goes out before anything asks

	hangUp bool  // nothing more is sent on the connection, and it is closed when its batches are back
	broken bool  // a batch has failed on it
	unfit  error // why no vote counts that is still in flight on it

	drops, dropsAtDial int // how often Drop was called, now and when the dial began

	confirming bool          // a WantConfirm is out
	confirmAt  time.Duration // monotonic: none before, unless calls wait for it

	failure    error         // why the last connection ended, or none came about; nil while one serves
	breaks     int           // connections that broke since a batch came back last
	backoff    time.Duration // 0 unless the node is down
	dialledAt  time.Duration // monotonic: when the last dial began
	retryAt    time.Duration // monotonic; phaseDown: no dial before
	probe      bool          // dial at once, although nothing waits or the pause is not over
	progressAt time.Duration // monotonic: when calls last began their node timeout anew
	closing    bool          // only what waits is still sent
}

// Submit takes a call. If it returns an answer, the pipeline does not take the call, and that is its answer.
func (p *Pipeline) Submit(c *Call, now clock.Moment) *Answer {
	switch {
	case p.backoff > 0 && !c.Patient: // the first dial after a break is awaited, and later ones are not
		p.oweIfNeeded(c)
		return &Answer{Vote: failVote(p.failure), Err: p.failure}
	case len(p.queue) >= maxQueue:
		p.oweIfNeeded(c)
		return &Answer{Vote: vote.Failed, Err: errQueueFull}
	case c.Op == backend.Acquire:
		if a := p.n.QuarantineAnswer(now); a != nil {
			return a
		}
	}
	p.queue = append(p.queue, c)
	p.probe = p.probe || p.phase == phaseDown
	return nil
}

// Next returns what the pipeline wants done now.
func (p *Pipeline) Next(now clock.Moment) Step {
	switch {
	case p.hangUp && len(p.out) == 0:
		p.endConnection()
		return Step{Want: WantHangUp}
	case p.hangUp:
	case p.phase == phaseOpen:
		return p.nextBatch(now)
	case p.closing:
	case p.phase == phaseGreeting && len(p.out) == 0:
		b := p.newBatch()
		b.isGreeting = true
		p.addHello(b, now)
		return p.send(b, now)
	case p.phase == phaseCold && (p.probe || len(p.queue) > 0), p.phase == phaseDown && (p.probe || now.Mono >= p.retryAt):
		p.phase, p.probe, p.dropsAtDial, p.dialledAt = phaseDialing, false, p.drops, now.Mono
		return Step{Want: WantDial}
	}
	return Step{}
}

// hasWork reports whether Next, or WakeAt, may have something new to say after a batch has come back.
func (p *Pipeline) hasWork(now clock.Moment) bool {
	n := p.n
	if len(p.queue) > 0 || !p.Serves() || p.closing || p.fresh || n.wantsSeal(now) || n.Deployment.shouldObserve(n.SealIndex) {
		return true
	}
	_, later := n.nextSealAt()
	return later
}

// WakeAt returns when Next may want something although nothing has happened: the probe of a node that is down, or a
// seal. It returns false for never.
func (p *Pipeline) WakeAt() (time.Duration, bool) {
	switch {
	case len(p.out) > 0 || p.closing:
	case p.phase == phaseDown:
		return p.retryAt, true
	case p.phase == phaseOpen && !p.confirming:
		return p.n.nextSealAt()
	}
	return 0, false
}

// Dialled tells the pipeline that it is connected, or why not, and returns the calls that have failed by that. shared
// is the connection check of a connection that other nodes use, too; nil for one of its own.
func (p *Pipeline) Dialled(err error, shared *Greeting, now clock.Moment) []Result {
	if err != nil {
		return p.markDown(diag.Explain(err), now, nil)
	}
	p.phase = phaseGreeting
	if shared != nil && p.backoff == 0 { // after a failure the server has to speak for itself
		p.adopt(shared, now)
	}
	return nil
}

// opened is a connection check that went well.
func (p *Pipeline) markOpen(f *backend.Facts, now clock.Moment) {
	p.conn = lostConn{ID: f.ClientID, Addr: f.Addr, RunID: f.RunID}
	p.phase, p.backoff, p.failure, p.fresh, p.progressAt = phaseOpen, 0, nil, true, now.Mono
	p.hangUp = p.dropsAtDial != p.drops // it may have been begun to the old master
	p.n.sealPassed = false              // compared anew on every connection
	if !p.n.up {
		p.n.up = true
		p.n.events = append(p.n.events, Event{Up: true})
	}
}

// markDown records that the node cannot vote. Everything that waits fails now, and later calls fail fast until a probe
// succeeds. The pause counts from the beginning of a dial, so a server that stalls has a probe waiting when it goes on.
func (p *Pipeline) markDown(err error, now clock.Moment, results []Result) []Result {
	n := p.n
	if p.phase == phaseOpen {
		n.Deployment.forgetRunID(n.SealIndex)
		p.dialledAt = now.Mono
	}
	n.observeSilence(now.Instant)
	p.phase, p.failure = phaseDown, diag.Timeout(err)
	p.backoff = min(max(2*p.backoff, firstWait), max(2*n.Timeout, 5*firstWait), maxWait)
	p.retryAt = p.dialledAt + p.backoff
	for _, c := range p.queue {
		p.oweIfNeeded(c)
		results = append(results, Result{c, Answer{Vote: failVote(p.failure), Err: p.failure}})
	}
	p.queue, p.requeued = nil, 0
	n.up = false
	n.events = append(n.events, Event{Err: p.failure})
	return results
}

// reject ends a connection to a server that cannot vote, and fails what waits for it.
func (p *Pipeline) reject(err error, now clock.Moment, results []Result) []Result {
	p.hangUp, p.unfit = true, err
	return p.markDown(err, now, results)
}

// markBroken records a batch that failed. The calls in flight have an unknown outcome: the server may still have them in a
// buffer and run them later (hazard H1). So the connection is remembered, to be killed. A node whose connections pass
// their check and then break, one after the other, is down, and broke appends the calls that fail by that.
func (p *Pipeline) markBroken(err error, now clock.Moment, results []Result) []Result {
	if p.broken {
		return results
	}
	p.broken, p.hangUp = true, true
	p.rememberLost(p.conn)
	if p.phase != phaseOpen {
		return results
	}
	if p.failure, p.breaks = err, min(p.breaks+1, maxBreaks); p.breaks <= quickBreaks {
		return results
	}
	p.backoff = firstWait << (p.breaks - quickBreaks - 1)
	return p.markDown(err, now, results)
}

// So many connections may break in a row before the next dial pauses, and with so many the pause is at its longest.
const (
	quickBreaks = 2
	maxBreaks   = quickBreaks + 6
)

// endConnection forgets a connection whose batches are all back. Unless the node is down, the next one is dialled at
// once, and calls wait for it.
func (p *Pipeline) endConnection() {
	p.hangUp, p.broken, p.adopted, p.unfit = false, false, false, nil
	if p.phase == phaseOpen {
		p.n.Deployment.forgetRunID(p.n.SealIndex)
		p.phase, p.probe = phaseCold, true
	}
}

// Drop ends the connection, also one that is being begun: the vote's master is another one now.
func (p *Pipeline) Drop() {
	p.drops++
	p.hangUp = p.hangUp || p.phase == phaseOpen
}

// requeue puts calls that were sent before back into the queue. They keep their order, ahead of all newer calls, and
// each begins its node timeout anew.
func (p *Pipeline) requeue(calls []*Call, now clock.Moment) {
	if len(calls) > 0 {
		p.queue = slices.Insert(p.queue, p.requeued, calls...)
		p.requeued += len(calls)
		p.progressAt = now.Mono
	}
}

// Serves reports whether the pipeline has a connection that takes calls.
func (p *Pipeline) Serves() bool { return p.phase == phaseOpen && !p.hangUp }

// IsSettled reports whether the pipeline serves, has nothing to do, and knows of nothing that it has left behind.
func (p *Pipeline) IsSettled() bool {
	return p.Serves() && len(p.queue)+len(p.out)+len(p.owed.of)+len(p.lost) == 0
}

// Waiting returns the calls that are not sent yet.
func (p *Pipeline) Waiting() []*Call { return p.queue }

// isConnecting reports whether the node is met for the first time, or anew after a break.
func (p *Pipeline) isConnecting() bool {
	return p.phase == phaseDialing || p.phase == phaseGreeting || p.phase == phaseCold && (len(p.queue) > 0 || p.probe)
}

// Patience returns how much longer a caller should wait, whose node timeout has run out. The node timeout is for one
// request. It begins anew when the node is connected or confirmed, when it answers a batch for which calls have
// waited, and when a call has to be sent again. A node whose last sign was silence gets no such time, so one
// that hangs costs one timeout.
func (p *Pipeline) Patience(now clock.Moment) time.Duration {
	switch {
	case len(p.queue)+p.inFlight+p.delivering == 0, diag.IsTimeout(p.failure):
		return 0
	case p.isConnecting(), p.confirming && p.n.mustAwaitConfirmation(now), p.hangUp && len(p.out) == 0:
		return p.n.Timeout // each of its steps has a timeout, so the call gets an answer
	}
	return max(0, p.progressAt+p.n.Timeout-now.Mono)
}

// DropsConn says whether a refusal means that the connection leads to the
// wrong place, or to a server that is not ready: a new one may lead elsewhere.
func DropsConn(err error) bool {
	if err == nil {
		return false
	}
	if e, ok := errors.AsType[*diag.Slot](err); ok {
		return e.Moves
	}
	text := err.Error()
	for _, word := range [...]string{"READONLY", "LOADING", "MOVED", "CLUSTERDOWN", "MASTERDOWN", "NOAUTH"} {
		if strings.HasPrefix(text, word) {
			return true
		}
	}
	return false
}
