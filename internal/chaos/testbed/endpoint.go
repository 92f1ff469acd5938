package testbed

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file makes a managed primary of a group. Clients get one address, and its sentinels act as the service's
// control plane, which moves that address after a failover.

// openEndpoint gives the group an address that follows its master, and returns it. The proxies of the clients lead to
// that address.
func (g *group) openEndpoint() (string, error) {
	address, err := faultproxy.New(g.Master.Addr())
	if err != nil {
		return "", err
	}

	// The sentinels know each server by its proxy inside the group. The endpoint leads to the server itself, so that
	// clients still reach a master that is cut off from its group.
	servers := make(map[string]string)
	for _, s := range g.Servers() {
		servers[s.Known()] = s.Addr()
	}

	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		for runclock.Sleep(ctx, 100*time.Millisecond) == nil {
			if named, err := g.Named(ctx, 0); err == nil && servers[named] != "" {
				address.MoveTo(servers[named])
			}
		}
	})
	g.closeEndpoint = func() {
		cancel()
		following.Wait()
		address.Close()
	}

	return address.Addr(), g.proxies.open(address.Addr(), address.Addr())
}
