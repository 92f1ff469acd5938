package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the checks for clients that work correctly on their own but do not exclude each other, because they
// vote on different servers or lock in different databases.

// checkLists reports clients that vote on other servers. A different list may also be our own from before a node was
// replaced. If the nodes do not show which it is, checkLists waits until that list is used again, or has been unused
// for longer than an active client takes to publish it. It does not wait if there already is a Problem, since the
// operator will check again after fixing that.
func checkLists(ctx context.Context, s *nodeset.Set, reports []Report, hellos []node.Answer) {
	reader := s.NewListReader(hellos)
	for s.CanListsDiffer() {
		found := reader.Compare(ctx)
		if found.Refused {
			reports[0].add(Info, "whether other clients vote on the same servers is not known: the user may not use "+s.Deployment.ListsKey, s.Voters[0].Config().Keys().Advice())
			return
		}

		if c := found.Conflict; c != nil {
			instead := strings.Trim(fmt.Sprintf("%q", c.Instead), "[]")
			what := fmt.Sprintf("another client, %v ago, did not vote on it but on %s: both clients may hold the same lock", c.Ago.Round(time.Second), instead)
			for _, i := range c.Lacks {
				reports[i].add(Problem, what, nodeset.OneListAdvice)
			}
			return
		}

		// A node that could not be compared gets a warning, unless a Problem or a foreign seal already explains that.
		if !found.Undecided || !allOK(reports) {
			for i := range reports {
				if reports[i].OK && !slices.Contains(found.Identified, i) && s.Deployment.ForeignError() == nil {
					reports[i].addUnchecked(ctx, "whether other clients vote on the same servers", errUnidentified)
				}
			}
			return
		}

		reader.Pause(ctx) // once ctx ends, no node is identified and the loop ends
	}
}

// errUnidentified is the reason why a node is left out of the comparison of lists.
var errUnidentified = errors.New("the nodes did not all identify themselves within a second; check again when all answer. " +
	"Nodes that are a second away, or hide master_replid, cannot be compared")

func allOK(reports []Report) bool {
	return !slices.ContainsFunc(reports, func(r Report) bool { return !r.OK })
}

// checkAddresses reports nodes whose address leads to several servers.
func checkAddresses(ctx context.Context, s *nodeset.Set, reports []Report, answered []int) {
	many, errs := s.FindMultiServerNodes(ctx)
	unchecked := slices.DeleteFunc(slices.Clone(answered), func(i int) bool { return errs[i] == nil })
	for _, i := range many {
		reports[i].add(Problem, "several servers answer at its address, so several callers may hold the same lock", trust.OneServerAdvice)
	}
	for _, i := range unchecked {
		reports[i].addUnchecked(ctx, "whether several servers answer at its address", errs[i])
	}
}

// checkDeployments reports Clusters and Sentinel groups whose configured addresses lead to different deployments.
func checkDeployments(ctx context.Context, s *nodeset.Set, reports []Report) {
	for i, strangers := range s.FindStrangers(ctx) {
		for _, addr := range strangers {
			reports[i].add(Problem, "its address "+addr+" leads to another deployment than this client uses, so two clients may hold the same lock", nodeset.OneDeploymentAdvice)
		}
	}
}

// checkDatabases reports other databases on the same servers that are sealed for our prefix, and whether there are any.
func checkDatabases(ctx context.Context, s *nodeset.Set, reports []Report, nodes []int) (found bool) {
	for _, i := range nodes {
		r := &reports[i]
		own, dbs, err := sealedElsewhere(ctx, s, i)
		for _, db := range dbs {
			found = true
			r.add(Warning, fmt.Sprintf("database %d has a seal, too: clients of that database and clients of database %d do not exclude each other", db, own),
				"give every client the same database number; to keep applications apart, use different prefixes ("+prefixSetting()+")")
		}

		switch {
		case err == nil:
		case diag.LacksRight(diag.Explain(err)): // expected, since locking does not need this right
			r.add(Info, "not checked: the server's other databases: the user may not read them", "check once as a user who may run SELECT")
		default:
			r.addUnchecked(ctx, "the server's other databases", diag.Explain(err))
		}
	}
	return found
}

// sealedElsewhere returns the database of node i, and its other databases that have our seal key. The first comes from
// the server's dialer, since a Cluster's NewClient may choose it.
func sealedElsewhere(ctx context.Context, s *nodeset.Set, i int) (own int, others []int, err error) {
	server, err := serverOf(s.Voters[i])
	if server == nil {
		return 0, nil, err
	}

	key := s.Deployment.SealKey
	if vote, ok := s.Voters[i].Dialer().(*cluster.PlacedVote); ok {
		key = vote.KeyOnMaster(key)
	}
	others, err = server.SealedElsewhere(ctx, key, s.Timeout)
	return server.DB(), others, err
}
