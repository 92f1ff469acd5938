package cluster

import (
	"cmp"
	"slices"
)

// This file works out on which masters the votes of the names lie. Exclusion does not rest on that: two majorities
// share a bucket, which has its own seal and quarantine. But votes on one master fail together (hazard H19).

// Placement is how the votes of the names are spread over the masters. There are 64 ways to place a name, one for each
// [Share].
type Placement struct {
	Masters int // that have slots
	Votes   int // that are in the list
	// Together is, for each Share, the most votes that lie on one master.
	Together [Buckets]int
	// Moves give every vote of a name a master of its own. There are none with fewer masters than votes.
	Moves []Move
}

// Move is slots that are to go from one master to another, both by their addresses.
type Move struct {
	From, To string
	Slots    []int
}

// Placement returns that of the votes in the list, by the last look-up. It is the zero value if that look-up failed, or
// left a bucket without a master.
func (o *Owners) Placement() Placement {
	view := o.published.Load()
	if view == nil || slices.Contains(view.Owners[:], BucketOwner{}) {
		return Placement{}
	}
	var listed []int
	for vote := range o.Cluster.Votes {
		if first, _ := bucketsOf(vote, o.Cluster.Votes); o.buckets[first] != nil {
			listed = append(listed, vote)
		}
	}
	return view.placement(listed, o.Cluster.Votes)
}

// placement works out where the listed votes lie, of a Cluster that has so many.
func (v *View) placement(listed []int, votes int) Placement {
	masters := v.mastersWithSlots()
	l := layout{owners: v.Owners, listed: listed, votes: votes}
	p := Placement{Masters: len(masters), Votes: len(listed)}
	for share := range Buckets {
		for _, vote := range listed {
			p.Together[share] = max(p.Together[share], l.countColocated(share, vote))
		}
	}
	if len(masters) < len(listed) {
		return p
	}
	l.spread(l.assignHomes(masters))
	for k, to := range l.owners {
		from := v.Owners[k]
		if from.ID == to.ID {
			continue
		}
		i := slices.IndexFunc(p.Moves, func(m Move) bool { return m.From == from.Addr && m.To == to.Addr })
		if i < 0 {
			i, p.Moves = len(p.Moves), append(p.Moves, Move{From: from.Addr, To: to.Addr})
		}
		p.Moves[i].Slots = append(p.Moves[i].Slots, BucketSlot(k))
	}
	return p
}

// layout is who owns the buckets, or would after some moves.
type layout struct {
	owners [Buckets]BucketOwner
	listed []int // the votes in the list…
	votes  int   // …of so many
}

// owner returns the master of one vote of a Share.
func (l *layout) owner(share, vote int) *BucketOwner {
	return &l.owners[BucketAt(share, vote, l.votes)]
}

// countColocated returns how many votes of a Share lie on the master of the given one.
func (l *layout) countColocated(share, vote int) (n int) {
	for _, other := range l.listed {
		if l.owner(share, other).ID == l.owner(share, vote).ID {
			n++
		}
	}
	return n
}

// assignHomes gives each vote a master of its own: of those that are left, the one that has most of its buckets.
func (l *layout) assignHomes(masters []BucketOwner) map[int]BucketOwner {
	homes := make(map[int]BucketOwner)
	for _, vote := range l.listed {
		owned := make(map[string]int)
		for k, to := bucketsOf(vote, l.votes); k < to; k++ {
			owned[l.owners[k].ID]++
		}
		home := slices.MaxFunc(masters, func(a, b BucketOwner) int { return cmp.Compare(owned[a.ID], owned[b.ID]) })
		homes[vote], masters = home, slices.DeleteFunc(masters, func(o BucketOwner) bool { return o == home })
	}
	return homes
}

// spread moves buckets that share a master with another vote of their names to their vote's home. Of two such buckets
// one is not at home, and no bucket leaves its home, so this ends with none left.
func (l *layout) spread(homes map[int]BucketOwner) {
	for moved := true; moved; {
		moved = false
		for _, vote := range l.listed {
			for share := range Buckets {
				if o := l.owner(share, vote); o.ID != homes[vote].ID && l.countColocated(share, vote) > 1 {
					*o, moved = homes[vote], true
				}
			}
		}
	}
}
