package nodeset

import (
	"context"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file finds addresses that lead to several servers, as a balancer does, a service of
// Kubernetes, or a name with many addresses: each caller may have the name from another one.

// manyServers returns the nodes whose address leads to several servers.
func (s *Set) manyServers(ctx context.Context) (nodes []int) {
	many := make([]bool, len(s.Voters))
	var wg sync.WaitGroup
	for i, v := range s.Voters {
		if v.Config().Kind == node.Plain && v.Serves() { // of the others somebody tells which server has the vote
			wg.Go(func() { many[i] = s.isManyServers(ctx, i) })
		}
	}
	wg.Wait()
	for i := range many {
		if many[i] {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// isManyServers reports whether a new connection meets another server than the node's own led to before, and leads to
// still. A server that restarted is not taken for that, nor one that took another's place. No lock needs the new
// connection, so a failure is no finding.
func (s *Set) isManyServers(ctx context.Context, i int) bool {
	led := s.Voters[i].LeadsTo()
	conn, err := s.Voters[i].Dialer().Dial(ctx, s.Timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()
	identify := backend.Call{Op: backend.Identify}
	var other [1]backend.Reply
	if backend.Do(conn, []backend.Call{identify}, other[:]) != nil || led == "" || runID(&other[0]) == "" || runID(&other[0]) == led {
		return false
	}
	answers, err := s.Ask(ctx, []int{i}, func(int) backend.Call { return identify })
	return err == nil && runID(answers[i].Reply) == led
}

// runID returns which server gave a reply to Identify; "" if that is not known.
func runID(r *backend.Reply) string {
	if r == nil || r.Facts == nil {
		return ""
	}
	return r.Facts.RunID
}

// compareAddresses warns of nodes that are several servers.
func (w *Lists) compareAddresses() {
	var names []string
	for _, i := range w.manyServers(w.following) {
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
