package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// group is a Sentinel group as one vote. Its servers know each other through proxies,
// so that one can be cut off from the rest, and clients get to it on one of two sides,
// so that some can be cut off together with it.
type group struct {
	*redisproc.Group
	inner map[string]*faultproxy.Proxy    // by the address that a server is known by
	sides [2]map[string]*faultproxy.Proxy // the same, and the sentinels
	away  *redisproc.Server               // whom a fault has hit
}

// startGroups starts n groups as they should be run, all at once.
func (f *testbed) startGroups(ctx context.Context, n int) error {
	groups, errs := make([]*group, n), make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { groups[i], errs[i] = startGroup(ctx, fmt.Sprint("group", i+1)) })
	}
	wg.Wait()
	for _, g := range groups {
		if g == nil {
			continue
		}
		m := &member{name: g.Name, crew: g}
		f.members = append(f.members, m)
		for side := range g.sides {
			m.ways = slices.AppendSeq(m.ways, maps.Values(g.sides[side]))
			f.doors[side] = append(f.doors[side], doorway{Group: g.Name, Addrs: g.Addrs(), Ways: through(g.sides[side])})
		}
		f.urls = append(f.urls, "redis+sentinel://"+strings.Join(g.Addrs(), ",")+"/"+g.Name)
	}
	return errors.Join(errs...)
}

func startGroup(ctx context.Context, name string) (*group, error) {
	g := &group{inner: make(map[string]*faultproxy.Proxy)}
	front := func(server string) (string, error) {
		p, err := faultproxy.New(server)
		if err != nil {
			return "", err
		}
		g.inner[p.Addr()] = p
		return p.Addr(), nil
	}
	var err error
	g.Group, err = redisproc.StartGroupBehind(ctx, name, 2, 3, front, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	if err != nil {
		closeAll(g.inner)
		return nil, err
	}
	servers := make(map[string]string)
	for _, s := range slices.Concat(g.Servers(), g.Sentinels) {
		servers[s.Known()] = s.Addr()
	}
	for side := range g.sides {
		if g.sides[side], err = ways(servers); err != nil {
			return nil, errors.Join(err, g.close())
		}
	}
	return g, nil
}

// silence is what a server on the other side of a cut hears and says.
var silence = faultproxy.Fault{BlackholeUp: true, BlackholeDown: true}

func (g *group) hit(ctx context.Context, f *Fault) error {
	g.away = g.Master
	switch f.Kind {
	case FailoverByHand:
		return g.OrderFailover(ctx, 0)
	case KillMaster:
		g.away.Kill()
	case StopMaster:
		g.away.Stop()
	case LaggingReplica:
		g.inner[g.away.Known()].Set(silence)
	case IsolateMaster:
		g.inner[g.away.Known()].Set(silence)
		for known, p := range g.sides[0] {
			if known == g.away.Known() {
				p.Set(silence)
			}
		}
		for known, p := range g.sides[1] {
			if known != g.away.Known() {
				p.Set(silence)
			}
		}
	}
	return nil
}

func (g *group) undo(ctx context.Context, f *Fault) error {
	switch f.Kind {
	case KillMaster:
		if err := g.away.Restart(ctx, false); err != nil {
			return err
		}
	case StopMaster:
		g.away.Cont()
	case LaggingReplica, IsolateMaster:
		for _, side := range append(g.sides[:], g.inner) {
			for _, p := range side {
				p.Heal()
			}
		}
	}
	return g.Settled(ctx)
}

func (g *group) master(context.Context) (string, error) { return g.Master.Addr(), nil }

func (g *group) close() error {
	closeAll(g.inner)
	for _, side := range g.sides {
		closeAll(side)
	}
	return g.Close()
}
