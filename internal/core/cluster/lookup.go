package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file asks the Cluster's masters which of them owns each bucket. Owners.refresh acts on the result.

// masterAddrs returns the addresses of the masters in the last successful lookup.
func (o *Owners) masterAddrs() []string {
	if view := o.lastView(); view != nil {
		return view.masterAddrs()
	}
	return nil
}

// lookupAddrs returns the addresses that every lookup queries: the known masters and the configured members. It omits a
// configured address that is an alias of a known master, so that each server has only one connection.
func (o *Owners) lookupAddrs() []string {
	addrs := o.masterAddrs()
	for _, given := range o.Cluster.Addrs {
		if !slices.Contains(addrs, o.aliases[given]) {
			addrs = append(addrs, given)
		}
	}
	return addrs
}

// lookUp queries the members at addrs and any masters that they list, concurrently, until a majority of the masters has
// replied. A single one may be an old master that does not know yet that it was replaced (hazard H12). The remaining
// members are queried only if these yield no majority. Several lookups run at once if one is late.
func (o *Owners) lookUp(ctx context.Context, addrs []string) (publishedView, error) {
	// The view is dated before the first query, so that slow answers cannot prolong a confirmation.
	view := publishedView{&mergedView{useHostnames: o.Cluster.NeedsHostnames()}, clock.Quick(o.clock)}
	poll := hedge.NewPoll(ctx, &o.wg, 2*MaxAddrs, func(ctx context.Context, addr string) (string, error) {
		m := o.retain(addr)
		defer o.release(m)
		return m.clusterNodes(ctx)
	})

	var failed []diag.Server
	poll.Ask(addrs)
	for {
		a, ok := poll.Next(nil)
		if !ok {
			return view, diag.ErrClosed
		}

		// A late member was first recorded with a timeout, which this answer replaces.
		failed = slices.DeleteFunc(failed, func(late diag.Server) bool { return late.Addr == a.Addr })
		if a.Err == nil {
			a.Err = view.learn(a.Addr, a.Value)
			o.routes.learn(view.mergedView)
		}
		if a.Err != nil {
			view.timedOut = view.timedOut || diag.IsTimeout(a.Err)
			failed = append(failed, diag.Server{Addr: a.Addr, Err: diag.Explain(diag.ClusterRefusal(a.Err))})
		}
		if view.hasMajority() {
			return view, nil
		}

		poll.Ask(view.masterAddrs())

		// If every master has answered or is late, ask the replicas too: one of them may have been promoted.
		if !poll.IsOnTime() {
			poll.Ask(slices.Concat(o.Cluster.Addrs, view.addrs))
			if last := o.lastView(); last != nil {
				poll.Ask(last.addrs)
			}
		}
		if poll.IsOnTime() {
			continue
		}

		// No majority has answered in time. A new connection to a configured address may reach a better member.
		o.closeUnused(o.masterAddrs())
		if poll.IsOver() {
			return view, view.noMajorityError(failed)
		}

		// The callers get an error now, but a late answer may still complete the majority.
		hedge.ReportLate(ctx, view.noMajorityError(failed))
	}
}

// learnAliases remembers the addresses that the configured members announce for themselves, where they differ.
func (o *Owners) learnAliases(view *mergedView) {
	for _, given := range o.Cluster.Addrs {
		if announced, ok := view.aliases[given]; ok {
			o.aliases[given] = announced
		}
	}
}

// noMajorityError returns an error that says why a lookup failed, and what to do. nodes are the members that failed.
func (v *mergedView) noMajorityError(nodes []diag.Server) error {
	masters, answered := v.countMasters()
	what, do := diag.Causes(nodes)
	if what != "" {
		what = " (" + what + ")"
	}
	refusals := slices.DeleteFunc(slices.Clone(nodes), func(s diag.Server) bool { return !errors.Is(s.Err, diag.ErrConfig) })

	var text string
	switch {
	case len(v.answered) == 0 && len(refusals) > 0: // a wrong password is not an outage
		return diag.Wrong("Cluster", "", "has no node that accepts this client"+what+"; "+do)
	case len(v.answered) == 0:
		text = "no node of the Cluster answered"
		do = cmp.Or(do, "start them, or correct the addresses")
	case masters == 0:
		text = "the Cluster has no slots yet"
		do = "join its nodes with redis-cli --cluster create, or give those of another Cluster"
	default:
		text = fmt.Sprintf("%d of the Cluster's %d masters answered, and a majority is needed to confirm the owner of a slot", answered, masters)
		_, do = diag.Causes(refusals) // such as a certificate that lacks the announced IP address
		do = cmp.Or(do, "start the others, or let them announce addresses that clients reach (cluster-announce-ip)")
	}
	return diag.LookUp{Text: text + what, Do: do, Late: v.timedOut}
}
