package redisconn

import (
	"cmp"
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file writes and reads the calls about a lock's queue.

// heedsQueue reports whether k is an Acquire whose script is prefixed with turn.lua.
func heedsQueue(k *backend.Call) bool {
	return k.Op == backend.Acquire && (k.InTurn || k.Shared) && k.From == ""
}

// isQueueCall reports whether k is written by writeQueue.
func isQueueCall(k *backend.Call) bool {
	return heedsQueue(k) && len(k.Also) == 0 || k.Op == backend.Register || k.Op == backend.Leave || k.Op == backend.Yield || k.Op == backend.Notify
}

// writeQueue appends a call that involves the queue of one lock.
func (c *Conn) writeQueue(k *backend.Call) {
	switch none := k.QueueKey; {
	case k.Op == backend.Register:
		c.script(registerScript, 7, k.Key, k.QueueKey, k.EndsKey, cmp.Or(k.CounterKey, none), cmp.Or(k.WakeKey, none), cmp.Or(k.ClaimKey, none), cmp.Or(k.LabelKey, none),
			k.Who, k.Number, ms(k.Lease), k.EntryInfo, k.LastEntryInfo, k.Highest, max(k.Count, 1))
	case k.Op == backend.Leave:
		keys := present(k.Key, k.QueueKey, k.EndsKey, k.WakeKey)
		c.script(leaveScript, len(keys), append(keys, k.Who, k.LastEntryInfo)...)
	case k.Op == backend.Yield:
		keys := present(k.QueueKey, k.EndsKey, k.CounterKey)
		c.script(yieldScript, len(keys), append(keys, k.Token, ms(k.TTL), k.Channel)...)
	case k.Op == backend.Notify:
		c.script(notifyScript, 2, k.QueueKey, k.EndsKey, max(k.Count, 0))
	case k.Shared:
		c.writeInTurn(k, acquireSharedScript, []any{k.Key, k.ClaimKey}, k.Token, ms(k.TTL))
	case k.FenceKey != "":
		c.writeInTurn(k, fencedInTurnScript, present(k.Key, k.FenceKey, k.LabelKey), k.Token, ms(k.TTL), k.Fence, k.Block, ms(k.FenceTTL), k.Label)
	default:
		c.writeInTurn(k, acquireInTurnScript, present(k.Key, k.LabelKey), k.Token, ms(k.TTL), k.Label)
	}
}

// writeInTurn appends an acquire script, with the keys and arguments of turn.lua added after keys and args.
func (c *Conn) writeInTurn(k *backend.Call, sc *scripts.Script, keys []any, args ...any) {
	n, reader := 1+len(k.Also), 0
	if k.Shared {
		reader = 1
	}
	c.scriptHead(sc, len(keys)+2*n, len(keys)+2*n+len(args)+4)
	c.words(keys...)
	c.words(k.QueueKey, k.EndsKey)
	for i := range k.Also {
		c.words(k.Also[i].QueueKey, k.Also[i].EndsKey)
	}
	c.words(args...)
	c.words(k.Who, k.Number, n, reader)
}

// readQueuePosition reads register.lua.
func readQueuePosition(v []value, r *backend.Reply) {
	if len(v) != 7 {
		return
	}
	for i := range v[:6] {
		if v[i].kind != ':' || v[i].num < 0 || v[i].num >= 1<<53 {
			return
		}
	}
	position := &backend.QueuePosition{
		Offer: v[0].num, Counter: v[1].num, Length: int(min(v[2].num, math.MaxInt32)), Ahead: int(min(v[3].num, math.MaxInt32)),
		Wait: clock.Of(v[4].num, time.Millisecond), LegacySince: v[5].num,
	}
	readSeen(&v[6], 1, backend.Reply{Code: backend.OK, QueuePosition: position}, r)
}

// readBlocked reads the refusal of acquire_all.lua.
func readBlocked(v []value, locks int, r *backend.Reply) {
	if len(v) == 3 && v[0].kind == ':' && v[0].num == 0 && v[1].kind == ':' {
		readSeen(&v[2], locks, backend.Reply{Code: backend.Held, Time: v[1].num}, r)
	}
}

// readSeen adds the lock states in v (see sight.lua) to reply, and stores that in r. It leaves r unchanged unless the
// states are well formed, and their indexes ascend and are below locks.
func readSeen(v *value, locks int, reply backend.Reply, r *backend.Reply) {
	last := int64(-1)
	for i := range v.list {
		s := v.list[i].list
		if len(s) != 5 || s[0].kind != ':' || s[0].num <= last || s[0].num >= int64(locks) || s[1].word() == "" || s[2].kind != ':' {
			return
		}
		last = s[0].num
		reply.Seen = append(reply.Seen, backend.KeyState{Index: int(last), Type: s[1].word(), TTL: backend.PTTL(s[2].num), Token: s[3].word(), Label: s[4].word()})
	}
	if v.kind == '*' {
		*r = reply
	}
}
