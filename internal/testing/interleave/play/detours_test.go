//go:build instrumented

package play

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is the storms that aim at one node, so that its backing of a token outlasts the token's key. The other nodes
// keep rivals out meanwhile, so it takes the lemma to notice (lemma_test.go).

// What a managed or a busy server answers.
var (
	errNoKill = errors.New("NOPERM this user has no permissions to run the 'client|kill' command")
	errBusy   = errors.New("BUSY Redis is busy running a script")
)

// eagerPause is how long an eager caller waits at most before it tries again.
const eagerPause = stormTTL / 25

// drawTTL draws the TTL of an eager caller's acquire or extend.
func (s *storm) drawTTL() time.Duration {
	return []time.Duration{stormTTL / 10, stormTTL / 10, stormTTL / 4, stormTTL}[s.rand.IntN(4)]
}

// holdEagerly works under a lease. It extends the lease at once, while a grant may still be on its way, and twice more.
func (s *storm) holdEagerly(lease *redlock.Lease) {
	for _, most := range []time.Duration{stormTimeout, stormTTL / 10, stormTTL / 10} {
		s.sleepUnlessCalm(s.upTo(most))
		_ = lease.Extend(context.Background(), s.drawTTL())
	}
	s.sleepUnlessCalm(s.upTo(stormTTL / 4))
}

// hasOp reports whether a batch has a call of op.
func hasOp(calls []backend.Call, op backend.Op) bool {
	return slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == op })
}

// loseRenewals lets a grant arrive late, often after a renewal has begun, and loses most renewals or their answers.
func (s *storm) loseRenewals(t trip, calls []backend.Call) trip {
	if hasOp(calls, backend.Acquire) && len(s.held) == 0 {
		t.back = stormTimeout - s.upTo(stormTimeout/4)
	}
	t.isLost = hasOp(calls, backend.Extend) && s.rand.IntN(8) > 0
	return s.loseAnswers(t, calls)
}

// loseAnswers loses the answers to some renewals. The holder then does not learn that its key had to be set again.
func (s *storm) loseAnswers(t trip, calls []backend.Call) trip {
	t.losesAnswer = hasOp(calls, backend.Extend) && s.rand.IntN(3) == 0
	return t
}

// refuseKills makes the nodes refuse CLIENT KILL, as managed services do. Nothing then stops a late batch.
func (s *storm) refuseKills() {
	s.endStalls()
	for _, n := range s.nodes {
		n.Refuse(backend.Kill, errNoKill)
	}
}

// refuseChecks lets node 0 refuse the closing check half of the time, so that its grants do not count.
func (s *storm) refuseChecks() {
	for range 10 {
		s.nodes[0].Refuse(backend.Check, errBusy)
		interleave.Sleep(s.upTo(stormTTL / 5))
		s.nodes[0].Refuse(backend.Check, nil)
		interleave.Sleep(s.upTo(stormTTL / 5))
	}
}

// delayDeletes resets the connections of some acquires and deletes. Such a delete arrives long after its sender has reconnected.
// That is the fate of any delete whose token has not ended. Most others are spared, or the keys of failed attempts would fill the node.
func (s *storm) delayDeletes(t trip, calls []backend.Call) trip {
	isEarlyDelete := func(c backend.Call) bool {
		return c.Op == backend.Release && slices.ContainsFunc(s.backed, func(b backedToken) bool { return b.ID == c.Token && !b.IsDeletable() })
	}
	isUnlucky := hasOp(calls, backend.Release) && s.rand.IntN(20) == 0
	switch {
	case isUnlucky || slices.ContainsFunc(calls, isEarlyDelete):
		t.resets, t.there = true, s.upTo(stormTTL/3)
	case hasOp(calls, backend.Acquire) && len(s.held) == 0:
		t.resets, t.there = s.rand.IntN(3) == 0, t.there+s.latency*2 // the other nodes answer first
	}
	return t
}

// forgetVotes keeps the holders from node 0, so that their keys expire there and a rival gets its vote. pauseAfterVote does the rest.
func (s *storm) forgetVotes() {
	for end := time.Now().Add(3 * stormTTL); time.Now().Before(end); interleave.Sleep(briefHold) {
		for _, p := range s.processes {
			p.cut[0] = !s.hasForgotten && slices.ContainsFunc(s.held, func(g *grant) bool { return g.p == p })
		}
	}
	for _, p := range s.processes {
		p.cut[0] = false
	}
}

// pauseAfterVote pauses an attempt that has the vote of node 0 while another process holds the lock. The node then restarts empty.
func (s *storm) pauseAfterVote(t backedToken) {
	if s.hasForgotten || s.calm || t.Phase != protocol.Acquiring {
		return
	}
	if t.isBackedBy(0) && slices.ContainsFunc(s.held, func(g *grant) bool { return g.p != t.p }) {
		s.hasForgotten = true
		s.nodes[0].Forget()
		s.s.Stall(stormTTL)
	}
}
