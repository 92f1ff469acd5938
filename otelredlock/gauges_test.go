package otelredlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func (refusingMeter) Int64ObservableGauge(string, ...metric.Int64ObservableGaugeOption) (metric.Int64ObservableGauge, error) {
	return nil, errRefused
}

// gauges are the values by name, and of nodes by both.
func gauges(t *testing.T, reader *sdkmetric.ManualReader) map[string]int64 {
	t.Helper()
	var all metricdata.ResourceMetrics
	require.NoError(t, reader.Collect(t.Context(), &all))
	got := make(map[string]int64)
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			data, _ := m.Data.(metricdata.Gauge[int64])
			for _, p := range data.DataPoints {
				node, _ := p.Attributes.Value("redlock.node")
				got[m.Name+node.AsString()] = p.Value
			}
		}
	}
	return got
}

// The gauges of Watch show the leases and waiters of all its Lockers and which nodes vote, until it is stopped. Watch
// returns the error of a meter that refuses.
func TestGauges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		l, nodes := redlocktest.NewLocker(t, 3, quiet)
		other := nodes.NewLocker(t, quiet)
		stop, err := otelredlock.Watch([]*redlock.Locker{l, other}, otelredlock.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))))
		require.NoError(t, err)

		lease, err := l.Acquire(t.Context(), "a")
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = other.Acquire(ctx, "a") }()
		time.Sleep(time.Second)
		nodes.At(2).Kill()
		require.Equal(t, map[string]int64{
			"redlock.leases": 1, "redlock.waiting": 1, "redlock.node.votesmem0": 1, "redlock.node.votesmem1": 1, "redlock.node.votesmem2": 0,
		}, gauges(t, reader))

		cancel()
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, other.Close())
		require.EqualValues(t, 1, gauges(t, reader)["redlock.node.votesmem0"], "a closed Locker says nothing about its nodes")

		require.NoError(t, stop())
		require.Empty(t, gauges(t, reader))
	})

	_, err := otelredlock.Watch(nil, otelredlock.WithMeterProvider(refusing{}))
	require.ErrorIs(t, err, errRefused)
}
