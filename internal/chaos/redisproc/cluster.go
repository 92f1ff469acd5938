package redisproc

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// Cluster is a Redis Cluster of local processes. Its methods are safe for
// concurrent use.
type Cluster struct {
	// Masters are the servers that began as masters, in the order of their slots,
	// and Replicas[i] are those of master i. A failover changes roles, not the lists.
	Masters  []*Server
	Replicas [][]*Server

	args   []string  // extra arguments of each redis-server
	spares []*Server // servers for Grow, which are no members at present
}

// nodeTimeout is the cluster-node-timeout: a master that is gone is replaced
// within about twice that.
const nodeTimeout = time.Second

// clusterSlots is how many slots a Cluster has.
const clusterSlots = 16384

// StartCluster starts a Cluster with its slots spread evenly, and waits until
// every node knows it and every replica is in sync, which takes two seconds or so.
// The args are more arguments of each redis-server.
func StartCluster(ctx context.Context, masters, replicas int, args ...string) (*Cluster, error) {
	c := &Cluster{Replicas: make([][]*Server, masters), args: args}
	for i := range masters * (1 + replicas) {
		s, err := startMember(ctx, args)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		if i < masters {
			c.Masters = append(c.Masters, s)
		} else {
			c.Replicas[(i-masters)%masters] = append(c.Replicas[(i-masters)%masters], s)
		}
	}

	if err := c.join(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// startMember starts a server in cluster mode. Its bus gets a free port too, since the default, 10000 above the
// server's port, may be out of range.
func startMember(ctx context.Context, args []string) (s *Server, err error) {
	// A port that is free now may be taken when the server binds it.
	for range 5 {
		var bus int
		bus, err = freePort()
		if err != nil {
			return nil, err
		}

		s, err = Start(ctx, Options{Args: append([]string{
			"--cluster-enabled", "yes", "--cluster-node-timeout", strconv.FormatInt(nodeTimeout.Milliseconds(), 10),
			"--cluster-port", strconv.Itoa(bus), "--repl-diskless-sync-delay", "0",
		}, args...)})
		if err == nil || !strings.Contains(err.Error(), portTaken) {
			return s, err
		}
	}
	return nil, err
}

// Servers are all of them.
func (c *Cluster) Servers() []*Server {
	all := append([]*Server(nil), c.Masters...)
	for _, r := range c.Replicas {
		all = append(all, r...)
	}
	return all
}

// Addrs are the addresses of all servers.
func (c *Cluster) Addrs() []string {
	var addrs []string
	for _, s := range c.Servers() {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}

// Close kills the servers and removes their folders.
func (c *Cluster) Close() error {
	var errs []error
	for _, s := range append(c.Servers(), c.spares...) {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// join makes one Cluster of the servers.
func (c *Cluster) join(ctx context.Context) error {
	n := len(c.Masters)
	first := c.Masters[0]

	for i, s := range c.Servers() {
		// Distinct epochs spare the servers from resolving collisions. Redis accepts this only before they meet.
		if err := send(ctx, s, "cluster", "set-config-epoch", i+1); err != nil {
			return err
		}
		if i < n {
			from, to := i*clusterSlots/n, (i+1)*clusterSlots/n-1
			if err := send(ctx, s, "cluster", "addslotsrange", from, to); err != nil {
				return err
			}
		}

		if s == first {
			continue
		}
		if err := c.meet(ctx, s); err != nil {
			return err
		}
	}

	for i := range n {
		if err := c.replicate(ctx, i); err != nil {
			return err
		}
	}
	return c.Settled(ctx)
}

// meet introduces a server to the first one.
func (c *Cluster) meet(ctx context.Context, s *Server) error {
	bus, err := c.Masters[0].busPort(ctx)
	if err != nil {
		return err
	}
	return send(ctx, s, "cluster", "meet", "127.0.0.1", c.Masters[0].port, bus)
}

// replicate makes Replicas[i] replicas of their master.
func (c *Cluster) replicate(ctx context.Context, i int) error {
	id, err := query(ctx, c.Masters[i], "cluster", "myid")
	if err != nil {
		return err
	}

	for _, s := range c.Replicas[i] {
		// REPLICATE fails until the server has heard of its master by gossip.
		if err := retry(ctx, func() error { return send(ctx, s, "cluster", "replicate", id) }); err != nil {
			return err
		}
	}
	return nil
}

// busPort is the port of the server's cluster bus, from its own line of CLUSTER
// NODES.
func (s *Server) busPort(ctx context.Context) (int, error) {
	text, err := query(ctx, s, "cluster", "nodes")
	if err != nil {
		return 0, err
	}

	// A line begins with "id host:port@bus".
	_, after, _ := strings.Cut(text, "@")
	return strconv.Atoi(after[:strings.IndexAny(after, " ,")])
}

// Settled waits until every server that runs says that the Cluster is fine, that
// it knows all others, and who owns which slot as the others do, and until the
// replicas have the link to their master.
func (c *Cluster) Settled(ctx context.Context) error {
	return retry(ctx, func() error {
		owners := ""
		for _, s := range c.Servers() {
			if s.PID() == 0 {
				continue
			}

			info, err := query(ctx, s, "cluster", "info")
			if err != nil {
				return err
			}
			want := fmt.Sprintf("cluster_known_nodes:%d\r\n", len(c.Servers()))
			if !strings.Contains(info, "cluster_state:ok\r\n") || !strings.Contains(info, want) {
				return fmt.Errorf("%s: the cluster is not ok: %.60q", s.Addr(), info)
			}

			repl, err := query(ctx, s, "info", "replication")
			if err != nil {
				return err
			}
			if strings.Contains(repl, "role:slave") && !strings.Contains(repl, "master_link_status:up") {
				return fmt.Errorf("%s: not in sync", s.Addr())
			}

			own, err := s.owners(ctx)
			if err != nil {
				return err
			}
			if owners != "" && own != owners {
				return fmt.Errorf("%s: the servers disagree on slots", s.Addr())
			}
			owners = own
		}
		return nil
	})
}

// owners are the masters with their slots, as the server sees them.
func (s *Server) owners(ctx context.Context) (string, error) {
	cl := s.newClient()
	defer cl.Close()
	slots, err := cl.ClusterSlots(ctx).Result() // CLUSTER SHARDS came with 7.0

	var b strings.Builder
	for _, r := range slots {
		if len(r.Nodes) > 0 {
			fmt.Fprintf(&b, "%d-%d %s\n", r.Start, r.End, r.Nodes[0].Addr)
		}
	}
	return b.String(), err
}

// Owner returns the server that says that it serves a slot, or nil if none does. The other servers may not know yet.
func (c *Cluster) Owner(ctx context.Context, slot int) *Server {
	for _, s := range c.Servers() {
		if s.PID() == 0 {
			continue
		}

		cl := s.newClient()
		nodes, err := cl.ClusterNodes(ctx).Result()
		_ = cl.Close()
		if err != nil {
			continue
		}

		// The third field of a line has the flags, and the slots begin at the ninth.
		for line := range strings.Lines(nodes) {
			if f := strings.Fields(line); len(f) > 8 && strings.Contains(f[2], "myself") && serves(f[8:], slot) {
				return s
			}
		}
	}
	return nil
}

// serves reports whether slot is in one of the ranges of CLUSTER NODES, such as "7" or "0-5460".
func serves(ranges []string, slot int) bool {
	for _, r := range ranges {
		from, to, ok := strings.Cut(r, "-")
		if !ok {
			to = from
		}

		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		if err1 == nil && err2 == nil && a <= slot && slot <= b {
			return true
		}
	}
	return false
}

// failoverTimeout is how long a master waits for a manual failover before it gives up and accepts writes again.
const failoverTimeout = 5 * time.Second

// Failover makes a replica the master, in agreement with the one that is, and
// waits until it is and all know. A failover that was given up is ordered again.
func (c *Cluster) Failover(ctx context.Context, replica *Server) error {
	var ordered time.Time
	err := retry(ctx, func() error {
		err := replica.shows(ctx, "role:master")
		if err != nil && time.Since(ordered) > failoverTimeout {
			if err := send(ctx, replica, "cluster", "failover"); err != nil {
				return err
			}
			ordered = time.Now()
		}
		return err
	})
	if err != nil {
		return err
	}

	return c.Settled(ctx)
}

// Migrate moves a slot with its keys from one master to another, as redis-cli
// does. Between the steps it calls during, unless that is nil: "begun" when the
// slot is marked as moving and "moved" when its keys are at the new place.
func (c *Cluster) Migrate(ctx context.Context, slot int, from, to *Server, during func(step string)) error {
	if during == nil {
		during = func(string) {}
	}
	return c.migrate(ctx, slot, slot+1, from, to, during)
}

// migrate is Migrate for the slots from first to below end.
func (c *Cluster) migrate(ctx context.Context, first, end int, from, to *Server, during func(step string)) error {
	fromID, err := query(ctx, from, "cluster", "myid")
	if err != nil {
		return err
	}
	toID, err := query(ctx, to, "cluster", "myid")
	if err != nil {
		return err
	}

	// The target must be importing before the source begins to redirect clients to it.
	if err := to.setSlots(ctx, first, end, "importing", fromID); err != nil {
		return err
	}
	if err := from.setSlots(ctx, first, end, "migrating", toID); err != nil {
		return err
	}
	during("begun")

	if err := from.moveKeys(ctx, first, end, to); err != nil {
		return err
	}
	during("moved")

	// The target is told first. Otherwise it would send the clients that the source redirects straight back.
	for _, s := range append([]*Server{to, from}, c.Masters...) {
		if s.PID() == 0 {
			continue
		}

		// A server that has become a replica refuses the command, and learns of the move from the masters.
		if err := s.setSlots(ctx, first, end, "node", toID); err != nil && !strings.Contains(err.Error(), "SETSLOT only with") {
			return err
		}
	}
	return nil
}

// setSlots sends CLUSTER SETSLOT for the slots from first to below end.
func (s *Server) setSlots(ctx context.Context, first, end int, state, id string) error {
	cl := s.newClient()
	defer cl.Close()

	pipe := cl.Pipeline()
	for slot := first; slot < end; slot++ {
		pipe.Do(ctx, "cluster", "setslot", slot, state, id)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return fmt.Errorf("%s: cluster setslot %s: %w", s.Addr(), state, err)
	}
	return nil
}

// moveKeys migrates the keys of the slots from first to below end.
func (s *Server) moveKeys(ctx context.Context, first, end int, to *Server) error {
	cl := s.newClient()
	defer cl.Close()

	for slot := first; slot < end; {
		keys, err := cl.ClusterGetKeysInSlot(ctx, slot, 100).Result()
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			slot++
			continue
		}

		// REPLACE is needed because the target may have the keys from an old snapshot.
		args := []any{"migrate", "127.0.0.1", to.port, "", 0, 5000, "replace", "keys"}
		for _, k := range keys {
			args = append(args, k)
		}
		if err := send(ctx, s, args...); err != nil {
			return err
		}
	}
	return nil
}

// newClient returns a new client of the server, which the caller closes.
func (s *Server) newClient() *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: s.Addr(), DisableIdentity: true, MaxRetries: -1, DialerRetries: 1, Protocol: 2,
		DialTimeout: 5 * time.Second, ReadTimeout: 5 * time.Second,
	})
}

// query sends one command and returns its answer as text.
func query(ctx context.Context, s *Server, args ...any) (string, error) {
	cl := s.newClient()
	defer cl.Close()
	text, err := cl.Do(ctx, args...).Text()
	if err != nil {
		return "", fmt.Errorf("%s: %v: %w", s.Addr(), args, err)
	}
	return text, nil
}

// send sends one command, and discards its answer.
func send(ctx context.Context, s *Server, args ...any) error {
	_, err := query(ctx, s, args...)
	return err
}

// Patience is how long servers get to agree. Sentinels and replicas whose votes were split
// try again after some seconds, and may be split again.
const Patience = time.Minute

// retry repeats f until it succeeds, for Patience at most.
func retry(ctx context.Context, f func() error) error {
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	limit := time.NewTimer(Patience)
	defer limit.Stop()

	for {
		err := f()
		if err == nil {
			return nil
		}

		select {
		case <-poll.C:
		case <-limit.C:
			return err
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}
