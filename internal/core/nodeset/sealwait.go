package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file lets a lock that found nodes without a seal wait for theirs, which the pipelines
// write once all nodes were asked. A node's quarantine begins with its seal: where every
// client ends sooner, as a command does that gives up at once, it would never begin.

// AwaitSeals returns when no seal is on its way any more, and after sealSteps at the latest. It also waits for a node that
// is still connecting, since that may want one. A node that hangs fails to connect at its first request's timeout.
func (s *Set) AwaitSeals(ctx context.Context) {
	if !s.Deployment.IsSealingEnabled() {
		return
	}
	for start := time.Now(); time.Since(start) < sealSteps*s.Timeout && s.isSealPending(); {
		select {
		case <-time.After(time.Millisecond): // it asks no node
		case <-ctx.Done():
			return
		}
	}
}

// isSealOnItsWay reads the steps of a seal in their order, so it misses no node that goes on to the next meanwhile.
func (s *Set) isSealPending() bool {
	return slices.ContainsFunc(s.SealSites, (*node.Voter).IsConnecting) ||
		slices.ContainsFunc(s.SealSites, (*node.Voter).AwaitsSeal) && s.Deployment.SealsSoon() ||
		slices.ContainsFunc(s.SealSites, (*node.Voter).IsInquiring)
}

// sealSteps is how many node timeouts a seal may take: the node connects, in up to ten round trips, the others are
// asked, and then it is written.
const sealSteps = 12

// Recheck asks the nodes that bore a foreign seal whether they still do.
func (s *Set) Recheck(ctx context.Context, nodes []int) {
	_, _ = s.AskOf(ctx, s.SealSites, nodes, func(int) backend.Call {
		return s.About(backend.Check)
	})
}
