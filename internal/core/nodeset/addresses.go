package nodeset

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file detects addresses that lead to several servers, such as a load balancer, a Kubernetes service or a DNS name
// with several addresses. Each caller may then acquire the same lock on a different server. Locker.Check and the worker
// in listwatch.go probe for that. The same probe makes a voter leave a server from which its address has moved away.
//
// The addresses of a Cluster or a Sentinel group may lead to any of its members, but not to another deployment.

// FindMultiServerNodes returns the nodes whose address leads to several servers. errs[i] is the reason if node i could
// not be checked.
func (s *Set) FindMultiServerNodes(ctx context.Context) (nodes []int, errs []error) {
	return s.findMultiServerNodesAmong(ctx, func(*sentinel.Address) bool { return true })
}

// findMultiServerNodesAmong is FindMultiServerNodes for the addresses that isDue selects.
func (s *Set) findMultiServerNodesAmong(ctx context.Context, isDue func(*sentinel.Address) bool) (nodes []int, errs []error) {
	many := make([]bool, len(s.Voters))
	errs = make([]error, len(s.Voters))
	var wg sync.WaitGroup
	for i, v := range s.Voters {
		switch {
		case v.Config().Kind != trust.Plain: // the other kinds look up their current master
		case !isDue(s.addresses[i]):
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

// compareAddresses probes the plain nodes, and warns about those whose address leads to several servers.
func (w *Lists) compareAddresses() {
	var names []string
	isDue := func(a *sentinel.Address) bool { return a.DrawProbe(ListsEvery) }
	many, _ := w.findMultiServerNodesAmong(w.following, isDue) // locking does not need the extra connection, so ignore its errors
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

// prober probes the configured addresses of one Cluster or Sentinel group.
type prober interface {
	PlanProbe(interval time.Duration) (delay time.Duration, isDue bool)
	Probe(ctx context.Context) (strangers []string)
}

func (s *Set) probers() (all []prober) {
	for _, owners := range s.Owners {
		all = append(all, owners)
	}
	for _, group := range s.Groups {
		all = append(all, group)
	}
	return all
}

// FindStrangers probes the configured addresses of all Clusters and Sentinel groups. It returns, for each node, those that
// lead to another deployment than the one that this client uses.
func (s *Set) FindStrangers(ctx context.Context) [][]string {
	return s.findStrangersBy(ctx, s.probers())
}

// findStrangersBy is FindStrangers for the nodes of the given probers.
func (s *Set) findStrangersBy(ctx context.Context, probers []prober) [][]string {
	strangers := make([][]string, len(s.Voters))
	var wg sync.WaitGroup
	for _, owners := range s.Owners {
		if !slices.Contains(probers, prober(owners)) {
			continue
		}
		wg.Go(func() {
			found := owners.Probe(ctx)
			for i, v := range s.Voters {
				if vote, ok := v.Dialer().(*cluster.PlacedVote); ok && vote.Owners == owners {
					strangers[i] = found
				}
			}
		})
	}
	for _, group := range s.Groups {
		if slices.Contains(probers, prober(group)) {
			wg.Go(func() { strangers[group.Voter().Config().Index] = group.Probe(ctx) })
		}
	}

	wg.Wait()
	return strangers
}

// compareDeployments runs or starts the probes of Clusters and Sentinel groups that are due in this interval.
func (w *Lists) compareDeployments() {
	var atOnce []prober
	for _, p := range w.probers() {
		switch delay, isDue := p.PlanProbe(ListsEvery); {
		case !isDue:
		case delay == 0:
			atOnce = append(atOnce, p)
		default: // the worker must not wait, or it would be late with the lists and the plain addresses
			w.Worker.Go(func() {
				if w.Pause(context.Background(), delay) {
					w.warnOfStrangers(p)
				}
			})
		}
	}
	w.warnOfStrangers(atOnce...)
}

// warnOfStrangers runs the probers, and warns about the configured addresses that lead to another deployment.
func (w *Lists) warnOfStrangers(probers ...prober) {
	var names, addrs []string
	for i, strangers := range w.findStrangersBy(w.following, probers) {
		if len(strangers) > 0 {
			names = append(names, w.Names[i])
			addrs = append(addrs, strangers...)
		}
	}
	if len(names) == 0 {
		return
	}

	if w.allowStrangerWarning(clock.Quick(w.Clock).Mono) {
		slices.Sort(addrs)
		w.Warn("deployments", "redlock: a configured address leads to another deployment, so a client that starts now may hold the same lock",
			"node", strings.Join(names, ", "), "address", strings.Join(slices.Compact(addrs), ", "), "do", OneDeploymentAdvice)
		w.OnMismatch(names, nil)
	}
}

// allowStrangerWarning is allowWarning for the probes of deployments, which may run beside the worker.
func (w *Lists) allowStrangerWarning(now time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return allowWarning(&w.lastStrangerWarning, now)
}

// OneDeploymentAdvice is the fix for a configured address that leads to another deployment.
const OneDeploymentAdvice = "let all configured addresses lead to one deployment, and restart the clients that use the other; " +
	"if the address has moved on purpose, stop the old deployment, and its clients follow"

// closeSparesIfIdle closes the connections that the probes have left open, unless the client holds leases.
// It runs when the worker of listwatch.go stops because the Locker is idle.
func (s *Set) closeSparesIfIdle() {
	for _, a := range s.addresses {
		if a != nil && !s.Holds() {
			a.CloseSpares()
		}
	}
}
