package redlock

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is how a lock passes from one process to another on purpose.
//
// A ticket carries the giver's token. Whoever redeems it has each node change that token for a fresh one, in one
// step. So the lock is never free in between, and of two who redeem a ticket at most one has a quorum.

var (
	// ErrGivenAway means that [Lease.Ticket] gave the lease away. It matches [ErrReleased].
	ErrGivenAway = fmt.Errorf("%w: its ticket has it now", ErrReleased)
	// ErrTicket means that a ticket can no longer be redeemed.
	ErrTicket = errors.New("redlock: ticket is over")
)

// TicketError says why a ticket can no longer be redeemed. It matches [ErrTicket].
type TicketError struct {
	Name string
	// Used is true if the ticket was already redeemed or was ended by Break, and false if it expired.
	Used bool
}

func (e *TicketError) Error() string {
	why := "its time is up, or it is of other nodes"
	if e.Used {
		why = "somebody redeemed it before, or ended it with Break"
	}
	return fmt.Sprintf("redlock: the ticket for %q is over: %s; acquire the name instead, or get a new ticket from its holder", e.Name, why)
}

// Is reports whether target is [ErrTicket].
func (e *TicketError) Is(target error) bool { return target == ErrTicket }

// longestTicket bounds how long a message that was lost keeps the name.
const longestTicket = 24 * time.Hour

// Ticket gives the lease away, as text that can be sent to another process. The lease ends here, with
// [ErrGivenAway] as the cause of its Context. [Locker.Redeem] turns the ticket into a new lease, once, in any
// process. Until then the lock has no holder, and nobody else can acquire it. To take the lease back, redeem the
// ticket.
//
// The ticket is valid for the duration stands (above zero, at most 24 h), or for the rest of the TTL if that is
// longer. After that the lock is free. This process may exit meanwhile. A quorum of the nodes must keep the
// ticket, and a node that restarts without its data loses it.
//
// The ticket has about 300 bytes, and is safe for JSON, URLs and headers. Like a [Lease.Token] it is a secret:
// anybody who has it can acquire or free the lock. Keep it out of logs. Inside [Locker.Do], Ticket also cancels
// the function's context, and Do returns ErrGivenAway.
//
// A failed call does not end the lease. Errors:
//   - a *[QuorumError] if no quorum confirmed the ticket in time;
//   - the error of [Lease.Err] if the lease is already over;
//   - a *[ConfigError] for a multi-lock, a read lock, a lease with nested leases, and a lease with [WithRerun],
//     whose run ends in this process.
func (le *Lease) Ticket(ctx context.Context, stands time.Duration) (string, error) {
	if stands <= 0 || stands > longestTicket {
		return "", &ConfigError{"ticket", stands.String(), "must stand for more than 0 and at most " + longestTicket.String()}
	}
	o := le.owner
	if err := le.givable(func() {}); err != nil {
		return "", err
	}
	if err := o.extend(ctx, max(clock.CeilMillis(stands), o.state.TTL), le.gen); err != nil {
		return "", le.ending(err)
	}
	var t token.Ticket
	var event ReleaseEvent
	err := le.givable(func() {
		s, now := &o.state, clock.Read(o.l.settings.clock)
		t = token.Ticket{Name: s.Name, Token: s.ID, Place: o.l.namespace(), Bucket: o.opts.bucket}
		if s.Fence != nil {
			t.Fence = s.Fence.Value
		}
		if o.marked {
			t.Tenant = s.ID
		}
		event = ReleaseEvent{Names: s.Names(), Held: now.Mono - s.HeldSince.Mono, Left: s.Validity.Left(now.Instant)}
		le.end = s.Validity.Until()
		le.given.Store(true)
		o.cancelAll(ErrGivenAway)
		s.GiveAway()
		o.wakeExtenders()
	})
	runtime.KeepAlive(le)
	if err != nil {
		return "", err
	}
	le.cleanup.Stop()
	o.l.lines.Ended(&o.inLine, false)
	o.l.tellReleased(ctx, event)
	return t.Text(), nil
}

// givable runs do under the mutex if the lease can be given away, or says why not.
func (le *Lease) givable(do func()) error {
	o := le.owner
	o.mu.Lock()
	n, err := o.checked(le.gen)
	switch {
	case err != nil:
	case le.gone():
		err = ErrReleased
	case o.state.Several != nil || o.state.Shared || o.handles.open() > 1:
		err = &ConfigError{"ticket", "", "is for one name that is held alone, without nested leases; release those first, or let the other side acquire the names"}
	case le.job != nil && le.rerun:
		err = &ConfigError{"ticket", "", "would end the run, and another host would repeat it; leave WithRerun out"}
	default:
		do()
	}
	o.mu.Unlock()
	o.apply(&n)
	return le.ending(err)
}

// ending is an error of a lease that is over, which its ticket may have ended.
func (le *Lease) ending(err error) error {
	if err == ErrReleased && le.given.Load() { //nolint:errorlint // it is never wrapped here
		return ErrGivenAway
	}
	return err
}

// Redeem turns a ticket ([Lease.Ticket]) into a lease, and does not wait. The lease has a token of its own and is
// renewed by this Locker. If the original lease had a fencing token, the new [Lease.Fence] is higher. Only the
// options on how to hold a lock apply: [WithTTL], [WithLabel], [WithMaxHold], [WithMinHold] and [WithoutRenewal].
//
// Errors:
//   - a *[TicketError] if the ticket was already redeemed, or has expired;
//   - a *[ConfigError] if the ticket was altered, or comes from a Locker with another number of nodes, max TTL or
//     key prefix. The original can still be redeemed elsewhere;
//   - a *[QuorumError] that matches [ErrNoQuorum] if too few nodes answered. Try again; but the ticket may be
//     used up, if a quorum applied the change and the answers were lost.
//
// Of two callers that redeem a ticket simultaneously one gets the lease, or neither if each reached only some of
// the nodes. In that case, too, the lock is free when the ticket expires.
func (l *Locker) Redeem(ctx context.Context, ticket string, opts ...LockOption) (*Lease, error) {
	t, err := token.ReadTicket(ticket)
	if err != nil {
		return nil, err
	}
	if here := l.namespace(); t.Place != here {
		return nil, &ConfigError{"ticket", "", fmt.Sprintf("is of a Locker with %s, and this one has %s; redeem it where both are alike", t.Place, here)}
	}
	r := &request{l: l, name: t.Name, opts: l.settings.lock, ticket: t}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	r.outer, r.opts.waitOptions, r.opts.jobOptions = nil, waitOptions{}, jobOptions{}
	r.opts.bucket, r.opts.fencing = t.Bucket, t.Fence > 0
	lease, err := r.acquire(ctx)
	if q, ok := asQuorum(err); ok && q.held() {
		return nil, &TicketError{Name: t.Name, Used: r.last.sawMark()}
	}
	if err == nil && t.Tenant != "" {
		lease.owner.markCrash()
	}
	return lease, err
}

// sweep ends the giver's token on a node that was away when its ticket was redeemed: it would stand there for
// as long as the ticket was to, and cost the name a vote.
func (o *owner) sweep(at int) {
	s := &o.state
	end := &backend.Call{Op: backend.Break, Key: s.Key, Spot: s.Spot, Token: s.From, MarkKey: backend.MarkKey(s.Key, s.From), LabelKey: backend.LabelKey(s.Key), TTL: o.l.settings.maxTTL}
	o.l.nodes.Voters[at].Submit(&node.Call{Op: end.Op, Node: int32(at), Own: end}, clock.Quick(o.l.settings.clock), false) // #nosec G115 -- a few nodes
}

// sawMark says that a node has seen the end of the token that an attempt was to take over.
func (o *owner) sawMark() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.HasSeenBreak()
}

// namespace is what lockers have alike that may redeem each other's tickets.
func (l *Locker) namespace() string {
	return fmt.Sprintf("%d nodes, max TTL %v, key prefix %q", len(l.nodes.Voters), l.settings.maxTTL, l.settings.prefix)
}
