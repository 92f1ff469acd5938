package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the giver's side of a ticket (ticket.go): it offers the ticket to the nodes, and ends the lease before
// the ticket is returned.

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

	offer := ld.l.token()
	began := clock.Read(ld.l.settings.clock)
	var records []*marker.Ticket
	for part := range ld.eachPart {
		if err == nil {
			record := marker.NewTicket(ld.l.nodes, ld.state.Name, part.state.RoutingKey, ld.state.ID)
			records = append(records, record)
			err = part.offerTicket(ctx, record, offer, validFor, h.gen)
		}
	}

	if err == nil {
		t, event, err = h.endForTicket(run)
	}
	if err != nil {
		// Some nodes may have taken the offer. Their keys would block the lock for all of validFor if this process
		// died.
		for _, record := range records {
			record.Revoke(offer) //mutant:LongTicket skip
		}
		ld.cutToMaxTTL(began)
		return t, event, cmp.Or(h.err(), err)
	}

	// The lease has ended, so there is no way back: the remaining writes must not depend on ctx.
	ctx = context.WithoutCancel(ctx)
	for _, record := range records {
		record.Confirm(ctx, offer)
	}
	run.handOn(ctx, &t)
	return t, event, nil
}

// offerTicket turns the driver's keys into a ticket, while the lease goes on.
func (ld *leaseDriver) offerTicket(ctx context.Context, record *marker.Ticket, offer string, validFor time.Duration, gen uint32) error {
	record.LeaseTTL = ld.keyTTL()
	lacking, err := record.Offer(ctx, &ld.state.Token, offer, validFor)

	// Nothing repairs a ticket later. So if a node lacks the key, an extend sets it there, and the offer is repeated.
	if lacking {
		if extendErr := ld.extend(ctx, ld.opts.ttl, gen); extendErr == nil {
			_, err = record.Offer(ctx, &ld.state.Token, offer, validFor)
		}
	}
	return err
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
		if ld.hasCrashMarker {
			t.CrashMarker = s.ID
		}

		h.end = ld.validUntil()
		h.givenAway.Store(true)
		ld.cancelAll(ErrGivenAway)
		ld.leaveToTicket()
	})
	return t, event, err
}

// leaveToTicket ends ld and the later parts, and leaves their keys. ld.mu must be held.
func (ld *leaseDriver) leaveToTicket() {
	ld.state.GiveAway()
	ld.l.sched.Drop(&ld.due)
	ld.wakeExtenders()

	if next := ld.nextPart(); next != nil {
		next.mu.Lock()
		defer next.mu.Unlock()
		next.leaveToTicket()
	}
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
