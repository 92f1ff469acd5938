package redistest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Do runs calls as one batch, which has to pass. A call that meets NOSCRIPT runs again, alone.
func Do(tb testing.TB, conn backend.Conn, calls ...backend.Call) []backend.Reply {
	tb.Helper()
	replies := make([]backend.Reply, len(calls))
	require.NoError(tb, backend.Do(conn, calls, replies))
	for i, c := range calls {
		if replies[i].NoScript || replies[i].BundleDenied {
			c.Resumed = true
			replies[i] = Do(tb, conn, c)[0]
		}
	}
	return replies
}

// Codes are those of the replies, in their order.
func Codes(replies []backend.Reply) (codes []backend.Code) {
	for _, r := range replies {
		codes = append(codes, r.Code)
	}
	return codes
}

// Admin is a client of the test's own.
func Admin(tb testing.TB, s *redisproc.Server) *redis.Client {
	tb.Helper()
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), Protocol: 2, DisableIdentity: true})
	tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Acquire is a call for a plain lock, without a label, a fence or a queue.
func Acquire(key, token string) backend.Call {
	return backend.Call{Op: backend.Acquire, Key: key, Token: token, TTL: time.Minute}
}

// Start starts real redis-servers. Where the gate runs, a missing one is
// a failure.
func Start(tb testing.TB, n int, opt redisproc.Options) []*redisproc.Server {
	tb.Helper()
	testmain.NeedRedis(tb)
	servers, err := redisproc.StartN(context.Background(), n, opt)
	require.NoError(tb, err)
	tb.Cleanup(func() {
		for _, s := range servers {
			require.NoError(tb, s.Close())
		}
	})
	return servers
}

// Info is a field of what INFO says.
func Info(info, name string) string {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimRight(value, "\r\n")
		}
	}
	return ""
}

// PutType replaces a key by one of this Redis type that has no token; a ttl of 0 sets none.
func PutType(tb testing.TB, admin *redis.Client, key, kind string, ttl time.Duration) {
	tb.Helper()
	ctx := tb.Context()
	_, err := admin.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Del(ctx, key)
		switch kind {
		case "hash":
			p.HSet(ctx, key, "client:thread", 1)
		case "list":
			p.RPush(ctx, key, "x")
		case "set":
			p.SAdd(ctx, key, "x")
		case "zset":
			p.ZAdd(ctx, key, redis.Z{Score: 1, Member: "x"})
		case "string":
			p.Set(ctx, key, "", 0)
		default:
			tb.Fatalf("no key of type %q can be made", kind)
		}
		if ttl > 0 {
			p.PExpire(ctx, key, ttl)
		}
		return nil
	})
	require.NoError(tb, err)
}
