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

// AwaitSeals returns when no seal is on its way any more. A node that is still connecting, and may want one, has one
// node timeout to say so. A node that wants one has sealSteps.
func (s *Set) AwaitSeals(ctx context.Context) {
	if !s.Deployment.IsWanted() {
		return
	}
	start := time.Now()
	for {
		waited := time.Since(start)
		sealing := waited < sealSteps*s.Timeout && s.Deployment.SealsSoon() && slices.ContainsFunc(s.Places, (*node.Voter).AwaitsSeal)
		if !sealing && (waited >= s.Timeout || !slices.ContainsFunc(s.Places, (*node.Voter).IsConnecting)) {
			return
		}
		select {
		case <-time.After(time.Millisecond): // it asks no node
		case <-ctx.Done():
			return
		}
	}
}

// sealSteps is how many node timeouts a seal may take: the other nodes connect and are asked, and then it is written.
const sealSteps = 4

// Recheck asks the nodes that bore a foreign seal whether they still do.
func (s *Set) Recheck(ctx context.Context, nodes []int) {
	_, _ = s.AskOf(ctx, s.Places, nodes, func(int) backend.Call {
		return s.About(backend.Check)
	})
}
