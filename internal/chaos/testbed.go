package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
)

// file is what a server of ours writes down.
type file int

const (
	noFile file = iota
	everySecond
	always
)

// persistence of node i: a third of the servers each keep no append-only file,
// one that is synced every second, and one that always is.
func persistence(i int) file { return file(i % 3) }

// member is a node and how to break it.
type member struct {
	name   string // without secrets
	opt    *redis.Options
	ways   []*faultproxy.Proxy // by which clients get to it
	crew   crew                // of a vote that is no master of its own
	server *redisproc.Server   // nil for a user's
	clock  *redisproc.Clock    // of server; nil where clocks cannot be set
	ahead  time.Duration       // by how much the clock was put forward for good
}

// testbed is the nodes.
type testbed struct {
	members []*member
	prefix  string
	kind    string
	cluster *redisproc.Cluster // if the votes lie on one
	locker  *redlock.Locker    // directly to the nodes; for Init and Check

	urls  []string     // of all votes, directly
	doors [2][]doorway // for the clients of either side
	tag   string       // before the keys of a Cluster, as a pattern

	dir      string // of the clocks
	noClocks error  // why they cannot be set
}

func quietLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// newField starts or connects what the attack is made on, and seals it.
func newField(ctx context.Context, c Config) (_ *testbed, err error) {
	f := &testbed{prefix: "chaos-" + uuid.NewString()[:8] + ":", kind: "redis-servers"}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	switch {
	case !c.own():
		f.kind, f.urls = "nodes of yours", c.URLs
		for range c.URLs {
			f.members = append(f.members, new(member))
		}
	case c.Deployment == Sentinel:
		f.kind = "Sentinel groups"
		err = f.startGroups(ctx, c.Nodes)
	case c.Deployment == Cluster:
		f.kind = "votes on a Cluster"
		err = f.startCluster(ctx, c.Nodes, c.Profile == Assume && c.makes(AddMaster))
	default:
		err = f.start(ctx, c.Nodes)
	}
	if err != nil {
		return nil, err
	}
	nodes, err := config.AwaitFiles(ctx, func() ([]redlock.Node, error) { return redlock.ParseNodes(f.urls...) })
	if err != nil {
		return nil, err
	}
	if err := f.open(nodes); err != nil {
		return nil, err
	}
	return f, f.seal(ctx, c, nodes)
}

// open puts a proxy before each master.
func (f *testbed) open(nodes []redlock.Node) error {
	for i, m := range f.members {
		if m.crew != nil {
			continue // it has its own
		}
		opt, ok := nodes[i].Options()
		if !ok || opt.Network == "unix" {
			return fmt.Errorf("chaos: node %s has no TCP address for the fault proxy to connect to", nodes[i])
		}
		m.name, m.opt = nodes[i].String(), opt
		proxy, err := faultproxy.New(opt.Addr)
		if err != nil {
			return err
		}
		m.ways = append(m.ways, proxy)
		for side := range f.doors {
			f.doors[side] = append(f.doors[side], doorway{URL: f.urls[i], Proxy: proxy.Addr()})
		}
	}
	return nil
}

// seal prepares the nodes. That is no part of the attack, and a Cluster has many seals, so it has its time.
func (f *testbed) seal(ctx context.Context, c Config, nodes []redlock.Node) (err error) {
	opts := append(c.options(), redlock.WithKeyPrefix(f.prefix))
	if f.locker, err = redlock.New(nodes, opts...); err != nil {
		return err
	}
	patient, err := redlock.New(nodes, append(opts, redlock.WithNodeTimeout(5*time.Second))...)
	if err != nil {
		return err
	}
	return errors.Join(patient.Init(ctx), patient.Close())
}

// start starts n servers, with clocks that can be set if there is what that takes.
func (f *testbed) start(ctx context.Context, n int) (err error) {
	if f.dir, err = os.MkdirTemp("", "redlock-clocks-"); err != nil {
		return err
	}
	clocks, err := redisproc.NewClocks(ctx, f.dir)
	f.noClocks = err
	for i := range n {
		m, o := new(member), serverOptions(persistence(i))
		if clocks != nil {
			if m.clock, err = clocks.New(); err != nil {
				return err
			}
			o.Clock = m.clock
		}
		if m.server, err = redisproc.Start(ctx, o); err != nil {
			return err
		}
		f.members = append(f.members, m)
		f.urls = append(f.urls, m.server.Addr())
	}
	return nil
}

// serverOptions also let a replica have its copy at once, not after 5 s.
func serverOptions(p file) redisproc.Options {
	o := redisproc.Options{AppendOnly: p != noFile, Args: []string{"--repl-diskless-sync-delay", "0"}}
	if p == everySecond {
		o.Args = append(o.Args, "--appendfsync", "everysec")
	}
	return o
}

// close takes everything down. A user's nodes lose what the attack wrote there.
func (f *testbed) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if f.locker != nil {
		_ = f.locker.Close()
	}
	if f.dir != "" {
		defer os.RemoveAll(f.dir)
	}
	for _, m := range f.members {
		for _, way := range m.ways {
			way.Close()
		}
		switch {
		case m.crew != nil:
			_ = m.crew.close()
		case m.server != nil:
			_ = m.server.Close()
		case m.opt != nil:
			_ = with(m.opt, func(c *redis.Client) error {
				keys, err := f.keys(ctx, c)
				if err != nil {
					return err
				}
				return c.Del(ctx, append(keys, "redlock:seal:"+f.prefix, "redlock:quarantine:"+f.prefix)...).Err()
			})
		}
	}
}

// with lends a connection straight to a server. A fresh one: the last may have
// been to a server that was killed.
func with(to *redis.Options, use func(*redis.Client) error) error {
	opt := *to
	// A pool as large as its failed dials leaves a goroutine behind that tries again. Each place
	// costs time when the client is made.
	opt.MaxRetries, opt.DialerRetries, opt.PoolSize, opt.MaxActiveConns, opt.DisableIdentity = -1, 1, 1000, 1, true
	opt.DialTimeout, opt.ReadTimeout, opt.WriteTimeout = 2*time.Second, 2*time.Second, 2*time.Second
	c := redis.NewClient(&opt)
	return errors.Join(backend.WithoutArgs(use(c)), c.Close())
}

// tell sends one command to a server of ours.
func tell(ctx context.Context, addr string, args ...any) error {
	return with(&redis.Options{Addr: addr}, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
}

// keys are what stands on a node of the attack's locks: all but the seal and the
// quarantine, which are the node's own.
func (f *testbed) keys(ctx context.Context, c *redis.Client) ([]string, error) {
	var keys []string
	for _, match := range []string{f.tag + f.prefix + "*", f.tag + "redlock:?:" + f.prefix + "*"} {
		scan := c.Scan(ctx, 0, match, 1000).Iterator()
		for scan.Next(ctx) {
			keys = append(keys, scan.Val())
		}
		if err := scan.Err(); err != nil {
			return nil, err
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil // SCAN may give a key twice
}

// leftovers are the keys that are on the nodes now.
func (f *testbed) leftovers(ctx context.Context, now clock) ([]judge.Leftover, error) {
	var left []judge.Leftover
	for _, m := range slices.Concat(f.members, f.added()) {
		if m.crew != nil {
			addr, err := m.crew.master(ctx)
			if err != nil {
				return nil, err
			}
			m.opt = &redis.Options{Addr: addr}
		}
		err := with(m.opt, func(c *redis.Client) error {
			keys, err := f.keys(ctx, c)
			if err != nil {
				return err
			}
			for _, k := range keys {
				l, stays, err := f.leftover(ctx, c, k)
				if err != nil {
					return err
				}
				if l.Node, l.At = m.name, now.now(); !stays {
					left = append(left, l)
				}
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("chaos: reading the leftover keys of node %s: %w", m.name, err)
		}
	}
	return left, nil
}

// leftover looks at a key. stays: it may be there, or is not any more.
func (f *testbed) leftover(ctx context.Context, c *redis.Client, key string) (l judge.Leftover, stays bool, err error) {
	l.Key = key
	value := c.Get(ctx, key).Val() // before the TTL, which tells whether the key has ended meanwhile
	if l.TTL, err = c.PTTL(ctx, key).Result(); err != nil {
		return l, false, err
	}
	bare := strings.TrimPrefix(key, key[:strings.Index(key, "}")+1]) // without a Cluster's tag
	switch {
	case l.TTL == -2:
		return l, true, nil // it ended between the two commands
	case strings.HasPrefix(bare, "redlock:v:") && l.TTL > 0 && l.TTL <= 3*time.Minute:
		return l, true, nil // by which list of nodes clients voted, which is remembered for a while
	case isOfQueue(bare, value) && l.TTL > 0 && l.TTL <= 5*time.Second:
		return l, true, nil // of a waiter that was killed
	case strings.HasPrefix(bare, "redlock:m:"), strings.HasPrefix(bare, backend.OriginPrefix):
		return l, true, nil // it belongs to the seal, which stays as long as the node
	case strings.HasPrefix(bare, "redlock:f:") && l.TTL > 0 && l.TTL <= time.Hour:
		return l, true, nil // a fence's counter outlives its leases, so that it does not go back
	case strings.HasPrefix(bare, f.prefix):
		l.Token = value
	}
	return l, false, nil
}

// isOfQueue reports whether a key with this value belongs to a lock's waiters.
func isOfQueue(key, value string) bool {
	return strings.HasPrefix(value, backend.Reserved) || strings.HasPrefix(key, backend.QueuePrefix) ||
		strings.HasPrefix(key, backend.EndsPrefix) || strings.HasPrefix(key, backend.QueueCounterPrefix)
}

// sound says which nodes are sealed, out of quarantine and answer.
func (f *testbed) sound(ctx context.Context) []bool {
	all := make([]bool, len(f.members))
	for i, report := range f.locker.Check(ctx) {
		all[i] = report.OK
	}
	return all
}
