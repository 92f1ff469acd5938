package redisconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file connects to a server, and limits how long that may take.
//
// Each step has its own timeout, and connecting as a whole has none. The number of steps depends on the options: DNS,
// TCP, TLS, authentication, SELECT and the user's OnConnect each add round trips. A single limit would either be too
// short for a distant, healthy node that needs many steps, or so long that a hung server is noticed late. With the node
// timeout for each request, a server that answers requests in time can always be connected to, and a hung one is
// abandoned at the first request that it does not answer. dial.go has the limits for DNS and TCP.

const (
	// firstAnswer is the limit for the first request, in node timeouts. A proxy completes the TCP handshake at once, so
	// the first reply also has to wait for the proxy's own connection to the server.
	firstAnswer = 2
	// handshakeSteps is the deadline of the context for the go-redis handshake, in node timeouts. It bounds user code,
	// which the timeouts of requests do not cover: a credentials provider, or OnConnect.
	handshakeSteps = 16
)

// paced is a connection that restarts its timeout with every write, so that each request has the full timeout.
type paced struct {
	net.Conn
	timeout time.Duration // 0 once the connection's user sets the deadlines
	asked   bool
}

func (p *paced) Write(b []byte) (int, error) {
	if limit := p.timeout; limit > 0 {
		if !p.asked {
			p.asked, limit = true, firstAnswer*limit
		}
		if err := p.SetDeadline(time.Now().Add(limit)); err != nil {
			return 0, err
		}
	}
	return p.Conn.Write(b)
}

// socket is the connection that is given to go-redis. This package dials it, because a go-redis pool logs every failed
// dial, and would do so at each probe of a node that is down.
type socket struct {
	net.Conn // paced, or TLS over it
	paced    *paced
	dialer   *Dialer
	timeout  time.Duration
	name     string      // the client name, until it is set
	given    atomic.Bool // go-redis has received the connection
	kept     atomic.Bool // go-redis is done with the connection, and must not close it
}

// open connects to the server, over TLS if the options ask for it. A custom Dialer must do its own TLS.
func (d *Dialer) open(ctx context.Context, timeout time.Duration) (*socket, error) {
	opt := &d.Options
	nc, err := dial(ctx, opt, timeout)
	s := &socket{paced: &paced{Conn: nc, timeout: timeout}, dialer: d, timeout: timeout, name: opt.ClientName}
	s.Conn = s.paced
	if err == nil && opt.Dialer == nil && opt.TLSConfig != nil {
		err = s.encrypt(ctx, opt)
	}
	switch {
	case err == nil:
		return s, nil
	case opt.Network == "unix":
		return nil, explainSocketError(err)
	case diag.IsTimeout(err) && opt.TLSConfig != nil:
		return nil, &diag.Hinted{Err: err, Do: "check whether the server hangs, is unreachable, or speaks no TLS on its port (then give its TLS port, or use redis://)"}
	}
	return nil, explainDialError(diag.ExplainMissingSAN(err))
}

// encrypt runs the TLS handshake.
func (s *socket) encrypt(ctx context.Context, opt *redis.Options) error {
	config := opt.TLSConfig.Clone()
	if files, ok := config.ClientSessionCache.(interface{ Renew(*tls.Config) }); ok { // see config.tlsFiles
		files.Renew(config)
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(opt.Addr)
	}
	secure := tls.Client(s.paced, config)
	s.Conn = secure
	err := secure.HandshakeContext(ctx)
	if err != nil {
		s.hangUp()
	}
	return err
}

// client returns a go-redis client that uses only this connection. then, if not nil, is the last step of its handshake.
//
// go-redis is not given the client name, because it would spend a round trip on setting it, and would fail to connect
// to a server that refuses CLIENT SETNAME.
func (s *socket) client(then func(context.Context, *redis.Conn) error) *redis.Client {
	opt := s.dialer.Options
	opt.ClientName = ""
	opt.ReadTimeout, opt.WriteTimeout = -2, -2 // go-redis sets no deadlines
	opt.Dialer = func(context.Context, string, string) (net.Conn, error) {
		if s.given.Swap(true) {
			s.hangUp() // never reconnect; return the closed socket, since go-redis would log an error
		}
		return s, nil
	}
	opt.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
		if err := s.runOnConnect(ctx, cn); err != nil || then == nil {
			return err
		}
		return then(ctx, cn)
	}
	return redis.NewClient(&opt)
}

// runOnConnect runs the user's OnConnect, if there is one. It sets the client name first, so that OnConnect can change
// it.
func (s *socket) runOnConnect(ctx context.Context, cn *redis.Conn) error {
	own := s.dialer.Options.OnConnect
	if own == nil {
		return nil
	}
	if err := s.setName(ctx, cn); err != nil {
		return err
	}
	if err := own(ctx, cn); err != nil {
		return err
	}
	return unlessRefused(cn.Hello(ctx, 2, "", "", "").Err()) // OnConnect may have switched to RESP3
}

// setName sets the client name in a separate round trip, unless that was already done.
func (s *socket) setName(ctx context.Context, cn *redis.Conn) error {
	name := s.name
	if s.name = ""; name == "" {
		return nil
	}
	return unlessRefused(cn.ClientSetName(ctx, name).Err())
}

// runHandshake calls run, whose go-redis commands may trigger the handshake. Cancelling ctx closes the connection.
func (s *socket) runHandshake(ctx context.Context, run func(context.Context) error) error {
	defer context.AfterFunc(ctx, s.hangUp)()
	ctx, cancel := context.WithTimeout(ctx, max(handshakeSteps*s.timeout, minLookupTime))
	defer cancel()
	return backend.WithoutArgs(run(ctx))
}

// keep takes the connection back from go-redis.
func (s *socket) keep() { s.kept.Store(true) }

// detach turns off the timeouts of paced and returns the connection. The caller must set deadlines from then on.
func (s *socket) detach() net.Conn {
	s.paced.timeout = 0
	if s.Conn == net.Conn(s.paced) {
		return s.paced.Conn // unwrapped, since spinReader needs the raw socket
	}
	return s.Conn
}

// Close is called by go-redis. It does nothing after keep.
func (s *socket) Close() error {
	if !s.kept.Load() {
		s.hangUp()
	}
	return nil
}

// hangUp closes the connection. It may be called at any time and from any goroutine.
func (s *socket) hangUp() { _ = s.paced.Close() }

// unlessRefused returns nil if err is an error reply from the server, and err otherwise.
func unlessRefused(err error) error {
	if _, refusal := errors.AsType[redis.Error](err); refusal {
		return nil
	}
	return err
}
