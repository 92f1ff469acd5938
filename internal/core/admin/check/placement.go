package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// checkPlacements warns about lock names that have several votes on one master of a Cluster. Such a lock survives fewer
// failures than the list promises, unless the list tolerates none anyway. It also warns about a single master that has
// replicas but no min-replicas-to-write. The findings go to the report of the Cluster's first vote. answers are the
// answers to a Hello.
func checkPlacements(s *nodeset.Set, reports []Report, answers []node.Answer) {
	spare := len(s.Voters) - s.Majority // the votes that may fail
	for _, owners := range s.Owners {
		p := owners.Placement()
		first := slices.IndexFunc(s.Voters, func(v *node.Voter) bool {
			vote, ok := v.Dialer().(*cluster.PlacedVote)
			return ok && vote.Owners == owners
		})

		r := answers[first].Reply
		canFailOver := r != nil && r.Facts != nil && replicates(r.Facts)
		if p.Masters == 1 && canFailOver && !r.Facts.RequiresReplicas() {
			reports[first].add(Warning, "the Cluster has one master, so no majority tells clients that its replica was promoted: if the old master keeps running, two clients may hold the same lock", diag.MinReplicasAdvice)
		}

		shared := percentAbove(&p, 1)
		if shared == 0 || spare == 0 {
			continue
		}
		what := fmt.Sprintf("%d %% of the lock names have less redundancy than %d votes should give: several of their votes are on one master of the Cluster", shared, p.Votes)
		if stopped := percentAbove(&p, spare); stopped > 0 {
			what += fmt.Sprintf(". For %d %% of the names the failure of one master ends the leases, and interrupts locking", stopped)
		}
		reports[first].add(Warning, what, spreadAdvice(&p))
	}
}

// percentAbove returns the rounded percentage of lock names that have more than the given number of votes on one
// master.
func percentAbove(p *cluster.Placement, votes int) int {
	n := 0
	for _, together := range p.Together {
		if together > votes {
			n++
		}
	}
	return percentOfNames(n)
}

// percentOfNames returns the rounded percentage of lock names that fall into the given number of shares.
func percentOfNames(shares int) int { return (100*shares + cluster.Buckets/2) / cluster.Buckets }

// spreadAdvice returns advice on how to give every vote its own master. redis-cli --cluster rebalance does not do that:
// it evens out the number of slots per master, regardless of which slots they are.
func spreadAdvice(p *cluster.Placement) string {
	if len(p.Moves) == 0 {
		return fmt.Sprintf("nothing, if that is acceptable; or give slots to %d masters or more (now: %d), and check again", p.Votes, p.Masters)
	}

	var moves []string
	for _, m := range p.Moves {
		moves = append(moves, fmt.Sprintf("%s from %s to %s", strings.Trim(fmt.Sprint(m.Slots), "[]"), m.From, m.To))
	}
	return "move the slots " + strings.Join(moves, ", then ") + ". For each slot send CLUSTER SETSLOT slot IMPORTING source-id to the target, " +
		"and CLUSTER SETSLOT slot MIGRATING target-id to the source; redis-cli --cluster fix then moves the keys"
}
