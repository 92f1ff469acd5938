package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/memnode"
)

// trialNodes is a set of nodes for demo or bench, with the functions that break them.
type trialNodes struct {
	nodes          []redlock.Node
	kind, prefix   string
	killed, forgot string // descriptions of the two faults
	kill, forget   func(context.Context, int) error
	close          func()
}

// demoTestbed returns the testbed that the flags select.
func (a *app) demoTestbed(c *demoCmd) (*trialNodes, error) {
	switch {
	case c.SelfHosted > 0:
		return redisTestbed(a.ctx, c.SelfHosted)
	case len(a.flags.Nodes) > 0:
		return a.userTestbed()
	}
	return memTestbed(5), nil
}

// memTestbed returns n in-memory nodes.
func memTestbed(n int) *trialNodes {
	var mems []*memnode.Node
	bed := &trialNodes{kind: "nodes in memory", prefix: "demo:", killed: "was killed", forgot: "forgot everything", close: func() {}}
	for i := range n {
		m := memnode.New(fmt.Sprint("node", i+1), nil)
		mems = append(mems, m)
		bed.nodes = append(bed.nodes, redlock.NodeOver(m.Dialer()))
	}

	bed.kill = func(_ context.Context, i int) error { mems[i].Kill(); return nil }
	bed.forget = func(_ context.Context, i int) error { mems[i].Forget(); return nil }
	return bed
}

// redisTestbed starts n redis-servers.
func redisTestbed(ctx context.Context, n int) (*trialNodes, error) {
	servers, err := redisproc.StartN(ctx, n, redisproc.Options{})
	if err != nil {
		return nil, err
	}

	bed := &trialNodes{kind: "redis-servers", prefix: "demo:", killed: "was killed (SIGKILL)", forgot: "was restarted empty"}
	for _, s := range servers {
		bed.nodes = append(bed.nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}

	bed.kill = func(_ context.Context, i int) error { servers[i].Kill(); return nil }
	bed.forget = func(ctx context.Context, i int) error { return servers[i].Restart(ctx, true) }
	bed.close = func() {
		for _, s := range servers {
			_ = s.Close()
		}
	}
	return bed, nil
}

// userTestbed uses the user's nodes without stopping, flushing or reconfiguring any of them. Its kill cuts only the
// demo's own connections, and its forget deletes only the demo's own keys and seal.
func (a *app) userTestbed() (*trialNodes, error) {
	userNodes, err := config.AwaitFiles(a.ctx, a.nodes)
	if err != nil {
		return nil, err
	}
	if len(userNodes) < 3 {
		return nil, &usageError{fmt.Sprintf("the demo disconnects one node and erases another, so it needs at least 3 nodes, not %d", len(userNodes))}
	}

	bed := &trialNodes{
		kind: "nodes of yours", prefix: "demo-" + uuid.NewString()[:8] + ":",
		killed: "was cut off (by a gate of the demo's own)", forgot: "forgot the demo's keys and seal",
	}

	// The Lockers connect through the gates. The clients bypass them, so that they can clean a node that was cut off.
	var gates []*gate
	var clients []*redis.Client
	for _, n := range userNodes {
		opt, ok := n.Options()
		if !ok {
			return nil, &usageError{"the demo needs independent Redis masters, not Sentinel groups or a Cluster; without --nodes and REDLOCK_NODES it needs no server"}
		}
		g := newGate(opt)
		gates = append(gates, g)
		clients = append(clients, redis.NewClient(opt))
		through := *opt
		through.Dialer = g.dial
		bed.nodes = append(bed.nodes, redlock.Master(&through))
	}

	bed.kill = func(_ context.Context, i int) error { gates[i].shut(); return nil }
	bed.forget = func(ctx context.Context, i int) error { return removeKeys(ctx, clients[i], bed.prefix) }
	bed.close = func() { a.cleanUp(clients, bed.prefix) }
	return bed, nil
}

// cleanUp removes the demo's keys, and closes the clients. Each node gets its own deadline, since the nodes are cleaned
// one after the other.
func (a *app) cleanUp(clients []*redis.Client, prefix string) {
	for _, c := range clients {
		// a.ctx may have been cancelled by the interrupt that has ended the demo.
		ctx, cancel := context.WithTimeout(context.Background(), a.connectTimeout(5*time.Second))
		if err := removeKeys(ctx, c, prefix); err != nil {
			fmt.Fprintf(a.stderr, "redlock: notice: keys that contain %q may be left on %s: %v\n", prefix, c.Options().Addr, err)
		}
		cancel()
		_ = c.Close()
	}
}

// removeKeys deletes the demo's keys, which are the only ones with its random prefix. A node that was cut off may still
// have auxiliary keys of any kind, such as a queue of waiters.
func removeKeys(ctx context.Context, c *redis.Client, prefix string) error {
	keys := []string{"redlock:seal:" + prefix, "redlock:quarantine:" + prefix}
	for _, match := range []string{prefix + "*", "redlock:?:" + prefix + "*"} {
		scan := c.Scan(ctx, 0, match, 1000).Iterator()
		for scan.Next(ctx) {
			keys = append(keys, scan.Val())
		}
		if err := scan.Err(); err != nil {
			return backend.WithoutArgs(err) // a server's error may echo a password
		}
	}

	return backend.WithoutArgs(c.Del(ctx, keys...).Err())
}

// gate is a dialer that simulates the failure of a node. Once shut, it closes its open connections and refuses new
// ones. The server is not otherwise affected.
type gate struct {
	open   func(context.Context, string, string) (net.Conn, error)
	mu     sync.Mutex
	isShut bool
	live   []net.Conn
}

func newGate(opt *redis.Options) *gate {
	g := &gate{open: opt.Dialer}
	if g.open == nil {
		g.open = redis.NewDialer(opt)
	}
	return g
}

var errShut = errors.New("connection refused by the demo's gate")

func (g *gate) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	g.mu.Lock()
	isShut := g.isShut
	g.mu.Unlock()
	if isShut {
		return nil, errShut
	}

	// Dial without the mutex, so that a slow server does not hold up shut.
	c, err := g.open(ctx, network, addr)
	if err != nil {
		return nil, err
	}

	// The gate may have been shut during the dial.
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isShut {
		_ = c.Close()
		return nil, errShut
	}
	g.live = append(g.live, c)
	return c, nil
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isShut = true
	for _, c := range g.live {
		_ = c.Close()
	}
	g.live = nil
}
