package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file says which nodes vote, for top and for the notices of run and elect. Inspect cannot tell, since it only
// reads, and a server with a full memory or disk still answers reads.

// votes is the status of a lock on each node, in which Err says why the node gives no vote.
type votes []redlock.NodeStatus

// askVotes sends sites a write that changes and seals nothing, as Health does, and returns nodes with the errors added.
// A site is a node, or one bucket of a Cluster's vote. untested names the nodes on which a command that only reads
// lacks the permission for that write.
func askVotes(ctx context.Context, set *nodeset.Set, sites []*node.Voter, nodes votes) (all votes, untested []string) {
	answers, _ := set.AskVotesOf(ctx, sites)

	// An acquire enables sealing, so this tells top from run and elect.
	onlyReads := !set.Deployment.IsSealingEnabled()

	all = slices.Clone(nodes)
	for at, a := range answers {
		n := &all[sites[at].Config().Index]
		isWritten := a.Reply != nil && a.Reply.Code == backend.OK
		hasOtherSettings := isWritten && errors.Is(a.Err, redlock.ErrConfig)

		switch {
		case n.Err != nil: // keep the first error of a node or its buckets
		case onlyReads && diag.LacksRight(a.Err):
			untested = append(untested, n.Node)
		case onlyReads && hasOtherSettings && !set.Deployment.Survey().IsInForce:
			// Such a command need not have the clients' settings, and the node may well vote for those.
		default:
			n.Err = a.Err
		}
	}

	// A node is listed once for each of its buckets.
	return all, slices.Compact(untested)
}

// withVotes returns s with the nodes' votes for the named locks. Known then says that a quorum votes.
func withVotes(ctx context.Context, l *redlock.Locker, s redlock.Status, names ...string) redlock.Status {
	set := nodeset.Of(l)
	var nodes votes
	var sites []*node.Voter

	for i := range set.Voters {
		nodes = append(nodes, redlock.NodeStatus{Node: set.Names[i]})
		for _, name := range names {
			sites = append(sites, set.VoterFor(i, name, ""))
		}
	}

	nodes, _ = askVotes(ctx, set, slices.Compact(sites), nodes)
	s.Nodes = nodes
	s.Known = nodes.hasQuorum()
	return s
}

// hasQuorumAnswered reports whether s has the answers of a quorum, even if they leave the lock in doubt.
func hasQuorumAnswered(s redlock.Status) bool { return s.Known || s.InDoubt }

// whyNoVote returns why a node does not vote, or "" if it does.
func whyNoVote(n redlock.NodeStatus) string {
	switch {
	case n.Err != nil:
		return n.Err.Error()
	case n.Quarantined:
		return "in quarantine; redlock check says for how long"
	}
	return ""
}

// causes returns a line for each node that does not vote.
func (v votes) causes() (lines []string) {
	for _, n := range v {
		if why := whyNoVote(n); why != "" {
			lines = append(lines, n.Node+": "+why)
		}
	}
	return lines
}

// count returns the number of nodes that vote.
func (v votes) count() int { return len(v) - len(v.causes()) }

func (v votes) hasQuorum() bool { return v.count() > len(v)/2 }

// String returns the causes in one line.
func (v votes) String() string { return strings.Join(v.causes(), "; ") }
