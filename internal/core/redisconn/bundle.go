package redisconn

import (
	"iter"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file combines the releases of a batch into few script calls. Invoking a script costs the server about twice as
// much as the release in it, so bundling raises a node's throughput when many callers share a pipeline.

const (
	// maxBundle is the most releases in one script call, which then blocks the server for about 50 µs.
	maxBundle = 32
	// maxGap is the most other calls between the releases of one bundle. It bounds the work of wouldOvertake.
	maxGap = 64
)

// bundling records which releases of a batch are sent together. A release moves up to the position of its bundle's
// first call, but never past another call on the same lock, so the order of each lock's calls is preserved.
type bundling struct {
	leads   []int // for each call, the index of its bundle's first call; its own index if it is not bundled
	sizes   []int // for each call, the size of the bundle that it leads; 0 for the other members
	nth     []int // for each call, its position in its bundle
	between []int // the calls after the open bundle's first call that are not in that bundle
}

// plan groups the releases in calls into bundles.
func (g *bundling) plan(calls []backend.Call) {
	g.leads, g.sizes, g.nth, g.between = g.leads[:0], g.sizes[:0], g.nth[:0], g.between[:0]
	open := -1
	for i := range calls {
		c := &calls[i]
		g.leads, g.sizes, g.nth = append(g.leads, i), append(g.sizes, 1), append(g.nth, 0)
		switch {
		case canBundle(c) && open >= 0 && g.sizes[open] < maxBundle && !g.wouldOvertake(calls, c.Key):
			g.leads[i], g.sizes[i], g.nth[i] = open, 0, g.sizes[open]
			g.sizes[open]++
		case canBundle(c):
			open, g.between = i, g.between[:0]
		case open >= 0 && touchesOneLock(c) && len(g.between) < maxGap:
			g.between = append(g.between, i)
		default:
			open = -1
		}
	}
}

// wouldOvertake reports whether adding a release of key to the open bundle would move it past a call on that key.
func (g *bundling) wouldOvertake(calls []backend.Call, key string) bool {
	for _, i := range g.between {
		if calls[i].Key == key {
			return true
		}
	}
	return false
}

// members yields, in order, the indexes of the calls in the bundle that begins at first.
func (g *bundling) members(first int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := first; i < len(g.leads); i++ {
			if g.leads[i] == first && !yield(i) {
				return
			}
		}
	}
}

// canBundle reports whether c may be part of a bundle, whose releases must have the same kinds of key. The scripts of
// cache mode take one token.
func canBundle(c *backend.Call) bool { return isUsualRelease(c) && c.LedgerKey == "" }

// isUsualRelease reports whether c deletes one exclusive lock and no other key, and wakes the next waiter.
func isUsualRelease(c *backend.Call) bool {
	return c.Op == backend.Release && c.QueueKey != "" && c.WakeKey != "" && c.LabelKey == "" && c.MarkerKey == "" && c.KeepFor == 0 && len(c.Also) == 0 && !c.Shared
}

// touchesOneLock reports whether c accesses only the keys of the lock at c.Key.
func touchesOneLock(c *backend.Call) bool {
	return (c.Op == backend.Acquire || c.Op == backend.Extend || c.Op == backend.Release) && len(c.Also) == 0
}

// writeBundle appends the bundle that begins at calls[first].
func (c *Conn) writeBundle(calls []backend.Call, g *bundling, first int) {
	own := 0
	for i := range g.members(first) {
		own = c.addReleaseKeys(&calls[i])
	}
	c.scriptHead(releaseScript, 2+g.sizes[first])
	c.words(0, own)
	for i := range g.members(first) {
		c.words(calls[i].Token)
	}
}

// readBundle reads the answer to a bundle into the replies of its releases.
func (c *Conn) readBundle(replies []backend.Reply, g *bundling, first int) error {
	v, err := c.next(c.net)
	if err != nil {
		return err
	}
	if v.kind != '-' && len(v.list) != g.sizes[first] {
		return errProtocol
	}
	for i := range g.members(first) {
		r, k := &replies[i], g.nth[i]
		if readRefusal(&v, r) {
			continue
		}
		if readFreed(v.list[k:k+1], r); r.Code == backend.None {
			setUnexpected(backend.Release, r)
		}
	}
	return nil
}
