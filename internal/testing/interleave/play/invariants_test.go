//go:build instrumented

package play

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is what must hold in a storm, besides the checks of every run in world.granted and process.redeem.

const keyPrefix = locktest.DefaultPrefix

// isPromised reports whether no rival of g may have its lock now. That lasts until the Until, so a little longer than
// the Context, unless the lease was broken or the holder knows that it has ended early.
func (s *storm) isPromised(g *grant) bool {
	if lost, ok := errtype.As[*redlock.LostError](g.lease.Err()); ok && lost.Reason == redlock.LostTaken {
		return false
	}
	until := g.until() // others may run during this call, so it comes before the rest
	if s.isUnprotected(g) || g.released || s.brokenTokens[g.lease.Token()] {
		return false
	}
	return time.Now().Before(until)
}

// checkFence requires that a new lease has a higher fencing token than all earlier leases of its locks.
func (s *storm) checkFence(g *grant) {
	if !s.workload.fenced || g.reads || !s.isPromised(g) {
		return
	}
	for _, name := range g.lease.Names() {
		if g.lease.Fence() <= s.fences[name] {
			s.violated("process %d has %s with the fencing token %d, after %d", g.p.id, name, g.lease.Fence(), s.fences[name])
		}
		s.fences[name] = g.lease.Fence()
	}
}

// checkWokenInTime requires, where nothing is delayed, that a call which has just succeeded did not wait for a poll.
func (s *storm) checkWokenInTime(p *process, began time.Time) {
	if late := min(time.Since(began), time.Since(s.lastRelease)); s.faults.punctual && late > waiters.PollEvery/2 {
		s.violated("process %d was not woken: it has its lock %v after the release", p.id, late)
	}
}

// awaitCallers requires that all calls return once the faults are over.
func (s *storm) awaitCallers() {
	patience := 8 * stormTTL // for the longest ticket, a quarantine, a dead process's keys, and everybody's turn
	if s.workload.long {
		patience += s.longHold()
	}
	timer := interleave.AfterFunc(patience, func() {
		s.violated("no progress: %v after the faults these have not returned: %v", patience, s.calls)
	})
	defer timer.Stop()
	s.all.Wait()
	if s.faults.punctual && s.grants == 0 {
		s.violated("no progress: no call has succeeded")
	}
}

// checkNoLockLeft requires that the clients delete their keys without help from the TTL (promise P8).
func (s *storm) checkNoLockLeft() {
	if s.workload.tickets {
		return // a ticket that nobody redeems keeps its keys
	}
	interleave.Sleep(stormTTL / 2)
	for i, n := range s.nodes {
		for _, key := range n.Keys() {
			if strings.HasPrefix(key, keyPrefix) && len(holders(n, key)) > 0 {
				s.violated("node %d still has %s, which nobody holds", i, key)
			}
		}
	}
}

// checkNoQueueLeft requires that the queues end with their waiters.
func (s *storm) checkNoQueueLeft() {
	for i, n := range s.nodes {
		for _, key := range n.Keys() {
			if strings.HasPrefix(untagged(key), backend.QueuePrefix) || strings.HasPrefix(untagged(key), backend.EndsPrefix) {
				s.violated("node %d still has %s, although nobody waits", i, key)
			}
		}
	}
}

// untagged returns a key without the hash tag that it has in a Cluster.
func untagged(key string) string { return key[strings.IndexByte(key, '}')+1:] }

// holders returns the tokens that n has at the key of a lock.
func holders(n *memnode.Node, key string) []string {
	value, _, ok := n.Get(key)
	switch {
	case !ok, strings.HasPrefix(value, backend.Reserved):
		return nil
	case value == "":
		readers, _ := n.Readers(key)
		return readers
	}
	return []string{value}
}

// brokenKey is a lease's key on one node, which Break deletes.
type brokenKey struct {
	node       *memnode.Node
	key, token string
}

func (k brokenKey) exists() bool { return slices.Contains(holders(k.node, k.key), k.token) }

// keysToBreak returns the keys that a lease has now. On the other nodes its acquire may still arrive after a Break.
func (s *storm) keysToBreak(name, token string) (keys []brokenKey) {
	for _, n := range s.nodes {
		if k := (brokenKey{n, keyPrefix + name, token}); k.exists() {
			keys = append(keys, k)
		}
	}
	return keys
}

// checkStaysBroken requires that a lease cannot be extended after a Break, and that the attempt restores no key.
func (s *storm) checkStaysBroken(g *grant, keys []brokenKey) {
	s.brokenKeys = slices.DeleteFunc(keys, brokenKey.exists) // Break may have missed a minority
	if g.lease.Extend(context.Background(), stormTTL) == nil {
		s.violated("process %d has extended %s after a Break", g.p.id, g.name)
	}
	s.brokenKeys = nil
}

// checkBrokenKeys runs after every batch, because a holder that learns of its loss deletes a restored key again.
func (s *storm) checkBrokenKeys() {
	if i := slices.IndexFunc(s.brokenKeys, brokenKey.exists); i >= 0 {
		s.violated("%s is back after a Break", s.brokenKeys[i].key)
	}
}
