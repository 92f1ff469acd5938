package node

import "sync/atomic"

// This file bounds the memory that a Cluster's vote uses for queued calls, calls in flight, owed deletes and remembered
// releases. Each bucket has a pipeline, so a pipeline's own bounds would otherwise be multiplied by the number of
// buckets. One bucket may fill a bound, and gives way when others need room.
//
// The buckets share only counters. On a healthy node, a lock within the max TTL writes none of them, so buckets do not
// contend.

// freeCalls is how many calls a bucket may have queued, and how many in flight, before they count towards the vote's bounds.
// So a bucket whose server is slow shuts out no other.
const freeCalls = 128

// usage is how much of each bound a bucket uses, or all buckets of a vote.
type usage struct{ queued, inFlight, owed, released atomic.Int64 }

// recordUsage brings the usage of a bucket and its vote up to date, and tells the pipeline what the other buckets use.
// v.mu must be held.
func (v *Voter) recordUsage() {
	if v.partOf == nil {
		return
	}

	p := v.pipeline
	own := &v.usage
	all := &v.partOf.usage
	setShare(&own.owed, &all.owed, len(p.owed.list))
	setShare(&own.released, &all.released, p.released.count())
	p.queuedElsewhere = setCallShare(&own.queued, &all.queued, len(p.queue))
	p.outElsewhere = setCallShare(&own.inFlight, &all.inFlight, p.callsOut)
}

// setShare sets own, which is a part of the sum all, to n.
func setShare(own, all *atomic.Int64, n int) {
	if change := int64(n) - own.Load(); change != 0 {
		own.Add(change)
		all.Add(change)
	}
}

// setCallShare is setShare for n calls. It returns how many calls of other buckets count against this one.
func setCallShare(own, all *atomic.Int64, n int) (elsewhere int) {
	if n < freeCalls {
		setShare(own, all, 0)
		return 0
	}

	setShare(own, all, n)
	return int(all.Load()) - n
}

// trimVote drops the deletes that exceed the bounds of a bucket's vote. No Voter's mutex may be held.
func (v *Voter) trimVote() {
	if f := v.partOf; f != nil {
		f.trim(maxOwed, func(u *usage) int64 { return u.owed.Load() }, func(p *Pipeline) { p.owed.dropOldest() })
		f.trim(MaxReleased, func(u *usage) int64 { return u.released.Load() }, func(p *Pipeline) { p.released.dropOldest() })
	}
}

// trim calls dropOldest for the bucket that uses most of a bound, until the vote is within it.
func (f *buckets) trim(bound int64, used func(*usage) int64, dropOldest func(*Pipeline)) {
	for used(&f.usage) > bound {
		fullest := f.parts[0]
		for _, v := range f.parts {
			if used(&v.usage) > used(&fullest.usage) {
				fullest = v
			}
		}

		fullest.mu.Lock()
		fullest.recordUsage()
		if used(&f.usage) > bound && used(&fullest.usage) > 0 { // another goroutine may have trimmed meanwhile
			dropOldest(fullest.pipeline)
			fullest.recordUsage()
		}
		fullest.mu.Unlock()
	}
}
