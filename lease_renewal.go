package redlock

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file renews leases: it sends an extend round, and handles the outcome. The Locker's scheduler calls Tick for
// automatic renewals (lease_pacing.go), and Lease.Extend leads to beginRound. A lease has at most one round in flight,
// whose answers arrive in leaseDriver.Answered.

// schedule tells the scheduler when the lease is next due. ld.mu must be held, so that an older update cannot overwrite
// a newer one.
func (ld *leaseDriver) schedule() {
	if ld.scheduled && ld.state.Phase == protocol.Held {
		ld.l.sched.Set(&ld.due, ld.dueAt(), ld.endAt())
	}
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
	} else {
		ld.l.nodes.Deployment.Demand.RecordRenewed(ld.neededBy)
	}
	s.ExtendErr = err
	ld.wakeExtenders()
	ld.schedule()

	// The round that lengthens a new lease belongs to its acquire, so the hooks hear of it only if it fails.
	completesAcquire := err == nil && s.Seq == ld.lengthenedIn
	repeatsFirstPart := err == nil && ld.isLaterPart()
	if ld.reportsRenewals() && !completesAcquire && !repeatsFirstPart {
		fx.renewed = ld.renewEvent(err)
	}
	return fx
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

// beginRound is beginExtend (lease_extend.go). written is nil, except for the round that lengthens a new lease in the
// background.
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
