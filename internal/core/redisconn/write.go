package redisconn

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file turns calls into commands, which the write methods append to the output buffer. The header of each script
// defines the order of its keys and arguments.

// ms converts d to milliseconds, the unit that scripts and commands take.
func ms(d time.Duration) int64 { return d.Milliseconds() }

// script appends a call of sc. The first keys elements of words are its KEYS, and the rest are its ARGV.
func (c *Conn) script(sc *scripts.Script, keys int, words ...any) {
	c.scriptHead(sc, keys, len(words))
	c.words(words...)
}

// scriptHead begins a call of sc. The first call on a connection uses EVAL, which caches the script on the server.
func (c *Conn) scriptHead(sc *scripts.Script, keys, words int) {
	c.head('*', int64(3+words))
	if c.known[sc.SHA] {
		c.words("evalsha", sc.SHA, keys)
		return
	}
	c.known[sc.SHA] = true
	c.words("eval", sc.Source, keys)
}

// write appends the commands of a call.
func (c *Conn) write(k *backend.Call) {
	switch {
	case isQueueCall(k):
		c.writeQueue(k)
		return
	case k.Shared:
		c.writeShared(k)
		return
	case k.From != "":
		c.writeTicket(k)
		return
	case len(k.Also) > 0 || k.Op == backend.Read:
		c.writeMany(k)
		return
	}
	switch k.Op {
	case backend.Acquire:
		c.writeAcquire(k)
	case backend.Raise:
		c.script(raiseScript, 2, k.Key, k.FenceKey, k.Token, k.Fence, k.Limit, ms(k.FenceTTL))
	case backend.Extend:
		if k.LabelKey == "" {
			c.script(extendScript, 2, k.Key, k.MarkKey, k.Token, ms(k.TTL), k.NotAfter)
			return
		}
		c.script(extendScript, 3, k.Key, k.MarkKey, k.LabelKey, k.Token, ms(k.TTL), k.NotAfter, k.Label)
	case backend.Release:
		c.writeRelease(k)
	case backend.Claim:
		c.script(claimScript, 1, k.ClaimKey, k.Token, ms(k.TTL))
	case backend.Eval:
		c.writeEval(k.Eval)
	default:
		c.writeQuery(k)
	}
}

// writeQuery appends the commands of a call that changes no lock.
func (c *Conn) writeQuery(k *backend.Call) {
	switch k.Op {
	case backend.Check:
		if k.TryKey != "" {
			c.command("del", k.TryKey)
		}
		switch {
		case k.OriginKey != "":
			c.command("mget", k.SealKey, k.QuarantineKey, cmp.Or(k.TermKey, k.QuarantineKey), k.OriginKey)
		case k.TermKey != "":
			c.command("mget", k.SealKey, k.QuarantineKey, k.TermKey)
		default:
			c.command("mget", k.SealKey, k.QuarantineKey)
		}
		c.command("info", "replication")
		if k.Evictions {
			c.command("info", "stats")
		}
	case backend.Try:
		c.command("set", k.Key, "", "xx", "px", 1)
	case backend.Probe:
		c.command("type", k.Key)
		c.command("pttl", k.Key)
	case backend.Seal:
		c.writeSeal(k)
	case backend.Kill:
		if k.Addr == "" {
			c.command("client", "kill", "id", k.ClientID)
			return
		}
		c.command("client", "kill", "id", k.ClientID, "addr", k.Addr)
	case backend.Identify:
		c.writeIdentify(k)
	case backend.Members:
		c.command("cluster", "nodes")
	case backend.Lists:
		c.command("info", "replication")
		c.script(listsScript, 1, k.Key, k.Value, ms(k.TTL), k.NotAfter)
	case backend.Hello:
		c.writeHello(k)
	case backend.Keys:
		c.writeKeys(k)
	}
}

// writeSeal calls seal.lua.
func (c *Conn) writeSeal(k *backend.Call) {
	delete(c.known, sealScript.SHA) // Seal is rare and never resumed, so it always sends the source
	shortens := ""
	if k.Shortens {
		shortens = "1"
	}
	none := k.QuarantineKey
	c.script(sealScript, 5, k.SealKey, none, cmp.Or(k.TermKey, none), cmp.Or(k.OriginKey, none), cmp.Or(k.ChangeKey, none),
		k.Expect, ms(k.TTL), shortens, k.ExpectChange, k.Value, k.Term, k.Origin, k.Change)
}

func (c *Conn) writeAcquire(k *backend.Call) {
	switch {
	case k.FenceKey != "" && k.LabelKey != "":
		c.script(fencedScript, 3, k.Key, k.FenceKey, k.LabelKey, k.Token, ms(k.TTL), k.Fence, k.Block, ms(k.FenceTTL), k.Label)
	case k.FenceKey != "":
		c.script(fencedScript, 2, k.Key, k.FenceKey, k.Token, ms(k.TTL), k.Fence, k.Block, ms(k.FenceTTL))
	case k.LabelKey != "":
		c.script(acquireScript, 2, k.Key, k.LabelKey, k.Token, ms(k.TTL), k.Label)
	case k.Repeated:
		c.script(acquireScript, 1, k.Key, k.Token, ms(k.TTL))
	default:
		c.command("set", k.Key, k.Token, "nx", "px", ms(k.TTL))
	}
}

// writeRelease calls release.lua. The third argument is the number of keys to delete. The remaining keys are those of
// the waiters and the queue.
func (c *Conn) writeRelease(k *backend.Call) {
	keep, wakes, heeds := ms(k.KeepFor), k.WakeKey != "", k.WakeKey != "" && k.QueueKey != ""
	switch {
	case k.MarkerKey != "":
		keys := present(k.Key, k.LabelKey, k.MarkerKey)
		mine := len(keys)
		if wakes {
			keys = append(keys, present(k.WakeKey, k.QueueKey, k.EndsKey)...)
		}
		c.script(releaseScript, len(keys), append(keys, k.Token, keep, mine)...)
	case heeds && k.LabelKey != "":
		c.script(releaseScript, 5, k.Key, k.LabelKey, k.WakeKey, k.QueueKey, k.EndsKey, k.Token, keep, 2)
	case heeds:
		c.script(releaseScript, 4, k.Key, k.WakeKey, k.QueueKey, k.EndsKey, k.Token, keep, 1)
	case wakes && k.LabelKey != "":
		c.script(releaseScript, 3, k.Key, k.LabelKey, k.WakeKey, k.Token, keep, 2)
	case wakes:
		c.script(releaseScript, 2, k.Key, k.WakeKey, k.Token, keep, 1)
	case k.LabelKey != "":
		c.script(releaseScript, 2, k.Key, k.LabelKey, k.Token, keep, 2)
	default:
		c.script(releaseScript, 1, k.Key, k.Token, keep, 1)
	}
}

// present returns the keys that are not empty, as words of a command.
func present(keys ...string) (words []any) {
	for _, key := range keys {
		if key != "" {
			words = append(words, key)
		}
	}
	return words
}

// writeTicket calls ticket.lua.
func (c *Conn) writeTicket(k *backend.Call) {
	keys := present(k.Key, k.RecordKey, k.SealKey, k.MarkKey, k.LabelKey, k.MarkerKey, k.FenceKey)
	needsRecord := 0
	if k.NeedsRecord {
		needsRecord = 1
	}
	c.script(ticketScript, len(keys), append(keys, string(k.Step), k.From, k.Token, ms(k.TTL), ms(k.KeepFor), k.Label, needsRecord, k.Fence, k.Block, ms(k.FenceTTL))...)
}

// writeShared appends a reader's Extend or Release.
func (c *Conn) writeShared(k *backend.Call) {
	switch k.Op {
	case backend.Extend:
		c.script(extendSharedScript, 2, k.Key, k.MarkKey, k.Token, ms(k.TTL), k.NotAfter)
	default:
		keys := []any{k.Key}
		if k.WakeKey != "" {
			keys = append(keys, k.WakeKey)
			if k.QueueKey != "" {
				keys = append(keys, k.QueueKey, k.EndsKey)
			}
		}
		c.script(releaseSharedScript, len(keys), append(keys, k.Token, ms(k.KeepFor))...)
	}
}

// writeMany appends a call on several locks, or a Read.
func (c *Conn) writeMany(k *backend.Call) {
	names := k.Names()
	n := len(names)
	var keys []any
	add := func(of func(n *backend.Names) string) {
		for i := range names {
			keys = append(keys, of(&names[i]))
		}
	}
	label := func(n *backend.Names) string { return n.LabelKey }
	counter := func(n *backend.Names) string { return n.FenceKey }
	labels := 0
	add(func(n *backend.Names) string { return n.Key })
	switch k.Op {
	case backend.Acquire:
		life := int64(0)
		if k.FenceKey != "" {
			add(counter)
			life = ms(k.FenceTTL)
		}
		if k.LabelKey != "" {
			add(label)
		}
		args := []any{k.Token, ms(k.TTL), n, life, k.Fence, k.Block, k.Label}
		if k.InTurn {
			c.writeInTurn(k, allInTurnScript, keys, args...)
			return
		}
		c.script(acquireAllScript, len(keys), append(keys, args...)...)
	case backend.Read:
		if k.LabelKey != "" {
			add(label)
		}
		c.script(readScript, len(keys), append(keys, n)...)
	case backend.Extend:
		add(func(n *backend.Names) string { return n.MarkKey })
		if k.LabelKey != "" {
			add(label)
		}
		c.script(extendAllScript, len(keys), append(keys, k.Token, ms(k.TTL), k.NotAfter, n, k.Label)...)
	case backend.Raise:
		add(counter)
		c.script(raiseAllScript, len(keys), append(keys, k.Token, k.Fence, k.Limit, ms(k.FenceTTL), n)...)
	default:
		if k.LabelKey != "" {
			add(label)
			labels = n
		}
		if k.WakeKey != "" {
			add(func(n *backend.Names) string { return n.WakeKey })
			if k.QueueKey != "" {
				add(func(n *backend.Names) string { return n.QueueKey })
				add(func(n *backend.Names) string { return n.EndsKey })
			}
		}
		c.script(releaseAllScript, len(keys), append(keys, k.Token, ms(k.KeepFor), n, labels)...)
	}
}
