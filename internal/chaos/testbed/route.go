package testbed

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file leads the clients through the proxies, where network faults are made. The built-in client gets a dialer,
// and a user's program gets the proxy's address in place of the server's.

// Route is one address of the node list, with the proxies through which a client reaches its servers.
type Route struct {
	URL       string            `json:"url"`
	Proxies   map[string]string `json:"ways"`                // the proxy before each server; others are dialled directly
	Sentinels []string          `json:"sentinels,omitempty"` // which addresses these are, since they may have their own TLS settings
}

// addRoute lists an address for the clients of each side, with the proxies of its members.
func (tb *Testbed) addRoute(address string, sentinels []string, members ...*Member) {
	for side := range tb.Routes {
		d := Route{URL: address, Proxies: make(map[string]string), Sentinels: sentinels}
		for _, m := range members {
			for known, p := range m.Proxies[side] {
				d.Proxies[known] = p.Addr()
			}
		}
		tb.Routes[side] = append(tb.Routes[side], d)
	}
	tb.urls = append(tb.urls, address)
}

// Nodes returns the nodes of the address, which the built-in client dials through the proxies.
func (d Route) Nodes() ([]redlock.Node, error) {
	a, err := config.Parse(d.URL)
	if err != nil {
		return nil, err
	}

	switch {
	case a.Cluster != nil:
		a.Cluster.Dialer = d.dialer(a.Cluster.TLSConfig, nil)
		return redlock.Cluster(a.Cluster, a.Votes), nil
	case a.Group != nil:
		a.Group.Dialer = d.dialer(a.Group.TLSConfig, sentinelOptions(a, "").TLSConfig)
		return []redlock.Node{redlock.Sentinel(a.Group)}, nil
	}

	a.Server.Dialer = d.dialer(a.Server.TLSConfig, nil)
	if a.Moves {
		return []redlock.Node{redlock.Endpoint(a.Server)}, nil
	}
	return []redlock.Node{redlock.Master(a.Server)}, nil
}

// dialer connects through the proxies. TLS is with the server itself, whose name the certificate has.
func (d Route) dialer(ofServers, ofSentinels *tls.Config) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		opt := &redis.Options{TLSConfig: ofServers}
		if slices.Contains(d.Sentinels, addr) {
			opt.TLSConfig = ofSentinels
		}
		if opt.TLSConfig != nil && opt.TLSConfig.ServerName == "" {
			opt.TLSConfig = opt.TLSConfig.Clone()
			opt.TLSConfig.ServerName, _, _ = net.SplitHostPort(addr)
		}
		return redis.NewDialer(opt)(ctx, "tcp", cmp.Or(d.Proxies[addr], addr))
	}
}

// ForProgram returns the address as a user's program gets it. That of a single server names its proxy, and is a bare
// host:port if it needs no more. A Sentinel group and a Cluster announce their servers, so their addresses stay as they
// are.
func (d Route) ForProgram() (string, error) {
	a, err := config.Parse(d.URL)
	if err != nil || a.Server == nil {
		return d.URL, err
	}

	u := url.URL{Scheme: "redis", Host: slices.Collect(maps.Values(d.Proxies))[0]}
	if a.Server.Username != "" || a.Server.Password != "" {
		u.User = url.UserPassword(a.Server.Username, a.Server.Password)
	}
	if a.Server.DB != 0 {
		u.Path = "/" + strconv.Itoa(a.Server.DB)
	}

	if a.Server.TLSConfig != nil {
		given, err := url.Parse(d.URL)
		if err != nil {
			return d.URL, nil //nolint:nilerr // the error would quote the password; the program then bypasses the proxy, which is noticed
		}

		// The password is in the URL now. The certificate has the server's name, and not the proxy's.
		params := given.Query()
		params.Del("password_file")
		params.Set("server_name", a.Server.TLSConfig.ServerName)
		u.Scheme = "rediss"
		u.RawQuery = params.Encode()
	}
	if a.Moves {
		u.Scheme += "+endpoint"
	}

	if u == (url.URL{Scheme: "redis", Host: u.Host}) {
		return u.Host, nil
	}
	return u.String(), nil
}
