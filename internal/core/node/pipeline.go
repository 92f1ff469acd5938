package node

import (
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is a pipeline's life as a state machine without goroutine, connection
// or clock: one connection to one node and what waits for it. The shell
// (voter.go) and the simulator ask it what it wants, do that, and tell it what
// came of it. All of it is guarded by its node.

type phase uint8

// The phases of a pipeline.
const (
	phaseCold     phase = iota // never connected, or closed while idle
	phaseDialing               // a dial is out
	phaseGreeting              // connected; the connection check is next, or out
	PhaseOpen                  // serves
	phaseDown                  // the last try failed; calls fail fast until a probe succeeds
)

const (
	maxQueue  = 1 << 16 // calls that wait for one pipeline; one more fails at once
	maxBatch  = 512     // calls in one batch; the others go with the next
	firstWait = 10 * time.Millisecond
	mostWait  = 500 * time.Millisecond
	factsAge  = time.Minute // the connection check is repeated when older
)

var errQueueFull = errors.New("too many calls wait for this node; it is slower than they come in")

// want is what a pipeline asks its shell to do.
type want uint8

// What it may want.
const (
	WantNothing want = iota // until a call comes, or until WakeAt
	WantDial
	WantSend // the pipeline's Calls, for its Replies
	WantHangUp
)

// Pipeline is one connection to a node, and what waits for it.
type Pipeline struct {
	N  *State
	Id uint8 // its index among the node's

	Phase    phase
	Queue    []*Call
	Out      []*Call // in flight, one for each call of the batch from outAt on
	Calls    []backend.Call
	Replies  []backend.Reply
	checkAt  int // index of the closing check in Calls, -1 without
	sealAt   int // index of a Seal call, -1 without
	killsOut int // the first calls are this many kills…
	debtsOut int // …and after them this many that pay owed deletes
	outAt    int // index of the first call of Out in Calls

	// What the connection check said of the connection that is open, or was.
	clientID int64
	addr     string
	RunID    string
	Checked  clock.Instant // when
	SentAt   clock.Instant // when the batch in flight was sent

	Lost        []LostConn // connections of unknown remains, to be killed
	Owed        Ledger
	fresh       bool // the connection is new: what is owed goes out before anything asks
	HangUp      bool // drop the connection before anything else
	dropsAtDial int  // how often all connections had been dropped when this one was begun
	failure     error
	retryAt     clock.Instant // phaseDown: not before
	backoff     time.Duration
	probe       bool // dial at once, although nothing waits or the pause is not over
}

// Submit takes a call. What it returns must be answered at once, outside the
// node's guard: the pipeline will not do it. Nil: the pipeline has it.
func (l *Pipeline) Submit(c *Call, now clock.Moment) *Answer {
	switch {
	case l.failing() && !c.Patient:
		l.owes(c)
		return &Answer{Vote: l.N.failVote(l.failure), Err: l.failure}
	case len(l.Queue) >= maxQueue:
		l.owes(c)
		return &Answer{Vote: vote.Failed, Err: errQueueFull}
	case c.Op == backend.Acquire:
		if a := l.N.Abstains(now); a != nil {
			return a
		}
	}
	l.Queue = append(l.Queue, c)
	l.probe = l.probe || l.Phase == phaseDown
	return nil
}

// failing says that the pipeline is down or being probed. (The first redial after a
// break is not failing: it is awaited.)
func (l *Pipeline) failing() bool { return l.Phase != PhaseOpen && l.backoff > 0 }

// Next says what the pipeline wants done now. For WantSend the batch is built:
// Calls is to be run and Replies filled. cancelled has calls that need no
// sending any more; they are answered by the shell, with code None.
func (l *Pipeline) Next(now clock.Moment) (w want, cancelled []*Call) {
	if l.HangUp || l.Outdated(now) {
		l.HangUp = false
		if l.Phase == PhaseOpen {
			l.broke(errHungUp)
			l.Lost = l.Lost[:len(l.Lost)-1] // every reply had come: nothing remains of it
		}
		return WantHangUp, nil
	}
	if at, ok := l.idles(); ok && now.Mono >= at {
		l.N.laneBroke()
		l.Phase = phaseCold
		return WantHangUp, nil
	}
	switch l.Phase {
	case phaseCold:
		if len(l.Queue) == 0 && !l.probe {
			return WantNothing, nil
		}
	case phaseDown:
		if !l.probe && l.retryAt.Mono > now.Mono {
			return WantNothing, nil
		}
	case phaseGreeting:
		l.Begin()
		l.Calls = append(l.Calls, l.N.About(backend.Hello))
		return l.Send(now), nil
	case PhaseOpen:
		return l.fill(now)
	case phaseDialing:
		return WantNothing, nil
	}
	l.probe = false
	l.Phase, l.dropsAtDial = phaseDialing, l.N.drops
	return WantDial, cancelled
}

// WakeAt is when next may want something although no call came: the probe of a
// node that is down, a Seal after one that was refused. False: never.
func (l *Pipeline) WakeAt() (time.Duration, bool) {
	switch l.Phase {
	case phaseDown:
		return l.retryAt.Mono, true
	case PhaseOpen:
		at, ok := l.N.sealLater()
		if over, idles := l.idles(); idles && (!ok || over < at) {
			return over, true
		}
		return at, ok
	}
	return 0, false
}

// IdleLife is for how long a pipeline beside the first is kept after its last call.
const IdleLife = 10 * time.Second

// idles says when a pipeline beside the first goes, which was opened for more calls than
// that one could take.
func (l *Pipeline) idles() (at time.Duration, ok bool) {
	if l.Id == 0 || l.Phase != PhaseOpen || l.N.Open < 2 || len(l.Queue)+len(l.Lost)+l.Owed.Owed() > 0 {
		return 0, false
	}
	return l.SentAt.Mono + IdleLife, true
}

// Dialled tells the pipeline that it is connected, or why not. failed has the calls
// that waited for it, for the shell to answer with l.failure.
func (l *Pipeline) Dialled(err error, now clock.Moment) (failed []*Call) {
	if err != nil {
		return l.down(diag.Explain(err), now)
	}
	l.Phase = phaseGreeting
	return nil
}

// down is a dial or a connection check that failed. Everything that waits fails
// now, and what comes later fails fast, until a probe succeeds.
func (l *Pipeline) down(err error, now clock.Moment) (failed []*Call) {
	if l.N.Open == 0 {
		l.N.Silent(now.Instant)
	}
	err = diag.Timeout(err)
	l.failure = err
	l.Phase = phaseDown
	l.backoff = min(max(2*l.backoff, firstWait), mostWait)
	l.retryAt = now.Instant
	l.retryAt.Mono += l.backoff
	failed, l.Queue = l.Queue, nil
	for _, c := range failed {
		l.owes(c)
	}
	l.N.pipelineDown(err, now.Instant)
	return failed
}

// broke is a connection that is of no more use. What was in flight on it and
// has no reply is of unknown outcome: the server may still have it in a buffer
// and run it later (hazard H1), so the connection is remembered, to be killed.
func (l *Pipeline) broke(err error) {
	l.failure = err
	if l.Phase == PhaseOpen {
		l.N.laneBroke()
		l.remember(LostConn{Id: l.clientID, Addr: l.addr, RunID: l.RunID})
	}
	l.Phase = phaseCold
	l.probe = true // redial at once: what waits is not failed, it waits for that
}

// opened is the connection check that went well.
func (l *Pipeline) opened(r *backend.Reply, now clock.Moment) {
	f := r.Facts
	l.clientID, l.addr, l.RunID = f.ClientID, f.Addr, f.RunID
	l.Checked = now.Instant
	l.Phase = PhaseOpen
	l.backoff = 0
	l.failure = nil
	l.fresh = true
	if l.N.Group {
		l.HangUp = l.dropsAtDial != l.N.drops // it may have been begun to the old master
		for _, other := range l.N.Pipelines {
			if other != l && other.Phase == PhaseOpen && other.RunID != l.RunID {
				other.HangUp = true // the group has another master now
			}
		}
	}
	l.N.pipelineUp(now.Instant)
}

// Begin empties the batch.
func (l *Pipeline) Begin() {
	clear(l.Calls) // don't keep strings of old batches alive
	clear(l.Replies)
	l.Calls, l.Replies, l.Out = l.Calls[:0], l.Replies[:0], l.Out[:0]
	l.checkAt, l.sealAt, l.outAt, l.debtsOut = -1, -1, 0, 0
	l.killsOut = 0
}

// Send closes the batch.
func (l *Pipeline) Send(now clock.Moment) want {
	if cap(l.Replies) < len(l.Calls) {
		l.Replies = make([]backend.Reply, len(l.Calls), 2*len(l.Calls))
	}
	l.Replies = l.Replies[:len(l.Calls)]
	l.SentAt = now.Instant
	return WantSend
}

var errHungUp = errors.New("the connection led to a server that cannot vote")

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

// dropFirst removes the first k calls, keeping the array.
func dropFirst(q []*Call, k int) []*Call {
	n := copy(q, q[k:])
	clear(q[n:])
	return q[:n]
}

// Outdated says that a connection to a Cluster's master was silent for so long
// that the master may have been replaced, and its successor be out of quarantine
// before this one has heard of it: the owner is looked up again (hazard H12).
// While it answers it is no older than its successor's quarantine, which is why
// that one is the longer by this time. Of a Sentinel group's master the sentinels
// have to have spoken.
func (l *Pipeline) Outdated(now clock.Moment) bool {
	switch {
	case l.Phase != PhaseOpen || len(l.Queue) == 0:
		return false
	case l.N.Group:
		return l.N.Unheard(now)
	}
	return l.N.Votes > 0 && now.Since(l.SentAt) > l.N.Lag
}
