package redlock

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file makes an attempt whose keys are at several places of a Cluster (acquire_places.go). Each place gets an
// ordinary attempt with a quorum of its own, a part, and all parts have one token. If one loses, all are undone. So the
// caller waits for no holder while it has a key, and cannot deadlock. lease_parts.go keeps the parts together afterwards.

// newParts returns an attempt with a part for each of places.
func (r *request) newParts(plan attemptPlan, places []place) *whole {
	opts := r.leaseSettings()
	whole := &whole{names: r.lockNames()}
	for i, at := range places {
		p := plan
		p.name = at.names[0]
		if r.kind == kindMulti {
			p.several = at.names
		}

		// A plain SET NX would be refused by the own key, where a copy overlaps with that.
		if at.bucket != "" && p.turn == nil { //mutant:PlainCopy false
			p.turn = &token.Turn{}
		}

		a := r.l.newAttempt(&p, opts)
		a.becomePart(&part{place: at, whole: whole, index: i})
		whole.parts = append(whole.parts, a)
		plan.token = a.state.ID
	}
	return whole
}

// becomePart directs a new attempt to the place of p.
func (a *attempt) becomePart(p *part) {
	s := &a.state
	a.part = p
	s.Name = strings.Join(p.whole.names, ", ")
	s.RoutingKey = cmp.Or(p.place.bucket, s.Key)
	//mutant:NoOwnKey s.RoutingKey = cmp.Or(a.opts.bucket, s.Key)
	if s.Fence != nil {
		s.Fence.Block = 1 // parts are never handed over
	}
	for _, i := range p.place.overlaps {
		s.Nodes[i].SharesKey = true //mutant:OverlapIsLoss false
	}

	// Only the ticket of the copy can be used up. One that a client of 0.8 has issued has no own key at all.
	if s.Redeems != nil && !a.isCopy() {
		s.Redeems.FollowsCopy = true
	}
}

// runRounds is runRound for all parts. After a failure it also returns the part that has caused it.
func (w *whole) runRounds(ctx context.Context, settleBy time.Time) (failed *attempt, err error) {
	failed, ctxErr := w.collectVotes(ctx, settleBy)
	if failed == nil {
		ctxErr = w.commitFence(ctx)
	}

	// A part that lacks its quorum comes first, since the others could only say that the attempt has ended.
	if failed != nil {
		err = failed.decide(ctx, ctxErr)
	}
	for _, a := range w.parts {
		if err == nil {
			failed = a
			err = a.decide(ctx, ctxErr)
		}
	}
	if err == nil {
		return w.parts[0], nil
	}

	w.cancel()
	return failed, err
}

// collectVotes asks for the parts, and returns the first one that gets no quorum, or nil.
func (w *whole) collectVotes(ctx context.Context, settleBy time.Time) (failed *attempt, ctxErr error) {
	for together := range slices.Chunk(w.inOrderOfAsking()) {
		now := clock.Read(together[0].l.settings.clock)
		proposeFence(now, together...)
		for _, a := range together {
			a.state.RoundStart = now
			a.askNodes(ctx)
		}

		for _, a := range together {
			if ctxErr := a.countVotes(ctx, settleBy); ctxErr != nil || !a.hasQuorum() {
				return a, ctxErr
			}
		}
	}
	return nil, nil //nolint:nilnil // no part has failed
}

// inOrderOfAsking returns the parts in the order in which they are asked for, and how many at a time.
func (w *whole) inOrderOfAsking() (parts []*attempt, atOnce int) {
	first := w.parts[0]
	switch {
	case first.state.Redeems != nil:
		// Where both keys are one, the own part would take it even without a ticket, and the copy would count that as a vote.
		//mutant:OwnKeyRedeems return w.parts, 1
		return []*attempt{w.parts[1], first}, 1

	case first.noWait: //mutant:TriesAtOnce false
		// Two callers that ask at once may each win a part, and both give up. In one order, one of them gets through.
		return w.parts, 1
	}

	// The queues decide between callers that wait. The copies come second, so that only a client of 0.8 can be in their way.
	copies := slices.IndexFunc(w.parts, func(a *attempt) bool { return a.isCopy() })
	if copies < 0 {
		return w.parts, len(w.parts)
	}
	return w.parts, copies
}

// commitFence gives all parts the highest of their fencing tokens. That is above the earlier tokens of each lock, and the
// write-back keeps later ones above it.
func (w *whole) commitFence(ctx context.Context) error {
	if w.parts[0].state.Fence == nil {
		return nil
	}

	var highest int64
	for _, a := range w.parts {
		highest = max(highest, a.chooseFence())
	}
	//mutant:FenceOfOnePart highest = 0

	var writing []*attempt
	for _, a := range w.parts {
		if isSent := a.beginWriteBack(highest); isSent {
			writing = append(writing, a)
		}
	}
	for _, a := range writing {
		if err := a.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

// hasQuorum reports whether a quorum has granted the attempt.
func (a *attempt) hasQuorum() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Round.Verdict == vote.Won
}

// startParts is start for a and all later parts.
func (a *attempt) startParts(ctx context.Context, caller *waiter, lengthens bool) error {
	if a.part == nil {
		return a.start(ctx, caller, lengthens)
	}

	for _, one := range a.part.whole.parts {
		if err := one.start(ctx, caller, lengthens); err != nil {
			a.part.whole.cancel()
			return err
		}
	}
	return nil
}

// cancel undoes all parts. One that stayed would block its locks, and a caller that waited with it could deadlock.
func (w *whole) cancel() {
	for _, a := range w.parts {
		a.cancelAttempt() //mutant:PartsKept skip
	}
}
