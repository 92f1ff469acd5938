package memnode

import (
	"slices"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// maxLists is the number of node lists that lists.lua keeps.
const maxLists = 32

// lists models INFO replication and lists.lua.
func (n *Node) lists(c *backend.Call) backend.Reply {
	r := backend.Reply{Master: !n.replica, Replid: n.replid, Former: n.former}
	all, err := n.zrange(c.Key)
	if _, exists := n.get(c.Key); exists && err != nil {
		r.Code, r.Err = backend.Error, err
		return r
	}
	if now := n.millis(); c.Value != "" && n.micros <= c.NotAfter {
		if n.replica {
			r.Code, r.Err = backend.Error, errReadOnly
			return r
		}
		ms := c.TTL.Milliseconds()
		all = slices.DeleteFunc(slices.Clone(all), func(w member) bool {
			return w.name == c.Value || w.score < now-ms || w.score > now
		})
		all = append(all, member{c.Value, now})
		slices.SortFunc(all, order)
		all = all[max(0, len(all)-maxLists):]
		n.data[c.Key] = entry{set: newZset(all), expiresAt: now + ms}
	}
	r.Code, r.Time = backend.OK, n.micros
	for _, w := range all[max(0, len(all)-maxLists):] {
		r.Values = append(r.Values, w.name, strconv.FormatInt(w.score, 10))
	}
	return r
}
