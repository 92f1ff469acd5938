package nodeset

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file detects addresses that lead to several servers, such as a load balancer, a Kubernetes service or a DNS name
// with several addresses. Each caller may then acquire the same lock on a different server. Locker.Check and the worker
// in listwatch.go probe for that. The same probe makes a voter leave a server from which its address has moved away.

// FindMultiServerNodes returns the nodes whose address leads to several servers. errs[i] is the reason if node i could
// not be checked.
func (s *Set) FindMultiServerNodes(ctx context.Context) (nodes []int, errs []error) {
	many := make([]bool, len(s.Voters))
	errs = make([]error, len(s.Voters))
	var wg sync.WaitGroup
	for i, v := range s.Voters {
		switch {
		case v.Config().Kind != node.Plain: // the other kinds look up their current master
		case v.Serves():
			wg.Go(func() { many[i], errs[i] = s.probeAddress(ctx, i) })
		default:
			errs[i] = diag.ErrSilent // there is no connection to compare a new one with
		}
	}
	wg.Wait()

	for i := range many {
		if many[i] {
			nodes = append(nodes, i)
		}
	}
	return nodes, errs
}

var errNoRunID = errors.New("INFO shows no run_id; make sure yourself that the address leads to a single server")

// probeAddress reports whether a new connection to node i reaches another server, while the first still answers on the
// node's own connection.
func (s *Set) probeAddress(ctx context.Context, i int) (several bool, err error) {
	ownID := s.Voters[i].RunID()
	failure := s.addresses[i].Probe(ctx, func(otherID string) {
		switch {
		case otherID == "":
			err = errNoRunID
		case ownID != "" && otherID != ownID:
			// The server may only have restarted or been replaced.
			answers, _ := s.Ask(ctx, []int{i}, func(int) backend.Call { return backend.Call{Op: backend.Identify} })
			several = runID(answers[i].Reply) == ownID
			err = answers[i].Err
		}
	})
	if failure != nil {
		return false, diag.Explain(failure)
	}
	return several, err
}

// runID returns the server's run ID from a reply to Identify, or "" if it is unknown.
func runID(r *backend.Reply) string {
	if r == nil || r.Facts == nil {
		return ""
	}
	return r.Facts.RunID
}

// compareAddresses probes all plain nodes, and warns about those whose address leads to several servers.
func (w *Lists) compareAddresses() {
	var names []string
	many, _ := w.FindMultiServerNodes(w.following) // locking does not need the extra connection, so ignore its errors
	for _, i := range many {
		names = append(names, w.Names[i])
	}
	if len(names) == 0 {
		return
	}

	if allowWarning(&w.lastAddressWarning, clock.Quick(w.Clock).Mono) {
		w.Warn("addresses", "redlock: several servers answer at the address of one node, so several callers may hold the same lock",
			"node", strings.Join(names, ", "), "do", OneServerAdvice)
		w.OnMismatch(names, nil)
	}
}

// OneServerAdvice is the fix for an address that leads to several servers.
const OneServerAdvice = "list each server's own address, not that of a load balancer, service or DNS name that they share; " +
	"if the address has moved, stop the old server"

// closeSparesIfIdle closes the connections that the probes have left open, unless the client holds leases.
// It runs when the worker of listwatch.go stops because no lease was acquired or renewed.
func (s *Set) closeSparesIfIdle() {
	for _, a := range s.addresses {
		if a != nil && !s.Holds() {
			a.CloseSpares()
		}
	}
}
