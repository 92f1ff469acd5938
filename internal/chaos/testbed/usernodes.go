package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file looks up the servers of a user's nodes, and puts proxies before them. It only reads.

// clusterTag matches the hash tag before a key on a Cluster.
const clusterTag = "{b*}"

// connect makes members of a user's addresses.
func (tb *Testbed) connect(ctx context.Context, urls []string) error {
	// ParseNodes reports all bad addresses together, and without their passwords.
	if _, err := config.AwaitFiles(ctx, func() ([]redlock.Node, error) { return redlock.ParseNodes(urls...) }); err != nil {
		return err
	}

	for _, url := range urls {
		url = strings.TrimSpace(url)
		nodes, err := redlock.ParseNodes(url)
		if err != nil {
			return err
		}
		a, err := config.Parse(url)
		if err != nil {
			return err
		}

		switch name := nodes[0].String(); {
		case a.Cluster != nil:
			tb.Secrets.Add(a.Cluster.Password)
			err = tb.connectCluster(ctx, url, a)
		case a.Group != nil:
			tb.Secrets.Add(a.Group.Password, a.Group.SentinelPassword)
			err = tb.connectGroup(ctx, url, name, a)
		default:
			tb.Secrets.Add(a.Server.Password)
			err = tb.addServer(url, &Member{Name: name, opt: a.Server, votes: 1, failsOver: a.Moves})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addServer adds a member that is one address.
func (tb *Testbed) addServer(url string, m *Member) error {
	tb.Members = append(tb.Members, m)
	if err := m.Proxies.open(m.opt.Addr, m.opt.Addr); err != nil {
		return err
	}
	tb.addRoute(url, nil, m)
	return nil
}

// sentinelOptions returns the options for a sentinel of a group.
func sentinelOptions(a config.Address, addr string) *redis.Options {
	opt := &redis.Options{Addr: addr, Protocol: 2, Username: a.Group.SentinelUsername, Password: a.Group.SentinelPassword, TLSConfig: a.Group.TLSConfig}
	if a.OwnTLS {
		opt.TLSConfig = a.SentinelTLS
	}
	return opt
}

// askAny calls use for one server after the other, until it succeeds.
func askAny(addrs []string, options func(addr string) *redis.Options, use func(*redis.Client) error) error {
	var errs []error
	for _, addr := range addrs {
		err := withClient(options(addr), use)
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return errors.Join(errs...)
}

// connectGroup adds a Sentinel group as one member.
func (tb *Testbed) connectGroup(ctx context.Context, url, name string, a config.Address) error {
	g := a.Group
	ask := func(use func(*redis.Client) error) error {
		return askAny(g.SentinelAddrs, func(addr string) *redis.Options { return sentinelOptions(a, addr) }, use)
	}

	m := &Member{Name: name, votes: 1, failsOver: true}
	m.find = func(ctx context.Context) (*redis.Options, error) {
		opt := &redis.Options{Username: g.Username, Password: g.Password, TLSConfig: g.TLSConfig, DB: g.DB}
		return opt, ask(func(c *redis.Client) error {
			named, err := c.Do(ctx, "sentinel", "get-master-addr-by-name", g.MasterName).StringSlice()
			isMalformed := err == nil && len(named) != 2
			if errors.Is(err, redis.Nil) || isMalformed {
				return fmt.Errorf("knows no master %q", g.MasterName)
			}
			if err == nil {
				opt.Addr = net.JoinHostPort(named[0], named[1])
			}
			return err
		})
	}

	master, err := m.find(ctx)
	if err != nil {
		return fmt.Errorf("chaos: no sentinel of %s names its master; try redlock check: %w", name, err)
	}

	// The other sentinels and the replicas get proxies too. An ACL may forbid listing them, and clients then dial them
	// directly.
	sentinels := slices.Clone(g.SentinelAddrs)
	servers := []string{master.Addr}
	_ = ask(func(c *redis.Client) error {
		sentinels = append(sentinels, listed(ctx, c, "sentinels", g.MasterName)...)
		servers = append(servers, listed(ctx, c, "replicas", g.MasterName)...)
		return c.Ping(ctx).Err() // listed hides errors, so this decides whether to ask the next sentinel
	})

	tb.Members = append(tb.Members, m)
	for _, addr := range slices.Concat(sentinels, servers) {
		if err := m.Proxies.open(addr, addr); err != nil {
			return err
		}
	}
	tb.addRoute(url, sentinels, m)
	return nil
}

// listed returns the addresses in a sentinel's list of "replicas" or "sentinels".
func listed(ctx context.Context, c *redis.Client, what, group string) (addrs []string) {
	list := redis.NewMapStringStringSliceCmd(ctx, "sentinel", what, group)
	_ = c.Process(ctx, list)
	for _, fields := range list.Val() {
		addrs = append(addrs, net.JoinHostPort(fields["ip"], fields["port"]))
	}
	return addrs
}

// connectCluster adds a member for each shard of a Cluster.
func (tb *Testbed) connectCluster(ctx context.Context, url string, a config.Address) error {
	db := a.ClusterDB()
	options := func(addr string) *redis.Options {
		return &redis.Options{Addr: addr, Username: a.Cluster.Username, Password: a.Cluster.Password, TLSConfig: a.Cluster.TLSConfig, DB: db}
	}
	lookUp := func(ctx context.Context, addrs []string) (all []clusterServer, err error) {
		err = askAny(addrs, options, func(c *redis.Client) error {
			text, err := c.ClusterNodes(ctx).Result()
			all = parseClusterNodes(text, c.Options().Addr)
			return err
		})
		return all, err
	}

	all, err := lookUp(ctx, a.Cluster.Addrs)
	masters := slices.DeleteFunc(slices.Clone(all), func(s clusterServer) bool { return !s.hasSlots })
	if len(masters) == 0 {
		return fmt.Errorf("chaos: the masters of the Cluster cannot be listed; try redlock check: %w", cmp.Or(err, errors.New("no server has a slot")))
	}
	slices.SortFunc(masters, func(a, b clusterServer) int { return cmp.Compare(a.addr, b.addr) })

	var members []*Member
	for _, master := range masters {
		// The votes of a lock are spread over the masters, so one master is taken to have its share, rounded up.
		m := &Member{Name: "the shard of " + master.addr, tag: clusterTag, votes: (a.Votes + len(masters) - 1) / len(masters), failsOver: true}
		tb.Members = append(tb.Members, m)
		members = append(members, m)

		var ids, addrs []string
		for _, s := range all {
			if s.id != master.id && s.follows != master.id {
				continue
			}
			ids = append(ids, s.id)
			addrs = append(addrs, s.addr)

			// A client may dial either address of the server.
			if err := errors.Join(m.Proxies.open(s.addr, s.addr), m.Proxies.open(s.announced, s.addr)); err != nil {
				return err
			}
		}

		// After a failover, the master is whichever of the shard's servers has slots.
		m.find = func(ctx context.Context) (*redis.Options, error) {
			now, err := lookUp(ctx, slices.Concat(addrs, a.Cluster.Addrs))
			i := slices.IndexFunc(now, func(s clusterServer) bool { return s.hasSlots && slices.Contains(ids, s.id) })
			if i < 0 {
				return nil, cmp.Or(err, fmt.Errorf("%s has no master", m.Name))
			}
			return options(now[i].addr), nil
		}
	}

	tb.addRoute(url, nil, members...)
	return nil
}

// clusterServer is a line of CLUSTER NODES.
type clusterServer struct {
	id, follows string
	addr        string // at which it is reached
	announced   string // its IP address, as it says
	hasSlots    bool
}

// parseClusterNodes parses the reply of the server at asked. A server is reached by its host name if it has one, and at
// the host of asked if it announces a loopback address or none.
func parseClusterNodes(text, asked string) (all []clusterServer) {
	for line := range strings.Lines(text) {
		// The fields are: id, ip:port@bus[,hostname], flags, master, ping, pong, epoch, link state, and then the slots.
		words := strings.Fields(line)
		if len(words) < 8 || strings.Contains(words[2], "noaddr") {
			continue
		}

		addr, rest, _ := strings.Cut(words[1], "@")
		colon := strings.LastIndexByte(addr, ':')
		if colon < 0 {
			continue
		}
		ip, port := addr[:colon], addr[colon+1:]

		host := ip
		if ip == "" || net.ParseIP(ip).IsLoopback() {
			host, _, _ = net.SplitHostPort(asked)
		}
		if more := strings.Split(rest, ","); len(more) > 1 && more[1] != "" {
			host = more[1]
		}

		all = append(all, clusterServer{
			id: words[0], follows: words[3], addr: net.JoinHostPort(host, port), announced: net.JoinHostPort(cmp.Or(ip, host), port), hasSlots: len(words) > 8,
		})
	}
	return all
}
