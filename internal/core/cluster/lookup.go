package cluster

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file asks the Cluster's masters which of them owns each bucket. confirm.go acts on the result.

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

// clusterNodes returns the server's reply to CLUSTER NODES. It retries on a new connection if the server has closed an
// idle one.
func (m *member) clusterNodes(ctx context.Context) (string, error) {
	for {
		linksBefore := m.links.Load()
		l, isNew, err := m.connect(ctx)
		if err != nil {
			return "", err
		}

		// In test mode miniredis may play the Cluster, and is not asked (double.go).
		if m.isDouble(ctx, l) {
			return doubleNodes(m.addr), nil
		}

		// A link that was opened during this call may have asked already. An earlier reply could predate a failover.
		request := l.nodesRequest.Load()
		if request == nil || l.serial <= linksBefore {
			request = l.askNodes()
		}

		// Only a link that was open before gets another try, so the loop ends at the first new one.
		switch replies, err := l.awaitRequest(ctx, request, m.owners.timeout); {
		case err == nil:
			return replies[0].Value, explainClusterNodes(replies[0].Err)
		case isNew && errors.Is(err, net.ErrClosed): // the connection check has failed before the request could be sent
			return "", l.whyClosed()
		case isNew || diag.IsTimeout(err) || ctx.Err() != nil:
			return "", err
		}
	}
}
