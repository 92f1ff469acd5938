package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// This file drives long leases, whose TTL exceeds the max TTL. An attempt asks only for the max TTL, so that one that
// fails leaves no long key. The winner lengthens its keys, and the scheduler refreshes them. The rules are in long.go
// of package protocol.

// isLong reports whether keys with the given TTL may outlast a quarantine.
func (s *settings) isLong(ttl time.Duration) bool { return ttl > s.maxTTL }

// prepareFor makes the lease long if it is about to ask for a long ttl. o.mu must be held, unless o is new.
func (o *owner) prepareFor(ttl time.Duration) {
	if !o.l.settings.isLong(ttl) {
		return
	}
	if o.state.Long == nil {
		o.state.Long = &protocol.Long{MaxTTL: o.l.settings.maxTTL, TrustsExpiry: o.opts.byValue != nil}
	}
	o.outgrown = o.outgrown || ttl > o.opts.ttl
}

// lengthen gives the keys of a long lease their whole TTL, before the caller of generation gen gets the lease. It waits for
// the answers only if the caller relies on that TTL. Its errors are those of an attempt.
func (o *owner) lengthen(ctx context.Context, gen uint32) error {
	if !o.l.settings.isLong(o.opts.ttl) { //mutant:NeverLengthened true
		return nil
	}
	o.mu.Lock()
	done := o.state.IsLengthened()
	reliesOnTTL := !o.renew || o.state.MinHold > 0 || o.state.Redeems != nil //mutant:UnconfirmedTTL false
	o.mu.Unlock()
	if done {
		return nil
	}
	if !reliesOnTTL {
		o.sendLengthening(ctx, gen)
		return nil
	}
	err := o.extend(ctx, o.opts.ttl, gen)
	if errors.Is(err, ErrLost) {
		return o.l.lateError(o.state.Name, "extend")
	}
	if err == nil && o.opts.byValue != nil {
		o.awaitAllNodes(ctx)
	}
	return err
}

// sendLengthening begins the first renewal, and waits for as many writes of it as a quorum has nodes, so that it does not
// die with a process that exits at once. The lease is valid without the answers, and the scheduler repeats a round that fails.
func (o *owner) sendLengthening(ctx context.Context, gen uint32) {
	l := o.l
	written := make(chan struct{}, len(l.nodes.Voters))
	sent, round := o.beginRound(o.opts.ttl, gen, written)
	if !sent { // the lease has ended, or was handed over with a renewal in flight
		return
	}
	timeout := l.getTimer(l.settings.nodeTimeout)
	defer l.putTimer(timeout)
	for range l.nodes.Majority {
		select {
		case <-written:
			continue
		case <-round.decided:
		case <-timeout.C:
		case <-ctx.Done():
		}
		return
	}
}

// isKeptAlive reports whether the scheduler renews or refreshes the lease. o.mu must be held.
func (o *owner) isKeptAlive() bool {
	refreshes := o.state.NeedsRefresh() && !o.abandoned //mutant:NoRefresh false
	return o.renew || refreshes
}

// scheduledTTL returns the TTL that the scheduler's rounds ask for. o.mu must be held.
func (o *owner) scheduledTTL() time.Duration {
	if o.renew {
		return o.opts.ttl
	}
	return protocol.Refresh
}

// shouldRedial reports whether a caller's round is to dial the nodes that are down, instead of failing at once. Long
// keys outlast an outage, which may have ended since the last dial. o.mu must not be held.
func (o *owner) shouldRedial() bool {
	o.mu.Lock()
	isLong := o.state.Long != nil
	o.mu.Unlock()
	return isLong && o.l.nodes.Serving() < o.l.nodes.Majority
}

// keyTTL returns the lease's TTL, or the rest of a long Extend if that is more.
func (o *owner) keyTTL() time.Duration {
	now := clock.Read(o.l.settings.clock)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.KeyTTL(o.opts.ttl, now.Instant)
}

// cutToMaxTTL limits the lease's validity to the max TTL after a failed offer, since any caller may have shortened the
// keys of an unconfirmed offer. Only a lease of package redsync can be longer than that.
func (o *owner) cutToMaxTTL(offered clock.Moment) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.CutToMaxTTL(offered) //mutant:LongAfterOffer skip
	o.schedule()
}

// awaitAllNodes waits until the nodes outside the quorum have lengthened their keys too, for at most a twentieth of the
// TTL, as redsync does. The program may exit and leave the lock to its expiry, and then only those keys let it survive
// the restart of a node. awaitAllNodes must be called before any caller has the lease.
func (o *owner) awaitAllNodes(ctx context.Context) {
	if o.opts.byValue.FailsFast {
		return
	}
	o.mu.Lock()
	o.decided = o.l.newSignal()
	done := o.isDoneExtending()
	o.mu.Unlock()
	if !done {
		ctx, cancel := context.WithTimeout(ctx, o.opts.ttl/20)
		defer cancel()
		_ = o.await(ctx) // the lease is valid without these answers
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recycleSignal()
}

// unlockGrace is how long the release of a long mutex waits for the nodes outside its quorum.
const unlockGrace = 500 * time.Millisecond

// awaitsAllDeletes reports whether a release waits for more nodes than a quorum. A program of package redsync closes
// nothing before it exits, and no later holder deletes the long key that it leaves.
func (o *owner) awaitsAllDeletes() bool {
	terms := o.opts.byValue
	return terms != nil && !terms.FailsFast && o.state.LongUntil.Load() != 0 //mutant:UnlockAtQuorum false
}

// awaitOtherDeletes waits until every connected node has answered the release, for at most unlockGrace.
func (o *owner) awaitOtherDeletes() {
	grace := o.l.getTimer(unlockGrace)
	defer o.l.putTimer(grace)
	for o.awaitsConnectedNode() {
		select {
		case <-o.decided:
		case <-grace.C:
			return
		}
	}
}

// awaitsConnectedNode reports whether a quorum has answered the release, and a node that is connected has not.
func (o *owner) awaitsConnectedNode() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.result == protocol.ReleaseOpen || o.result == protocol.ReleaseNoQuorum {
		return false
	}
	for i, v := range o.l.nodes.Voters {
		if o.state.Awaits(i) && v.ForKey(o.state.RoutingKey).Serves() {
			return true
		}
	}
	return false
}
