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
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file has the constructors of Node (Sentinel and Endpoint are in sentinel.go), and the methods with which
// operators seal and change a list of nodes. Package nodeset implements those methods.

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
// credentials are the parameters sentinel_username, and sentinel_password or sentinel_password_file. Connections to the
// sentinels use the master's TLS settings, unless the address has sentinel_tls (true or false), sentinel_ca_file,
// sentinel_server_name or the like. In that case only the sentinel_ parameters apply to them.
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

// hidesMaster is the Rule of the ConfigError for a failover client.
const hidesMaster = "hides which master it talks to, so its vote cannot be trusted; " +
	"give the group with Sentinel (redis+sentinel://), or the client's options with UniversalOptions"

// Universal returns the nodes for the deployment that c connects to: one node for a single server, as [Client] does, or
// three votes for a [Cluster] of any size, as a redis+cluster:// address does. It copies the options of c, without read
// routing (ReadOnly, RouteByLatency, RouteRandomly). If c is a struct that embeds a client, that client is used.
//
// c itself is neither used nor closed, so its hooks and the methods of an embedding struct do not see the lock's
// commands. If they add a key prefix, give that prefix with [WithKeyPrefix].
//
// [New] reports a *[ConfigError] for nil, for a Ring, and for a failover client, which hides its sentinels. Instead of
// a failover client, pass its options to [UniversalOptions] or [Sentinel].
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
// Several Addrs are therefore never independent masters. List those with [Master] or [ParseNodes], and a managed
// primary with [Endpoint]. opt is copied, without read routing (ReadOnly, RouteByLatency, RouteRandomly). [New] reports
// invalid options.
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

// clusterOfMasters returns the default number of votes on a Cluster. It clears the read routing in opt, which is meant
// for the application's own reads.
func clusterOfMasters(opt redis.ClusterOptions) []Node {
	opt.ReadOnly, opt.RouteByLatency, opt.RouteRandomly = false, false, false
	return Cluster(&opt, config.DefaultVotes)
}

// Options returns a copy of the node's connection options, credentials included. It returns false for a node that
// is not a plain Redis server, such as a Sentinel group, an Endpoint or a vote on a Cluster.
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
// until every lease that it may have lost has expired. That quarantine lasts max TTL plus 1 % and 2 s, and 12 s more,
// in which the old master may still grant locks. It is shorter once the old master reports that it is a replica, and
// ends at once if the new master provably has every lock that the old one granted.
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
// the other servers from Addrs. The Locker has its own timeouts and pools, and NewClient and ClusterSlots are not
// used. [New] reports a *[ConfigError] for votes outside 1 to 64, for empty Addrs, and for ReadOnly,
// RouteByLatency and RouteRandomly, since these send commands to replicas, which do not vote.
func Cluster(opt *redis.ClusterOptions, votes int) []Node {
	c, err := cluster.New(opt, votes)
	if err != nil {
		return []Node{{err: (*ConfigError)(err)}}
	}
	return votesOf(c)
}

// votesOf returns a Node for each vote on c.
func votesOf(c *cluster.Cluster) []Node {
	var nodes []Node
	for i := range c.Votes {
		v := &cluster.Vote{Cluster: c, Index: i}
		nodes = append(nodes, Node{dialer: v, where: v.Node()})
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

// Init prepares new nodes, so that they grant locks at once. It writes their seal, the key that shows clients that a
// node has kept its data. The caller must be sure that nobody holds a lock on these nodes. Without Init a new
// deployment grants no locks for one quarantine (max TTL plus 1 % and 2 s), which starts when every node has
// answered the first request.
//
// The quarantine is skipped only if all nodes answer, none has a seal and none has keys under the prefix. If some
// nodes have a seal, a node without one has lost its data: it gets the ordinary quarantine, and Init returns an
// error that matches [ErrQuarantined]. If all nodes are already sealed for these settings, Init does nothing and
// returns nil. Even so, do not call Init at every start: nodes that have all restarted empty look new, so Init would
// skip their quarantine, and two processes could hold one lock.
//
// Other errors are a *[QuorumError] if a node does not answer, and [ErrConfig] for seals of other settings and
// for keys under the prefix; nothing is written then. Concurrent calls with the same settings all succeed.
func (l *Locker) Init(ctx context.Context) error { return l.nodes.Init(ctx, false) }

// InitForce prepares new nodes as [Locker.Init] does, even if they have keys under the prefix. Use it for a
// server that keeps other data there, or the locks of another library during a migration. The caller must be sure
// that no process holds a lock of this library on these nodes.
func (l *Locker) InitForce(ctx context.Context) error { return l.nodes.Init(ctx, true) }

// SealReport is the result of [Locker.Seal] for one node. For a vote on a Cluster it covers all buckets of the vote.
type SealReport struct {
	Node       string
	Sealed     bool          // the node got a new seal during the call; false if it needed none, or see Err
	Quarantine time.Duration // the remaining quarantine; 0 if there is none
	Err        error         // why the node may still need a seal; nil if it has one
}

// Seal writes a new seal on every node, and every bucket of a Cluster, that needs one. Call it after a restart or a
// failover, so that the quarantine begins at once, and not with the next acquire, which would have to wait for it.
// Seal takes no lock. It is safe at any time, and repeating it does not prolong a quarantine. New nodes are quarantined
// too, since they look like nodes that restarted empty; call [Locker.Init] first to avoid that.
//
// If a node does not answer, is loading its data or refuses its seal, Seal retries for up to wait. It does not retry
// after a configuration error ([ErrConfig]), and does not wait for a quarantine to end.
//
// The reports are in the order of the Locker's nodes. The error is nil if all nodes are sealed, and otherwise has a
// *[NodeError] for each node that may not be. If ctx is done or the Locker is closed, there are no reports.
func (l *Locker) Seal(ctx context.Context, wait time.Duration) ([]SealReport, error) {
	all, err := l.nodes.SealAll(ctx, clock.Bound(wait))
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

// Reseal adds nodes to a deployment, or changes its max TTL or mode ([WithBestEffort]), so that it matches this Locker.
// It works like a [Locker.Reconfigure] that keeps the list version and all old nodes. Repeat the call until it returns
// nil; each call begins a quarantine. No lock is granted until the quarantine ends, and clients with the old settings
// get [ErrConfig]. To roll back an unfinished change, call Reseal on a Locker with the old nodes and settings. On empty
// nodes, Reseal creates a deployment that starts with a quarantine.
//
// An old node that is missing from the list is assumed to be dead. If it still runs, two processes could hold one lock.
//
// Reseal returns a *[QuorumError] if a node does not answer. The error matches [ErrConfig] if the list has fewer nodes
// than the seals record, the list version differs, a node is retired, or an outstanding ticket could not be redeemed
// with the new settings.
func (l *Locker) Reseal(ctx context.Context) error { return l.nodes.Reseal(ctx) }

// Reconfigure moves a deployment from another list of nodes to this Locker's. It first closes every node of both lists,
// so that none grants locks, and copies fencing counters, run records and crash pauses to the new list. Then it opens
// the new list, with a quarantine that outlasts every lease of the old one, and retires the nodes that are no longer
// listed. So clients of different lists never hold the same lock together. Existing leases end within their TTL.
//
// In a move to a Cluster, the records of a lock that uses [WithBucket] are copied to the right bucket only if this
// Locker has the same option.
//
// from is the complete old list. Every node of both lists must answer, except those in gone: nodes of the old
// list that are shut down for good. They must be fewer than a quorum of the old list, and not in the new one. The
// new list's version ([WithListVersion]) must be above the old one's; clients of the old list get [ErrConfig]
// from then on.
//
// Repeat the call until it returns nil, and give clients the new list only then. Repeating a finished change does
// nothing. If a new node dies meanwhile, shut it down and repeat the call with an empty server in its place. Until the
// new list is opened, [Locker.UndoReconfigure] rolls the change back. If the new max TTL is below the old one, a node
// that restarts during the quarantine learns its length from the others: do not restart all nodes until it ends.
//
// Reconfigure returns a *[QuorumError] if a node does not answer. The error matches [ErrConfig] if the change is not
// safe: the old list was moved elsewhere, a later change has superseded this one, a new node already has its own seal, a
// ticket is outstanding, or the new nodes' clocks are so far behind that fencing tokens would decrease. The message says
// what to do, and whether nodes are closed.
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
// others are retired, and a later Reconfigure may use them again. If no change was begun, the call does nothing.
//
// UndoReconfigure returns nil only if a majority of the old list's nodes has that list's seal again. If the new list was
// already opened, the error matches [ErrConfig]: finish the change, and then move back with another Reconfigure.
func (l *Locker) UndoReconfigure(ctx context.Context, to []Node, gone ...Node) error {
	if err := errors.Join(checkOptionalNodes(to), checkOptionalNodes(gone)); err != nil {
		return err
	}
	return l.nodes.UndoReconfigure(ctx, sites(to), sites(gone))
}

// Retire removes all nodes of this Locker from whichever list they belonged to, by giving each a seal that no client
// accepts. Use it for a node that leaves its deployment but stays up. Retire the node first, and give clients the
// new list afterwards: while all nodes of both lists vote, two clients can hold one lock. A client that lists a retired
// node acquires no lock ([ErrConfig]) until it has the new list. Its existing leases continue while a quorum is left.
//
// All nodes must answer, and the call may be repeated. A retired node must not lose its data while clients of its
// old list still run: shut the node down, or stop those clients.
func (l *Locker) Retire(ctx context.Context) error { return l.nodes.Retire(ctx) }

// checkOptionalNodes is checkNodes for a list that may be empty.
func checkOptionalNodes(nodes []Node) error {
	if len(nodes) == 0 {
		return nil
	}
	return checkNodes(nodes)
}
