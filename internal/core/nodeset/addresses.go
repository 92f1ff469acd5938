package nodeset

import (
	"context"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file finds addresses that lead to several servers, as a balancer does, a service of
// Kubernetes, or a name with many addresses: each caller may have the name from another one.

// manyServers are the nodes whose address leads to several servers: a new connection met
// another one than that which ours led to before and lead to still. A server that
// restarted is not taken for that, nor one that took another's place.
func (s *Set) manyServers(ctx context.Context, m *met) (nodes []int) {
	for k, i := range m.places {
		if led := m.led[k]; !s.Voters[i].OwnAddress() || led == "" || m.runIDs[k] == "" || m.runIDs[k] == led {
			continue
		}
		answers, err := s.Ask(ctx, []int{i}, func(int) backend.Call { return backend.Call{Op: backend.Identify} })
		if err != nil {
			break
		}
		if r := answers[i].Reply; r != nil && r.Facts != nil && r.Facts.RunID == m.led[k] {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// compareAddresses warns of nodes that are several servers.
func (w *Lists) compareAddresses(m *met) {
	var names []string
	for _, i := range w.manyServers(context.Background(), m) {
		names = append(names, w.Names[i])
	}
	if len(names) > 0 && mayWarn(&w.warned[1], clock.Quick(w.Clock).Mono) {
		w.Warn("addresses", "redlock: several servers answer at the address of one node, so several callers may hold one name",
			"node", strings.Join(names, ", "), "do", oneServer)
		w.Tell(names, nil)
	}
}

// oneServer is what mends it.
const oneServer = "list the address of every server itself, not one that a balancer, a service or a DNS name shares among them"
