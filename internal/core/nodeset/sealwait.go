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

// AwaitSeals returns when no seal is on its way any more, at the latest after the node timeout.
func (s *Set) AwaitSeals(ctx context.Context) {
	if !s.sealsComing() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for s.sealsComing() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sealsComing says that some node is about to get its seal, and has not refused one, or is
// about to say that it wants one.
func (s *Set) sealsComing() bool {
	if !s.Deployment.Wanted.Load() {
		return false
	}
	soon := s.Deployment.SealsSoon()
	return slices.ContainsFunc(s.Places, func(v *node.Voter) bool {
		v.Mu.Lock()
		defer v.Mu.Unlock()
		return soon && v.State.NeedSeal && v.State.SealWhy == nil && v.State.Open > 0 || v.State.Greets()
	})
}

// Recheck asks the nodes that bore a foreign seal whether they still do.
func (s *Set) Recheck(ctx context.Context, nodes []int) {
	_, _ = s.AskOf(ctx, s.Places, nodes, func(int) backend.Call {
		return s.About(backend.Check)
	})
}
