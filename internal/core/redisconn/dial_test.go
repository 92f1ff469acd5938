package redisconn

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// dropping dials, where packets to some addresses are dropped.
func dropping(way ...string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if slices.Contains(way, addr) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if addr == "refused" {
			return nil, errors.New("connection refused")
		}
		time.Sleep(time.Millisecond)
		conn, other := net.Pipe()
		return conn, other.Close()
	}
}

func TestAnAddressThatIsSilentHoldsUpNobody(t *testing.T) {
	const timeout = 250 * time.Millisecond
	for name, c := range map[string]struct {
		addrs  []string
		within time.Duration
		fails  bool
	}{
		"one":                 {[]string{"good"}, time.Millisecond, false},
		"the first is silent": {[]string{"silent", "good"}, timeout/4 + time.Millisecond, false},
		"only the last":       {[]string{"silent", "silent2", "silent3", "good"}, timeout/2 + time.Millisecond, false},
		"the first refuses":   {[]string{"refused", "good"}, time.Millisecond, false},
		"all refuse":          {[]string{"refused", "refused"}, 0, true},
		"all are silent":      {[]string{"silent", "silent2"}, timeout, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				start := time.Now()
				conn, err := race(ctx, headStart(ctx, len(c.addrs)), c.addrs, dropping("silent", "silent2", "silent3"))
				require.LessOrEqual(t, time.Since(start), c.within)
				if c.fails {
					require.Error(t, err)
					return
				}
				require.NoError(t, err)
				require.NoError(t, conn.Close())
			})
		})
	}
}

// provider hands out credentials that are renewed, as managed servers want them.
type provider struct {
	auth.StreamingCredentialsProvider
	subscribed, ended int
}

func (p *provider) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.subscribed++
	return auth.NewBasicCredentials("default", "token"), func() error { p.ended++; return nil }, nil
}

func TestRenewedCredentialsReachTheServer(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "requirepass", "token").Err())
	var p provider
	conn, err := New(&redis.Options{Addr: s.Addr(), StreamingCredentialsProvider: &p}).Dial(5 * time.Second)
	require.NoError(t, err)
	conn.Close()
	require.Equal(t, 1, p.subscribed)
	require.Equal(t, 1, p.ended)
}
