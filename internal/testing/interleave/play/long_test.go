//go:build instrumented

package play

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the storms' leases whose TTL exceeds the max TTL, which is stormTTL, and what must hold for them.

// longTTL returns the TTL of the long leases.
func (s *storm) longTTL() time.Duration {
	switch {
	case s.group == nil:
		return 3 * stormTTL
	case s.workload.tickets:
		return failoverTTL // a replica may keep a ticket that was redeemed
	}
	return time.Hour // a released key that came back would block the rest of the run
}

// longHold returns for how long a long lease is held at most, or keeps others waiting.
func (s *storm) longHold() time.Duration { return min(s.longTTL(), failoverTTL) }

// terms are the bits that say how a caller gets and keeps its keys.
type terms int

const (
	bornLong  terms = 1 << iota // by WithTTL; otherwise by Extend
	unrenewed                   // WithoutRenewal
	allTerms
)

// drawTerms draws the terms of a call.
func (s *storm) drawTerms() terms {
	if s.workload.long && s.rand.IntN(3) == 0 {
		return terms(s.rand.IntN(int(allTerms)))
	}
	return s.usualTerms
}

func (t terms) options(longTTL time.Duration) (opts []redlock.LockOption) {
	if t&bornLong != 0 {
		opts = append(opts, redlock.WithTTL(longTTL))
	}
	if t&unrenewed != 0 {
		opts = append(opts, redlock.WithoutRenewal())
	}
	return opts
}

// holdLong works under a long lease, which was asked for at the given time. The holder does not stop if it is lost.
func (s *storm) holdLong(g *grant, t terms, asked time.Time) {
	longTTL := s.longTTL()
	earliest := asked.Add(longTTL - stormTTL/3) // a hand-over may come with keys that are so old
	if t&bornLong == 0 {
		earliest = time.Now().Add(longTTL - time.Millisecond)
		if g.lease.Extend(context.Background(), longTTL) != nil {
			return
		}
	}
	latest := time.Now().Add(longTTL + stormTimeout)

	granted, firstUntil := time.Now(), g.until()
	check := func() {
		s.checkUntil(g)
		isLengthening := t == bornLong && g.until().Equal(firstUntil) // a lease that renews itself does not wait for that
		if !isLengthening || s.faults.punctual && time.Since(granted) > stormTimeout {
			s.checkKeysStay(g, earliest)
		}
		if t != bornLong {
			s.checkKeysExpire(g, latest)
		}
	}

	check()
	interleave.Sleep(s.upTo(briefHold))
	if s.rand.IntN(3) == 0 {
		s.sleepUnlessCalm(s.upTo(s.longHold() + stormTTL))
	}
	check()

	if err := g.lease.Err(); err != nil && s.faults.punctual && time.Until(earliest) > briefHold {
		s.violated("process %d has lost %s without a fault: %v", g.p.id, g.name, err)
	}
}

// observeCalls records the calls that may give a validity, and requires that no attempt asks for a long key.
func (s *storm) observeCalls(n *memnode.Node, calls []backend.Call) {
	for i := range calls {
		c := &calls[i]
		if c.Op != backend.Acquire && c.Op != backend.Extend {
			continue
		}
		if c.Op == backend.Acquire && c.TTL > stormTTL {
			s.violated("an attempt, which may fail, asks for %s for %v", c.Key, c.TTL)
		}
		if s.confirmed[c.Token] == nil {
			s.confirmed[c.Token] = make(map[*memnode.Node]time.Time)
		}
		s.confirmed[c.Token][n] = time.Now()
	}
}

// isOnQuorum reports whether holds is true of a quorum of the nodes.
func (s *storm) isOnQuorum(holds func(*memnode.Node) bool) bool {
	count := 0
	for _, n := range s.nodes {
		if holds(n) {
			count++
		}
	}
	return count > len(s.nodes)/2
}

// checkUntil requires that a lease is valid for at most the max TTL after a quorum last heard of it.
func (s *storm) checkUntil(g *grant) {
	until, recent := g.until(), 0
	for _, heard := range s.confirmed[g.lease.Token()] { // also on masters that have been replaced since
		if until.Sub(heard) <= stormTTL {
			recent++
		}
	}
	if recent <= len(s.nodes)/2 {
		s.violated("process %d trusts %s for more than the max TTL after the last round", g.p.id, g.name)
	}
}

// checkKeysStay requires, where no node loses data, that a quorum keeps the keys until end, even if the lease is lost.
func (s *storm) checkKeysStay(g *grant, end time.Time) {
	token := g.lease.Token()
	for _, name := range g.lease.Names() {
		stays := func(n *memnode.Node) bool { return timeLeft(n, name, token) >= time.Until(end) }
		if s.faults.tidy && !s.isOnQuorum(stays) {
			s.violated("no quorum keeps %s for the %v that process %d has left of its TTL", name, time.Until(end), g.p.id)
		}
	}
}

// checkKeysExpire requires, where nothing is delayed, that no long key outlasts end. Readers share their key's expiry.
func (s *storm) checkKeysExpire(g *grant, end time.Time) {
	if !s.faults.punctual || g.reads {
		return
	}
	name, token := g.lease.Names()[0], g.lease.Token()
	for i, n := range s.nodes {
		if left := timeLeft(n, name, token); left > max(time.Until(end), stormTTL) {
			s.violated("node %d keeps %s for %v beyond its TTL", i, name, left-time.Until(end))
		}
	}
}

// timeLeft returns the TTL of a lock's key on n, or zero if the key lacks the token.
func timeLeft(n *memnode.Node, name, token string) time.Duration {
	for _, key := range n.Keys() {
		if untagged(key) == keyPrefix+name && slices.Contains(holders(n, key), token) {
			_, left, _ := n.Get(key)
			return left
		}
	}
	return 0
}
