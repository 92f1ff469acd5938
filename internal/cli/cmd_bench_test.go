package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestBench_OnTheUsersNodes(t *testing.T) {
	testmain.Long(t)
	f := newFleet(t)

	r := call(t, f.env, "--json", "--nodes", strings.Join(f.addrs(), ","), "--node-timeout", "500ms", "bench", "--for", "1s", "--callers", "8", "--fencing")
	require.Equal(t, 0, r.code, "%s\n%s", r.err, r.out)
	var out benchJSON
	require.NoError(t, json.Unmarshal([]byte(r.out), &out))

	require.Equal(t, 3, out.Nodes)
	require.Equal(t, "1s", out.TTL)
	require.Equal(t, pointerTo(int64(1000)), out.TTLMS)
	require.True(t, out.Fencing)
	require.Len(t, out.Rows, 3)
	for _, row := range out.Rows {
		require.Positive(t, row.Count, row.What)
		require.Positive(t, row.PerSecond, row.What)
		require.Positive(t, row.P50, row.What)
		require.LessOrEqual(t, row.P50, row.P90, row.What)
		require.LessOrEqual(t, row.P99, row.Max, row.What)
	}

	// The locks leave no key, and only a bounded number of fencing counters.
	for i, s := range f.servers {
		require.Eventually(t, func() bool { return len(f.keys(t, i)) == 0 }, 10*time.Second, 10*time.Millisecond, "nothing of a lock is left")
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		counters, err := c.Keys(t.Context(), "redlock:f:*").Result()
		require.NoError(t, err)
		require.LessOrEqual(t, len(counters), 2*fencedNames+2)
		require.NoError(t, c.Close())
	}
}

func TestBench_SelfHosted(t *testing.T) {
	testmain.Long(t)
	newFleet(t) // only to fail or skip where there is no redis-server
	r := call(t, nil, "bench", "--self-hosted", "3", "--for", "100ms", "--callers", "2")
	require.Equal(t, 0, r.code, "%s\n%s", r.err, r.out)
	require.Contains(t, r.out, "3 redis-servers, TTL 10s, 100ms per row.")
	require.Contains(t, r.out, "hand-over")
}

func TestBench_RefusesBadFlagsAndDeadNodes(t *testing.T) {
	testmain.Long(t)
	for _, c := range []struct{ line, says string }{
		{"bench", "bench needs servers to put load on"},
		{"bench --for 1ms", "--for 1ms must be from 100ms to 1m"},
		{"bench --callers 0", "--callers 0 must be from 1 to 10000"},
		{"bench --self-hosted 16", "--self-hosted 16 must be from 1 to 15"},
	} {
		requireUsageError(t, call(t, nil, strings.Fields(c.line)...), c.says)
	}

	r := call(t, nil, "--nodes", deadNodes(t), "bench", "--for", "100ms")
	require.Equal(t, 69, r.code, r.err)
}

// row merges the samples of all callers into a count, a rate and percentiles in microseconds, and keeps the first error.
func TestBenchRow(t *testing.T) {
	boom := errors.New("boom")
	r := row([]samples{
		{times: []time.Duration{3 * time.Microsecond, time.Microsecond}, failed: 1, err: boom},
		{times: []time.Duration{2 * time.Microsecond, 10 * time.Microsecond}, failed: 2, err: errors.New("later")},
	}, 2*time.Second)
	require.Equal(t, benchRow{Count: 4, PerSecond: 2, P50: 3, P90: 10, P99: 10, Max: 10, Failed: 3, Error: "boom"}, r)
	require.Equal(t, benchRow{}, row(make([]samples, 2), time.Second))
}

func TestBench_MeasuresEachCallerAtLeastOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3))
		m := &meter{ctx: t.Context()} // a measurement of zero length
		require.Equal(t, 4, m.pairs(l, 4).Count)
	})
}

// appWithTimeout is an invocation with --node-timeout and no other flag.
func appWithTimeout(t *testing.T, nodeTimeout time.Duration) *app {
	t.Helper()
	a := &app{ctx: t.Context(), flags: new(grammar), stderr: io.Discard}
	a.flags.NodeTimeout = duration(nodeTimeout)
	return a
}

// slowDialer is a far node that takes six round trips to connect, as one with TLS does.
type slowDialer struct{ locktest.FarDialer }

func (d slowDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(12 * d.Trip())
	return d.FarDialer.Dial(ctx, timeout)
}

func TestBench_WorksWithHighLatency(t *testing.T) {
	const roundTrip, nodeTimeout = time.Second, 2500 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var nodes []redlock.Node
		for _, n := range locktest.InitialisedNodes(t, 3) {
			nodes = append(nodes, redlock.NodeOver(slowDialer{locktest.FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return roundTrip / 2 }}}))
		}
		l, err := redlock.New(nodes, redlock.WithNodeTimeout(nodeTimeout), locktest.NoLog)
		require.NoError(t, err)
		defer l.Close()
		var out benchJSON
		c := &benchCmd{For: duration(3 * time.Second), Callers: 1}
		require.NoError(t, c.measure(appWithTimeout(t, nodeTimeout), []*redlock.Locker{l}, &out))
		require.Positive(t, out.Rows[0].Count)
	})
}
