package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file is the life cycle of a node's connection, as a state machine without goroutine, socket or clock. Its driver
// (the Voter or the search) calls Next, performs the step, and reports the result.

type phase uint8

// The phases of a pipeline.
const (
	phaseCold     phase = iota // not connected yet, or about to reconnect
	phaseDialing               // a dial is in progress
	phaseGreeting              // connected; the connection check is due or in flight
	phaseOpen                  // the connection carries calls
	phaseDown                  // the last dial or connection failed; calls fail fast until a dial succeeds
)

// These limits bound the memory that an unresponsive node can consume. The buckets of a vote share them (bounds.go).
const (
	maxQueue    = 1 << 16 // queued calls; further calls fail immediately
	maxBatch    = 512     // calls in one batch
	maxCallsOut = 1 << 14 // calls in all batches in flight
)

// helloEvery is the interval of the connection check. A repeated check is added to a batch, so it delays no call.
const helloEvery = time.Minute

var errQueueFull = errors.New("too many requests are queued for this node; it answers more slowly than they arrive")

// Want is the action that a pipeline asks its driver to perform.
type Want uint8

// The actions.
const (
	WantNothing Want = iota // wait for a call, a reply, or the time that wakeAt returns
	WantDial                // connect, then call Dialled
	WantConfirm             // look up the current master in the background, then call confirmed
	WantInquiry             // query the group's servers about Step.Question in the background, then call inquired
	WantSend                // send Step.Batch, then call Replied for each batch in the order of sending
	WantHangUp              // close the connection, which has no batch in flight
)

// Step is the next action of a pipeline, with its arguments.
type Step struct {
	Want      Want
	Batch     *Batch         // for WantSend
	Question  trust.Question // for WantInquiry
	Cancelled []Result       // calls that were answered without being sent
}

// Pipeline manages the single connection to a node: the calls queued for it, and the batches in flight on it.
type Pipeline struct {
	Config
	trust *trust.State // decides whether the answers count; the pipeline tells it what happens, and cannot change it otherwise

	// What is known about the server, and what has been reported. These outlast the connections.
	server   server
	pace     pace
	reports  reports
	standing standing

	// When the upkeep is due (upkeep.go).
	sealBackoff sealBackoff
	inquiry     inquiry
	purging     purging

	// phase is where the connection stands. Next begins a dial from phaseCold or phaseDown. Dialled leads on to
	// phaseGreeting, and markOpen to phaseOpen. markDown leads to phaseDown from any of them. A connection that ends
	// for another reason leads back to phaseCold (endConnection). Callers' calls are sent only in phaseOpen.
	phase phase
	// isVoterClosing is set by Voter.Close, and never cleared. An open connection still sends the queued calls, but nothing is
	// dialled, confirmed or accepted any more.
	isVoterClosing bool

	// The calls. From Submit until its answer, a call is either in queue or in one batch of out. nextBatch moves it into
	// a batch, and Replied answers it or puts it back into queue. A queued call may also be cancelled or fail without
	// being sent. If MarkSilent fails a call in flight, a copy takes its place. Replies come in the order of sending, so
	// out is oldest first.
	queue      []*Call
	requeued   int // how many calls at the head of queue have been sent before; further ones are put behind these
	out        []*Batch
	callsOut   int      // the number of callers' calls in out
	delivering int      // the number of batches that have left out, and whose answers the Voter is still delivering
	spare      []*Batch // empty, for reuse

	// The calls of the vote's other buckets that count against maxQueue and maxCallsOut. The Voter sets them (bounds.go).
	queuedElsewhere, outElsewhere int

	// The connection check (hello.go). markOpen records conn, which outlasts its connection so that a break can add it
	// to lost. addHello sets helloAt; zeroing it makes the next batch carry a check.
	conn    lostConn      // how the server knows the connection
	helloAt clock.Instant // when the last check was sent
	adopted bool          // the connection came with a check of its own (adopt), and the pipeline's has not returned yet

	process serverProcess // which process the checks have shown (trace.go)

	// The keys that the server may have although nobody wants them (owed.go). markBroken adds to lost, and a release
	// that the server has not confirmed adds to owed. Both shrink when the server confirms a kill or a delete, or when
	// that is no longer needed. They outlast connections, and at most one batch in flight carries them.
	lost       []lostConn // broken connections that may still have buffered calls, and must be killed
	owed       owedDeletes
	cleaningUp bool // a batch in flight carries kills or owed deletes
	// catchesUp makes the pipeline send a due connection check, the kills and the owed deletes without waiting for a
	// caller's call. A new connection, the end of a failure, a retry of long deletes or a doubt about the server's
	// identity sets it, and nextBatch clears it.
	catchesUp bool

	// What is wrong with the current connection. endConnection clears all of these. Only silent and slow can also end
	// while the connection stays: silent with the next reply, and slow with a reply that comes in time (late.go).
	isEndingConn bool // send nothing more, and close the connection when its batches have returned
	silent       bool // the oldest batch in flight has had no reply for the node timeout
	slow         bool // the last reply was late
	broken       bool // a batch has failed on the connection; implies isEndingConn

	// The dials. Next notes the time and the count of drops when a dial begins. If the count has changed by the time the
	// connection opens, it may lead to an old master, and is closed at once.
	mustDial    bool          // dial even if no call is queued or retryAt has not come; cleared when the dial begins
	drops       int           // how often drop has been called
	dropsAtDial int           // drops when the last dial began
	dialBegan   clock.Instant // when the last dial began, and then the attempt that has opened the connection

	// The confirmation of the master (confirm.go). nextBatch begins one at a time, and Pipeline.confirmed ends it.
	confirming  bool
	confirmAt   time.Duration // monotonic: the earliest start of the next one, unless calls are waiting for it
	lookupBegan clock.Instant // when the last one began
	readWaitEnd time.Duration // monotonic: when a batch that waits for the record reads it again; 0 if none waits
	reads       reads         // of the probe record (shared.go)

	isOutranking bool // the server before this one is being asked whether it runs on (awaitsOutranking)

	// Whether the node is down for callers (isDownForCallers). markDown sets backoff when there is no usable connection,
	// and MarkStalled when a dial or a connection is late and goes on. So the node can be down for callers in any phase.
	// Only markUp and endIdleDials clear backoff and failure.
	backoff    time.Duration // the pause between dials, which doubles with each that fails
	failure    error         // why the node is down; also set after a break or a silence that has not taken it down yet
	breaks     int           // how many connections have broken since the last complete batch
	dialledAt  time.Duration // monotonic: when the last dial began, or the open connection was given up
	retryAt    time.Duration // monotonic: when the next dial is due in phaseDown (redial.go)
	earlyDials Allowance
	paceTestAt time.Duration // monotonic: a slow connection is tested again only then, or for a call; else 0 (late.go)

	// idleDials is on while the pipeline dials although nothing needs the node (idle.go). It is in phaseDown between those
	// dials. Their failures are not reported, and the first call ends them.
	idleDials idleDials

	refusal  refusal      // whether the server takes no locks, although it answers; outlasts connections
	siblings *Siblings    // nil except for a bucket that has connected
	released releasedKeys // the long releases to send again if the server changes

	nextExpiry time.Duration // monotonic: nothing in owed or released expires sooner; 0 if nothing will (expiry.go)

	// progressAt is the monotonic time from which the node timeout of the waiting calls counts (extraWait). Whatever they
	// had to wait for moves it: a new connection, a confirmation, a batch ahead of them, or their own rerun.
	progressAt time.Duration
}

// NewPipeline returns the pipeline of a node that has not been contacted yet.
func NewPipeline(c Config) *Pipeline { return &Pipeline{Config: c, trust: c.newTrust()} }

// Submit queues a call and returns nil. If the call can be rejected immediately, Submit returns its answer instead.
func (p *Pipeline) Submit(c *Call, now clock.Moment) *Answer {
	c.askedAt = now.Instant
	p.recordCall(c, now)
	needsTry := p.needsNewTry(c, now)
	p.endRest(c)

	switch {
	case p.isDownForCallers() && !p.admitDespiteFailure(c, needsTry, now):
		// A single break sets no backoff, so calls wait for the dial after it, and fail only once that has failed.
		p.oweIfNeeded(c, now)
		return failure(p.failure)
	case len(p.queue)+p.queuedElsewhere >= maxQueue:
		p.oweIfNeeded(c, now)
		return failure(errQueueFull)
	case c.Op == backend.Acquire:
		// A grant would not count in quarantine, and would only leave a key to delete.
		if a := p.trust.QuarantineAnswer(now); a != nil {
			return a
		}
	}

	p.queue = append(p.queue, c)
	p.mustDial = p.mustDial || p.phase == phaseDown // an admitted call does not wait for the backoff
	return nil
}

// Next returns the step that the driver should perform now.
func (p *Pipeline) Next(now clock.Moment) Step {
	p.readWaitEnd = 0 // awaitRecord sets it again if a batch still waits
	if p.idleDials.isOn && p.phase == phaseDown && p.trust.Wants(now).IsAwaited {
		p.mustDial = true // another node cannot be sealed until this one has been checked
	}
	p.judgeIdleDial(now)

	switch {
	case p.isEndingConn && len(p.out) == 0:
		p.endConnection()
		return Step{Want: WantHangUp}
	case p.isEndingConn, p.mustAbort(): // send nothing more, and wait for the batches in flight to return or fail
	case p.phase == phaseOpen:
		return p.nextBatch(now)
	case p.isVoterClosing: // Close opens no connection
	case p.phase == phaseGreeting && len(p.out) == 0:
		b := p.newBatch()
		b.isGreeting = true
		p.addHello(b, now)
		return p.send(b, now)
	case p.isAboutToDial(), p.isRedialDue(now):
		p.phase = phaseDialing
		p.mustDial = false
		p.dropsAtDial = p.drops
		p.dialledAt = now.Mono
		p.dialBegan = now.Instant
		return Step{Want: WantDial}
	}
	return Step{}
}

// isAboutToDial reports whether a pipeline that is neither connected nor down has a reason to connect.
func (p *Pipeline) isAboutToDial() bool {
	if p.phase != phaseCold {
		return false
	}
	return p.mustDial || len(p.queue) > 0
}

// hasWork reports whether the result of Next or wakeAt may have changed, after a batch has returned.
func (p *Pipeline) hasWork(now clock.Moment) bool {
	if !p.serves() || p.isVoterClosing {
		return true
	}
	if len(p.queue) > 0 || p.catchesUp || p.slow {
		return true
	}
	if p.isOwnProbeOwed() || p.isReportDue() {
		return true
	}

	w := p.trust.Wants(now)
	if p.isSealDue(&w, now) || p.isAgeLookupDue(&w) || w.IsAwaited || p.owed.retries {
		return true
	}

	_, later := p.nextUpkeepAt(&w, now)
	return later || p.released.checkAt != 0 || p.refusal.isOn
}

// wakeAt returns the monotonic time at which Next must be called even if nothing else happens, to redial a node that is
// down, to read the probe record, to retry a delete, to check the server or to write a seal. It returns false if
// there is no such time.
func (p *Pipeline) wakeAt(now clock.Moment) (time.Duration, bool) {
	switch {
	case len(p.out) > 0 || p.isVoterClosing || p.idleDials.stopped: // a reply will wake the driver, or nothing is planned
	case p.phase == phaseDown:
		return p.retryAt, true
	case p.awaitsOutranking(): // ResumeRenewals will wake it
	case p.readWaitEnd != 0:
		return p.readWaitEnd, true
	case p.phase == phaseOpen && !p.confirming:
		w := p.trust.Wants(now)
		at, wakes := p.nextUpkeepAt(&w, now)
		if p.owed.retries && (!wakes || p.owed.retryAt < at) {
			at = p.owed.retryAt
			wakes = true
		}
		if checkAt := p.released.checkAt; checkAt != 0 && (!wakes || checkAt < at) {
			at = checkAt
			wakes = true
		}
		if testAt := p.refusal.testAt; p.refusal.isOn && (!wakes || testAt < at) {
			at = testAt
			wakes = true
		}
		if p.paceTestAt != 0 && (!wakes || p.paceTestAt < at) {
			at = p.paceTestAt
			wakes = true
		}
		return at, wakes
	}
	return 0, false
}

// Dialled completes a WantDial, and returns the calls that fail if err is not nil. shared is a connection check that
// the connection has already had, or nil.
func (p *Pipeline) Dialled(err error, shared *Greeting, now clock.Moment) []Result {
	if err != nil {
		return p.markDown(diag.Explain(err), now, nil)
	}

	p.phase = phaseGreeting
	if shared != nil {
		p.siblings = shared.Siblings
	}
	if shared != nil && shared.Owner != nil {
		p.progressAt = now.Mono
		p.trust.Confirm(*shared.Owner, trust.Arrival{Now: now.Instant, ReplyTime: p.replyTime(), IsConnecting: true})
		p.takeNotices()
	}
	if shared != nil && !p.wasRefused() { // after a refusal, that check is not trusted
		// A node that has timed out stays down until one of its own batches is answered in time.
		wasLate := shared.Answered.Mono-shared.Sent.Mono > p.Timeout
		p.slow = p.isDownForCallers() || wasLate
		p.adopt(shared, now)
	}
	return nil
}

// wasRefused reports whether the node is down for another reason than a timeout. It has nothing to do with p.refusal.
func (p *Pipeline) wasRefused() bool {
	return p.isDownForCallers() && !diag.IsTimeout(p.failure)
}

// markUp ends a failure. The deletes that became owed during it are sent next.
func (p *Pipeline) markUp() {
	p.backoff = 0
	p.failure = nil
	p.catchesUp = true

	if !p.reports.up {
		p.reports.up = true
		p.reports.add(Event{Up: true, Refuses: p.refusal.isOn})
	}
}

// markDown records that the node cannot vote, and appends the queued calls to results as failed. Later calls fail fast
// until a dial succeeds.
func (p *Pipeline) markDown(err error, now clock.Moment, results []Result) []Result {
	if p.phase == phaseOpen {
		p.trust.RecordDisconnect()
		p.dialledAt = now.Mono
	}

	p.phase = phaseDown
	p.planRedial(now)
	return p.failQueued(err, now, results)
}

// reject closes the connection to a server that package trust has rejected, and fails the queued calls.
func (p *Pipeline) reject(err error, now clock.Moment, results []Result) []Result {
	p.isEndingConn = true
	return p.markDown(err, now, results)
}

// markBroken records a failed batch. The calls in flight have an unknown outcome: the server may still have them in its
// buffer and run them later (hazard H1), so the connection is remembered and killed later. If several connections in a
// row pass their check and then break, the node is marked down, and the queued calls are appended to results as failed.
func (p *Pipeline) markBroken(err error, now clock.Moment, results []Result) []Result {
	if p.broken {
		return results // every batch in flight fails, but the connection counts once
	}

	p.broken = true
	p.isEndingConn = true
	p.rememberLost(p.conn)
	if p.phase != phaseOpen {
		return results // the node has been marked down already, and keeps that reason
	}

	p.failure = err
	p.breaks = min(p.breaks+1, maxBreaks)
	if p.breaks <= quickBreaks {
		return results
	}

	// Each of those connections has reset the backoff when it opened, so it is derived from their number.
	p.backoff = firstWait << (p.breaks - quickBreaks - 1)
	return p.markDown(err, now, results)
}

// quickBreaks connections in a row may break without a backoff. The backoff stops growing at maxBreaks.
const (
	quickBreaks = 2
	maxBreaks   = quickBreaks + 6
)

// endConnection resets the state of a connection that has no batch in flight. Unless the node is down or idleDials is
// on, the next connection is dialled immediately, and calls wait for it.
func (p *Pipeline) endConnection() {
	p.isEndingConn = false
	p.silent = false
	p.slow = false
	p.paceTestAt = 0
	p.broken = false
	p.adopted = false
	p.reads = reads{}

	if p.isDownForCallers() {
		p.reports.add(Event{GaveUp: true})
	}

	if p.phase != phaseDown {
		p.trust.RecordDisconnect()
		p.phase = phaseCold
		p.mustDial = true
	}

	// Idle dials wait for retryAt, which applies only in phaseDown.
	if p.idleDials.isOn {
		p.phase = phaseDown
		p.mustDial = false
	}
}

// requeue queues calls that must be sent again. They keep their order, ahead of all newer calls, and their node timeout
// restarts.
func (p *Pipeline) requeue(calls []*Call, now clock.Moment) {
	if len(calls) > 0 {
		p.queue = slices.Insert(p.queue, p.requeued, calls...)
		p.requeued += len(calls)
		p.progressAt = now.Mono
	}
}

// isDownForCallers reports whether Submit answers most calls at once, with p.failure.
func (p *Pipeline) isDownForCallers() bool { return p.backoff > 0 }

// serves reports whether the pipeline has a connection that accepts calls.
func (p *Pipeline) serves() bool { return p.phase == phaseOpen && !p.isEndingConn }

// IsSettled reports whether the pipeline is open and idle, with no owed deletes and no connections left to kill.
func (p *Pipeline) IsSettled() bool {
	return p.serves() && len(p.queue)+len(p.out)+len(p.owed.of)+len(p.lost) == 0
}

// Waiting returns the calls that have not been sent yet.
func (p *Pipeline) Waiting() []*Call { return p.queue }

// isConnecting reports whether the pipeline is establishing a connection, is about to, or has a late one, which a
// second connection may replace.
func (p *Pipeline) isConnecting() bool {
	underWay := p.phase == phaseDialing || p.phase == phaseGreeting
	return p.isLate() || underWay || p.isAboutToDial()
}

// extraWait returns how much longer a caller should wait after its node timeout has elapsed. The node timeout applies to
// a single request, so it restarts when the node is connected or confirmed, when a batch that calls were queued behind
// returns, and when a call is resent. A node that is stalled, or whose last failure was a timeout, gets no extra time,
// so a hung node costs only one timeout.
func (p *Pipeline) extraWait(now clock.Moment) time.Duration {
	switch {
	case len(p.queue)+p.callsOut+p.delivering == 0, diag.IsTimeout(p.failure), p.isStalled():
		return 0
	case p.awaitsStep(now):
		return p.Timeout // a step that is late fails the call
	}
	return max(0, p.progressAt+p.Timeout-now.Mono)
}

// awaitsStep reports whether queued calls wait for a connection, a confirmation or a late connection's recovery, and
// not for their own reply.
func (p *Pipeline) awaitsStep(now clock.Moment) bool {
	unconfirmed := p.confirming && p.mustAwaitConfirmation(now)
	aboutToRedial := p.isEndingConn && len(p.out) == 0
	awaitsOthers := unconfirmed || p.awaitsOutranking()
	return p.isConnecting() || awaitsOthers || aboutToRedial
}
