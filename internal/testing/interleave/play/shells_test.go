//go:build instrumented

package play

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the usual run: a few processes on sound settings, whose servers and whose own
// callers make trouble, and which are closed in the middle of it.

// strange are callers whose own code is no help.
const (
	plain = iota
	slowBackoff
	callingBackoff
	panickingBackoff
	kinds
)

// wish is what a call wants.
type wish int

const (
	oneLock wish = iota
	askedLock
	readLock
	bothLocks
	permit
	wishes
)

// process is one Locker and its callers.
type process struct {
	w      *world
	id     int
	l      *redlock.Locker
	set    setting
	began  time.Time // when the Locker was made
	kind   int
	cut    []bool // no way to these nodes
	clock  clock
	closed bool

	reverses      bool      // the last multi-lock listed its locks in reverse
	strandedUntil time.Time // the end of the partition that cut it off together with an old master
}

// live lets a process work until it ends, and the next one after it where they are brief.
func (w *world) live(p *process) {
	for range 2 + w.rand.IntN(2) {
		w.all.Go(p.caller)
	}

	longest := trouble
	if *brief {
		longest /= 20
	}
	at, hung := w.upTo(longest), *brief || w.rand.IntN(2) == 0
	w.all.Go(func() {
		interleave.Sleep(at)
		if hung { // a process often ends because its servers are in trouble
			w.hang()
		}
		p.close()
		if *brief && !w.calm {
			w.live(w.begin(w.usual()))
		}
	})
}

// play is a whole run.
func (w *world) play() {
	w.serve(1 + 2*w.rand.IntN(2))
	for range 1 + w.rand.IntN(2) {
		p := w.begin(w.usual())
		if !*tame && w.rand.IntN(2) == 0 {
			p.kind = w.rand.IntN(kinds)
		}
	}
	w.init(w.processes[0])
	for _, p := range slices.Clone(w.processes) {
		w.live(p)
	}
	w.all.Go(w.faults)
	interleave.Sleep(trouble)
	w.s.Calm()
	w.calm = true
	w.all.Wait()
	w.regainVotes(w.begin(w.usual()))
}

// init seals the nodes.
func (w *world) init(p *process) {
	for errors.Is(p.l.InitForce(context.Background()), redlock.ErrNoQuorum) {
		continue // somebody was held up for too long
	}
}

// close ends a Locker. Its leases are over then.
func (p *process) close() {
	p.closed = true
	var before []*grant
	for _, g := range p.w.held {
		if g.p == p {
			before = append(before, g)
		}
	}
	defer p.w.calling("Close of %d", p.id)()
	if *orderly {
		_ = p.l.Shutdown(context.Background())
	}
	_ = p.l.Close()
	for _, g := range before {
		if g.ctx.Done() != nil && !over(g.ctx) {
			p.w.violated("process %d is closed, and the Context of its lease of %s is not done", p.id, g.name)
		}
	}
}

// caller wants names until its Locker is closed.
func (p *process) caller() {
	for {
		name := []string{"a", "b"}[p.w.rand.IntN(2)]
		kind := oneLock
		if *allKinds {
			kind = wish(p.w.rand.IntN(int(wishes)))
		}

		lease, err := p.acquire(name, kind)
		if errors.Is(err, redlock.ErrClosed) {
			return
		}

		pause := ttl / 10
		if lease != nil {
			p.hold(lease, kind == readLock)
		} else if errors.Is(err, redlock.ErrConfig) {
			pause = 10 * ttl // somebody has to see to that first
		}
		interleave.Sleep(p.w.upTo(pause))
	}
}

// acquire is one call.
func (p *process) acquire(name string, kind wish) (lease *redlock.Lease, err error) {
	w := p.w
	defer func() { _ = recover() }() // as a server does around its handlers
	ctx, cancel := context.WithTimeout(context.Background(), w.upTo(10*ttl))
	defer cancel()

	var opts []redlock.LockOption
	if w.rand.IntN(4) == 0 && kind <= askedLock {
		opts = append(opts, redlock.WithFair())
	}
	if w.rand.IntN(4) == 0 && !*orderly { // Shutdown does not wait for a lease whose max hold is up
		opts = append(opts, redlock.WithMaxHold(w.upTo(2*ttl)+time.Millisecond))
	}
	if p.kind != plain && w.rand.IntN(3) == 0 {
		opts = append(opts, redlock.WithBackoff(p.backoff))
	}

	if len(w.tickets[name]) > 0 && w.rand.IntN(2) == 0 {
		return p.redeem(ctx, w.drawTicket(name))
	}
	defer w.calling("Acquire of %s by %d", name, p.id)()
	if w.rand.IntN(4) == 0 {
		opts = append(opts, redlock.WithWait(0))
	} else if kind == askedLock {
		opts = append(opts, redlock.WithAsking())
	}
	return p.request(ctx, name, kind, opts)
}

// request calls the method that grants a wish.
func (p *process) request(ctx context.Context, name string, kind wish, opts []redlock.LockOption) (*redlock.Lease, error) {
	switch kind {
	case readLock:
		return p.l.AcquireShared(ctx, name, opts...)
	case bothLocks:
		p.reverses = !p.reverses
		if p.reverses { // another order makes another line, so that the two may share their polls
			return p.l.AcquireAll(ctx, []string{"b", "a"}, opts...)
		}
		return p.l.AcquireAll(ctx, []string{"a", "b"}, opts...)
	case permit:
		return redlock.NewSemaphore(p.l, "s", 2).Acquire(ctx, opts...)
	}
	return p.l.Acquire(ctx, name, opts...)
}

// drawTicket draws one of the latest tickets of a lock.
func (w *world) drawTicket(name string) string {
	given := w.tickets[name]
	return given[max(0, len(given)-1-w.rand.IntN(3))]
}

// redeem is a call with a ticket that others may have, too.
func (p *process) redeem(ctx context.Context, ticket string, opts ...redlock.LockOption) (*redlock.Lease, error) {
	defer p.w.calling("Redeem by %d", p.id)()
	lease, err := p.l.Redeem(ctx, ticket, opts...)
	if lease != nil && p.w.redeemed[ticket] {
		p.w.violated("process %d has %v by a ticket that gave a lease before", p.id, lease.Names())
	}
	p.w.redeemed[ticket] = p.w.redeemed[ticket] || lease != nil
	return lease, err
}

// backoff is a caller's own.
func (p *process) backoff(int) time.Duration {
	switch {
	case p.w.calm:
	case p.kind == slowBackoff:
		interleave.Sleep(10 * ttl)
	case p.kind == panickingBackoff:
		panic("back-off")
	case p.kind == callingBackoff:
		if lease, err := p.l.TryAcquire(context.Background(), "c"); err == nil {
			_ = lease.Release(context.Background())
		}
	}
	return ttl / 10
}

// hold is what a caller does with a lease.
func (p *process) hold(lease *redlock.Lease, reads bool) {
	w := p.w
	g := w.granted(p, lease, reads)
	name := g.name
	if *allKinds {
		lease.Wanted() // so that it hears of those who ask
	}

	interleave.Sleep(w.upTo([]time.Duration{p.set.ttl / 20, 4 * p.set.ttl}[w.rand.IntN(2)]))
	if w.rand.IntN(4) == 0 {
		end := w.calling("Extend of %s by %d", name, p.id)
		_ = lease.Extend(context.Background(), p.set.ttl)
		end()
	}

	// A lease that becomes a ticket is not released: whoever redeems the ticket holds the lock next.
	if *tickets && w.rand.IntN(2) == 0 {
		end := w.calling("Ticket of %s by %d", name, p.id)
		ticket, err := lease.Ticket(context.Background(), w.upTo(4*ttl))
		if end(); err == nil {
			w.gaveUp(g)
			w.tickets[name] = append(w.tickets[name], ticket)
			return
		}
	}

	w.gaveUp(g)
	defer w.calling("Release of %s by %d", name, p.id)()
	if err := lease.Release(context.Background()); *orderly && isCutShortByClose(err) {
		w.violated("Shutdown of process %d has not waited for the release of %s: %v", p.id, name, err)
	}
}

// isCutShortByClose reports whether a Release has failed since its Locker was closed.
func isCutShortByClose(err error) bool {
	if lost, ok := errtype.As[*redlock.LostError](err); ok {
		return lost.Reason == redlock.LostClosed
	}
	return errors.Is(err, redlock.ErrClosed)
}
