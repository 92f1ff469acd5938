package memnode

import (
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file models the scripts of a waiter's poll: sight.lua, read.lua and register.lua.

// keyState models sight.lua. It returns false for a free lock.
func (n *Node) keyState(key, labelKey string) (s backend.KeyState, exists bool) {
	probed := n.probe(&backend.Call{Key: key})
	s.Type, s.TTL = probed.Type, probed.TTL
	all, _ := n.zrange(key)
	switch {
	case s.Type == "string":
		token, _, _ := n.getString(key)
		s.Token = token[:min(len(token), 256)]
		s.Label, _, _ = n.getString(labelKey) // a key of another type is no label
	case s.Type == "zset" && strings.HasPrefix(all[0].name, reader):
		s.Type = shared
		return s, all[len(all)-1].score >= n.millis()
	}
	return s, s.Type != "none"
}

// appendKeyState appends the state of the i-th lock of a call to seen, unless that lock is free.
func (n *Node) appendKeyState(seen []backend.KeyState, c *backend.Call, i int, k *backend.Names) []backend.KeyState {
	labelKey := k.LabelKey
	if c.LabelKey == "" {
		labelKey = ""
	}
	s, exists := n.keyState(k.Key, labelKey)
	if s.Index = i; !exists {
		return seen
	}
	return append(seen, s)
}

// readAll models read.lua.
func (n *Node) readAll(c *backend.Call) backend.Reply {
	r := backend.Reply{Code: backend.OK}
	for i, k := range c.Names() {
		r.Seen = n.appendKeyState(r.Seen, c, i, &k)
	}
	return r
}

// edgeScore returns the score of the first or last member of a sorted set, or 0 if the set is empty.
func (n *Node) edgeScore(key string, last bool) int64 {
	all, _ := n.zrange(key)
	switch {
	case len(all) == 0:
		return 0
	case last:
		return min(all[len(all)-1].score, maxFence)
	}
	return min(all[0].score, maxFence)
}

// register models register.lua.
func (n *Node) register(c *backend.Call) backend.Reply {
	p := new(backend.QueuePosition)
	head, till, err := n.first(c)
	if err == nil {
		p.Counter, err = n.raiseCounter(c)
	}
	if err == nil && c.Number != 0 {
		head, till, err = n.enter(c, head == c.Who)
	}
	if err != nil {
		return refused(err)
	}
	seen := n.appendKeyState(nil, c, 0, &backend.Names{Key: c.Key, LabelKey: c.LabelKey})
	p.Ahead = n.ahead(c, head, seen)
	if end, paused := n.score(c.EndsKey, pause); paused && seen == nil {
		p.Ahead, till = max(p.Ahead, 1), end
	}
	if p.Ahead > 0 && till > 0 {
		p.Wait = clock.Of(till-n.millis()+1, time.Millisecond)
	}
	queue, _ := n.zrange(c.QueueKey)
	p.Offer, p.Length, p.LegacySince = max(n.micros, p.Counter+1, n.edgeScore(c.QueueKey, true)+1), len(queue), n.edgeScore(c.WakeKey, false)
	return backend.Reply{Code: backend.OK, QueuePosition: p, Seen: seen}
}

// raiseCounter raises the counter of a queue to c.Highest, and returns its value.
func (n *Node) raiseCounter(c *backend.Call) (int64, error) {
	counter, ok, err := n.counter(c.CounterKey)
	if counter = max(0, min(counter, maxFence)); !ok {
		counter = 0
	}
	if err != nil || c.Highest == 0 || c.CounterKey == "" {
		return counter, err
	}
	counter = max(counter, c.Highest)
	return counter, n.set(c.CounterKey, strconv.FormatInt(counter, 10), max(2*c.Lease.Milliseconds(), n.pttl(c.CounterKey)))
}

// enter writes an entry and its EntryInfo, and returns the queue's first entry afterwards.
func (n *Node) enter(c *backend.Call, wasFirst bool) (head string, till int64, err error) {
	lease := c.Lease.Milliseconds()
	//mutant:ArrivalTicket own := *c; if own.Number, _ = n.score(c.QueueKey, c.Who); own.Number < c.Number { own.Number = max(c.Number, n.micros) }; c = &own
	if err := n.zaddFor(c.QueueKey, c.Who, c.Number, lease); err != nil {
		return "", 0, err
	}
	// These writes cannot fail: the caller's first() found a sorted set or nothing at EndsKey, and the node accepts writes.
	_ = n.zaddFor(c.EndsKey, c.Who, n.millis()+lease, lease)
	if c.EntryInfo != "" {
		_ = n.zadd(c.EndsKey, c.EntryInfo, n.millis()+lease)
	}
	if c.LastEntryInfo != c.EntryInfo {
		_ = n.zrem(c.EndsKey, c.LastEntryInfo)
	}
	if head, till, err = n.first(c); err == nil && wasFirst && head != c.Who {
		err = n.pass(c, true)
	}
	return head, till, err
}

// ahead computes QueuePosition.Ahead, without regard to a pause.
func (n *Node) ahead(c *backend.Call, head string, seen []backend.KeyState) int {
	if !isReaderEntry(c.Who) {
		queue, _ := n.zrange(c.QueueKey)
		queue = queue[:min(len(queue), max(c.Count, 1))]
		for i, w := range queue {
			if w.name == c.Who {
				return i
			}
		}
		return len(queue)
	}
	_, claimed := n.get(c.ClaimKey)
	open := seen == nil || seen[0].Type == shared || isReserved(seen[0].Token)
	if claimed || head != "" && !isReaderEntry(head) || open && !n.isAmongFront(c) {
		return 1
	}
	return 0
}
