package cluster

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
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
	asked := clock.Quick(o.clock)
	found := &replies{cluster: o.Cluster, search: o.home.NewSearch(o.Cluster.Addrs)}
	poll := hedge.NewPoll(ctx, &o.wg, 2*MaxAddrs, func(ctx context.Context, addr string) (string, error) {
		m := o.retain(addr)
		defer o.release(m)
		return m.clusterNodes(ctx)
	})

	// The addresses of a Cluster that the client has left may lead anywhere.
	last := o.lastView()
	if found.search.IsFirst() {
		last = new(mergedView)
		addrs = o.Cluster.Addrs
	}

	poll.Ask(addrs)
	for {
		a, ok := poll.Next(nil)
		if !ok {
			return publishedView{}, diag.ErrClosed
		}

		found.add(a)
		view := publishedView{found.view(), asked}
		o.routes.learn(view.mergedView)
		if view.hasMajority() {
			return view, nil
		}

		// A master that has answered may show an old address of its own, which no lookup should dial again and again. Only
		// the first one does, since the buckets will most likely need that link.
		for _, master := range view.mastersWithSlots() {
			if !view.hasAnswered(master.ID) || found.search.IsFirst() {
				poll.Ask([]string{master.Addr})
			}
		}

		// If every master has answered or is late, ask the replicas too: one of them may have been promoted.
		if !poll.IsOnTime() {
			poll.Ask(slices.Concat(o.Cluster.Addrs, view.addrs, last.addrs))
		}
		if poll.IsOnTime() {
			continue
		}

		// No majority has answered in time.
		hasLeft := found.search.LeaveIfReplaced(locate.Miss{Began: asked.Instant, Learned: last.workingAddrs(), IsLate: !poll.IsOver()})
		if hasLeft {
			return o.lookUp(ctx, o.Cluster.Addrs)
		}

		// A new connection to a configured address may reach a better member.
		o.closeUnused(o.masterAddrs())
		if poll.IsOver() {
			return view, found.noMajorityError()
		}

		// The callers get an error now, but a late answer may still complete the majority.
		hedge.ReportLate(ctx, found.noMajorityError())
	}
}

// learnAliases remembers the addresses that the configured members have in view, where they differ.
func (o *Owners) learnAliases(view *mergedView) {
	for _, a := range view.answered {
		if announced := view.listings[a.id].addr; announced != a.askedAt && slices.Contains(o.Cluster.Addrs, a.askedAt) {
			o.aliases[a.askedAt] = announced
		}
	}
}
