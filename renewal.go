package redlock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file keeps a lease alive: when an extend round is sent, and what follows from its outcome.

// endAt is when the scheduler has to end the lease: its Context, or the hold that its
// holder may have.
func (o *owner) endAt() time.Duration {
	s := &o.state
	at := s.Validity.End() - s.Margin()
	if o.maxHold > 0 {
		at = min(at, s.HeldSince.Mono+o.maxHold)
	}
	return at
}

// dueAt is when the scheduler has to look at the lease next.
func (o *owner) dueAt() time.Duration {
	switch {
	case o.state.InFlight:
		return o.state.RoundStart.Mono + o.extendTimeout()
	case o.renew:
		return o.renewAt()
	}
	return o.endAt()
}

// renewAt returns when the next extend round is due. After a failed one that is at once, if a node has come back since
// it began.
func (o *owner) renewAt() time.Duration {
	s := &o.state
	if back := time.Duration(o.l.nodeBackAt.Load()); s.FailedExtends > 0 && back > s.RoundStart.Mono {
		return back
	}
	return s.RenewAt()
}

// retryFailedRenewals makes every lease due whose last renewal has failed. It is called when a node has come back.
func (l *Locker) retryFailedRenewals() {
	l.nodeBackAt.Store(int64(clock.Quick(l.settings.clock).Mono))
	if !l.renewalFailed.Swap(false) {
		return
	}
	for _, e := range l.sched.All() {
		e.Lease.mu.Lock()
		e.Lease.schedule()
		e.Lease.mu.Unlock()
	}
}

// schedule tells the scheduler when the lease is due. The mutex is held, so that whoever
// changed the lease last has the last word.
func (o *owner) schedule() {
	if o.scheduled && o.state.Phase == protocol.Held {
		o.l.sched.Set(&o.due, o.dueAt(), o.endAt())
	}
}

// extendTimeout is how long a renewal may be out. For a node that hangs its pipeline answers,
// a node timeout after the batch went out. What takes longer stands in line behind the
// renewals of many others, and to send it again would lengthen the line: ten thousand
// leases that were due together were all lost that way on a busy machine.
func (o *owner) extendTimeout() time.Duration { return max(o.l.settings.nodeTimeout, o.state.TTL/6) }

// Tick is the scheduler's look at a lease that does not end now: it is renewed, or what
// it left is freed.
func (o *owner) Tick(now clock.Moment) {
	var fx effects
	var round uint32
	var redial bool
	o.mu.Lock()
	switch s := &o.state; {
	case s.Phase != protocol.Held:
		fx.free = o.takeExpiredKeys(now)
	case s.InFlight && now.Mono-s.RoundStart.Mono >= o.extendTimeout():
		fx = o.handleExtendOutcome(s.ExpireExtend())
	case !s.InFlight && o.renew && now.Mono >= o.renewAt():
		round, redial = s.BeginExtend(s.TTL, now), s.FailedExtends == 0 && s.IsLastChance(now.Instant)
	}
	o.schedule()
	o.mu.Unlock()
	if round > 0 {
		o.sendExtends(round, o.state.TTL, now, redial)
	}
	o.apply(&fx)
}

// sendExtends sends an extend round that has begun. With redial, nodes that are down are dialled at once, and not
// after their pause. The mutex is not held.
func (o *owner) sendExtends(round uint32, ttl time.Duration, now clock.Moment, redial bool) {
	o.l.lists.RecordVote()
	calls := o.l.nodes.CallSet()
	for i, v := range o.l.nodes.Voters {
		c := node.Call{Op: backend.Extend, Seq: round, Token: &o.state.Token, TTL: ttl, Sink: o, Patient: redial}
		if o.state.OnlyMine {
			o.mu.Lock()
			c.Refills = o.state.MayRefill(i)
			o.mu.Unlock()
		}
		v.Submit(calls.Put(i, c), now, false)
	}
}

// extendDecided deals with an extend round that may be decided. The mutex is held.
func (o *owner) handleExtendOutcome(outcome protocol.ExtendOutcome) (fx effects) {
	s := &o.state
	switch outcome {
	case protocol.ExtendOpen:
		return fx
	case protocol.ExtendLost:
		if s.HasSeenBreak() {
			return o.end(LostBroken)
		}
		return o.end(LostTaken)
	}
	var err error
	if outcome == protocol.ExtendFailed {
		o.l.renewalFailed.Store(true)
		g, hd, f, p := s.ExtendCounts()
		err = &QuorumError{
			Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: g, Held: hd, Failed: f, Pending: p,
			Nodes: o.nodeErrors("extend"), late: g >= s.Round.Need,
		}
	}
	s.ExtendErr = err
	o.wakeExtenders()
	o.schedule()
	if o.l.hasRenewedHook() {
		fx.renewed = &RenewEvent{
			Names: s.Names(), Until: s.Validity.Until(), Err: err,
			Took: clock.Quick(o.l.settings.clock).Mono - s.RoundStart.Mono,
		}
	}
	return fx
}

// Why a node did not keep a lease alive, if it has reported no error.
var (
	errUnanswered = errors.New("it had not answered the renewal when the lease expired")
	errTooLate    = errors.New("its answer to the renewal came too late")
)

// whyUnrenewed returns what the nodes answered to a lease that has run out for want of a quorum. A round that is still
// out shows only some answers, so the one that failed before it is preferred. The mutex is held.
func (o *owner) whyUnrenewed() (all *multierror.Error) {
	s := &o.state
	if failed, ok := asQuorum(s.ExtendErr); s.InFlight && ok && failed.Nodes != nil {
		return failed.Nodes
	}
	_, held, failed, pending := s.ExtendCounts()
	granted := len(s.Nodes) - held - failed - pending
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case !n.Counted:
			all = appendNode(all, o.l.nodes.Names[i], "extend", cmp.Or(n.Err, errUnanswered))
		case granted >= s.Round.Need: // the round had failed by then
			all = appendNode(all, o.l.nodes.Names[i], "extend", errTooLate)
		}
	}
	return all
}

// wakeExtenders wakes everybody who waits for an extend round.
func (o *owner) wakeExtenders() {
	if o.extendDone != nil {
		close(o.extendDone)
		o.extendDone = nil
	}
}

// extend is Lease.Extend: a round of its own, after the one that may be out.
func (o *owner) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for {
		if err := o.check(gen); err != nil {
			return err
		}
		sent, done := o.beginExtend(ttl, gen)
		if err := o.awaitExtend(ctx, done); err != nil {
			return err
		}
		if sent {
			if err := o.check(gen); err != nil {
				return err
			}
			o.mu.Lock()
			defer o.mu.Unlock()
			return o.state.ExtendErr
		}
	}
}

// beginExtend sends a round, unless one is out. ended is closed when that is decided.
func (o *owner) beginExtend(ttl time.Duration, gen uint32) (sent bool, done <-chan struct{}) {
	now := clock.Read(o.l.settings.clock)
	var round uint32
	o.mu.Lock()
	if o.extendDone == nil {
		o.extendDone = make(chan struct{})
	}
	done = o.extendDone
	if sent = !o.state.InFlight && o.state.Phase == protocol.Held && o.state.Generation == gen; sent {
		round = o.state.BeginExtend(ttl, now)
		o.schedule()
	}
	o.mu.Unlock()
	if sent {
		o.sendExtends(round, ttl, now, false)
	}
	return sent, done
}

// awaitExtend waits for an extend round to be decided, and fails it when the nodes have had their time.
func (o *owner) awaitExtend(ctx context.Context, done <-chan struct{}) error {
	decided, err := o.awaitNodes(ctx, done)
	if err != nil {
		return &diag.Ended{Ctx: err, Cause: context.Cause(ctx)}
	}
	if !decided {
		o.mu.Lock()
		fx := o.handleExtendOutcome(o.state.ExpireExtend())
		o.mu.Unlock()
		o.apply(&fx)
	}
	return nil
}
