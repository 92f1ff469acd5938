package carry

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file finds the sites of a lock's records on the old and the new list. In a Cluster they follow from the lock's
// share (see cluster.Share), which is a hash of its key, and for copies of the text given to WithBucket. No server stores
// that text, so the share of copies is inferred from the buckets in which the records were found.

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

// sharesOf returns the shares of a lock's places: those that this client would use, and that of another caller's
// WithBucket. That is the share which best explains the other buckets in which keys were found, if it covers a majority of
// the votes. There may be several, because several shares can map to the same bucket.
func (mv *move) sharesOf(name string, found []site) (shares []int) {
	unexplained := slices.DeleteFunc(slices.Clone(found), func(at site) bool { return at.Config().Kind != trust.Bucket })
	for _, bucket := range mv.To.Places(name, mv.To.Bucket) {
		share := cluster.Share(mv.To.RoutingKey(name, bucket))
		shares = append(shares, share)
		known := sitesOf(mv.From, share, mv.oldVotes)
		unexplained = slices.DeleteFunc(unexplained, func(at site) bool { return slices.Contains(known, at) })
	}
	if len(unexplained) == 0 {
		return shares
	}

	votes := 0
	for _, owners := range mv.From.Owners {
		votes += mv.oldVotes(owners)
	}

	var best []int
	most := votes/2 + 1
	for share := range cluster.Buckets {
		withKeys := slices.DeleteFunc(sitesOf(mv.From, share, mv.oldVotes), func(at site) bool {
			return at.Config().Kind != trust.Bucket || !slices.Contains(found, at)
		})
		explainsMore := slices.ContainsFunc(withKeys, func(at site) bool { return slices.Contains(unexplained, at) })

		switch {
		case !explainsMore:
		case len(withKeys) > most:
			best = []int{share}
			most = len(withKeys)
		case len(withKeys) == most:
			best = append(best, share)
		}
	}
	return append(shares, best...)
}
