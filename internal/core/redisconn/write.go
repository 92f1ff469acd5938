package redisconn

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file turns calls into commands, which the write methods append to the output buffer. The header of each script
// defines the order of its keys and arguments.

// ms converts d to milliseconds, the unit that scripts and commands take.
func ms(d time.Duration) int64 { return d.Milliseconds() }

// write appends the commands of a call.
func (c *Conn) write(k *backend.Call) {
	// From, the token of a ticket's giver, is set in every step of a ticket, including the Acquire that takes it. One
	// script has them all.
	if k.From != "" {
		c.writeTicket(k)
		return
	}

	switch k.Op {
	case backend.Acquire:
		c.writeAcquire(k)
	case backend.Raise:
		c.writeRaise(k)
	case backend.Extend:
		c.writeExtend(k)
	case backend.Release:
		c.writeRelease(k)
	case backend.Register, backend.Leave, backend.Yield, backend.Notify:
		c.writeQueue(k)
	case backend.Claim:
		c.addKeys(k.ClaimKey)
		c.script(claimScript, k.Token, ms(k.TTL))
	case backend.Eval:
		c.writeEval(k.Eval)
	default:
		c.writeQuery(k)
	}

	// In cache mode a check must also show whether the ledger was evicted.
	if checksLedger(k) {
		c.writeLedgerCheck(k)
	}
}

// writeQuery appends the commands of a call that changes no lock.
func (c *Conn) writeQuery(k *backend.Call) {
	switch k.Op {
	case backend.Check:
		// TryKey is set only for a server that lets scripts write in spite of min-replicas-to-write. Only a plain write
		// then shows that replicas are missing. This one changes nothing, since the key never exists.
		if k.TryKey != "" {
			c.command("del", k.TryKey)
		}

		// readCheck expects each value at a fixed position, so the quarantine key stands in for a missing TermKey.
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
		// Try tests whether the server accepts writes, and takes no lock. The key does not exist, so this SET changes
		// nothing, but the server refuses it whenever it would refuse an acquire.
		c.command("set", k.Key, "", "xx", "px", 1)
	case backend.ReadType:
		c.command("type", k.Key)
		c.command("pttl", k.Key)
	case backend.Read:
		c.writeRead(k)
	case backend.Seal:
		c.writeSeal(k)
	case backend.Kill:
		if k.Addr == "" {
			c.command("client", "kill", "id", k.ClientID)
			return
		}

		// After a restart another client may have the same ID, so the address must match too.
		c.command("client", "kill", "id", k.ClientID, "addr", k.Addr)
	case backend.Identify:
		c.writeIdentify(k)
	case backend.Members:
		c.command("cluster", "nodes")
	case backend.Lists:
		c.command("info", "replication")
		c.addKeys(k.Key)
		c.script(listsScript, k.Value, ms(k.TTL), k.NotAfter)
	case backend.Hello:
		c.writeHello(k)
	case backend.Keys:
		c.writeKeys(k)
	}
}

// writeSeal calls seal.lua, or its variant for cache mode.
func (c *Conn) writeSeal(k *backend.Call) {
	sc := sealScript
	if k.LedgerKey != "" {
		sc = sealCacheScript
	}
	delete(c.known, sc.SHA) // Seal is rare and never resumed, so it always sends the source

	shortens := ""
	anyResealing := ""
	if k.Shortens {
		shortens = "1"
	}
	if k.AnyResealing {
		anyResealing = "1"
	}

	// seal.lua takes the quarantine key in place of a key that is not needed.
	none := k.QuarantineKey
	c.addKeys(k.SealKey, none, cmp.Or(k.TermKey, none), cmp.Or(k.OriginKey, none), cmp.Or(k.ChangeKey, none))
	c.addUsedKeys(k.LedgerKey)
	c.script(sc, k.Expect, ms(k.TTL), shortens, k.ExpectChange, k.Value, k.Term, k.Origin, k.Change, anyResealing)
}

// writeTicket calls ticket.lua.
func (c *Conn) writeTicket(k *backend.Call) {
	// ticket.lua takes its keys by position, and addUsedKeys omits empty ones. So only the last, FenceKey, may be "".
	c.addUsedKeys(k.Key, k.RecordKey, k.SealKey, k.MarkKey, k.LabelKey, k.MarkerKey, k.FenceKey)
	var needs string
	switch {
	case k.FollowsCopy:
		needs = "nothing"
	case k.NeedsRecord:
		needs = "record"
	}
	c.script(ticketScript, string(k.Step), k.From, k.Token, ms(k.TTL), ms(k.KeepFor), k.Label, needs, k.Fence, k.Block, ms(k.FenceTTL))
}
