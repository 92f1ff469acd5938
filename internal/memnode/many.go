package memnode

import (
	"errors"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// acquireAll models acquire_all.lua.
func (n *Node) acquireAll(c *backend.Call) backend.Reply {
	names, fence := c.Names(), int64(0)
	if c.FenceKey != "" {
		if fence = n.micros; c.Fence <= n.micros+maxAhead {
			fence = max(fence, c.Fence)
		}
		for i := range names {
			last, ok, err := n.counter(names[i].FenceKey)
			switch {
			case err != nil:
				return refused(err)
			case !ok || last > maxFence:
				return refused(errors.New("FENCE the counter " + names[i].FenceKey + " is no number below 2^53 - 2^40"))
			}
			fence = max(fence, last+c.Block)
		}
	}
	var free []backend.Names
	var seen []backend.KeyState
	for i, k := range names {
		if !n.hasToken(k.Key, c.Token) {
			free, seen = append(free, k), n.appendKeyState(seen, c, i, &k)
		}
	}
	if len(seen) > 0 {
		return backend.Reply{Code: backend.Held, Time: n.micros, Seen: seen}
	}
	if err := n.setAll(c, free, fence); err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.OK, Time: n.micros, Fence: fence}
}

// setAll does the writes of acquire_all.lua: the free locks with their labels, and all counters.
func (n *Node) setAll(c *backend.Call, free []backend.Names, fence int64) error {
	for _, k := range free {
		err := n.set(k.Key, c.Token, c.TTL.Milliseconds())
		if err == nil && c.LabelKey != "" {
			err = n.set(k.LabelKey, c.Label, c.TTL.Milliseconds())
		}
		if err != nil {
			return err
		}
	}
	if c.FenceKey == "" {
		return nil
	}
	for _, k := range c.Names() {
		if err := n.set(k.FenceKey, strconv.FormatInt(fence, 10), c.FenceTTL.Milliseconds()); err != nil {
			return err
		}
	}
	return nil
}

// extendAll models extend_all.lua.
func (n *Node) extendAll(c *backend.Call) backend.Reply {
	if c.NotAfter > 0 && n.micros > c.NotAfter {
		return backend.Reply{Code: backend.Stale, Time: n.micros}
	}
	names := c.Names()
	mine := make([]bool, len(names))
	for i := range names {
		holder, held, err := n.getString(names[i].Key)
		if err != nil || held && holder != c.Token {
			return backend.Reply{Code: backend.Other}
		}
		mine[i] = held
	}
	for i := range names {
		if mine[i] {
			continue
		}
		mark, marked, err := n.getString(names[i].MarkKey)
		switch {
		case err != nil:
			return refused(err)
		case marked && mark == c.Token:
			return backend.Reply{Code: backend.Broken}
		}
	}
	code, ms := backend.Mine, c.TTL.Milliseconds()
	for i := range names {
		var err error
		switch k := &names[i]; {
		case !mine[i]:
			code, err = backend.Readded, n.set(k.Key, c.Token, ms)
		case n.pttl(k.Key) < ms:
			err = n.expire(k.Key, ms)
		}
		if err == nil && c.LabelKey != "" {
			err = n.set(names[i].LabelKey, c.Label, max(ms, n.pttl(names[i].Key)))
		}
		if err != nil {
			return refused(err)
		}
	}
	return backend.Reply{Code: code}
}

// releaseAll models release_all.lua.
func (n *Node) releaseAll(c *backend.Call) backend.Reply {
	r, names := backend.Reply{Code: backend.Deleted}, c.Names()
	for i := range names {
		one := *c
		one.Key, one.LabelKey = names[i].Key, names[i].LabelKey
		if c.LabelKey == "" {
			one.LabelKey = ""
		}
		holder, held, err := n.getString(one.Key)
		if err != nil || !held || holder != c.Token {
			r.Code = backend.Gone
			continue
		}
		if err := n.free(&one); err != nil {
			return refused(err)
		}
	}
	if c.KeepFor > 0 || c.WakeKey == "" {
		return r
	}
	for i := range names {
		one := backend.Call{Key: names[i].Key, Token: c.Token, WakeKey: names[i].WakeKey}
		if c.QueueKey != "" {
			one.QueueKey, one.EndsKey = names[i].QueueKey, names[i].EndsKey
		}
		if n.tell(&one) {
			r.Woken = true
		}
	}
	return r
}

// raiseAll models raise_all.lua.
func (n *Node) raiseAll(c *backend.Call) backend.Reply {
	names := c.Names()
	for i := range names {
		if !n.hasToken(names[i].Key, c.Token) {
			return backend.Reply{Code: backend.Other}
		}
	}
	var low []string
	for i := range names {
		last, ok, err := n.counter(names[i].FenceKey)
		if err != nil {
			return refused(err)
		}
		if ok && last >= c.Fence {
			continue
		}
		if n.isTooFar(c, last, ok) {
			return backend.Reply{Code: backend.Ahead}
		}
		low = append(low, names[i].FenceKey)
	}
	for _, key := range low {
		if err := n.set(key, strconv.FormatInt(c.Fence, 10), c.FenceTTL.Milliseconds()); err != nil {
			return refused(err)
		}
	}
	return backend.Reply{Code: backend.Mine}
}
