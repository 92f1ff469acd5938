package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file keeps a lease alive: when an extend round is sent, and then how its answers are counted.

// endAt is when the scheduler has to end the lease: its Context, or the hold that its
// holder may have.
func (o *owner) endAt() time.Duration {
	s := &o.state
	at := s.valid.end() - s.margin()
	if o.maxHold > 0 {
		at = min(at, s.since.Mono+o.maxHold)
	}
	return at
}

// dueAt is when the scheduler has to look at the lease next.
func (o *owner) dueAt() time.Duration {
	switch {
	case o.state.inFlight:
		return o.state.from.Mono + o.patience()
	case o.renew:
		return o.renewAt()
	}
	return o.endAt()
}

// schedule tells the scheduler when the lease is due. The mutex is held, so that whoever
// changed the lease last has the last word.
func (o *owner) schedule() {
	if o.watched && o.state.phase == phaseHeld {
		o.l.sched.Set(&o.due, o.dueAt(), o.endAt())
	}
}

// renewAt is when the next extend round is due: a third of the TTL after the
// last one was sent, soon after a hand-over that nobody asked the nodes about, or after a failure with growing pauses, so that at least
// two renewals may be missed. It is up to 0.5 % of the TTL earlier, so that leases
// that are due at about the same time share the pipelines' batches.
func (o *owner) renewAt() time.Duration {
	s := &o.state
	if s.fails == 0 {
		at := s.beforeBackingEnds(s.from.Mono + s.ttl/3)
		if s.unseen() {
			at = s.since.Mono + s.sight()
		}
		return at - at%(s.ttl/200)
	}
	pause := min(max(s.ttl/50, time.Millisecond)<<min(s.fails-1, 8), s.ttl/6)
	if s.awaitsOldMaster() {
		pause = min(pause, node.SentinelEvery) // the old one is asked as often, and may stand down shortly before the end
	}
	return s.from.Mono + pause
}

// patience is how long a renewal may be out. For a node that hangs its pipeline answers,
// a node timeout after the batch went out. What takes longer stands in line behind the
// renewals of many others, and to send it again would lengthen the line: ten thousand
// leases that were due together were all lost that way on a busy machine.
func (o *owner) patience() time.Duration { return max(o.l.settings.nodeTimeout, o.state.ttl/6) }

// Tick is the scheduler's look at a lease that does not end now: it is renewed, or what
// it left is freed.
func (o *owner) Tick(now clock.Moment) {
	var n news
	var round uint32
	var redial bool
	o.mu.Lock()
	switch s := &o.state; {
	case s.phase != phaseHeld:
		n.free = o.lasted(now)
	case s.inFlight && now.Mono-s.from.Mono >= o.patience():
		n = o.extendDecided(s.extendExpired())
	case !s.inFlight && o.renew && now.Mono >= o.renewAt():
		round, redial = s.extendAll(s.ttl, now), s.fails == 0 && s.isLastChance(now.Instant)
	}
	o.schedule()
	o.mu.Unlock()
	if round > 0 {
		o.sendExtends(round, o.state.ttl, now, redial)
	}
	o.tell(&n)
}

// sendExtends sends an extend round that has begun. With redial, nodes that are down are dialled at once, and not
// after their pause. The mutex is not held.
func (o *owner) sendExtends(round uint32, ttl time.Duration, now clock.Moment, redial bool) {
	o.l.lists.Votes()
	calls := o.l.nodes.CallSet()
	for i, v := range o.l.nodes.Voters {
		v.Submit(calls.Put(i, node.Call{Op: backend.Extend, Seq: round, Token: &o.state.Token, TTL: ttl, Sink: o, Patient: redial}), now, false)
	}
}

// extendDecided deals with an extend round that may be decided. The mutex is held.
func (o *owner) extendDecided(outcome extendOutcome) (n news) {
	s := &o.state
	switch outcome {
	case roundOpen:
		return n
	case roundLost:
		return o.end(s.lostReason())
	}
	var err error
	if outcome == roundFailed {
		g, hd, f, p := s.extendTally()
		err = &QuorumError{
			Name: s.Name, N: len(s.nodes), Need: s.round.need, Granted: g, Held: hd, Failed: f, Pending: p,
			Nodes: s.nodeErrors("extend", o.l.nodes.Names), late: g >= s.round.need,
		}
	}
	s.renewErr = err
	o.wakeExtenders()
	o.schedule()
	if o.l.hearsRenewed() {
		n.renewed = &RenewEvent{
			Names: s.names(), Until: s.valid.until(), Err: err,
			Took: clock.Quick(o.l.settings.clock).Mono - s.from.Mono,
		}
	}
	return n
}

// wakeExtenders wakes everybody who waits for an extend round.
func (o *owner) wakeExtenders() {
	if o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// extend is Lease.Extend: a round of its own, after the one that may be out.
func (o *owner) extend(ctx context.Context, ttl time.Duration, gen uint32) error {
	for {
		if err := o.check(gen); err != nil {
			return err
		}
		mine, ended := o.beginExtend(ttl, gen)
		if err := o.awaitExtend(ctx, ended); err != nil {
			return err
		}
		if mine {
			if err := o.check(gen); err != nil {
				return err
			}
			o.mu.Lock()
			defer o.mu.Unlock()
			return o.state.renewErr
		}
	}
}

// beginExtend sends a round, unless one is out. ended is closed when that is decided.
func (o *owner) beginExtend(ttl time.Duration, gen uint32) (mine bool, ended <-chan struct{}) {
	now := clock.Read(o.l.settings.clock)
	var round uint32
	o.mu.Lock()
	if o.ended == nil {
		o.ended = make(chan struct{})
	}
	ended = o.ended
	if mine = !o.state.inFlight && o.state.phase == phaseHeld && o.state.gen == gen; mine {
		round = o.state.extendAll(min(ttl, o.l.settings.maxTTL), now) // the keys of a ticket stand for longer than anybody may rely on
		o.schedule()
	}
	o.mu.Unlock()
	if mine {
		o.sendExtends(round, ttl, now, false)
	}
	return mine, ended
}

// awaitExtend waits for an extend round to be decided, at most for the node
// timeout.
func (o *owner) awaitExtend(ctx context.Context, ended <-chan struct{}) error {
	t := o.l.getTimer(o.l.settings.nodeTimeout)
	defer o.l.putTimer(t)
	select {
	case <-ended:
	case <-t.C:
		o.mu.Lock()
		n := o.extendDecided(o.state.extendExpired())
		o.mu.Unlock()
		o.tell(&n)
	case <-ctx.Done():
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
	}
	return nil
}

// extendOutcome is where an extend round stands.
type extendOutcome uint8

const (
	roundOpen   extendOutcome = iota
	roundKept                 // a majority said MINE before the old validity ended
	roundFailed               // it cannot any more; the old validity stands
	roundLost                 // a majority had the lease and has it no more: lost now
)

// extendAll begins an extend round: the caller sends an extend to every node,
// with the sequence number that it returns.
func (s *leaseState) extendAll(ttl time.Duration, now clock.Moment) uint32 {
	s.seq++
	s.Newest.Store(s.seq)
	s.inFlight, s.from, s.sentTTL = true, now, ttl
	for i := range s.nodes {
		n := &s.nodes[i]
		n.code, n.counted, n.err, n.server = backend.None, false, nil, nil
	}
	return s.seq
}

// extended takes a node's answer to the extend of round seq.
func (s *leaseState) extended(i int, seq uint32, a *node.Answer, now clock.Moment) extendOutcome {
	n := &s.nodes[i]
	if s.phase != phaseHeld {
		return roundOpen
	}
	if a.Code == backend.Readded && !a.Quarantined {
		n.readdedIn = s.seq
	}
	if seq != s.seq {
		return roundOpen
	}
	n.code, n.err = a.Code, s.whyUncounted(i, a, now.Instant)
	if n.counted = n.err == nil; n.counted {
		n.server = masterOf(a.Server)
	}
	// A node that restarted goes on backing the token from the renewal that sets the key again.
	restored := a.Code == backend.Readded && a.Err == nil && n.backing.lasts(now.Instant)
	if n.counted || restored {
		s.recordBacking(i, s.sentTTL)
	}
	if !s.inFlight {
		// The round was decided without this node. That it confirmed in the
		// last successful round is still true.
		if s.renewErr == nil && n.counted {
			n.confirmed = true
		}
		return roundOpen
	}
	return s.judgeExtend(now)
}

// whyUncounted returns why the answer of node i to an extend does not count, and nil if it does.
func (s *leaseState) whyUncounted(i int, a *node.Answer, now clock.Instant) error {
	switch n := &s.nodes[i]; {
	case a.Err != nil:
		return a.Err
	case a.Code != backend.Mine:
		return extendTrouble(a.Code)
	case a.Quarantined && !n.backing.lasts(now):
		// The node, or the master that it replaced, may have voted for another token since, and forgotten
		// that. MINE proves nothing: a renewal whose answer was lost may have set the key afterwards.
		return errUnbacked
	case n.readdedIn > 0:
		// Somebody deleted the key, so another client may have held the lock meanwhile (hazard H29). A round
		// has to succeed without this node first.
		return errReaddedEarlier
	case s.twin(i, a.Server):
		return errTwin
	}
	return nil
}

// awaitsOldMaster says that a node did not count in the last round because the master that
// it replaced may go on granting.
func (s *leaseState) awaitsOldMaster() bool {
	for i := range s.nodes {
		if s.nodes[i].err == node.ErrOldMaster { //nolint:errorlint // it is never wrapped here
			return true
		}
	}
	return false
}

// judgeExtend decides a round as early as the answers allow.
func (s *leaseState) judgeExtend(now clock.Moment) extendOutcome {
	need := s.round.need
	counted, dead, gone := 0, 0, 0
	for i := range s.nodes {
		n := &s.nodes[i]
		switch {
		case n.counted:
			counted++
		case n.code != backend.None || n.err != nil:
			dead++
		}
		if n.confirmed && (n.code == backend.Readded || n.code == backend.Other || n.code == backend.Broken) {
			gone++ // nodes that never had the key do not count for this
		}
	}
	switch {
	case gone >= need:
		return roundLost
	case counted >= need:
		if s.valid.left(now.Instant) <= 0 {
			return s.extendFailed()
		}
		s.kept(now)
		return roundKept
	case dead > len(s.nodes)-need:
		return s.extendFailed()
	}
	return roundOpen
}

// kept moves the validity after a round that succeeded.
func (s *leaseState) kept(now clock.Moment) {
	s.valid = s.valid.extended(s.validFrom(s.from, s.sentTTL), now.Instant)
	s.inFlight, s.fails, s.renewErr = false, 0, nil
	for i := range s.nodes {
		n := &s.nodes[i]
		n.confirmed = n.counted
		if n.readdedIn < s.seq {
			n.readdedIn = 0 // this round began after the key was set again, and succeeded without the node
		}
	}
}

// extendFailed ends a round without a majority. The old validity stands.
func (s *leaseState) extendFailed() extendOutcome {
	s.inFlight = false
	s.fails++
	return roundFailed
}

// extendExpired is the node timeout of an extend round.
func (s *leaseState) extendExpired() extendOutcome {
	if !s.inFlight {
		return roundOpen
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; n.code == backend.None && n.err == nil {
			n.err = diag.ErrSilent
		}
	}
	return s.extendFailed()
}

// lostReason tells why a lease is lost now.
func (s *leaseState) lostReason() LostReason {
	for i := range s.nodes {
		if s.nodes[i].code == backend.Broken {
			return LostBroken
		}
	}
	return LostTaken
}

// extendTally counts an extend round for its QuorumError.
func (s *leaseState) extendTally() (granted, held, failed, pending int) {
	for i := range s.nodes {
		switch n := &s.nodes[i]; {
		case n.counted:
			granted++
		case n.code == backend.Other:
			held++
		case n.code == backend.None && n.err == nil:
			pending++
		default:
			failed++
		}
	}
	return granted, held, failed, pending
}
