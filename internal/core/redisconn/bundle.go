package redisconn

import (
	"bytes"
	"iter"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file combines the usual script calls of a batch into few. Invoking a script costs the server about twice as much
// as the release or acquire in it, so bundling raises a node's throughput when many callers share a pipeline.

const (
	// maxBundle is the most calls in one bundle, which then blocks the server for less than 100 µs.
	maxBundle = 32
	// maxGap is the most other calls between those of one bundle. It bounds the work of canJoin.
	maxGap = 64
)

// bundleKind tells which calls may share a bundle: those with the same script and the same kinds of key.
type bundleKind uint8

const (
	unbundled bundleKind = iota
	releases
	labelledReleases
	labelledAcquires // an acquire without a label is a plain SET, which is cheaper outside a script
	bundleKinds
)

// kindOf returns the kind of bundle that c may be part of.
func kindOf(c *backend.Call) bundleKind {
	switch {
	case c.LedgerKey != "": // the scripts of cache mode take one token
		return unbundled
	case c.Resumed: // its bundle may have been denied for another call's key
		return unbundled
	case isLabelledAcquire(c):
		return labelledAcquires
	case !isUsualRelease(c):
		return unbundled
	case c.LabelKey != "":
		return labelledReleases
	}
	return releases
}

// isUsualRelease reports whether c deletes one exclusive lock and no other key but its label, and wakes the next waiter.
func isUsualRelease(c *backend.Call) bool {
	freesOneLock := c.Op == backend.Release && len(c.Also) == 0 && !c.Shared
	wakesQueue := c.QueueKey != ""
	hasExtras := c.MarkerKey != "" || c.KeepFor != 0
	return freesOneLock && wakesQueue && !hasExtras
}

// isLabelledAcquire reports whether c sets one exclusive lock and its label, and accesses no other key.
func isLabelledAcquire(c *backend.Call) bool {
	if c.Op != backend.Acquire || c.LabelKey == "" {
		return false
	}
	// From is set if the acquire takes a ticket.
	hasOtherKeys := c.FenceKey != "" || len(c.Also) > 0 || c.From != ""
	return !hasOtherKeys && !heedsQueue(c)
}

// touchesOneLock reports whether c accesses only the keys of the lock at c.Key.
func touchesOneLock(c *backend.Call) bool {
	isAboutLocks := c.Op == backend.Acquire || c.Op == backend.Extend || c.Op == backend.Release
	return isAboutLocks && len(c.Also) == 0
}

// bundling records which calls of a batch are sent together. A call moves up to the position of its bundle's first
// call, but never past another call on the same lock, so the order of each lock's calls is preserved.
type bundling struct {
	leads []int // for each call, the index of its bundle's first call; its own index if it is not bundled
	sizes []int // for each call, the size of the bundle that it leads; 0 for the other members
}

// plan groups calls into bundles.
func (g *bundling) plan(calls []backend.Call) {
	g.leads = g.leads[:0]
	g.sizes = g.sizes[:0]

	var open [bundleKinds]int // for each kind, the index of the newest bundle's first call, plus one; 0 if none is open
	for i := range calls {
		g.leads = append(g.leads, i)
		g.sizes = append(g.sizes, 1)

		kind := kindOf(&calls[i])
		switch first := open[kind] - 1; {
		case !touchesOneLock(&calls[i]):
			clear(open[:]) // this call may read or write any lock, so no later call may move past it
		case kind == unbundled:
		case first >= 0 && g.canJoin(calls, first, i):
			g.leads[i] = first
			g.sizes[i] = 0
			g.sizes[first]++
		default:
			open[kind] = i + 1
		}
	}
}

// canJoin reports whether calls[i] may join the bundle that begins at first. No call on its lock may be in between, or
// in the bundle itself.
func (g *bundling) canJoin(calls []backend.Call, first, i int) bool {
	size := g.sizes[first]
	gap := i - first - size
	if size == maxBundle || gap > maxGap {
		return false
	}

	for j := first; j < i; j++ {
		if calls[j].Key == calls[i].Key {
			return false
		}
	}
	return true
}

// members yields, in order, the indexes of the calls in the bundle that begins at first.
func (g *bundling) members(first int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i, left := first, g.sizes[first]; left > 0; i++ {
			if g.leads[i] != first {
				continue
			}
			left--
			if !yield(i) {
				return
			}
		}
	}
}

// writeBundle appends the bundle that begins at calls[first].
func (c *Conn) writeBundle(calls []backend.Call, g *bundling, first int) {
	addEach := func(kind func(backend.Names) string) {
		for i := range g.members(first) {
			c.addKeys(kind(calls[i].Lock(0)))
		}
	}

	// Both scripts take their keys by kind: all locks, then all labels, and so on.
	keysPerLock := 1
	addEach(lockKey)
	if calls[first].LabelKey != "" {
		keysPerLock++
		addEach(labelKey)
	}

	if calls[first].Op == backend.Acquire {
		c.scriptHead(acquireBundleScript, 3*g.sizes[first])
		for i := range g.members(first) {
			c.words(calls[i].Token, ms(calls[i].TTL), calls[i].Label)
		}
		return
	}

	addEach(queueKey)
	addEach(endsKey)
	c.scriptHead(releaseScript, 2+g.sizes[first])
	c.words(0, keysPerLock) // 0 deletes the keys, instead of keeping them for a time
	for i := range g.members(first) {
		c.words(calls[i].Token)
	}
}

// readBundle reads the answer to the bundle that begins at calls[first] into the replies of its calls.
func (c *Conn) readBundle(calls []backend.Call, replies []backend.Reply, g *bundling, first int) error {
	v, err := c.nextReply()
	if err != nil {
		return err
	}
	if v.kind != '-' && len(v.list) != g.sizes[first] {
		return errProtocol
	}

	op := calls[first].Op
	rest := v.list
	for i := range g.members(first) {
		r := &replies[i]
		// An error is the answer to every call of the bundle. An ACL may have denied just one call's key, so after
		// NOPERM each call is sent again by itself.
		if readRefusal(&v, r) {
			r.BundleDenied = bytes.HasPrefix(v.text, []byte("NOPERM"))
			continue
		}

		if rest[0].kind == ':' {
			readCode(op, rest[0].num, r)
		} else {
			setUnexpected(op, r)
		}
		rest = rest[1:]
	}
	return nil
}
