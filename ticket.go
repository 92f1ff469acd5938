package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is how a lock passes from one process to another on purpose.
//
// A ticket carries the giver's token. Whoever redeems it has each node change that token for a fresh one, in one
// step. So the lock is never free in between, and of two who redeem a ticket at most one has a quorum.
//
// The keys of a ticket outlast the max TTL, so nothing of it can be left to expire. A record beside the lock says what
// has become of the ticket (package marker). Each step has its own undoing, which stays owed to a node that misses it,
// and any caller may delete the keys of a ticket that the records prove dead.
//
// Package redsync passes a lock on by its bare value instead (token.ByValue), which is at the end of this file.

var (
	// ErrGivenAway means that [Lease.Ticket] gave the lease away. It matches [ErrReleased].
	ErrGivenAway = fmt.Errorf("%w: its ticket has it now", ErrReleased)
	// ErrTicket means that a ticket can no longer be redeemed.
	ErrTicket = errors.New("redlock: ticket is over")
	// ErrRedeemUnknown is found in the chain of an error of [Locker.Redeem] whose answers were lost.
	ErrRedeemUnknown = errors.New("redlock: the outcome for the ticket is unknown: it gave no lease here, and may be used up; redeem it again to find out")
)

// TicketError says why a ticket can no longer be redeemed. It matches [ErrTicket].
type TicketError struct {
	Name string
	// Used is true if the ticket was already redeemed or was ended by Break, and false if it expired or the nodes
	// have lost it. Nodes that have restarted cannot tell, so false does not prove that nobody redeemed it.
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

// longestTicket bounds how long a message that was lost keeps the name.
const longestTicket = 24 * time.Hour

// Ticket gives the lease away, as text that can be sent to another process. The lease ends here, with
// [ErrGivenAway] as the cause of its Context. [Locker.Redeem] turns the ticket into a new lease, once, in any
// process. Until then the lock has no holder, and nobody else can acquire it. To take the lease back, redeem the
// ticket.
//
// The ticket is valid for the duration stands (above zero, at most 24 h), or for the rest of the TTL if that is
// longer. After that the lock is free. This process may exit meanwhile. A quorum of the nodes must keep the
// ticket. A node loses it whenever it may have forgotten that the ticket was used: by a restart, also with its data,
// a failover, also a planned one, or a moved slot.
// A node that is away during the call never gets it. So Ticket waits for all nodes that are not known to fail, at most
// for the node timeout. The rest of a min hold, a crash marker and a job's run go with the ticket.
//
// The ticket has about 300 bytes, and is safe for JSON, URLs and headers. Like a [Lease.Token] it is a secret:
// anybody who has it can acquire or free the lock. Keep it out of logs. Inside [Locker.Do], Ticket also cancels
// the function's context, and Do returns ErrGivenAway.
//
// A failed call leaves the lease as it was. If its answers are lost and the process ends, the next caller that finds
// the keys cuts them to the max TTL. So a longer lease, which only package redsync makes, is left with the max TTL. Errors:
//   - a *[QuorumError] if no quorum confirmed the ticket in time;
//   - the error of [Lease.Err] if the lease is already over;
//   - a *[ConfigError] for a multi-lock, a read lock, a lease with nested leases, and a lease with [WithRerun],
//     whose run ends in this process.
func (le *Lease) Ticket(ctx context.Context, validFor time.Duration) (string, error) {
	if validFor <= 0 || validFor > longestTicket {
		return "", &ConfigError{"ticket", validFor.String(), "must be valid for more than 0 and at most " + longestTicket.String()}
	}
	done, err := le.takeTicketSlot(ctx)
	if err != nil {
		return "", err
	}
	defer done()
	if err := le.ifTransferable(func() {}); err != nil {
		return "", err
	}
	o := le.owner
	o.l.releases.enter()
	defer o.l.releases.leave()
	t, event, err := le.giveAway(ctx, max(clock.CeilMillis(validFor), o.state.TTL))
	if err != nil {
		return "", err
	}
	le.cleanup.Stop()
	o.l.lines.RemoveHolder(&o.inLine)
	o.l.notifyReleased(ctx, event)
	return t.Text(), nil
}

// handOnRun puts the run of the lease, if it has one, into its ticket.
func (le *Lease) handOnRun(ctx context.Context, t *token.Ticket) {
	if le.job != nil {
		run := le.job.Record()
		t.Run, t.Tick, t.Period = run.ID, run.Tick, run.Period
		le.job.Conclude(marker.HandedOn, "")
		_ = le.job.Save(ctx, t.Token) // else the run reads as lost, until its redeemer records the end
	}
}

// takeTicketSlot lets one Ticket call of a lease go on at a time: the undoing of one would hit the offer of another.
func (le *Lease) takeTicketSlot(ctx context.Context) (done func(), err error) {
	le.mu.Lock()
	if le.ticketSlot == nil {
		le.ticketSlot = make(chan struct{}, 1)
	}
	slot := le.ticketSlot
	le.mu.Unlock()
	if ctx.Err() == nil {
		select {
		case slot <- struct{}{}:
			return func() { <-slot }, nil
		case <-ctx.Done():
		}
	}
	return nil, &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
}

// giveAway offers the ticket to the nodes, and ends the lease if a quorum has it. Close waits for it, so that the offer
// is confirmed or revoked.
func (le *Lease) giveAway(ctx context.Context, validFor time.Duration) (t token.Ticket, event ReleaseEvent, err error) {
	o := le.owner
	o.l.admissions.enter()
	defer o.l.admissions.leave()
	record, offer := marker.NewTicket(o.l.nodes, o.state.Name, o.state.RoutingKey, o.state.ID), o.l.token()
	record.LeaseTTL = o.state.TTL
	began := clock.Read(o.l.settings.clock)
	lacking, err := record.Offer(ctx, &o.state.Token, offer, validFor)
	if lacking && o.extend(ctx, o.state.TTL, le.gen) == nil { // which sets the key where it is missing
		_, err = record.Offer(ctx, &o.state.Token, offer, validFor)
	}
	if err == nil {
		t, event, err = le.endForTicket()
	}
	if err != nil {
		record.Revoke(offer)
		o.cutToMaxTTL(began)
		return t, event, cmp.Or(le.Err(), err)
	}
	ctx = context.WithoutCancel(ctx)
	record.Confirm(ctx, offer)
	le.handOnRun(ctx, &t)
	return t, event, nil
}

// cutToMaxTTL shortens the validity after an offer that failed, since any caller may have cut its keys. Only a lease of
// package redsync is that long.
func (o *owner) cutToMaxTTL(offered clock.Moment) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isLong() {
		o.state.Shorten(offered, o.l.settings.maxTTL)
		o.schedule()
	}
}

// endForTicket ends the lease, if it still stands, and returns its ticket.
func (le *Lease) endForTicket() (t token.Ticket, event ReleaseEvent, err error) {
	o := le.owner
	err = le.ifTransferable(func() {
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
		le.end = s.Validity.Until()
		le.givenAway.Store(true)
		o.cancelAll(ErrGivenAway)
		s.GiveAway()
		o.l.sched.Drop(&o.due)
		o.wakeExtenders()
	})
	runtime.KeepAlive(le)
	return t, event, err
}

// ifTransferable runs do under the mutex if the lease can be given away, or says why not.
func (le *Lease) ifTransferable(do func()) error {
	o := le.owner
	o.mu.Lock()
	fx, err := o.checkLocked(le.gen)
	switch {
	case err != nil:
	case le.isHandleClosedLocked():
		err = ErrReleased
	case o.state.Several != nil || o.state.Shared || o.handles.openCount() > 1:
		err = &ConfigError{"ticket", "", "needs a single exclusive lock without nested leases; release nested leases first, or let the other process acquire the locks itself"}
	case le.job != nil && le.rerun:
		err = &ConfigError{"ticket", "", "would end the run, and another host would repeat it; leave WithRerun out"}
	default:
		do()
	}
	o.mu.Unlock()
	o.apply(&fx)
	return le.explainReleased(err)
}

// explainReleased is an error of a lease that is over, which its ticket may have ended.
func (le *Lease) explainReleased(err error) error {
	if err == ErrReleased && le.givenAway.Load() { //nolint:errorlint // it is never wrapped here
		return ErrGivenAway
	}
	return err
}

// Redeem turns a ticket ([Lease.Ticket]) into a lease, and does not wait for a holder. A ticket gives one lease at most.
// The lease has a token of its own and is renewed by this Locker. It has a new, higher [Lease.Fence] if the original
// lease had one, or with [WithFencing]. The options on how to hold a lock apply: [WithTTL], [WithLabel], [WithMaxHold],
// [WithMinHold] and [WithoutRenewal]. A crash pause, period or tick comes with the ticket, and cannot be added here.
//
// A failed call puts the ticket back, and waits for that, also after ctx has ended. Errors:
//   - a *[TicketError] if the ticket was already redeemed, has expired, or was lost: by the nodes, or by a Redeem
//     whose process stood still for its whole TTL;
//   - a *[ConfigError] if the ticket was altered, or comes from a Locker with another number of nodes, max TTL or
//     key prefix. The original can still be redeemed elsewhere. A list of nodes that is not in force is one, too;
//   - a *[QuorumError] that matches [ErrNoQuorum] if too few nodes answered, or simultaneous callers kept splitting
//     them, and the error of ctx if that ended. The ticket is as it was, so try again;
//   - either of those with [ErrRedeemUnknown] if answers were lost, so that the ticket may be used up. Try again, too.
func (l *Locker) Redeem(ctx context.Context, ticket string, opts ...LockOption) (*Lease, error) {
	t, err := token.ReadTicket(ticket)
	if err != nil {
		return nil, err
	}
	if here := l.namespace(); t.Namespace != here {
		return nil, &ConfigError{"ticket", "", fmt.Sprintf("was issued by a Locker with %s, and this one has %s; redeem it with a Locker that has the same settings", t.Namespace, here)}
	}
	r := &request{l: l, name: t.Name, opts: l.settings.lock, ticket: t}
	if err := r.applyOptions(ctx, opts); err != nil {
		return nil, err
	}
	origin := lockSettings{leaseOptions: leaseOptions{bucket: t.Bucket}}
	if t.CrashMarker != "" {
		origin.crashPause = r.opts.crashPause
	}
	if t.Run != "" || !t.Recorded { // an older version does not say whether it was of a job
		origin.period, origin.tick, origin.schedule = r.opts.period, r.opts.tick, r.opts.schedule
	}
	if err := l.fitOptions(callRedeem, &r.opts, &origin); err != nil {
		return nil, err
	}
	r.outer, r.opts.jobOptions = nil, jobOptions{}
	r.opts.fencing = r.opts.fencing || t.Fence > 0
	r.opts.minHold = max(r.opts.minHold, time.Duration(t.MinHold)*time.Millisecond)
	return r.dispatch(ctx)
}

// redeemTries is how often a Redeem tries that meets another one. Each try takes its own round trips.
const redeemTries = 6

// redeem takes the ticket of the call, or finds out why that has failed.
func (r *request) redeem(ctx context.Context) (*Lease, error) {
	l, t := r.l, r.ticket
	record := marker.NewTicket(l.nodes, t.Name, l.nodes.RoutingKey(t.Name, t.Bucket), t.Token)
	for tries := 1; ; tries++ {
		lease, err := r.takeTicket(ctx, record)
		if err == nil || r.last == nil {
			return lease, err
		}
		state := record.Read(context.WithoutCancel(ctx), t.Recorded) // behind the undoing, on each node
		if state.Dead {
			if err := l.nodes.RequireInForce(context.WithoutCancel(ctx), t.Name, t.Bucket); err != nil && !errors.Is(err, ErrNoQuorum) {
				return nil, err // the ticket may stand on the list that is in force
			}
			record.DeleteRemains(ctx, state)
			return nil, &TicketError{Name: t.Name, Used: state.Used}
		}
		q, refused := asQuorum(err)
		if refused = refused && q.isHeld(); refused {
			q.late, q.Nodes = true, appendNode(q.Nodes, "all nodes", "redeem", errTicketOnTooFew)
		}
		if !state.Redeemable && slices.ContainsFunc(state.Unanswered, func(i int) bool { return l.nodes.Voters[i].WasSent(&r.last.state.Token) }) {
			return nil, fmt.Errorf("%w; %w", err, ErrRedeemUnknown)
		}
		if metAnother := refused && (state.Redeemable || state.BeingRedeemed); !metAnother || isFinal(err) || tries == redeemTries {
			return nil, err
		}
		if err := l.nodes.Sleep(ctx, max(r.opts.backoff(tries), time.Millisecond), err); err != nil {
			return nil, err
		}
	}
}

var errTicketOnTooFew = errors.New("too few of the nodes that answered have the ticket: other nodes are unreachable, or another caller is redeeming it; try again")

// takeTicket is one attempt of a Redeem. Close waits for it, so that the ticket is spent or put back.
func (r *request) takeTicket(ctx context.Context, record *marker.Ticket) (*Lease, error) {
	l, t := r.l, r.ticket
	l.admissions.enter()
	defer l.admissions.leave()
	lease, err := r.attempt(ctx, nil)
	if err != nil {
		return nil, err
	}
	record.Spend()
	if t.CrashMarker != "" {
		lease.owner.markCrash()
	}
	if t.Run != "" {
		lease.job = marker.Resume(l.nodes, t.Name, t.Bucket, marker.Run{ID: t.Run, Tick: t.Tick, Period: t.Period})
	}
	return lease, nil
}

// sweepTickets deletes the keys of dead tickets that stand in a caller's way, and returns whether there were any.
func (l *Locker) sweepTickets(ctx context.Context, s *inspect.Snapshot, bucket string) (swept bool) {
	for _, long := range s.Outlasting(l.settings.maxTTL) {
		swept = marker.NewTicket(l.nodes, strings.TrimPrefix(long.Key, l.settings.prefix), cmp.Or(bucket, long.Key), long.Token).Sweep(ctx) || swept
	}
	return swept
}

// sweepAt frees node i, which refuses the renewals of a lease, from a dead ticket: the lease may need that node yet.
func (o *owner) sweepAt(i int) {
	defer o.sweeping.Store(false)
	if s := inspect.Probe(context.Background(), o.l.nodes, &o.state.Token, []int{i}); s != nil {
		o.l.sweepTickets(context.Background(), s, o.opts.bucket)
	}
}

// namespace is what lockers have alike that may redeem each other's tickets.
func (l *Locker) namespace() string {
	return fmt.Sprintf("%d nodes, max TTL %v, key prefix %q", len(l.nodes.Voters), l.settings.maxTTL, l.settings.prefix)
}

// ByValue returns the option with these terms added. It is for package redsync, which finds the method by a type
// assertion. No program can name its argument, so none can give up the quarantine's protection by an option.
func (f lockOption) ByValue(terms *token.ByValue) LockOption {
	return lockOption(func(s *lockSettings) {
		f(s)
		if s.byValue = terms; terms.Value != "" {
			s.label = "" // an acquire with a label takes a key that has the same value for its own
		}
		if terms.Adopts { // it is no new grant
			s.fencing, s.crashPause, s.jobOptions = false, 0, jobOptions{}
		}
	})
}

// adopt makes a lease of the keys that have the call's value, by one round of extends. A failure is not undone: the keys
// may be those of a holder elsewhere.
func (r *request) adopt(ctx context.Context) (*Lease, error) {
	l := r.l
	l.prepareNodes(ctx)
	o := r.newAttempt(nil)
	o.state.RoundStart = clock.Read(l.settings.clock)
	for i, v := range l.nodes.Voters {
		v.Submit(&node.Call{Op: backend.Extend, Node: int32(i), Token: &o.state.Token, TTL: o.state.TTL, Sink: adoption{o}, Patient: true}, o.state.RoundStart, false)
	}
	if err := o.decide(ctx, o.awaitVerdict(ctx)); err != nil {
		return nil, err
	}
	if err := l.nodes.Deployment.ForeignError(); err != nil { // nodes may go on renewing then, but give no new lease
		return nil, err
	}
	o.startScheduling()
	o.extendToAllNodes(ctx)
	return newLease(ctx, o), nil
}

// isLong reports whether the token's keys outlast a quarantine, as only those of package redsync can.
func (o *owner) isLong() bool { return o.state.TTL > o.l.settings.maxTTL }

// extendToAllNodes writes a long lease that was just won to the nodes beyond its quorum, by a round of extends. Only their keys let
// it outlast the restart of a node. A node in quarantine got no acquire, and a slow one gets none if the program exits. So
// spread waits for all, for at most a twentieth of the TTL, as redsync does. No caller has the lease yet.
func (o *owner) extendToAllNodes(ctx context.Context) {
	if !o.isLong() || len(o.state.Nodes) == 1 {
		return
	}
	o.mu.Lock()
	o.decided = o.l.newSignal()
	o.mu.Unlock()
	if sent, _ := o.beginExtend(o.state.TTL, o.state.Generation); sent && !o.opts.byValue.FailsFast {
		ctx, cancel := context.WithTimeout(ctx, o.state.TTL/20)
		defer cancel()
		_ = o.await(ctx) // the lease stands without them
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recycleSignal()
}

// awaitUndo waits until the nodes that had set the long key of a failed attempt have run its undoing: a program may exit at the error.
func (o *owner) awaitUndo(ctx context.Context) {
	if !o.isLong() {
		return
	}
	var set []int
	o.mu.Lock()
	for i := range o.state.Nodes {
		if o.state.Nodes[i].Code == backend.OK {
			set = append(set, i)
		}
	}
	o.mu.Unlock()
	if set != nil { // a node runs its calls in order
		inspect.Probe(ctx, o.l.nodes, &o.state.Token, set)
	}
}

// adoption counts the answers to the extends of adopt as the votes of an acquire.
type adoption struct{ owner *owner }

// Answered takes the answer of one node.
func (a adoption) Answered(c *node.Call, answer *node.Answer) {
	a.owner.Answered(&node.Call{Op: backend.Acquire, Node: c.Node}, protocol.AdoptionVote(answer))
}
