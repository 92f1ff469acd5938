package testbed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// This file starts a self-hosted Cluster, and makes the faults of its shards.

// clusterSlots is how many slots a Cluster has.
const clusterSlots = 16384

// shard is the part of a Cluster that one vote lies on: a master and its replica.
type shard struct {
	testbed *Testbed
	cluster *redisproc.Cluster
	i       int               // the index in cluster.Masters
	slot    int               // a slot that is never moved, so that its owner is the shard's master
	faulty  *redisproc.Server // the server that the last fault was applied to
	moved   []int             // slots that are with another master
}

// startCluster starts a Cluster whose masters have a replica each, and spares if it is to grow.
func (tb *Testbed) startCluster(ctx context.Context) error {
	n := tb.spec.Nodes

	// If the Cluster required full coverage, the failure of one shard would take all votes down.
	c, err := redisproc.StartCluster(ctx, n, 1, "--cluster-require-full-coverage", "no")
	if err != nil {
		return err
	}
	tb.cluster = c

	for i := range n {
		// A shard keeps its last slot: redlock stores no key there, and a rebalance takes the first ones.
		set := &shard{testbed: tb, cluster: c, i: i, slot: (i+1)*clusterSlots/n - 1}
		m := &Member{Name: fmt.Sprint("shard", i+1), replicaSet: set, votes: 1, tag: clusterTag}
		tb.Members = append(tb.Members, m)
		for _, s := range append([]*redisproc.Server{c.Masters[i]}, c.Replicas[i]...) {
			if err := m.Proxies.open(s.Addr(), s.Addr()); err != nil {
				return err
			}
		}
	}
	tb.addRoute(fmt.Sprintf("redis+cluster://%s?votes=%d", strings.Join(c.Addrs(), ","), n), nil, tb.Members...)

	switch {
	case tb.spec.IsCalm:
		err = errors.Join(c.Calm(ctx), c.Settled(ctx))
	case tb.spec.HasSpares:
		// The spares get no proxies and no faults, since some locks will have all their votes there.
		_, err = c.StartSpares(ctx)
	}
	return err
}

// roles returns the shard's current master and replica, which each failover swaps.
func (s *shard) roles(ctx context.Context) (master, replica *redisproc.Server, err error) {
	master, replica = s.cluster.Masters[s.i], s.cluster.Replicas[s.i][0]
	switch s.cluster.Owner(ctx, s.slot) {
	case master:
		return master, replica, nil
	case replica:
		return replica, master, nil
	}
	return nil, nil, fmt.Errorf("chaos: no master serves shard%d", s.i+1)
}

func (s *shard) apply(ctx context.Context, f *fault.Fault) error {
	master, replica, err := s.roles(ctx)
	if err != nil {
		return err
	}

	s.faulty = master
	switch f.Kind {
	case fault.FailoverByHand:
		return s.cluster.Failover(ctx, replica)
	case fault.KillMaster:
		master.Kill()
	case fault.StallReplicas:
		return replica.Stall(ctx)
	case fault.ReplaceMaster:
		return s.cluster.ReplaceMaster(ctx, master, replica)
	case fault.StopMaster:
		master.Stop()
	case fault.LaggingReplica:
		// The replica loses its link and cannot log in again. undo promotes it.
		s.faulty = replica
		return errors.Join(replica.Login(ctx, "nobody", "nothing"), master.DropReplicas(ctx))
	case fault.MoveSlots:
		return s.move(ctx, master, f.Peer)
	}
	return nil
}

// move gives the slots of the run's locks to another shard.
func (s *shard) move(ctx context.Context, master *redisproc.Server, peer int) error {
	to, _, err := s.testbed.Members[peer].replicaSet.servers(ctx)
	if err != nil {
		return err
	}

	return withClient(&redis.Options{Addr: master.Addr()}, func(c *redis.Client) error {
		keys, err := s.testbed.keys(ctx, c, clusterTag)
		if err != nil {
			return err
		}

		for _, k := range keys {
			slot, err := c.ClusterKeySlot(ctx, k).Result()
			if err != nil {
				return err
			}
			if slices.Contains(s.moved, int(slot)) {
				continue
			}

			// The slot is noted first, so that undo also looks at one whose migration has failed halfway.
			s.moved = append(s.moved, int(slot))
			if err := s.cluster.Migrate(ctx, int(slot), master, to, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *shard) undo(ctx context.Context, f *fault.Fault) error {
	switch f.Kind {
	case fault.ReplaceMaster:
		// The old master comes back, since go-redis looks for a new one only once a minute unless it is redirected.
		return s.faulty.Restart(ctx, false)
	case fault.KillMaster:
		if err := s.faulty.Restart(ctx, false); err != nil {
			return err
		}
	case fault.StopMaster:
		s.faulty.Cont()
	case fault.LaggingReplica:
		// TAKEOVER promotes the replica without letting it catch up.
		err := retry(ctx, func() error { return sendCommand(ctx, s.faulty.Addr(), "cluster", "failover", "takeover") })
		err = errors.Join(err, s.faulty.Login(ctx, "", ""))
		if err != nil {
			return err
		}
	case fault.MoveSlots:
		for _, slot := range s.moved {
			from := s.faulty
			if err := retry(ctx, func() error {
				from = s.cluster.Owner(ctx, slot)
				if from == nil {
					return fmt.Errorf("no master claims slot %d", slot) // for a moment, after a fault
				}
				return nil
			}); err != nil {
				return err
			}

			if from == s.faulty {
				continue
			}
			if err := s.cluster.Migrate(ctx, slot, from, s.faulty, nil); err != nil {
				return err
			}
		}
		s.moved = nil
	}

	return s.cluster.Settled(ctx)
}

func (s *shard) master(ctx context.Context) (string, error) {
	master, _, err := s.roles(ctx)
	if err != nil {
		return "", err
	}
	return master.Addr(), nil
}

// added is the shard that a Cluster has grown by, if it has. It is no vote, but has keys of all votes.
func (tb *Testbed) added() []*Member {
	n := len(tb.Members)
	if tb.cluster == nil || len(tb.cluster.Masters) == n {
		return nil
	}

	// The added shard has taken the lowest slots of the first one, so the owner of slot 1 is its master.
	return []*Member{{Name: fmt.Sprint("shard", n+1), tag: clusterTag, replicaSet: &shard{testbed: tb, cluster: tb.cluster, i: n, slot: 1}}}
}

// close ends the whole Cluster, which the first shard does for all.
func (s *shard) close() error {
	if s.i > 0 {
		return nil
	}
	return s.cluster.Close()
}
