package redlock

import (
	"crypto/tls"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// Sentinel makes one voter of a Sentinel-managed group: its master votes, wherever that is. Three
// groups make a lock that survives the loss of one of them.
//
// The master is the one that a majority of the configured sentinels names:
// those given, and those that they name (two of three, three of five). All are
// asked at once, within the node timeout, before every new connection, once a
// second while the group is in use, and when one of them tells of a switch.
// When a majority names another master, all connections to the old one are
// dropped; and so are they when no majority could be asked for 6 s, from when on the
// group abstains. A server counts only if its own role is master, and if no other one had
// its place since it was sealed: the config epoch and the time for which the sentinels
// have had it tell. Where a majority of them restarted and no client ran meanwhile, it
// abstains until they have had it for as long as after a failover.
//
// A promoted replica may lack locks that its master had granted. It bears no
// seal of its own, so it abstains until every such lease has ended: max TTL plus
// 1 % and 2 s, and 12 s more, in which an old master may go on granting
// (hazards H11, H12). It stops by then only with min-replicas-to-write set, and
// min-replicas-max-lag at most 10 s; without that [Locker.Check] fails and the
// log warns once. Leases that stand are extended there meanwhile. That counts once the old
// master, which is asked once a second, has said itself that it is none any more: after
// SENTINEL FAILOVER the sentinels tell it 8 s later or more. Where it is gone or cut off that
// is not before the quarantine is over. Until then the other votes carry the leases, and
// those of one group alone end with their validity.
//
// Of the options count MasterName, SentinelAddrs, the credentials of both kinds
// (those of the sentinels are their own, and are none unless given), DB,
// TLSConfig, Dialer, OnConnect and ClientName; Dialer is used for the sentinels
// too. TLSConfig is also the sentinels' unless [SentinelTLS] gives another.
// Timeouts and pools are the Locker's own. ReplicaOnly, RouteByLatency and
// RouteRandomly send commands to replicas, which have no vote, and are a
// *[ConfigError], as are an empty name and a list without addresses, or with more
// than 16; [New] reports these. An unknown name and refused credentials are one
// too, found when the sentinels are first asked. The options are copied.
func Sentinel(opt *redis.FailoverOptions, s ...SentinelOption) Node {
	if err := sentinel.CheckOptions(opt); err != nil {
		return Node{err: (*ConfigError)(err)}
	}
	g := &sentinel.Group{Name: opt.MasterName, Addrs: slices.Clone(opt.SentinelAddrs), Database: opt.DB}
	set := sentinelSettings{tls: opt.TLSConfig}
	for _, o := range s {
		if o != nil {
			o(&set)
		}
	}
	g.Wire = &sentinel.Redis{
		Master: redis.Options{
			ClientName: opt.ClientName, Dialer: opt.Dialer, OnConnect: opt.OnConnect,
			Username: opt.Username, Password: opt.Password,
			CredentialsProvider: opt.CredentialsProvider, CredentialsProviderContext: opt.CredentialsProviderContext,
			StreamingCredentialsProvider: opt.StreamingCredentialsProvider,
			TLSConfig:                    opt.TLSConfig, DB: opt.DB,
			ReadBufferSize: opt.ReadBufferSize, WriteBufferSize: opt.WriteBufferSize,
		},
		Sentinel: redis.Options{
			ClientName: opt.ClientName, Dialer: opt.Dialer,
			Username: opt.SentinelUsername, Password: opt.SentinelPassword, TLSConfig: set.tls,
			ReadBufferSize: sentinelBuffer, WriteBufferSize: sentinelBuffer,
		},
	}
	slices.Sort(g.Addrs)
	return Node{dialer: g, where: "sentinel " + g.Name + " " + strings.Join(g.Addrs, ",")}
}

// SentinelOption sets what redis.FailoverOptions has no field for.
type SentinelOption func(*sentinelSettings)

type sentinelSettings struct{ tls *tls.Config }

// SentinelTLS sets the TLS of the connections to the sentinels; nil for none. Unless it is given they
// use that of the masters.
func SentinelTLS(c *tls.Config) SentinelOption {
	return func(s *sentinelSettings) { s.tls = c }
}

// sentinelBuffer is small, since what sentinels say is short.
const sentinelBuffer = 4 << 10

// Endpoint makes one voter of an address that fails over: the primary endpoint of a managed Redis
// (ElastiCache without cluster mode, Memorystore, Azure Cache), a floating IP address, or a proxy in
// front of a master and its replicas. Whatever promotes one of them, the address leads to it from then
// on.
//
// It votes as a [Sentinel] group does, without sentinels: the master is the server that the address
// leads to. A new connection is made before use and every two seconds while the node is in use. If it
// leads to another server, all connections to the old one are dropped; and so are they when none led
// to it for 6 s. The promoted replica may lack locks that its master had granted, so it abstains until
// they have ended: max TTL plus 1 % and 2 s, and 12 s more, in which the old master may go on granting
// to clients that are still led there. A restart costs the same. Leases that stand go on meanwhile if
// the old master itself says that it is none any more, as after a failover by hand.
//
// A master that has not heard of a replica for 5 s may have been replaced, and has no vote
// until the replica is back or the server has given it up (repl-timeout, 60 s). That
// rests on INFO replication. With min-replicas-to-write the server itself takes no locks without
// a replica: set it where the service lets you. Without it an old master that is not
// stopped must be out of reach of new connections when they have led anybody to its
// successor for 6 s.
//
// The options are taken as [Master] takes them.
func Endpoint(opt *redis.Options) Node {
	n := Master(opt)
	if n.err != nil {
		return n
	}
	return endpointOver(n.dialer)
}

// endpointOver makes an address that fails over of any way to a server.
func endpointOver(d backend.Dialer) Node {
	g := &sentinel.Group{Name: d.Node(), Addrs: []string{d.Node()}, Database: d.DB(), Endpoint: d}
	where := d.Node()
	if r, ok := d.(*redisconn.Dialer); ok {
		where = r.Where()
	}
	return Node{dialer: g, where: where}
}
