package redisproc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file replaces a master by a replica that lacks its latest writes, as fast as the servers allow.

// Stall keeps a replica from applying its master's writes, while it goes on answering and acknowledging.
func (s *Server) Stall(ctx context.Context) error {
	return send(ctx, s, "client", "pause", (24 * time.Hour).Milliseconds(), "write")
}

// dropUnapplied ends a Stall. What the replica has not applied is lost with the link to its master.
func (s *Server) dropUnapplied(ctx context.Context) error {
	cl := s.newClient()
	defer cl.Close()
	return errors.Join(cl.Do(ctx, "client", "kill", "type", "master").Err(), cl.Do(ctx, "client", "unpause").Err())
}

// ReplaceMaster kills the master, and has a replica promoted without waiting for the sentinels to notice. It
// returns once all sentinels name the new master and another replica follows it. Master is the new one then.
func (g *Group) ReplaceMaster(ctx context.Context) error {
	old := g.Master
	old.Kill()
	for _, r := range g.Replicas {
		if err := r.dropUnapplied(ctx); err != nil {
			return err
		}
	}

	// The sentinel sees the promotion in the replica's INFO, which it asks for too rarely after Calm.
	if err := send(ctx, g.Sentinels[0], "sentinel", "debug", "info-period", 200); err != nil {
		return err
	}
	if err := g.OrderFailover(ctx, 0); err != nil {
		return err
	}

	var successor *Server
	err := retry(ctx, func() error {
		for i := range g.Sentinels {
			named, err := g.Named(ctx, i)
			if err != nil {
				return err
			}
			successor = g.at(named)
			if successor == old {
				return fmt.Errorf("sentinel %d still names the master that was killed", i)
			}
		}

		// Under min-replicas-to-write, the new master accepts no write until a replica follows it.
		return successor.shows(ctx, "connected_slaves:1")
	})
	if err == nil {
		g.Replicas[slices.Index(g.Replicas, successor)] = old
		g.Master = successor
	}
	return err
}

// ReplaceMaster kills a master, and promotes its replica without waiting for the Cluster to notice. It returns
// once all masters name the replica as the owner of its slots.
func (c *Cluster) ReplaceMaster(ctx context.Context, master, replica *Server) error {
	master.Kill()
	if err := replica.dropUnapplied(ctx); err != nil {
		return err
	}

	// FORCE asks a majority of the masters, as an automatic failover does. With fewer than three masters no majority is
	// left, so TAKEOVER is needed. That is safe, since the old master is dead.
	how := "force"
	if len(c.Masters) < 3 {
		how = "takeover"
	}

	var ordered time.Time
	return retry(ctx, func() error {
		err := replica.shows(ctx, "role:master")
		if err != nil && time.Since(ordered) > failoverTimeout { // Redis has given up any earlier order by now
			ordered = time.Now()
			return errors.Join(err, send(ctx, replica, "cluster", "failover", how))
		}
		if err != nil {
			return err
		}

		return c.hasDropped(ctx, master)
	})
}

// hasDropped returns an error while a server that runs still lists gone as the owner of a slot.
func (c *Cluster) hasDropped(ctx context.Context, gone *Server) error {
	for _, s := range c.Servers() {
		if s.PID() == 0 {
			continue
		}

		owners, err := s.owners(ctx)
		if err != nil {
			return err
		}
		if strings.Contains(owners, " "+gone.Addr()+"\n") {
			return fmt.Errorf("%s still names the master that was killed", s.Addr())
		}
	}
	return nil
}

// Calm gives the sentinels long timeouts, so that a busy machine causes no failover that nobody ordered.
func (g *Group) Calm(ctx context.Context) (err error) {
	for _, s := range g.Sentinels {
		err = errors.Join(err, send(ctx, s, "sentinel", "set", g.Name, "down-after-milliseconds", 30_000, "failover-timeout", 30_000),
			send(ctx, s, "sentinel", "debug", "info-period", 1000))
	}
	return err
}

// Calm does the same for a Cluster, with the longest cluster-node-timeout that the manual allows.
func (c *Cluster) Calm(ctx context.Context) (err error) {
	for _, s := range c.Servers() {
		err = errors.Join(err, send(ctx, s, "config", "set", "cluster-node-timeout", 10_000))
	}
	return err
}
