package redlock

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// Node is one voter: an independent Redis master, or what stands for one. It is made by
// [Master], [Client], [Endpoint], [Sentinel], [Cluster] or [ParseNodes] and handed to [New]; it
// holds no connection of its own and does no I/O before the Locker's first call.
type Node struct {
	dialer backend.Dialer
	// where is the network and address, for finding one that is listed twice.
	where string
	// err is what was wrong with the arguments; New reports it.
	err error
}

// String names the node without its secrets.
func (n Node) String() string {
	if n.dialer == nil {
		return "(no node)"
	}
	return n.dialer.Node()
}

// NodeOver makes a voter of any transport. Its parameter is internal to this
// module: it serves package redlocktest, the demo and the simulator, which put
// in-memory nodes behind the same lock.
func NodeOver(d backend.Dialer) Node {
	return Node{dialer: d, where: d.Node()}
}

// ParseNodes makes voters of addresses:
//
//	host  host:port  [::1]:6379                 a Redis master; port 6379 unless given
//	redis://user:password@host:port/db          the same, with credentials and a database
//	rediss://user:password@host:port/db?…       over TLS
//	unix:///path/to/socket?db=1                 on a socket of this machine
//	redis+endpoint://host:port/db               an address that leads to the promoted replica after a failover (see [Endpoint])
//	rediss+endpoint://host:port/db?…            the same over TLS
//	redis+sentinel://h1:26379,h2,h3/name?db=1   a Sentinel group by its master's name, one vote (see [Sentinel]); port 26379 unless given
//	rediss+sentinel://h1,h2,h3/name?…           the same over TLS
//	redis+cluster://host:port,host:port?votes=3 votes on distinct masters of a Redis Cluster (see [Cluster]); 3 unless given
//	rediss+cluster://host:port,host:port?…      the same over TLS
//
// valkey:// and valkeys:// are other names of redis:// and rediss://. What is
// special in a URL has to be percent-encoded in a password. TLS takes the
// parameters ca_file, cert_file with key_file (PEM files, read now),
// server_name, and skip_verify=true, which trusts every certificate. Of a Sentinel
// group these, the user and the password are the master's. The sentinels' own user
// and password are the parameters sentinel_username and sentinel_password. They are
// reached over TLS as the master is, unless sentinel_tls is true or false, or there
// are sentinel_ca_file, sentinel_server_name and so on, which then are all that counts.
//
// It does no network I/O. All addresses that are wrong are reported together,
// each as a *[ConfigError] that names its place in the list, counted from 0.
// No error shows a user name, a password or a parameter's value.
func ParseNodes(urls ...string) ([]Node, error) {
	if len(urls) == 0 {
		return nil, &ConfigError{"nodes", "none", "give the address of at least one Redis master"}
	}
	nodes := make([]Node, 0, len(urls))
	var errs []error
	for i, s := range urls {
		s = strings.TrimSpace(s)
		voters, err := parseNode(s)
		if err != nil {
			errs = append(errs, &ConfigError{fmt.Sprintf("node %d", i), config.Redact(s), err.Error()})
			continue
		}
		nodes = append(nodes, voters...)
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return nodes, nil
}

// parseNode makes the voters of one address. Its errors are rules, without the address.
func parseNode(url string) ([]Node, error) {
	a, err := config.Parse(url)
	if err != nil {
		return nil, err
	}
	var nodes []Node
	switch {
	case a.Cluster != nil:
		nodes = Cluster(a.Cluster, a.Votes)
	case a.Group != nil:
		nodes = []Node{Sentinel(a.Group, func(s *sentinelSettings) {
			if a.OwnTLS {
				s.tls = a.SentinelTLS
			}
		})}
	case a.Moves:
		nodes = []Node{Endpoint(a.Server)}
	default:
		nodes = []Node{Master(a.Server)}
	}
	if e, ok := errors.AsType[*ConfigError](nodes[0].err); ok {
		return nil, errors.New(strings.TrimSpace(e.What + " " + e.Rule))
	}
	return nodes, nil
}

// Master makes a voter of an independent Redis master. The options are copied; of them count the
// address, credentials (also those of a provider), database, TLS, Dialer, OnConnect and ClientName
// ("redlock" by default; a server that refuses it is used without). Timeouts and pools are the
// Locker's own (see [WithNodeTimeout]).
func Master(opt *redis.Options) Node {
	if opt == nil {
		return Node{err: &ConfigError{"node", "nil options", "give the address of a Redis master"}}
	}
	d := redisconn.New(opt)
	if opt.Dialer == nil {
		if err := config.CheckDialled(d.Options.Network, d.Options.Addr); err != nil {
			return Node{err: &ConfigError{"node", "", err.Error()}}
		}
	}
	return Node{dialer: d, where: d.Where()}
}

// Client makes a voter of the master that a client of yours is connected to. Its options are copied;
// the client itself is neither used nor closed.
func Client(c *redis.Client) Node {
	if c == nil {
		return Node{err: &ConfigError{"node", "nil client", "give a connected *redis.Client, or use Master"}}
	}
	opt := c.Options()
	if opt.Addr == "FailoverClient" {
		return Node{err: &ConfigError{
			"node", "failover client",
			"hides which master it talks to, so its vote cannot be trusted; give the group with Sentinel (redis+sentinel://)",
		}}
	}
	own := *opt
	if redisconn.IsDefaultDialer(own.Dialer) {
		own.Dialer = nil
	}
	return Master(&own)
}

// Options returns a copy of the options that the node's connections are made with, credentials
// included; false for a node that is no Redis server.
func (n Node) Options() (*redis.Options, bool) {
	d, ok := n.dialer.(*redisconn.Dialer)
	if !ok {
		return nil, false
	}
	opt := d.Options
	return &opt, true
}

// Cluster gives votes on distinct masters of one Redis Cluster, to be handed to
// [New] alone, or together with votes of other Clusters, groups and masters.
// Three votes on a Cluster of three masters or more make a lock that survives
// the loss of one of them; one vote each on three Clusters survives more.
//
// Names are divided into 64 fixed buckets, each a hash tag in an even part of the slots. With v votes
// bucket k belongs to vote k·v/64, so on a Cluster whose slots are spread as redis-cli spreads them
// the votes of a name lie on v different masters, and two clients never disagree on where they lie.
// Where slots were moved so that two votes of a name meet on one master (its run_id says so, with
// every answer), only one of them counts; the error says to rebalance. A bucket that is moved to
// another master, or whose master is replaced by its replica, abstains until every lease that may have
// been lost has ended: max TTL plus 1 % and 2 s, and 12 s more, in which an old master may still grant
// (hazards H11, a replica that lags, and H12, an old master that goes on). Leases that stand are
// extended there meanwhile. That counts once the old owner has said itself that it is none any more,
// as after a slot was moved and after CLUSTER FAILOVER; where that one is gone, not before the
// quarantine is over, and the other votes carry the leases.
//
// Redirections are not followed: a master that is no longer the owner of a slot
// has not voted, and the owner is looked up again, with a majority of the
// masters. A Locker holds one connection and one goroutine for each bucket that
// its names fall into, and for all 64 where a seal is missing or old; a few per
// bucket on slow links.
//
// Of the options count Addrs, the credentials, TLSConfig, Dialer, OnConnect and
// ClientName; the other nodes are learned from those given. Timeouts and pools
// are the Locker's own; NewClient and ClusterSlots are not used. ReadOnly,
// RouteByLatency and RouteRandomly send commands to replicas, which have no vote,
// and are a *[ConfigError], as are votes outside 1 to 64 and a list without
// addresses; [New] reports these. More votes than the Cluster has masters is one
// too, found when it is first asked. The options are copied.
func Cluster(opt *redis.ClusterOptions, votes int) []Node {
	c, err := cluster.New(opt, votes)
	if err != nil {
		return []Node{{err: (*ConfigError)(err)}}
	}
	return votesOf(c)
}

// votesOf are the votes of a Cluster.
func votesOf(c *cluster.Cluster) []Node {
	var nodes []Node
	for i := range c.Votes {
		v := &cluster.Vote{Cluster: c, Index: i}
		nodes = append(nodes, Node{dialer: v, where: v.Node()})
	}
	return nodes
}

// sites are where some nodes are reached.
func sites(which []Node) []nodeset.Site {
	all := make([]nodeset.Site, len(which))
	for i, n := range which {
		all[i] = nodeset.Site{Dialer: n.dialer, Where: n.where}
	}
	return all
}
