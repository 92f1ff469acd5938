package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file asks the Cluster's masters which of them owns each bucket.

// viewAnswer is one node's reply to CLUSTER NODES.
type viewAnswer struct {
	addr, text string
	err        error
}

// masterAddrs returns the addresses of the masters in the last successful lookup.
func (o *Owners) masterAddrs() []string {
	if o.view == nil {
		return nil
	}
	return o.view.masterAddrs()
}

// lookupAddrs returns the addresses that every lookup queries: the known masters and the configured nodes. It omits a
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

// lookUp queries the configured nodes, the known masters and any masters that they list, concurrently, until a majority
// of the masters has replied. A single one may be an old master that does not know yet that it was replaced (hazard
// H12). The remaining nodes are queried only if these yield no majority. lookUp needs no timeout of its own, since
// every request has one.
func (o *Owners) lookUp() (*View, error) {
	view := &View{useHostnames: o.Cluster.NeedsHostnames()}
	defer o.learnAliases(view)
	answers := make(chan viewAnswer, 2*MaxAddrs)
	asked := make(map[string]bool)
	ask := func(addrs []string) {
		for _, addr := range addrs {
			if asked[addr] || len(asked) == cap(answers) {
				continue
			}
			asked[addr] = true
			m := o.retain(addr)
			o.wg.Go(func() {
				a := viewAnswer{addr: addr}
				a.text, a.err = m.clusterNodes()
				o.release(m)
				answers <- a
			})
		}
	}
	ask(o.lookupAddrs())
	var all []diag.Server
	for answered := 0; answered < len(asked); answered++ { //nolint:intrange // asked grows
		var a viewAnswer
		select {
		case a = <-answers:
		case <-o.ctx.Done():
			return nil, diag.ErrClosed
		}
		if a.err == nil {
			a.err = view.Learn(a.addr, a.text)
		}
		if a.err != nil {
			view.timedOut = view.timedOut || diag.IsTimeout(a.err)
			all = append(all, diag.Server{Addr: a.addr, Err: diag.Explain(diag.ClusterRefusal(a.err))})
		}
		if view.HasMajority() {
			return view, nil
		}
		if ask(view.masterAddrs()); answered+1 == len(asked) {
			ask(slices.Concat(o.Cluster.Addrs, view.addrs))
			if o.view != nil {
				ask(o.view.addrs)
			}
		}
	}
	o.closeUnused(o.masterAddrs()) // a new connection to a configured address may reach a better node
	return nil, view.noMajorityError(all)
}

// learnAliases remembers the addresses that the configured nodes announce for themselves, where they differ.
func (o *Owners) learnAliases(view *View) {
	for _, given := range o.Cluster.Addrs {
		if announced, ok := view.aliases[given]; ok {
			o.aliases[given] = announced
		}
	}
}

// noMajorityError returns an error that says why a lookup failed, and what to do. nodes are the nodes that failed.
func (v *View) noMajorityError(nodes []diag.Server) error {
	masters, answered := v.countMasters()
	what, do := diag.Causes(nodes)
	if what != "" {
		what = " (" + what + ")"
	}
	var text string
	switch {
	case len(v.answered) == 0 && hasConfigError(nodes): // a wrong password is not an outage
		return diag.Wrong("Cluster", "", "has no node that accepts this client"+what+"; "+do)
	case len(v.answered) == 0:
		text = "no node of the Cluster answered" + what + "; " + cmp.Or(do, "start them, or correct the addresses")
	case masters == 0:
		text = "the Cluster has no slots yet" + what + "; join its nodes with redis-cli --cluster create, or give those of another Cluster"
	default:
		text = fmt.Sprintf("%d of the Cluster's %d masters answered, and a majority is needed to confirm the owner of a slot%s; "+
			"start the others, or let them announce addresses that clients reach (cluster-announce-ip)", answered, masters, what)
	}
	return diag.LookUp{Text: text, Late: v.timedOut}
}

func hasConfigError(all []diag.Server) bool {
	return slices.ContainsFunc(all, func(s diag.Server) bool {
		_, ok := errors.AsType[*diag.Config](s.Err)
		return ok
	})
}
