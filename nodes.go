package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file is the list of nodes: how a Node is made, and how operators seal a list and change it. Package
// nodeset does the work.

// Node is one vote in the quorum: an independent Redis master, or a deployment that acts as one. Make it with
// [Master], [Client], [Universal], [Endpoint], [Sentinel], [Cluster] or [ParseNodes], and pass it to [New]. A Node
// has no connection of its own, and does no I/O before the Locker's first call.
type Node struct {
	dialer backend.Dialer
	// where is the network and address, for finding one that is listed twice.
	where string
	// err is what was wrong with the arguments; New reports it.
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
// redlocktest, the demo and the simulator use it to run the same lock on in-memory nodes.
func NodeOver(d backend.Dialer) Node {
	return Node{dialer: d, where: d.Node()}
}

// ParseNodes returns the nodes for addresses of these forms:
//
//	host  host:port  [::1]:6379                  a Redis master; the default port is 6379
//	redis://user:password@host:port/db           the same, with credentials and a database
//	rediss://user:password@host:port/db?…        the same over TLS
//	unix:///path/to/socket?db=1                  a Redis master on a Unix socket
//	redis+endpoint://host:port/db                an Endpoint: an address that follows a failover
//	rediss+endpoint://host:port/db?…             the same over TLS
//	redis+sentinel://h1:26379,h2,h3/name?db=1    a Sentinel group by master name, one vote; default port 26379
//	rediss+sentinel://h1,h2,h3/name?…            the same over TLS
//	redis+cluster://host:port,host:port?votes=3  votes on a Redis Cluster; 3 by default
//	rediss+cluster://host:port,host:port?…       the same over TLS
//
// See [Endpoint], [Sentinel] and [Cluster] for those deployments. valkey:// and valkeys:// are aliases of
// redis:// and rediss://. Characters that are special in a URL must be percent-encoded in a password. TLS takes
// the parameters ca_file, cert_file with key_file (PEM files), server_name, and skip_verify=true, which trusts
// every certificate. Every address takes password_file in place of a password.
//
// ParseNodes reads these files, and each new connection reads them again, so secrets can be rotated without a
// restart. While a file is missing, empty or cannot be parsed, its last good content is used. A pipe is read once.
//
// For a Sentinel group these parameters, the user and the password apply to the master. The sentinels' own
// credentials are the parameters sentinel_username, and sentinel_password or sentinel_password_file. The sentinels
// use the master's TLS settings, unless sentinel_tls is true or false, or sentinel_ca_file, sentinel_server_name
// and so on are given; then only those apply.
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
			if s.credentials = a.SentinelCredentials; a.OwnTLS {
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

// Master returns the Node for an independent Redis master. It copies opt, and uses the address, the credentials
// (also those of a provider), the database, TLS, Dialer, OnConnect and ClientName. ClientName is "redlock" by
// default; a server that refuses it is used without a client name. The Locker has its own timeouts and pools (see
// [WithNodeTimeout]).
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

// Client returns the Node for the Redis master that c connects to. It copies the options of c, as [Master] does;
// c itself is neither used nor closed. [New] refuses a failover client: use [Sentinel] instead.
func Client(c *redis.Client) Node {
	if c == nil {
		return Node{err: &ConfigError{"node", "nil client", "give a connected *redis.Client, or use Master"}}
	}
	opt := c.Options()
	if opt.Addr == "FailoverClient" {
		return Node{err: &ConfigError{"node", "failover client", hidesMaster}}
	}
	own := *opt
	if redisconn.IsDefaultDialer(own.Dialer) {
		own.Dialer = nil
	}
	return Master(&own)
}

// hidesMaster is why a failover client is refused.
const hidesMaster = "hides which master it talks to, so its vote cannot be trusted; " +
	"give the group with Sentinel (redis+sentinel://), or the client's options with UniversalOptions"

// Universal returns the nodes for the deployment that c connects to: that of [Client] for a single server, and three
// votes for a [Cluster] of any size, as redis+cluster:// gives the command. Read routing (ReadOnly, RouteByLatency,
// RouteRandomly) is cleared in the copy of the options. A struct that embeds a client stands for that client.
//
// c itself is neither used nor closed, so its hooks and the methods of an embedding struct do not see the lock's
// commands: a key prefix that they add has to be given with [WithKeyPrefix].
//
// [New] reports a *[ConfigError] for nil, for a Ring, and for a failover client, which hides its sentinels: use
// [UniversalOptions] for those.
func Universal(c redis.UniversalClient) []Node {
	refuse := func(value, rule string) []Node { return []Node{{err: &ConfigError{"node", value, rule}}} }
	switch inner := redisconn.Unwrap(c).(type) {
	case nil:
		return refuse("nil client", "give a client of redis.NewUniversalClient, or its options with UniversalOptions")
	case *redis.Client:
		return []Node{Client(inner)}
	case *redis.ClusterClient:
		if inner.Options().ClusterSlots != nil {
			return refuse("failover client, or one with ClusterSlots", hidesMaster+", or a Redis Cluster with Cluster")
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
// So several Addrs are never independent masters; list those with [Master] or [ParseNodes], and a managed primary
// with [Endpoint]. opt is copied, and read routing (ReadOnly, RouteByLatency, RouteRandomly) is cleared in the
// copy. [New] reports what is wrong with the options.
func UniversalOptions(opt *redis.UniversalOptions) []Node {
	if opt == nil {
		return []Node{Master(nil)}
	}
	own := *opt // Failover and Cluster write a default into Addrs
	switch {
	case own.MasterName != "":
		own.ReadOnly, own.RouteByLatency, own.RouteRandomly = false, false, false
		return []Node{Sentinel(own.Failover())}
	case len(own.Addrs) > 1 || own.IsClusterMode:
		return clusterOfMasters(*own.Cluster())
	}
	return []Node{Master(own.Simple())}
}

// clusterOfMasters returns the default votes on a Cluster, without the routing of a service's own reads.
func clusterOfMasters(opt redis.ClusterOptions) []Node {
	opt.ReadOnly, opt.RouteByLatency, opt.RouteRandomly = false, false, false
	return Cluster(&opt, config.DefaultVotes)
}

// Options returns a copy of the node's connection options, credentials included. It returns false for a node that
// is not a single Redis server.
func (n Node) Options() (*redis.Options, bool) {
	d, ok := n.dialer.(*redisconn.Dialer)
	if !ok {
		return nil, false
	}
	opt := d.Options
	return &opt, true
}

// Cluster returns votes on one Redis Cluster. Pass them to [New] alone, or together with the nodes of other
// Clusters, Sentinel groups and masters. With three votes on three masters a lock survives the loss of one master;
// with one vote on each of three Clusters it survives more.
//
// Lock names are divided into 64 fixed buckets, each a hash tag in an equal part of the slots. With v votes,
// bucket k belongs to vote k·v/64. So if the slots are spread as redis-cli --cluster create spreads them, the votes
// of a lock are on v different masters, and clients never disagree on where they are. After a resharding, or with
// fewer masters than votes, several votes of a lock may be on one master. They all count, and fail together: at
// worst the lock behaves as with one vote. [Locker.Check] says for which share of the names that is so, and which
// slots to move.
//
// A bucket that moves to another master, or whose master is replaced by its replica, does not vote until every
// lease that it may have lost has expired, since the replica may lag. That quarantine lasts max TTL plus 1 % and
// 2 s, and 12 s more, in which the old master may still grant locks. Existing leases are extended on the new
// master meanwhile. Those extensions count once the old master has confirmed that it no longer owns the slot, as
// it does after a slot migration and after CLUSTER FAILOVER. If the old master is gone, they count only after the
// quarantine, and the other votes keep the leases alive.
// The quarantine is shorter once the old master says that it is a replica, and ends at once if the new master has
// all that the old one granted.
//
// Redirections are not followed: a master that no longer owns a slot has not voted, and the owner is looked up
// again from a majority of the masters. A bucket votes only if such a majority has named its master within the
// last 6 s. The masters are asked every 2 s while calls are made, and before the first call after a rest. A Locker
// keeps one connection to each master, and one goroutine for each bucket that it has used. A Cluster's only master
// confirms itself, so it needs min-replicas-to-write.
//
// Cluster copies opt, and uses Addrs, the credentials, TLSConfig, Dialer, OnConnect and ClientName; it discovers
// the other servers from Addrs. The Locker has its own timeouts and pools, and NewClient and ClusterSlots are not
// used. [New] reports a *[ConfigError] for votes outside 1 to 64, for empty Addrs, and for ReadOnly,
// RouteByLatency and RouteRandomly, which send commands to replicas, and replicas do not vote.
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
func sites(nodes []Node) []nodeset.Site {
	all := make([]nodeset.Site, len(nodes))
	for i, n := range nodes {
		all[i] = nodeset.Site{Dialer: n.dialer, Where: n.where}
	}
	return all
}

// Init prepares new nodes, so that they grant locks at once. It writes their seal, the key by which clients see
// that a node has kept its data. The caller vouches that nobody can hold a lock there. Without Init a new
// deployment grants no locks for one quarantine (max TTL plus 1 % and 2 s), which starts when every node has
// answered the first request.
//
// The quarantine is skipped only if all nodes answer, none has a seal and none has keys under the prefix. If some
// nodes have a seal, a node without one has lost its data: it gets the ordinary quarantine, and Init returns an
// error that matches [ErrQuarantined]. If all nodes are already sealed for these settings, Init does nothing and
// returns nil. Still, do not call it at start-up: nodes that have all restarted empty look new, so Init would skip
// their quarantine, and two processes could hold one lock.
//
// Other errors are a *[QuorumError] if a node does not answer, and [ErrConfig] for seals of other settings and
// for keys under the prefix; nothing is written then. Concurrent calls with the same settings all succeed.
func (l *Locker) Init(ctx context.Context) error { return l.nodes.Init(ctx, false) }

// InitForce prepares new nodes as [Locker.Init] does, even if they have keys under the prefix. Use it for a
// server that keeps other data there, or the locks of another library during a migration. The caller vouches that
// no holder of this library's locks is alive.
func (l *Locker) InitForce(ctx context.Context) error { return l.nodes.Init(ctx, true) }

// SealReport is the result of [Locker.Seal] for one node. For a vote on a Cluster it covers all buckets of the vote.
type SealReport struct {
	Node       string
	Sealed     bool          // true if it got a new seal during the call; false if there was nothing to do, or see Err
	Quarantine time.Duration // what is left of its quarantine; 0 without one
	Err        error         // why it may still need a seal; nil if it has one
}

// Seal gives a new seal to every node, and every bucket of a Cluster, that needs one. Call it after a restart or a
// failover: the quarantine then begins at once, and not with the next acquire, which would have to wait for it.
// Seal takes no lock. It is safe at any time, and repeating it does not prolong a quarantine. New nodes get a
// quarantine too, since they look like nodes that restarted empty; call [Locker.Init] first to spare them that.
//
// While a node does not answer, is loading its data or refuses its seal, Seal tries again for as long as wait. It
// does not wait for a wrong setting ([ErrConfig]), nor for a quarantine to end.
//
// The reports are in the order of the Locker's nodes. The error is nil if all nodes have their seals, and else
// has a *[NodeError] for each that may not. If ctx ends or the Locker is closed, there are no reports.
func (l *Locker) Seal(ctx context.Context, wait time.Duration) ([]SealReport, error) {
	all, err := l.nodes.SealAll(ctx, wait)
	if err != nil {
		return nil, err
	}
	reports := make([]SealReport, len(all))
	var failed *multierror.Error
	for i, r := range all {
		if reports[i] = SealReport(r); r.Err != nil {
			failed = appendNode(failed, r.Node, "seal", r.Err)
		}
	}
	return reports, failed.ErrorOrNil()
}

// Reseal adds nodes to a deployment, or changes its max TTL or mode, to those of this Locker. It is a
// [Locker.Reconfigure] that keeps the list version and all old nodes. Repeat it until it returns nil; each call
// begins a quarantine. To go back before it is complete, call it with the old nodes and settings. No lock is granted until the quarantine
// ends, and clients with the old settings get [ErrConfig]. On empty nodes it begins a deployment with a quarantine.
//
// An old node that is missing from the list is taken for dead. If it still runs, two processes could hold one lock.
//
// Errors are a *[QuorumError] if a node does not answer, and [ErrConfig] for fewer nodes than the seals name, for
// another list version, for retired nodes, and while a ticket stands that the new settings could not redeem.
func (l *Locker) Reseal(ctx context.Context) error { return l.nodes.Reseal(ctx) }

// Reconfigure moves a deployment from another list of nodes to this Locker's. It closes every node of both lists,
// and copies fencing counters, run records and crash pauses to the new one. Then it opens the new list, with a
// quarantine that outlasts every lease of the old one, and retires the nodes that leave. So clients of different
// lists never hold the same lock together. Existing leases end within their TTL.
//
// In a move to a Cluster, the records of a lock with [WithBucket] reach their bucket only if this Locker has that option.
//
// from is the complete old list. Every node of both lists must answer, except those in gone: nodes of the old
// list that are shut down for good. They must be fewer than a quorum of the old list, and not in the new one. The
// new list's version ([WithListVersion]) must be above the old one's; clients of the old list get [ErrConfig]
// from then on.
//
// Repeat the call until it returns nil, and give clients the new list only then. A finished change is left alone.
// If a new node dies meanwhile, shut it down and repeat the call with an empty server in its place. Until the new
// list is opened, [Locker.UndoReconfigure] rolls the change back. If the new max TTL is below the old one, a node
// that restarts during the quarantine learns its length from the others: do not restart all nodes until it ends.
//
// Errors are a *[QuorumError] if a node does not answer, and [ErrConfig] if the change is not safe: the old list
// has moved elsewhere, a later change has overtaken this one, a new node has a seal of its own, a ticket stands,
// or the new clocks are so far behind that fencing tokens would fall. The error says what to do, and whether
// nodes are closed.
func (l *Locker) Reconfigure(ctx context.Context, from []Node, gone ...Node) error {
	if err := errors.Join(checkOptionalNodes(from), checkOptionalNodes(gone)); err != nil {
		return err
	}
	return l.nodes.Reconfigure(ctx, sites(from), sites(gone))
}

// UndoReconfigure cancels a [Locker.Reconfigure] that has not opened the new list. This Locker must have the old
// list, with the old version. to is the list that Reconfigure was moving to, and gone are the nodes of either
// list that are shut down for good. The undo closes both lists first, so that a Reconfigure that is still running
// elsewhere cannot open the new one meanwhile. The old list's nodes get their seal back, with a quarantine; the
// others are retired, and a later Reconfigure may use them again. If no change was begun, it does nothing.
//
// It returns nil only if most nodes of the old list have its seal in force. It fails with [ErrConfig] if the new list was opened: finish
// the change then, and make another one to go back.
func (l *Locker) UndoReconfigure(ctx context.Context, to []Node, gone ...Node) error {
	if err := errors.Join(checkOptionalNodes(to), checkOptionalNodes(gone)); err != nil {
		return err
	}
	return l.nodes.UndoReconfigure(ctx, sites(to), sites(gone))
}

// Retire takes all nodes of this Locker out of whatever list they belonged to: each gets a seal that no client
// accepts. Use it for a node that leaves its deployment but stays up. Retire the node first, and give clients the
// new list afterwards: while both lists have all their nodes, two clients can hold one lock. A client that lists a
// retired node acquires no lock ([ErrConfig]) until it has the new list; its leases go on while a quorum is left.
//
// All nodes must answer, and the call may be repeated. A retired node must not lose its data while clients of its
// old list still run: shut the node down, or stop those clients.
func (l *Locker) Retire(ctx context.Context) error { return l.nodes.Retire(ctx) }

// checkOptionalNodes refuses what is no list of nodes; an empty one may be.
func checkOptionalNodes(nodes []Node) error {
	if len(nodes) == 0 {
		return nil
	}
	return checkNodes(nodes)
}
