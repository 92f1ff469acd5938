package redisproc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Group is a master, its replicas and the sentinels that watch them.
type Group struct {
	Name      string // of the master, as the sentinels know it
	Master    *Server
	Replicas  []*Server
	Sentinels []*Server
}

// downAfter is how long a server may be silent before a sentinel takes it for down.
const downAfter = 500 * time.Millisecond

// downAfterInStart stands for downAfter until a group has formed, which takes a busy machine seconds. A failover in that
// time would make a replica the master, and a fault that is aimed at the first server would miss it.
const downAfterInStart = Patience

// StartGroup starts a master with replicas, and sentinels of which a majority has
// to agree, and waits until all know each other. The sentinels poll more often than by default. args are extra
// arguments of the master and the replicas.
func StartGroup(ctx context.Context, name string, replicas, sentinels int, args ...string) (*Group, error) {
	return StartGroupBehind(ctx, name, replicas, sentinels, func(master string) (string, error) { return master, nil }, args...)
}

// StartGroupBehind is StartGroup with something between each server and the rest of the
// group, which knows it by the address that front makes of its own: a proxy that can cut
// it off. The first that front is called for is the master.
func StartGroupBehind(ctx context.Context, name string, replicas, sentinels int, front func(server string) (addr string, err error), args ...string) (*Group, error) {
	g := &Group{Name: name}
	args = append([]string{"--repl-diskless-sync-delay", "0"}, args...)
	fail := func(err error) (*Group, error) { return nil, errors.Join(err, g.Close()) }

	var err error
	g.Master, err = startBehind(ctx, front, args)
	if err != nil {
		return fail(err)
	}
	host, port, err := net.SplitHostPort(g.Master.Known())
	if err != nil {
		return fail(err)
	}

	for range replicas {
		r, err := startBehind(ctx, front, args)
		if err != nil {
			return fail(err)
		}
		g.Replicas = append(g.Replicas, r)

		// REPLICAOF is no argument of the process, so that a replica that was promoted and killed restarts as a master.
		if err := send(ctx, r, "replicaof", host, port); err != nil {
			return fail(err)
		}
	}

	for range sentinels {
		s, err := Start(ctx, Options{Sentinel: fmt.Sprintf("sentinel monitor %s %s %s %d\n"+
			"sentinel down-after-milliseconds %s %d\nsentinel failover-timeout %s 2000\n",
			name, host, port, sentinels/2+1, name, downAfterInStart.Milliseconds(), name)})
		if err != nil {
			return fail(err)
		}
		g.Sentinels = append(g.Sentinels, s)

		// Short periods make failovers fast, within limits. ping-period stays, since a lower one keeps replicas from
		// being chosen. After four publish-periods the other sentinels demote a promoted replica, and the one that
		// promoted it needs a second to tell them. A sentinel that got no CPU for 2 s does nothing for a tilt-period,
		// by default 30 s.
		if err := send(ctx, s, "sentinel", "debug", "info-period", 200, "publish-period", 500, "ask-period", 100, "tilt-period", 2000); err != nil {
			return fail(err)
		}
	}

	if err := g.Settled(ctx); err != nil {
		return fail(err)
	}
	if err := g.setDownAfter(ctx, downAfter); err != nil {
		return fail(err)
	}
	return g, nil
}

// startBehind starts a server that tells others the address that front makes of its own.
func startBehind(ctx context.Context, front func(string) (string, error), args []string) (*Server, error) {
	s, err := Start(ctx, Options{Args: slices.Clone(args)})
	if err != nil {
		return nil, err
	}

	known, err := front(s.Addr())
	if err == nil && known != s.Addr() {
		err = s.announce(ctx, known)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// announce makes the server report addr as its own address, also after a restart.
func (s *Server) announce(ctx context.Context, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}

	s.known = addr
	s.opt.Args = append(s.opt.Args, "--replica-announce-ip", host, "--replica-announce-port", port)
	return errors.Join(send(ctx, s, "config", "set", "replica-announce-ip", host), send(ctx, s, "config", "set", "replica-announce-port", port))
}

// Known is the address by which the server's group knows it, which is its own unless
// something stands before it.
func (s *Server) Known() string {
	if s.known != "" {
		return s.known
	}
	return s.Addr()
}

// Addrs are the addresses of the sentinels.
func (g *Group) Addrs() []string {
	var addrs []string
	for _, s := range g.Sentinels {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}

// Servers are the master and the replicas.
func (g *Group) Servers() []*Server { return append([]*Server{g.Master}, g.Replicas...) }

// Settled waits until every sentinel that runs names the same master, with all
// replicas and all other sentinels, and until the replicas are in sync. Master
// and Replicas say afterwards who is what.
func (g *Group) Settled(ctx context.Context) error {
	return retry(ctx, func() error {
		master := ""
		for _, s := range g.Sentinels {
			if s.PID() == 0 {
				continue
			}
			f, err := s.sentinelMaster(ctx, g.Name)
			if err != nil {
				return err
			}

			// There may be too many replicas: a sentinel that polls during a backup lists its client as one for ever.
			replicas, _ := strconv.Atoi(f["num-slaves"])
			knowsAll := replicas >= len(g.Replicas) && f["num-other-sentinels"] == strconv.Itoa(len(g.Sentinels)-1)
			if !knowsAll || f["flags"] != "master" {
				return fmt.Errorf("%s: does not know all: %v", s.Addr(), f)
			}

			addr := f["ip"] + ":" + f["port"]
			if master != "" && master != addr {
				return errors.New("the sentinels disagree")
			}
			master = addr
		}

		info, err := query(ctx, g.at(master), "info", "replication")
		if err != nil {
			return err
		}
		if online := strings.Count(info, "state=online"); online < len(g.Replicas) {
			return fmt.Errorf("%d of %d replicas are in sync with %s%s", online, len(g.Replicas), master, g.Sentinels[0].lastLog())
		}

		for i, r := range g.Replicas {
			if r.Known() == master {
				g.Master, g.Replicas[i] = r, g.Master
			}
		}
		return nil
	})
}

// at returns the server that the group knows by addr, or the master if there is none.
func (g *Group) at(addr string) *Server {
	for _, s := range g.Servers() {
		if s.Known() == addr {
			return s
		}
	}
	return g.Master
}

// Failover has a replica promoted, and waits until the group has settled on it. Sentinels give a
// failover up that takes too long, or undo one of which they heard late: then it is ordered again.
func (g *Group) Failover(ctx context.Context) error {
	return g.failover(ctx, func() error { return g.OrderFailover(ctx, 0) })
}

// failover calls order until the group has settled on another master.
func (g *Group) failover(ctx context.Context, order func() error) (err error) {
	old := g.Master
	for range failoverOrders {
		err = order()
		if err != nil {
			return err
		}

		err = g.Settled(ctx)
		if err != nil || g.Master != old {
			return err
		}
	}
	return fmt.Errorf("%s is still the master after %d failovers", old.Addr(), failoverOrders)
}

const failoverOrders = 5

// OrderFailover tells the sentinel with the given index to promote a replica, although
// nothing is wrong. It returns once the sentinel has chosen one, and does not wait for the promotion.
func (g *Group) OrderFailover(ctx context.Context, sentinel int) error {
	return g.order(ctx, g.Sentinels[sentinel], nil)
}

// order sends SENTINEL FAILOVER with the options, after prepare unless that is nil. It sends none if the
// sentinels have failed over by themselves meanwhile.
func (g *Group) order(ctx context.Context, s *Server, prepare func() error, options ...any) error {
	before, err := s.sentinelMaster(ctx, g.Name)
	if err == nil && prepare != nil {
		err = prepare()
	}
	if err != nil {
		return err
	}

	return retry(ctx, func() error {
		// A new config epoch means that a failover has happened, so nothing is left to order.
		now, err := s.sentinelMaster(ctx, g.Name)
		if err != nil || now["config-epoch"] != before["config-epoch"] {
			return err
		}

		switch now["failover-state"] {
		case "send_slaveof_noone", "wait_promotion":
			return nil
		case "": // none was ordered, or it was given up because the replica's last INFO was too old
			err = send(ctx, s, append([]any{"sentinel", "failover", g.Name}, options...)...)
		}
		return errors.Join(errors.New("the sentinel has chosen no replica"), err)
	})
}

// Named is the address of the master that a sentinel names.
func (g *Group) Named(ctx context.Context, sentinel int) (string, error) {
	cl := g.Sentinels[sentinel].newClient()
	defer cl.Close()
	v, err := cl.Do(ctx, "sentinel", "get-master-addr-by-name", g.Name).StringSlice()
	if err != nil {
		return "", fmt.Errorf("sentinel %d names nobody: %w", sentinel, err)
	}
	if len(v) != 2 {
		return "", fmt.Errorf("sentinel %d names %q, which is no host and port", sentinel, v)
	}
	return v[0] + ":" + v[1], nil
}

// sentinelMaster returns the fields of SENTINEL MASTER.
func (s *Server) sentinelMaster(ctx context.Context, name string) (map[string]string, error) {
	cl := s.newClient()
	defer cl.Close()
	list, err := cl.Do(ctx, "sentinel", "master", name).StringSlice()
	if err != nil {
		return nil, err
	}

	f := make(map[string]string)
	for i := 0; i+1 < len(list); i += 2 {
		f[list[i]] = list[i+1]
	}
	return f, nil
}

// Close kills all and removes their folders.
func (g *Group) Close() error {
	var errs []error
	for _, s := range append(append([]*Server(nil), g.Sentinels...), g.Servers()...) {
		if s != nil { // Master is nil if its start has failed
			errs = append(errs, s.Close())
		}
	}
	return errors.Join(errs...)
}
