package fencing

import "github.com/redlock-go/redlock/internal/core/trust"

// This file keeps the tokens of best effort apart. Without a quarantine, a server that has lost counters grants locks at
// once, while the master that it replaces may still do so. Both would draw their tokens from the same time of day, or count
// on from the same counter. So where other modes wait, its tokens skip ahead: it draws none below a floor, until its clock
// has got there.
//
// A loss is dated when a client notices it. So the floors of two losses are in order only if a lock was taken after the
// first, and at least 5 s before the second. A new Redis counts as a loss.

// skipAhead is how far the floor is ahead of the time of the loss. Half of it is for an old master that goes on. The rest allows
// for that master's clock, and for the lead of a proposal.
const skipAhead = 2 * trust.DeposedFor

// creep is how many times more slowly than the clock the floor rises. A floor that stood still would give a lock the same
// token again if its counter is evicted. One that kept pace would run into the floor of the next loss.
const creep = 32

// AllowSkips lets counters be a skip apart, and so far ahead of the clocks. An attempt of best effort needs that, or nodes
// would refuse the write-back, and one that has missed it would not vote.
func (f *Attempt) AllowSkips() {
	f.Limit += skipAhead.Microseconds() //mutant:NoRoomToSkip skip
}

// floorOf returns the lowest token that may be drawn from the node that gave a, or 0 if any may.
func floorOf(a *trust.Answer) int64 {
	if a.LostAt == 0 { //mutant:NoSkip true
		return 0
	}

	// A loss that is not dated yet, or by a clock that is ahead, counts from now.
	now := a.Reply.Time
	lost := min(a.LostAt.Microseconds(), now)

	risen := (now - lost) / creep //mutant:StillFloor int64(0)
	return lost + skipAhead.Microseconds() + risen
}
