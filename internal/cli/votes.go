package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file says which nodes vote, for top and for the notices of run and elect. Inspect cannot tell, since it only reads.

// votes is the status of a lock on each node, in which Err says why the node gives no vote.
type votes []redlock.NodeStatus

// askVotes adds to the nodes of s the answer of Health's write, without sealing any. untested names the nodes on which the
// user may not send that write.
func askVotes(ctx context.Context, l *redlock.Locker, s redlock.Status) (all votes, untested []string) {
	set := nodeset.Of(l)
	answers, _ := set.AskVotes(ctx, set.RoutingKey(s.Name, ""))

	all = slices.Clone(s.Nodes)
	for i := range all {
		err := answers[i].Err
		isWritten := answers[i].Reply != nil && answers[i].Reply.Code == backend.OK
		hasOtherSettings := isWritten && errors.Is(err, redlock.ErrConfig)

		switch {
		case diag.LacksRight(err):
			untested = append(untested, all[i].Node)
		case hasOtherSettings && !set.Deployment.IsInForce():
			// A command that only reads need not have the clients' settings, and the node may well vote for those.
		case err != nil:
			all[i].Err = err
		}
	}
	return all, untested
}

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
