package simjobs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file plays tickets of hours, one after the other: each is given, waits, is redeemed, and is delivered again.

// TicketSettings chooses a variant of [Tickets].
type TicketSettings struct {
	Tickets int
	Calm    bool // no faults; duplicates and simultaneous redeemers still come
}

const (
	ticketTTL = 6 * time.Hour
	// settle is longer than any fault, and than the keys and the owed calls that a fault leaves behind.
	settle = 8 * ttl
)

type tickets struct {
	*world
	set       TicketSettings
	stranger  *process
	snapshots [3][]memnode.Snapshot

	leases []*redlock.Lease // those that may be valid
	fence  redlock.Fence    // the highest so far
}

// ticket is the scenario of one ticket. The world's mutex guards it while redeemers run.
type ticket struct {
	number  int
	text    string
	expires time.Time
	leases  int
	// exposed is set by what may cost the ticket its majority: a restart, a fault while it was given, or a Redeem
	// whose outcome is unknown or that was paused for longer than its TTL.
	exposed bool
}

// Tickets plays one seed. The violations are: a second lease from a ticket, two holders, a fencing token that does not
// rise, a ticket that was lost without a cause, and a used ticket that blocks the lock on healthy nodes.
func Tickets(t *testing.T, seed uint64, set TicketSettings) Result {
	t.Helper()
	return play(t, seed, func(w *world) {
		s := &tickets{world: w, set: set, stranger: w.start(0)}
		defer func() { _ = s.stranger.Close() }()
		for number := 0; number < set.Tickets && !w.isViolated(); number++ {
			k := &ticket{number: number}
			s.give(k)
			if k.text == "" {
				continue
			}
			s.travel(k)
			s.redeem(k)
			if k.leases == 0 {
				s.count("ticket lost")
				time.Sleep(time.Until(k.expires.Add(ttl)))
				continue
			}
			s.deliverAgain(k)
			s.requireFree(k, "was used")
		}
		w.regainVotes(s.stranger)
	})
}

func (s *tickets) isFaulty(oneIn int) bool { return !s.set.Calm && s.oneIn(oneIn) }

// granted judges a new lease against the others.
func (s *tickets) granted(k *ticket, lease *redlock.Lease, byTicket bool) {
	s.locked(func() {
		if byTicket {
			k.leases++
			if k.leases > 1 {
				s.violated("ticket %d gave a second lease", k.number)
			}
		}
		s.leases = slices.DeleteFunc(s.leases, func(l *redlock.Lease) bool { return l.Err() != nil })
		if lease.Err() != nil {
			return // its process was paused on the way
		}
		if len(s.leases) > 0 {
			s.violated("two holders at ticket %d", k.number)
		}
		if lease.Fence() <= s.fence {
			s.violated("fencing token %d after %d, at ticket %d", lease.Fence(), s.fence, k.number)
		}
		s.leases, s.fence = append(s.leases, lease), lease.Fence()
	})
}

// acquires lets the stranger acquire the lock and release it, which also heals.
func (s *tickets) acquires(k *ticket, wait time.Duration) error {
	lease, err := s.stranger.Acquire(s.t.Context(), name, redlock.WithFencing(), redlock.WithWait(wait))
	if err == nil {
		s.granted(k, lease, false)
		_ = lease.Release(s.t.Context())
	}
	return err
}

// recovered waits until all faults have ended and all nodes vote.
func (s *tickets) recovered() {
	s.tasks.Wait()
	for range 2 { // the first call seals the nodes that have restarted
		_ = s.stranger.Do(s.t.Context(), "other", func(context.Context) error { return nil }, redlock.WithWait(settle))
		time.Sleep(settle)
	}
}

// requireFree requires that the lock can be had within the max TTL, and a poll, once the nodes are healthy.
func (s *tickets) requireFree(k *ticket, why string) {
	s.recovered()
	if err := s.acquires(k, ttl+2*time.Second); err != nil {
		s.locked(func() { s.violated("ticket %d %s, and still blocks the lock: %v", k.number, why, err) })
	}
}

func (s *tickets) snapshot() {
	for i, n := range s.nodes {
		s.snapshots[i] = append(s.snapshots[i][max(0, len(s.snapshots[i])-7):], n.Snapshot())
	}
}

// restart restarts some nodes, each from one of its last snapshots.
func (s *tickets) restart(nodes int) {
	for _, i := range s.rand.Perm(3)[:nodes] {
		s.count("node restarts from a snapshot")
		old := pick(s.world, s.snapshots[i]...)
		restartFrom(s.nodes[i], &old)
	}
}

// troubled gives a call a fault of its process. The call has to use the returned context.
func (s *tickets) troubled(p *process, requests int) context.Context {
	ctx, cancel := context.WithCancel(s.t.Context())
	t := s.newTrap(requests, paused, crashed, deaf, cutOff, cancelled, cancelled)
	t.sprung = func() {
		s.count(t.fault)
		if t.fault == cancelled {
			cancel()
		}
	}
	s.t.Cleanup(cancel)
	p.arm(t)
	return ctx
}

// afflictSome gives one node a fault, or two, that begins within the next round trips. It reports whether one restarts.
func (s *tickets) afflictSome() (restarts bool) {
	for _, i := range s.rand.Perm(3)[:pick(s.world, 1, 1, 2)] {
		f := pick(s.world, nodeFaults...)
		restarts = restarts || f.name == nodeKilled.name
		s.afflict(i, f, time.Now().Add(s.upTo(4*time.Millisecond)-2*time.Millisecond), s.upTo(pick(s.world, time.Second, 3*ttl)))
	}
	return restarts
}

// give acquires the lock and calls Ticket, twice if need be, while the stranger tries to acquire the lock.
func (s *tickets) give(k *ticket) {
	giver := s.start(0)
	defer func() { _ = giver.Close() }()
	lease, err := giver.Acquire(s.t.Context(), name, redlock.WithFencing(), redlock.WithWait(settle))
	if err != nil {
		s.locked(func() { s.violated("the lock is not free before ticket %d: %v", k.number, err) })
		return
	}
	s.granted(k, lease, false)
	time.Sleep(s.upTo(pick(s.world, time.Millisecond, ttl)))
	s.snapshot()
	ctx := s.t.Context()
	if s.isFaulty(3) {
		ctx, k.exposed = s.troubled(giver, 4), true
	}
	if s.isFaulty(4) {
		s.afflictSome()
		k.exposed = true
	}
	if s.isFaulty(8) {
		s.restart(1)
		k.exposed = true
	}
	s.at(time.Now().Add(s.upTo(3*time.Millisecond)), func() { _ = s.acquires(k, time.Second) })
	k.text, err = lease.Ticket(ctx, ticketTTL)
	if err != nil && s.oneIn(2) {
		k.text, err = lease.Ticket(s.t.Context(), ticketTTL)
	}
	k.expires = time.Now().Add(ticketTTL)
	s.snapshot()
	_ = lease.Release(s.t.Context())
	s.recovered()
	switch {
	case err == nil:
		s.count("tickets")
	case giver.has(crashed):
		time.Sleep(ticketTTL) // to the nodes this is a ticket that nobody redeems
	default:
		s.count("Ticket failed")
		s.requireFree(k, "was not given")
	}
}

// travel lets hours pass, in which the stranger comes and nodes restart.
func (s *tickets) travel(k *ticket) {
	for range 3 {
		time.Sleep(s.upTo(ticketTTL / 4))
		s.snapshot()
		if s.isFaulty(12) {
			s.restart(pick(s.world, 1, 1, 2, 3))
			k.exposed = true
		}
		if s.isFaulty(4) && s.afflictSome() {
			k.exposed = true
		}
		if s.acquires(k, 0) == nil && !k.exposed {
			s.locked(func() { s.violated("a stranger has the lock of ticket %d", k.number) })
		}
		s.recovered()
	}
}

// redeem lets up to three processes redeem the ticket at once. If none has a lease, one more tries on healthy nodes.
func (s *tickets) redeem(k *ticket) {
	if s.isFaulty(3) && s.afflictSome() {
		k.exposed = true
	}
	s.at(time.Now().Add(s.upTo(8*time.Millisecond)), func() { _ = s.acquires(k, 0) })
	first := s.redeemers(k, pick(s.world, 1, 1, 2, 3), !s.set.Calm)
	if k.leases > 0 {
		return
	}
	exposed := k.exposed
	err := s.redeemers(k, 1, false)
	if k.leases > 0 {
		s.count("redeemed after a failed Redeem")
	} else if !exposed {
		s.locked(func() {
			s.violated("ticket %d was lost, and no Redeem said that its outcome is unknown: %v; then: %v", k.number, first, err)
		})
	}
}

// redeemers lets processes redeem the ticket within a round trip of each other, and returns their errors.
func (s *tickets) redeemers(k *ticket, n int, faults bool) error {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		p, ctx := s.start(0), s.t.Context()
		defer func() { _ = p.Close() }() // not before it has sent what it owes
		if faults && s.oneIn(2) {
			ctx = s.troubled(p, 5)
		}
		late, holds := s.upTo(time.Millisecond), s.upTo(pick(s.world, time.Millisecond, 2*ttl))
		all.Go(func() {
			time.Sleep(late)
			began := time.Now()
			lease, err := p.Redeem(ctx, k.text)
			errs[i] = err
			switch {
			case err == nil:
				s.granted(k, lease, true)
				time.Sleep(holds)
				_ = lease.Release(s.t.Context())
			case errors.Is(err, redlock.ErrRedeemUnknown) || p.has(crashed):
				s.count("Redeem with an unknown outcome")
				s.locked(func() { k.exposed = true })
			case errors.Is(err, redlock.ErrTicket) && time.Since(began) > ttl:
				s.count("Redeem paused until its keys expired")
				s.locked(func() { k.exposed = true })
			}
		})
	}
	time.Sleep(s.upTo(10 * time.Millisecond))
	s.snapshot()
	all.Wait()
	s.recovered()
	for _, err := range errs {
		if over := (*redlock.TicketError)(nil); errors.As(err, &over) && over.Used && k.leases == 0 {
			s.locked(func() { s.violated("ticket %d gave no lease, and a redeemer was told that it is used", k.number) })
		}
	}
	return errors.Join(errs...)
}

// deliverAgain restarts nodes from snapshots that may have the ticket, and redeems it once more, before or after the
// quarantine.
func (s *tickets) deliverAgain(k *ticket) {
	s.count("tickets redeemed")
	if s.oneIn(2) {
		_ = s.acquires(k, 0)
	}
	if s.isFaulty(2) {
		s.restart(1 + s.rand.IntN(3))
	}
	switch s.rand.IntN(3) {
	case 0:
		s.recovered()
	case 1:
		s.requireFree(k, "was used") // before the duplicate, whose Redeem would delete the keys itself
	}
	s.count("duplicates")
	_ = s.redeemers(k, 1+s.rand.IntN(2), false)
}
