package node

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file decides which calls run again: after a broken connection, a missing script, or a doubt about the server.

// prepareRerun prepares call i of b for another run if its reply settles nothing, and reports whether it did.
func (p *Pipeline) prepareRerun(b *Batch, i int, isProvisional bool, err error) bool {
	c := b.out[i]
	switch {
	case p.mayResume(b, i):
		c.resumed = true
	case isProvisional && p.mayAskAgain(b, i):
		c.retried = true
	case b.Replies[b.outAt+i].Code == backend.None && c.mayRepeat(err):
		c.retried = true
	default:
		return false
	}
	return true
}

// mayResume reports whether call i of b is to run again because the server lacked its script, or denied a run of it
// that the call shared with others. The call goes into a new batch, with its own closing check. It never runs after the
// call that undoes it: a token ends before its release is sent, which isNeedless checks, and isOvertaken covers the
// remaining cases.
func (p *Pipeline) mayResume(b *Batch, i int) bool {
	c := b.out[i]
	r := &b.Replies[b.outAt+i]
	if !r.NoScript && !r.BundleDenied {
		return false
	}

	overtaken := p.isOvertaken(c, b.out[i+1:]) //mutant:ResumedLate false
	return !overtaken
}

// mayAskAgain reports whether call i of b is to run again after a connection check. That is so if the
// answer would count should the check show that no data was lost. These calls are safe to run twice, as they do after a
// broken connection. An extend that had to set the key again is not repeated, because a second run would hide that.
func (p *Pipeline) mayAskAgain(b *Batch, i int) bool {
	c := b.out[i]
	code := b.Replies[b.outAt+i].Code
	failed := code == backend.None || (code == backend.Error && !b.goesAhead) // that error may be an old master's
	if failed || code == backend.Readded || !c.needsClosingCheck() {
		return false
	}
	return !c.retried && !c.hasEndedToken() && !p.isOvertaken(c, b.out[i+1:])
}

// isOvertaken reports whether a call that undoes c was sent after it, in the rest of its batch or in a later batch. It
// knows only queue entries and claims. For a token's calls it is false, and Token.Ended decides instead.
func (p *Pipeline) isOvertaken(c *Call, rest []*Call) bool {
	var undoes func(later *Call) bool
	switch {
	case changesQueueEntry(c):
		undoes = func(later *Call) bool {
			return changesQueueEntry(later) && later.Own.Who == c.Own.Who && later.Own.QueueKey == c.Own.QueueKey
		}
	case c.Op == backend.Claim:
		undoes = func(later *Call) bool { return later.Op == backend.Claim && later.Own.ClaimKey == c.Own.ClaimKey }
	default:
		return false
	}
	return slices.ContainsFunc(rest, undoes) || slices.ContainsFunc(p.out, func(b *Batch) bool { return slices.ContainsFunc(b.out, undoes) })
}

// changesQueueEntry reports whether a call writes or removes an entry of a lock's queue.
func changesQueueEntry(c *Call) bool { return c.Op == backend.Register || c.Op == backend.Leave }

// mayRepeat reports whether c gets its one retry on the next connection, after err has ended this one. A broken
// connection, such as an idle one after a server restart, is no reason to lose the vote. No delete is sent ahead of a
// repeated acquire: it could arrive late, when the token has become a lease (hazard H5).
func (c *Call) mayRepeat(err error) bool {
	if err == nil || c.retried {
		return false
	}

	// After a timeout the callers have given up, and only a renewal is still of use.
	if diag.IsTimeout(err) && !c.Renews {
		return false
	}

	// A token ends before its release is sent, so a release is repeated regardless.
	return c.Op == backend.Release || c.Op == OpRecheck || !c.hasEndedToken()
}
