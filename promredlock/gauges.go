package promredlock

import (
	"context"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/metrics"
)

// gauges is the Collector of the metrics that Lockers are asked for at each scrape.
type gauges struct {
	leases, waiting, votes, blocked *prometheus.Desc

	classes *classes

	mu      sync.Mutex
	lockers []*redlock.Locker
}

func newGauges(c *classes) *gauges {
	return &gauges{
		leases:  prometheus.NewDesc("redlock_leases", "Leases that are held.", nil, nil),
		waiting: prometheus.NewDesc("redlock_waiting", "Callers that are waiting for a lock.", nil, nil),
		votes:   prometheus.NewDesc("redlock_node_votes", "1 for a node that votes, 0 for one that does not.", []string{nodeLabel}, nil),

		blocked: prometheus.NewDesc("redlock_blocked_seconds", "Longest time for which callers have waited for a held lock, and none has acquired it.", c.labels(), nil),
		classes: c,
	}
}

func (g *gauges) watch(lockers []*redlock.Locker) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lockers = append(g.lockers, lockers...)
}

func (g *gauges) watched() []*redlock.Locker {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lockers
}

// Describe implements [prometheus.Collector].
func (g *gauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- g.leases
	ch <- g.waiting
	ch <- g.votes
	ch <- g.blocked
}

// Collect implements [prometheus.Collector].
func (g *gauges) Collect(ch chan<- prometheus.Metric) {
	lockers := g.watched()
	if len(lockers) == 0 { // without Watch the gauges are absent, since 0 would be wrong
		return
	}

	all, nodes := metrics.Standing(context.Background(), lockers) // Health has a time limit of its own
	ch <- prometheus.MustNewConstMetric(g.leases, prometheus.GaugeValue, float64(all.Leases))
	ch <- prometheus.MustNewConstMetric(g.waiting, prometheus.GaugeValue, float64(all.Waiting))
	for name, vote := range nodes {
		ch <- prometheus.MustNewConstMetric(g.votes, prometheus.GaugeValue, float64(vote), name)
	}

	g.collectBlocked(ch, lockers)
}

// collectBlocked sends the longest time of [redlock.Locker.Blocked] in each class.
func (g *gauges) collectBlocked(ch chan<- prometheus.Metric, lockers []*redlock.Locker) {
	for class, length := range metrics.LongestBlocked(lockers, g.classes.admitting()) {
		var with []string
		if g.classes.of != nil {
			with = []string{class}
		}
		ch <- prometheus.MustNewConstMetric(g.blocked, prometheus.GaugeValue, length.Seconds(), with...)
	}
}
