package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file implements tickets, which pass a lock from one process (the giver) to another (the redeemer).
//
// A ticket carries the giver's token. The redeemer has each node replace that token with a new one in a single step. So
// the lock is never free in between, and of two callers that redeem a ticket at most one gets a quorum.
//
// The keys of a ticket may outlast the max TTL, so cleanup cannot rely on their expiry. A record next to the lock
// stores the ticket's state (package marker). Each step has a call that undoes it, which is retried on a node that
// misses it, and any caller may delete the keys of a ticket that the records prove dead.
//
// Package redsync passes a lock on by its bare value instead (redsync_support.go). The giver's steps are in hold.giveAway.

var (
	// ErrGivenAway means that [Lease.Ticket] gave the lease away. It matches [ErrReleased].
	ErrGivenAway = fmt.Errorf("%w: its ticket has it now", ErrReleased)
	// ErrTicket means that a ticket can no longer be redeemed.
	ErrTicket = errors.New("redlock: ticket is over")
	// ErrRedeemUnknown is matched by an error of [Locker.Redeem] if the nodes' answers were lost, so that the ticket may
	// or may not be used up.
	ErrRedeemUnknown = errors.New("redlock: the outcome for the ticket is unknown: it gave no lease here, and may be used up; redeem it again to find out")
)

// TicketError says why a ticket can no longer be redeemed. It matches [ErrTicket].
type TicketError struct {
	Name string
	// Used is true if the ticket was already redeemed or was ended by Break, and false if it expired or the nodes have
	// lost it. Nodes that have restarted may have forgotten a use, so false does not prove that nobody redeemed it.
	Used bool
}

func (e *TicketError) Error() string {
	why := "it has expired, too many nodes have restarted or failed over, a Redeem of it was interrupted, or it was issued on other nodes"
	if e.Used {
		why = "it was already redeemed, or was cancelled with Break"
	}
	return fmt.Sprintf("redlock: the ticket for %q is no longer valid: %s; acquire the lock instead, or get a new ticket from its holder", e.Name, why)
}

// Is reports whether target is [ErrTicket].
func (e *TicketError) Is(target error) bool { return target == ErrTicket }

// longestTicket limits how long a lock stays blocked if the message with its ticket is lost.
const longestTicket = 24 * time.Hour

// Ticket converts the lease into a string that can be sent to another process. The lease ends, with [ErrGivenAway] as
// the cause of its Context. [Locker.Redeem] turns the ticket into a new lease, once, in any process. Until then the
// lock has no holder, and nobody else can acquire it. To take the lease back, redeem the ticket. The rest of a min
// hold, a crash marker and a job's run are passed on with the ticket.
//
// The ticket is valid for validFor (above zero, at most 24 h), or for the lease's TTL if that is longer. After that the
// lock is free. This process may exit meanwhile, but a quorum of the nodes must keep the ticket. A node drops it after
// any event that could make the node forget that the ticket was used: a restart, even with its data; a failover, even a
// planned one; or a moved slot. A node that is unreachable during the call never gets the ticket, so Ticket waits for
// all nodes that are not known to be failing, for up to two node timeouts.
//
// The ticket has about 300 bytes, and grows with the lock's name. Its characters are safe for JSON, URLs and headers,
// but with a long name it may exceed a server's size limit for a URL or a header.
// Like a [Lease.Token] it is a secret: anybody who has it can acquire or free the lock. Keep it out of logs. Inside
// [Locker.Do], Ticket also cancels the function's context, and Do returns ErrGivenAway.
//
// After a failed call the caller still has its lease. If the nodes' answers were lost and the process exits, the next
// caller that finds the keys shortens them to the max TTL. For that reason a failed call also shortens a longer validity,
// which only package redsync has, to the max TTL. Errors:
//   - a *[QuorumError] if no quorum confirmed the ticket in time;
//   - the error of [Lease.Err] if the lease has already ended;
//   - a *[ConfigError] for a multi-lock, a read lock, a lease with nested leases, and a lease with [WithRerun], whose
//     run must end in this process; for a name that only package redsync can lock; and with [WithCacheMode].
func (le *Lease) Ticket(ctx context.Context, validFor time.Duration) (string, error) {
	if err := le.l.checkTicketsKept(); err != nil {
		return "", err
	}
	if validFor <= 0 || validFor > longestTicket {
		return "", &ConfigError{"ticket", validFor.String(), "must be valid for more than 0 and at most " + longestTicket.String()}
	}
	if name := le.Names()[0]; !diag.IsText(name) { // Redeem would refuse it, and the lock would stay blocked
		return "", &ConfigError{"ticket", "", fmt.Sprintf("needs a name of UTF-8 without control characters, not %q; "+
			"send the mutex's Value instead, for redsync.WithValue", name)}
	}

	done, err := le.takeTicketSlot(ctx)
	if err != nil {
		return "", err
	}
	defer done()

	return le.hold.ticket(ctx, validFor, le.jobRun)
}

// handOn adds the run, if there is one, to t, and records the run as handed on.
func (j jobRun) handOn(ctx context.Context, t *token.Ticket) {
	if j.job != nil {
		run := j.job.Record()
		t.Run = run.ID
		t.Tick = run.Tick
		t.Period = run.Period

		j.job.Conclude(marker.HandedOn, "")
		_ = j.job.Save(ctx, t.Token) // after an error the run is reported as lost until the redeemer records its end
	}
}

// takeTicketSlot serializes the Ticket calls of a lease, because revoking the offer of one call would disturb the offer
// of another. The caller must call done to free the slot.
func (le *Lease) takeTicketSlot(ctx context.Context) (done func(), err error) {
	le.mu.Lock()
	if le.ticketSlot == nil {
		le.ticketSlot = make(chan struct{}, 1)
	}
	slot := le.ticketSlot
	le.mu.Unlock()

	// ctx is checked first, since select would choose at random between a free slot and a context that is done.
	if ctx.Err() == nil {
		select {
		case slot <- struct{}{}:
			return func() { <-slot }, nil
		case <-ctx.Done():
		}
	}
	return nil, &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
}

// Redeem turns a ticket ([Lease.Ticket]) into a lease, and does not wait for a holder. A ticket gives at most one
// lease. The lease has a new token and is renewed by this Locker. It has a new, higher [Lease.Fence] if the original
// lease had one, or with [WithFencing]. The options for holding a lock apply: [WithTTL], [WithLabel], [WithMaxHold],
// [WithMinHold] and [WithoutRenewal]. A crash pause, period or tick comes with the ticket, and cannot be added here.
//
// A failed call restores the ticket on the nodes, and waits for that even if ctx has ended. Errors:
//   - a *[TicketError] if the ticket was already redeemed, has expired, or was lost, either by the nodes or by a Redeem
//     whose process was paused for its whole TTL;
//   - a *[ConfigError] if the ticket was altered, if it comes from a Locker with another number of nodes, max TTL or
//     key prefix, or if the list of nodes is not in force. The original ticket can still be redeemed elsewhere;
//   - a *[QuorumError] that matches [ErrNoQuorum] if too few nodes answered or simultaneous callers kept splitting the
//     vote, or the error of ctx if that ended. The ticket is unchanged, so try again;
//   - either of those last two together with [ErrRedeemUnknown] if answers were lost. The ticket may be used up; try
//     again to find out.
func (l *Locker) Redeem(ctx context.Context, ticket string, opts ...LockOption) (*Lease, error) {
	if err := l.checkTicketsKept(); err != nil {
		return nil, err
	}

	t, err := token.ReadTicket(ticket)
	if err != nil {
		return nil, err
	}
	if here := l.namespace(); t.Namespace != here {
		return nil, &ConfigError{"ticket", "", fmt.Sprintf("was issued by a Locker with %s, and this one has %s; redeem it with a Locker that has the same settings", t.Namespace, here)}
	}

	r := l.newRequest(kindRedeem, t.Name)
	r.ticket = t
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}

	// The caller may repeat the options that the ticket brings along, but cannot add a crash pause or a job.
	// fitOptions also sets the wait to 0, so a Redeem never enters a line.
	origin := lockSettings{leaseOptions: leaseOptions{bucket: t.Bucket}}
	if t.CrashMarker != "" {
		origin.crashPause = r.opts.crashPause
	}
	if t.Run != "" || !t.Recorded { // a ticket in data of 0.2 does not say whether it belongs to a job
		origin.period = r.opts.period
		origin.tick = r.opts.tick
		origin.schedule = r.opts.schedule
	}
	if err := l.fitOptions(callRedeem, &r.opts, &origin); err != nil {
		return nil, err
	}

	// A Redeem never nests, and continues the giver's run instead of beginning one. It keeps the giver's fencing and
	// the rest of its min hold.
	r.outer = nil
	r.opts.jobOptions = jobOptions{}
	r.opts.fencing = r.opts.fencing || t.Fence > 0
	r.opts.minHold = max(r.opts.minHold, clock.Of(t.MinHold, time.Millisecond))
	return r.dispatch(ctx)
}

// redeemTries limits the attempts of a Redeem that competes with another one. Each attempt takes its own round trips.
const redeemTries = 6

// redeem turns the call's ticket into a lease. After a failed attempt it reads the ticket's record, to choose the error
// or to retry a split vote.
func (r *request) redeem(ctx context.Context) (*Lease, error) {
	l := r.l
	t := r.ticket
	var records []*marker.Ticket
	for _, bucket := range l.nodes.Places(t.Name, t.Bucket) {
		records = append(records, marker.NewTicket(l.nodes, t.Name, l.nodes.RoutingKey(t.Name, bucket), t.Token))
	}

	for tries := 1; ; tries++ {
		lease, err := r.takeTicket(ctx, records)
		if err == nil || r.last == nil { // without an attempt, nothing was sent
			return lease, err
		}

		// Each node runs this read after the undo of the attempt, so it shows whether the ticket was restored.
		state := readTicket(context.WithoutCancel(ctx), t, records)
		if state.Dead {
			if err := l.nodes.RequireInForce(context.WithoutCancel(ctx), t.Name, t.Bucket); err != nil && !errors.Is(err, ErrNoQuorum) {
				return nil, err // the ticket may still be valid on the list of nodes that is in force
			}
			if len(records) == 1 {
				records[0].DeleteRemains(ctx, state)
			} else { // state shows only one of the places
				records[0].Discard(ctx, state)
				records[1].Discard(ctx, state)
			}
			return nil, &TicketError{Name: t.Name, Used: state.Used}
		}

		// The ticket is not dead, so a refusal must not match ErrHeld. With q.late the error matches ErrNoQuorum, which
		// tells the caller to try again.
		q, refused := asQuorum(err)
		refused = refused && q.isHeld()
		if refused {
			q.late = true
			q.Nodes = appendNode(q.Nodes, "all nodes", "redeem", errTicketOnTooFew)
		}

		// A node that got the attempt and is now silent may have used the ticket. The doubt lasts until a quorum shows
		// that the ticket can be redeemed.
		lostAnswers := r.maybeRedeemed || slices.ContainsFunc(state.Unanswered, r.last.wasSent)
		r.maybeRedeemed = lostAnswers && !state.Redeemable
		if r.maybeRedeemed {
			return nil, fmt.Errorf("%w; %w", err, ErrRedeemUnknown)
		}

		// Only a split vote with another redeemer is retried here.
		unspent := state.Redeemable || state.BeingRedeemed
		metAnother := refused && unspent
		if !metAnother || isFinal(err) || tries == redeemTries {
			return nil, err
		}
		if err := l.nodes.Sleep(ctx, r.opts.pauseAfter(tries), err); err != nil {
			return nil, err
		}
	}
}

// readTicket returns the state of a ticket. Of two records, that of the copy decides, since a client of 0.8 knows no other.
func readTicket(ctx context.Context, t *token.Ticket, records []*marker.Ticket) marker.TicketState {
	last := len(records) - 1
	for _, own := range records[:last] {
		if state, hasEnded := own.ReadOtherPlace(ctx); hasEnded {
			return state
		}
	}
	return records[last].Read(ctx, t.Recorded)
}

var errTicketOnTooFew = errors.New("too few of the nodes that answered have the ticket: other nodes are unreachable, or another caller is redeeming it; try again")

// takeTicket makes one attempt to redeem the ticket. Close waits for it, so that the ticket is always spent or
// restored.
func (r *request) takeTicket(ctx context.Context, records []*marker.Ticket) (*Lease, error) {
	l := r.l
	t := r.ticket
	l.admissions.enter()
	defer l.admissions.leave()

	lease, err := r.attempt(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, record := range records {
		record.Spend()
	}

	if t.CrashMarker != "" {
		lease.hold.markCrash()
	}
	if t.Run != "" {
		lease.job = marker.Resume(l.nodes, t.Name, t.Bucket, marker.Run{ID: t.Run, Tick: t.Tick, Period: t.Period})
	}
	return lease, nil
}

// namespace describes the settings that Lockers must share to redeem each other's tickets.
func (l *Locker) namespace() string {
	return fmt.Sprintf("%d nodes, max TTL %v, key prefix %q", len(l.nodes.Voters), l.settings.maxTTL, l.settings.prefix)
}
