package node

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file paces the owed deletes that a server has answered without settling them: it has refused them, or a lost
// connection may yet set their keys. They take turns at a fixed rate, until one of them is settled. If each batch had them all,
// the load would be the rate of the calls times the number of the deletes.
//
// A step is an owed delete that undoes a record or changes a ticket. Its order matters, so it also goes along with whatever
// else is sent for its lock.

// repeatedDeletes is the rate of the paced deletes. The burst lets a few go with every call, so that a program does not meet
// its own key once the server takes deletes again.
var repeatedDeletes = Rate{Burst: 32, Every: 100 * time.Millisecond}

// pushPaced puts a delete at the end of the paced ones.
func (ds *owedDeletes) pushPaced(d *owedDelete) {
	d.wasPaced = true
	ds.list = slices.Insert(ds.list, ds.paced, d)
	ds.paced++
	ds.mayPaceSteps = ds.mayPaceSteps || d.call != nil
	ds.noteRetry(d)
}

// takePaced appends to due as many paced deletes as their allowance has left.
func (p *Pipeline) takePaced(due []*owedDelete, now clock.Moment) []*owedDelete {
	ds := &p.owed
	if ds.paced == 0 {
		return due
	}

	p.withRepeats(func(a *Allowance) {
		for ds.paced > 0 && a.Left(repeatedDeletes, now.Mono) > 0 {
			if d := ds.removeOldest(); !d.cancelled {
				a.Spend(repeatedDeletes, now.Mono)
				due = append(due, d)
			}
		}
	})
	return due
}

// putStepsAhead returns due with the paced steps of its locks and of the queued calls' locks. The steps come first, in the order
// in which they became owed. So the undo of a record stays ahead of its lock's release.
func (p *Pipeline) putStepsAhead(due []*owedDelete) []*owedDelete {
	if p.owed.mayPaceSteps {
		due = append(due, p.owed.takePacedSteps(p.lockKeysWith(due))...)
	}

	rank := func(d *owedDelete) int { return cmp.Or(d.step, math.MaxInt) }
	slices.SortStableFunc(due, func(a, b *owedDelete) int { return cmp.Compare(rank(a), rank(b)) })
	return due
}

// lockKeysWith returns the keys of the locks that due and the next batch's calls are about.
func (p *Pipeline) lockKeysWith(due []*owedDelete) map[string]bool {
	keys := make(map[string]bool)
	for _, d := range due {
		keys[d.lockKey()] = true
	}
	for _, c := range p.queue[:min(len(p.queue), maxBatch)] {
		if c.Token != nil {
			keys[c.Token.Key] = true
		}
		if c.Own != nil {
			keys[lockKeyOf(c.Own)] = true
		}
	}
	return keys
}

// lockKey returns the key of the lock that d is about.
func (d *owedDelete) lockKey() string {
	if d.call != nil {
		return lockKeyOf(d.call)
	}
	return d.Key
}

// lockKeyOf returns the key of the lock that c is about. A script has that first.
func lockKeyOf(c *backend.Call) string {
	if c.Eval != nil && len(c.Eval.Keys) > 0 {
		return c.Eval.Keys[0]
	}
	return c.Key
}

// takePacedSteps removes and returns the paced steps of the locks with the given keys.
func (ds *owedDeletes) takePacedSteps(keys map[string]bool) (steps []*owedDelete) {
	ds.mayPaceSteps = false
	kept := 0
	for _, d := range ds.list[:ds.paced] {
		if d.call != nil && !d.cancelled && keys[d.lockKey()] {
			steps = append(steps, d)
			continue
		}

		ds.mayPaceSteps = ds.mayPaceSteps || d.call != nil
		ds.list[kept] = d
		kept++
	}

	ds.list = slices.Delete(ds.list, kept, ds.paced)
	ds.paced = kept
	return steps
}

// endPacing sends all owed deletes, even if no caller has a call.
func (p *Pipeline) endPacing() {
	p.catchesUp = p.catchesUp || len(p.owed.list) > 0
	p.owed.paced = 0
}
