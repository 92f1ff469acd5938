package cluster

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/core/node"
)

// This file computes for Locker.Check which masters hold the votes of each lock name. Mutual exclusion does not depend
// on that, since two majorities always share a bucket, which has its own seal and quarantine. But votes on the same
// master fail together (hazard H19).

// Placement describes how the votes of lock names are spread over the masters. A name has one of 64 placements,
// determined by its [Share].
type Placement struct {
	Masters int // number of masters that have slots
	Votes   int // number of the Cluster's votes that are in the node list
	// Together is, for each Share, the largest number of votes on one master.
	Together [Buckets]int
	// Moves are the slot migrations that would put every vote of a name on a different master. It is empty if there are
	// fewer masters than votes.
	Moves []Move
}

// Move is a proposed migration of slots between two masters, which are given by address.
type Move struct {
	From, To string
	Slots    []int
}

// Placement returns the placement of the votes in the node list, according to the last lookup. It returns the zero
// value if that lookup failed, or found a bucket without a master.
func (o *Owners) Placement() Placement {
	view := o.published.Load()
	if view == nil || slices.Contains(view.Owners[:], BucketOwner{}) {
		return Placement{}
	}

	// The user's node list may have only some of the Cluster's votes, and only those have voters.
	var listed []int
	for vote := range o.Cluster.Votes {
		if first, _ := bucketsOf(vote, o.Cluster.Votes); o.buckets[first] != nil {
			listed = append(listed, vote)
		}
	}
	return view.placement(listed, o.Cluster.Votes)
}

// SiteOf returns the voter of the bucket that the vote has for a [Share], and the ID of that bucket's owner according to
// the last lookup. The ID is "" if that lookup failed.
func (v *PlacedVote) SiteOf(share int) (site *node.Voter, ownerID string) {
	k := BucketAt(share, v.Index, v.Cluster.Votes)
	if view := v.Owners.published.Load(); view != nil {
		ownerID = view.Owners[k].ID
	}
	return v.Owners.buckets[k], ownerID
}

// placement computes the Placement of the listed votes. votes is the Cluster's total number of votes.
func (v *mergedView) placement(listed []int, votes int) Placement {
	masters := v.mastersWithSlots()
	l := layout{owners: v.Owners, listed: listed, votes: votes}
	p := Placement{Masters: len(masters), Votes: len(listed)}

	for share := range Buckets {
		for _, vote := range listed {
			p.Together[share] = max(p.Together[share], l.countColocated(share, vote))
		}
	}

	// With too few masters, no move can separate all votes.
	if len(masters) < len(listed) {
		return p
	}

	// l has a copy of the owners. Each difference from the view is a slot to move, grouped by the pair of masters.
	l.spread(l.assignHomes(masters))
	for k, to := range l.owners {
		from := v.Owners[k]
		if from.ID == to.ID {
			continue
		}

		i := slices.IndexFunc(p.Moves, func(m Move) bool { return m.From == from.Addr && m.To == to.Addr })
		if i < 0 {
			i = len(p.Moves)
			p.Moves = append(p.Moves, Move{From: from.Addr, To: to.Addr})
		}
		p.Moves[i].Slots = append(p.Moves[i].Slots, BucketSlot(k))
	}
	return p
}

// layout is an assignment of buckets to masters, either the actual one or the one after proposed moves.
type layout struct {
	owners [Buckets]BucketOwner
	listed []int // the indexes of the votes in the node list
	votes  int   // the Cluster's total number of votes
}

// owner returns the master of one vote of a Share.
func (l *layout) owner(share, vote int) *BucketOwner {
	return &l.owners[BucketAt(share, vote, l.votes)]
}

// countColocated returns how many votes of a Share are on the same master as the given vote, including that vote.
func (l *layout) countColocated(share, vote int) (n int) {
	for _, other := range l.listed {
		if l.owner(share, other).ID == l.owner(share, vote).ID {
			n++
		}
	}
	return n
}

// assignHomes gives each vote a different home master: of those not yet assigned, the one that owns most of its
// buckets.
func (l *layout) assignHomes(masters []BucketOwner) map[int]BucketOwner {
	homes := make(map[int]BucketOwner)
	for _, vote := range l.listed {
		owned := make(map[string]int)
		for k, to := bucketsOf(vote, l.votes); k < to; k++ {
			owned[l.owners[k].ID]++
		}

		home := slices.MaxFunc(masters, func(a, b BucketOwner) int { return cmp.Compare(owned[a.ID], owned[b.ID]) })
		homes[vote] = home
		masters = slices.DeleteFunc(masters, func(o BucketOwner) bool { return o == home })
	}
	return homes
}

// spread moves each bucket that shares a master with another vote of the same names to its vote's home. Of two such
// buckets at least one is not at home, and no bucket leaves its home, so the loop ends with no conflicts left.
func (l *layout) spread(homes map[int]BucketOwner) {
	for moved := true; moved; {
		moved = false
		for _, vote := range l.listed {
			for share := range Buckets {
				if o := l.owner(share, vote); o.ID != homes[vote].ID && l.countColocated(share, vote) > 1 {
					*o = homes[vote]
					moved = true
				}
			}
		}
	}
}
