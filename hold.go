package redlock

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has all that a Lease may do to its owner, apart from nesting (reentry.go). The methods take the owner's mutex
// themselves, unless their comment says that it must be held.

// hold is one Lease's share of a token. It is a part of the Lease, so the owner must never refer to it.
type hold struct {
	owner      *owner
	fence      Fence
	gen        uint32          // differs from owner.state.Generation after a hand-over or a Ticket
	givenAway  atomic.Bool     // Ticket has given the lease away
	handle     *handle         // nil unless the lease is nested
	end        time.Time       // the final value of Until, once this Lease no longer holds the token; guarded by owner.mu
	quorumWait time.Duration   // of this holder's call; 0 until the Lease is admitted
	cleanup    runtime.Cleanup // abandons the lease if the Lease becomes unreachable
}

// These values never change once the lease is won, so they need no mutex.

func (h *hold) name() string           { return h.owner.state.Name }
func (h *hold) names() []string        { return h.owner.state.Names() }
func (h *hold) token() string          { return h.owner.state.ID }
func (h *hold) isShared() bool         { return h.owner.state.Shared }
func (h *hold) isNested() bool         { return h.handle != nil }
func (h *hold) options() *lockSettings { return h.owner.opts }

// open makes h the current holder of o.
func (h *hold) open(o *owner) {
	o.mu.Lock()
	h.owner, h.gen, h.fence = o, o.state.Generation, Fence(o.state.FencingToken())
	o.mu.Unlock()
	// An unreachable Lease can never be released, so it must not be renewed forever (promise P4). The cleanup can run
	// because the owner has no reference to the Lease.
	h.cleanup = runtime.AddCleanup(h, (*owner).abandon, o)
}

// until implements Lease.Until.
func (h *hold) until() time.Time {
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	if h.gen != h.owner.state.Generation || h.isHandleClosedLocked() {
		return h.end
	}
	return h.owner.state.Validity.Until()
}

// err implements Lease.Err.
func (h *hold) err() error {
	if h.isHandleClosed() {
		return ErrReleased
	}
	err := h.owner.check(h.gen)
	runtime.KeepAlive(h)
	return h.explainReleased(err)
}

// extend implements Lease.Extend.
func (h *hold) extend(ctx context.Context, ttl time.Duration) error {
	if h.isHandleClosed() {
		return ErrReleased
	}
	deadline := h.quorumDeadline()
	err := h.retryWhileValid(ctx, deadline, func() error { return h.owner.extend(ctx, clock.CeilMillis(ttl), h.gen) })
	runtime.KeepAlive(h)
	return h.explainReleased(h.advise(err, deadline))
}

// quorumDeadline returns until when a call of the Lease that begins now may wait for a quorum, or the zero time if it does not.
func (h *hold) quorumDeadline() time.Time {
	if h.quorumWait == 0 {
		return time.Time{}
	}
	return quorumDeadline(time.Now(), h.quorumWait)
}

// retryWhileValid calls try, and repeats it while no quorum votes: until the deadline, or until the lease ends, whose
// error it then returns.
func (h *hold) retryWhileValid(ctx context.Context, deadline time.Time, try func() error) error {
	if deadline.IsZero() {
		return try()
	}
	o := h.owner
	until := func() time.Time { return earlier(deadline, time.Now().Add(o.aliveFor(h.gen))) }
	err := o.l.retryForQuorum(ctx, until, try)
	if lacksQuorum(err) {
		return cmp.Or(o.check(h.gen), err)
	}
	return err
}

// retryBeforeRelease is retryWhileValid for the work that precedes a release. It uses at most half of what is left of the
// lease, which was valid when its holder had finished, and must not count as lost because of the wait.
func (h *hold) retryBeforeRelease(ctx context.Context, deadline time.Time, try func(context.Context) error) {
	if deadline.IsZero() {
		_ = try(ctx)
		return
	}
	deadline = earlier(deadline, time.Now().Add(h.owner.aliveFor(h.gen)/2))
	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	tryCtx := ctx // the first try gets its whole node timeout, as without the option
	_ = h.retryWhileValid(ctx, deadline, func() error {
		defer func() { tryCtx = bounded }()
		return try(tryCtx)
	})
}

// advise adds the advice on WithQuorumWait to an error of the Lease. A program of package redsync has no such option.
func (h *hold) advise(err error, deadline time.Time) error {
	if h.options().byValue != nil {
		return err
	}
	return withQuorumAdvice(err, deadline)
}

// release implements Lease.Release. It waits for a quorum until the deadline, if that is not zero.
func (h *hold) release(ctx context.Context, deadline time.Time) error {
	err := h.advise(h.owner.release(ctx, h, deadline), deadline)
	h.cleanup.Stop()
	runtime.KeepAlive(h)
	return h.explainReleased(err)
}

// forbidHandOver makes the release end the lease's token, because its crash marker is being withdrawn.
func (h *hold) forbidHandOver() {
	o := h.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	o.undoesMarker = true
}

// waiveMinHold makes the release delete the keys at once.
func (h *hold) waiveMinHold() {
	h.owner.mu.Lock()
	if h.gen == h.owner.state.Generation {
		h.owner.state.MinHold = 0
	}
	h.owner.mu.Unlock()
}

// watch calls cancel when the lease ends, or its holder is asked to stop. base is the context of the acquire.
func (h *hold) watch(base context.Context, cancel context.CancelCauseFunc) {
	o := h.owner
	o.mu.Lock()
	switch {
	case h.gen != o.state.Generation || h.isHandleClosedLocked():
		cancel(h.explainReleased(ErrReleased))
	case o.lost != nil:
		cancel(o.lost)
	case o.state.Phase != protocol.Held:
		cancel(ErrReleased)
	case h.isAskedToStop():
		cancel(ErrShutdown)
	case h.handle != nil:
		h.handle.cancel = cancel
	default:
		o.cancel = cancel
	}
	o.mu.Unlock()
	if h.isFinishing() {
		forwardShutdown(base, cancel)
	}
}

// isAskedToStop reports whether a Shutdown has begun that concerns this holder.
func (h *hold) isAskedToStop() bool { return h.owner.l.shutDown.Load() && !h.isFinishing() }

// wanted implements Lease.Wanted.
func (h *hold) wanted() <-chan struct{} {
	o := h.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if h.gen != o.state.Generation {
		return nil // the lease has ended, so it is never wanted; a nil channel blocks forever
	}
	if o.wanted == nil {
		o.wanted = make(chan struct{})
		gen := h.gen // the goroutine must not keep h reachable, or a leaked Lease would be renewed forever
		go func() { o.pollWanted(gen) }()
	}
	return o.wanted
}

// pollWanted checks for a request to release the lease of generation gen, and closes o.wanted if there is one.
// Otherwise it schedules the next check, until the lease ends.
func (o *owner) pollWanted(gen uint32) {
	l := o.l
	if o.check(gen) != nil || l.nodes.IsClosed() {
		return
	}
	for _, name := range o.state.Names() {
		if marker.NewReleaseRequest(l.nodes, name, o.opts.bucket).IsFor(context.Background(), o.state.ID) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if o.state.Generation == gen {
				o.asked = true
				close(o.wanted)
			}
			return
		}
	}
	l.settings.clock.AfterFunc(o.state.TTL/3, func() { o.pollWanted(gen) })
}

// isFinishing reports whether h is a nested lease that was acquired during a Shutdown.
func (h *hold) isFinishing() bool { return h.handle != nil && h.handle.finishing }

// isHandleClosedLocked reports whether h was closed while other Leases of its owner remained open. h.owner.mu must be
// held.
func (h *hold) isHandleClosedLocked() bool {
	if h.handle != nil {
		return h.handle.closed
	}
	return h.owner.handles.firstClosed
}

// isHandleClosed is like isHandleClosedLocked, but locks h.owner.mu itself. It returns false after a hand-over.
func (h *hold) isHandleClosed() bool {
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	return h.gen == h.owner.state.Generation && h.isHandleClosedLocked()
}

// explainReleased replaces ErrReleased with ErrGivenAway if the lease was ended by Ticket.
func (h *hold) explainReleased(err error) error {
	if err == ErrReleased && h.givenAway.Load() { //nolint:errorlint // it is never wrapped here
		return ErrGivenAway
	}
	return err
}

// forwardShutdown calls cancel if Shutdown cancels ctx, the context of a nested acquire. Its caller had then not heard
// of the Shutdown yet, and may be watching only the nested lease.
func forwardShutdown(ctx context.Context, cancel context.CancelCauseFunc) {
	context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), ErrShutdown) {
			cancel(ErrShutdown)
		}
	})
}

// markCrash records that the token has a crash marker on the nodes.
func (h *hold) markCrash() {
	o := h.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	o.hasCrashMarker = true
}

// setReported is owner.setReported for this holder.
func (h *hold) setReported(reported bool) (marked bool) { return h.owner.setReported(h.gen, reported) }

// lengthen is owner.lengthen for this holder.
func (h *hold) lengthen(ctx context.Context) error { return h.owner.lengthen(ctx, h.gen) }

// ticket implements Lease.Ticket. run is the run of the Lease.
func (h *hold) ticket(ctx context.Context, validFor time.Duration, run jobRun) (string, error) {
	if err := h.ifTransferable(run, func() {}); err != nil {
		return "", err
	}
	o := h.owner
	o.l.releases.enter()
	defer o.l.releases.leave()
	t, event, err := h.giveAway(ctx, max(clock.CeilMillis(validFor), o.keyTTL()), run)
	if err != nil {
		return "", err
	}
	h.cleanup.Stop()
	o.l.lines.RemoveHolder(&o.inLine)
	o.l.notifyReleased(ctx, event)
	return t.Text(), nil
}

// giveAway offers the ticket to the nodes, and ends the lease if a quorum has stored it. Close waits for giveAway, so
// that the offer is always confirmed or revoked.
func (h *hold) giveAway(ctx context.Context, validFor time.Duration, run jobRun) (t token.Ticket, event ReleaseEvent, err error) {
	o := h.owner
	o.l.admissions.enter()
	defer o.l.admissions.leave()
	record, offer := marker.NewTicket(o.l.nodes, o.state.Name, o.state.RoutingKey, o.state.ID), o.l.token()
	record.LeaseTTL = o.keyTTL()
	began := clock.Read(o.l.settings.clock)
	lacking, err := record.Offer(ctx, &o.state.Token, offer, validFor)
	if lacking && o.extend(ctx, o.opts.ttl, h.gen) == nil { // the extend sets the key on nodes that lack it
		_, err = record.Offer(ctx, &o.state.Token, offer, validFor)
	}
	if err == nil {
		t, event, err = h.endForTicket(run)
	}
	if err != nil {
		record.Revoke(offer) //mutant:LongTicket skip
		o.cutToMaxTTL(began)
		return t, event, cmp.Or(h.err(), err)
	}
	ctx = context.WithoutCancel(ctx)
	record.Confirm(ctx, offer)
	run.handOn(ctx, &t)
	return t, event, nil
}

// endForTicket ends the lease and returns its ticket. It fails if the lease can no longer be given away.
func (h *hold) endForTicket(run jobRun) (t token.Ticket, event ReleaseEvent, err error) {
	o := h.owner
	err = h.ifTransferable(run, func() {
		s, now := &o.state, clock.Read(o.l.settings.clock)
		event = ReleaseEvent{Names: s.Names(), Held: now.Mono - s.HeldSince.Mono, Left: s.Validity.Left(now.Instant)}
		t = token.Ticket{Name: s.Name, Token: s.ID, Namespace: o.l.namespace(), Group: o.l.groupDigest(), Bucket: o.opts.bucket, Recorded: true}
		t.MinHold = max(0, clock.CeilMillis(s.MinHold-event.Held).Milliseconds())
		if s.Fence != nil {
			t.Fence = s.Fence.Value
		}
		if s.Redeems != nil {
			t.CrashMarker = s.Redeems.CrashMarker
		} else if o.hasCrashMarker {
			t.CrashMarker = s.ID
		}
		h.end = s.Validity.Until()
		h.givenAway.Store(true)
		o.cancelAll(ErrGivenAway)
		s.GiveAway()
		o.l.sched.Drop(&o.due)
		o.wakeExtenders()
	})
	runtime.KeepAlive(h)
	return t, event, err
}

// ifTransferable calls do with o.mu held if the lease can be given away. Otherwise it returns the reason.
func (h *hold) ifTransferable(run jobRun, do func()) error {
	o := h.owner
	o.mu.Lock()
	fx, err := o.checkLocked(h.gen)
	switch {
	case err != nil:
	case h.isHandleClosedLocked():
		err = ErrReleased
	case o.state.Several != nil || o.state.Shared || o.handles.openCount() > 1:
		err = &ConfigError{"ticket", "", "needs a single exclusive lock without nested leases; release nested leases first, or let the other process acquire the locks itself"}
	case run.job != nil && run.rerun:
		err = &ConfigError{"ticket", "", "would end the run, and another host would repeat it; leave WithRerun out"}
	default:
		do()
	}
	o.mu.Unlock()
	o.apply(&fx)
	return h.explainReleased(err)
}
