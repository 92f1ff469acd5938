package redlock

import (
	"crypto/tls"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// Sentinel returns the Node for a group that Redis Sentinel manages. The group has one vote, cast by its current
// master. With three groups the lock survives the loss of one group.
//
// The master is the server that a majority of the sentinels names (two of three, three of five), counting the
// sentinels in opt and those that they report. All sentinels are asked at once, over connections that last 5 s:
// before every new connection to the master, once a second while calls are made or leases are held, and when one
// of them announces a failover or disconnects. An idle Locker does not ask, so its next call first connects and
// asks. When a majority names another master, the connection to the old one is dropped. If no majority has
// answered for 6 s, the group does not vote. A sentinel that knows fewer sentinels than its quorum is no majority.
//
// The majority also confirms the master's process, by its run_id, since a host name can move while the old process runs
// on. Another process neither grants nor renews a lock. Sentinels need up to 10 s to notice a restart, so a restart of the
// master usually ends the leases on a single group.
//
// A server votes only if its own role is master and no other server has replaced it since it was sealed. The Locker
// checks the latter by the config epoch, and by how long the sentinels have known the server as master. So if a majority
// of the sentinels restarted while no client was connected, the group does not vote until they have known the master
// for as long as the quarantine after a failover.
//
// A promoted replica may lack locks that its master had granted. It has no seal of its own, so it does not vote until
// every such lease has expired. That is the long quarantine (docs/quarantine.md#quarantine-lengths), which also covers
// the time that clients need to leave the old master. [Locker.Check] warns, and a warning is logged once, unless
// min-replicas-to-write stops that master too; at a quorum of 1, Check fails. The quarantine is shorter once the old
// master reports that it is a replica, and ends at once if the new master provably has every lock that the old one
// granted.
//
// Existing leases are extended on the new master during that quarantine. The extensions count if the lease had more than
// 6.2 s left when the Locker learnt of that master, as one of the default TTL has after SENTINEL FAILOVER. Otherwise they
// count once the old master, which is polled once a second, confirms that it is no longer a master, or after the
// quarantine. Until then the other votes keep the leases alive, and leases on a single group expire with their validity.
//
// Sentinel copies opt, and uses MasterName, SentinelAddrs, both kinds of credentials, DB, TLSConfig, Dialer,
// OnConnect and ClientName. The sentinels have credentials of their own, by default none. Dialer applies to the
// sentinels too, and so does TLSConfig unless [SentinelTLS] is given. The Locker has its own timeouts and pools.
// [New] reports a *[ConfigError] for an empty MasterName, for no or more than 16 addresses, and for ReplicaOnly,
// RouteByLatency and RouteRandomly, since these send commands to replicas, which do not vote. An unknown master
// name and refused credentials are ConfigErrors too, reported when the sentinels are first asked. A sentinel that
// lacks the name only counts as down if it monitors nothing, or if the Locker has found the master before.
func Sentinel(opt *redis.FailoverOptions, s ...SentinelOption) Node {
	addrs, err := sentinel.Seeds(opt)
	if err != nil {
		return Node{err: (*ConfigError)(err.Fields())}
	}

	g := &sentinel.Group{Name: opt.MasterName, Addrs: addrs, Database: opt.DB}
	set := sentinelSettings{tls: opt.TLSConfig}
	for _, o := range s {
		if o != nil {
			o(&set)
		}
	}

	g.Wire = &sentinel.Redis{
		Master: redisconn.ServerOptions(opt),
		Sentinel: redis.Options{
			ClientName: opt.ClientName, Dialer: opt.Dialer,
			Username: opt.SentinelUsername, Password: redisconn.SentinelPassword(opt), CredentialsProvider: set.credentials, TLSConfig: set.tls,
			ReadBufferSize: sentinelBuffer, WriteBufferSize: sentinelBuffer,
		},
	}

	// The order of the addresses must not change the node's identity, by which New finds duplicates and Shard names
	// groups.
	slices.Sort(g.Addrs)
	return Node{dialer: g, where: "sentinel " + g.Name + " " + strings.Join(g.Addrs, ",")}
}

// SentinelOption is a setting of [Sentinel] for which redis.FailoverOptions has no field.
type SentinelOption func(*sentinelSettings)

type sentinelSettings struct {
	tls         *tls.Config
	credentials func() (username, password string)
}

// SentinelTLS sets the TLS configuration of the connections to the sentinels; nil turns TLS off. By default they
// use the masters' configuration.
func SentinelTLS(c *tls.Config) SentinelOption {
	return func(s *sentinelSettings) { s.tls = c }
}

// sentinelBuffer is the buffer size of a connection to a sentinel. It is small, since sentinels send short replies.
const sentinelBuffer = 4 << 10

// Endpoint returns the Node for a managed primary whose service hides its replicas in INFO replication. A promoted replica
// then looks like a restarted server, while the old master may still grant locks. So an Endpoint is a [Master] whose first
// start, restart or flush costs the long quarantine too (docs/quarantine.md#quarantine-lengths). For a client, write
// Endpoint(rdb.Options()).
//
// That quarantine also tolerates a move to an empty server or a copy that reaches the clients up to 6 s apart. And it lets
// a new connection confirm the server for 6 s, so a busy Locker opens one only every 2 s. Give all clients of an address the
// same form.
//
// Endpoint uses opt as [Master] does.
func Endpoint(opt *redis.Options) Node {
	n := Master(opt)
	if n.err != nil {
		return n
	}

	n.dialer = sentinel.Endpoint{Dialer: n.dialer}
	return n
}
