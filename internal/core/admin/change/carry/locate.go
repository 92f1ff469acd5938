package carry

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file finds the sites of a lock's records on the old and the new list. In a Cluster they follow from the lock's
// share (see cluster.Share), which is a hash of its key or of the text given to WithBucket. No server stores that text,
// so the share is inferred from the buckets in which the records were found.

// sitesOf returns the sites of set that store the locks of a share. votesOf gives the number of votes of each Cluster.
func sitesOf(set *nodeset.Set, share int, votesOf func(*cluster.Owners) int) (sites []site) {
	for _, v := range set.Voters {
		if v.Config().Kind != trust.Bucket {
			sites = append(sites, v)
		}
	}

	for _, owners := range set.Owners {
		sites = append(sites, bucketsOf(owners, share, votesOf(owners))...)
	}
	return sites
}

// bucketsOf returns the bucket of a share on each vote of a Cluster with the given number of votes.
func bucketsOf(owners *cluster.Owners, share, votes int) (sites []site) {
	for vote := range votes {
		if v := owners.Bucket(cluster.BucketAt(share, vote, votes)); v != nil {
			sites = append(sites, v)
		}
	}
	return sites
}

func newVotes(owners *cluster.Owners) int { return owners.Cluster.Votes }

// oldVotes returns the number of votes that a Cluster had before the change. A Reseal knows only the size of the old
// list. If the list also has nodes outside the Cluster, those are assumed to be the ones that were added.
func (mv *move) oldVotes(owners *cluster.Owners) int {
	// From and To are the same Set in a Reseal, and in Count.
	if votes := owners.Cluster.Votes; mv.From != mv.To || votes < len(mv.From.Voters) {
		return min(votes, max(mv.N, 1))
	}
	return mv.N
}

// locate returns the sites of a lock on the old and on the new list.
func (mv *move) locate(name string, found []site) (from, to []site) {
	for _, share := range mv.sharesOf(name, found) {
		from = appendNew(from, sitesOf(mv.From, share, mv.oldVotes)...)
		to = appendNew(to, sitesOf(mv.To, share, newVotes)...)
	}
	return from, to
}

// sharesOf returns the shares that best explain the buckets in which a lock's keys were found. It prefers the share
// that this client would use, unless another explains more of the buckets and covers a majority of the votes. There may
// be several results, because several shares can map to the same bucket.
func (mv *move) sharesOf(name string, found []site) []int {
	own := cluster.Share(mv.To.RoutingKey(name, mv.To.Bucket))
	votes := 0
	for _, owners := range mv.From.Owners {
		votes += mv.oldVotes(owners)
	}

	explained := func(share int) int {
		withKeys := slices.DeleteFunc(sitesOf(mv.From, share, mv.oldVotes), func(at site) bool {
			return at.Config().Kind != trust.Bucket || !slices.Contains(found, at)
		})
		return len(withKeys)
	}

	// Another share must exceed half of the votes to win. The search is skipped if our own explains all of them.
	best := []int{own}
	most := max(explained(own), votes/2)
	for share := 0; share < cluster.Buckets && explained(own) < votes; share++ {
		switch n := explained(share); {
		case n > most:
			best = []int{share}
			most = n
		case n == most && best[0] != own:
			best = append(best, share)
		}
	}
	return best
}
