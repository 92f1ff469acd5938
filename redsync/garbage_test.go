package redsync_test

import (
	"runtime"
	"strings"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// redsync has nothing to close, so programs make one per call. Its connections end with it, but not under a
// lock that is to last.
func TestWhatIsForgottenIsClosed(t *testing.T) {
	testmain.Long(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	defer server.Close()
	client := goredislib.NewClient(&goredislib.Options{Addr: server.Addr()})
	defer client.Close()
	nodes, err := redlock.ParseNodes(server.Addr())
	require.NoError(t, err)
	l, err := redlock.New(nodes, redlock.WithKeyPrefix(""))
	require.NoError(t, err)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Close())
	connected := func(name string) bool {
		list, err := client.ClientList(t.Context()).Result()
		require.NoError(t, err)
		return strings.Contains(list, "name="+name+" ")
	}
	lock := func(name string, expiry time.Duration) *redsync.Mutex {
		own := goredislib.NewClient(&goredislib.Options{Addr: server.Addr(), ClientName: name})
		defer own.Close()
		m := redsync.New(goredis.NewPool(own)).NewMutex(name, redsync.WithExpiry(expiry))
		require.NoError(t, m.Lock())
		return m
	}
	closed := func(name string) {
		for start := time.Now(); connected(name); runtime.GC() {
			require.Less(t, time.Since(start), 10*time.Second, "connections that nobody uses stay")
		}
	}
	lasting := lock("lasting", time.Hour).Value()
	lock("done", time.Second)
	closed("done")
	require.True(t, connected("lasting"))

	rs := redsync.New(goredis.NewPool(client))
	defer rs.Close()
	ok, err := rs.NewMutex("lasting", redsync.WithValue(lasting)).Unlock()
	require.NoError(t, err)
	require.True(t, ok)
	closed("lasting") // its renewal finds that somebody freed it
}
