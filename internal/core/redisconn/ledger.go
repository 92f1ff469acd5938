package redisconn

import (
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file implements the client's side of cache mode, in which the server may evict locks. A wrapper around each
// script (lib/ledger.lua) copies the keys to the ledger, and puts evicted ones back. The connection check and the
// closing check also read whether the ledger itself was lost. backend/ledger.go has the format.

// keptKey is one of a script's keys that the ledger keeps.
type keptKey struct {
	place int // in KEYS, from 1
	how   backend.Kept
	score int64
}

// findKept sets c.kept to those of the added keys that the ledger keeps, and reports whether there are any.
func (c *Conn) findKept(ledgerKey string) bool {
	c.kept = c.kept[:0]
	for i, key := range c.keys {
		key = untagged(key, ledgerKey)
		if how := backend.HowKept(key); how != backend.NotKept {
			c.kept = append(c.kept, keptKey{i + 1, how, backend.LedgerScore(key)})
		}
	}
	return len(c.kept) > 0
}

// untagged returns key without the hash tag that a Cluster has put before both keys.
func untagged(key, ledgerKey string) string {
	tag, _, _ := strings.Cut(ledgerKey, backend.OwnKeys)
	return strings.TrimPrefix(key, tag)
}

// writeSetInCacheMode calls set_cache.lua, for an acquire that would be a plain SET NX PX outside cache mode.
func (c *Conn) writeSetInCacheMode(k *backend.Call) {
	c.addKeys(k.Key, k.LedgerKey)
	c.plainHead(setCacheScript, 3)
	c.words(k.Token, ms(k.TTL), backend.LedgerScore(untagged(k.Key, k.LedgerKey)))
}

// writeReleaseInCacheMode calls release_cache.lua, a faster script for the usual release of one exclusive lock without
// a label. Other releases use the wrapper. The keys of the lock have been added.
func (c *Conn) writeReleaseInCacheMode(k *backend.Call) {
	c.addKeys(k.LedgerKey)
	c.plainHead(releaseCacheScript, 2)
	c.words(k.Token, backend.LedgerScore(untagged(k.Key, k.LedgerKey)))
}

// wrappedHead is scriptHead for a script inside lib/ledger.lua, whose arguments come first.
func (c *Conn) wrappedHead(k *backend.Call, sc *scripts.Script, args int) {
	c.addKeys(k.LedgerKey)
	// The wrapper takes three arguments, and three more for each kept key.
	c.plainHead(sc.Wrapped(), 3+3*len(c.kept)+args)

	// The first two are the caller's token, and "1" if the script ends that token's hold.
	switch k.Op {
	case backend.Acquire, backend.Extend:
		c.words(k.Token, "")
	case backend.Release:
		c.words(k.Token, "1")
	case backend.Eval:
		c.words(k.Eval.Ends, "1") // without a token, no hold ends
	default:
		c.words("", "")
	}

	c.words(3 * len(c.kept))
	for _, key := range c.kept {
		c.words(key.place, string(key.how), key.score)
	}
}

// checksLedger reports whether k reads the seal in cache mode, and so the state of the ledger.
func checksLedger(k *backend.Call) bool {
	if k.LedgerKey == "" || k.SealKey == "" {
		return false
	}
	return k.Op == backend.Check || k.Op == backend.Hello
}

// writeLedgerCheck follows the commands of a check. One member tells both that the ledger is complete and when the
// quarantine ends, since the ledger could be evicted between two reads.
func (c *Conn) writeLedgerCheck(k *backend.Call) {
	c.command("time")
	c.command("zscore", k.LedgerKey, "")
}

// readLedgerCheck adds the state of the ledger to the reply r of a check.
func (c *Conn) readLedgerCheck(r *backend.Reply) error {
	v, err := c.nextReply()
	if err != nil {
		return err
	}
	now := timeOf(&v) / 1000
	failed := r.Code != backend.OK
	if !failed {
		failed = readRefusal(&v, r)
	}

	// The second answer must be read even after a refusal, or the next call would take it for its own.
	v, err = c.nextReply()
	if err != nil || failed {
		return err
	}
	if readRefusal(&v, r) {
		return nil
	}

	// Without the member "" the ledger was evicted. Locks may be lost with it, so the node must not vote.
	if v.kind == null {
		r.LedgerLost = true //mutant:LedgerUnchecked false
		return nil
	}

	// The score is minus the end of the quarantine, in ms of the server's clock. This copy counts even if the
	// quarantine key was evicted.
	score, err := strconv.ParseFloat(string(v.text), 64)
	if err != nil {
		return errProtocol
	}
	addQuarantine(r, -int64(score)-now) //mutant:QuarantineEvicted skip
	return nil
}
