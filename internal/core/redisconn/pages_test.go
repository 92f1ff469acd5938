package redisconn

import (
	"fmt"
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
		keys, pages = append(keys, r.Values...), pages+1
		require.Less(t, pages, 100)
		if call.Value = r.Value; r.Value == "" {
			return slices.Compact(slices.Sorted(slices.Values(keys))), pages
		}
	}
}

func TestHoldsAndSealsOverManyPages(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	c := connTo(t, &redis.Options{Addr: s.Addr()}, 5*time.Second)
	require.NoError(t, admin.Eval(t.Context(), "for i = 1, ARGV[1] do redis.call('SET', 'other:' .. i, 1) end return 0", nil, 6*searchKeys).Err())
	var seals []string
	for i := range 10 {
		seals = append(seals, fmt.Sprint(backend.SealPrefix, i))
		require.NoError(t, admin.Set(t.Context(), seals[i], "seal", 0).Err())
		require.NoError(t, admin.Set(t.Context(), fmt.Sprint("{b1}writer", i, ":x"), "t", 0).Err())
		require.NoError(t, admin.ZAdd(t.Context(), fmt.Sprint("{b1}reader", i, ":x"), redis.Z{Member: "t"}).Err())
	}
	keys, pages := allPages(t, c, backend.Call{Op: backend.Seals})
	require.Equal(t, seals, keys)
	require.Greater(t, pages, 3)

	keys, pages = allPages(t, c, backend.Call{Op: backend.Holds, Key: "redlock:"})
	require.Empty(t, keys)
	require.Greater(t, pages, 3)
	for i := range 10 { // they lie on different pages
		for _, kind := range []string{"writer", "reader"} {
			prefix := fmt.Sprint(kind, i, ":")
			keys, _ = allPages(t, c, backend.Call{Op: backend.Holds, Key: "{b1}" + prefix, Tag: "{b1}"})
			require.Equal(t, []string{prefix + "x"}, keys)
		}
	}
}

// The scan of one type may end before that of the other, and must not begin anew then.
func TestHoldsGoesOnWithTheTypeThatIsLeft(t *testing.T) {
	page := func(cursor string) string { return "*2\r\n" + bulk(cursor) + "*0\r\n" }
	c, nc := scripted(page("0"), page("7"), page("9"), page("0"))
	_, pages := allPages(t, c, backend.Call{Op: backend.Holds, Key: "lock:"})
	require.Equal(t, 3, pages)
	require.Len(t, nc.sent, 4)
}
