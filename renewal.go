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

// This file renews leases: it decides when to send an extend round, and handles the outcome.

// endAt returns the monotonic time at which the scheduler must end the lease: a margin before the end of its validity,
// or at the end of its max hold if that is earlier. o.mu must be held.
func (o *owner) endAt() time.Duration {
	s := &o.state
	at := s.Validity.End() - s.Margin()
	if o.maxHold > 0 {
		at = min(at, s.HeldSince.Mono+o.maxHold)
	}
	return at
}

// dueAt returns the monotonic time at which the scheduler must next visit the lease. o.mu must be held.
func (o *owner) dueAt() time.Duration {
	switch {
	case o.state.InFlight:
		return o.state.RoundStart.Mono + o.extendTimeout()
	case o.renew:
		return o.renewAt()
	}
	return o.endAt()
}

// renewAt returns when the next extend round is due. A failed round is retried at once if a node has come back since
// that round began. o.mu must be held.
func (o *owner) renewAt() time.Duration {
	s := &o.state
	if back := time.Duration(o.l.nodeBackAt.Load()); s.FailedExtends > 0 && back > s.RoundStart.Mono {
		return back
	}
	return s.RenewAt()
}

// retryFailedRenewals reschedules the leases so that failed renewals are retried at once. It is called when a node has
// come back.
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

// schedule tells the scheduler when the lease is next due. o.mu must be held, so that an older update cannot overwrite
// a newer one.
func (o *owner) schedule() {
	if o.scheduled && o.state.Phase == protocol.Held {
		o.l.sched.Set(&o.due, o.dueAt(), o.endAt())
	}
}

// extendTimeout returns how long a renewal may stay in flight. It can exceed the node timeout, because the pipeline of
// a hung node fails the call by itself, one node timeout after sending the batch. A renewal that takes longer is queued
// behind many others. Resending it would only lengthen the queue, and on a busy machine that can lose all the leases
// that are due together.
func (o *owner) extendTimeout() time.Duration { return max(o.l.settings.nodeTimeout, o.state.TTL/6) }

// Tick implements [schedule.Lease]. It starts a renewal that is due, fails one that has timed out, or deletes the keys
// of a lease that has expired.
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

// sendExtends sends the calls of an extend round that has begun. If redial is set, a node that is down is dialled at
// once, without waiting for its backoff. o.mu must not be held.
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

// handleExtendOutcome acts on the outcome of an extend round. It does nothing while the round is open.
// o.mu must be held.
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

// The reasons why a node that reported no error did not help to renew a lease.
var (
	errUnanswered = errors.New("it had not answered the renewal when the lease expired")
	errTooLate    = errors.New("its answer to the renewal came too late")
)

// whyUnrenewed returns the nodes' errors for a lease that expired because no quorum renewed it. A round in flight has
// only some of its answers, so the errors of the failed round before it are preferred. o.mu must be held.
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
		case granted >= s.Round.Need: // the quorum was complete only after the round had failed
			all = appendNode(all, o.l.nodes.Names[i], "extend", errTooLate)
		}
	}
	return all
}

// wakeExtenders wakes all goroutines that wait for an extend round. o.mu must be held.
func (o *owner) wakeExtenders() {
	if o.extendDone != nil {
		close(o.extendDone)
		o.extendDone = nil
	}
}

// extend implements Lease.Extend. It waits for any round that is in flight, and then runs its own.
func (o *owner) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for {
		if err := o.check(gen); err != nil {
			return err
		}
		sent, done := o.beginExtend(ttl, gen)
		if done == nil {
			continue // the lease has ended since the check, which now says why
		}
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

// beginExtend sends an extend round, unless one is in flight. done is closed when that round is decided. If the lease of
// generation gen has ended, nothing is sent and done is nil.
func (o *owner) beginExtend(ttl time.Duration, gen uint32) (sent bool, done <-chan struct{}) {
	now := clock.Read(o.l.settings.clock)
	var round uint32
	o.mu.Lock()
	if o.state.Phase == protocol.Held && o.state.Generation == gen {
		if o.extendDone == nil {
			o.extendDone = make(chan struct{})
		}
		sent, done = !o.state.InFlight, o.extendDone
	}
	if sent {
		round = o.state.BeginExtend(ttl, now)
		o.schedule()
	}
	o.mu.Unlock()
	if sent {
		o.sendExtends(round, ttl, now, false)
	}
	return sent, done
}

// awaitExtend waits until an extend round is decided, and fails the round if the nodes time out. It returns an error
// only if ctx ends first.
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
