package otelredlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/promredlock"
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

func TestGauges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		other := nodes.NewLocker(t, redlock.WithLogger(slog.New(slog.DiscardHandler)))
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
		require.NoError(t, stop())
		require.Empty(t, gauges(t, reader))
	})
	_, err := otelredlock.Watch(nil, otelredlock.WithMeterProvider(refusing{}))
	require.ErrorIs(t, err, errRefused)
}

// inPrometheus is the name that an instrument has there, by OpenTelemetry's rules.
func inPrometheus(m metricdata.Metrics) string {
	name := strings.ReplaceAll(m.Name, ".", "_")
	if m.Unit == "s" {
		name += "_seconds"
	}
	if sum, ok := m.Data.(metricdata.Sum[int64]); ok && sum.IsMonotonic {
		name += "_total"
	}
	return name
}

// encoder writes attributes as labels.
type encoder struct{}

func (encoder) ID() attribute.EncoderID { return attribute.EncoderID{} }
func (encoder) Encode(it attribute.Iterator) string {
	var all []string
	for it.Next() {
		all = append(all, fmt.Sprintf("%s=%q", it.Attribute().Key, it.Attribute().Value.String()))
	}
	return strings.Join(all, ",")
}

// What promredlock writes has the names, labels and words that OpenTelemetry brings to Prometheus,
// so one dashboard fits both.
func TestPromredlockHasTheSameSeries(t *testing.T) {
	w := newWatch(t)
	m := promredlock.New()
	for _, h := range []redlock.Hooks{w.told, m.Hooks()} {
		for _, err := range []error{
			nil, redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrConfig, redlock.ErrClosed, redlock.ErrQueueFull, &redlock.DoneError{},
			context.Canceled, context.DeadlineExceeded, errors.New("x"), fmt.Errorf("%w: %w", context.Canceled, redlock.ErrHeld),
		} {
			h.AcquireDone(t.Context(), redlock.AcquireEvent{Err: err, Attempts: 1})
			h.Released(t.Context(), redlock.ReleaseEvent{Err: err})
			h.Renewed(redlock.RenewEvent{Err: err, Dropped: 1})
		}
		for r := range redlock.LostReason(10) {
			h.Lost(redlock.LostEvent{Err: &redlock.LostError{Reason: r}})
		}
		h.Lost(redlock.LostEvent{})
		h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"n"}})
	}
	want := make(map[string]bool)
	var all metricdata.ResourceMetrics
	require.NoError(t, w.reader.Collect(t.Context(), &all))
	for _, one := range all.ScopeMetrics[0].Metrics {
		add := func(attributes string) {
			want[inPrometheus(one)+" "+strings.ReplaceAll(attributes, "redlock.", "redlock_")] = true
		}
		switch data := one.Data.(type) {
		case metricdata.Histogram[float64]:
			for _, p := range data.DataPoints {
				add(p.Attributes.Encoded(encoder{}))
			}
		case metricdata.Histogram[int64]:
			for _, p := range data.DataPoints {
				add(p.Attributes.Encoded(encoder{}))
			}
		case metricdata.Sum[int64]:
			for _, p := range data.DataPoints {
				add(p.Attributes.Encoded(encoder{}))
			}
		}
	}
	rec := httptest.NewRecorder()
	m.ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	got := make(map[string]bool)
	for _, line := range regexp.MustCompile(`(?m)^(\w+?)(?:_count)?(?:\{(.*)\})? \S+$`).FindAllStringSubmatch(rec.Body.String(), -1) {
		if !strings.HasSuffix(line[1], "_bucket") && !strings.HasSuffix(line[1], "_sum") {
			got[line[1]+" "+line[2]] = true
		}
	}
	require.Equal(t, slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got)))
}
