package redisconn

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file lets go-redis authenticate a connection that handshake.go has opened, since the user's OnConnect needs a
// go-redis connection. The application may collect go-redis' metrics, and the login adds no error and no new series to
// those.

// loginClient returns the go-redis client for all logins of the process, since every client has series of its own. It
// finds each login in the context. Only its Pub/Sub side is used: that dials with the caller's context, pools nothing,
// and has no goroutine.
var loginClient = sync.OnceValue(func() *redis.Client {
	opt := redis.Options{
		Addr: "redlock", ReadBufferSize: firstRead, WriteBufferSize: firstRead,
		ReadTimeout: -2, WriteTimeout: -2, // go-redis sets no deadlines
		Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) { return loginOf(ctx), nil },
		CredentialsProviderContext: func(ctx context.Context) (string, string, error) {
			return loginOf(ctx).username, loginOf(ctx).password, nil
		},
		OnConnect: func(ctx context.Context, cn *redis.Conn) error { return loginOf(ctx).finish(ctx, cn) },
	}
	setForOneConnection(&opt)
	return redis.NewClient(&opt)
})

// setForOneConnection turns off what go-redis does on its own.
func setForOneConnection(o *redis.Options) {
	o.Protocol = 2 // resp.go implements only RESP2
	o.MaxRetries = -1
	o.DialerRetries = 1
	o.ContextTimeoutEnabled = true
	o.DisableIdentity = true
	o.PoolSize = 1
	o.ConnMaxIdleTime = -1
	o.ConnMaxLifetime = -1
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}

// login is a socket as go-redis sees it.
type login struct {
	*socket
	username, password string
	pubsub             *redis.PubSub
	commands           *redis.Conn // nil until the login is complete
	accepted           bool        // go-redis has finished the authentication, and called finish
	muted              bool        // writes are discarded
	answered           bool        // the server has sent something
	broken             error       // why the connection failed before the server's first answer
}

type loginKey struct{}

func loginOf(ctx context.Context) *login { return ctx.Value(loginKey{}).(*login) }

// logIn authenticates, selects the database and runs the user's OnConnect.
func (s *socket) logIn(ctx context.Context) (err error) {
	// Without channels, Subscribe does not connect yet.
	l := &login{socket: s, pubsub: loginClient().Subscribe(ctx)}
	s.login = l
	l.username, l.password, err = s.credentials(ctx)
	if err != nil {
		return diag.FromCallback("the credentials provider", err)
	}

	// go-redis connects only in order to send a command. finish mutes that, which saves a round trip.
	err = l.pubsub.Ping(context.WithValue(ctx, loginKey{}, l))
	l.muted = false
	if !l.accepted {
		return cmp.Or(errors.Unwrap(err), err) // without the words that go-redis puts before the server's
	}
	return err
}

// credentials returns the current user and password. A provider that takes a context gets a limit in it.
func (s *socket) credentials(ctx context.Context) (username, password string, err error) {
	opt := &s.dialer.Options
	if opt.CredentialsProviderContext == nil {
		return Credentials(ctx, opt)
	}

	ctx, done := s.dialer.shared.Gate.Limit(ctx, "credentials "+opt.Addr, s.paced.callbackTime())
	defer done()
	return Credentials(ctx, opt)
}

// finish runs the steps after the authentication.
func (l *login) finish(ctx context.Context, cn *redis.Conn) error {
	l.accepted = true
	// Read and Write have hidden this error from go-redis.
	if l.broken != nil {
		return l.broken
	}

	if db := l.dialer.Options.DB; db > 0 {
		if err := l.do("select", db); err != nil {
			return err
		}
	}
	if err := l.runOnConnect(ctx, cn); err != nil {
		return err
	}

	// go-redis sends its PING next, whose answer nobody would read.
	l.commands = cn
	l.muted = true
	return nil
}

// runOnConnect runs the user's OnConnect, if there is one. It sets the client name first, so that OnConnect can change
// it.
func (s *socket) runOnConnect(ctx context.Context, cn *redis.Conn) error {
	own := s.dialer.Options.OnConnect
	if own == nil {
		return nil
	}

	if err := s.setName(); err != nil {
		return err
	}

	ctx, done := s.dialer.shared.Gate.Limit(ctx, "OnConnect "+s.dialer.Options.Addr, s.paced.callbackTime())
	defer done()
	if err := own(ctx, cn); err != nil {
		return diag.FromCallback("OnConnect", err)
	}
	return unlessRefused(s.do("hello", 2)) // OnConnect may have switched to RESP3
}

// setName sets the client name in a separate round trip, unless that was already done. Locks work without the name.
func (s *socket) setName() error {
	name := s.name
	s.name = ""
	if name == "" {
		return nil
	}
	return unlessRefused(s.do("client", "setname", name))
}

// do runs one command, whose words are as for resp.command, and returns the error of the server or the connection.
func (s *socket) do(words ...any) error {
	_, err := new(resp).exchange(s, words...)
	return err
}

// Write implements net.Conn. See Read for a failure before the first reply.
func (l *login) Write(b []byte) (int, error) {
	if l.muted {
		return len(b), nil
	}

	_, err := l.socket.Write(l.withRealPassword(b))
	if err != nil && l.answered {
		return 0, err
	}
	if err != nil {
		l.broken = err
	}
	return len(b), nil
}

// withRealPassword returns the request with "" in place of [backend.EmptyPassword]. The oldest go-redis cannot be made to send
// an empty password.
func (l *login) withRealPassword(request []byte) []byte {
	if l.password != backend.EmptyPassword {
		return request
	}
	standIn := fmt.Appendf(nil, "$%d\r\n%s\r\n", len(backend.EmptyPassword), backend.EmptyPassword)
	return bytes.Replace(request, standIn, []byte("$0\r\n\r\n"), 1)
}

// Read implements net.Conn. If the connection ends before the first reply, or that is in another protocol, go-redis gets
// an empty reply, and finish returns the error. The lock ends connections that it no longer needs, and that is no failed
// command of the application.
func (l *login) Read(b []byte) (n int, err error) {
	if l.answered {
		return l.socket.Read(b)
	}

	if l.broken == nil {
		n, l.broken = l.socket.Read(b)
	}
	if n > 0 {
		if foreign := l.dialer.checkFirstByte(b[0]); foreign != nil {
			n = 0
			l.broken = foreign
		} else {
			l.dialer.noteAnswer()
		}
	}

	l.answered = n > 0
	if l.answered || l.broken == nil {
		return n, nil
	}
	return copy(b, "*0\r\n"), nil
}

// Close implements net.Conn. It does nothing, since the socket outlives its login.
func (*login) Close() error { return nil }

// end lets go-redis forget the connection. l.commands is unusable afterwards.
func (l *login) end() { _ = l.pubsub.Close() }

// unlessRefused returns nil if err is an error reply from the server, and err otherwise.
func unlessRefused(err error) error {
	if _, refusal := errtype.As[redis.Error](err); refusal {
		return nil
	}
	return err
}
