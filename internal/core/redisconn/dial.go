package redisconn

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/redis/go-redis/v9"
)

// A resolver tries a name with each search domain in turn, as with the ndots:5 of Kubernetes, and does not show the
// steps. So it has the time of several requests. It is another server than the node, and a node timeout that was chosen
// for a near node says nothing of it: hence the floor.
const (
	lookupSteps   = 8
	minLookupTime = 2 * time.Second
)

// dial makes the connection. A dialer of the user's has the resolver's time, since its steps do not show either.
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

// resolve returns the addresses that a host's name stands for, or addr itself if it has no such name.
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

// keepAlive finds out that a peer is gone of whom nothing was heard, before a load balancer
// forgets the connection. Its times are far above any round trip.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// dialAny connects to the first address that answers within the timeout. Some may lead nowhere: packets to the IPv6
// one are dropped, say. Package net tries the next one after longer than a node may take, so here all of them begin
// within half a timeout.
func dialAny(ctx context.Context, network string, addrs []string, timeout time.Duration) (net.Conn, error) {
	direct := &net.Dialer{KeepAliveConfig: keepAlive, Timeout: timeout}
	return race(ctx, timeout/2/time.Duration(len(addrs)), addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return direct.DialContext(ctx, network, addr)
	})
}

// race dials the addresses one after the other, without waiting for those that are silent.
// The first connection wins, and the others are closed.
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
	var first error // of the address that is preferred, as package net has it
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
				for range begun - failed - 1 { // they end with ctx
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
				next.Reset(0) // nobody is on the way: no need to wait
			}
		}
	}
}
