package redisconn

import (
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file frees locks without a script, on servers that have a command which compares and
// deletes (deletes.lua asks for it). A plain release deletes, and looks whether anybody waits.
// Where somebody does, or the server refuses a command, the call is unfinished, and the script
// runs after it: that wakes who is next, and has the last word.

// What deletes.lua answers.
const (
	delIfEq = "delifeq" // of Valkey
	delEx   = "delex"   // of Redis
)

// quietReleases is how many releases in a row have to wake nobody before plain ones are tried
// again: where somebody waits they cost a round trip more than the script.
const quietReleases = 100

// planPlain appends to plain whether each call goes out as a plain release. A release does not where another call
// for the name stands behind it: that call would come before the script, and so before the waiters.
func (c *Conn) planPlain(calls []backend.Call, plain []bool) []bool {
	for i := range calls {
		if showsWaiters(&calls[i]) {
			c.scriptReleases.Store(quietReleases)
		}
	}
	able := c.deletes.Load() != nil && c.scriptReleases.Load() == 0
	for i := range calls {
		plain = append(plain, able && isPlain(&calls[i]) && !sharesLock(calls[i+1:], &calls[i]))
	}
	return plain
}

// showsWaiters says whether a call shows that callers wait. A plain release would then leave the lock free for a round
// trip before the script reserves it, and anybody could take it out of turn.
func showsWaiters(k *backend.Call) bool {
	return k.Op == backend.Yield || k.Number > 0 && (k.Op == backend.Register || k.InTurn)
}

// sharesLock says whether a call is about a name that one of the others is about.
func sharesLock(others []backend.Call, k *backend.Call) bool {
	for i := range others {
		if o := &others[i]; o.Key == k.Key || len(o.Also)+len(k.Also) > 0 {
			return true
		}
	}
	return false
}

// isPlain says whether a call deletes one lock and nothing else.
func isPlain(k *backend.Call) bool {
	return k.Op == backend.Release && k.LabelKey == "" && k.MarkerKey == "" && k.KeepFor == 0 && len(k.Also) == 0 && !k.Shared && k.Resumes == 0
}

func (c *Conn) writePlain(k *backend.Call) {
	if *c.deletes.Load() == delEx {
		c.command(delEx, k.Key, "ifeq", k.Token)
	} else {
		c.command(delIfEq, k.Key, k.Token)
	}
	switch {
	case k.WakeKey == "":
	case k.QueueKey == "":
		c.command("exists", k.WakeKey)
	default:
		c.command("exists", k.WakeKey, k.QueueKey, k.EndsKey)
	}
}

func (c *Conn) readPlain(k *backend.Call, r *backend.Reply) error {
	v, err := c.next(c.net)
	if err != nil {
		return err
	}
	if v.kind == ':' {
		r.Code = [...]backend.Code{backend.Gone, backend.Deleted}[v.num&1]
	} else {
		r.Code, r.Err, r.Unfinished = backend.Error, v.refusal(), backend.NeedsScript
	}
	if k.WakeKey == "" {
		return nil
	}
	if v, err = c.next(c.net); err == nil && (v.kind != ':' || v.num != 0) {
		r.Unfinished = backend.NeedsScript
	}
	return err
}

// countWaiters records whether a release met waiters.
func (c *Conn) countWaiters(r *backend.Reply) {
	switch {
	case r.Woken || r.Unfinished == backend.NeedsScript:
		c.scriptReleases.Store(quietReleases)
	case c.scriptReleases.Load() > 0:
		c.scriptReleases.Add(-1)
	}
}
