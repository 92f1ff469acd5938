package redlock

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is how a lock passes from one process to another on purpose.
//
// A ticket carries the giver's token. Whoever redeems it has each node change that token for a fresh one, in one
// step. So the lock is never free in between, and of two who redeem a ticket at most one has a quorum.
//
// AskFor asks the holder to release. The request is a marker on the nodes with the holder's token in it, so it
// concerns no later holder.

var (
	// ErrGivenAway means that [Lease.Ticket] gave the lease away. It Is [ErrReleased].
	ErrGivenAway = fmt.Errorf("%w: its ticket has it now", ErrReleased)
	// ErrTicket means that a ticket gives no lease any more.
	ErrTicket = errors.New("redlock: ticket is over")
)

// TicketError says why a ticket gives no lease any more. It Is [ErrTicket].
type TicketError struct {
	Name string
	// Used: somebody came with it before, or Break ended it. Else it stood for too long.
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
// [ErrGivenAway] as its Context's cause, and [Locker.Redeem] makes a lease of the ticket, once, in
// this process or another one. Until then nobody has the name, and nobody else gets it. To take the
// lease back, redeem the ticket.
//
// The ticket stands for as long as is asked for, from above zero to 24 h, or for what is left of the
// TTL if that is more. After that time the name is free. This process may end meanwhile. A majority of
// the nodes has to remember the ticket: one that restarts without its data forgets it.
//
// The ticket is text for JSON, URLs and headers, of some 300 bytes. It is a secret as a
// [Lease.Token] is: whoever has it can have the name, or free it. So keep it out of logs.
//
// With an error the lease goes on: a *[QuorumError] if no majority confirmed the ticket in time; what ended a lease that is
// over; and a *[ConfigError] for a lease of several names, one that is shared, one with nested leases, and one of
// [WithRerun], whose run ends here. Inside [Locker.Do] the context ends, too, and Do returns ErrGivenAway.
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
		if le.tenancy != nil {
			t.Tenant = le.tenancy.Mark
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
	case le.period != nil && le.period.Rerun:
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

// Redeem makes a lease of a ticket ([Lease.Ticket]): with a token of its own, renewed here, and with a
// [Lease.Fence] above the giver's, if that had one. It does not wait. Of the options those count
// that say how to hold: [WithTTL], [WithLabel], [WithMaxHold], [WithMinHold], [WithoutRenewal].
//
// Errors: a *[TicketError] if the ticket was redeemed before, or stood for too long. A *[ConfigError] if it was
// changed on its way, or is of a Locker with other nodes or another prefix; it can still be redeemed
// elsewhere. A *[QuorumError] that Is [ErrNoQuorum] if too few nodes answered: try again. It may be used up
// then, if a majority took the change and their answers were lost. Of two who redeem a ticket at
// the same moment, one has the lease, or none, if each reached some of the nodes only.
// Then, too, the name is free when the time of the ticket is up.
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
	lease, err := r.dispatch(ctx)
	if q, ok := asQuorum(err); ok && q.held() {
		return nil, &TicketError{Name: t.Name, Used: r.last.marked()}
	}
	if err == nil && t.Tenant != "" {
		lease.tenancy = &marker.Tenancy{Note: marker.New(l.nodes, backend.TenantPrefix, t.Name, r.opts.bucket), Mark: t.Tenant}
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

// marked says that a node has seen the end of the token that an attempt was to take over.
func (o *owner) marked() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.HasSeenBreak()
}

// namespace is what lockers have alike that may redeem each other's tickets.
func (l *Locker) namespace() string {
	return fmt.Sprintf("%d nodes, max TTL %v, key prefix %q", len(l.nodes.Voters), l.settings.maxTTL, l.settings.prefix)
}

// AskFor asks whoever holds name to give it up, and does not wait: the holder hears of it within a third
// of its TTL, if it listens ([Lease.Wanted]), and decides. Nil also when nobody holds the name. Those who
// share it are not asked.
//
// Who is asked is the holder of this moment. To ask each one until the name is ours there is [WithAsking]. As
// [Locker.Inspect] it sees names that are locked with [WithBucket] if the Locker was made with it.
// A *[QuorumError] that Is [ErrNoQuorum]: too few nodes answered.
func (l *Locker) AskFor(ctx context.Context, name string) error {
	_, err := l.askFor(ctx, name)
	return err
}

// askFor says whom it asked, also where that may have failed.
func (l *Locker) askFor(ctx context.Context, name string) (token string, err error) {
	s, err := l.Inspect(ctx, name)
	if err != nil || s.Known && s.Token == "" {
		return "", err
	}
	n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
	if s.Token == "" {
		return "", l.nodes.NoMajority(name, 0, nil)
	}
	return s.Token, n.Write(ctx, s.Token, l.settings.maxTTL)
}

// WithAsking lets Acquire ask each holder that it waits for to give the name up, as [Locker.AskFor] does, once
// a second. With [WithFair] the caller is also the next one to have the name, before all who wait without: so
// does a preferred leader. Default: nobody is asked.
func WithAsking() LockOption {
	return lockOption(func(s *lockSettings) { s.asking = true })
}

// whileAsking waits, and asks the holders meanwhile.
func (r *request) whileAsking(ctx context.Context) (*Lease, error) {
	r.opts.asking = false
	names := r.names
	if names == nil {
		names = []string{r.name}
	}
	l, last := r.l, ""
	until, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	asking.Go(func() {
		for more := true; more; more = l.nodes.Pause(until, time.Second) {
			for _, name := range names {
				if token, _ := l.askFor(until, name); token != "" {
					last = token
				}
			}
		}
	})
	lease, err := r.dispatch(ctx)
	stop()
	asking.Wait()
	if lease != nil && last == lease.Token() { // it was ours by then
		for _, name := range names {
			n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
			_ = n.TakeBack(context.WithoutCancel(ctx), last)
		}
	}
	return lease, err
}

// Wanted returns a channel that is closed once somebody asks for the name, or for one of several
// ([Locker.AskFor], [WithAsking]), within a third of the TTL. The lease goes on until its holder
// releases it; then it goes to another process, not to a caller of this one. From the first call on
// the nodes are asked as often as for a renewal.
func (le *Lease) Wanted() <-chan struct{} {
	o := le.owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if le.gen != o.state.Generation {
		return nil // for ever, as nobody can want what is over
	}
	if o.wanted == nil {
		o.wanted = make(chan struct{})
		gen := le.gen // not the Lease: one that is forgotten is not renewed
		go func() { o.listens(gen) }()
	}
	return o.wanted
}

// listens looks once whether somebody asked for the name, and again later while the lease stands.
func (o *owner) listens(gen uint32) {
	l := o.l
	if o.check(gen) != nil || l.nodes.IsClosed() {
		return
	}
	for _, name := range o.state.Names() {
		n := marker.New(l.nodes, backend.AskPrefix, name, l.settings.lock.bucket)
		if n.Shows(context.Background(), o.state.ID) {
			o.mu.Lock()
			defer o.mu.Unlock()
			if o.state.Generation == gen {
				o.asked = true
				close(o.wanted)
			}
			return
		}
	}
	l.settings.clock.AfterFunc(o.state.TTL/3, func() { o.listens(gen) })
}
