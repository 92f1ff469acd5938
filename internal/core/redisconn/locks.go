package redisconn

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file writes the commands that acquire, renew, read and release locks. A call may have several locks, and the
// scripts take their keys by kind: all locks, then all labels, and so on. The header of each script has the order.

// The kinds of key that a lock has. Break leaves a mark, so that no renewal sets the lock again. The fence key is the
// counter of the fencing tokens. The queue has the waiters by number, and the ends key has them by expiry.
func lockKey(n backend.Names) string  { return n.Key }
func labelKey(n backend.Names) string { return n.LabelKey }
func markKey(n backend.Names) string  { return n.MarkKey }
func fenceKey(n backend.Names) string { return n.FenceKey }
func queueKey(n backend.Names) string { return n.QueueKey }
func endsKey(n backend.Names) string  { return n.EndsKey }

// addEach adds one kind of key of all the call's locks.
func (c *Conn) addEach(k *backend.Call, kind func(backend.Names) string) {
	for i := range k.Locks() {
		c.addKeys(kind(k.Lock(i)))
	}
}

// addEachIfUsed is addEach for a kind of key that a call may lack.
func (c *Conn) addEachIfUsed(k *backend.Call, kind func(backend.Names) string) {
	if kind(k.Lock(0)) != "" {
		c.addEach(k, kind)
	}
}

// isPlainAcquire reports whether SET NX PX does all that the Acquire k asks for.
func isPlainAcquire(k *backend.Call) bool {
	hasOtherKeys := k.LabelKey != "" || k.FenceKey != "" || k.Locks() > 1
	// Repeated: the acquire may have run on a connection that broke, and SET NX would take its token for another
	// holder's. From: it takes a ticket, and so replaces the giver's token.
	readsFirst := k.Repeated || k.From != "" || heedsQueue(k)
	return !hasOtherKeys && !readsFirst
}

func (c *Conn) writeAcquire(k *backend.Call) {
	// In cache mode a plain SET would grant a lock whose key was evicted, and which only the ledger still has.
	if isPlainAcquire(k) && k.LedgerKey != "" { //mutant:PlainSet false
		c.writeSetInCacheMode(k)
		return
	}

	// This is the acquire of the Redlock algorithm.
	if isPlainAcquire(k) {
		c.command("set", k.Key, k.Token, "nx", "px", ms(k.TTL))
		return
	}

	if k.Shared {
		c.addKeys(k.Key)
		c.scriptInTurn(k, acquireSharedScript, k.Token, ms(k.TTL))
		return
	}

	c.addEach(k, lockKey)
	c.addEachIfUsed(k, fenceKey)
	c.addEachIfUsed(k, labelKey)
	args := []any{k.Token, ms(k.TTL), k.Label, k.Locks(), k.Fence, k.Block, ms(k.FenceTTL)}
	if k.FenceKey == "" {
		args = args[:4] // the rest concerns the fencing token
	}

	if k.InTurn {
		c.scriptInTurn(k, acquireInTurnScript, args...)
		return
	}
	c.script(acquireScript, args...)
}

// writeExtend writes a renewal. The script writes nothing after k.NotAfter, a deadline by the server's clock, if set.
func (c *Conn) writeExtend(k *backend.Call) {
	c.addEach(k, lockKey)
	c.addEach(k, markKey)

	switch {
	case k.Shared:
		c.script(extendSharedScript, k.Token, ms(k.TTL), k.NotAfter)
	case k.LabelKey == "":
		c.script(extendScript, k.Token, ms(k.TTL), k.NotAfter)
	default:
		c.addEach(k, labelKey)
		c.script(extendScript, k.Token, ms(k.TTL), k.NotAfter, k.Label)
	}
}

// writeRaise writes a fencing token back to the locks' counters, so that the next holder gets a higher one. It follows
// a successful acquire only if no quorum stores that token yet.
func (c *Conn) writeRaise(k *backend.Call) {
	c.addEach(k, lockKey)
	c.addEach(k, fenceKey)
	c.script(raiseScript, k.Token, k.Fence, k.Limit, ms(k.FenceTTL))
}

func (c *Conn) writeRead(k *backend.Call) {
	c.addEach(k, lockKey)
	if k.TokensOnly {
		c.script(permitsScript)
		return
	}

	c.addEachIfUsed(k, labelKey)
	c.script(readScript, k.Locks())
}

func (c *Conn) writeRelease(k *backend.Call) {
	c.addEach(k, lockKey)
	if k.Shared {
		c.addWaiterKeys(k)
		c.script(releaseSharedScript, k.Token, ms(k.KeepFor), ms(k.MaxTTL))
		return
	}

	c.addEachIfUsed(k, labelKey)
	if k.Locks() == 1 { // a multi-lock has no crash marker
		c.addUsedKeys(k.MarkerKey)
	}
	keysPerLock := len(c.keys) / k.Locks()
	c.addWaiterKeys(k)

	// release_cache.lua does the same as release.lua inside the ledger's wrapper, in half the time.
	if k.LedgerKey != "" && k.LabelKey == "" && isUsualRelease(k) {
		c.writeReleaseInCacheMode(k)
		return
	}

	// release.lua also serves bundles of several holders, so it takes a token for each lock.
	c.scriptHead(releaseScript, 2+k.Locks())
	c.words(ms(k.KeepFor), keysPerLock)
	for range k.Locks() {
		c.words(k.Token)
	}
}

// addWaiterKeys adds the keys at which the Release k finds the waiters of its locks.
func (c *Conn) addWaiterKeys(k *backend.Call) {
	if k.QueueKey != "" {
		c.addEach(k, queueKey)
		c.addEach(k, endsKey)
	}
}

// readFreed reads what release.lua returns for the locks of one Release. It leaves r unchanged if that is malformed.
func readFreed(locks []value, r *backend.Reply) {
	if slices.ContainsFunc(locks, func(v value) bool { return v.kind != ':' || v.num < 0 || v.num > 1 }) {
		return
	}

	r.Code = backend.Deleted
	for i := range locks {
		if locks[i].num == 0 {
			r.Code = backend.Gone
		}
	}
}
