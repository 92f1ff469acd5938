package inspect

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// ReadHolders reads who holds the locks of t on the nodes with the indexes at, with one call for each node. It is
// mainly used after nodes have refused an acquire or a renewal of t, to learn what is in the way. Nodes that fail are
// left out. It returns nil if ctx ends or set is closed before they have answered.
func ReadHolders(ctx context.Context, set *nodeset.Set, t *node.Token, at []int) *holders.Snapshot {
	read := ReadCall(t.LockKeys(), t.RoutingKey)
	answers, err := set.Ask(ctx, at, func(int) backend.Call { return read })
	if err != nil {
		return nil
	}

	s := holders.NewSnapshot(t.LockKeys())
	for _, i := range at {
		if answers[i].Code == backend.OK && answers[i].Err == nil {
			s.Add(i, answers[i].Reply.Seen)
		}
	}
	return s
}

// ReadCall returns the call that reads the locks at keys, and their labels.
func ReadCall(keys []string, routingKey string) backend.Call {
	c := backend.Call{Op: backend.Read, Key: keys[0], LabelKey: backend.LabelKey(keys[0]), RoutingKey: routingKey}
	for _, key := range keys[1:] {
		c.Also = append(c.Also, backend.Names{Key: key, LabelKey: backend.LabelKey(key)})
	}
	return c
}
