package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file waits for the seals of unsealed nodes, which the pipelines write once all nodes have been asked. A node's
// quarantine starts with its seal. If every client exited before the seal was written, the quarantine would never
// start. So an acquire that does not wait for its lock still waits here, as do Locker.Close and Locker.Seal.

// AwaitSeals waits until no seal is pending or ctx ends, but at most for sealSteps node timeouts. It also waits for
// nodes that are still connecting, since they may need a seal. A hung node stops connecting when its first request
// times out.
func (s *Set) AwaitSeals(ctx context.Context) {
	if !s.Deployment.IsSealingEnabled() {
		return // a client that only reads writes no seal
	}

	for start := time.Now(); time.Since(start) < sealSteps*s.Timeout && s.isSealPending(); {
		select {
		case <-time.After(time.Millisecond): // polls local state only
		case <-ctx.Done():
			return
		}
	}
}

// isSealPending reports whether a seal may be written soon. It tests the stages of sealing in the order in which they
// occur, so it does not miss a node that advances meanwhile.
func (s *Set) isSealPending() bool {
	if slices.ContainsFunc(s.SealSites, (*node.Voter).IsConnecting) {
		return true
	}
	if slices.ContainsFunc(s.SealSites, (*node.Voter).AwaitsSeal) && s.Deployment.Survey().SealsSoon {
		return true
	}

	// After the seal, its quarantine may still be shortened: if the server's clock was set back (AwaitsCut), or if the
	// other servers of its group prove that less was lost (IsInquiring).
	return slices.ContainsFunc(s.SealSites, (*node.Voter).AwaitsCut) ||
		slices.ContainsFunc(s.SealSites, (*node.Voter).IsInquiring)
}

// sealSteps is the number of node timeouts that sealing may take: up to ten round trips to connect, one to ask the
// other nodes, and one to write the seal.
const sealSteps = 12

// Recheck reads the seals of the given sites again. An acquire first does that for the sites that have shown a foreign
// seal, since an operator may have replaced it. nodes are indexes into s.SealSites.
func (s *Set) Recheck(ctx context.Context, nodes []int) {
	// The voters take note of the seals in the replies, so the answers are not needed here.
	_, _ = s.AskOf(ctx, s.SealSites, nodes, func(int) backend.Call {
		return s.About(backend.Check)
	})
}
