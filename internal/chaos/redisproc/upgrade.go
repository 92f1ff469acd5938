package redisproc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// upgrade shuts a replica down with a snapshot, starts it from another binary, or from its own if that is "",
// and waits until it is in sync. The arguments are for this start only.
func (s *Server) upgrade(ctx context.Context, binary string, args ...string) error {
	s.restartMu.Lock()
	defer s.restartMu.Unlock()

	// A successful SHUTDOWN has no reply and looks like an error, so the error counts only if the process stays. It is repeated,
	// since a sentinel that reconfigures a server kills its connections, which looks the same.
	if err := retry(ctx, func() error {
		if s.PID() == 0 {
			return nil
		}
		return errors.Join(fmt.Errorf("%s does not shut down", s.Addr()), send(ctx, s, "shutdown", "save"))
	}); err != nil {
		return err
	}

	s.path = cmp.Or(binary, s.path)
	if err := s.start(ctx, args...); err != nil {
		return fmt.Errorf("%s: %w", s.path, err)
	}
	return s.await(ctx, linkUp)
}

// Upgrade is a rolling upgrade: the replicas restart one by one, one of them takes over by a
// [Group.PlannedFailover], and the old master restarts. They start from the binary, or from their own if that
// is "". The sentinels run on.
func (g *Group) Upgrade(ctx context.Context, binary string) error {
	return g.UpgradeBy(ctx, binary, g.PlannedFailover)
}

// UpgradeBy is [Group.Upgrade] with another failover, which has to wait until the group has settled.
func (g *Group) UpgradeBy(ctx context.Context, binary string, failOver func(context.Context) error) error {
	if err := g.Settled(ctx); err != nil {
		return err
	}

	old := g.Master
	for _, s := range append(slices.Clone(g.Replicas), old) {
		if s == g.Master {
			if err := failOver(ctx); err != nil {
				return err
			}
		}

		host, port, err := net.SplitHostPort(g.Master.Known())
		if err != nil {
			return err
		}
		if err := s.upgrade(ctx, binary, "--replicaof", host, port); err != nil {
			return err
		}
		if err := g.Settled(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Upgrade is a rolling upgrade of one shard after the other, each as by [Group.Upgrade].
func (c *Cluster) Upgrade(ctx context.Context, binary string) error {
	for i := range c.Masters {
		old, replicas, err := c.roles(ctx, i)
		if err != nil {
			return err
		}

		for _, s := range append(replicas, old) {
			if s == old {
				if err := c.Failover(ctx, replicas[0]); err != nil {
					return err
				}
			}

			if err := s.upgrade(ctx, binary); err != nil {
				return err
			}
			if err := c.Settled(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// PlannedFailover has a replica take over that has all the master's writes, and waits until the group has
// settled on it. Sentinels that have SENTINEL FAILOVER … COORDINATED do it. Otherwise the master hands over by
// FAILOVER, and the sentinels are told afterwards.
func (g *Group) PlannedFailover(ctx context.Context) (err error) {
	cl := g.Sentinels[0].newClient()
	defer cl.Close()
	help, err := cl.Do(ctx, "sentinel", "help").StringSlice()
	if err != nil {
		return err
	}

	if err := g.Settled(ctx); err != nil {
		return err
	}

	// A coordinated failover closes the sentinels' connections, and they take a second to reconnect. With the short
	// downAfter they would have replaced the new master by then.
	defer func() { err = errors.Join(err, g.setDownAfter(ctx, downAfter)) }()
	if err := g.setDownAfter(ctx, 2*failoverTimeout); err != nil {
		return err
	}

	if strings.Contains(strings.Join(help, "\n"), "COORDINATED") {
		return g.failover(ctx, func() error { return g.order(ctx, g.Sentinels[0], nil, "coordinated") })
	}
	return g.failover(ctx, func() error { return g.handOver(ctx, g.Replicas[0]) })
}

// setDownAfter tells the sentinels how long a server may be silent.
func (g *Group) setDownAfter(ctx context.Context, d time.Duration) (err error) {
	for _, s := range g.Sentinels {
		err = errors.Join(err, send(ctx, s, "sentinel", "set", g.Name, "down-after-milliseconds", d.Milliseconds()))
	}
	return err
}

// handOver sends FAILOVER to the master, and has the sentinels "promote" the successor, which is the master by then.
// They choose it for the priority that they saw while it was a replica.
func (g *Group) handOver(ctx context.Context, successor *Server) (err error) {
	host, port, err := net.SplitHostPort(successor.Known())
	if err != nil {
		return err
	}

	if err := successor.set(ctx, "replica-priority", 1); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, successor.set(ctx, "replica-priority", 100)) }()
	if err := retry(ctx, func() error { return g.prefers(ctx, successor) }); err != nil {
		return err
	}

	return g.order(ctx, g.Sentinels[0], func() error {
		if err := send(ctx, g.Master, "failover", "to", host, port, "timeout", failoverTimeout.Milliseconds()); err != nil {
			return err
		}
		if err := g.Master.await(ctx, "master_failover_state:no-failover"); err != nil {
			return err
		}
		return successor.shows(ctx, "role:master")
	})
}

// prefers returns an error unless every sentinel would choose the successor, and no other replica.
func (g *Group) prefers(ctx context.Context, successor *Server) error {
	for _, s := range g.Sentinels {
		cl := s.newClient()
		replicas, err := cl.Do(ctx, "sentinel", "replicas", g.Name).Slice()
		_ = cl.Close()
		if err != nil {
			return err
		}

		var first []string
		for _, r := range replicas {
			list, _ := r.([]any)
			f := make(map[any]any)
			for i := 0; i+1 < len(list); i += 2 {
				f[list[i]] = list[i+1]
			}
			if f["slave-priority"] == "1" && f["flags"] == "slave" {
				first = append(first, fmt.Sprint(f["name"]))
			}
		}

		if !slices.Equal(first, []string{successor.Known()}) {
			return fmt.Errorf("%s prefers %v to %s", s.Addr(), first, successor.Known())
		}
	}
	return nil
}
