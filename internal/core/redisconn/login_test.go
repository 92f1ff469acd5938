package redisconn

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// hookedProvider calls a function in Subscribe.
type hookedProvider func()

func (p hookedProvider) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p()
	return auth.NewBasicCredentials("", ""), nil, nil
}

// callbacks put a call of hook into each function of the user that a login calls.
var callbacks = map[string]func(opt *redis.Options, hook func()){
	"Dialer": func(opt *redis.Options, hook func()) {
		dial := opt.Dialer
		opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			hook()
			return dial(ctx, network, addr)
		}
	},
	"CredentialsProvider": func(opt *redis.Options, hook func()) {
		opt.CredentialsProvider = func() (string, string) { hook(); return "", "" }
	},
	"CredentialsProviderContext": func(opt *redis.Options, hook func()) {
		opt.CredentialsProviderContext = func(context.Context) (string, string, error) { hook(); return "", "", nil }
	},
	"StreamingCredentialsProvider": func(opt *redis.Options, hook func()) { opt.StreamingCredentialsProvider = hookedProvider(hook) },
	"OnConnect": func(opt *redis.Options, hook func()) {
		opt.OnConnect = func(context.Context, *redis.Conn) error { hook(); return nil }
	},
}

// The calls return when the test ends. A connection that were then left open would keep its server's goroutine, and fail
// the test.
func TestACallbackThatHangsIsLeftBehind(t *testing.T) {
	for callback, install := range callbacks {
		for name, connect := range connectors {
			t.Run(callback+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var calls atomic.Int32
					var fixed atomic.Bool
					opt := &redis.Options{Dialer: piped(agree)}
					install(opt, func() {
						calls.Add(1)
						if !fixed.Load() {
							<-t.Context().Done()
						}
					})

					d := New(opt)
					for began := time.Now(); time.Since(began) < time.Hour; time.Sleep(10 * time.Second) {
						_, err := connect(t.Context(), d, 250*time.Millisecond)
						require.True(t, diag.IsTimeout(err), "%v", err)
						require.ErrorContains(t, err, "has not returned")
					}
					require.LessOrEqual(t, calls.Load(), int32(25))

					fixed.Store(true)
					end, err := connectors["Dial"](hedge.Patient(t.Context()), d, stepTimeout)
					end()
					require.NoError(t, err, "a connection for renewals does not wait for the others")

					time.Sleep(5 * time.Minute)
					end, err = connectors["Dial"](t.Context(), d, stepTimeout)
					end()
					require.NoError(t, err)
				})
			})
		}
	}
}

// The context ends early, since the next call may be waiting for this one. A Dialer that needs 5 s gets them in the end.
func TestADialerThatWatchesItsContextGetsMoreTimeAtEachTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var needs time.Duration
		d := New(&redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			select {
			case <-time.After(needs):
				return piped(agree)(ctx, network, addr)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}})
		const s = time.Second
		for _, try := range []struct{ needs, takes time.Duration }{{5 * s, 2 * s}, {5 * s, 4 * s}, {5 * s, 5 * s}, {5 * s, 5 * s}, {s, s}, {5 * s, 2 * s}} {
			began := time.Now()
			needs = try.needs
			end, err := connectors["Dial"](hedge.Patient(t.Context()), d, 250*time.Millisecond)
			end()
			require.Equal(t, try.takes, time.Since(began))
			require.Equal(t, try.takes == needs, err == nil)
		}
	})
}

func TestATLSCallbackThatHangsIsLeftBehind(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ctx, cancel := context.WithCancel(t.Context())
	_, err := New(&redis.Options{Addr: server.Listener.Addr().String(), TLSConfig: &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error {
		cancel()
		<-t.Context().Done()
		return nil
	}}}).Dial(ctx, time.Minute)
	require.ErrorIs(t, err, context.Canceled)
}

func TestAStaleTokenGetsOneMoreTry(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "requirepass", "fresh").Err())
	for name, connect := range connectors {
		for _, second := range []string{"fresh", "stale"} {
			tokens := []string{"stale", second}
			end, err := connect(t.Context(), New(&redis.Options{Addr: s.Addr(), CredentialsProvider: func() (_, token string) {
				token = tokens[0]
				tokens = tokens[1:]
				return "", token
			}}), 5*time.Second)
			end()
			if second == "fresh" {
				require.NoError(t, err, name)
			} else {
				require.Regexp(t, "^WRONGPASS", err, name)
			}
		}
	}
}

func TestACallbacksErrorIsNotTakenForTheServers(t *testing.T) {
	own := errors.New("vault: this operation is not supported during an election")
	for _, opt := range []*redis.Options{
		{Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, own }},
		{Dialer: piped(agree), CredentialsProviderContext: func(context.Context) (string, string, error) { return "", "", own }},
		{Dialer: piped(agree), OnConnect: func(context.Context, *redis.Conn) error { return own }},
	} {
		_, err := New(opt).Dial(t.Context(), time.Minute)
		require.ErrorIs(t, diag.Explain(err), own)
	}
}

// tunnel has no deadlines, and its Close does not return before the test ends.
type tunnel struct {
	net.Conn
	t *testing.T
}

func (tunnel) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (tunnel) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (tunnel) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

func (c tunnel) Close() error {
	defer func() { <-c.t.Context().Done() }()
	return c.Conn.Close()
}

func TestAConnectionWithoutDeadlinesWorksAndTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		go agree(there)
		conn, err := New(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) { return tunnel{here, t}, nil }}).Dial(t.Context(), stepTimeout)
		require.NoError(t, err)
		require.Equal(t, backend.OK, redistest.Do(t, conn, redistest.Acquire("a", "t"))[0].Code)
		require.NoError(t, there.SetWriteDeadline(time.Now())) // no more replies
		require.ErrorIs(t, backend.Do(conn, []backend.Call{redistest.Acquire("a", "t")}, make([]backend.Reply, 1)), os.ErrDeadlineExceeded)
		conn.Close()
	})
}
