package redisconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

// This file connects to a server, and limits how long that may take.
//
// Each step has its own timeout, and connecting as a whole has none. The number of steps depends on the options: DNS,
// TCP, TLS, authentication, SELECT and the user's OnConnect each add round trips. A single limit would either be too
// short for a distant, healthy node that needs many steps, or so long that a hung server is noticed late. A step that
// is late fails, unless its context has overtime (package hedge). dial.go has the limits for DNS and TCP.
//
// Any step may call the user's code, so all of them run in a goroutine that can be left behind (package usercode).

const (
	// firstAnswer is the limit for the first request, in node timeouts. A proxy completes the TCP handshake at once, so
	// the first reply also has to wait for the proxy's own connection to the server.
	firstAnswer = 2
	// callbackSteps is the limit for the user's code between two requests, in node timeouts.
	callbackSteps = 16
)

const callbackAdvice = "a Dialer, a credentials provider, OnConnect or a TLS callback has not returned: give it a timeout, or let it watch its context"

var errCallbackLate = &diag.Hinted{Err: diag.FromCallback("a callback", os.ErrDeadlineExceeded), Do: callbackAdvice}

// paced is a connection that gives each request the full timeout, and the user's code between them a time of its own.
type paced struct {
	net.Conn
	timer   *hedge.Timer // nil once the connection's user sets deadlines
	timeout time.Duration
	late    error     // the error of a request that is late
	silent  error     // replaces late until the server has sent something; nil afterwards
	due     time.Time // when the last request is late; zero before the first
}

func (p *paced) Write(b []byte) (int, error) {
	if p.timer != nil {
		limit := p.timeout
		if p.due.IsZero() {
			limit *= firstAnswer
		}

		p.due = time.Now().Add(limit)
		p.timer.Expect(limit, cmp.Or(p.silent, p.late))
		defer p.expectCallback()
	}
	return p.Conn.Write(b)
}

func (p *paced) Read(b []byte) (int, error) {
	if p.timer == nil {
		return p.Conn.Read(b)
	}

	p.timer.Expect(time.Until(p.due), cmp.Or(p.silent, p.late))
	defer p.expectCallback()
	n, err := p.Conn.Read(b)
	if n > 0 {
		p.silent = nil
	}
	return n, err
}

func (p *paced) callbackTime() time.Duration { return max(callbackSteps*p.timeout, minLookupTime) }

func (p *paced) expectCallback() { p.timer.Expect(p.callbackTime(), errCallbackLate) }

// socket is a network connection to the server.
type socket struct {
	net.Conn // paced, or TLS over it
	paced    *paced
	dialer   *Dialer
	name     string // the client name, until it is set
	login    *login // nil before the login
}

// connect returns a connection that is authenticated and has its database selected. It runs lastStep on that
// connection, under the time limits of the other steps.
func (d *Dialer) connect(ctx context.Context, timeout time.Duration, lastStep func(*socket) error) (*socket, error) {
	var loggingIn atomic.Bool
	setUp := func(ctx context.Context, s *socket) error {
		// speaksTLS is false with a user's Dialer, which must do its own TLS.
		if d.speaksTLS() {
			if err := s.encrypt(ctx); err != nil {
				return d.explainHandshake(err)
			}
		}

		loggingIn.Store(true)
		if err := s.logIn(ctx); err != nil {
			return explainWrongPassword(backend.WithoutArgs(err), s.login.username, s.login.password)
		}
		return lastStep(s)
	}

	// A provider's token may expire on its way to the server, so a refused one gets a second try.
	s, err := d.open(ctx, timeout, setUp)
	hasProvider := d.Options.CredentialsProvider != nil || d.Options.CredentialsProviderContext != nil
	if isWrongPassword(err) && hasProvider {
		s, err = d.open(ctx, timeout, setUp)
	}

	// A hang-up during the dial or the TLS handshake has its advice already.
	if loggingIn.Load() {
		err = d.explainHangUp(ctx, timeout, err)
	}
	return s, err
}

// open opens a network connection, and runs setUp on it. It returns when ctx ends or a step has reached its limit, even
// if the user's code does not. The connection is then closed, now or when it comes.
func (d *Dialer) open(ctx context.Context, timeout time.Duration, setUp func(context.Context, *socket) error) (*socket, error) {
	ctx, timer := hedge.NewTimer(ctx)
	defer timer.Stop()

	var s *socket
	var keepOpen func() bool
	subject := d.Options.Addr
	// The Gate delays a connection while earlier ones with the same subject hang. Those with overtime, on which
	// renewals depend, must not wait because of a subscription.
	if hedge.HasOvertime(ctx) {
		subject += " for renewals"
	}

	err := d.shared.Gate.Run(ctx, subject, func() error {
		nc, err := d.dial(ctx, timer, timeout)
		if err != nil {
			return d.explainOpen(err)
		}

		late := lateError("read", &d.Options)
		p := &paced{Conn: nc, timer: timer, timeout: timeout, late: late, silent: d.explainSilence(late)}
		s = &socket{Conn: p, paced: p, dialer: d, name: d.Options.ClientName}

		// Only closing the connection ends a read that blocks. During the login that must be hangUp, and not close.
		defer context.AfterFunc(ctx, s.hangUp)()
		p.expectCallback()
		if err := setUp(ctx, s); err != nil {
			s.close()
			return err
		}

		// open may have returned already. Unless it calls keepOpen, the end of ctx closes the connection.
		keepOpen = context.AfterFunc(ctx, s.close)
		return nil
	})

	switch {
	case errors.Is(err, usercode.ErrStuck):
		return nil, &diag.Hinted{Err: diag.FromCallback("a callback", err), Do: callbackAdvice}
	case err != nil:
		return nil, err
	case !keepOpen():
		return nil, context.Cause(ctx)
	}

	// From here on, the user of the connection limits each request.
	s.paced.timer = nil
	return s, nil
}

// encrypt runs the TLS handshake.
func (s *socket) encrypt(ctx context.Context) error {
	opt := &s.dialer.Options
	config := opt.TLSConfig.Clone()
	// Certificates from files are read again for each connection. Package config keeps their reader in this field,
	// which survives every copy of the options.
	if files, ok := config.ClientSessionCache.(interface{ Renew(*tls.Config) }); ok {
		files.Renew(config)
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(opt.Addr)
	}

	secure := tls.Client(s.paced, config)
	s.Conn = secure
	return secure.HandshakeContext(ctx)
}

// bare returns the connection without paced, if possible, so that [Conn.CanAwait] sees its type.
func (s *socket) bare() net.Conn {
	if s.Conn == net.Conn(s.paced) {
		return s.paced.Conn
	}
	return s.Conn
}

// hangUp closes the network connection. It may be called at any time and from any goroutine.
func (s *socket) hangUp() { _ = s.paced.Close() }

// close hangs up, and lets go-redis forget the connection. It must not be called during the login.
func (s *socket) close() {
	s.hangUp()
	if s.login != nil {
		s.login.end()
	}
}
