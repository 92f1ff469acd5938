package redisconn

import (
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file releases locks without a script, on servers that have a compare-and-delete command (deletes.lua detects
// it). A plain release deletes the lock and checks for waiters. If there are any, or the server refuses a command, the
// call is unfinished. It then runs again as the script, which wakes the next waiter and determines the result.

// The compare-and-delete commands, as deletes.lua returns them.
const (
	delIfEq = "delifeq" // Valkey
	delEx   = "delex"   // Redis
)

// quietReleases is how many consecutive releases must wake nobody before plain releases are tried again. With waiters,
// a plain release takes one round trip more than the script.
const quietReleases = 100

// planPlain appends to plain, for each call, whether it is sent as a plain release. A release is not plain if the batch
// has a later call on the same lock, since that call would run before the script and so get ahead of the waiters.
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

// showsWaiters reports whether k implies that there are waiters. A plain release would then leave the lock free for a
// round trip before the script reserves it, and anybody could take it out of turn.
func showsWaiters(k *backend.Call) bool {
	return k.Op == backend.Yield || k.Number > 0 && (k.Op == backend.Register || k.InTurn)
}

// sharesLock reports whether k and one of others may concern the same lock. A call on several locks always counts.
func sharesLock(others []backend.Call, k *backend.Call) bool {
	for i := range others {
		if o := &others[i]; o.Key == k.Key || len(o.Also)+len(k.Also) > 0 {
			return true
		}
	}
	return false
}

// isPlain reports whether k is the first run of a Release that deletes one lock's key and nothing else.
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

// countWaiters updates c.scriptReleases according to whether the release with the reply r found waiters.
func (c *Conn) countWaiters(r *backend.Reply) {
	switch {
	case r.Woken || r.Unfinished == backend.NeedsScript:
		c.scriptReleases.Store(quietReleases)
	case c.scriptReleases.Load() > 0:
		c.scriptReleases.Add(-1)
	}
}
