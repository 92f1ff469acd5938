package redisconn

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"time"

	"github.com/redis/go-redis/v9"
)

// dialerOf is the node's own dialer, or one for servers. A name may have several addresses,
// of which some lead nowhere: packets to the IPv6 one are dropped, say. Package net tries the
// next one after longer than a node may take, so here they are tried side by side.
func dialerOf(opt *redis.Options) func(context.Context, string, string) (net.Conn, error) {
	if opt.Dialer != nil {
		return opt.Dialer
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialAny(ctx, network, addr)
		if err != nil || opt.TLSConfig == nil {
			return conn, err
		}
		config := opt.TLSConfig
		if config.ServerName == "" {
			config = config.Clone()
			config.ServerName, _, _ = net.SplitHostPort(addr)
		}
		secure := tls.Client(conn, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, err
		}
		return secure, nil
	}
}

// keepAlive finds out that a peer is gone of whom nothing was heard, before a load balancer
// forgets the connection.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// dialAny connects to the first address that answers, of all that a name has.
func dialAny(ctx context.Context, network, addr string) (net.Conn, error) {
	direct := &net.Dialer{KeepAliveConfig: keepAlive}
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || network != "tcp" || host == "" {
		return direct.DialContext(ctx, network, addr)
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(found) == 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	var addrs []string
	for _, ip := range found {
		addrs = append(addrs, net.JoinHostPort(ip.Unmap().String(), port))
	}
	return race(ctx, headStart(ctx, len(addrs)), addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return direct.DialContext(ctx, network, addr)
	})
}

// headStart is how long an address has before the next one is tried beside it: all of them
// get half of the time.
func headStart(ctx context.Context, addrs int) time.Duration {
	end, ok := ctx.Deadline()
	if !ok {
		return 100 * time.Millisecond
	}
	return max(time.Until(end)/2/time.Duration(addrs), 0)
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
