package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file sets up the servers of a run and takes them down. It also has the connections by which the test itself
// reaches them, without a proxy.

// aofMode says whether a self-hosted server has an append-only file, and how often that is synced.
type aofMode int

const (
	aofOff aofMode = iota
	aofEverySec
	aofAlways
)

// persistence returns the mode of node i under random faults. A third of the servers has each.
func persistence(i int) aofMode { return aofMode(i % 3) }

// member is a node, or a shard of a user's Cluster, and how to break it.
type member struct {
	name      string   // without secrets
	proxies   proxySet // between the clients and its servers
	votes     int      // how many votes of one lock it has at most
	tag       string   // the pattern of the hash tag before its keys on a Cluster; else ""
	failsOver bool

	// Its master is that of replicaSet, or the one that find returns, or else the server at opt.
	replicaSet replicaSet                                    // of a self-hosted node with replicas
	find       func(context.Context) (*redis.Options, error) // of a user's Sentinel group or shard
	opt        *redis.Options                                // with find: the server that was harmed last

	server *redisproc.Server // of a self-hosted master
	clock  *redisproc.Clock  // of server; nil where clocks cannot be set
	ahead  time.Duration     // by how much the clock was put forward for good
}

// master returns the options for the server that is the member's master now.
func (m *member) master(ctx context.Context) (*redis.Options, error) {
	switch {
	case m.replicaSet != nil:
		addr, err := m.replicaSet.master(ctx)
		return &redis.Options{Addr: addr}, err
	case m.find != nil:
		return m.find(ctx)
	}
	return m.opt, nil
}

// withMaster lends a connection to the member's master.
func (m *member) withMaster(ctx context.Context, use func(*redis.Client) error) error {
	opt, err := m.master(ctx)
	if err != nil {
		return err
	}
	return withClient(opt, use)
}

// testbed is the nodes of one run, with their proxies.
type testbed struct {
	members      []*member
	votes        int
	prefix       string
	kind         string
	hasUserNodes bool               // the nodes are a user's
	cluster      *redisproc.Cluster // if the votes lie on a self-hosted one
	locker       *redlock.Locker    // directly to the nodes; for Check
	readers      readers

	urls      []string        // the addresses of all nodes, without proxies
	routes    [sides][]route  // the same, for the clients
	secrets   Secrets         // the passwords in urls
	seals     map[string]bool // the keys of self-hosted servers before the first client
	changes   []string        // the count of writes on each self-hosted master by then
	unhealthy []string        // the nodes in which Check found a problem before the first client

	notice     func(string) // Config.Notice
	isPrepared bool         // the nodes are sealed

	dir      string // the folder for the files of the servers' clocks
	noClocks error  // why those clocks cannot be set, or nil
}

func quietLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// aclRule lets a user of the servers use the keys of any run.
const aclRule = "~*chaos-*"

// newTestbed starts the servers or connects to the user's, and seals the nodes.
func newTestbed(ctx context.Context, c Config) (_ *testbed, err error) {
	f := &testbed{prefix: "chaos-" + uuid.NewString()[:8] + ":", hasUserNodes: !c.isSelfHosted(), notice: c.Notice}
	if c.isSelfHosted() && c.Program != nil {
		// A program might ignore REDLOCK_PREFIX, so the nodes are sealed for the prefix that the user has given.
		f.prefix = c.Prefix
	}
	defer func() {
		if err != nil {
			f.close()
		}
	}()

	switch {
	case !c.isSelfHosted():
		f.kind = "nodes of yours"
		err = f.connect(ctx, c.URLs)
	case c.Deployment == Sentinel:
		f.kind = "Sentinel groups"
		err = f.startGroups(ctx, c)
	case c.Deployment == Endpoint:
		f.kind = "managed primaries"
		err = f.startGroups(ctx, c)
	case c.Deployment == Cluster:
		f.kind = "votes on a Cluster"
		err = f.startCluster(ctx, c)
	default:
		f.kind = "redis-servers"
		err = f.start(ctx, c)
	}
	if err == nil && c.scenario != nil && c.scenario.evicts {
		err = f.makeCaches(ctx)
	}
	if err != nil {
		return nil, err
	}

	nodes, err := redlock.ParseNodes(f.urls...)
	if err != nil {
		return nil, err
	}
	f.votes = len(nodes)
	if c.NodeCommand != "" {
		if err := f.checkMinority(); err != nil {
			return nil, err
		}
	}

	if err := f.seal(ctx, c, nodes); err != nil {
		if strings.Contains(err.Error(), diag.RightsAdvice) {
			return nil, fmt.Errorf("%w; chaos has a random prefix, so also run: ACL SETUSER NAME %s", err, aclRule)
		}
		return nil, err
	}
	f.isPrepared = true
	return f, f.noteInitialState(ctx, c)
}

// seal prepares the nodes as redlock init does, and sets f.locker.
func (f *testbed) seal(ctx context.Context, c Config, nodes []redlock.Node) (err error) {
	opts := c.settings(f.prefix).options()
	f.locker, err = redlock.New(nodes, opts...)
	if err != nil {
		return err
	}

	// Sealing is not under test, and a Cluster has many seals, so it gets a Locker with a long timeout.
	patient, err := redlock.New(nodes, append(opts, redlock.WithNodeTimeout(5*time.Second))...)
	if err != nil {
		return err
	}
	return errors.Join(patient.Init(ctx), patient.Close())
}

// noteInitialState notes how the nodes are before the first client, as far as faults need that.
func (f *testbed) noteInitialState(ctx context.Context, c Config) error {
	if c.NodeCommand != "" {
		for _, report := range f.locker.Check(ctx) {
			if !report.OK {
				f.unhealthy = append(f.unhealthy, report.Node)
			}
		}
	}
	if f.hasUserNodes {
		return nil
	}

	// DeleteKeys spares the keys that exist now, and isUsed compares the number of writes.
	f.seals = make(map[string]bool)
	f.changes = f.countChanges(ctx)
	for _, m := range f.members {
		if err := m.withMaster(ctx, func(c *redis.Client) error {
			keys, err := scan(ctx, c, "*")
			for _, key := range keys {
				f.seals[key] = true
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// countChanges returns how many writes each master has had, in any database.
func (f *testbed) countChanges(ctx context.Context) []string {
	counts := make([]string, len(f.members))
	f.eachMember(func(i int, m *member) {
		_ = m.withMaster(ctx, func(c *redis.Client) error {
			counts[i] = c.InfoMap(ctx, "persistence").Item("Persistence", "rdb_changes_since_last_save")
			return nil
		})
	})
	return counts
}

// eachMember calls do for all members at once.
func (f *testbed) eachMember(do func(int, *member)) {
	var doing sync.WaitGroup
	for i, m := range f.members {
		doing.Go(func() { do(i, m) })
	}
	doing.Wait()
}

// isUsed reports whether the clients lock on these nodes. If they lock elsewhere, no fault of the nodes tests them.
func (f *testbed) isUsed(ctx context.Context) bool {
	if f.hasUserNodes {
		// Others write to a user's nodes too, so a connection through a proxy has to do as evidence.
		return slices.ContainsFunc(f.members, func(m *member) bool { return m.proxies.isUsed() })
	}
	return !slices.Equal(f.changes, f.countChanges(ctx))
}

// start starts plain servers. Their clocks can be set if the run may need that, and the machine allows it.
func (f *testbed) start(ctx context.Context, c Config) (err error) {
	var clocks *redisproc.Clocks
	if c.scenario == nil || c.scenario.setsClocks {
		f.dir, err = os.MkdirTemp("", "redlock-clocks-")
		if err != nil {
			return err
		}
		clocks, f.noClocks = redisproc.NewClocks(ctx, f.dir)
	}

	for i := range c.Nodes {
		m := &member{votes: 1}
		o := serverOptions(persistence(i))
		if c.scenario != nil {
			o = serverOptions(c.scenario.aof)
		}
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
		m.name = m.server.Addr()
		m.opt = &redis.Options{Addr: m.server.Addr()}
		if err := f.addServer(m.server.Addr(), m); err != nil {
			return err
		}
	}
	return nil
}

// serverOptions returns the options of a plain server. It sends its data to a new replica at once, not after 5 s.
func serverOptions(p aofMode) redisproc.Options {
	o := redisproc.Options{AppendOnly: p != aofOff, Args: []string{"--repl-diskless-sync-delay", "0"}}
	if p == aofEverySec {
		o.Args = append(o.Args, "--appendfsync", "everysec")
	}
	return o
}

// close takes everything down, and removes the run's keys from a user's nodes.
func (f *testbed) close() {
	f.readers.close()
	if f.locker != nil {
		_ = f.locker.Close()
	}
	if f.dir != "" {
		defer os.RemoveAll(f.dir) // only after the servers, which read their clocks from there
	}

	for _, m := range f.members {
		m.proxies.each((*faultproxy.Proxy).Close)
		switch {
		case m.replicaSet != nil:
			_ = m.replicaSet.close()
		case m.server != nil:
			_ = m.server.Close()
		case f.locker != nil: // a user's node; without a Locker, nothing was written to it
			ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
			f.removeKeys(ctx, m)
			cancel()
		}
	}
}

// removeKeys deletes the keys with the run's random prefix from a user's node, and gives notice if some may be left.
func (f *testbed) removeKeys(ctx context.Context, m *member) {
	err := m.withMaster(ctx, func(c *redis.Client) error {
		keys, err := scan(ctx, c, "*"+f.prefix+"*")
		return errors.Join(err, deleteEach(ctx, c, keys))
	})
	if err == nil || f.notice == nil {
		return
	}

	netErr, isOfNetwork := errtype.As[net.Error](err)
	if isLate := isOfNetwork && netErr.Timeout(); !f.isPrepared && !isLate {
		return // a wrong address or password, which the run's own error explains
	}

	why, _, _ := strings.Cut(f.secrets.Hide(err.Error()), "\n")
	if ctx.Err() != nil {
		why = fmt.Sprintf("removing them took more than %v", undoTimeout)
	}
	f.notice(fmt.Sprintf("keys with the prefix %s may be left on %s (%s); delete those that match '*%s*'", f.prefix, m.name, why, f.prefix))
}

// deleteEach deletes keys one by one, since those of a Cluster are in different slots.
func deleteEach(ctx context.Context, c *redis.Client, keys []string) error {
	pipe := c.Pipeline()
	for _, key := range keys {
		pipe.Del(ctx, key)
	}
	_, err := pipe.Exec(ctx)
	return err
}

// requestLimit bounds the dial and each request of the test itself.
const requestLimit = 2 * time.Second

// withClient lends a direct connection to a server. It is a new one each time, since the server may have been killed.
func withClient(to *redis.Options, use func(*redis.Client) error) error {
	return withTimeout(to, requestLimit, use)
}

// withTimeout is withClient with another limit for the dial and for each request.
func withTimeout(to *redis.Options, limit time.Duration, use func(*redis.Client) error) error {
	c := newClient(to, limit, 1)
	// A server's error may quote the arguments of a command, among them a password.
	return errors.Join(backend.WithoutArgs(use(c)), c.Close())
}

// newClient returns a client that repeats nothing.
func newClient(to *redis.Options, limit time.Duration, connections int) *redis.Client {
	opt := *to
	opt.MaxRetries = -1
	opt.DialerRetries = 1

	// Once as many dials have failed as the pool has places, go-redis leaves a goroutine behind that dials again. So
	// the pool is large, though not huge, since each place costs time when the client is made.
	opt.PoolSize = 1000
	opt.MaxActiveConns = connections

	opt.DisableIdentity = true
	opt.DialTimeout = limit
	opt.ReadTimeout = limit
	opt.WriteTimeout = limit
	opt.ContextTimeoutEnabled = true
	return redis.NewClient(&opt)
}

// sendCommand sends one command to a self-hosted server.
func sendCommand(ctx context.Context, addr string, args ...any) error {
	return withClient(&redis.Options{Addr: addr}, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
}

// scan returns the keys that match any of the patterns.
func scan(ctx context.Context, c *redis.Client, patterns ...string) ([]string, error) {
	var keys []string
	for _, match := range patterns {
		found := c.Scan(ctx, 0, match, 1000).Iterator()
		for found.Next(ctx) {
			keys = append(keys, found.Val())
		}
		if err := found.Err(); err != nil {
			return nil, err
		}
	}

	slices.Sort(keys)
	return slices.Compact(keys), nil // SCAN may give a key twice
}
