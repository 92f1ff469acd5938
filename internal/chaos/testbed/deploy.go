package testbed

import (
	"context"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

// This file has what the deployments share: the interface of a node with replicas, and the proxies through which
// clients reach a member.

// Deployment is what self-hosted servers are started as.
type Deployment string

// The deployments. Nodes is the number of votes in each.
const (
	Masters  Deployment = "masters"  // independent redis-servers
	Sentinel Deployment = "sentinel" // Sentinel groups of a master, two replicas and three sentinels
	Cluster  Deployment = "cluster"  // one Cluster of so many masters, with a replica each
	Endpoint Deployment = "endpoint" // managed primaries: such groups, each behind one address that follows its master
)

// Deployments are all of them.
func Deployments() []Deployment { return []Deployment{Masters, Sentinel, Cluster, Endpoint} }

// replicaSet is the servers of a self-hosted node that has replicas: a Sentinel group, or a shard of a Cluster.
type replicaSet interface {
	maintainer
	// apply begins a fault.
	apply(ctx context.Context, f *fault.Fault) error
	// undo ends a fault. Except after ReplaceMaster, it waits until all servers run again and agree on the master.
	undo(ctx context.Context, f *fault.Fault) error
	// master returns the address of the current master.
	master(ctx context.Context) (string, error)
	close() error
}

// sides is how many sets of proxies lead to a server, so that a fault can cut off some clients while the others go on.
const sides = 3

// ProxySet has the proxies of a member: for each side, by the address under which clients know the server.
type ProxySet [sides]map[string]*faultproxy.Proxy

// open puts a proxy before a server on each side. Clients may know the server by another address than its own.
func (w *ProxySet) open(known, addr string) error {
	for side := range w {
		if w[side][known] != nil {
			continue
		}

		p, err := faultproxy.New(addr)
		if err != nil {
			return err
		}
		if w[side] == nil {
			w[side] = make(map[string]*faultproxy.Proxy)
		}
		w[side][known] = p
	}
	return nil
}

// Each calls do for the proxies of all sides.
func (w *ProxySet) Each(do func(*faultproxy.Proxy)) {
	for side := range w {
		w.OnSide(side, do)
	}
}

// OnSide calls do for the proxies of one side.
func (w *ProxySet) OnSide(side int, do func(*faultproxy.Proxy)) {
	for _, p := range w[side] {
		do(p)
	}
}

// isUsed reports whether some client has ever connected through one of the proxies.
func (w *ProxySet) isUsed() bool {
	used := false
	w.Each(func(p *faultproxy.Proxy) { used = used || p.Stats().Accepted > 0 })
	return used
}
