package memnode

import (
	"errors"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// maxFence is the highest value of a counter. Lua's doubles represent every integer only up to 2^53.
const maxFence = 1<<53 - 1<<40

// maxAhead is how far a proposal may be ahead of the node's TIME, in µs.
const maxAhead = 1_000_000

// counter reads a counter as the scripts do. A missing key counts as 0, and ok is false if the value is not a number.
func (n *Node) counter(key string) (last int64, ok bool, err error) {
	text, exists, err := n.getString(key)
	if err != nil || !exists {
		return 0, true, err
	}
	last, parse := strconv.ParseInt(text, 10, 64)
	return last, parse == nil, nil
}

// nextFence returns the end of the block that a grant takes from the counter.
func (n *Node) nextFence(c *backend.Call) (int64, error) {
	last, ok, err := n.counter(c.FenceKey)
	switch {
	case err != nil:
		return 0, err
	case !ok || last > maxFence:
		return 0, errors.New("FENCE the counter " + c.FenceKey + " is no number below 2^53 - 2^40")
	}
	fence := max(n.micros, last+c.Block)
	if c.Fence <= n.micros+maxAhead {
		fence = max(fence, c.Fence)
	}
	return fence, nil
}

// acquireFenced models acquire_fenced.lua, and the two shortcuts that avoid that script.
func (n *Node) acquireFenced(c *backend.Call) backend.Reply {
	fence, err := n.nextFence(c)
	if err != nil {
		return refused(err)
	}
	ms := c.TTL.Milliseconds()
	if err := n.writable(ms); err != nil {
		return refused(err)
	}
	mine := n.hasToken(c.Key, c.Token)
	if _, held := n.get(c.Key); !held {
		n.data[c.Key] = entry{value: c.Token, expiresAt: n.millis() + ms}
	} else if !mine {
		return backend.Reply{Code: backend.Held, Time: n.micros}
	}
	if err := n.set(c.FenceKey, strconv.FormatInt(fence, 10), c.FenceTTL.Milliseconds()); err != nil {
		return refused(err)
	}
	if c.LabelKey != "" && !mine {
		n.data[c.LabelKey] = entry{value: c.Label, expiresAt: n.millis() + ms}
	}
	return backend.Reply{Code: backend.OK, Time: n.micros, Fence: fence}
}

// isTooFar reports whether a write-back is more than c.Limit ahead of the clock. If the counter is already that far
// ahead, the write-back is compared with the counter instead.
func (n *Node) isTooFar(c *backend.Call, last int64, isNumber bool) bool {
	if isNumber && last > n.micros+c.Limit {
		return c.Fence > last+c.Limit
	}
	return c.Fence > n.micros+c.Limit
}

// raise models raise.lua.
func (n *Node) raise(c *backend.Call) backend.Reply {
	if len(c.Also) > 0 {
		return n.raiseAll(c)
	}
	if !n.hasToken(c.Key, c.Token) {
		return backend.Reply{Code: backend.Other}
	}
	last, ok, err := n.counter(c.FenceKey)
	switch {
	case err != nil:
		return refused(err)
	case ok && last >= c.Fence:
		return backend.Reply{Code: backend.Mine}
	case n.isTooFar(c, last, ok):
		return backend.Reply{Code: backend.Ahead}
	}
	if err := n.set(c.FenceKey, strconv.FormatInt(c.Fence, 10), c.FenceTTL.Milliseconds()); err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.Mine}
}
