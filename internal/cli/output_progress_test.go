package cli

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A long scan shows its progress, and leaves nothing of it. A short one shows none.
func TestProgressOfAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		for i := range 100 { // ten pages
			mems[0].Put(fmt.Sprint("lock:", i), "token", time.Minute)
		}
		var terminal bytes.Buffer
		line := &statusLine{w: &terminal}
		l, ctx := locktest.OverMem(t, mems), withProgress(t.Context(), line.show)
		list := func(trip time.Duration) string {
			terminal.Reset()
			mems[0].Delay(trip)
			_, err := l.Held(ctx, "*")
			require.NoError(t, err)
			return terminal.String()
		}
		erased := func(text string) string { return text + "\r" + strings.Repeat(" ", len(text)) + "\r" }
		require.Equal(t, erased("redlock: scanning: 6k keys so far")+erased("redlock: scanning: 8k keys so far")+erased("redlock: scanning: 10k keys so far"), list(100*time.Millisecond))
		require.Empty(t, list(time.Millisecond))

		line.show("x")
		fmt.Fprintln(line, "a warning")
		require.Equal(t, erased("redlock: x")+"a warning\n", terminal.String())
	})
}

// usedServer returns a server with that many unrelated keys, and the address of a proxy that adds the round trip.
func usedServer(t *testing.T, keys int, trip time.Duration) (admin *redis.Client, addr string) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin = redistest.Admin(t, server)
	for from := 0; from < keys; from += 10_000 {
		require.NoError(t, admin.Eval(t.Context(), "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', 'cache:' .. i, 1) end return 0", nil, from).Err())
	}
	proxy, err := faultproxy.New(server.Addr())
	require.NoError(t, err)
	t.Cleanup(proxy.Close)
	proxy.Set(faultproxy.Fault{DelayUp: trip / 2, DelayDown: trip / 2})
	return admin, proxy.Addr()
}

// The commands work on a server that is in use, read its keys at most once, and show no progress in a pipe.
func TestCommands_ScanALargeServerAtMostOnce(t *testing.T) {
	testmain.Long(t)
	const keys = 400_000
	admin, addr := usedServer(t, keys, 2*time.Millisecond)
	env := []string{"REDLOCK_NODES=" + addr}
	require.Equal(t, 0, call(t, env, "init", "--prefix", "lock:x:", "--force").code)
	require.Contains(t, call(t, env, "init", "--force").err, "no seal for the prefix") // that search has a time limit

	for _, c := range []struct {
		line, says string
		walks      int
	}{
		{"init", "nothing to do", 0},
		{"check --scan-for 0s", `also sealed for the prefix "lock:x:"`, 1},
		{"run backup --once-per 1h -- echo ran", "ran", 0},
		{"ls --jobs", "backup", 1},
		{"ls --jobs backup", "backup", 0},
		{"ls", "is held", 1},
		{"ls backup", "is held", 0},
		{"top --count 1", "held=0", 1},
	} {
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
		got := call(t, env, strings.Fields(c.line)...)
		require.Equal(t, 0, got.code, "%s: %s", c.line, got.err)
		require.Contains(t, got.out, c.says, c.line)
		require.NotContains(t, got.err, "scanning", c.line)

		// One walk over the keys takes a SCAN for each 1000 of them.
		scans := 0
		_, stats, _ := strings.Cut(admin.Info(t.Context(), "commandstats").Val(), "cmdstat_scan:")
		_, _ = fmt.Sscanf(stats, "calls=%d", &scans) // there is no line without a call
		require.InDelta(t, c.walks*keys/1000, scans, float64(c.walks*keys/10_000), c.line)
	}
}
