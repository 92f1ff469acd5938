package redlock

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file has the constructors of Node. Sentinel and Endpoint are in sentinel.go.

// Node is one vote in the quorum: an independent Redis master, or a deployment that acts as one. Create it with
// [Master], [Client], [Universal], [Endpoint], [Sentinel], [Cluster] or [ParseNodes], and pass it to [New]. A Node
// has no connection of its own, and does no I/O before the Locker's first call.
type Node struct {
	dialer backend.Dialer
	// where identifies the server by network and address, so that New can reject a node that is listed twice.
	where string
	// err is the error in the constructor's arguments. New returns it.
	err error
}

// String returns the node's name, without credentials.
func (n Node) String() string {
	if n.dialer == nil {
		return "(no node)"
	}
	return n.dialer.Node()
}

// NodeOver returns a Node over any transport. The type of its parameter is internal to this module: package
// redlocktest, the demo and the tests use it to run the same lock on in-memory nodes.
func NodeOver(d backend.Dialer) Node {
	return Node{dialer: d, where: d.Node()}
}

// ParseNodes returns the nodes for addresses of these forms:
//
//	host  host:port  :port  [::1]:6379           a Redis master; the defaults are localhost and 6379
//	redis://user:password@host:port/db           the same, with credentials and a database
//	rediss://user:password@host:port/db?…        the same over TLS
//	unix:///path/to/socket?db=1                  a Redis master on a Unix socket
//	redis+endpoint://host:port/db                an Endpoint: a primary that hides its replicas
//	rediss+endpoint://host:port/db?…             the same over TLS
//	redis+sentinel://h1:26379,h2,h3/name?db=1    a Sentinel group by master name, one vote; default port 26379
//	redis+sentinel://h1:26379,h2,h3/name/1       the same, with the database in the path
//	rediss+sentinel://h1,h2,h3/name?…            the same over TLS
//	redis+cluster://host:port,host:port?votes=3  votes on a Redis Cluster; 3 by default
//	redis+cluster://host:port,host:port/2        the same in a database, on Valkey 9; also as ?db=2
//	rediss+cluster://host:port,host:port?…       the same over TLS
//
// See [Endpoint], [Sentinel] and [Cluster] for those deployments. valkey:// and valkeys:// are aliases of
// redis:// and rediss://. Characters that are special in a URL must be percent-encoded in a password. TLS takes
// the parameters ca_file, cert_file with key_file (PEM files), server_name, and skip_verify=true, which trusts
// every certificate. Every address takes password_file in place of a password, and auth_empty_password=true for a user
// that has none. Parameters that only tune another client, such as protocol, pool_size and route_by_latency, are
// ignored, so the application's own URL can be given. Any other parameter is an error.
//
// ParseNodes reads these files, and each new connection reads them again, so secrets can be rotated without a
// restart. While a file is missing, empty or cannot be parsed, its last good content is used. A pipe is read once.
//
// For a Sentinel group these parameters, the user and the password apply to the master. The sentinels' own
// credentials are the parameters sentinel_username, and sentinel_password, sentinel_password_file or
// sentinel_auth_empty_password. Connections to the sentinels use the master's TLS settings, unless the address has
// sentinel_tls (true or false), sentinel_ca_file, sentinel_server_name or the like. In that case only the sentinel_
// parameters apply to them.
//
// An empty host, as in redis://:6379, is an error, since it usually comes from a variable that is not set.
//
// ParseNodes does no network I/O. All bad addresses are reported together, each as a *[ConfigError] with its
// index in the list, counted from 0. No error shows a user name, a password or the value of a parameter.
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

// parseNode returns the nodes for one address; a Cluster has several. The text of an error is the Rule of a ConfigError,
// and does not contain the address.
func parseNode(url string) ([]Node, error) {
	a, err := config.Parse(url)
	if err != nil {
		return nil, err
	}

	var nodes []Node
	switch {
	case a.Cluster != nil:
		nodes = votesOn(a.Cluster, a.Votes, a.ClusterDB())
	case a.Group != nil:
		nodes = []Node{Sentinel(a.Group, func(s *sentinelSettings) {
			s.credentials = a.SentinelCredentials
			if a.OwnTLS {
				s.tls = a.SentinelTLS
			}
		})}
	case a.Moves:
		nodes = []Node{Endpoint(a.Server)}
	default:
		nodes = []Node{Master(a.Server)}
	}

	// ParseNodes makes its own ConfigError, with the index and the address, so only the text is passed on.
	if e, ok := errtype.As[*ConfigError](nodes[0].err); ok {
		return nil, errors.New(strings.TrimSpace(e.What + " " + e.Rule))
	}
	return nodes, nil
}

// Master returns the Node for an independent Redis master. It copies opt, and uses the address, the credentials
// (also those of a provider, and AuthEmptyPassword), the database, TLS, Dialer, OnConnect and ClientName. ClientName is
// "redlock" by default; a server that refuses it is used without a client name. The Locker has its own timeouts and
// pools (see [WithNodeTimeout]).
//
// The address may come to lead to another server, as that of a managed primary does. So a vote needs a new connection that
// has reached the server at most 2 s earlier. A busy Locker opens one every 1.3 s in the background, and a call after a rest
// waits for one. The node does not vote while new connections fail, as at maxclients.
//
// Nor does it vote while INFO replication shows a replica that has been silent for 5 s, which may have been promoted. That
// lasts until the replica is back or the server drops it (repl-timeout, 60 s).
//
// A promoted replica may lack locks that its master had granted, so it gets the long quarantine
// (docs/quarantine.md#quarantine-lengths). That is shorter once the old master reports that it is a replica, which also lets
// existing leases continue. It ends at once if the new master provably has every lock that the old one granted.
//
// Set min-replicas-to-write if you can, and restart a replaced server before the address leads back to it.
// docs/assumptions.md lists the failovers that allow two holders otherwise. Use [Endpoint] if the service hides its replicas.
func Master(opt *redis.Options) Node {
	if opt == nil {
		return Node{err: &ConfigError{"node", "nil options", "give the address of a Redis master"}}
	}

	d := redisconn.New(opt)
	n := Node{dialer: d, where: d.Where()} // the address as it was written, like the node's name
	if opt.Dialer == nil && d.Options.Network == "tcp" {
		switch addr, err := config.HostPort(d.Options.Addr, config.ServerPort); {
		case err == nil:
			d.Options.Addr = addr
		case !errors.Is(err, config.ErrNoHost): // ":", as from unset variables, is one node that is down
			return Node{err: &ConfigError{"node", "", err.Error()}}
		}
	}
	return n
}

// Client returns the Node for the Redis master that c connects to. It copies the options of c, and follows the address,
// as [Master] does. It sends no command through c, and does not close it.
//
// A failover client becomes a [Sentinel] group, also with ReplicaOnly. It does not show its sentinels, so the first call
// listens for 2.3 s to their announcements (channel __sentinel__:hello) on the server that the Dialer of c reaches.
// Later Lockers over c do not wait. A majority of the sentinels, and at least two, must name the master. Sentinels and
// masters are dialled directly at their announced addresses, with the TLSConfig of c, and sentinels that ask for a
// password get the master's. Close c after the Locker, or go-redis may reopen its connection to a sentinel.
//
// Use Sentinel or [UniversalOptions] instead if there is only one sentinel, if the sentinels have a password of their own
// or need a custom Dialer, if the user may not subscribe to that channel, or if the master is monitored under two names.
// Calls then report a *[ConfigError] that says so. The node's name, such as failover-client-1, holds only in this process,
// so [Shard] needs [WithGroupName], and changes of the nodes, such as [Locker.Reconfigure], need Sentinel.
func Client(c *redis.Client) Node {
	if c == nil {
		return Node{err: &ConfigError{"node", "nil client", "give a connected *redis.Client, or use Master"}}
	}
	if sentinel.IsFailoverClient(c) {
		return NodeOver(sentinel.OfClient(c))
	}

	// The default dialer of go-redis is bound to the client's DialTimeout, but the Locker has its own timeouts.
	own := *c.Options()
	if redisconn.IsDefaultDialer(own.Dialer) {
		own.Dialer = nil
	}
	return Master(&own)
}

// Universal returns the nodes for the deployment that c connects to: one node for a single server or a Sentinel group,
// as [Client] does, or three votes for a [Cluster] of any size, as a redis+cluster:// address does. It copies the options
// of c, without read routing (ReadOnly, RouteByLatency, RouteRandomly). If c is a struct that embeds a client, that
// client is used.
//
// c itself is neither used nor closed, so its hooks and the methods of an embedding struct do not see the lock's
// commands. If they add a key prefix, give that prefix with [WithKeyPrefix]. go-redis does not show a client's hooks, so
// a DialHook that leads to another server must become the Dialer of its options.
//
// [New] reports a *[ConfigError] for nil, for a Ring, and for a client with ClusterSlots. It also does so for a client of
// redis.NewFailoverClusterClient with a DB or OnConnect, which hides its database: pass its options to [UniversalOptions].
func Universal(c redis.UniversalClient) []Node {
	refuse := func(value, rule string) []Node { return []Node{{err: &ConfigError{"node", value, rule}}} }
	switch inner := redisconn.Unwrap(c).(type) {
	case nil:
		return refuse("nil client", "give a client of redis.NewUniversalClient, or its options with UniversalOptions")
	case *redis.Client:
		return []Node{Client(inner)}
	case *redis.ClusterClient:
		if sentinel.IsFailoverCluster(inner) {
			g, err := sentinel.OfCluster(inner)
			if err != nil {
				return refuse(err.Value, err.Rule)
			}
			return []Node{NodeOver(g)}
		}
		if inner.Options().ClusterSlots != nil {
			return refuse("client with ClusterSlots", "hides which master it talks to, so its vote cannot be trusted; give its servers with Master, Sentinel or Cluster")
		}
		return clusterOfMasters(*inner.Options())
	case *redis.Ring:
		return refuse("Ring", "moves keys to another shard while one is down, so two could hold one lock; give one of its servers, or three, each with Master")
	default:
		return refuse(fmt.Sprintf("%T", inner), "does not show its servers; give the *redis.Client or *redis.ClusterClient inside it, or its options with UniversalOptions")
	}
}

// UniversalOptions returns the nodes for the deployment that redis.NewUniversalClient(opt) would connect to:
//
//	a MasterName                       a Sentinel group, one vote
//	several Addrs, or IsClusterMode    a Cluster, three votes
//	otherwise                          a Master
//
// Several Addrs are therefore never independent masters. List those with [Master] or [ParseNodes]. opt is copied,
// without read routing (ReadOnly, RouteByLatency, RouteRandomly). [New] reports invalid options.
func UniversalOptions(opt *redis.UniversalOptions) []Node {
	if opt == nil {
		return []Node{Master(nil)}
	}

	own := *opt // Failover and Cluster write a default into Addrs
	switch {
	case own.MasterName != "":
		own.ReadOnly = false
		own.RouteByLatency = false
		own.RouteRandomly = false
		return []Node{Sentinel(own.Failover())}
	case len(own.Addrs) > 1 || own.IsClusterMode:
		return clusterOfMasters(*own.Cluster())
	}
	return []Node{Master(own.Simple())}
}

// clusterOfMasters returns the default number of votes on a Cluster. It clears the read routing in opt, which is meant
// for the application's own reads.
func clusterOfMasters(opt redis.ClusterOptions) []Node {
	opt.ReadOnly = false
	opt.RouteByLatency = false
	opt.RouteRandomly = false
	return Cluster(&opt, config.DefaultVotes)
}

// Options returns a copy of the node's connection options, credentials included. It returns false for a node that
// is not a plain Redis server, such as a Sentinel group, an Endpoint or a vote on a Cluster. For auth_empty_password in
// an address, Password is a stand-in, which a user with nopass accepts.
func (n Node) Options() (*redis.Options, bool) {
	d, ok := n.dialer.(*redisconn.Dialer)
	if !ok {
		return nil, false
	}
	opt := d.Options
	return &opt, true
}

// Cluster returns the given number of nodes (votes) on one Redis Cluster. Pass them to [New] alone, or together with
// the nodes of other Clusters, Sentinel groups and masters. With three votes on three masters a lock survives the loss
// of one master; with one vote on each of three Clusters it survives the loss of a whole Cluster.
//
// Lock names hash to 64 fixed buckets, whose hash tags are spread evenly over the slots. With v votes, bucket k belongs
// to vote k·v/64, so clients never disagree on where a lock's votes are. If the slots are spread as redis-cli --cluster
// create spreads them, the votes of a lock are on v different masters. After a resharding, or with fewer masters than
// votes, several votes of a lock may be on one master. They all count, but fail together: at worst the lock behaves as
// with one vote. [Locker.Check] reports which share of the names is affected, and which slots to move.
//
// If a bucket moves to another master, or its master is replaced by a replica, which may lag, the bucket does not vote
// until every lease that it may have lost has expired. That is the long quarantine, since the old master may still grant
// locks for a while (docs/quarantine.md#quarantine-lengths). It is shorter once the old master reports that it is a replica,
// and ends at once if the new master provably has every lock that the old one granted.
//
// Existing leases are extended on the new master during the quarantine. The extensions count once the old master has
// confirmed that it no longer owns the slot, as it does after a slot migration and after CLUSTER FAILOVER. If the old
// master is gone, they count only after the quarantine, and the other votes keep the leases alive.
//
// Redirections are not followed: the reply of a master that no longer owns the slot is not a vote, and the Locker asks
// the masters for the new owner. A bucket votes only if a majority of the masters has named its owner within the last
// 6 s. They are asked every 2 s while calls are made, and before the first call after an idle period. In a Cluster with
// one master, that master confirms itself, so it needs min-replicas-to-write. A Locker keeps one connection to each
// master, and one goroutine for each bucket that it has used.
//
// Cluster copies opt, and uses Addrs, the credentials, TLSConfig, Dialer, OnConnect and ClientName; it discovers
// the other servers from Addrs. If NewClient is set, it is called for each member, and the options of the client that it
// returns are used for that member; that client is then closed, unless a second call returns the same.
// A member is reached by its IP address or its host name,
// or at a host of Addrs if it announces a loopback address. The Locker has its own timeouts and pools, and
// ClusterSlots is not used. On Valkey 9, NewClient may set a DB; the lock's other clients must then select the same.
//
// [New] reports a *[ConfigError] for votes outside 1 to 64, for empty Addrs, and for ReadOnly,
// RouteByLatency and RouteRandomly, since these send commands to replicas, which do not vote.
func Cluster(opt *redis.ClusterOptions, votes int) []Node { return votesOn(opt, votes, 0) }

// votesOn is Cluster for options that are known to select the database db.
func votesOn(opt *redis.ClusterOptions, votes, db int) []Node {
	c, err := cluster.New(opt, votes)
	if err != nil {
		return []Node{{err: (*ConfigError)(err.Fields())}}
	}
	c.DB = db

	var nodes []Node
	for i := range c.Votes {
		v := &cluster.Vote{Cluster: c, Index: i}
		nodes = append(nodes, Node{dialer: v, where: v.Where()})
	}
	return nodes
}

// sites converts nodes to the type that package nodeset uses.
func sites(nodes []Node) []nodeset.Site {
	all := make([]nodeset.Site, len(nodes))
	for i, n := range nodes {
		all[i] = nodeset.Site{Dialer: n.dialer, Where: n.where}
	}
	return all
}
