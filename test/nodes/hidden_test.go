package nodes_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// veil is a connection to a server whose INFO lacks some fields: their names are spelt
// otherwise, at the same length.
type veil struct {
	net.Conn
	fields []string
}

func (v veil) Read(p []byte) (int, error) {
	n, err := v.Conn.Read(p)
	for _, f := range v.fields {
		copy(p[:n], bytes.ReplaceAll(p[:n], []byte("\n"+f+":"), []byte("\n"+strings.Repeat("x", len(f))+":")))
	}
	return n, err
}

// Services whose INFO says less than Redis' are refused by name, or do with best effort.
func TestServersThatHideThings(t *testing.T) {
	srv := redistest.Start(t, 1, redisproc.Options{Args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "noeviction"}})[0]
	admin := redis.NewClient(&redis.Options{Addr: srv.Addr()})
	defer func() { require.NoError(t, admin.Close()) }()
	for name, c := range map[string]struct {
		hidden []string
		policy string
		strict string // why it is refused there; "" for a vote
	}{
		"Redis Enterprise": {[]string{"master_replid", "maxmemory"}, "volatile-lru", "shows no master_replid in INFO (as Redis Cloud"},
		"Upstash":          {[]string{"role", "master_replid"}, "noeviction", "shows no role in INFO"},
		"no maxmemory":     {[]string{"maxmemory"}, "volatile-lru", ""},
		"no policy":        {[]string{"maxmemory", "maxmemory_policy"}, "volatile-lru", ""},
		"no count":         {[]string{"maxmemory", "evicted_keys"}, "volatile-lru", "shows no evicted_keys in INFO"},
		"no count needed":  {[]string{"maxmemory", "evicted_keys"}, "noeviction", ""},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, admin.FlushAll(t.Context()).Err())
			require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory-policy", c.policy).Err())
			opt := &redis.Options{Addr: srv.Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return veil{conn, c.hidden}, err
			}}
			lock := func(opts ...redlock.Option) error {
				l, err := redlock.New([]redlock.Node{redlock.Master(opt)}, append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)))...)
				require.NoError(t, err)
				defer func() { require.NoError(t, l.Close()) }()
				if err := l.Init(t.Context()); err != nil {
					require.ErrorIs(t, err, redlock.ErrConfig)
				}
				return l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
			}
			if err := lock(); c.strict == "" {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, redlock.ErrConfig, "no waiting mends that")
				require.ErrorContains(t, err, c.strict)
			}
			require.NoError(t, admin.FlushAll(t.Context()).Err())
			require.NoError(t, lock(redlock.WithBestEffort()))
			require.NoError(t, lock(redlock.WithBestEffort()), "its seal is known again")
		})
	}
}
