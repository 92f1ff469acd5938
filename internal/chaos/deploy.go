package chaos

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

// Deployment is what servers of our own are started as.
type Deployment string

// The deployments. Nodes is the number of votes in each.
const (
	Masters  Deployment = "masters"  // independent redis-servers
	Sentinel Deployment = "sentinel" // Sentinel groups of a master, two replicas and three sentinels
	Cluster  Deployment = "cluster"  // one Cluster of so many masters, with a replica each
)

// Deployments are all of them.
func Deployments() []Deployment { return []Deployment{Masters, Sentinel, Cluster} }

// replicated reports whether a vote is more than one server, so that another can take
// its master's place.
func (c Config) replicated() bool { return c.Deployment == Sentinel || c.Deployment == Cluster }

// deposedFor is how much longer the quarantine of a vote is whose old master may go
// on granting.
const deposedFor = 12 * time.Second

// quarantine is how long a vote abstains that may have forgotten leases.
func (c Config) quarantine() time.Duration {
	q := c.TTL + c.TTL/100 + 2*time.Second
	if c.replicated() {
		q += deposedFor
	}
	return q
}

// crew is the servers of a vote that is more than one master.
type crew interface {
	operator
	hit(ctx context.Context, f *Fault) error
	// undo ends a fault, and waits until the servers are whole again and agree on
	// who is master.
	undo(ctx context.Context, f *Fault) error
	// master is the address of the one that is master now.
	master(ctx context.Context) (string, error)
	close() error
}

// doorway is a vote, or all those of a Cluster, as a client process gets to it.
type doorway struct {
	URL   string `json:"url,omitempty"`   // of a master…
	Proxy string `json:"proxy,omitempty"` // …and what stands before it

	Group string            `json:"group,omitempty"` // of a Sentinel group: its name
	Votes int               `json:"votes,omitempty"` // of a Cluster
	Addrs []string          `json:"addrs,omitempty"` // of the sentinels, or of the Cluster's servers
	Ways  map[string]string `json:"ways,omitempty"`  // what stands before which address
}

// nodes are the voters behind a doorway.
func (d doorway) nodes() ([]redlock.Node, error) {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		way, ok := d.Ways[addr]
		if !ok {
			return nil, fmt.Errorf("chaos: %s is not a server of this run", addr)
		}
		return new(net.Dialer).DialContext(ctx, network, way)
	}
	switch {
	case d.Group != "":
		return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: d.Group, SentinelAddrs: d.Addrs, Dialer: dial})}, nil
	case d.Votes != 0:
		return redlock.Cluster(&redis.ClusterOptions{Addrs: d.Addrs, Dialer: dial}, d.Votes), nil
	}
	n, err := d.master()
	return []redlock.Node{n}, err
}

// master is the one behind a URL. TLS is with the node itself: the certificate has its
// name.
func (d doorway) master() (redlock.Node, error) {
	parsed, err := redlock.ParseNodes(d.URL)
	if err != nil {
		return redlock.Node{}, err
	}
	opt, ok := parsed[0].Options()
	if !ok {
		return redlock.Node{}, fmt.Errorf("node %s is not a Redis master", parsed[0])
	}
	through := *opt
	if through.TLSConfig != nil && through.TLSConfig.ServerName == "" {
		host, _, err := net.SplitHostPort(opt.Addr)
		if err != nil {
			return redlock.Node{}, err
		}
		through.TLSConfig = withServerName(through.TLSConfig, host)
	}
	dial := redis.NewDialer(&through)
	through.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, "tcp", d.Proxy) }
	return redlock.Master(&through), nil
}

func withServerName(c *tls.Config, host string) *tls.Config {
	c = c.Clone()
	c.ServerName = host
	return c
}

// ways puts a proxy before each address of a list, and gives them by these addresses.
// A server may be known to clients by another one than its own.
func ways(servers map[string]string) (map[string]*faultproxy.Proxy, error) {
	all := make(map[string]*faultproxy.Proxy)
	for known, addr := range servers {
		p, err := faultproxy.New(addr)
		if err != nil {
			closeAll(all)
			return nil, err
		}
		all[known] = p
	}
	return all, nil
}

func closeAll(proxies map[string]*faultproxy.Proxy) {
	for _, p := range proxies {
		p.Close()
	}
}

// through is the same for a client's order.
func through(proxies map[string]*faultproxy.Proxy) map[string]string {
	to := make(map[string]string)
	for known, p := range proxies {
		to[known] = p.Addr()
	}
	return to
}
