package carry

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file finds where a lock's records stand on the old list, and where they go on the new one. In a Cluster that
// follows from the share of the lock's key, or of the text of WithBucket, which no server knows.

// placesOf returns the places of a share on a list whose Clusters have so many votes.
func sitesOf(set *nodeset.Set, share int, votesOf func(*cluster.Owners) int) (sites []site) {
	for _, v := range set.Voters {
		if v.Config().Kind != node.Bucket {
			sites = append(sites, v)
		}
	}
	for _, owners := range set.Owners {
		sites = append(sites, bucketsOf(owners, share, votesOf(owners))...)
	}
	return sites
}

// bucketsOf returns the buckets of a share in a Cluster with so many votes.
func bucketsOf(owners *cluster.Owners, share, votes int) (sites []site) {
	for vote := range votes {
		if v := owners.Bucket(cluster.BucketAt(share, vote, votes)); v != nil {
			sites = append(sites, v)
		}
	}
	return sites
}

func newVotes(owners *cluster.Owners) int { return owners.Cluster.Votes }

// oldVotes returns how many votes a Cluster had. A Reseal knows the old list only by its number of nodes. If the list
// has other nodes, too, those are taken for the ones that were added.
func (mv *move) oldVotes(owners *cluster.Owners) int {
	if votes := owners.Cluster.Votes; mv.From != mv.To || votes < len(mv.From.Voters) {
		return min(votes, max(mv.N, 1))
	}
	return mv.N
}

// locate returns the places of a lock on the old and on the new list.
func (mv *move) locate(name string, found []site) (from, to []site) {
	for _, share := range mv.sharesOf(name, found) {
		from = appendNew(from, sitesOf(mv.From, share, mv.oldVotes)...)
		to = appendNew(to, sitesOf(mv.To, share, newVotes)...)
	}
	return from, to
}

// sharesOf returns the shares that explain best in which buckets a lock's keys were found. That is the share that this
// client would give it, unless others explain more of them, and those of most votes. A bucket may stand for several shares.
func (mv *move) sharesOf(name string, found []site) []int {
	own := cluster.Share(mv.To.RoutingKey(name, mv.To.Bucket))
	votes := 0
	for _, owners := range mv.From.Owners {
		votes += mv.oldVotes(owners)
	}
	explained := func(share int) int {
		others := slices.DeleteFunc(sitesOf(mv.From, share, mv.oldVotes), func(at site) bool {
			return at.Config().Kind != node.Bucket || !slices.Contains(found, at)
		})
		return len(others)
	}
	best, most := []int{own}, max(explained(own), votes/2)
	for share := 0; share < cluster.Buckets && explained(own) < votes; share++ {
		switch n := explained(share); {
		case n > most:
			best, most = []int{share}, n
		case n == most && best[0] != own:
			best = append(best, share)
		}
	}
	return best
}
