// Package promredlock exports the lock's metrics to Prometheus, as a [prometheus.Collector].
//
//	metrics := promredlock.New()
//	locker, err := redlock.New(nodes, redlock.WithHooks(metrics.Hooks()))
//	…
//	metrics.Watch(locker)
//	prometheus.MustRegister(metrics) // or, without a registry: http.Handle("/metrics", metrics)
//
// These are the metrics, with their labels. Times are in seconds.
//
//	redlock_acquire_duration_seconds   histogram  latency of an acquire, with its wait; redlock_outcome, redlock_shared
//	redlock_acquire_attempts           histogram  rounds per acquire; redlock_outcome, redlock_shared
//	redlock_lease_held_seconds         histogram  time from acquire to release; redlock_outcome
//	redlock_lease_left_seconds         histogram  validity left at the release, 0 if the lease had ended; redlock_outcome
//	redlock_renewal_duration_seconds   histogram  latency of a renewal round; redlock_outcome
//	redlock_acquires_cancelled_total   counter    acquires that their context ended; redlock_reason
//	redlock_leases_lost_total          counter    leases lost before their release; redlock_reason
//	redlock_servers_other_total        counter    times that a client was found to vote on other servers; redlock_node
//	redlock_events_dropped_total       counter    events that a Locker dropped because these hooks were too slow
//	redlock_leases                     gauge      leases that are held
//	redlock_waiting                    gauge      callers that are waiting for a lock
//	redlock_node_votes                 gauge      1 for a node that votes, 0 for one that does not; redlock_node
//	redlock_blocked_seconds            gauge      the longest time of Locker.Blocked, absent if no lock is blocked
//
// The reason of a cancelled acquire is what it was waiting for: held, no_quorum, or no_answer if the nodes had given no
// verdict yet. [redlock.Locker.Blocked] says which waits count as blocked.
//
// The gauges need [Metrics.Watch], and [NewWithNames] adds a label for classes of locks. Module otelredlock produces the
// same names, labels and buckets in Prometheus, so the dashboard in deploy/grafana and the alert rules in
// deploy/prometheus work with both.
package promredlock

import (
	"context"
	"net/http"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/metrics"
)

// The labels.
const (
	outcomeLabel = "redlock_outcome"
	sharedLabel  = "redlock_shared"
	reasonLabel  = "redlock_reason"
	nodeLabel    = "redlock_node"
	nameLabel    = "redlock_name"
)

// The upper bounds of the histograms' buckets.
var (
	seconds = []float64{0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 60, 300}
	rounds  = []float64{1, 2, 3, 5, 10, 20, 50, 100, 1000}
)

// Metrics collects the metrics of Lockers. It is a [prometheus.Collector] for your registry, and an [http.Handler] for
// programs that have none. Create it with [New].
//
// The values of several Lockers are summed. To keep them apart in one registry, give each Locker its own Metrics, and
// register each with a label ([prometheus.WrapRegistererWith]).
type Metrics struct {
	wait, attempts, held, left, renewal *prometheus.HistogramVec
	cancelled, losses, other, dropped   *prometheus.CounterVec

	gauges  *gauges
	classes classes
	handler http.Handler
}

// New returns Metrics that are not yet registered. Pass their Hooks to a Locker.
func New() *Metrics { return NewWithNames(nil) }

// NewWithNames is like [New], but adds the label redlock_name to the metrics of acquires, blocked locks, leases and losses.
// class maps a lock's name to the label's value, such as "order:4711" to "order", and is called concurrently.
// A multi-lock counts under its first name. A nil class adds no label.
//
// Each class creates its own series, so only the first 100 classes keep their value; later ones count as "other".
func NewWithNames(class func(name string) string) *Metrics {
	m := &Metrics{classes: classes{of: class, seen: make(map[string]bool)}}
	m.gauges = newGauges(&m.classes)

	histogram := func(name, help string, bounds []float64, labels []string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: bounds}, labels)
	}
	counter := func(name, help string, labels []string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}

	ofAcquire, ofRelease := m.classes.labels(outcomeLabel, sharedLabel), m.classes.labels(outcomeLabel)
	m.wait = histogram("redlock_acquire_duration_seconds", "Latency of an acquire, including its wait.", seconds, ofAcquire)
	m.attempts = histogram("redlock_acquire_attempts", "Rounds of an acquire.", rounds, ofAcquire)
	m.held = histogram("redlock_lease_held_seconds", "Time from acquire to release.", seconds, ofRelease)
	m.left = histogram("redlock_lease_left_seconds", "Validity that was left at the release.", seconds, ofRelease)
	m.renewal = histogram("redlock_renewal_duration_seconds", "How long a renewal round took.", seconds, []string{outcomeLabel})
	m.cancelled = counter("redlock_acquires_cancelled_total", "Acquires that their context ended, by what they were waiting for.", m.classes.labels(reasonLabel))
	m.losses = counter("redlock_leases_lost_total", "Leases lost before their release.", m.classes.labels(reasonLabel))
	m.other = counter("redlock_servers_other_total", "Times that a client was found to vote on other servers.", []string{nodeLabel})
	m.dropped = counter("redlock_events_dropped_total", "Events lost because the hooks were too slow.", nil)

	own := prometheus.NewRegistry()
	own.MustRegister(m)
	m.handler = promhttp.HandlerFor(own, promhttp.HandlerOpts{})
	return m
}

// Hooks returns the hooks that record a Locker's events. Pass them to [redlock.WithHooks].
func (m *Metrics) Hooks() redlock.Hooks {
	return redlock.Hooks{
		AcquireDone: func(_ context.Context, e redlock.AcquireEvent) {
			result := metrics.Outcome(e.Err, "acquired")
			with := m.classes.values(e.Name, result, strconv.FormatBool(e.Shared))
			m.wait.WithLabelValues(with...).Observe(e.Waited.Seconds())
			m.attempts.WithLabelValues(with...).Observe(float64(e.Attempts))

			if result == metrics.Cancelled {
				m.cancelled.WithLabelValues(m.classes.values(e.Name, metrics.Obstacle(e.Err))...).Inc()
			}
		},
		Released: func(_ context.Context, e redlock.ReleaseEvent) {
			with := m.classes.values(metrics.First(e.Names), metrics.Outcome(e.Err, "released"))
			m.held.WithLabelValues(with...).Observe(e.Held.Seconds())
			m.left.WithLabelValues(with...).Observe(max(e.Left, 0).Seconds())
		},
		Renewed: func(e redlock.RenewEvent) {
			m.drops(e.Dropped)
			m.renewal.WithLabelValues(metrics.Outcome(e.Err, "renewed")).Observe(e.Took.Seconds())
		},
		Lost: func(e redlock.LostEvent) {
			m.drops(e.Dropped)
			m.losses.WithLabelValues(m.classes.values(metrics.First(e.Names), metrics.Reason(e.Err))...).Inc()
		},
		OtherServers: func(e redlock.OtherServersEvent) {
			for _, node := range e.Nodes {
				m.other.WithLabelValues(metrics.Valid(node)).Inc()
			}
		},
	}
}

func (m *Metrics) drops(n int) {
	if n > 0 {
		m.dropped.WithLabelValues().Add(float64(n))
	}
}

// Watch adds gauges for the Lockers' leases, waiting callers and nodes. Each scrape calls [redlock.Locker.Health], which
// takes a round trip to the nodes, or two node timeouts if one hangs. The nodes of a closed Locker are omitted.
func (m *Metrics) Watch(lockers ...*redlock.Locker) { m.gauges.watch(lockers) }

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, part := range m.parts() {
		part.Describe(ch)
	}
}

// Collect implements [prometheus.Collector].
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	for _, part := range m.parts() {
		part.Collect(ch)
	}
}

func (m *Metrics) parts() []prometheus.Collector {
	return []prometheus.Collector{m.wait, m.attempts, m.held, m.left, m.renewal, m.cancelled, m.losses, m.other, m.dropped, m.gauges}
}

// ServeHTTP serves only these metrics to a Prometheus scrape.
func (m *Metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) { m.handler.ServeHTTP(w, r) }
