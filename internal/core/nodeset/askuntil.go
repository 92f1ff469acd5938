package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file has the requests that do not wait for every node, so that a minority that is down does not hold up the
// reading of seals, or the work on run records and tickets.

// AskUntil sends call to every node, like [Set.Ask], but stops waiting once enough reports true. Remaining nodes that
// are not known to be failing then get another eighth of the node timeout, because they may have data that the others
// have lost. enough must not block. If it is nil, AskUntil waits for all nodes that are not known to be failing.
func (s *Set) AskUntil(ctx context.Context, call node.Call, enough func([]node.Answer) bool) ([]node.Answer, error) {
	g := newCollector(len(s.Voters), len(s.Voters))
	g.enough = enough
	g.satisfied = make(chan struct{})
	call.Sink = g

	// A node that is down fails the call at once, unless a quorum needs it. Then it is dialed despite its backoff.
	call.Patient = s.Serving() < s.Majority
	all := make([]int, len(s.Voters))
	for i := range all {
		all[i] = i
		s.Send(i, call)
	}
	err := s.await(ctx, g, s.Voters, all)

	// The wait may have ended before the only node that still has a record could answer. More extra time would hear
	// slower nodes, but each request pays all of it while a node has just begun to hang.
	mayAnswer := func(i int) bool {
		v := s.Voters[i].ForKey(call.Own.RoutingKey)
		if !g.isPending(i) {
			return false
		}
		return v.Serves() || v.IsConnecting()
	}
	if err == nil && enough != nil && slices.ContainsFunc(all, mayAnswer) {
		t := time.NewTimer(s.Timeout / 8)
		defer t.Stop()
		select {
		case <-g.done:
		case <-t.C:
		case <-s.Closed:
		}
	}

	return g.finish(s.Voters, all, err)
}

// Send sends call.Own to node i without waiting. The answer goes to call.Sink, if there is one.
func (s *Set) Send(i int, call node.Call) {
	call.Op = call.Own.Op
	call.Node = int32(i) // #nosec G115 -- a few nodes
	s.Voters[i].Submit(&call, clock.Quick(s.Clock), false)
}

// Count returns the number of answers that match.
func Count(answers []node.Answer, match func(*node.Answer) bool) (n int) {
	for i := range answers {
		if match(&answers[i]) {
			n++
		}
	}
	return n
}
