package nodeset

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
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
	return s.sampleAddresses(ctx, func(int) (isDue, isThorough bool) { return true, true })
}

// sampleAddresses is FindMultiServerNodes for the addresses that plan selects.
func (s *Set) sampleAddresses(ctx context.Context, plan func(i int) (isDue, isThorough bool)) (nodes []int, errs []error) {
	many := make([]bool, len(s.Voters))
	errs = make([]error, len(s.Voters))
	var wg sync.WaitGroup
	for i, a := range s.addresses {
		if a == nil {
			continue
		}

		switch isDue, isThorough := plan(i); {
		case !isDue:
		case s.Voters[i].Serves():
			wg.Go(func() { many[i], errs[i] = a.Sample(ctx, isThorough) })
		default:
			errs[i] = diag.ErrSilent // the voter's own dials show where the address leads
		}
	}
	wg.Wait()

	for i := range many {
		if many[i] {
			nodes = append(nodes, i)
		}
		if errs[i] != nil {
			errs[i] = diag.Explain(errs[i])
		} else if s.addresses[i] != nil && s.Voters[i].RunID() == "" {
			errs[i] = errNoRunID
		}
	}
	return nodes, errs
}

var errNoRunID = errors.New("INFO shows no run_id; make sure yourself that the address leads to a single server")

// compareAddresses probes the addresses, and warns about those that lead to several servers. Package trust takes their votes.
func (w *Lists) compareAddresses() {
	// A server in quarantine may be a new one behind a load balancer, which is best found before the first lock.
	many, _ := w.sampleAddresses(w.following, func(i int) (isDue, isThorough bool) {
		return w.addresses[i].IsSampleDue(ListsEvery), w.Voters[i].Quarantined()
	})

	var names []string
	for _, i := range many {
		names = append(names, w.Names[i])
	}
	if len(names) > 0 && allowWarning(&w.lastAddressWarning, clock.Quick(w.Clock).Mono) {
		w.Warn("addresses", "redlock: several servers answer at the address of one node, so several callers may hold the same lock",
			"node", strings.Join(names, ", "), "do", trust.OneServerAdvice)
		w.OnMismatch(names, nil)
	}
}

// prober probes the configured addresses of one Cluster or Sentinel group.
type prober interface {
	PlanProbe(interval time.Duration) (delay time.Duration, isDue bool)
	Probe(ctx context.Context) (strangers []string)
	IsAbandoned() bool
}

// proberOf returns the prober of a node, or nil for an address.
func proberOf(v *node.Voter) prober {
	if vote, ok := v.Dialer().(*cluster.PlacedVote); ok {
		return vote.Owners
	}
	p, _ := v.Dialer().(prober)
	return p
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
	for _, p := range probers {
		wg.Go(func() {
			found := p.Probe(ctx)
			for i, v := range s.Voters {
				if proberOf(v) == p {
					strangers[i] = found
				}
			}
		})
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

// warnOfStrangers runs the probers, and warns about the configured addresses that lead to another deployment. A node loses its vote
// once none has led to its own for a while.
func (w *Lists) warnOfStrangers(probers ...prober) {
	var names, addrs []string
	for i, strangers := range w.findStrangersBy(w.following, probers) {
		if len(strangers) == 0 {
			continue
		}

		names = append(names, w.Names[i])
		addrs = append(addrs, strangers...)
		if v := w.Voters[i]; proberOf(v).IsAbandoned() { //mutant:AbandonedVotes false && v != nil
			v.Withhold(errAbandoned, conflictFor)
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

var errAbandoned = diag.Doubt("its configured addresses lead to another deployment, on which new clients lock", OneDeploymentAdvice)

// OneDeploymentAdvice is the fix for a configured address that leads to another deployment.
const OneDeploymentAdvice = "let all configured addresses lead to one deployment, and restart the clients that use the other; " +
	"if the address has moved on purpose, stop the old deployment, and its clients follow"

// closeSparesIfIdle closes the connections that the probes have left open, unless the client holds leases.
// It runs when the worker of listwatch.go stops because the Locker is idle.
func (s *Set) closeSparesIfIdle() {
	for i, a := range s.addresses {
		// An endpoint is expected to move while its clients rest.
		if a != nil && !s.Holds() && s.Voters[i].Config().Lag == 0 {
			a.CloseSpares()
		}
	}
}
