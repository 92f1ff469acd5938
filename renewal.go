package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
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
		return min(o.state.RoundStart.Mono+o.extendTimeout(), o.askAgainAt())
	case o.isKeptAlive():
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

// askAgainAt is like renewAt, for the nodes that have failed the round in flight. o.mu must be held.
func (o *owner) askAgainAt() time.Duration {
	if back := time.Duration(o.l.nodeBackAt.Load()); back > o.state.AskedAt {
		return back
	}
	return o.state.AskAgainAt()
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

// extendTimeout returns how long a renewal may stay in flight. Rounds that take more than half of the period cannot keep a
// lease, since each is dated by its start. Giving one up sooner would gain nothing: the next would wait behind it, and a
// pipeline replaces a dropped connection by itself.
func (o *owner) extendTimeout() time.Duration {
	return max(o.l.settings.nodeTimeout, o.state.Period()/2)
}

// overdueAfter returns how long a renewal is in flight before the Renewed hook is warned, while there is time to act.
func (o *owner) overdueAfter() time.Duration {
	return max(o.l.settings.nodeTimeout, o.state.Period()/6)
}

// Tick implements [schedule.Lease]. It starts a renewal that is due, follows up or fails one that is in flight, or
// deletes the keys of a lease that has expired.
func (o *owner) Tick(now clock.Moment) {
	var fx effects
	var extend node.Call
	var again []int
	o.mu.Lock()
	switch s := &o.state; {
	case s.Phase != protocol.Held:
		fx.free = o.takeExpiredKeys(now)
	case s.InFlight && now.Mono-s.RoundStart.Mono >= o.extendTimeout():
		fx = o.expireExtend()
	case s.InFlight && now.Mono >= o.askAgainAt():
		if now.Mono-s.RoundStart.Mono >= o.overdueAfter() && o.reportsRenewals() {
			fx.renewed = o.renewEvent(o.unansweredError())
		}
		if again = s.AskAgain(now); again != nil {
			o.l.renewalFailed.Store(true)
			extend = o.extendCall()
		}
	case !s.InFlight && o.isKeptAlive() && now.Mono >= o.renewAt():
		s.BeginExtend(o.scheduledTTL(), now)
		extend = o.extendCall()
		extend.Patient = s.FailedExtends == 0 && s.IsLastChance(now.Instant) // dial a node that is down at once
	}
	o.schedule()
	o.mu.Unlock()
	if extend.Seq > 0 {
		o.sendExtends(extend, again, now)
	}
	o.apply(&fx)
}

// extendCall returns the call of the round in flight. o.mu must be held.
func (o *owner) extendCall() node.Call {
	s := &o.state
	return node.Call{Op: backend.Extend, Seq: s.Seq, Token: &s.Token, TTL: s.SentTTL, Sink: o, Renews: o.renew || s.IsRefresh()}
}

// sendExtends sends c to the given nodes, or to all if only is nil. o.mu must not be held.
func (o *owner) sendExtends(c node.Call, only []int, now clock.Moment) {
	o.l.lists.RecordVote()
	calls := o.l.nodes.CallSet()
	for i, v := range o.l.nodes.Voters {
		if only != nil && !slices.Contains(only, i) {
			calls.Done(1)
			continue
		}
		if o.opts.byValue != nil {
			o.mu.Lock()
			c.OnlyMine = true
			if c.Seq == o.state.Seq {
				c.OnlyMine, c.TTL = !o.state.MaySetKey(i, clock.Read(o.l.settings.clock).Instant), o.state.TTLFor(i)
			}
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
		err = o.extendError()
	}
	s.ExtendErr = err
	o.wakeExtenders()
	o.schedule()
	completesAcquire := err == nil && s.Seq == o.lengthenedIn
	if o.reportsRenewals() && !completesAcquire {
		fx.renewed = o.renewEvent(err)
	}
	return fx
}

// reportsRenewals reports whether a hook is to hear of extend rounds. o.mu must be held.
func (o *owner) reportsRenewals() bool { return o.l.hasRenewedHook() && !o.hiddenFromHooks }

// renewEvent returns the event for the latest extend round. o.mu must be held.
func (o *owner) renewEvent(err error) *RenewEvent {
	s := &o.state
	return &RenewEvent{Names: s.Names(), Until: s.Validity.Until(), Err: err, Took: clock.Quick(o.l.settings.clock).Mono - s.RoundStart.Mono}
}

// extendError returns the error for the latest extend round, as it stands. o.mu must be held.
func (o *owner) extendError() *QuorumError {
	s := &o.state
	g, hd, f, p := s.ExtendCounts()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: g, Held: hd, Failed: f, Pending: p,
		Nodes: o.nodeErrors("extend"), late: g >= s.Round.Need,
	}
}

// whySilent returns why node i has not answered.
func (o *owner) whySilent(i int) error {
	return cmp.Or(o.l.nodes.Voters[i].ForKey(o.state.RoutingKey).Failure(), diag.ErrSilent)
}

// expireExtend fails the round in flight, if any. o.mu must be held.
func (o *owner) expireExtend() effects {
	s := &o.state
	for i := range s.Nodes {
		if s.InFlight && s.Awaits(i) {
			s.Nodes[i].Err = o.whySilent(i)
		}
	}
	return o.handleExtendOutcome(s.ExpireExtend())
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

// extendResult is what the callers of Extend wait for. It keeps the error of its own round, because the scheduler may run
// another, for a shorter TTL, before a caller wakes.
type extendResult struct {
	decided chan struct{}
	err     error // set before decided is closed
}

// wakeExtenders wakes all goroutines that wait for an extend round. o.mu must be held.
func (o *owner) wakeExtenders() {
	if o.extending != nil {
		o.extending.err = o.state.ExtendErr
		close(o.extending.decided)
		o.extending = nil
	}
}

// extend implements Lease.Extend. It waits for any round that is in flight, and then runs its own.
func (o *owner) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for first := true; ; first = false {
		if err := o.check(gen); err != nil {
			return err
		}
		sent, round := o.beginExtend(ttl, gen)
		if round == nil {
			continue // the lease has ended since the check, which now says why
		}
		decided, err := o.awaitExtend(ctx, round.decided)
		if err != nil {
			return &diag.Ended{Ctx: err, Cause: context.Cause(ctx)}
		}
		waitsAgain := first && !sent // another's round gets a second wait, in which a dropped connection is replaced
		if !decided && !waitsAgain {
			if err := o.leaveExtend(round); err != nil {
				return cmp.Or(o.check(gen), err)
			}
		}
		if sent {
			return cmp.Or(o.check(gen), round.err)
		}
	}
}

// beginExtend sends an extend round, unless one is in flight, and returns the result to wait for. A refresh in flight is
// replaced. If the lease of generation gen has ended, nothing is sent and round is nil.
func (o *owner) beginExtend(ttl time.Duration, gen uint32) (sent bool, round *extendResult) {
	return o.beginRound(ttl, gen, nil)
}

// beginRound is beginExtend. written is nil, except for the round that lengthens a new lease in the background.
func (o *owner) beginRound(ttl time.Duration, gen uint32, written chan<- struct{}) (sent bool, round *extendResult) {
	now := clock.Read(o.l.settings.clock)
	var extend node.Call
	o.mu.Lock()
	if o.state.Phase == protocol.Held && o.state.Generation == gen {
		if o.extending == nil {
			o.extending = &extendResult{decided: make(chan struct{})}
		}
		sent, round = !o.state.InFlight || o.state.IsRefresh(), o.extending
	}
	if sent {
		o.prepareFor(ttl)
		o.state.BeginExtend(ttl, now)
		extend = o.extendCall()
		if written != nil {
			extend.Written, o.lengthenedIn = written, extend.Seq
			o.state.LeaveLengthening()
		}
		o.schedule()
	}
	o.mu.Unlock()
	if sent {
		extend.Patient = o.shouldRedial()
		o.sendExtends(extend, nil, now)
	}
	return sent, round
}

// awaitExtend is awaitNodes for an extend round. A caller does not wait for nodes that are down, although the round may.
func (o *owner) awaitExtend(ctx context.Context, done <-chan struct{}) (decided bool, err error) {
	up := 0
	for _, v := range o.l.nodes.Voters {
		if !v.ForKey(o.state.RoutingKey).IsDown() {
			up++
		}
	}
	if up < o.l.nodes.Majority && !o.shouldRedial() {
		return false, nil
	}
	return o.awaitNodes(ctx, done)
}

// leaveExtend ends a caller's wait for a round. For a lease that renews itself the round goes on, and
// leaveExtend returns the caller's error. Otherwise the round is decided afterwards.
func (o *owner) leaveExtend(round *extendResult) error {
	var fx effects
	defer o.apply(&fx)
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.extending != round:
		return nil
	case !o.renew:
		fx = o.expireExtend()
		return nil
	}
	return o.unansweredError()
}

// unansweredError returns the error that the round in flight would have if it failed now. o.mu must be held.
func (o *owner) unansweredError() *QuorumError {
	err := o.extendError()
	err.Failed, err.Pending = err.Failed+err.Pending, 0
	for i, name := range o.l.nodes.Names {
		if o.state.Awaits(i) {
			err.Nodes = appendNode(err.Nodes, name, "extend", o.whySilent(i))
		}
	}
	return err
}
