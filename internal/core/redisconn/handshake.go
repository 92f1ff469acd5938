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

// This file is how long connecting may take. It is a chain of steps, whose number depends on the options, so each
// request has the node timeout and the chain has none. A server that hangs is given up at its first silence.

const (
	// firstAnswer is how many timeouts the first request has. Behind a proxy the TCP handshake ends at once, and the
	// proxy's own with the server is a part of the first answer.
	firstAnswer = 2
	// handshakeSteps is how many timeouts go-redis' handshake may take in all. It bounds the user's own code in it: a
	// provider of credentials, OnConnect.
	handshakeSteps = 16
)

// paced is a connection that gives the server the timeout anew with each request.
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

// socket is a connection as go-redis gets it. We dial it ourselves, since a pool that cannot dial says so in a log
// of its own, at every probe of a node that is down.
type socket struct {
	net.Conn // paced, or TLS over it
	paced    *paced
	dialer   *Dialer
	timeout  time.Duration
	name     string      // the client name, until it is set
	given    atomic.Bool // to go-redis
	kept     atomic.Bool // go-redis is done with it, and may not close it
}

// open connects to the server, over TLS if the options say so. A dialer of the user's does that itself.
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

// encrypt runs the handshake of TLS.
func (s *socket) encrypt(ctx context.Context, opt *redis.Options) error {
	config := opt.TLSConfig.Clone()
	if files, ok := config.ClientSessionCache.(interface{ Renew(*tls.Config) }); ok { // of a URL (package config)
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

// client returns a go-redis client that has this connection and no other. then, if not nil, ends its handshake.
//
// go-redis gets no client name: it would spend a round trip on it, and never connect to a server that refuses it.
func (s *socket) client(then func(context.Context, *redis.Conn) error) *redis.Client {
	opt := s.dialer.Options
	opt.ClientName = ""
	opt.ReadTimeout, opt.WriteTimeout = -2, -2 // go-redis sets no deadlines
	opt.Dialer = func(context.Context, string, string) (net.Conn, error) {
		if s.given.Swap(true) {
			s.hangUp() // an error would go to go-redis' own log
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

// runOnConnect runs the user's OnConnect, if there is one. The name is set before it, so that it can set another.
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
	return unlessRefused(cn.Hello(ctx, 2, "", "", "").Err()) // it may have said HELLO 3
}

// setName names the connection in a round trip of its own, unless it has its name.
func (s *socket) setName(ctx context.Context, cn *redis.Conn) error {
	name := s.name
	if s.name = ""; name == "" {
		return nil
	}
	return unlessRefused(cn.ClientSetName(ctx, name).Err())
}

// runHandshake runs commands of go-redis that may begin with its handshake. The end of ctx closes the connection.
func (s *socket) runHandshake(ctx context.Context, run func(context.Context) error) error {
	defer context.AfterFunc(ctx, s.hangUp)()
	ctx, cancel := context.WithTimeout(ctx, max(handshakeSteps*s.timeout, minLookupTime))
	defer cancel()
	return backend.WithoutArgs(run(ctx))
}

// keep takes the connection back from go-redis.
func (s *socket) keep() { s.kept.Store(true) }

// detach returns the connection to a user who sets the deadlines.
func (s *socket) detach() net.Conn {
	s.paced.timeout = 0
	if s.Conn == net.Conn(s.paced) {
		return s.paced.Conn // which may be a socket, as spinReader needs it
	}
	return s.Conn
}

// Close is go-redis' way to end the connection.
func (s *socket) Close() error {
	if !s.kept.Load() {
		s.hangUp()
	}
	return nil
}

// hangUp ends the connection, at any time and from any goroutine.
func (s *socket) hangUp() { _ = s.paced.Close() }

// unlessRefused returns err if it befell the connection, and nil if it is the server's word.
func unlessRefused(err error) error {
	if _, refusal := errors.AsType[redis.Error](err); refusal {
		return nil
	}
	return err
}
