package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file asks the masters who owns what.

// viewAnswer is what one node said.
type viewAnswer struct {
	addr, text string
	err        error
}

// masterAddrs returns the addresses of the masters, as far as they were looked up.
func (o *Owners) masterAddrs() []string {
	if o.view == nil {
		return nil
	}
	return o.view.masterAddrs()
}

// lookupAddrs returns the addresses that every look-up asks: the masters known, and the nodes given. A given address
// that is another name of such a master is left out, so that a server has one connection.
func (o *Owners) lookupAddrs() []string {
	addrs := o.masterAddrs()
	for _, given := range o.Cluster.Addrs {
		if !slices.Contains(addrs, o.aliases[given]) {
			addrs = append(addrs, given)
		}
	}
	return addrs
}

// lookUp asks the nodes given, the masters known, and the masters that they name, all at once, until a majority of
// the masters has answered: one alone may be an old master that has not heard yet that it was replaced (hazard H12).
// Only when those do not make one are the other nodes asked. It needs no limit of its own, since each request has one.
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
	o.closeUnused(o.masterAddrs()) // a new connection to a given address may lead to a better node
	return nil, view.noMajorityError(all)
}

// learnAliases keeps what a look-up has found of the given addresses.
func (o *Owners) learnAliases(view *View) {
	for _, given := range o.Cluster.Addrs {
		if announced, ok := view.aliases[given]; ok {
			o.aliases[given] = announced
		}
	}
}

// noMajorityError says why a look-up came to nothing, and what to do.
func (v *View) noMajorityError(nodes []diag.Server) error {
	masters, answered := v.countMasters()
	what, do := diag.Causes(nodes)
	if what != "" {
		what = " (" + what + ")"
	}
	var text string
	switch {
	case len(v.answered) == 0 && hasConfigError(nodes): // a wrong password is no outage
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
