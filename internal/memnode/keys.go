package memnode

import (
	"slices"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// page is the number of keys in one SCAN reply. It is small, so that tests see several pages.
const page = 10

// keys models SCAN, in key order. The cursor is the last key returned, in quotes, since a real cursor is not a key either.
func (n *Node) keys(c *backend.Call) backend.Reply {
	after, _ := strconv.Unquote(c.Value)
	r := backend.Reply{Code: backend.OK}
	for key := range n.data {
		if _, ok := n.get(key); ok && key > after && backend.GlobMatches(c.Match, key) {
			r.Values = append(r.Values, key)
		}
	}
	if slices.Sort(r.Values); len(r.Values) > page {
		r.Values = r.Values[:page]
		r.Value = strconv.Quote(r.Values[page-1])
	}
	return r
}

// waitingAt returns the first thousand legacy waiters in the list at key.
func (n *Node) waitingAt(key string) (all []backend.Waiter) {
	waiters, _ := n.zrange(key) // a key of another type has none
	for _, w := range waiters[:min(len(waiters), 1000)] {
		all = append(all, backend.Waiter{Who: w.name, Number: w.score})
	}
	return all
}

// peek models peek.lua.
func (n *Node) peek(c *backend.Call) backend.Reply {
	value, _, _ := n.getString(c.Key) // a key of another type has none
	if left := n.pttl(c.Key); left <= c.TTL.Milliseconds() || left >= c.KeepFor.Milliseconds() || len(value) > 64 {
		value = ""
	}
	return backend.Reply{Code: backend.OK, Value: value}
}
