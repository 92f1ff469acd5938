package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file concludes whether locks are granted. It counts the answers to a test write, which take the path of an
// acquire's. The findings cannot tell: a node with a Problem may vote, and one foreign seal stops the healthy nodes too.
//
// A site is a node, or one bucket of a Cluster's vote. A lock uses one site of each node, which its share selects.

// Verdict says whether the nodes grant locks. It has the fields of redlock.Verdict, which describes them.
type Verdict struct {
	Granted, Known                  bool
	Percent, Nodes, Voting, MayFail int
	Text                            string
}

// ballot is what an acquire would get from a site.
type ballot int

const (
	noVote    ballot = iota
	maybeVote        // only an acquire would tell
	sureVote
)

// testWrites sends a write that changes nothing to the sites of the nodes that have answered. A Cluster's vote counts as
// silent if one bucket is, so all its buckets are asked regardless.
func testWrites(ctx context.Context, s *nodeset.Set, answered []int) map[*node.Voter]node.Answer {
	sites := slices.DeleteFunc(slices.Clone(s.SealSites), func(v *node.Voter) bool {
		return v.Config().Kind != trust.Bucket && !slices.Contains(answered, v.Config().Index)
	})
	answers, _ := s.AskVotesOf(ctx, sites) // errors are also in the answers

	writes := make(map[*node.Voter]node.Answer)
	for at, site := range sites {
		writes[site] = answers[at]
	}
	return writes
}

// ballotsOf returns the ballot of every site. writes is the result of testWrites, and doubted lists the nodes on which
// the lock's scripts may fail.
func ballotsOf(ctx context.Context, s *nodeset.Set, writes map[*node.Voter]node.Answer, doubted []int) map[*node.Voter]ballot {
	ballots := make(map[*node.Voter]ballot)
	for _, site := range s.SealSites {
		b := noVote
		if a, wasAsked := writes[site]; wasAsked {
			b = ballotOf(s, site, &a)
		}
		if slices.Contains(doubted, site.Config().Index) {
			b = min(b, maybeVote)
		}
		if ctx.Err() != nil || s.IsClosed() { // the site may not have had its time
			b = max(b, maybeVote)
		}
		ballots[site] = b
	}
	return ballots
}

// ballotOf returns the ballot of a site that has given the answer a to a test write.
func ballotOf(s *nodeset.Set, site *node.Voter, a *node.Answer) ballot {
	if a.Err == nil {
		return sureVote
	}

	// An acquire writes a seal that is needed, which Check must not. If no quarantine is left then, it tries again.
	needsSeal, _ := site.NeedsSeal()
	switch {
	case !needsSeal, !maySeal(s), !isAboutSeal(a):
		return noVote
	case site.DueQuarantine() <= time.Millisecond:
		return sureVote
	case site.MayProveHandover():
		return maybeVote
	}
	return noVote
}

// maySeal reports whether an acquire would write the seals that are needed.
func maySeal(s *nodeset.Set) bool {
	return s.Deployment.ForeignError() == nil && s.Deployment.Survey().Unverified == nil
}

// lockVotes counts the votes for the locks of one share.
type lockVotes struct {
	sure, maybe int
	mayFail     int // how many servers may fail, whichever they are, and leave a quorum of the sure votes
}

// countVotes counts the ballots of the sites that the locks of a share use.
func countVotes(s *nodeset.Set, ballots map[*node.Voter]ballot, share int) (c lockVotes) {
	type server struct {
		node    *node.Voter // nil on a Cluster
		cluster *cluster.Owners
		ownerID string
	}
	votesOn := make(map[server]int)
	for _, site := range s.Voters {
		on := server{node: site}
		if vote, ok := site.Dialer().(*cluster.PlacedVote); ok {
			on = server{cluster: vote.Owners}
			site, on.ownerID = vote.SiteOf(share)
		}

		switch ballots[site] {
		case sureVote:
			c.sure++
			votesOn[on]++
		case maybeVote:
			c.maybe++
		case noVote:
		}
	}

	// At worst, the servers with the most votes fail first.
	left := c.sure
	for _, votes := range slices.Backward(slices.Sorted(maps.Values(votesOn))) {
		left -= votes
		if left >= s.Majority {
			c.mayFail++
		}
	}
	return c
}

// judge returns the verdict on the ballots of all sites. failoverStops says that some master's successor would grant no locks.
func judge(s *nodeset.Set, ballots map[*node.Voter]ballot, failoverStops bool) Verdict {
	n := len(s.Voters)
	v := Verdict{Known: true, Nodes: n, Voting: n, MayFail: n}
	granted := 0
	mostVoting := 0
	hasDoubt := false
	for share := range cluster.Buckets {
		c := countVotes(s, ballots, share)
		v.Voting = min(v.Voting, c.sure)
		v.MayFail = min(v.MayFail, c.mayFail)
		mostVoting = max(mostVoting, c.sure)
		hasDoubt = hasDoubt || c.maybe > 0

		if c.sure >= s.Majority {
			granted++
		} else if c.sure+c.maybe >= s.Majority {
			v.Known = false
		}
	}
	v.Granted = granted == cluster.Buckets
	v.Percent = percentOfNames(granted)

	verb := "vote"
	if hasDoubt {
		verb = "are known to vote"
	}
	count := fmt.Sprintf("%d of %d nodes %s", v.Voting, n, verb)
	if mostVoting > v.Voting {
		count = fmt.Sprintf("%d to %d of %d nodes %s, depending on the lock", v.Voting, mostVoting, n, verb)
	}
	v.Text = count + ": " + describeOutcome(s, &v, hasDoubt, failoverStops)
	return v
}

// describeOutcome returns the part of v.Text that follows the count of the votes. hasDoubt says that more nodes may vote.
func describeOutcome(s *nodeset.Set, v *Verdict, hasDoubt, failoverStops bool) string {
	switch {
	case v.Granted:
		return "locks are granted, and " + describeReserve(s, v, hasDoubt, failoverStops)
	case !v.Known:
		return "only an acquire would show whether locks are granted"
	case v.Percent > 0:
		return fmt.Sprintf("%d %% of the locks are granted, and the others have no quorum", v.Percent)
	case s.Deployment.SealMismatch() != nil && s.Deployment.Survey().IsInForce:
		// A new client may win its first round on the other nodes, before it has read that seal.
		return "a node is sealed for another setting, so no lock is granted once that node has answered"
	case s.Deployment.SealMismatch() != nil:
		return "a node is sealed for another setting, so no lock is granted"
	}
	return "no quorum, so no lock is granted"
}

// describeReserve says how many failures the locks survive.
func describeReserve(s *nodeset.Set, v *Verdict, hasDoubt, failoverStops bool) string {
	onCluster := len(s.Owners) > 0
	mayFailOver := slices.ContainsFunc(s.Voters, func(v *node.Voter) bool { return v.Config().Lag > 0 })

	more := ""
	if v.Voting < v.Nodes {
		more = "more "
	}
	plural := ""
	if v.MayFail > 1 {
		plural = "s"
	}

	switch {
	case v.MayFail > 0 && onCluster:
		// By default a Cluster stops as a whole with any slot that is not served. The lock's user may not read that setting.
		return fmt.Sprintf("%d %sserver%s may fail if cluster-require-full-coverage is no", v.MayFail, more, plural)
	case v.MayFail > 0:
		return fmt.Sprintf("%d %snode%s may fail", v.MayFail, more, plural)
	case onCluster, hasDoubt:
		return "one " + more + "failure may stop them"
	case failoverStops:
		return "one " + more + "failure of a master stops them, and a failover may not bring them back"
	case mayFailOver: // its replicas and sentinels are no nodes, and may fail
		return "one " + more + "failure of a master stops them, at least until a failover"
	}
	return "one " + more + "failure stops them"
}
