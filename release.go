package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is Lease.Release: how the deletes are sent, and then how their answers are counted.

// releasePlan is what a Release has to do, as it was found under the mutex.
type releasePlan struct {
	step  releaseStep
	err   error         // the result
	event *ReleaseEvent // …of which the hooks are told
	news                // of a lease whose time was up
	freed chan struct{} // closed when another Release is over
	heir  *waiter       // who has the lease now
	seq   uint32        // the number of the deletes
	held  time.Duration // how long somebody had it…
	left  time.Duration // …and its validity then
}

type releaseStep uint8

const (
	stepNone   releaseStep = iota // nothing is left to do
	stepAgain                     // it had ended by itself, which is known only now
	stepWait                      // another Release is at work
	stepHanded                    // somebody in this process has the lease now
	stepDelete                    // the deletes are to be sent
)

// release is Lease.Release: its error says whether work may have overlapped (promise P7).
func (o *owner) release(ctx context.Context, le *Lease) error {
	for {
		now := clock.Read(o.l.settings.clock)
		o.mu.Lock()
		p := o.beginRelease(le, now)
		o.mu.Unlock()
		switch p.step {
		case stepAgain:
			o.tell(&p.news)
		case stepWait:
			<-p.freed // bounded by the node timeout of whoever works
		case stepHanded:
			o.handed(p.heir)
			o.l.tellReleased(ctx, ReleaseEvent{Names: o.state.names(), Held: p.held, Left: p.left})
			return nil
		case stepDelete:
			return o.free(ctx, &p, now)
		case stepNone:
			if p.event != nil {
				o.l.tellReleased(ctx, *p.event)
			}
			return p.err
		}
	}
}

// giveBack releases a lease that no caller was given. So its name is kept for nobody's min
// hold.
func (le *Lease) giveBack(ctx context.Context) {
	le.owner.mu.Lock()
	if le.gen == le.owner.state.gen {
		le.owner.state.MinHold = 0
	}
	le.owner.mu.Unlock()
	_ = le.Release(ctx)
}

// beginRelease finds out what a Release has to do, and does what is to be done under the mutex,
// which is held.
func (o *owner) beginRelease(le *Lease, now clock.Moment) (p releasePlan) {
	s := &o.state
	if le.gen != s.gen || le.gone() {
		return releasePlan{err: ErrReleased} // another has what it held, or another handle
	}
	p.held, p.left = now.Mono-s.since.Mono, s.valid.left(now.Instant)
	switch {
	case s.phase == phaseHeld && p.left <= 0:
		return releasePlan{step: stepAgain, news: o.end(o.expiry())} // whatever its timer says
	case s.phase == phaseLost:
		p.err = s.lost
		if !o.told { // the first is told to the hooks: it is how a holder that overran is noticed
			o.told = true
			p.event = &ReleaseEvent{Names: s.lost.Names, Held: p.held, Left: p.left, Err: s.lost}
		}
		return p
	case s.phase == phaseReleased:
		return releasePlan{err: ErrReleased}
	case s.phase == phaseReleasing:
		if o.freed == nil {
			o.freed = make(chan struct{})
		}
		return releasePlan{step: stepWait, freed: o.freed}
	case s.phase != phaseUnfreed && o.letGo(le):
		return p
	}
	if s.phase == phaseHeld {
		if p.heir = o.handOver(now); p.heir != nil {
			le.end = s.valid.until()
			p.step = stepHanded
			return p
		}
	}
	o.beginFree(&p)
	return p
}

// beginFree ends the lease for its holder. The mutex is held.
func (o *owner) beginFree(p *releasePlan) {
	s := &o.state
	if s.phase != phaseUnfreed {
		o.left = p.left
		if s.MinHold > 0 {
			s.KeptTo = s.since.Mono + s.MinHold
		}
		if s.fence != nil {
			s.fence.Leave(&o.l.leftovers, s.handed) // now: from here on it is not handed over any more
		}
	}
	p.step, p.left = stepDelete, o.left
	o.told = true
	p.seq = s.releaseAll()
	o.result = freeOpen
	o.decided = o.l.newSignal()
	o.wakeExtenders()
	o.cancelAll(ErrReleased)
	o.l.sched.Drop(&o.due)
}

// free sends the deletes and waits for the verdict.
func (o *owner) free(ctx context.Context, p *releasePlan, now clock.Moment) error {
	s := &o.state
	calls := o.l.nodes.CallSet()
	alone := len(o.l.nodes.Voters) == 1
	for i, v := range o.l.nodes.Voters {
		v.Submit(calls.Put(i, node.Call{Op: backend.Release, Seq: p.seq, Token: &s.Token, Sink: o}), now, alone)
	}
	_ = o.await(context.Background()) // it ignores the cancellation of ctx: hazard H32
	err := o.freedResult(p.left)
	o.l.lines.Ended(&o.inLine, o.standsBack())
	o.l.tellReleased(ctx, ReleaseEvent{Names: s.names(), Held: p.held, Left: p.left, Err: err})
	return err
}

// freedResult settles a Release and wakes the others who wait for it.
func (o *owner) freedResult(left time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := &o.state
	if o.result == freeOpen {
		if o.result = s.releaseExpired(); o.result == freeOpen {
			o.result = freeNoNode
		}
	}
	o.dropSignal()
	if o.freed != nil {
		close(o.freed)
		o.freed = nil
	}
	switch {
	case s.lost != nil && s.lost.Reason == LostClosed:
		s.phase = phaseLost // the pipelines are gone, so nothing could be sent
		return s.lost
	case o.result == freeLost || left <= 0:
		if s.lost == nil {
			reason := LostTaken
			if left <= 0 {
				reason = LostExpired
			}
			s.lost = &LostError{
				Names: s.names(), Reason: reason, Until: s.valid.until(),
				Nodes: s.nodeErrors("release", o.l.nodes.Names),
			}
		}
		s.phase = phaseLost
		return s.lost
	case o.result == freeNoNode:
		s.phase = phaseUnfreed
		done := s.deleted()
		return &QuorumError{
			Name: s.Name, N: len(s.nodes), Need: s.round.need, Granted: done, Failed: len(s.nodes) - done,
			Nodes: s.nodeErrors("release", o.l.nodes.Names), late: true,
		}
	}
	s.phase = phaseReleased
	return nil
}

// releaseOutcome is where a Release stands.
type releaseOutcome uint8

const (
	freeOpen   releaseOutcome = iota
	freeDone                  // a majority answered, and nothing speaks against it
	freeLost                  // a majority of those that had confirmed the lease had it no more
	freeNoNode                // no majority answered
)

// releaseAll begins a Release: from now on no acquire and no extend of the
// token goes out (promise P8), and the caller sends a release to every node, with
// the sequence number that it returns: an answer to an earlier call that is late
// is none to this one.
// It does not wait for an extend in flight: its delete follows on the same
// pipeline.
func (s *leaseState) releaseAll() uint32 {
	s.seq++
	s.phase = phaseReleasing
	s.Over.Store(true)
	s.inFlight = false
	for i := range s.nodes {
		n := &s.nodes[i]
		n.code, n.err = backend.None, nil
	}
	return s.seq
}

// released takes a node's answer to the release of round seq.
func (s *leaseState) released(i int, seq uint32, a *node.Answer) releaseOutcome {
	n := &s.nodes[i]
	if s.phase != phaseReleasing || seq != s.seq {
		return freeOpen
	}
	n.code, n.err = a.Code, a.Err
	switch {
	case a.Code == backend.Gone && (!n.confirmed || n.owed || a.Quarantined):
		n.code = backend.Deleted // it never had it, forgot it, or our own late delete was there first
	case a.Code == backend.Gone:
		n.err = errGone
	case a.Code != backend.Deleted:
		n.owed = true
		if n.err == nil {
			n.err = node.ErrNoReply
		}
	}
	return s.judgeRelease(false)
}

// judgeRelease decides whether the name is free, no majority answered, or the lease was lost, so that
// work may have overlapped (promise P7).
func (s *leaseState) judgeRelease(final bool) releaseOutcome {
	need := s.round.need
	good, gone, failed, confirmed := 0, 0, 0, 0
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.confirmed {
			confirmed++
		}
		switch {
		case n.code == backend.Deleted:
			good++
		case n.code == backend.Gone:
			gone++
		case n.err != nil || final:
			failed++
		}
	}
	switch {
	case gone > 0 && gone >= majority(confirmed):
		return freeLost
	case good >= need:
		return freeDone
	case good+gone+failed == len(s.nodes), failed > len(s.nodes)-need:
		return freeNoNode
	}
	return freeOpen
}

// releaseExpired is the node timeout of a Release.
func (s *leaseState) releaseExpired() releaseOutcome {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.code == backend.None && n.err == nil {
			n.err, n.owed = diag.ErrSilent, true
		}
	}
	return s.judgeRelease(true)
}

// deleted is how many nodes have the key no more, after a Release.
func (s *leaseState) deleted() (n int) {
	for i := range s.nodes {
		if s.nodes[i].code == backend.Deleted {
			n++
		}
	}
	return n
}
