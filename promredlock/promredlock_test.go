package promredlock_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// scrape is what Prometheus would get.
func scrape(t *testing.T, m http.Handler) string {
	t.Helper()
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, w.Code)
	require.Contains(t, w.Header().Get("Content-Type"), "text/plain; version=0.0.4; charset=utf-8")
	return w.Body.String()
}

func requireLines(t *testing.T, got string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		require.Contains(t, got, "\n"+line+"\n")
	}
}

var quiet = redlock.WithLogger(slog.New(slog.DiscardHandler))

func nothing(context.Context) error { return nil }

func prefix(name string) string {
	class, _, _ := strings.Cut(name, ":")
	return class
}

func TestMetrics_FollowALeaseFromAcquireToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := promredlock.New()
		require.NotContains(t, scrape(t, m), "redlock_leases ", "no gauges without a Locker")

		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithHooks(m.Hooks()), quiet)
		m.Watch(l)

		// One caller holds the lock through a renewal, one is refused and one waits. Then a node dies.
		lease, err := l.Acquire(t.Context(), "a")
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = l.Acquire(ctx, "a") }()
		time.Sleep(4 * time.Second)
		nodes.At(1).Kill()
		got := scrape(t, m)
		requireLines(t, got,
			`redlock_acquire_duration_seconds_bucket{redlock_outcome="acquired",redlock_shared="false",le="+Inf"} 1`,
			`redlock_acquire_duration_seconds_count{redlock_outcome="held",redlock_shared="false"} 1`,
			`redlock_acquire_attempts_bucket{redlock_outcome="acquired",redlock_shared="false",le="1"} 1`,
			`redlock_renewal_duration_seconds_count{redlock_outcome="renewed"} 1`,
			`redlock_leases 1`, `redlock_waiting 1`,
			`redlock_node_votes{redlock_node="mem0"} 1`, `redlock_node_votes{redlock_node="mem1"} 0`,
			"# TYPE redlock_leases gauge", "# TYPE redlock_acquire_duration_seconds histogram",
		)

		// The first lease is released after its 4 s, and another is lost to its max hold.
		stop()
		nodes.At(1).Start()
		require.NoError(t, lease.Release(t.Context()))
		lease, err = l.Acquire(t.Context(), "b", redlock.WithMaxHold(time.Second))
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		got = scrape(t, m)
		requireLines(t, got,
			`redlock_lease_held_seconds_bucket{redlock_outcome="released",le="2"} 0`,
			`redlock_lease_held_seconds_bucket{redlock_outcome="released",le="5"} 1`,
			`redlock_lease_held_seconds_sum{redlock_outcome="released"} 4`,
			`redlock_leases_lost_total{redlock_reason="max_hold"} 1`,
			`redlock_leases 0`, `redlock_waiting 0`, "# TYPE redlock_leases_lost_total counter",
		)
	})
}

// The figures of two Lockers add up, and a node that one of them cannot reach does not vote.
func TestSeveralLockers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := promredlock.New()
		here, there := redlocktest.NewNodes(3), redlocktest.NewNodes(3) // their nodes have the same names
		lockers := []*redlock.Locker{here.NewLocker(t, quiet, redlock.WithHooks(m.Hooks())), there.NewLocker(t, quiet, redlock.WithHooks(m.Hooks()))}
		m.Watch(lockers...)

		for _, l := range lockers {
			lease, err := l.Acquire(t.Context(), "a")
			require.NoError(t, err)
			defer func() { _ = lease.Release(context.Background()) }()
		}

		here.At(0).Kill()
		there.At(1).Kill()
		requireLines(t, scrape(t, m), `redlock_leases 2`,
			`redlock_acquire_attempts_count{redlock_outcome="acquired",redlock_shared="false"} 2`,
			`redlock_node_votes{redlock_node="mem0"} 0`, `redlock_node_votes{redlock_node="mem1"} 0`, `redlock_node_votes{redlock_node="mem2"} 1`)
	})
}

// A process may outlive a Locker. Nodes that seemed not to vote would raise RedlockNoQuorum.
func TestAClosedLockerReportsNoNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := promredlock.New()
		one, nodes := redlocktest.NewLocker(t, 1)
		two := nodes.NewLocker(t)
		m.Watch(one, two)

		require.NoError(t, one.Close())
		requireLines(t, scrape(t, m), `redlock_node_votes{redlock_node="mem0"} 1`)

		require.NoError(t, two.Close())
		require.NotContains(t, scrape(t, m), "redlock_node_votes")
	})
}

// everything makes Metrics in which every metric has a series.
func everything(t *testing.T, class func(string) string) *promredlock.Metrics {
	t.Helper()
	m := promredlock.NewWithNames(class)
	l, _ := redlocktest.NewLocker(t, 1, redlock.WithHooks(m.Hooks()))
	m.Watch(l)
	require.NoError(t, l.Do(t.Context(), "order:1", nothing))
	h := m.Hooks()
	h.Renewed(redlock.RenewEvent{Dropped: 1})
	h.Lost(redlock.LostEvent{Names: []string{"order:2"}, Err: &redlock.LostError{Reason: redlock.LostTaken}})
	h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"x"}})
	return m
}

// The metrics can share a pedantic registry with the Go and process collectors. Their own handler serves the same lines
// without those of Go, and promlint finds no problem in them.
func TestBesideOtherCollectors(t *testing.T) {
	for name, class := range map[string]func(string) string{"plain": nil, "classes": prefix} {
		t.Run(name, func(t *testing.T) {
			m, registry := everything(t, class), prometheus.NewPedanticRegistry()
			registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), m)
			server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
			defer server.Close()

			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
			require.NoError(t, err)
			response, err := server.Client().Do(request)
			require.NoError(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)

			require.Equal(t, http.StatusOK, response.StatusCode, "%s", body)
			require.True(t, response.Uncompressed, "the answer came with gzip")
			requireLines(t, string(body), "# TYPE go_goroutines gauge", "redlock_leases 0")
			require.Equal(t, 11, strings.Count(string(body), "# TYPE redlock_"))

			own := scrape(t, m)
			require.Contains(t, string(body), own, "the handler serves what the registry gets")
			require.NotContains(t, own, "go_goroutines")
			problems, err := promlint.New(strings.NewReader(own)).Lint()
			require.NoError(t, err)
			require.Empty(t, problems)
		})
	}
}

func TestLockersKeptApartInOneRegistry(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	for _, name := range []string{"jobs", "orders"} {
		require.NoError(t, prometheus.WrapRegistererWith(prometheus.Labels{"locker": name}, registry).Register(everything(t, nil)))
	}
	requireLines(t, scrape(t, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})),
		`redlock_leases_lost_total{locker="jobs",redlock_reason="taken"} 1`, `redlock_node_votes{locker="orders",redlock_node="mem0"} 1`)
}

// With a function for classes, the series of acquires and leases have the label redlock_name, and that of renewals does
// not. Without one, no series has it.
func TestClassesOfNames(t *testing.T) {
	requireLines(t, scrape(t, everything(t, prefix)),
		`redlock_acquire_duration_seconds_count{redlock_name="order",redlock_outcome="acquired",redlock_shared="false"} 1`,
		`redlock_acquire_attempts_count{redlock_name="order",redlock_outcome="acquired",redlock_shared="false"} 1`,
		`redlock_lease_held_seconds_count{redlock_name="order",redlock_outcome="released"} 1`,
		`redlock_lease_left_seconds_count{redlock_name="order",redlock_outcome="released"} 1`,
		`redlock_leases_lost_total{redlock_name="order",redlock_reason="taken"} 1`,
		`redlock_renewal_duration_seconds_count{redlock_outcome="renewed"} 1`)
	require.NotContains(t, scrape(t, everything(t, nil)), "redlock_name")
}

// Names without a colon are their own classes here, so there is no end of them.
func TestClassesHaveALimit(t *testing.T) {
	m := promredlock.NewWithNames(prefix)
	var wg sync.WaitGroup

	m.Hooks().Lost(redlock.LostEvent{Names: []string{"order:1"}})
	for i := range 300 {
		wg.Go(func() { m.Hooks().Lost(redlock.LostEvent{Names: []string{strconv.Itoa(i)}}) })
	}
	wg.Wait()
	m.Hooks().Lost(redlock.LostEvent{Names: []string{"order:2"}})

	got := scrape(t, m)
	require.Equal(t, 101, strings.Count(got, "\nredlock_leases_lost_total{"), "the limit of 100 classes, and other")
	requireLines(t, got, `redlock_leases_lost_total{redlock_name="order",redlock_reason="other"} 2`,
		`redlock_leases_lost_total{redlock_name="other",redlock_reason="other"} 201`)
}

// No name of a lock or of a node breaks a scrape, not even a class that ends in the middle of a character.
func TestNamesWithOddBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := promredlock.NewWithNames(func(name string) string { return name[:3] })
		l := redlocktest.NewNamedNodes("a\"\n\\\xff", 1).NewLocker(t, redlock.WithHooks(m.Hooks()))
		other := redlocktest.NewNamedNodes("a\"\n\\\xfe", 1).NewLocker(t) // the same label
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, other.InitForce(t.Context()))
		m.Watch(l, other)

		require.NoError(t, l.Do(t.Context(), `"\ü`, nothing))
		m.Hooks().OtherServers(redlock.OtherServersEvent{Nodes: []string{"\xff"}})
		requireLines(t, scrape(t, m), `redlock_node_votes{redlock_node="a\"\n\\?0"} 1`, `redlock_servers_other_total{redlock_node="?"} 1`,
			`redlock_lease_held_seconds_count{redlock_name="\"\\?",redlock_outcome="released"} 1`)
	})
}

// Each control character of a name, and each run of invalid bytes, becomes one question mark in the label.
func TestNamesWithControlCharacters(t *testing.T) {
	m := promredlock.NewWithNames(func(name string) string { return name })
	m.Hooks().Lost(redlock.LostEvent{Names: []string{"a\x00\r\xff"}})

	requireLines(t, scrape(t, m), `redlock_leases_lost_total{redlock_name="a???",redlock_reason="other"} 1`)
}

func TestHooks_CountOtherServersLossesAndDroppedEvents(t *testing.T) {
	m := promredlock.New()
	h := m.Hooks()
	h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"x", "y"}})
	h.Lost(redlock.LostEvent{Err: &redlock.LostError{Reason: redlock.LostTaken}, Dropped: 7})
	got := scrape(t, m)
	requireLines(t, got, `redlock_servers_other_total{redlock_node="y"} 1`, `redlock_leases_lost_total{redlock_reason="taken"} 1`, `redlock_events_dropped_total 7`)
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
	_ = locker.InitForce(context.Background())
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

func ExampleNewWithNames() {
	registry := prometheus.NewRegistry() // or prometheus.DefaultRegisterer
	nodes := redlocktest.NewNodes(3).Nodes()

	metrics := promredlock.NewWithNames(func(name string) string {
		class, _, _ := strings.Cut(name, ":") // "order" of "order:4711"
		return class
	})
	locker, err := redlock.New(nodes, redlock.WithHooks(metrics.Hooks()))
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	metrics.Watch(locker) // the gauges
	registry.MustRegister(metrics)

	_ = locker.InitForce(context.Background())
	_ = locker.Do(context.Background(), "order:4711", func(context.Context) error { return nil })
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "redlock_lease_held_seconds_count") {
			fmt.Print(line)
		}
	}
	// Output:
	// redlock_lease_held_seconds_count{redlock_name="order",redlock_outcome="released"} 1
}

func TestAJobThatHadItsRunCountsAsHeld(t *testing.T) {
	m := promredlock.New()
	m.Hooks().AcquireDone(t.Context(), redlock.AcquireEvent{Err: &redlock.DoneError{Name: "job"}})
	require.Contains(t, scrape(t, m), `redlock_acquire_duration_seconds_count{redlock_outcome="held",redlock_shared="false"} 1`)
}
