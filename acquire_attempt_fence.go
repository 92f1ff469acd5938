package redlock

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file has the steps of runRound (redlock.go) that give a lease its fencing token. The rules are in fence.go of
// package protocol.

// proposeFence chooses the fencing token to propose to the nodes, for an attempt or for parts that are asked together. It
// does nothing without WithFencing.
func proposeFence(now clock.Moment, together ...*attempt) {
	if together[0].state.Fence == nil {
		return
	}

	// Each node raises its counter to at least its own clock, so the nodes would store different fencing tokens. A
	// proposal just ahead of all clocks lets them store the same one, which saves the write-back. ClockAhead is 0 if a
	// node's clock is unknown.
	clocks := make([]int64, 0, inlineNodes)
	for _, a := range together {
		for _, v := range a.l.nodes.Voters {
			if ahead := v.ForKey(a.state.RoutingKey).ClockAhead(); ahead != 0 {
				clocks = append(clocks, ahead)
			}
		}
	}

	proposal := fencing.Propose(clocks, now.Mono)
	for _, a := range together {
		a.state.Fence.Propose = proposal
	}
}

// commitFence settles the fencing token of a round that has a quorum. If no quorum stores that token yet, it writes
// the token back and waits for that round. It returns ctx.Err() if ctx ends first.
func (a *attempt) commitFence(ctx context.Context) error {
	if a.state.Fence == nil {
		return nil
	}
	if isSent := a.beginWriteBack(0); !isSent {
		return nil
	}
	return a.await(ctx)
}

// chooseFence returns the end of the block that a round with a quorum would get by itself.
func (a *attempt) chooseFence() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()

	s := &a.state
	s.Fence.ChooseBlock(s.Round.Votes, s.Round.Need)
	return s.Fence.Value
}

// beginWriteBack settles on a block that ends at atLeast or later. It sends the write-back if one is needed, and reports
// whether it did.
func (a *attempt) beginWriteBack(atLeast int64) (isSent bool) {
	s := &a.state
	a.mu.Lock()
	writeBack := false
	if s.Round.Verdict == vote.Won {
		s.Fence.AtLeast = atLeast
		isStored := s.SettleFence()
		writeBack = !isStored && s.Fence.WriteBack.Verdict == vote.Undecided
	}
	a.drainSignal() // a leftover signal of the acquire must not end the wait for the write-back
	a.mu.Unlock()
	if !writeBack {
		return false
	}

	// Unless a quorum stores the fencing token, the next holder could get a lower one from another quorum.
	now := clock.Quick(a.l.settings.clock)
	calls := make([]node.Call, len(a.l.nodes.Voters))
	for i, v := range a.l.nodes.Voters {
		if s.Fence.WriteTo[i] {
			calls[i] = node.Call{Op: backend.Raise, Node: int32(i), Token: &s.Token, Sink: a}
			v.Submit(&calls[i], now, false)
		}
	}
	return true
}
