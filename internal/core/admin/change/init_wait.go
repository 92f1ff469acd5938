package change

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file has Init's wait for the votes. It asks each site with a test write, which takes the path of an acquire.
// Every list of answers here has one for each of s.SealSites.

// votePoll is how often Init asks for the votes, since a quarantine may be shortened, or a server may lose its seal again.
const votePoll = time.Second

// pastTheEnd is how long after the end of a quarantine Init asks. By then the pipelines clear the time in their seals, by
// which the test mode tells a real deployment from a throw-away server.
const pastTheEnd = 50 * time.Millisecond

// awaitVotes waits for each site that is in quarantine, and returns the last answers. A site gets the time of one
// quarantine: a server that evicts keys or keeps restarting would begin another for ever. need is the number of votes
// that a lock must have.
func awaitVotes(ctx context.Context, s *nodeset.Set, need int, announce func(left time.Duration)) ([]node.Answer, error) {
	begin := clock.Quick(s.Clock).Mono
	limits := make([]time.Duration, len(s.SealSites)) // from begin; 0 until the site is found in quarantine
	for {
		answers, err := sealAndAskVotes(ctx, s)
		if err != nil || slices.ContainsFunc(answers, isMisconfigured) {
			return answers, err
		}

		waited := clock.Quick(s.Clock).Mono - begin
		var left time.Duration
		hasBegun := false
		for i, a := range answers {
			if limits[i] == 0 && isWaitingOut(s.SealSites[i], a) {
				limits[i] = waited + max(a.Left, s.SealSites[i].Quarantine()) + nodeset.RetryFor
				hasBegun = true
			}
			if a.Err != nil {
				left = max(left, min(max(a.Left, pastTheEnd), limits[i]-waited)) // Left is 0 while the site is down
			}
		}
		if hasBegun {
			announce(left)
		}

		// One late answer must not fail the call.
		if left == 0 && waited < nodeset.RetryFor && fewestVotes(s, answers) < need {
			left = pastTheEnd
		}
		if left == 0 {
			return answers, nil
		}

		// No poll comes just before the end, where a site may vote before the time in its seal is cleared.
		pause := votePoll
		if left < 2*votePoll {
			pause = left + pastTheEnd
		}
		if err := s.Sleep(ctx, pause, nodeErrors(s, answers).ErrorOrNil()); err != nil {
			return nil, err
		}
	}
}

// sealAndAskVotes lets the pipelines write the seals that are needed, and then asks every site for its vote.
func sealAndAskVotes(ctx context.Context, s *nodeset.Set) ([]node.Answer, error) {
	s.Deployment.EnableSealing()
	s.NotifyAll()
	s.AwaitSeals(ctx)
	return s.AskVotesOf(ctx, s.SealSites)
}

// isWaitingOut reports whether a site's answer shows a quarantine that ends by itself. One whose seal cannot be written
// has not begun.
func isWaitingOut(site *node.Voter, a node.Answer) bool {
	q, ok := errtype.As[*diag.Quarantined](a.Err)
	needsSeal, _ := site.NeedsSeal() // a write that has failed may have lost only its reply
	hasBegun := ok && !needsSeal
	isAboutToBegin := ok && q.Unsealed == nil
	return hasBegun || isAboutToBegin
}

// isMisconfigured reports whether a has an error that waiting does not mend.
func isMisconfigured(a node.Answer) bool {
	_, ok := errtype.As[*diag.Config](a.Err)
	return ok
}

// requireVotes returns an error with the causes, unless every lock has need votes and no node is misconfigured.
func requireVotes(s *nodeset.Set, answers []node.Answer, need int) error {
	// A wrong configuration takes precedence, since trying again would not help.
	var misconfigured []diag.Server
	onlyWrong := make([]node.Answer, len(answers))
	for i, a := range answers {
		if isMisconfigured(a) {
			misconfigured = append(misconfigured, diag.Server{Addr: s.Deployment.Names[i], Err: a.Err})
			onlyWrong[i] = a
		}
	}
	if misconfigured != nil {
		return &diag.ConfigOfNodes{Conf: diag.KindOfAll(misconfigured).Wrong("init", "", "needs every node"), Nodes: nodeErrors(s, onlyWrong)}
	}

	voting := fewestVotes(s, answers)
	if voting >= need {
		return nil
	}

	causes := nodeErrors(s, answers)
	err := s.NoMajority("", voting, causes)
	if need > s.Majority {
		err = s.Missing("", need, voting, need-voting, causes)
	}
	if slices.ContainsFunc(s.SealSites, func(v *node.Voter) bool { return isWaitingOut(v, answers[v.Config().SealIndex]) }) {
		return fmt.Errorf("redlock: init has waited for one quarantine, which was not enough: %w", err)
	}
	return err
}

// fewestVotes returns how many answers without an error the worst-off lock has. On a Cluster a lock uses one bucket of
// each vote.
func fewestVotes(s *nodeset.Set, answers []node.Answer) int {
	fewest := len(s.Voters)
	for share := range cluster.Buckets {
		votes := 0
		for _, site := range s.Voters {
			if vote, ok := site.Dialer().(*cluster.PlacedVote); ok {
				site, _ = vote.SiteOf(share)
			}
			if answers[site.Config().SealIndex].Err == nil {
				votes++
			}
		}
		fewest = min(fewest, votes)
	}
	return fewest
}

// nodeErrors returns an error for each node that does not vote, or nil. A Cluster's vote has many buckets, and gets the
// error of the first that fails.
func nodeErrors(s *nodeset.Set, answers []node.Answer) (all *multierror.Error) {
	causes := make([]error, len(s.Voters))
	for i, a := range answers {
		vote := s.SealSites[i].Config().Index
		causes[vote] = cmp.Or(causes[vote], a.Err)
	}

	for vote, cause := range causes {
		if cause != nil {
			all = s.Failed(all, s.Names[vote], "init", cause)
		}
	}
	return all
}
