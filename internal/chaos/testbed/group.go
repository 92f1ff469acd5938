package testbed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// group is a self-hosted Sentinel group, which is one node, and makes the faults of its servers. They reach each other
// through proxies, so that one can be cut off from the rest. Clients have proxies of their own, so that some can be cut
// off together with it.
type group struct {
	*redisproc.Group
	inner         map[string]*faultproxy.Proxy // between the servers, by the address that a server is known by
	proxies       ProxySet                     // from the clients to the servers and sentinels, or to the endpoint
	url           string
	faulty        *redisproc.Server // the master at the start of the last fault
	closeEndpoint func()            // nil unless the group acts as a managed primary
}

// startGroups starts a group for each node, all at once.
func (tb *Testbed) startGroups(ctx context.Context) error {
	groups := make([]*group, tb.spec.Nodes)
	errs := make([]error, tb.spec.Nodes)
	var wg sync.WaitGroup
	for i := range groups {
		wg.Go(func() { groups[i], errs[i] = startGroup(ctx, fmt.Sprint("group", i+1), tb.spec) })
	}
	wg.Wait()

	// The groups that have started become members even if another has failed, so that close stops them.
	for _, g := range groups {
		if g != nil {
			m := &Member{Name: g.Name, replicaSet: g, Proxies: g.proxies, votes: 1}
			tb.Members = append(tb.Members, m)
			tb.addRoute(g.url, nil, m)
		}
	}
	return errors.Join(errs...)
}

// startGroup starts a master, two replicas and three sentinels, with their proxies.
func startGroup(ctx context.Context, name string, spec Spec) (_ *group, err error) {
	g := &group{inner: make(map[string]*faultproxy.Proxy)}
	defer func() {
		if err != nil {
			_ = g.close()
		}
	}()

	front := func(server string) (string, error) {
		p, err := faultproxy.New(server)
		if err != nil {
			return "", err
		}
		g.inner[p.Addr()] = p
		return p.Addr(), nil
	}

	// The settings make a master that is cut off from its replicas stop granting locks, as the quarantine assumes.
	g.Group, err = redisproc.StartGroupBehind(ctx, name, 2, 3, front, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	if err == nil && spec.IsCalm {
		err = g.Calm(ctx)
	}
	if err != nil {
		return nil, err
	}

	if spec.Deployment == Endpoint {
		addr, err := g.openEndpoint()
		if err != nil {
			return nil, err
		}
		g.url = "redis+endpoint://" + addr
		return g, nil
	}

	for _, s := range slices.Concat(g.Servers(), g.Sentinels) {
		if err := g.proxies.open(s.Known(), s.Addr()); err != nil {
			return nil, err
		}
	}
	g.url = "redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/" + name
	return g, nil
}

// blackhole loses all traffic in both directions.
var blackhole = faultproxy.Fault{BlackholeUp: true, BlackholeDown: true}

func (g *group) apply(ctx context.Context, f *fault.Fault) error {
	g.faulty = g.Master
	switch f.Kind {
	case fault.FailoverByHand:
		return g.OrderFailover(ctx, 0)
	case fault.KillMaster:
		g.faulty.Kill()
	case fault.StallReplicas:
		return errors.Join(g.Replicas[0].Stall(ctx), g.Replicas[1].Stall(ctx))
	case fault.ReplaceMaster:
		return g.ReplaceMaster(ctx)
	case fault.StopMaster:
		g.faulty.Stop()
	case fault.LaggingReplica:
		// Clients still reach the master, but its replicas and sentinels do not.
		g.inner[g.faulty.Known()].Set(blackhole)
	case fault.IsolateMaster:
		g.inner[g.faulty.Known()].Set(blackhole)

		// The clients of side 0 reach all but the master, and those of side 1 only the master.
		for known, p := range g.proxies[0] {
			if known == g.faulty.Known() {
				p.Set(blackhole)
			}
		}
		for known, p := range g.proxies[1] {
			if known != g.faulty.Known() {
				p.Set(blackhole)
			}
		}
	}
	return nil
}

func (g *group) undo(ctx context.Context, f *fault.Fault) error {
	switch f.Kind {
	case fault.ReplaceMaster:
		// The old master stays down. It would come back as a second master, which is another fault.
		return nil
	case fault.KillMaster:
		if err := g.faulty.Restart(ctx, false); err != nil {
			return err
		}
	case fault.StopMaster:
		g.faulty.Cont()
	case fault.LaggingReplica, fault.IsolateMaster:
		for _, side := range append(g.proxies[:], g.inner) {
			for _, p := range side {
				p.Heal()
			}
		}
	}

	return g.Settled(ctx)
}

func (g *group) master(context.Context) (string, error) { return g.Master.Addr(), nil }

func (g *group) close() error {
	if g.closeEndpoint != nil {
		g.closeEndpoint()
	}
	for _, p := range g.inner {
		p.Close()
	}
	g.proxies.Each((*faultproxy.Proxy).Close)

	if g.Group == nil {
		return nil
	}
	return g.Close()
}
