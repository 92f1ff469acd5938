package nodeset

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file asks whether the nodes vote, and why not. Health, Check, top and the notices of the command all ask here. The
// answer takes the path of an acquire's, so it has the error that an acquire would get, and that the log shows.

// AskVotes sends each node a write that changes nothing. A node votes if its answer has no error. On a Cluster,
// routingKey selects the bucket of each vote. The error is that of [Set.Ask].
//
// AskVotes does not enable sealing, so with a client that only reads it begins and changes no quarantine.
func (s *Set) AskVotes(ctx context.Context, routingKey string) ([]node.Answer, error) {
	voters := make([]*node.Voter, len(s.Voters))
	for i, v := range s.Voters {
		voters[i] = v.ForKey(routingKey)
	}
	return s.AskVotesOf(ctx, voters)
}

// AskVotesOf is like [Set.AskVotes], but asks the given elements of s.SealSites.
func (s *Set) AskVotesOf(ctx context.Context, voters []*node.Voter) ([]node.Answer, error) {
	test := node.WriteTest(s.Prefix + token.NewID()) // no lock has that key, but it needs the rights of one
	return s.AskOf(ctx, voters, nil, func(int) backend.Call { return test })
}
