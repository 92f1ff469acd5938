package redisproc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// StartSpares starts a master and a replica for [Cluster.Grow]. They are no part of the Cluster yet, but their
// addresses are known from now on.
func (c *Cluster) StartSpares(ctx context.Context) ([]*Server, error) {
	for range 2 {
		s, err := startMember(ctx, c.args)
		if err != nil {
			return nil, err
		}
		c.spares = append(c.spares, s)
	}
	return slices.Clone(c.spares), nil
}

// Grow adds the spares as one more shard, and rebalances as redis-cli does: the new master gets the lowest slots
// of each other one. Nothing else may use the Cluster meanwhile, since Masters and Replicas grow.
func (c *Cluster) Grow(ctx context.Context) error {
	if len(c.spares) == 0 {
		return errors.New("the Cluster has no spare servers")
	}

	n := len(c.Masters)
	master := c.spares[0]
	replicas := c.spares[1:]
	for _, s := range c.spares {
		// The spare restarts without its nodes.conf to get a new node id, since the others ban a forgotten id for a
		// minute. It takes their binary, which an upgrade may have changed.
		s.Kill()
		s.path = c.Masters[0].path
		if err := errors.Join(os.Remove(filepath.Join(s.dir, "nodes.conf")), s.Restart(ctx, true)); err != nil {
			return err
		}
		if err := c.meet(ctx, s); err != nil {
			return err
		}
	}

	c.Masters = append(c.Masters, master)
	c.Replicas = append(c.Replicas, replicas)
	c.spares = nil
	if err := errors.Join(c.replicate(ctx, n), c.Settled(ctx)); err != nil {
		return err
	}

	for i := range n {
		if err := c.rebalance(ctx, i, i, n); err != nil {
			return err
		}
	}
	return nil
}

// Shrink undoes [Cluster.Grow]: the slots go back to where they came from, and the shard is removed as by
// redis-cli --cluster del-node. Its servers are spares again.
func (c *Cluster) Shrink(ctx context.Context) error {
	n := len(c.Masters) - 1
	for i := range n {
		if err := c.rebalance(ctx, i, n, i); err != nil {
			return err
		}
	}

	// The shard leaves the lists first, so that Servers returns only those that must forget it.
	c.spares = c.shard(n)
	c.Masters = c.Masters[:n]
	c.Replicas = c.Replicas[:n]
	for _, gone := range c.spares {
		id, err := query(ctx, gone, "cluster", "myid")
		if err != nil {
			return err
		}

		for _, s := range c.Servers() {
			if err := send(ctx, s, "cluster", "forget", id); err != nil {
				return err
			}
		}
		if err := send(ctx, gone, "cluster", "reset", "soft"); err != nil {
			return err
		}
	}
	return c.Settled(ctx)
}

// slotsAtOnce is how many slots are on the move together. One by one, a rebalance would take minutes.
const slotsAtOnce = 32

// rebalance moves the slots that shard i gives to the last shard, from one of the two to the other.
func (c *Cluster) rebalance(ctx context.Context, i, from, to int) error {
	// Each of the n original shards gives the lowest 1/(n+1) of its slots, so that all n+1 have equal shares.
	n := len(c.Masters) - 1
	first := i * clusterSlots / n
	end := first + clusterSlots/n/(n+1)

	source, _, err := c.roles(ctx, from)
	if err != nil {
		return err
	}
	target, _, err := c.roles(ctx, to)
	if err != nil {
		return err
	}

	if err := c.moveRange(ctx, first, end, source, target); err != nil {
		return err
	}
	return c.Settled(ctx) // the next target has to know this one's epoch
}

// moveRange moves the slots from first to below end: by Valkey's CLUSTER MIGRATESLOTS if the server has that, and
// otherwise key by key.
func (c *Cluster) moveRange(ctx context.Context, first, end int, from, to *Server) error {
	id, err := query(ctx, to, "cluster", "myid")
	if err != nil {
		return err
	}
	order := func() error {
		return send(ctx, from, "cluster", "migrateslots", "slotsrange", first, end-1, "node", id)
	}

	if err := order(); err == nil || !strings.Contains(err.Error(), "nknown subcommand") {
		return retry(ctx, func() error {
			if c.Owner(ctx, first) == to {
				return nil
			}

			// Repeating the order is harmless: it is refused while a migration runs, and restarts one that has failed.
			return errors.Join(fmt.Errorf("%s does not have slot %d yet", to.Addr(), first), order())
		})
	}

	for ; first < end; first += slotsAtOnce {
		if err := c.migrate(ctx, first, min(first+slotsAtOnce, end), from, to, func(string) {}); err != nil {
			return err
		}
	}
	return nil
}

// shard is Masters[i] and its replicas.
func (c *Cluster) shard(i int) []*Server { return append([]*Server{c.Masters[i]}, c.Replicas[i]...) }

// roles waits until a shard has one master, and returns it and the others.
func (c *Cluster) roles(ctx context.Context, i int) (master *Server, replicas []*Server, err error) {
	err = retry(ctx, func() error {
		master = nil
		replicas = nil
		for _, s := range c.shard(i) {
			if s.shows(ctx, "role:master") == nil {
				master = s
			} else {
				replicas = append(replicas, s)
			}
		}

		if len(replicas) != len(c.Replicas[i]) {
			return fmt.Errorf("the shard of %s has not exactly one master", c.Masters[i].Addr())
		}
		return nil
	})
	return master, replicas, err
}
