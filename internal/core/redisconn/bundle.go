package redisconn

import (
	"iter"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file sends the releases of a batch as few scripts: a call of a script costs a
// server about twice what a release does in it, so with many callers on one pipeline
// this is what a node has for them.

const (
	// maxBundle is how many releases one script takes: the server does nothing
	// else meanwhile, for some 50 µs.
	maxBundle = 32
	// maxGap is how many calls may stand between releases of one bundle; it
	// bounds what is compared.
	maxGap = 64
)

// bundling says which releases of a batch go out as one. It keeps the order of the
// calls of each name: a release comes to stand where the first of its bundle is, but
// never in front of another call of its name.
type bundling struct {
	leads   []int // per call: the first of its bundle, itself where it is alone
	sizes   []int // per call: how many it leads
	nth     []int // per call: its place in its bundle
	between []int // calls since the open bundle's first that are not of it
}

// plan makes the bundles of a batch, of releases that are not plain.
func (g *bundling) plan(calls []backend.Call, plain []bool) {
	g.leads, g.sizes, g.nth, g.between = g.leads[:0], g.sizes[:0], g.nth[:0], g.between[:0]
	open := -1
	for i := range calls {
		c := &calls[i]
		g.leads, g.sizes, g.nth = append(g.leads, i), append(g.sizes, 1), append(g.nth, 0)
		switch {
		case plain[i]:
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

// wouldOvertake says whether a release of key would overtake a call of that name.
func (g *bundling) wouldOvertake(calls []backend.Call, key string) bool {
	for _, i := range g.between {
		if calls[i].Key == key {
			return true
		}
	}
	return false
}

// members are the calls of the bundle that first leads, in their order.
func (g *bundling) members(first int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := first; i < len(g.leads); i++ {
			if g.leads[i] == first && !yield(i) {
				return
			}
		}
	}
}

// canBundle says whether release_many.lua does what a call wants.
func canBundle(c *backend.Call) bool {
	return c.Op == backend.Release && c.QueueKey != "" && c.WakeKey != "" && c.LabelKey == "" && c.MarkerKey == "" && c.KeepFor == 0 && len(c.Also) == 0 && !c.Shared
}

// touchesOneLock says whether a call touches nothing but what belongs to its Key.
func touchesOneLock(c *backend.Call) bool {
	return (c.Op == backend.Acquire || c.Op == backend.Extend || c.Op == backend.Release) && len(c.Also) == 0
}

// writeBundle adds the releases of the bundle that calls[first] leads.
func (c *Conn) writeBundle(calls []backend.Call, g *bundling, first int) {
	n := g.sizes[first]
	c.scriptHead(releaseManyScript, 4*n, 5*n)
	for i := range g.members(first) {
		k := &calls[i]
		c.words(k.Key, k.WakeKey, k.QueueKey, k.EndsKey)
	}
	for i := range g.members(first) {
		c.words(calls[i].Token)
	}
}

// readBundle reads what came back into the replies of the bundle's releases.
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
		switch {
		case readRefusal(&v, r):
		case v.list[k].kind != ':' || v.list[k].num < 0 || v.list[k].num > 3:
			setUnexpected(backend.Release, r)
		default:
			readFreed(v.list[k].num, r)
		}
	}
	return nil
}

// readFreed reads what the scripts of a release answer.
func readFreed(v int64, r *backend.Reply) {
	r.Code = [...]backend.Code{backend.Gone, backend.Deleted}[v&1]
	r.Woken = v&2 != 0
}
