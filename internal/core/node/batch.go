package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is how a pipeline builds a batch; replies.go reads what comes back.

// fill builds the next batch of an open pipeline: what is owed, what waits, a seal
// if the node needs one, and the closing check if a vote is in it.
func (l *Pipeline) fill(now clock.Moment) (w want, cancelled []*Call) {
	if len(l.Queue) > 0 && now.Since(l.Checked) > factsAge {
		l.Begin()
		l.Calls = append(l.Calls, l.N.About(backend.Hello))
		return l.Send(now), nil
	}
	l.Begin()
	if len(l.Queue) > 0 || l.fresh {
		l.fresh = false
		l.SendOwed(now)
	}
	check := l.N.Deployment.LooksAt(l.N.Place)
	taken := 0
	abstains := l.N.Abstains(now) != nil // known only since the calls were queued
	l.outAt = len(l.Calls)
	for _, c := range l.Queue {
		if len(l.Out) == maxBatch {
			break
		}
		taken++
		if l.needless(c) || c.Op == backend.Acquire && abstains {
			cancelled = append(cancelled, c)
			continue
		}
		if l.add(c, now) {
			check = true
		}
	}
	l.Queue = dropFirst(l.Queue, taken)
	if c, ok := l.N.sealCall(now); ok {
		l.sealAt = len(l.Calls)
		l.N.sealing = true
		l.Calls = append(l.Calls, c)
	}
	if check {
		l.checkAt = len(l.Calls)
		l.Calls = append(l.Calls, l.N.closingCheck())
	}
	if len(l.Calls) == 0 {
		return WantNothing, cancelled
	}
	return l.Send(now), cancelled
}

// needless says that a call must not, or need not, go out any more.
func (l *Pipeline) needless(c *Call) bool {
	switch {
	case c.Token == nil:
		return false
	case c.Op == backend.Extend && c.Seq < c.Token.Newest.Load():
		return true
	case c.Op == backend.Acquire || c.Op == backend.Extend || c.Op == backend.Raise:
		return c.Token.Over.Load() // promise P8, at the last moment before the bytes go out
	case c.Op == backend.Release && c.Undo:
		return !c.Token.Sent[l.N.Index]
	case c.Op == backend.Leave:
		return !c.Token.InQueue.Sent[l.N.Index]
	}
	return false
}

// add puts a call into the batch and says whether it wants the closing check.
func (l *Pipeline) add(c *Call, now clock.Moment) (check bool) {
	l.Out = append(l.Out, c)
	if c.Token == nil {
		l.Calls = append(l.Calls, *c.Own)
		l.N.Complete(&l.Calls[len(l.Calls)-1], now.Instant)
		if c.Op == OpFit {
			l.Calls[len(l.Calls)-1].Op = backend.Probe // as for a recheck
		}
		return c.Op == backend.Check || c.Op == OpFit
	}
	t := c.Token
	k := backend.Call{Op: c.Op, Key: t.Key, Token: t.ID, LabelKey: t.LabelKey, Also: t.alsoKeys(), Shared: t.Shared}
	switch c.Op {
	case backend.Acquire:
		k.TTL, k.Label, k.Repeated = c.TTL, t.Label, c.retried
		if t.Shared {
			k.ClaimKey, k.QueueKey = backend.ClaimPrefix+t.Key, backend.QueuePrefix+t.Key
		}

		switch {
		case t.From != "": // its fence is raised once the lock is ours
			k.From, k.MarkKey, k.LabelKey = t.From, backend.MarkKey(t.Key, t.From), backend.LabelKey(t.Key)
			k.KeepFor = 2 * l.N.Deployment.Quarantine // longer than any extend of the old token may be on its way
		case t.Proposal != nil:
			l.N.fence(&k, t, now.Instant)
		}
		if p := t.InQueue; p != nil {
			k.Queue = p.call(t)
			p.Sent[l.N.Index] = p.Sent[l.N.Index] || k.Ticket > 0
		}
		t.Sent[l.N.Index] = true
		check = true
	case backend.Raise:
		f := t.Proposal
		k.LabelKey, k.FenceKey, k.Fence, k.FenceTTL, k.Limit = "", f.Key, f.Value, f.Keep, f.Limit
		check = true
	case backend.Extend:
		k.TTL, k.Label, k.MarkKey = c.TTL, t.Label, backend.MarkKey(t.Key, t.ID)
		k.NotAfter = l.N.Stamp(now.Instant)
		t.Sent[l.N.Index] = true
		check = true
	case backend.Release:
		k.KeepFor = t.keepFor(now.Mono)
		if !c.Undo {
			k.WakeKey = t.WakeKey // the undoing of a failed attempt wakes nobody, and heeds no queue
			k.QueueKey, k.EndsKey = t.QueueKey, t.EndsKey
		}
	case backend.Leave:
		k = LeaveCall(t)
	case OpRecheck:
		// Rides on the check and needs no call of its own; a Probe keeps the
		// replies in step with the calls.
		k = backend.Call{Op: backend.Probe, Key: t.Key}
		check = true
	}
	l.Calls = append(l.Calls, k)
	return check
}
