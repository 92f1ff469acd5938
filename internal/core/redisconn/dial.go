package redisconn

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file has the first steps of connecting, DNS and TCP, or else the user's Dialer. handshake.go has the rest.

// The user's Dialer may take lookupSteps node timeouts, because its steps cannot be timed separately. It gets at least
// minLookupTime, because it may ask other servers, for which a timeout chosen for a nearby node is too short.
const (
	lookupSteps   = 8
	minLookupTime = 2 * time.Second
)

// A resolver waits 5 s for a silent name server before it asks the next of up to three, and does so again for each
// search domain. If we gave a lookup up, the next would begin with the silent one again. So a lookup is late only after
// resolverTime. If its context has overtime, it goes on for resolverOvertime more, by which the resolver has given up
// itself.
const (
	resolverTime     = 12 * time.Second
	resolverOvertime = 2 * time.Minute
)

// dial opens the network connection, with the user's Dialer if there is one. timer belongs to ctx.
func (d *Dialer) dial(ctx context.Context, timer *hedge.Timer, timeout time.Duration) (net.Conn, error) {
	opt := &d.Options
	if opt.Dialer == nil {
		return dial(hedge.Explained(ctx, d.explainOpen), opt, timeout)
	}

	// The Dialer may resolve a name itself, so it gets a resolver's overtime.
	limit := max(lookupSteps*timeout, minLookupTime) + d.LookupTime
	timer.ExpectLong(limit, resolverOvertime, &diag.Hinted{Err: diag.FromCallback("the Dialer", lateError("dial", opt)), Do: "it has not returned: see whether it hangs, or the server is cut off"})
	ctx, done := d.shared.Gate.Limit(ctx, "Dialer "+opt.Addr, limit)
	defer done()

	conn, err := opt.Dialer(ctx, opt.Network, opt.Addr)
	if err != nil {
		return nil, diag.FromCallback("the Dialer", err)
	}
	return guardConn(conn), nil
}

// dial looks up the server's name, and opens a network connection.
func dial(ctx context.Context, opt *redis.Options, timeout time.Duration) (net.Conn, error) {
	ctx, timer := hedge.NewTimer(ctx)
	defer timer.Stop()

	host, _, _ := net.SplitHostPort(opt.Addr)
	unresolved := &net.DNSError{Err: "no answer", Name: host, IsTimeout: true}
	timer.ExpectLong(max(lookupSteps*timeout, resolverTime), resolverOvertime, &net.OpError{Op: "dial", Net: opt.Network, Err: unresolved})
	addrs, err := resolve(ctx, opt.Network, opt.Addr)
	if err != nil {
		// If the timer has ended ctx, its error names the step that was late.
		return nil, cmp.Or(context.Cause(ctx), err)
	}

	// Some addresses may be unreachable, for example if IPv6 packets are dropped. Package net's fallback delay can exceed
	// a node timeout, so all attempts start within half of timeout.
	count := time.Duration(len(addrs))
	pause := timeout / 2 / count
	direct := &net.Dialer{KeepAliveConfig: keepAlive}
	// The last attempt starts at timeout/2-pause, and gets a whole timeout too.
	timer.Expect(timeout+timeout/2-pause, lateError("dial", opt))
	conn, err := race(ctx, pause, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
		return direct.DialContext(ctx, opt.Network, addr)
	})
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return conn, nil
}

// lateError returns the error of the operation op on a connection to the server in opt, when it is late.
func lateError(op string, opt *redis.Options) error {
	return &net.OpError{Op: op, Net: opt.Network + " " + opt.Addr, Err: os.ErrDeadlineExceeded}
}

// resolve returns the addresses of the host name in addr, or addr itself if it contains no host name.
func resolve(ctx context.Context, network, addr string) (addrs []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	_, notIP := netip.ParseAddr(host)
	hasHostName := err == nil && host != "" && notIP != nil
	if !hasHostName || network != "tcp" {
		return []string{addr}, nil // the dial reports what is wrong with a malformed address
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

// keepAlive detects a dead peer on an idle connection, and sends a packet before a load balancer would drop the
// connection. Its intervals are far longer than any round trip.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3}

// race starts a dial to each address in turn, pause apart, without waiting for earlier dials to finish. It returns the
// first connection that succeeds, and closes any others. addrs must not be empty.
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
			begun++
			if begun < len(addrs) {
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
			failed++
			if failed == len(addrs) {
				return nil, first
			}
			if begun == failed {
				next.Reset(0) // no dial is in progress, so start the next one now
			}
		}
	}
}
