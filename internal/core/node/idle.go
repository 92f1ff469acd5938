package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file lets a quarantine pass while the Locker is idle. A quarantine begins when a client finds that the server has
// restarted. If only callers' calls found that out, the first caller after each restart would wait for all of it.
//
// So the Voter watches an idle connection, without sending anything. If the server hangs up, the pipeline dials now and
// then, for at most VigilFor. These are the idle dials. The connection check then finds one of three things:
//
//   - A stale seal of this deployment. The pipeline writes a new one, as it would for a caller.
//   - No seal. The server is left alone until the next call (trust.Membership.RecordIdle).
//   - The same process as before, as after the server's idle timeout. The pipeline hangs up too, and stops dialling.
//
// A node that went down in use also gets the idle dials, once nothing needs it (restIfUnneeded). Those never stop, since
// its failure was reported, and so its return must be.

// VigilFor is for how long an idle Locker tries to reach a server that has hung up.
const VigilFor = 10 * time.Minute

// The pause before each idle dial doubles from firstIdlePause to maxIdlePause, and is shortened by up to half at
// random. All clients of a server lose their connections at once, and they need not all be the first to return.
const (
	firstIdlePause = time.Second
	maxIdlePause   = 8 * time.Second
)

// watchEvery is how often the Voter tests whether its connection is idle, as long as it is not watching it. A watch
// costs the next batch a goroutine switch, which is too much for every batch. The figure is odd so that the test does
// not fall on the pipeline's own timer.
const watchEvery = 997 * time.Millisecond

// idleDials is the state of a pipeline that dials although nothing needs its node. It is cleared when a connection is
// needed (endIdleDials), or is to stay (judgeIdleDial).
type idleDials struct {
	isOn  bool
	pause time.Duration // before the next dial, without jitter

	// These are set only after a hang-up.
	followsHangUp bool
	stopped       bool          // nothing is dialled any more: the process was the same, or VigilFor is over
	runID         string        // of the process that has hung up
	until         time.Duration // monotonic: when VigilFor is over
}

// HandleHangUp records that the server has closed the connection while that was idle. It does nothing unless idle dials
// could begin a quarantine sooner; the next batch then finds the connection broken.
func (p *Pipeline) HandleHangUp(now clock.Moment) {
	// In cache mode the purges keep the connection busy, and notice a restart by themselves.
	if !p.serves() || !p.Deployment.beginsQuarantines() || p.purgesLedger(now) {
		return
	}

	p.isEndingConn = true
	if len(p.queue)+len(p.out) > 0 {
		return // a call has come meanwhile, so the pipeline reconnects at once
	}

	p.Deployment.RecordIdle()
	hasWorkLeft := p.trust.Status(now).NeedsSeal || p.owed.retries || p.refusal.isOn
	if !hasWorkLeft { // otherwise the pipeline dials as after a break
		p.idleDials = idleDials{isOn: true, pause: firstIdlePause, followsHangUp: true, runID: p.conn.RunID, until: now.Mono + VigilFor}
		p.planIdleDial(now)
	}
}

// restIfUnneeded begins the idle dials of a node that has failed again, if nothing needs it. It ends them if something does,
// such as a call to another bucket.
func (p *Pipeline) restIfUnneeded(now clock.Moment) {
	switch isReported := p.failure != nil && !p.reports.up; {
	case p.idleDials.followsHangUp:
	case !isReported || !p.isUnneeded(now):
		p.idleDials = idleDials{}
	case !p.idleDials.isOn:
		p.idleDials = idleDials{isOn: true, pause: firstIdlePause}
	}
}

// jitterIdlePause returns pause less up to half.
func (d *Deployment) jitterIdlePause(pause time.Duration) time.Duration {
	return d.Jitter.ShortenBy(pause, pause/2)
}

// beginsQuarantines reports whether the Locker has asked for a lock, in a mode that has quarantines.
func (d *Deployment) beginsQuarantines() bool { return d.IsSealingEnabled() && d.HasQuarantine() }

// planIdleDial sets the time of the next idle dial, or stops them if VigilFor is over by then.
func (p *Pipeline) planIdleDial(now clock.Moment) {
	v := &p.idleDials
	p.retryAt = now.Mono + p.Deployment.jitterIdlePause(v.pause)
	v.pause = min(2*v.pause, maxIdlePause)
	v.stopped = v.followsHangUp && p.retryAt > v.until
}

// judgeIdleDial decides whether the connection of an idle dial stays, once its connection check has returned.
func (p *Pipeline) judgeIdleDial(now clock.Moment) {
	if !p.idleDials.isOn || p.adopted || !p.serves() {
		return
	}

	// A server that has hung up without a restart closes idle connections, and would close this one too.
	isSameProcess := p.idleDials.followsHangUp && p.conn.RunID == p.idleDials.runID
	if isSameProcess && !p.trust.Status(now).NeedsSeal {
		p.idleDials.stopped = true
		p.isEndingConn = true
		return
	}

	p.idleDials = idleDials{}
}

// endRest makes the pipeline connect, and test a slow connection, as usual, because c has come.
func (p *Pipeline) endRest(c *Call) {
	p.paceTestAt = 0

	// A node that has hung would most likely cost the next calls a timeout, so it stays down unless a quorum needs it.
	hasHung := p.idleDials.isOn && !p.idleDials.followsHangUp && diag.IsTimeout(p.failure)
	if hasHung && !c.Patient && !p.Deployment.isShortOfVotes.Load() {
		p.idleDials = idleDials{}
		p.mustDial = p.phase == phaseDown
	}
	p.endIdleDials()
}

// endIdleDials makes the pipeline connect as usual. The failure of the last idle dial may be long past, so it is
// forgotten, and a call waits for a new dial.
func (p *Pipeline) endIdleDials() {
	if !p.idleDials.isOn {
		return
	}

	p.idleDials = idleDials{}
	if p.phase != phaseOpen {
		p.backoff = 0
		p.failure = nil
	}
	if p.phase == phaseDown {
		p.phase = phaseCold
	}
	p.mustDial = p.phase == phaseCold
}

// showsUse reports whether c comes from the program. The comparison of the node lists, which may follow the last lease
// by some seconds, does not. Nor do the count of the Lockers and the pipeline's write test.
func (c *Call) showsUse() bool {
	isCount := c.Op == backend.Eval && c.Own.Eval.Script == backend.LockersScript
	return c.Op != backend.Lists && !isCount && !c.isWriteTest
}

// recordCall tells the Locker's Demand of c and ends its idleness, if c comes from the program.
func (p *Pipeline) recordCall(c *Call, now clock.Moment) {
	if !c.showsUse() {
		return
	}

	d := p.Deployment
	d.Demand.RecordCall(now.Mono)
	p.inquiry.hasCallers = true
	d.endIdleness(c)
}

// endIdleness ends the Locker's idleness if one of the calls shows that it is in use.
func (d *Deployment) endIdleness(calls ...*Call) {
	if slices.ContainsFunc(calls, (*Call).showsUse) {
		d.RecordUse()
	}
}

// noteLostConn records that the Locker is idle if only its own calls have found that a connection is lost.
func (d *Deployment) noteLostConn(calls []*Call) {
	if len(calls) > 0 && !slices.ContainsFunc(calls, (*Call).showsUse) {
		d.RecordIdle()
	}
}

// noteUse keeps the Locker's idleness up to date when b has returned with err. A comparison of the lists may meet a hang-up
// before the watch does. And another node may have hung up since the calls of this one were submitted.
func (p *Pipeline) noteUse(b *Batch, err error) {
	d := p.Deployment
	if err != nil {
		d.noteLostConn(b.out)
	}
	d.endIdleness(b.out...)
	d.endIdleness(p.queue...)
}

// HandleHangUp is [Pipeline.HandleHangUp], for a shared connection, which is watched as a whole.
func (v *Voter) HandleHangUp() { v.change(v.handleHangUp) }

func (v *Voter) handleHangUp(p *Pipeline) { p.HandleHangUp(clock.Quick(v.clock)) }

// hangUpWatch is the driver goroutine's watch over an idle connection. While there is a connection, either the timer runs
// or ended is set, unless the server has hung up and the pipeline has ignored that.
type hangUpWatch struct {
	conn  backend.Conn // the connection that the other fields are about
	timer clock.Alarm  // fires when it is time to test again whether conn is idle
	ended <-chan struct{}
	sent  uint64 // Voter.sent when the watch began
}

// watchNewConn plans a watch over the connection, if that is new. Only a quarantine is worth one.
func (v *Voter) watchNewConn(w *hangUpWatch) {
	v.mu.Lock()
	defer v.mu.Unlock()

	conn, _ := v.conn.(backend.WatchedConn)
	if conn == nil || conn == w.conn || !v.pipeline.Deployment.HasQuarantine() {
		return
	}

	w.conn = conn
	w.ended = nil
	w.timer.Reset(watchEvery)
}

// beginWatch watches the connection if it is idle, and otherwise tries again later.
func (v *Voter) beginWatch(w *hangUpWatch) {
	v.mu.Lock()
	defer v.mu.Unlock()

	switch p := v.pipeline; {
	case v.conn != w.conn: // the connection has ended; watchNewConn takes care of the next
	case !p.serves() || len(p.out) > 0:
		w.timer.Reset(watchEvery)
	default:
		w.ended = w.conn.(backend.WatchedConn).Watch()
		w.sent = v.sent
	}
}

// endWatch tells the pipeline that the server has hung up. If a batch was sent meanwhile, its reply may have ended the
// watch, and the next watch decides.
func (v *Voter) endWatch(w *hangUpWatch) {
	w.ended = nil
	v.change(func(p *Pipeline) {
		switch {
		case v.conn != w.conn: // the client has ended the connection itself
		case v.sent != w.sent:
			w.timer.Reset(watchEvery)
		default:
			v.handleHangUp(p)
		}
	})
}
