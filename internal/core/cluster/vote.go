package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// MaxAddrs bounds the addresses that are given, and those that are asked.
const MaxAddrs = 64

// Cluster says how a Cluster is reached. It is shared by all Lockers over its
// Nodes; what is at work is the Owners of each Locker.
type Cluster struct {
	Addrs []string
	Votes int
	Wire  clusterWire
}

// clusterWire is how the nodes of a Cluster are reached: go-redis, or a test's.
type clusterWire interface {
	// Dial connects to the node at addr.
	Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error)
	// Listen subscribes to a channel at the node at addr.
	Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error)
}

// Vote is one vote of a Cluster, as a Node carries it.
type Vote struct {
	Cluster *Cluster
	Index   int
}

// Node is the Cluster's address, as ParseNodes reads it, and which of its votes.
func (v *Vote) Node() string {
	return fmt.Sprintf("redis+cluster://%s?votes=%d#%d", strings.Join(v.Cluster.Addrs, ","), v.Cluster.Votes, v.Index+1)
}

// DB is 0: a Cluster has no other database.
func (v *Vote) DB() int { return 0 }

// Lag is how long a master that was replaced may go on granting.
func (v *Vote) Lag() time.Duration { return node.DeposedFor }

// Dial is for backend.Dialer; a Locker dials bucket by bucket.
func (v *Vote) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, diag.Wrong("node "+v.Node(), "", "is many buckets, which are dialled one by one")
}

// Redis reaches a real Cluster.
type Redis struct{ Options redis.Options }

// Dial connects to a member of the Cluster.
func (w *Redis) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	opt := w.Options
	opt.Addr = addr
	return redisconn.New(&opt).Dial(ctx, timeout)
}

// Listen subscribes to a channel there.
func (w *Redis) Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	opt := w.Options
	opt.Addr = addr
	return redisconn.New(&opt).Listen(ctx, channel, timeout)
}

// BucketNames name the buckets of the vote, in their order.
func (v *Vote) BucketNames() (names []string) {
	for k, to := bucketsOf(v.Index, v.Cluster.Votes); k < to; k++ {
		names = append(names, bucketName(v.Node(), k))
	}
	return names
}
