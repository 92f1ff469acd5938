//go:build instrumented

package play

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
	"github.com/redlock-go/redlock/redsync"
)

// This file is the storms of package redsync, whose leases are valid for their whole expiry. On plain servers they suit
// only faults that lose no data while the holder is cut off. For failovers see isUnprotected.

// mutex returns a mutex of the contested lock, whose expiry outlasts any run on plain servers. On a group the expiry is
// shorter, because a replica may keep a key that was unlocked by its value, which then blocks the lock until it expires.
func (p *process) mutex(opts ...redsync.Option) *redsync.Mutex {
	m, _ := p.drawMutex(opts...)
	return m
}

// drawMutex is like mutex, and also reports whether the value may recur.
func (p *process) drawMutex(opts ...redsync.Option) (m *redsync.Mutex, recurs bool) {
	expiry := 10 * time.Minute
	if p.w.storm.group != nil {
		expiry = failoverTTL
	}
	opts = append(opts, redsync.WithExpiry(expiry), redsync.WithTries(2), redsync.WithRetryDelay(stormTTL/5))
	recurs = !p.w.storm.faults.tidy && p.w.rand.IntN(2) == 0
	if recurs { // the deletes of such a mutex are never owed
		opts = append(opts, redsync.WithSetNXOnExtend())
	}
	return redsync.Over(p.l).NewMutex(contested, opts...), recurs
}

// useMutexes is a caller that must not lose a mutex, except in a failover. It often keeps one until the faults are over.
func (s *storm) useMutexes(p *process) {
	defer s.calling("the mutexes of %d", p.id)()
	for ; !s.calm || s.owed > 0; s.sleepUnlessCalm(s.upTo(stormTTL)) {
		m, recurs := p.drawMutex()
		if m.Lock() != nil {
			continue
		}
		g := s.granted(p, m.Lease(), false)
		s.countGrant(g)
		s.mutexLeases = append(s.mutexLeases, g.lease)

		interleave.Sleep(s.upTo(briefHold))
		for !s.calm && s.rand.IntN(4) > 0 {
			s.sleepUnlessCalm(s.upTo(8 * stormTTL))
			if err := m.Lease().Err(); err != nil && s.group == nil {
				s.violated("process %d has lost its mutex: %v", p.id, err)
			}
			_, _ = m.Extend() // this may replace the lease
			s.mutexLeases = append(s.mutexLeases, m.Lease())
		}

		s.checkKeysStay(g, g.until())
		s.gaveUp(g)
		isOwnLease := m.Lease() == g.lease && g.lease.Err() == nil // otherwise the mutex unlocks by its value
		if _, _ = m.Unlock(); isOwnLease && !recurs {
			s.freedValues[m.Value()] = true
		}
	}
}

// awaitSettledMutex waits for a holder that has had the time to refill the nodes outside its quorum. Until then a
// restart may leave it a minority of keys, which looks like an unlock by value.
func (s *storm) awaitSettledMutex() {
	settled := func(g *grant) bool { return time.Since(g.since) > 3*stormTTL/4 }
	for s.workload.mutexes && !slices.ContainsFunc(s.held, settled) {
		interleave.Sleep(briefHold)
	}
}

// keepFewNodes is endStalls, and leaves a single server in half of the runs.
func (s *storm) keepFewNodes() {
	s.endStalls()
	if s.rand.IntN(2) == 0 {
		s.nodes = s.nodes[:1]
	}
}

// forgetTogether makes a quorum of the nodes, or more, lose their data at once: by a flush, or by a restart whose outage may
// outlast the max TTL.
func (s *storm) forgetTogether() {
	for range 2 {
		s.awaitSettledMutex()
		hit := s.nodes[s.rand.IntN(len(s.nodes)-len(s.nodes)/2):]
		forget := (*memnode.Node).Flush
		if s.rand.IntN(3) > 0 {
			forget = (*memnode.Node).Forget
			for _, n := range hit {
				n.Kill()
			}
			interleave.Sleep(s.upTo(2 * stormTTL))
		}

		for _, n := range hit {
			forget(n)
		}
		interleave.Sleep(seal.Quarantine(stormTTL) + stormTTL)
	}
}

// unlockByValue unlocks a mutex behind its holder's back, in one of the scenes of test/model/refill.pml. The run has no
// other callers, whose keys would keep the value from coming back.
func (s *storm) unlockByValue() {
	s.endStalls()
	holder := s.processes[0]
	m := holder.mutex()
	for m.Lock() != nil {
		interleave.Sleep(briefHold)
	}
	s.mutexLeases = append(s.mutexLeases, m.Lease())
	value, quorum := m.Value(), len(s.nodes)/2+1
	interleave.Sleep(briefHold + s.upTo(stormTTL))
	holder.cut[0] = true
	interleave.Sleep(s.upTo(stormTTL))
	holder.cutOff()
	interleave.Sleep(stormTTL / 3) // no successful round overlaps the unlock

	switch s.rand.IntN(3) {
	case 0: // on all nodes, of which all forget it but one that the holder reaches last
		_, _ = s.processes[1].mutex(redsync.WithValue(value)).Unlock()
		for _, n := range slices.Concat(s.nodes[:1], s.nodes[2:]) {
			n.Forget()
		}
	case 1: // on a bare quorum, of which one node restarts after a gap
		for i := quorum; i < len(s.nodes); i++ {
			s.processes[1].cut[i] = true
		}
		_, _ = s.processes[1].mutex(redsync.WithValue(value)).Unlock()
		interleave.Sleep(stormTTL)
		s.nodes[0].Forget()
	case 2: // on a bare quorum by the original redsync, which leaves no marks
		for _, n := range s.nodes[:quorum] {
			n.Delete(keyPrefix + contested)
		}
	}
	s.unlocked = value
	holder.cut[0] = false
	clear(holder.cut[quorum:]) // too few to tell the holder that its lease is lost
	interleave.Sleep(stormTTL)
	clear(holder.cut)
	interleave.Sleep(stormTTL)
	_, _ = m.Unlock()
}

// checkStaysUnlocked requires that no quorum shows a value that was unlocked. It runs after every batch.
func (s *storm) checkStaysUnlocked() {
	shows := func(n *memnode.Node) bool { return timeLeft(n, contested, s.unlocked) > 0 }
	if s.unlocked != "" && s.isOnQuorum(shows) {
		s.violated("an unlock by value is undone")
	}
}
