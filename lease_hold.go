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

// This file connects a Lease to its leaseDriver, apart from nesting (lease_reentry.go). A driver may serve several Leases:
// one after another through hand-overs, and nested ones at once. So the methods check that their Lease is still the
// current holder. They take the driver's mutex themselves, unless their comment says that it must be held.
//
// The calls of runtime.KeepAlive keep the garbage collector from abandoning a lease in the middle of a method; see
// open.

// hold is one Lease's share of a token. It is a part of the Lease, so the driver must never refer to it.
type hold struct {
	driver     *leaseDriver
	fence      Fence
	gen        uint32          // differs from driver.state.Generation after a hand-over or a Ticket
	givenAway  atomic.Bool     // Ticket has given the lease away
	handle     *handle         // nil unless the lease is nested
	end        time.Time       // the final value of Until, once this Lease no longer holds the token; guarded by driver.mu
	quorumWait time.Duration   // the WithQuorumWait of this holder's call; 0 until the Lease is admitted
	cleanup    runtime.Cleanup // abandons the lease if the Lease becomes unreachable
}

// These values never change once the lease is won, so they need no mutex.

func (h *hold) name() string           { return h.driver.state.Name }
func (h *hold) names() []string        { return h.driver.state.Names() }
func (h *hold) token() string          { return h.driver.state.ID }
func (h *hold) isShared() bool         { return h.driver.state.Shared }
func (h *hold) isNested() bool         { return h.handle != nil }
func (h *hold) options() *lockSettings { return h.driver.opts }

// open makes h the current holder of ld.
func (h *hold) open(ld *leaseDriver) {
	ld.mu.Lock()
	h.driver = ld
	h.gen = ld.state.Generation
	h.fence = Fence(ld.state.FencingToken())
	ld.mu.Unlock()

	// An unreachable Lease can never be released, so it must not be renewed forever (promise P4). The cleanup can run
	// because the driver has no reference to the Lease.
	h.cleanup = runtime.AddCleanup(h, (*leaseDriver).abandon, ld)
}

// until implements Lease.Until.
func (h *hold) until() time.Time {
	h.driver.mu.Lock()
	defer h.driver.mu.Unlock()

	if h.gen != h.driver.state.Generation || h.isHandleClosedLocked() {
		return h.end
	}
	return h.driver.state.Validity.Until()
}

// err implements Lease.Err.
func (h *hold) err() error {
	if h.isHandleClosed() {
		return ErrReleased
	}

	err := h.driver.check(h.gen)
	runtime.KeepAlive(h)
	return h.explainReleased(err)
}

// extend implements Lease.Extend.
func (h *hold) extend(ctx context.Context, ttl time.Duration) error {
	if h.isHandleClosed() {
		return ErrReleased
	}

	deadline := h.quorumDeadline()
	isRetry := false
	err := h.retryWhileValid(ctx, deadline, func() error {
		if isRetry {
			if refusal := h.driver.lateRefusal(h.gen); refusal != nil {
				return refusal
			}
		}

		isRetry = true
		return h.driver.extend(ctx, clock.CeilMillis(ttl), h.gen)
	})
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

	ld := h.driver
	until := func() time.Time { return earlier(deadline, time.Now().Add(ld.aliveFor(h.gen))) }
	err := ld.l.retryForQuorum(ctx, until, try)
	if lacksQuorum(err) {
		return cmp.Or(ld.check(h.gen), err)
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

	deadline = earlier(deadline, time.Now().Add(h.driver.aliveFor(h.gen)/2))
	bounded, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	// The first try gets its whole node timeout, as it does without WithQuorumWait.
	tryCtx := ctx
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
	err := h.advise(h.driver.release(ctx, h, deadline), deadline)
	h.cleanup.Stop()
	runtime.KeepAlive(h)
	return h.explainReleased(err)
}

// forbidHandOver makes the release end the lease's token, because its crash marker is being withdrawn.
func (h *hold) forbidHandOver() {
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.undoesMarker = true
}

// waiveMinHold makes the release delete the keys at once.
func (h *hold) waiveMinHold() {
	h.driver.mu.Lock()
	if h.gen == h.driver.state.Generation {
		h.driver.state.MinHold = 0
	}
	h.driver.mu.Unlock()
}

// watch calls cancel when the lease ends, or its holder is asked to stop. base is the context of the acquire.
func (h *hold) watch(base context.Context, cancel context.CancelCauseFunc) {
	ld := h.driver
	ld.mu.Lock()
	switch {
	case h.gen != ld.state.Generation || h.isHandleClosedLocked():
		cancel(h.explainReleased(ErrReleased))
	case ld.lost != nil:
		cancel(ld.lost)
	case ld.state.Phase != protocol.Held:
		cancel(ErrReleased)
	case h.isAskedToStop():
		cancel(ErrShutdown)
	case h.handle != nil:
		h.handle.cancel = cancel
	default:
		ld.cancel = cancel
	}
	ld.mu.Unlock()

	if h.isNestedDuringShutdown() {
		forwardShutdown(base, cancel)
	}
}

// isAskedToStop reports whether a Shutdown has begun that concerns this holder.
func (h *hold) isAskedToStop() bool { return h.driver.l.shutDown.Load() && !h.isNestedDuringShutdown() }

// wanted implements Lease.Wanted.
func (h *hold) wanted() <-chan struct{} {
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()

	if h.gen != ld.state.Generation {
		return nil // the lease has ended, so it is never wanted; a nil channel blocks forever
	}

	if ld.wanted == nil {
		ld.wanted = make(chan struct{})
		gen := h.gen // the goroutine must not keep h reachable, or a leaked Lease would be renewed forever
		go func() { ld.pollWanted(gen) }()
	}
	return ld.wanted
}

// pollWanted checks for a request to release the lease of generation gen, and closes ld.wanted if there is one.
// Otherwise it schedules the next check, until the lease ends.
func (ld *leaseDriver) pollWanted(gen uint32) {
	l := ld.l
	if ld.check(gen) != nil || l.nodes.IsClosed() {
		return
	}

	for _, name := range ld.state.Names() {
		if marker.NewReleaseRequest(l.nodes, name, ld.opts.bucket).IsFor(context.Background(), ld.state.ID) {
			ld.mu.Lock()
			defer ld.mu.Unlock()
			if ld.state.Generation == gen { // after a hand-over, ld.wanted is the next holder's
				ld.asked = true
				close(ld.wanted)
			}
			return
		}
	}

	// The checks are as frequent as renewals. More would notice a request sooner, but each reads the nodes.
	l.settings.clock.AfterFunc(ld.state.TTL/3, func() { ld.pollWanted(gen) })
}

// isNestedDuringShutdown reports whether h is a nested lease that was acquired during a Shutdown.
func (h *hold) isNestedDuringShutdown() bool { return h.handle != nil && h.handle.duringShutdown }

// isHandleClosedLocked reports whether h was closed while other Leases of its driver remained open. h.driver.mu must be
// held.
func (h *hold) isHandleClosedLocked() bool {
	if h.handle != nil {
		return h.handle.closed
	}
	return h.driver.handles.firstClosed
}

// isHandleClosed is like isHandleClosedLocked, but locks h.driver.mu itself. It returns false after a hand-over.
func (h *hold) isHandleClosed() bool {
	h.driver.mu.Lock()
	defer h.driver.mu.Unlock()
	return h.gen == h.driver.state.Generation && h.isHandleClosedLocked()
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
	ld := h.driver
	ld.mu.Lock()
	defer ld.mu.Unlock()
	ld.hasCrashMarker = true
}

// setReported is leaseDriver.setReported for this holder.
func (h *hold) setReported(reported bool) (hasCrashMarker bool) {
	return h.driver.setReported(h.gen, reported)
}

// lengthen is leaseDriver.lengthen for this holder.
func (h *hold) lengthen(ctx context.Context) error { return h.driver.lengthen(ctx, h.gen) }

// ticket implements Lease.Ticket. run is the run of the Lease.
func (h *hold) ticket(ctx context.Context, validFor time.Duration, run jobRun) (string, error) {
	// Refuse before anything is written. endForTicket checks again, since the lease may change during the offer.
	if err := h.ifTransferable(run, func() {}); err != nil {
		return "", err
	}

	ld := h.driver
	ld.l.releases.enter()
	defer ld.l.releases.leave()
	t, event, err := h.giveAway(ctx, max(clock.CeilMillis(validFor), ld.keyTTL()), run)
	if err != nil {
		return "", err
	}

	h.cleanup.Stop()
	ld.l.lines.RemoveHolder(&ld.inLine)
	ld.l.notifyReleased(ctx, event)
	return t.Text(), nil
}

// giveAway offers the ticket to the nodes, and ends the lease if a quorum has stored it. Close waits for giveAway, so
// that the offer is always confirmed or revoked.
func (h *hold) giveAway(ctx context.Context, validFor time.Duration, run jobRun) (t token.Ticket, event ReleaseEvent, err error) {
	ld := h.driver
	ld.l.admissions.enter()
	defer ld.l.admissions.leave()

	record := marker.NewTicket(ld.l.nodes, ld.state.Name, ld.state.RoutingKey, ld.state.ID)
	offer := ld.l.token()
	record.LeaseTTL = ld.keyTTL()

	began := clock.Read(ld.l.settings.clock)
	lacking, err := record.Offer(ctx, &ld.state.Token, offer, validFor)
	// Nothing repairs a ticket later. So if a node lacks the key, an extend sets it there, and the offer is repeated.
	if lacking {
		if extendErr := ld.extend(ctx, ld.opts.ttl, h.gen); extendErr == nil {
			_, err = record.Offer(ctx, &ld.state.Token, offer, validFor)
		}
	}

	if err == nil {
		t, event, err = h.endForTicket(run)
	}
	if err != nil {
		// Some nodes may have taken the offer. Their keys would block the lock for all of validFor if this process
		// died.
		record.Revoke(offer) //mutant:LongTicket skip
		ld.cutToMaxTTL(began)
		return t, event, cmp.Or(h.err(), err)
	}

	// The lease has ended, so there is no way back: the remaining writes must not depend on ctx.
	ctx = context.WithoutCancel(ctx)
	record.Confirm(ctx, offer)
	run.handOn(ctx, &t)
	return t, event, nil
}

// endForTicket ends the lease and returns its ticket. It fails if the lease can no longer be given away.
func (h *hold) endForTicket(run jobRun) (t token.Ticket, event ReleaseEvent, err error) {
	ld := h.driver
	err = h.ifTransferable(run, func() {
		s := &ld.state
		now := clock.Read(ld.l.settings.clock)
		event = ReleaseEvent{Names: s.Names(), Held: now.Mono - s.HeldSince.Mono, Left: s.Validity.Left(now.Instant)}

		t = token.Ticket{Name: s.Name, Token: s.ID, Namespace: ld.l.namespace(), Group: ld.l.groupDigest(), Bucket: ld.opts.bucket, Recorded: true}
		t.MinHold = max(0, clock.CeilMillis(s.MinHold-event.Held).Milliseconds())
		if s.Fence != nil {
			t.Fence = s.Fence.Value
		}
		// A crash marker has the token of the holder that wrote it, however many tickets have followed.
		if s.Redeems != nil {
			t.CrashMarker = s.Redeems.CrashMarker
		} else if ld.hasCrashMarker {
			t.CrashMarker = s.ID
		}

		h.end = s.Validity.Until()
		h.givenAway.Store(true)
		ld.cancelAll(ErrGivenAway)
		s.GiveAway()
		ld.l.sched.Drop(&ld.due)
		ld.wakeExtenders()
	})
	runtime.KeepAlive(h)
	return t, event, err
}

// ifTransferable calls do with ld.mu held if the lease can be given away. Otherwise it returns the reason.
func (h *hold) ifTransferable(run jobRun, do func()) error {
	ld := h.driver
	ld.mu.Lock()
	fx, err := ld.checkLocked(h.gen)
	switch {
	case err != nil:
	case h.isHandleClosedLocked():
		err = ErrReleased
	case ld.state.Several != nil || h.isReaderOf(h.name()) || ld.handles.openCount() > 1:
		err = &ConfigError{"ticket", "", "needs a single exclusive lock without nested leases; release nested leases first, or let the other process acquire the locks itself"}
	case run.job != nil && run.rerun:
		err = &ConfigError{"ticket", "", "would end the run, and another host would repeat it; leave WithRerun out"}
	default:
		do()
	}
	ld.mu.Unlock()

	ld.apply(&fx)
	return h.explainReleased(err)
}
