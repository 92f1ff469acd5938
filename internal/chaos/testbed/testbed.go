package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file sets up the servers of a run and takes them down.

// Minority is how many of n nodes a quorum can do without.
func Minority(n int) int { return (n - 1) / 2 }

// Member is a node, or a shard of a user's Cluster, and how to break it.
type Member struct {
	Name    string   // without secrets
	Proxies ProxySet // between the clients and its servers

	votes     int    // how many votes of one lock it has at most
	tag       string // the pattern of the hash tag before its keys on a Cluster; else ""
	failsOver bool

	// Its master is that of replicaSet, or the one that find returns, or else the server at opt.
	replicaSet replicaSet                                    // of a self-hosted node with replicas
	find       func(context.Context) (*redis.Options, error) // of a user's Sentinel group or shard
	opt        *redis.Options                                // with find: the server that was harmed last

	server *redisproc.Server // of a self-hosted master
	clock  *redisproc.Clock  // of server; nil where clocks cannot be set
	ahead  time.Duration     // by how much the clock was put forward for good
}

// Master returns the options for the server that is the member's master now.
func (m *Member) Master(ctx context.Context) (*redis.Options, error) {
	switch {
	case m.replicaSet != nil:
		addr, err := m.replicaSet.master(ctx)
		return &redis.Options{Addr: addr}, err
	case m.find != nil:
		return m.find(ctx)
	}
	return m.opt, nil
}

// IsShard reports whether the member is a shard of a Cluster.
func (m *Member) IsShard() bool { return m.tag != "" }

// withMaster lends a connection to the member's master.
func (m *Member) withMaster(ctx context.Context, use func(*redis.Client) error) error {
	opt, err := m.Master(ctx)
	if err != nil {
		return err
	}
	return withClient(opt, use)
}

// Testbed is the nodes of one run, with their proxies.
type Testbed struct {
	Members      []*Member      // in the order of the node list
	Votes        int            // how many votes a lock has
	Prefix       string         // the key prefix for which the nodes are sealed
	Kind         string         // what the nodes are, in words
	HasUserNodes bool           // the nodes are a user's
	Routes       [sides][]Route // the addresses of all nodes, for the clients of each side
	Secrets      wire.Passwords // the passwords in those addresses
	NoClocks     error          // why the servers' clocks cannot be set, or nil

	spec    Spec
	urls    []string           // the addresses of all nodes, without proxies
	cluster *redisproc.Cluster // if the votes lie on a self-hosted one
	locker  *redlock.Locker    // directly to the nodes; for Check
	readers readers
	dir     string // the folder for the files of the servers' clocks

	isPrepared bool            // the nodes are sealed
	seals      map[string]bool // the keys of self-hosted servers before the first client
	changes    []string        // the count of writes on each self-hosted master by then
	unhealthy  []string        // the nodes in which Check found a problem before the first client

	mu       sync.Mutex
	eviction eviction // of servers that are caches; written under mu until its fault has ended
}

// aclRule lets a user of the servers use the keys of any run.
const aclRule = "~*chaos-*"

// New starts the servers or connects to the user's, and seals the nodes.
func New(ctx context.Context, spec Spec) (_ *Testbed, err error) {
	tb := &Testbed{spec: spec, Prefix: "chaos-" + uuid.NewString()[:8] + ":", HasUserNodes: spec.Nodes == 0}
	if spec.KeepsPrefix {
		tb.Prefix = spec.Settings.Prefix
	}
	defer func() {
		if err != nil {
			tb.Close()
		}
	}()

	switch {
	case tb.HasUserNodes:
		tb.Kind = "nodes of yours"
		err = tb.connect(ctx, spec.URLs)
	case spec.Deployment == Sentinel:
		tb.Kind = "Sentinel groups"
		err = tb.startGroups(ctx)
	case spec.Deployment == Endpoint:
		tb.Kind = "managed primaries"
		err = tb.startGroups(ctx)
	case spec.Deployment == Cluster:
		tb.Kind = "votes on a Cluster"
		err = tb.startCluster(ctx)
	default:
		tb.Kind = "redis-servers"
		err = tb.start(ctx)
	}
	if err == nil && spec.IsCache {
		err = tb.makeCaches(ctx)
	}
	if err != nil {
		return nil, err
	}

	nodes, err := redlock.ParseNodes(tb.urls...)
	if err != nil {
		return nil, err
	}
	tb.Votes = len(nodes)
	if spec.NodeCommand != "" {
		if err := tb.checkMinority(); err != nil {
			return nil, err
		}
	}

	if err := tb.seal(ctx, nodes); err != nil {
		if strings.Contains(err.Error(), diag.RightsAdvice) {
			return nil, fmt.Errorf("%w; chaos has a random prefix, so also run: ACL SETUSER NAME %s", err, aclRule)
		}
		return nil, err
	}
	tb.isPrepared = true
	return tb, tb.noteInitialState(ctx)
}

// seal lets the nodes vote at once, and sets tb.locker. They need no quarantine, since nobody can have held a lock there:
// the servers are the run's own, or the prefix is random.
func (tb *Testbed) seal(ctx context.Context, nodes []redlock.Node) (err error) {
	sealed := tb.spec.Settings
	sealed.Prefix = tb.Prefix
	opts := sealed.Options()
	tb.locker, err = redlock.New(nodes, opts...)
	if err != nil {
		return err
	}

	// Sealing is not under test, and a Cluster has many seals, so it gets a Locker with a long timeout.
	patient, err := redlock.New(nodes, append(opts, redlock.WithNodeTimeout(5*time.Second))...)
	if err != nil {
		return err
	}
	return errors.Join(patient.InitForce(ctx), patient.Close())
}

// noteInitialState notes how the nodes are before the first client, as far as faults need that.
func (tb *Testbed) noteInitialState(ctx context.Context) error {
	if tb.spec.NodeCommand != "" {
		for _, report := range tb.locker.Check(ctx) {
			if !report.OK {
				tb.unhealthy = append(tb.unhealthy, report.Node)
			}
		}
	}
	if tb.HasUserNodes {
		return nil
	}

	// DeleteKeys spares the keys that exist now, and IsUsed compares the number of writes.
	tb.seals = make(map[string]bool)
	tb.changes = tb.countChanges(ctx)
	for _, m := range tb.Members {
		if err := m.withMaster(ctx, func(c *redis.Client) error {
			keys, err := Scan(ctx, c, "*")
			for _, key := range keys {
				tb.seals[key] = true
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// countChanges returns how many writes each master has had, in any database.
func (tb *Testbed) countChanges(ctx context.Context) []string {
	counts := make([]string, len(tb.Members))
	tb.EachMember(func(i int, m *Member) {
		_ = m.withMaster(ctx, func(c *redis.Client) error {
			counts[i] = c.InfoMap(ctx, "persistence").Item("Persistence", "rdb_changes_since_last_save")
			return nil
		})
	})
	return counts
}

// EachMember calls do for all members at once.
func (tb *Testbed) EachMember(do func(int, *Member)) {
	var doing sync.WaitGroup
	for i, m := range tb.Members {
		doing.Go(func() { do(i, m) })
	}
	doing.Wait()
}

// IsUsed reports whether the clients lock on these nodes. If they lock elsewhere, no fault of the nodes tests them.
func (tb *Testbed) IsUsed(ctx context.Context) bool {
	if tb.HasUserNodes {
		// Others write to a user's nodes too, so a connection through a proxy has to do as evidence.
		return slices.ContainsFunc(tb.Members, func(m *Member) bool { return m.Proxies.isUsed() })
	}
	return !slices.Equal(tb.changes, tb.countChanges(ctx))
}

// start starts plain servers. Their clocks can be set if the run may need that, and the machine allows it.
func (tb *Testbed) start(ctx context.Context) (err error) {
	var clocks *redisproc.Clocks
	if tb.spec.SetsClocks {
		tb.dir, err = os.MkdirTemp("", "redlock-clocks-")
		if err != nil {
			return err
		}
		clocks, tb.NoClocks = redisproc.NewClocks(ctx, tb.dir)
	}

	for i := range tb.spec.Nodes {
		m := &Member{votes: 1}
		o := serverOptions(tb.spec.AOF(i))
		if clocks != nil {
			m.clock, err = clocks.New()
			if err != nil {
				return err
			}
			o.Clock = m.clock
		}

		m.server, err = redisproc.Start(ctx, o)
		if err != nil {
			return err
		}
		m.Name = m.server.Addr()
		m.opt = &redis.Options{Addr: m.server.Addr()}
		if err := tb.addServer(m.server.Addr(), m); err != nil {
			return err
		}
	}
	return nil
}

// serverOptions returns the options of a plain server. It sends its data to a new replica at once, not after 5 s.
func serverOptions(p AOFMode) redisproc.Options {
	o := redisproc.Options{AppendOnly: p != AOFOff, Args: []string{"--repl-diskless-sync-delay", "0"}}
	if p == AOFEverySec {
		o.Args = append(o.Args, "--appendfsync", "everysec")
	}
	return o
}

// Close takes everything down, and removes the run's keys from a user's nodes.
func (tb *Testbed) Close() {
	tb.readers.close()
	if tb.locker != nil {
		_ = tb.locker.Close()
	}
	if tb.dir != "" {
		defer os.RemoveAll(tb.dir) // only after the servers, which read their clocks from there
	}

	for _, m := range tb.Members {
		m.Proxies.Each((*faultproxy.Proxy).Close)
		switch {
		case m.replicaSet != nil:
			_ = m.replicaSet.close()
		case m.server != nil:
			_ = m.server.Close()
		case tb.locker != nil: // a user's node; without a Locker, nothing was written to it
			ctx, cancel := context.WithTimeout(context.Background(), UndoTimeout)
			tb.removeKeys(ctx, m)
			cancel()
		}
	}
}

// removeKeys deletes the keys with the run's random prefix from a user's node, and gives notice if some may be left.
func (tb *Testbed) removeKeys(ctx context.Context, m *Member) {
	err := m.withMaster(ctx, func(c *redis.Client) error {
		keys, err := Scan(ctx, c, "*"+tb.Prefix+"*")
		return errors.Join(err, deleteEach(ctx, c, keys))
	})
	if err == nil || tb.spec.Notice == nil {
		return
	}

	netErr, isOfNetwork := errtype.As[net.Error](err)
	if isLate := isOfNetwork && netErr.Timeout(); !tb.isPrepared && !isLate {
		return // a wrong address or password, which the run's own error explains
	}

	why, _, _ := strings.Cut(tb.Secrets.Hide(err.Error()), "\n")
	if ctx.Err() != nil {
		why = fmt.Sprintf("removing them took more than %v", UndoTimeout)
	}
	tb.spec.Notice(fmt.Sprintf("keys with the prefix %s may be left on %s (%s); delete those that match '*%s*'", tb.Prefix, m.Name, why, tb.Prefix))
}
