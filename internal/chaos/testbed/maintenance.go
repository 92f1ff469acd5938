package testbed

import (
	"context"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// This file makes the random faults that are routine maintenance: backups, planned failovers, upgrades, and resizing a
// Cluster. They lose no data, and are not undone.

// maintainer is the maintenance that involves all servers of a replicaSet.
type maintainer interface {
	// servers returns the node's current master and its replicas.
	servers(ctx context.Context) (master *redisproc.Server, replicas []*redisproc.Server, err error)
	plannedFailover(ctx context.Context) error
	upgrade(ctx context.Context, binary string) error
}

// maintain does one kind of maintenance on a member, or on the whole Cluster.
func (tb *Testbed) maintain(ctx context.Context, kind fault.Kind, m *Member) error {
	switch kind {
	case fault.PlannedFailover:
		return m.replicaSet.plannedFailover(ctx)
	case fault.RollingUpgrade:
		return m.replicaSet.upgrade(ctx, tb.spec.UpgradeTo)
	case fault.AddMaster:
		return tb.cluster.Grow(ctx)
	case fault.RemoveMaster:
		return tb.cluster.Shrink(ctx)
	default:
		return m.backup(ctx, kind)
	}
}

// backup makes a Backup of the node's master, or has it free its backlog.
func (m *Member) backup(ctx context.Context, kind fault.Kind) (err error) {
	master := m.server
	var replicas []*redisproc.Server
	if m.replicaSet != nil {
		master, replicas, err = m.replicaSet.servers(ctx)
		if err != nil {
			return err
		}
	}

	if kind == fault.FreeBacklog {
		return master.FreeBacklog(ctx, replicas...)
	}
	return master.Backup(ctx)
}

func (g *group) servers(ctx context.Context) (*redisproc.Server, []*redisproc.Server, error) {
	err := g.Settled(ctx)
	return g.Master, g.Replicas, err
}

func (g *group) plannedFailover(ctx context.Context) error { return g.PlannedFailover(ctx) }

func (g *group) upgrade(ctx context.Context, binary string) error { return g.Upgrade(ctx, binary) }

func (s *shard) servers(ctx context.Context) (*redisproc.Server, []*redisproc.Server, error) {
	master, replica, err := s.roles(ctx)
	return master, []*redisproc.Server{replica}, err
}

func (s *shard) plannedFailover(ctx context.Context) error {
	_, replica, err := s.roles(ctx)
	if err != nil {
		return err
	}
	return s.cluster.Failover(ctx, replica)
}

// upgrade upgrades all shards, because keys cannot migrate from a newer server to an older one.
func (s *shard) upgrade(ctx context.Context, binary string) error {
	return s.cluster.Upgrade(ctx, binary)
}
