package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file builds the delete that repeats a release, whenever owed.go or released.go sends it. It may run at any later
// time, so it is only for a token that has ended and does not recur.

// oweRelease records a release as an owed delete, unless nothing of its token was sent to the node or the token Recurs.
func (p *Pipeline) oweRelease(c *Call) {
	//mutant:LateUndo,DeleteAhead if c.Token != nil && c.Undo && !c.Token.IsDeletable() { return }
	d, ok := p.deleteOf(c)
	if ok { //mutant:NoDebts false
		p.owed.add(d)
	}
}

// deleteOf returns the delete that repeats the release c. It returns false if there must be none.
func (p *Pipeline) deleteOf(c *Call) (d owedDelete, ok bool) {
	if c.Token == nil || !c.Token.Sent[p.Index] {
		return d, false
	}
	// A later lease may have the same value, and a repeated delete would remove its key (hazard H2).
	if c.Token.Recurs { //mutant:RecurringDebt false
		return d, false
	}

	// The delete must do what the release would have done: keep the min hold, and remove only a reader's own entry.
	d = owedDelete{Key: c.Token.Key, Token: c.Token.ID, labelKey: c.Token.LabelKey, also: c.Token.AlsoKeys(), shared: c.Token.Shared, keepUntil: c.Token.KeepUntil}
	d.longUntil = time.Duration(c.Token.LongUntil.Load())
	//mutant:KeptNot d.keepUntil = 0
	d.call = p.Deployment.restoreCall(c.Token)
	if !c.Undo {
		d.crashKey = c.Token.CrashKey
	}

	// The trace keeps its whole lease in memory, so a delete has it no longer than necessary.
	if c.Trace.isOpen() { //mutant:OwedUntraced false
		d.trace = c.Trace
	}
	return d, true
}

// appendCalls appends the calls that perform the delete.
func (d *owedDelete) appendCalls(calls []backend.Call, now, maxTTL time.Duration) []backend.Call {
	if d.call != nil {
		d.call.Resumed = d.resumed
		return append(calls, *d.call)
	}
	keep := max(0, clock.CeilMillis(d.keepUntil-now))
	calls = append(calls, backend.Call{
		Op: backend.Release, Key: d.Key, Token: d.Token, LabelKey: d.labelKey, KeepFor: keep, Resumed: d.resumed,
		MarkerKey: d.crashKey, MaxTTL: maxTTL,
		Shared: d.shared, //mutant:UnsharedDebt false
	})
	for i := range d.also {
		n := &d.also[i]
		calls = append(calls, backend.Call{Op: backend.Release, Key: n.Key, Token: d.Token, LabelKey: n.LabelKey, KeepFor: keep, Resumed: d.resumed})
	}
	return calls
}

// calls returns the number of calls that appendCalls appends.
func (d *owedDelete) calls() int { return 1 + len(d.also) }
