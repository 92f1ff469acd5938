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
	mostWait  = 500 * time.Millisecond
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

	phase    phase
	queue    []*Call
	ahead    int      // so many calls at the head of the queue have been sent before
	out      []*Batch // in flight, the oldest first
	inFlight int      // calls in them
	handing  int      // batches that are read, and whose answers the shell still hands out
	spare    []*Batch

	// What the connection check said of the connection that is open, or was.
	conn    lostConn
	checked clock.Instant // when the last one was sent; zero if one is due
	adopted bool          // it was that of a shared connection, and the pipeline's own is not answered yet

	lost     []lostConn // connections of unknown remains, to be killed
	owed     ledger
	settling bool // a batch in flight carries kills or owed deletes
	fresh    bool // the connection is new, or is to be checked anew: what is owed goes out before anything asks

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
func (l *Pipeline) Submit(c *Call, now clock.Moment) *Answer {
	switch {
	case l.backoff > 0 && !c.Patient: // the first dial after a break is awaited, and later ones are not
		l.owes(c)
		return &Answer{Vote: failVote(l.failure), Err: l.failure}
	case len(l.queue) >= maxQueue:
		l.owes(c)
		return &Answer{Vote: vote.Failed, Err: errQueueFull}
	case c.Op == backend.Acquire:
		if a := l.n.QuarantineAnswer(now); a != nil {
			return a
		}
	}
	l.queue = append(l.queue, c)
	l.probe = l.probe || l.phase == phaseDown
	return nil
}

// Next returns what the pipeline wants done now.
func (l *Pipeline) Next(now clock.Moment) Step {
	switch {
	case l.hangUp && len(l.out) == 0:
		l.endConnection()
		return Step{Want: WantHangUp}
	case l.hangUp:
	case l.phase == phaseOpen:
		return l.nextBatch(now)
	case l.closing:
	case l.phase == phaseGreeting && len(l.out) == 0:
		b := l.newBatch()
		b.greets = true
		l.addHello(b, now)
		return l.send(b, now)
	case l.phase == phaseCold && (l.probe || len(l.queue) > 0), l.phase == phaseDown && (l.probe || now.Mono >= l.retryAt):
		l.phase, l.probe, l.dropsAtDial, l.dialledAt = phaseDialing, false, l.drops, now.Mono
		return Step{Want: WantDial}
	}
	return Step{}
}

// hasWork reports whether Next, or WakeAt, may have something new to say after a batch has come back.
func (l *Pipeline) hasWork(now clock.Moment) bool {
	n := l.n
	if len(l.queue) > 0 || !l.Serves() || l.closing || l.fresh || n.wantsSeal(now) || n.Deployment.looksAt(n.SealIndex) {
		return true
	}
	_, later := n.sealLater()
	return later
}

// WakeAt returns when Next may want something although nothing has happened: the probe of a node that is down, or a
// seal. It returns false for never.
func (l *Pipeline) WakeAt() (time.Duration, bool) {
	switch {
	case len(l.out) > 0 || l.closing:
	case l.phase == phaseDown:
		return l.retryAt, true
	case l.phase == phaseOpen && !l.confirming:
		return l.n.sealLater()
	}
	return 0, false
}

// Dialled tells the pipeline that it is connected, or why not, and returns the calls that have failed by that. shared
// is the connection check of a connection that other nodes use, too; nil for one of its own.
func (l *Pipeline) Dialled(err error, shared *Greeting, now clock.Moment) []Result {
	if err != nil {
		return l.down(diag.Explain(err), now, nil)
	}
	l.phase = phaseGreeting
	if shared != nil && l.backoff == 0 { // after a failure the server has to speak for itself
		l.adopt(shared, now)
	}
	return nil
}

// opened is a connection check that went well.
func (l *Pipeline) opened(f *backend.Facts, now clock.Moment) {
	l.conn = lostConn{ID: f.ClientID, Addr: f.Addr, RunID: f.RunID}
	l.phase, l.backoff, l.failure, l.fresh, l.progressAt = phaseOpen, 0, nil, true, now.Mono
	l.hangUp = l.dropsAtDial != l.drops // it may have been begun to the old master
	l.n.sealPassed = false              // compared anew on every connection
	if !l.n.up {
		l.n.up = true
		l.n.notes = append(l.n.notes, Event{Up: true})
	}
}

// down records that the node cannot vote. Everything that waits fails now, and later calls fail fast until a probe
// succeeds. The pause counts from the beginning of a dial, so a server that stalls has a probe waiting when it goes on.
func (l *Pipeline) down(err error, now clock.Moment, results []Result) []Result {
	n := l.n
	if l.phase == phaseOpen {
		n.Deployment.part(n.SealIndex)
		l.dialledAt = now.Mono
	}
	n.silent(now.Instant)
	l.phase, l.failure = phaseDown, diag.Timeout(err)
	l.backoff = min(max(2*l.backoff, firstWait), max(2*n.Timeout, 5*firstWait), mostWait)
	l.retryAt = l.dialledAt + l.backoff
	for _, c := range l.queue {
		l.owes(c)
		results = append(results, Result{c, Answer{Vote: failVote(l.failure), Err: l.failure}})
	}
	l.queue, l.ahead = nil, 0
	n.up = false
	n.notes = append(n.notes, Event{Err: l.failure})
	return results
}

// reject ends a connection to a server that cannot vote, and fails what waits for it.
func (l *Pipeline) reject(err error, now clock.Moment, results []Result) []Result {
	l.hangUp, l.unfit = true, err
	return l.down(err, now, results)
}

// broke records a batch that failed. The calls in flight have an unknown outcome: the server may still have them in a
// buffer and run them later (hazard H1). So the connection is remembered, to be killed. A node whose connections pass
// their check and then break, one after the other, is down, and broke appends the calls that fail by that.
func (l *Pipeline) broke(err error, now clock.Moment, results []Result) []Result {
	if l.broken {
		return results
	}
	l.broken, l.hangUp = true, true
	l.remember(l.conn)
	if l.phase != phaseOpen {
		return results
	}
	if l.failure, l.breaks = err, min(l.breaks+1, mostBreaks); l.breaks <= quickBreaks {
		return results
	}
	l.backoff = firstWait << (l.breaks - quickBreaks - 1)
	return l.down(err, now, results)
}

// So many connections may break in a row before the next dial pauses, and with so many the pause is at its longest.
const (
	quickBreaks = 2
	mostBreaks  = quickBreaks + 6
)

// endConnection forgets a connection whose batches are all back. Unless the node is down, the next one is dialled at
// once, and calls wait for it.
func (l *Pipeline) endConnection() {
	l.hangUp, l.broken, l.adopted, l.unfit = false, false, false, nil
	if l.phase == phaseOpen {
		l.n.Deployment.part(l.n.SealIndex)
		l.phase, l.probe = phaseCold, true
	}
}

// Drop ends the connection, also one that is being begun: the vote's master is another one now.
func (l *Pipeline) Drop() {
	l.drops++
	l.hangUp = l.hangUp || l.phase == phaseOpen
}

// requeue puts calls that were sent before back into the queue. They keep their order, ahead of all newer calls, and
// each begins its node timeout anew.
func (l *Pipeline) requeue(calls []*Call, now clock.Moment) {
	if len(calls) > 0 {
		l.queue = slices.Insert(l.queue, l.ahead, calls...)
		l.ahead += len(calls)
		l.progressAt = now.Mono
	}
}

// Serves reports whether the pipeline has a connection that takes calls.
func (l *Pipeline) Serves() bool { return l.phase == phaseOpen && !l.hangUp }

// IsSettled reports whether the pipeline serves, has nothing to do, and knows of nothing that it has left behind.
func (l *Pipeline) IsSettled() bool {
	return l.Serves() && len(l.queue)+len(l.out)+len(l.owed.of)+len(l.lost) == 0
}

// Waiting returns the calls that are not sent yet.
func (l *Pipeline) Waiting() []*Call { return l.queue }

// isConnecting reports whether the node is met for the first time, or anew after a break.
func (l *Pipeline) isConnecting() bool {
	return l.phase == phaseDialing || l.phase == phaseGreeting || l.phase == phaseCold && (len(l.queue) > 0 || l.probe)
}

// Patience returns how much longer a caller should wait, whose node timeout has run out. The node timeout is for one
// request. It begins anew when the node is connected or confirmed, when it answers a batch for which calls have
// waited, and when a call has to be sent again. A node whose last sign was silence gets no such time, so one
// that hangs costs one timeout.
func (l *Pipeline) Patience(now clock.Moment) time.Duration {
	switch {
	case len(l.queue)+l.inFlight+l.handing == 0, diag.IsTimeout(l.failure):
		return 0
	case l.isConnecting(), l.confirming && l.n.isUnconfirmed(now), l.hangUp && len(l.out) == 0:
		return l.n.Timeout // each of its steps has a timeout, so the call gets an answer
	}
	return max(0, l.progressAt+l.n.Timeout-now.Mono)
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
