package sentinel

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file makes a Group of a go-redis failover client, which shows neither its sentinels nor its master's name. The
// lock needs both, because it asks a majority where go-redis trusts one sentinel. Sentinels publish both in their hello
// messages. hello.go reads those on the server that the client leads to, and search.go uses them for lookups.

// ClientAdvice names what works in place of a failover client.
const ClientAdvice = "in place of the client give the options that it was made from: redlock.Sentinel(failoverOptions), without read routing, " +
	`or redlock.UniversalOptions(universalOptions), or in package redsync redsync.Address("redis+sentinel://:PASSWORD@HOST1,HOST2,HOST3/NAME?db=0&sentinel_password=PASSWORD")`

const clientPrefix = "failover-client-"

// IsClientName reports whether where, the address of a node, is the name of a failover client. Such a name means
// nothing to other processes.
func IsClientName(where string) bool { return strings.HasPrefix(where, clientPrefix) }

// knownClient is what all Lockers over one failover client share, so that only the first waits for the hellos. It must
// not refer to the client, which could then never be collected.
type knownClient struct {
	name      string
	confirmed atomic.Pointer[roster] // nil until a majority has named a master
}

var (
	knownClients sync.Map // of *knownClient, by a weak pointer to the client
	clientCount  atomic.Int64
)

// register returns the entry of c in knownClients, which it adds if there is none.
func register[T any](c *T) *knownClient {
	key := weak.Make(c)
	known, ok := knownClients.Load(key)
	if !ok {
		known, _ = knownClients.LoadOrStore(key, &knownClient{name: fmt.Sprint(clientPrefix, clientCount.Add(1))})
		runtime.AddCleanup(c, knownClients.Delete, any(key))
	}
	return known.(*knownClient)
}

// IsFailoverClient reports whether redis.NewFailoverClient has made c.
func IsFailoverClient(c *redis.Client) bool { return c.Options().Addr == "FailoverClient" }

// IsFailoverCluster reports whether redis.NewFailoverClusterClient has made c. Only the name of its ClusterSlots
// function tells it from a client that the user shards by hand.
func IsFailoverCluster(c *redis.ClusterClient) bool {
	f := runtime.FuncForPC(reflect.ValueOf(c.Options().ClusterSlots).Pointer())
	return f != nil && strings.HasPrefix(f.Name(), "github.com/redis/go-redis/v9.NewFailoverClusterClient.")
}

var errHiddenTLS = errors.New("it has TLS settings that the client does not show in TLSConfig")

// OfClient returns the Group of a failover client. The client's Dialer ignores the address that it is given, and hides
// any Dialer of the user, so sentinels and masters are dialled directly.
func OfClient(c *redis.Client) *Group {
	opt := *c.Options()
	dial := c.Options().Dialer
	opt.Dialer = nil

	return groupOf(register(c), &opt, func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}

		// The direct connections use only TLSConfig. If the TLS comes from a hidden Dialer, they would send the
		// password in the clear.
		if _, secure := conn.(interface{ ConnectionState() tls.ConnectionState }); secure && opt.TLSConfig == nil {
			_ = conn.Close()
			return nil, errHiddenTLS
		}
		return conn, nil
	})
}

// OfCluster returns the Group of a client for which IsFailoverCluster is true.
func OfCluster(c *redis.ClusterClient) (*Group, *diag.Config) {
	o := c.Options()
	// The options of such a client have no DB. go-redis selects it in one of these functions.
	switch {
	case o.OnConnect != nil:
		return nil, diag.Wrong("node", "failover client", "has read routing and a DB or OnConnect, and so hides which database it uses; "+ClientAdvice)
	case redisconn.HasOwnNewClient(o):
		return nil, diag.Wrong("node", "failover client", "has read routing, a client-side cache and a DB, and so hides which database it uses; "+ClientAdvice)
	}

	opt := redisconn.ServerOptions(o)
	opt.DialTimeout = o.DialTimeout
	opt.ReadTimeout = o.ReadTimeout
	dial := o.Dialer
	if dial == nil {
		dial = redis.NewDialer(&redis.Options{TLSConfig: o.TLSConfig, DialTimeout: o.DialTimeout})
	}

	return groupOf(register(c), &opt, func(ctx context.Context, network, _ string) (net.Conn, error) {
		slots, err := o.ClusterSlots(ctx)
		if err != nil {
			return nil, err
		}

		// This kind of client has a single range of slots, whose first node is the master.
		if len(slots) == 0 || len(slots[0].Nodes) == 0 {
			return nil, errors.New("the client names no master")
		}
		return dial(ctx, network, slots[0].Nodes[0].Addr)
	}), nil
}

// HeardOn returns the Group of a fake failover client, for tests. The hellos are read on server.
func HeardOn(server backend.Listener, wire Wire) *Group {
	g := &Group{Wire: wire, hellos: server}
	g.client = register(g)
	return g
}

// groupOf returns the Group whose masters take the options opt. dialViaClient connects to the server that the client would use.
func groupOf(c *knownClient, opt *redis.Options, dialViaClient func(context.Context, string, string) (net.Conn, error)) *Group {
	master := redisconn.New(opt).Options

	viaClient := master
	viaClient.Addr = c.name
	viaClient.Dialer = dialViaClient
	hellos := redisconn.New(&viaClient)
	// On its first use the client waits for every sentinel. One that hangs takes a TLS handshake's time, or a reply's.
	hellos.LookupTime = clock.Bound(max(opt.DialTimeout, opt.ReadTimeout, 0))

	return &Group{
		Database: opt.DB, client: c, hellos: hellos,
		Wire: &Redis{Master: master, Sentinel: redis.Options{ClientName: opt.ClientName, Dialer: opt.Dialer, TLSConfig: opt.TLSConfig}},
	}
}
