package redlock

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file builds the caller's error for an acquire round that produced no lease.

// roundError returns the error for an acquire round that produced no lease, or nil if the round is undecided. If a
// quorum granted the lock, late is the reason why the round failed anyway. a.mu must be held.
func (a *attempt) roundError(late error) error {
	s := &a.state
	metNoHolder := late != nil || s.Round.Verdict == vote.BadConfig || s.Round.Verdict == vote.NoQuorum
	switch sealErr := a.l.nodes.Deployment.SealMismatch(); {
	case s.Round.Verdict == vote.Undecided:
		return nil
	case sealErr != nil && metNoHolder:
		// If the other nodes do not vote, a round can end before the node with the foreign seal has answered. Report
		// the mismatch anyway, or the caller would wait forever.
		return sealErr
	case s.Round.Verdict == vote.BadConfig:
		return &diag.ConfigOfNodes{
			Conf:  a.configKind().Wrong("nodes", fmt.Sprintf("%d of %d", s.Round.Misconfigured, len(s.Nodes)), "misconfigured, so no quorum can vote"),
			Nodes: a.nodeErrors("acquire"),
		}
	}

	e := &QuorumError{Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Nodes: a.nodeErrors("acquire"), late: late != nil}
	e.Granted, e.Held, e.Failed, e.Pending = s.Round.Counts()
	if late != nil {
		e.Nodes = appendNode(e.Nodes, "all nodes", "acquire", late)
	}
	if s.Round.Verdict == vote.NoQuorum {
		e.RetryAfter = e.quarantineLeft()
	}
	return e
}

// configKind returns the kinds of the nodes' configuration errors. The list of those errors hides them (see
// hiddenConfigError), so the error of the round has to carry them. a.mu must be held.
func (a *attempt) configKind() (kind diag.Kind) {
	for i := range a.state.Nodes {
		kind |= diag.KindOf(a.state.Nodes[i].Err)
	}
	return kind
}
