package redisconn

import (
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// allPages repeats a call until its last page, and returns the keys and the number of pages.
func allPages(t *testing.T, c *Conn, call backend.Call) (keys []string, pages int) {
	t.Helper()
	for {
		r := redistest.Do(t, c, call)[0]
		require.Equal(t, backend.OK, r.Code, "%v", r.Err)
		keys = append(keys, r.Values...)
		pages++
		require.Less(t, pages, 100)
		call.Value = r.Value
		if r.Value == "" {
			return slices.Compact(slices.Sorted(slices.Values(keys))), pages
		}
	}
}

// A server and backend.GlobMatches, by which the in-memory node lists its keys, read a glob alike.
func TestKeysOverManyPages(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	require.NoError(t, admin.Eval(t.Context(), "for i = 1, ARGV[1] do redis.call('SET', 'other:' .. i, 1) end return 0", nil, 6*backend.PageKeys).Err())
	const odd = `l[*]?\é:`
	keys := []string{odd, odd + "x", `l*x\é:x`, "redlock:f:" + odd + "a", "redlock:j:" + odd + "b/c", "redlock:l:" + odd + "a", "{b1}" + odd, "{b1}x}" + odd}
	for _, key := range keys {
		require.NoError(t, admin.Set(t.Context(), key, 1, 0).Err())
	}
	prefix := backend.GlobEscape(odd)
	for glob, n := range map[string]int{prefix: 1, prefix + "*": 2, "redlock:[fj]:" + prefix + "*": 2, "{b*}" + prefix + "*": 2, "{b*}x": 0} {
		want := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !backend.GlobMatches(glob, key) })
		require.Len(t, want, n, glob)
		got, pages := allPages(t, c, backend.Call{Op: backend.Keys, Match: glob})
		require.ElementsMatch(t, want, got, glob)
		require.Greater(t, pages, 3)
	}
}
