package redisconn

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

const stepTimeout = time.Second

// lateConn is the server's end of a connection, each of whose writes takes nearly stepTimeout.
type lateConn struct{ net.Conn }

func (c lateConn) Write(p []byte) (int, error) {
	time.Sleep(stepTimeout - time.Millisecond)
	return c.Conn.Write(p)
}

// agree answers OK to every command until the connection ends, in one write to those of one write.
func agree(conn net.Conn) {
	var p resp
	for {
		v, err := p.next(conn)
		if err != nil {
			return
		}
		answer := "+OK\r\n"
		if v.words()[0] == "hello" {
			answer = "*0\r\n"
		}
		p.out = append(p.out, answer...)
		if p.from == len(p.in) {
			conn.Write(p.out)
			p.out = nil
		}
	}
}

// piped returns a user's Dialer that leads to serve.
func piped(serve func(net.Conn)) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		go serve(there)
		return here, nil
	}
}

func keepSilent(conn net.Conn) { io.Copy(io.Discard, conn) }

// connectors make each kind of connection, use it once, and return how to end it.
var connectors = map[string]func(context.Context, *Dialer, time.Duration) (func(), error){
	"Dial": func(ctx context.Context, d *Dialer, timeout time.Duration) (func(), error) {
		conn, err := d.Dial(ctx, timeout)
		if err != nil {
			return func() {}, err
		}
		return conn.Close, backend.Do(conn, []backend.Call{redistest.Acquire("a", "t")}, make([]backend.Reply, 1))
	},
	"Connect": func(ctx context.Context, d *Dialer, timeout time.Duration) (func(), error) {
		client, err := d.Connect(ctx, timeout)
		if err != nil {
			return func() {}, err
		}
		return client.Close, client.Run(ctx, redis.NewStatusCmd(ctx, "ping"))
	},
	"Listen": func(ctx context.Context, d *Dialer, timeout time.Duration) (func(), error) {
		subscription, err := d.Listen(ctx, "channel", timeout)
		if err != nil {
			return func() {}, err
		}
		return subscription.Close, nil
	},
}

// Each request has the timeout, and connecting as a whole has none. The time counts the round trips.
func TestRoundTripsUntilTheFirstReply(t *testing.T) {
	for name, c := range map[string]struct {
		opt   redis.Options
		trips int
	}{
		"plain":      {redis.Options{}, 2},
		"a password": {redis.Options{Username: "app", Password: "hunter2"}, 2},
		"a database": {redis.Options{DB: 3}, 3},
		"OnConnect":  {redis.Options{DB: 3, OnConnect: func(ctx context.Context, cn *redis.Conn) error { return cn.Ping(ctx).Err() }}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				c.opt.Dialer = piped(func(conn net.Conn) { agree(lateConn{conn}) })
				end, err := connectors["Dial"](t.Context(), New(&c.opt), stepTimeout)
				defer end()
				require.NoError(t, err)
				require.Equal(t, time.Duration(c.trips)*(stepTimeout-time.Millisecond), time.Since(began))
			})
		})
	}
}

// A user's Dialer does its own TLS, so the socket is put on the pipe by hand.
func TestEachStepOfTLSHasTheTimeout(t *testing.T) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}}, MaxVersion: tls.VersionTLS12}
		d := New(&redis.Options{DB: 3, TLSConfig: &tls.Config{InsecureSkipVerify: true}, Dialer: piped(func(conn net.Conn) {
			agree(tls.Server(lateConn{conn}, config))
		})})
		began := time.Now()
		s, err := d.open(t.Context(), stepTimeout, func(ctx context.Context, s *socket) error {
			return errors.Join(s.encrypt(ctx), s.logIn(ctx), s.do("ping"))
		})
		require.NoError(t, err)
		defer s.close()
		require.Equal(t, 5*(stepTimeout-time.Millisecond), time.Since(began), "two for TLS, HELLO, SELECT and PING")
	})
}

func TestASilentServerIsGivenUpAfterTwoTimeouts(t *testing.T) {
	for name, connect := range connectors {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				end, err := connect(t.Context(), New(&redis.Options{DB: 3, Dialer: piped(keepSilent)}), stepTimeout)
				end()
				require.Error(t, err)
				require.Equal(t, 2*stepTimeout, time.Since(began))
			})
		})
	}
}

func TestAFailedHandshakeSaysWhy(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	for name, connect := range connectors {
		t.Run(name, func(t *testing.T) {
			end, err := connect(t.Context(), New(&redis.Options{Addr: s.Addr(), Username: "nobody", Password: "hunter2"}), 5*time.Second)
			end()
			require.ErrorContains(t, err, "WRONGPASS")
			synctest.Test(t, func(t *testing.T) {
				end, err := connect(t.Context(), New(&redis.Options{Dialer: piped(keepSilent)}), stepTimeout)
				end()
				require.True(t, diag.IsTimeout(err), "%v", err)
			})
		})
	}
}

func TestTheEndOfTheContextAbortsConnecting(t *testing.T) {
	for name, connect := range connectors {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Millisecond, cancel)
				began := time.Now()
				end, err := connect(ctx, New(&redis.Options{Dialer: piped(keepSilent)}), stepTimeout)
				end()
				require.Error(t, err)
				require.Equal(t, time.Millisecond, time.Since(began))
			})
		})
	}
}

func TestAConnectionOutlivesTheContextOfItsDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		conn, err := New(&redis.Options{Dialer: piped(agree)}).Dial(ctx, stepTimeout)
		cancel()
		require.NoError(t, err)
		defer conn.Close()
		time.Sleep(time.Hour)
		require.Equal(t, backend.OK, redistest.Do(t, conn, redistest.Acquire("a", "t"))[0].Code)
	})
}

// isNamed demands that each kind of connection has the name, once it was used.
func isNamed(t *testing.T, want string, opt *redis.Options) {
	t.Helper()
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	opt.Addr = s.Addr()
	for name, connect := range connectors {
		t.Run(name, func(t *testing.T) {
			end, err := connect(t.Context(), New(opt), 5*time.Second)
			defer end()
			require.NoError(t, err)
			require.Contains(t, admin.ClientList(t.Context()).Val(), " name="+want+" ")
		})
		require.Eventually(t, func() bool { return strings.Count(admin.ClientList(t.Context()).Val(), "\n") == 1 }, 5*time.Second, time.Millisecond)
	}
}

func TestEveryConnectionHasTheClientName(t *testing.T) {
	isNamed(t, "redlock", &redis.Options{})
	isNamed(t, "shop", &redis.Options{ClientName: "shop", OnConnect: func(context.Context, *redis.Conn) error { return nil }})
}

func TestOnConnectMaySetAnotherName(t *testing.T) {
	isNamed(t, "own", &redis.Options{OnConnect: func(ctx context.Context, cn *redis.Conn) error { return cn.ClientSetName(ctx, "own").Err() }})
}

func TestARefusedClientNameIsNoError(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "app", "on", ">hunter2", "~*", "&*", "+@all", "-client").Err())
	for name, connect := range connectors {
		t.Run(name, func(t *testing.T) {
			end, err := connect(t.Context(), New(&redis.Options{Addr: s.Addr(), Username: "app", Password: "hunter2"}), 5*time.Second)
			end()
			require.NoError(t, err)
		})
	}
}
