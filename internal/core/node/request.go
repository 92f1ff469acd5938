package node

import (
	"errors"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file builds the server's call from a caller's, just before its bytes are written. Whether a call is still wanted is
// decided here too, since its token may have ended while it was queued.

// ErrCancelled is the error of a call that was not sent because its attempt or lease had ended, or a later round had
// replaced it.
var ErrCancelled = errors.New("not sent: the attempt had already ended")

// isNeedless reports whether a call must not, or need not, be sent any more.
func (p *Pipeline) isNeedless(c *Call) bool {
	if c.Token == nil {
		return false
	}
	if c.Op == backend.Extend && c.Seq < c.Token.Newest.Load() {
		return true // a later round has replaced it
	}

	switch c.Op {
	case backend.Acquire, backend.Extend, backend.Raise, backend.Ticket:
		// After a release or a loss nothing may write the token's keys again.
		return c.Token.Ended.Load() //mutant:SendsAfterEnd false // promise P8, checked just before the bytes are written
	case backend.Release:
		return c.Undo && !c.Token.Sent[p.Index] // the node has none of its keys
	}
	return false
}

// add appends c to the batch, and reports whether c needs the closing check. It builds the server's call from the token
// as that is now. It also notes in the token what the node may store from now on, which decides about its deletes: Sent,
// that there may be a key, and LongUntil, until when a long one may last.
func (p *Pipeline) add(b *Batch, c *Call, now clock.Moment) (isVote bool) {
	b.out = append(b.out, c)
	if c.needsClosingCheck() && c.askedAt.Mono >= b.askedAt.Mono {
		b.askedAt = c.askedAt
	}
	if c.Written != nil {
		b.written = append(b.written, c.Written)
	}

	if c.Own != nil { // its caller has built the server's call
		b.Calls = append(b.Calls, *c.Own)
		k := &b.Calls[len(b.Calls)-1]
		p.trust.AddTermAndOrigin(k, now.Instant)
		k.Resumed = c.resumed
		return c.needsClosingCheck() || p.standing.wantsCheckAfter(c)
	}

	t := c.Token
	k := backend.Call{Op: c.Op, Key: t.Key, Token: t.ID, LabelKey: t.LabelKey, Also: t.AlsoKeys(), Shared: t.Shared}
	switch c.Op {
	case backend.Acquire:
		// Repeated keeps a retried acquire from being refused by the key of its own first run (hazard H5).
		k.TTL = c.TTL
		k.Label = t.Label
		k.Repeated = c.retried //mutant:RepeatRefused false
		//mutant:JoinsReaders k.Shared = true

		if t.Redeems != nil {
			k = p.Deployment.takeCall(t, c.TTL)
		}

		// A grant reserves a whole block of fencing tokens, for the holders to which the lease may be handed over.
		if f := t.Proposal; f != nil {
			k.Fencing = backend.Fencing{FenceKey: f.Key, Fence: f.Propose, Block: f.Block, FenceTTL: f.Keep}
			//mutant:BlockStart k.Block = 1
		}
		if turn := t.Turn; turn != nil {
			k.Queue = backend.Queue{QueueKey: t.QueueKey, EndsKey: t.EndsKey, InTurn: true, Who: turn.Who, Number: turn.Number}
		}

		t.Sent[p.Index] = true
		isVote = true

	case backend.Raise: // the write-back of a fencing token
		// The limit keeps a majority of wrong clocks from lifting this node's counter far ahead of its own clock.
		f := t.Proposal
		k.Fencing = backend.Fencing{FenceKey: f.Key, Fence: f.Value, FenceTTL: f.Keep, Limit: f.Limit}
		//mutant:FarWriteBack k.Limit = 1 << 53
		isVote = true

	case backend.Extend:
		k.TTL = c.TTL
		k.Label = t.Label

		// An extend sets an absent key again, unless Break has left a marker for the token. OnlyMine is for locks that
		// another process may have released by their value, and that must not come back.
		k.MarkKey = backend.MarkKey(t.Key, t.ID)
		if c.OnlyMine { //mutant:AdoptsAbsent false
			k.MarkKey = t.Key // tells extend.lua never to set an absent key
		}

		if c.TTL > p.Deployment.MaxTTL {
			t.LongUntil.Store(max(t.LongUntil.Load(), int64(now.Mono+c.TTL)))
		}

		// Without a deadline, a hung server could prolong a lease that its holder has given up (hazard H4).
		k.NotAfter = p.notAfter(now)
		//mutant:NoBreakMark k.MarkKey = ""
		//mutant:ExtendsFirst k.Also = nil
		t.Sent[p.Index] = true
		isVote = true

	case backend.Release:
		k.KeepFor = t.KeepFor(now.Mono)
		k.MaxTTL = p.Deployment.MaxTTL

		// A failed attempt never held the lock, so its undo must not reserve the lock for a waiter, or wake one.
		if !c.Undo { //mutant:UndoWakes true
			k.QueueKey = t.QueueKey
			k.EndsKey = t.EndsKey
			k.MarkerKey = t.CrashKey
			//mutant:ReleaseDeletes k.QueueKey = ""
		}

		if restore := p.Deployment.restoreCall(t); restore != nil {
			k = *restore // a failed Redeem gives the keys back to the ticket
		}

	case OpRecheck: // a release has found its key gone, and the check tells why
		// This read of the key is a placeholder that keeps the replies aligned with the calls.
		k = backend.Call{Op: backend.ReadType, Key: t.Key}
		isVote = true
	}

	k.Resumed = c.resumed
	b.Calls = append(b.Calls, k)
	return isVote
}
