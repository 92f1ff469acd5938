package promredlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// scrape is what Prometheus would get.
func scrape(t *testing.T, m *promredlock.Metrics) string {
	t.Helper()
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, w.Code)
	require.Equal(t, "text/plain; version=0.0.4; charset=utf-8", w.Header().Get("Content-Type"))
	return w.Body.String()
}

func TestTheLifeOfALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := promredlock.New()
		require.NotContains(t, scrape(t, m), "redlock_leases ", "no gauges without a Locker")
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithHooks(m.Hooks()), redlock.WithLogger(slog.New(slog.DiscardHandler)))
		m.Watch(l)
		lease, err := l.Acquire(t.Context(), "a")
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = l.Acquire(ctx, "a") }()
		time.Sleep(4 * time.Second)
		nodes.At(1).Kill()
		got := scrape(t, m)
		for _, line := range []string{
			`redlock_acquire_duration_seconds_bucket{redlock_outcome="acquired",redlock_shared="false",le="+Inf"} 1`,
			`redlock_acquire_duration_seconds_count{redlock_outcome="held",redlock_shared="false"} 1`,
			`redlock_acquire_attempts_bucket{redlock_outcome="acquired",redlock_shared="false",le="1"} 1`,
			`redlock_renewal_duration_seconds_count{redlock_outcome="renewed"} 1`,
			`redlock_leases 1`, `redlock_waiting 1`,
			`redlock_node_votes{redlock_node="mem0"} 1`, `redlock_node_votes{redlock_node="mem1"} 0`,
			"# TYPE redlock_leases gauge", "# TYPE redlock_leases_lost_total counter", "# TYPE redlock_acquire_attempts histogram",
		} {
			require.Contains(t, got, "\n"+line+"\n")
		}
		stop()
		nodes.At(1).Start()
		require.NoError(t, lease.Release(t.Context()))
		lease, err = l.Acquire(t.Context(), "b", redlock.WithMaxHold(time.Second))
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		got = scrape(t, m)
		for _, line := range []string{
			`redlock_lease_held_seconds_bucket{redlock_outcome="released",le="2"} 0`,
			`redlock_lease_held_seconds_bucket{redlock_outcome="released",le="5"} 1`,
			`redlock_lease_held_seconds_sum{redlock_outcome="released"} 4`,
			`redlock_leases_lost_total{redlock_reason="max_hold"} 1`,
			`redlock_leases 0`, `redlock_waiting 0`,
		} {
			require.Contains(t, got, "\n"+line+"\n")
		}
	})
}

// A node that one of several Lockers cannot reach does not vote, and its name cannot end a line.
func TestSeveralLockers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
		nodes := redlocktest.NewNamedNodes("a\"\n\\", 1)
		m := promredlock.New()
		one, two := nodes.NewLocker(t, quiet), nodes.NewLocker(t, quiet)
		m.Watch(one, two)
		for _, l := range []*redlock.Locker{one, two} {
			lease, err := l.Acquire(t.Context(), fmt.Sprintf("%p", l))
			require.NoError(t, err)
			defer func() { _ = lease.Release(context.Background()) }()
		}
		require.Contains(t, scrape(t, m), "\nredlock_leases 2\n")
		require.NoError(t, two.Close())
		require.Contains(t, scrape(t, m), `redlock_node_votes{redlock_node="a\"\n\\0"} 0`+"\n")
	})
}

func TestHooksCountWhatIsRare(t *testing.T) {
	m := promredlock.New()
	h := m.Hooks()
	h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"x", "y"}})
	h.Lost(redlock.LostEvent{Err: &redlock.LostError{Reason: redlock.LostTaken}, Dropped: 7})
	got := scrape(t, m)
	for _, line := range []string{`redlock_servers_other_total{redlock_node="y"} 1`, `redlock_leases_lost_total{redlock_reason="taken"} 1`, `redlock_events_dropped_total 7`} {
		require.Contains(t, got, "\n"+line+"\n")
	}
}

func ExampleMetrics() {
	metrics := promredlock.New()
	nodes := redlocktest.NewNodes(3)
	locker, err := redlock.New(nodes.Nodes(), redlock.WithHooks(metrics.Hooks())) // nodes from redlock.ParseNodes
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()
	_ = locker.Init(context.Background())
	metrics.Watch(locker)

	w := httptest.NewRecorder()
	metrics.ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/metrics", nil)) // http.Handle("/metrics", metrics)
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "redlock_node_votes") {
			fmt.Print(line)
		}
	}
	// Output:
	// redlock_node_votes{redlock_node="mem0"} 1
	// redlock_node_votes{redlock_node="mem1"} 1
	// redlock_node_votes{redlock_node="mem2"} 1
}

func TestAJobThatHadItsRunCountsAsHeld(t *testing.T) {
	m := promredlock.New()
	m.Hooks().AcquireDone(t.Context(), redlock.AcquireEvent{Err: &redlock.DoneError{Name: "job"}})
	require.Contains(t, scrape(t, m), `redlock_acquire_duration_seconds_count{redlock_outcome="held",redlock_shared="false"} 1`)
}
