package redisconn

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/redis/go-redis/v9"
)

// A DNS lookup may take lookupSteps node timeouts, because a resolver tries each search domain in turn (as with ndots:5
// in Kubernetes) and these steps cannot be timed separately. It gets at least minLookupTime, because the resolver is
// another server, for which a timeout chosen for a nearby node may be too short.
const (
	lookupSteps   = 8
	minLookupTime = 2 * time.Second
)

// dial opens the network connection. A custom Dialer gets as long as a DNS lookup, since its steps are also hidden.
func dial(ctx context.Context, opt *redis.Options, timeout time.Duration) (net.Conn, error) {
	lookup, cancel := context.WithTimeout(ctx, max(lookupSteps*timeout, minLookupTime))
	defer cancel()
	if opt.Dialer != nil {
		return opt.Dialer(lookup, opt.Network, opt.Addr)
	}
	addrs, err := resolve(lookup, opt.Network, opt.Addr)
	if err != nil {
		return nil, err
	}
	return dialAny(ctx, opt.Network, addrs, timeout)
}

// resolve returns the addresses of the host name in addr, or addr itself if it contains no host name.
func resolve(ctx context.Context, network, addr string) (addrs []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || network != "tcp" || host == "" {
		return []string{addr}, nil //nolint:nilerr // the dial says what is wrong with it
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(found) == 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	for _, ip := range found {
		addrs = append(addrs, net.JoinHostPort(ip.Unmap().String(), port))
	}
	return addrs, nil
}

// keepAlive detects a dead peer on an idle connection, and probes before a load balancer would drop the connection. Its
// intervals are far longer than any round trip.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// dialAny connects to the first address that answers within timeout. Some addresses may be unreachable, for example if
// IPv6 packets are dropped. Package net's fallback delay can exceed a node timeout, so dialAny starts all attempts
// within half of timeout.
func dialAny(ctx context.Context, network string, addrs []string, timeout time.Duration) (net.Conn, error) {
	direct := &net.Dialer{KeepAliveConfig: keepAlive, Timeout: timeout}
	return race(ctx, timeout/2/time.Duration(len(addrs)), addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return direct.DialContext(ctx, network, addr)
	})
}

// race starts a dial to each address in turn, pause apart, without waiting for earlier dials to finish. It returns the
// first connection that succeeds, and closes any others.
func race(ctx context.Context, pause time.Duration, addrs []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome, len(addrs))
	next := time.NewTimer(0)
	defer next.Stop()
	var first error // the earliest failure, usually that of the preferred address, which package net would report
	for begun, failed := 0, 0; ; {
		select {
		case <-next.C:
			addr := addrs[begun]
			go func() {
				conn, err := dial(ctx, addr)
				outcomes <- outcome{conn, err}
			}()
			if begun++; begun < len(addrs) {
				next.Reset(pause)
			}
		case o := <-outcomes:
			if o.err == nil {
				cancel()
				for range begun - failed - 1 { // cancel makes the remaining dials return
					if o := <-outcomes; o.err == nil {
						_ = o.conn.Close()
					}
				}
				return o.conn, nil
			}
			if first == nil {
				first = o.err
			}
			if failed++; failed == len(addrs) {
				return nil, first
			}
			if begun == failed {
				next.Reset(0) // no dial is in progress, so start the next one now
			}
		}
	}
}
