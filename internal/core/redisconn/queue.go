package redisconn

import (
	"cmp"
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file writes and reads the calls about the queue in which a lock's waiters take turns (backend/queue.go). It also
// decodes the states of locks, from which a waiter learns who holds them and for how long. A reply that a decoder
// leaves unchanged becomes an error in readList.

// heedsQueue reports whether k is an Acquire that succeeds only if the caller has the turn, which turn.lua checks
// first. A reader (Shared) always needs the turn, and the taker of a ticket (From) never does.
func heedsQueue(k *backend.Call) bool {
	return k.Op == backend.Acquire && (k.InTurn || k.Shared) && k.From == ""
}

// writeQueue appends a call about the queue of one lock.
func (c *Conn) writeQueue(k *backend.Call) {
	switch none := k.QueueKey; k.Op {
	case backend.Register:
		// register.lua takes the queue key in place of a key that is not needed.
		c.addKeys(k.Key, k.QueueKey, k.EndsKey, cmp.Or(k.CounterKey, none), cmp.Or(k.LabelKey, none))
		c.script(registerScript, k.Who, k.Number, ms(k.Lease), k.EntryInfo, k.LastEntryInfo, k.Highest, max(k.Count, 1))
	case backend.Leave:
		c.addKeys(k.Key, k.QueueKey, k.EndsKey)
		c.script(leaveScript, k.Who, k.LastEntryInfo)
	case backend.Yield:
		c.addKeys(k.QueueKey, k.EndsKey, k.CounterKey)
		c.script(yieldScript, k.Token, ms(k.TTL), k.Channel)
	case backend.Notify:
		c.addKeys(k.QueueKey, k.EndsKey)
		c.script(notifyScript, max(k.Count, 0))
	}
}

// scriptInTurn is like [Conn.script], for an acquire that begins with turn.lua, whose keys and arguments come last.
func (c *Conn) scriptInTurn(k *backend.Call, sc *scripts.Script, args ...any) {
	for i := range k.Locks() {
		lock := k.Lock(i)
		c.addKeys(lock.QueueKey, lock.EndsKey)
	}

	reader := 0
	if k.Shared {
		reader = 1
	}

	c.scriptHead(sc, len(args)+4)
	c.words(args...)
	c.words(k.Who, k.Number, k.Locks(), reader)
}

// readQueuePosition reads register.lua. It leaves r unchanged if the answer is malformed.
func readQueuePosition(v []value, r *backend.Reply) {
	// The answer is five numbers and the lock's state. Lua's numbers are exact only below 2^53.
	if len(v) != 6 {
		return
	}
	for i := range v[:5] {
		if v[i].kind != ':' || v[i].num < 0 || v[i].num >= 1<<53 {
			return
		}
	}

	position := &backend.QueuePosition{
		Offer: v[0].num, Counter: v[1].num, Length: int(min(v[2].num, math.MaxInt32)), Ahead: int(min(v[3].num, math.MaxInt32)),
		Wait: clock.Of(v[4].num, time.Millisecond),
	}
	readSeen(&v[5], 1, backend.Reply{Code: backend.OK, QueuePosition: position}, r)
}

// readBlocked reads the answer of acquire.lua to an Acquire of several locks, of which some are not free.
func readBlocked(v []value, locks int, r *backend.Reply) {
	// The answer is 0, the server's time, and the states of the locks that are not free.
	if len(v) == 3 && v[0].kind == ':' && v[0].num == 0 && v[1].kind == ':' {
		readSeen(&v[2], locks, backend.Reply{Code: backend.Held, Time: v[1].num}, r)
	}
}

// readSeen adds the lock states in v (see sight.lua) to reply, and stores that in r. It leaves r unchanged unless the
// states are well formed, and their indexes ascend and are below locks.
func readSeen(v *value, locks int, reply backend.Reply, r *backend.Reply) {
	last := -1
	for i := range v.list {
		state, ok := keyStateOf(v.list[i].list, locks)
		if !ok || state.Index <= last {
			return
		}
		last = state.Index
		reply.Seen = append(reply.Seen, state)
	}

	// An answer that is no array has no elements either, but must not pass for locks that are all free.
	if v.kind == '*' {
		*r = reply
	}
}

// keyStateOf decodes a result of sight.lua. ok reports that it is well formed, and that its index is below locks.
func keyStateOf(s []value, locks int) (state backend.KeyState, ok bool) {
	if len(s) != 5 || s[0].kind != ':' || s[2].kind != ':' {
		return state, false
	}
	state = backend.KeyState{Index: int(s[0].num), Type: s[1].word(), TTL: backend.PTTL(s[2].num), Token: s[3].word(), Label: s[4].word()}
	return state, s[0].num >= 0 && s[0].num < int64(locks) && state.Type != ""
}

// readTokens reads permits.lua, with which a semaphore's waiter polls all its locks. It leaves r unchanged if the
// answer is malformed.
func readTokens(values []value, locks int, r *backend.Reply) {
	if len(values) != locks {
		return
	}

	seen := make([]backend.KeyState, 0, locks)
	for i := range values {
		switch v := &values[i]; v.kind {
		case null: // the lock is free
		case '$': // only the token; the script reads the TTL of just the oldest one
			seen = append(seen, backend.KeyState{Index: i, Type: "string", Token: v.word(), Untimed: true})
		default:
			state, ok := keyStateOf(v.list, locks)
			if !ok || state.Index != i {
				return
			}
			seen = append(seen, state)
		}
	}
	*r = backend.Reply{Code: backend.OK, Seen: seen}
}
