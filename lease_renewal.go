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

// This file renews leases: it decides when to send an extend round, and handles the outcome. The Locker's scheduler
// calls Tick for automatic renewals, and Lease.Extend calls extend. A lease has at most one round in flight, whose
// answers arrive in leaseDriver.Answered. Its period is the time within which one successful round must follow another:
// the TTL, or the max TTL if the keys are long.

// endAt returns the monotonic time at which the scheduler must end the lease: a margin before the end of its validity,
// or at the end of its max hold if that is earlier. ld.mu must be held.
func (ld *leaseDriver) endAt() time.Duration {
	s := &ld.state
	at := s.Validity.End() - s.Margin()
	if ld.maxHold > 0 {
		at = min(at, s.HeldSince.Mono+ld.maxHold)
	}
	return at
}

// dueAt returns the monotonic time at which the scheduler must next visit the lease. ld.mu must be held.
func (ld *leaseDriver) dueAt() time.Duration {
	switch {
	case ld.state.InFlight:
		return min(ld.state.RoundStart.Mono+ld.extendTimeout(), ld.askAgainAt())
	case ld.isKeptAlive():
		return ld.renewAt()
	}
	return ld.endAt()
}

// renewAt returns when the next extend round is due. A failed round is retried at once if a node has come back since
// that round began. ld.mu must be held.
func (ld *leaseDriver) renewAt() time.Duration {
	s := &ld.state
	if back := time.Duration(ld.l.nodeBackAt.Load()); s.FailedExtends > 0 && back > s.RoundStart.Mono {
		return back
	}
	return s.RenewAt()
}

// askAgainAt is like renewAt, for the nodes that have failed the round in flight. ld.mu must be held.
func (ld *leaseDriver) askAgainAt() time.Duration {
	if back := time.Duration(ld.l.nodeBackAt.Load()); back > ld.state.AskedAt {
		return back
	}
	return ld.state.AskAgainAt()
}

// retryFailedRenewals reschedules the leases so that failed renewals are retried at once. It is called when a node has
// come back.
func (l *Locker) retryFailedRenewals() {
	l.nodeBackAt.Store(int64(clock.Quick(l.settings.clock).Mono))
	if anyFailed := l.renewalFailed.Swap(false); !anyFailed {
		return
	}

	for _, e := range l.sched.All() {
		e.Lease.mu.Lock()
		e.Lease.schedule()
		e.Lease.mu.Unlock()
	}
}

// schedule tells the scheduler when the lease is next due. ld.mu must be held, so that an older update cannot overwrite
// a newer one.
func (ld *leaseDriver) schedule() {
	if ld.scheduled && ld.state.Phase == protocol.Held {
		ld.l.sched.Set(&ld.due, ld.dueAt(), ld.endAt())
	}
}

// extendTimeout returns how long a renewal may stay in flight. Rounds that take more than half of the period cannot keep a
// lease, since each is dated by its start. Giving one up sooner would gain nothing: the next would wait behind it, and a
// pipeline replaces a dropped connection by itself.
func (ld *leaseDriver) extendTimeout() time.Duration {
	return max(ld.l.settings.nodeTimeout, ld.state.Period()/2)
}

// overdueAfter returns how long a renewal is in flight before the Renewed hook is warned, while there is time to act.
func (ld *leaseDriver) overdueAfter() time.Duration {
	return max(ld.l.settings.nodeTimeout, ld.state.Period()/6)
}

// Tick implements [schedule.Lease]. It starts a renewal that is due, follows up or fails one that is in flight, or
// deletes the keys of a lease that has expired.
func (ld *leaseDriver) Tick(now clock.Moment) {
	var fx effects
	var extend node.Call
	var again []int

	ld.mu.Lock()
	switch s := &ld.state; {
	case s.Phase != protocol.Held:
		fx.free = ld.takeExpiredKeys(now)

	case s.InFlight && now.Mono-s.RoundStart.Mono >= ld.extendTimeout():
		fx = ld.expireExtend()

	case s.InFlight && now.Mono >= ld.askAgainAt():
		// The round goes on waiting for slow nodes, and asks those again that have failed, since they may be back.
		if now.Mono-s.RoundStart.Mono >= ld.overdueAfter() && ld.reportsRenewals() {
			fx.renewed = ld.renewEvent(ld.unansweredError())
		}
		again = s.AskAgain(now)
		if again != nil {
			ld.l.renewalFailed.Store(true)
			extend = ld.extendCall()
		}

	case !s.InFlight && ld.isKeptAlive() && now.Mono >= ld.renewAt():
		s.BeginExtend(ld.scheduledTTL(), now)
		extend = ld.extendCall()

		// A restarted node counts in its quarantine only while its last vote is valid. If that is about to end, dial
		// the node at once.
		extend.Patient = s.FailedExtends == 0 && s.IsLastChance(now.Instant)
	}
	ld.recordRenewal(now)
	ld.schedule()
	ld.mu.Unlock()

	// Rounds are numbered from 1, so Seq shows whether there is anything to send.
	if extend.Seq > 0 {
		ld.sendExtends(extend, again, now)
	}
	ld.apply(&fx)
}

// recordRenewal tells the nodes by when the round in flight needs their answers, if there is one. They wait less patiently
// for a silent connection as that time comes near. ld.mu must be held.
func (ld *leaseDriver) recordRenewal(now clock.Moment) {
	if s := &ld.state; s.Phase == protocol.Held && s.InFlight {
		ld.l.nodes.Deployment.Demand.RecordRenewal(s.Validity.End()-s.Margin(), now.Mono)
	}
}

// extendCall returns the call of the round in flight. ld.mu must be held.
func (ld *leaseDriver) extendCall() node.Call {
	s := &ld.state
	return node.Call{Op: backend.Extend, Seq: s.Seq, Token: &s.Token, TTL: s.SentTTL, Sink: ld, Renews: ld.renew || s.IsRefresh()}
}

// sendExtends sends c to the given nodes, or to all if only is nil. ld.mu must not be held.
func (ld *leaseDriver) sendExtends(c node.Call, only []int, now clock.Moment) {
	ld.l.lists.RecordVote() // keeps up the periodic check that all clients list the same servers

	calls := ld.l.nodes.CallSet()
	for i, v := range ld.l.nodes.Voters {
		if only != nil && !slices.Contains(only, i) {
			calls.Done(1) // the set returns to its pool only when every call is accounted for
			continue
		}

		// Another process may have unlocked a mutex of package redsync, and an extend must not bring it back. So an
		// absent key is set only where the state machine allows it, and never by a round that has been replaced.
		if ld.opts.byValue != nil {
			ld.mu.Lock()
			c.OnlyMine = true
			if c.Seq == ld.state.Seq {
				c.OnlyMine = !ld.state.MaySetKey(i, clock.Read(ld.l.settings.clock).Instant)
				c.TTL = ld.state.TTLFor(i)
			}
			ld.mu.Unlock()
		}
		v.Submit(calls.Put(i, c), now, false)
	}
}

// handleExtendOutcome acts on the outcome of an extend round. It does nothing while the round is open.
// ld.mu must be held.
func (ld *leaseDriver) handleExtendOutcome(outcome protocol.ExtendOutcome) (fx effects) {
	s := &ld.state
	switch outcome {
	case protocol.ExtendOpen:
		return fx
	case protocol.ExtendLost:
		if s.HasSeenBreak() {
			return ld.end(LostBroken)
		}
		return ld.end(LostTaken)
	}

	var err error
	if outcome == protocol.ExtendFailed {
		ld.l.renewalFailed.Store(true)
		err = ld.extendError()
	}
	s.ExtendErr = err
	ld.wakeExtenders()
	ld.schedule()

	// The round that lengthens a new lease belongs to its acquire, so the hooks hear of it only if it fails.
	completesAcquire := err == nil && s.Seq == ld.lengthenedIn
	if ld.reportsRenewals() && !completesAcquire {
		fx.renewed = ld.renewEvent(err)
	}
	return fx
}

// reportsRenewals reports whether a hook is to hear of extend rounds. ld.mu must be held.
func (ld *leaseDriver) reportsRenewals() bool { return ld.l.hasRenewedHook() && !ld.hiddenFromHooks }

// renewEvent returns the event for the latest extend round. ld.mu must be held.
func (ld *leaseDriver) renewEvent(err error) *RenewEvent {
	s := &ld.state
	return &RenewEvent{Names: s.Names(), Until: s.Validity.Until(), Err: err, Took: clock.Quick(ld.l.settings.clock).Mono - s.RoundStart.Mono}
}

// extendError returns the error for the latest extend round, as it stands. ld.mu must be held.
func (ld *leaseDriver) extendError() *QuorumError {
	s := &ld.state
	granted, held, failed, pending := s.ExtendCounts()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: granted, Held: held, Failed: failed, Pending: pending,
		Nodes: ld.nodeErrors("extend"), late: granted >= s.Round.Need,
	}
}

// lateRefusal returns the error of the latest extend round, if that has failed and its answers by now are those of a quorum.
// A round fails as soon as it cannot succeed, so its own error may blame an outage although a quorum votes.
func (ld *leaseDriver) lateRefusal(gen uint32) error {
	ld.mu.Lock()
	defer ld.mu.Unlock()

	s := &ld.state
	hasFailed := !s.InFlight && s.FailedExtends > 0
	if s.Phase != protocol.Held || s.Generation != gen || !hasFailed {
		return nil
	}

	if refusal := ld.extendError(); refusal.isHeld() {
		return refusal
	}
	return nil
}

// whySilent returns why node i has not answered.
func (ld *leaseDriver) whySilent(i int) error {
	return cmp.Or(ld.l.nodes.Voters[i].ForKey(ld.state.RoutingKey).Failure(), diag.ErrSilent)
}

// expireExtend fails the round in flight, if any. ld.mu must be held.
func (ld *leaseDriver) expireExtend() effects {
	s := &ld.state
	for i := range s.Nodes {
		if s.InFlight && s.Awaits(i) {
			s.Nodes[i].Err = ld.whySilent(i)
		}
	}
	return ld.handleExtendOutcome(s.ExpireExtend())
}

// The reasons why a node that reported no error did not help to renew a lease.
var (
	errUnanswered = errors.New("it had not answered the renewal when the lease expired")
	errTooLate    = errors.New("its answer to the renewal came too late")
)

// whyUnrenewed returns the nodes' errors for a lease that expired because no quorum renewed it. A round in flight has
// only some of its answers, so the errors of the failed round before it are preferred. ld.mu must be held.
func (ld *leaseDriver) whyUnrenewed() (all *multierror.Error) {
	s := &ld.state
	if failed, ok := asQuorum(s.ExtendErr); s.InFlight && ok && failed.Nodes != nil {
		return failed.Nodes
	}

	_, held, failed, pending := s.ExtendCounts()
	granted := len(s.Nodes) - held - failed - pending
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case !n.Counted:
			all = appendNode(all, ld.l.nodes.Names[i], "extend", cmp.Or(n.Err, errUnanswered))
		case granted >= s.Round.Need: // the quorum was complete only after the round had failed
			all = appendNode(all, ld.l.nodes.Names[i], "extend", errTooLate)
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

// wakeExtenders wakes all goroutines that wait for an extend round. ld.mu must be held.
func (ld *leaseDriver) wakeExtenders() {
	if ld.extending != nil {
		ld.extending.err = ld.state.ExtendErr
		close(ld.extending.decided)
		ld.extending = nil
	}
}

// extend implements Lease.Extend. It waits for any round that is in flight, and then runs its own.
func (ld *leaseDriver) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for first := true; ; first = false {
		if err := ld.check(gen); err != nil {
			return err
		}

		sent, round := ld.beginExtend(ttl, gen)
		if round == nil {
			continue // the lease has ended since the check, which now says why
		}

		decided, err := ld.awaitExtend(ctx, round.decided)
		if err != nil {
			return &diag.Ended{Ctx: err, Cause: context.Cause(ctx)}
		}

		// A round that this call did not send gets a second wait, in which a dropped connection is replaced.
		waitsAgain := first && !sent
		if !decided && !waitsAgain {
			if err := ld.leaveExtend(round); err != nil {
				return cmp.Or(ld.check(gen), err)
			}
		}

		// Only the call's own round has asked for its TTL. After any other, the loop sends that round.
		if sent {
			return cmp.Or(ld.check(gen), round.err)
		}
	}
}

// beginExtend sends an extend round, unless one is in flight, and returns the result to wait for. A refresh in flight is
// replaced. If the lease of generation gen has ended, nothing is sent and round is nil.
func (ld *leaseDriver) beginExtend(ttl time.Duration, gen uint32) (sent bool, round *extendResult) {
	return ld.beginRound(ttl, gen, nil)
}

// beginRound is beginExtend. written is nil, except for the round that lengthens a new lease in the background.
func (ld *leaseDriver) beginRound(ttl time.Duration, gen uint32, written chan<- struct{}) (sent bool, round *extendResult) {
	now := clock.Read(ld.l.settings.clock)
	var extend node.Call

	ld.mu.Lock()
	if ld.state.Phase == protocol.Held && ld.state.Generation == gen {
		if ld.extending == nil {
			ld.extending = &extendResult{decided: make(chan struct{})}
		}
		sent = !ld.state.InFlight || ld.state.IsRefresh()
		round = ld.extending
	}

	if sent {
		ld.prepareFor(ttl)
		ld.state.BeginExtend(ttl, now)
		ld.recordRenewal(now)
		extend = ld.extendCall()
		if written != nil {
			extend.Written = written
			ld.lengthenedIn = extend.Seq
			ld.state.LeaveLengthening()
		}
		ld.schedule()
	}
	ld.mu.Unlock()

	if sent {
		extend.Patient = ld.shouldRedial()
		ld.sendExtends(extend, nil, now)
	}
	return sent, round
}

// awaitExtend is awaitNodes for an extend round. A caller does not wait for nodes that are down, although the round may.
func (ld *leaseDriver) awaitExtend(ctx context.Context, done <-chan struct{}) (decided bool, err error) {
	up := 0
	for _, v := range ld.l.nodes.Voters {
		if !v.ForKey(ld.state.RoutingKey).IsDown() {
			up++
		}
	}

	if up < ld.l.nodes.Majority && !ld.shouldRedial() {
		return false, nil
	}
	return ld.awaitNodes(ctx, done)
}

// leaveExtend ends a caller's wait for a round. For a lease that renews itself the round goes on, and leaveExtend
// returns the caller's error. Otherwise it fails the round if that is still open, and round.err has the result.
func (ld *leaseDriver) leaveExtend(round *extendResult) error {
	var fx effects
	defer ld.apply(&fx) // deferred first, so that it runs after the unlock

	ld.mu.Lock()
	defer ld.mu.Unlock()
	switch {
	case ld.extending != round:
		return nil // the round was decided just as the wait ended
	case !ld.renew:
		fx = ld.expireExtend()
		return nil
	}
	return ld.unansweredError()
}

// unansweredError returns the error that the round in flight would have if it failed now. ld.mu must be held.
func (ld *leaseDriver) unansweredError() *QuorumError {
	err := ld.extendError()
	err.Failed += err.Pending
	err.Pending = 0

	for i, name := range ld.l.nodes.Names {
		if ld.state.Awaits(i) {
			err.Nodes = appendNode(err.Nodes, name, "extend", ld.whySilent(i))
		}
	}
	return err
}
