package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// MaxAddrs limits both the configured addresses and the discovered ones.
const MaxAddrs = 64

// Cluster is the configuration of a Redis Cluster. It is shared by all Lockers that use its Nodes; the run-time state
// is in each Locker's [Owners].
type Cluster struct {
	Addrs []string
	Votes int
	DB    int // that of its address; Wire selects it. It is 0 for go-redis options, whose functions may select another.
	Wire  clusterWire
}

// clusterWire connects to the members of a Cluster, through go-redis or a fake.
type clusterWire interface {
	// Dial connects to the member at addr.
	Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error)
	// Listen subscribes to a channel at the member at addr.
	Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error)
}

// Vote identifies one vote of a Cluster. It is the dialer that the vote's redlock.Node holds.
type Vote struct {
	Cluster *Cluster
	Index   int
}

// Node returns the Cluster's URL, in the form that ParseNodes accepts, followed by # and the vote's number.
func (v *Vote) Node() string { return v.nameIn(v.Cluster.DB) }

// Where identifies the vote in a list of nodes. It omits the database: two databases of a Cluster are not independent
// nodes, and a client whose options hide the database must agree with one whose address shows it.
func (v *Vote) Where() string { return v.nameIn(0) }

func (v *Vote) nameIn(db int) string {
	place := strings.Join(v.Cluster.Addrs, ",")
	if db != 0 {
		place += "/" + strconv.Itoa(db)
	}
	return fmt.Sprintf("redis+cluster://%s?votes=%d#%d", place, v.Cluster.Votes, v.Index+1)
}

// DB returns the database of the Cluster's address.
func (v *Vote) DB() int { return v.Cluster.DB }

// Lag returns how long a replaced master may continue to grant locks.
func (v *Vote) Lag() time.Duration { return trust.DeposedFor }

// Dial always fails. It only implements backend.Dialer; a Locker dials each bucket separately.
func (v *Vote) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, diag.Wrong("node "+v.Node(), "", "is many buckets, which are dialled one by one")
}

// BucketNames returns the names of the vote's buckets, in order. Package nodeset lists them in the node.Deployment in
// place of the vote, since each bucket has its own seal.
func (v *Vote) BucketNames() (names []string) {
	for k, to := bucketsOf(v.Index, v.Cluster.Votes); k < to; k++ {
		names = append(names, bucketName(v.Node(), k))
	}
	return names
}

// NeedsHostnames reports whether TLS certificates are verified against each member's own host name. Lookups then prefer
// the announced host names to IP addresses.
func (c *Cluster) NeedsHostnames() bool {
	w, ok := c.Wire.(*Redis)
	return ok && w.Options.TLSConfig != nil && w.Options.TLSConfig.ServerName == ""
}
