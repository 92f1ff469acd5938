package memnode

import "github.com/redlock-go/redlock/internal/core/backend"

// takeOver is take.lua.
func (n *Node) takeOver(c *backend.Call) backend.Reply {
	holder, held, err := n.text(c.Key)
	switch {
	case err != nil: // of another type: readers', perhaps
		return backend.Reply{Code: backend.Held}
	case held && holder == c.Token:
		return backend.Reply{Code: backend.OK}
	}
	mark, _, err := n.text(c.MarkKey)
	if err == nil {
		err = n.set(c.MarkKey, c.From, c.KeepFor.Milliseconds())
	}
	switch {
	case err != nil:
		return refused(err)
	case held && holder == c.From:
	case mark == c.From:
		return backend.Reply{Code: backend.Broken}
	case held:
		return backend.Reply{Code: backend.Held}
	default:
		return backend.Reply{Code: backend.Gone}
	}
	if err = n.set(c.Key, c.Token, c.TTL.Milliseconds()); err == nil && c.Label == "" {
		err = n.del(c.LabelKey)
	} else if err == nil {
		err = n.set(c.LabelKey, c.Label, c.TTL.Milliseconds())
	}
	if err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.OK}
}
