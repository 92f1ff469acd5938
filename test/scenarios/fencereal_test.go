package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Five processes share five servers with different clocks, of which one at a time restarts empty, is stopped or
// cut off. Each holder writes its number into one file, so the file has the order of the
// grants.
func TestFEN01_FiveProcessesOnRealServers(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, grants = 5, 500
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithFencing()}
	if addrs, isChild := childAddrs(); isChild {
		writeFences(t, overAddrs(t, addrs, opts...))
		return
	}
	servers, proxies, addrs := proxied(t, 5)
	require.NoError(t, overAddrs(t, addrs, opts...).Init(t.Context()))
	path := filepath.Join(t.TempDir(), "fences")
	var granted atomic.Int64
	for range processes {
		c := startChildOver(t, addrs)
		_, err := fmt.Fprintln(c.tell, path)
		require.NoError(t, err)
		go func() {
			for _, ok := c.next("wrote"); ok; _, ok = c.next("wrote") {
				granted.Add(1)
			}
		}()
	}
	faults := 0
	for before := int64(-1); granted.Load() < grants || faults < 6; faults++ {
		if faults%12 == 0 { // how fast it goes is up to the machine, but it does not stand still
			require.Greater(t, granted.Load(), before, "after %d faults", faults)
			before = granted.Load()
		}
		oneFault(t, faults%3, rand.IntN(len(servers)), servers, proxies)
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	last, count, void := uint64(0), 0, strings.Count(string(text), "void")
	for line := range strings.Lines(string(text)) {
		fence, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
		if err != nil || strings.Contains(string(text), "void "+strings.TrimSpace(line)+"\n") {
			continue
		}
		require.Greater(t, fence, last, "grant %d", count)
		last = fence
		count++
	}
	require.GreaterOrEqual(t, count, grants)
	t.Logf("%d grants in order, %d faults; %d were too late to tell", count, faults, void)
}

// proxied are n servers whose clocks are 150 ms apart, each behind a proxy.
func proxied(t *testing.T, n int) (servers []*redisproc.Server, proxies []*faultproxy.Proxy, addrs []string) {
	t.Helper()
	needRedis(t)
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	require.NoError(t, err)
	for i := range n {
		clock, err := clocks.New()
		require.NoError(t, err)
		require.NoError(t, clock.Set(time.Duration(i)*150*time.Millisecond, 1))
		s, err := redisproc.Start(context.Background(), redisproc.Options{Clock: clock})
		require.NoError(t, err)
		servers = append(servers, s)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		p, err := faultproxy.New(s.Addr())
		require.NoError(t, err)
		t.Cleanup(p.Close)
		proxies, addrs = append(proxies, p), append(addrs, p.Addr())
	}
	return servers, proxies, addrs
}

// oneFault breaks one server and mends it. One that forgot is the only one in trouble for
// its quarantine, 3.01 s with a max TTL of 1 s.
func oneFault(t *testing.T, kind, i int, servers []*redisproc.Server, proxies []*faultproxy.Proxy) {
	t.Helper()
	pause := func(d time.Duration) { <-time.After(d) }
	switch kind {
	case 0:
		require.NoError(t, servers[i].Restart(t.Context(), true))
		pause(3100 * time.Millisecond)
	case 1:
		servers[i].Stop()
		pause(300 * time.Millisecond)
		servers[i].Cont()
	case 2:
		proxies[i].Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
		pause(300 * time.Millisecond)
		proxies[i].Heal()
	}
	pause(100 * time.Millisecond)
}

// writeFences writes the number of each lease into the file that it is told, while it has
// the name. Where that took longer than the lease it says so: the place in the file is
// nobody's then.
func writeFences(t *testing.T, l *redlock.Locker) {
	t.Helper()
	var path string
	_, err := fmt.Scanln(&path)
	require.NoError(t, err)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	require.NoError(t, err)
	for {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		_, err = fmt.Fprintf(file, "%d\n", uint64(lease.Fence()))
		require.NoError(t, err)
		if lease.Err() != nil {
			_, err = fmt.Fprintf(file, "void %d\n", uint64(lease.Fence()))
			require.NoError(t, err)
		} else {
			fmt.Println("wrote", uint64(lease.Fence()))
		}
		<-time.After(3 * time.Millisecond)
		_ = lease.Release(context.Background()) // it may be lost: the number counts
	}
}
