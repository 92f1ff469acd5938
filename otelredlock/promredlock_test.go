package otelredlock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// point is a series as Prometheus has it: a counter's value, or a histogram's count and bounds.
type point struct {
	value  float64
	bounds []float64
}

// inPrometheus are the metrics of OpenTelemetry, named by its rules for Prometheus.
func (w *watch) inPrometheus() map[string]point {
	var all metricdata.ResourceMetrics
	require.NoError(w.t, w.reader.Collect(w.t.Context(), &all))

	points := make(map[string]point)
	add := func(name string, set attribute.Set, p point) {
		for _, a := range set.ToSlice() {
			name += fmt.Sprintf(" %s=%v", a.Key, a.Value.AsInterface())
		}
		points[strings.ReplaceAll(name, ".", "_")] = p
	}

	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Unit == "s" {
			m.Name += "_seconds"
		}
		switch data := m.Data.(type) {
		case metricdata.Histogram[float64]:
			for _, p := range data.DataPoints {
				add(m.Name, p.Attributes, point{float64(p.Count), p.Bounds})
			}
		case metricdata.Histogram[int64]:
			for _, p := range data.DataPoints {
				add(m.Name, p.Attributes, point{float64(p.Count), p.Bounds})
			}
		case metricdata.Gauge[int64]:
			for _, p := range data.DataPoints {
				add(m.Name, p.Attributes, point{value: float64(p.Value)})
			}
		case metricdata.Sum[int64]:
			for _, p := range data.DataPoints {
				add(m.Name+"_total", p.Attributes, point{value: float64(p.Value)})
			}
		}
	}
	return points
}

// gathered are the series of promredlock.
func gathered(t *testing.T, m *promredlock.Metrics) map[string]point {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(m))
	families, err := registry.Gather()
	require.NoError(t, err)
	points := make(map[string]point)
	for _, family := range families {
		for _, one := range family.GetMetric() {
			name := family.GetName()
			for _, label := range one.GetLabel() {
				name += " " + label.GetName() + "=" + label.GetValue()
			}
			p := point{value: one.GetCounter().GetValue() + one.GetGauge().GetValue() + float64(one.GetHistogram().GetSampleCount())}
			for _, bucket := range one.GetHistogram().GetBucket() {
				p.bounds = append(p.bounds, bucket.GetUpperBound())
			}
			points[name] = p
		}
	}
	return points
}

// Both packages have the same names, labels, words and buckets in Prometheus, so one dashboard fits both.
func TestPromredlockHasTheSameSeries(t *testing.T) {
	for _, class := range []func(string) string{nil, strings.ToUpper} {
		w, m := newWatch(t, otelredlock.WithNames(class)), promredlock.NewWithNames(class)

		for _, h := range []redlock.Hooks{w.told, m.Hooks()} {
			for i, err := range []error{
				nil, redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrConfig, redlock.ErrClosed, &redlock.DoneError{},
				context.Canceled, context.DeadlineExceeded, errors.New("x"), errors.Join(context.Canceled, redlock.ErrHeld),
				errors.Join(redlock.ErrQueueFull, redlock.ErrHeld), &redlock.LostError{Reason: redlock.LostClosed},
			} {
				name := fmt.Sprint("a", i)
				h.AcquireDone(t.Context(), redlock.AcquireEvent{Name: name, Err: err, Attempts: 1})
				h.Released(t.Context(), redlock.ReleaseEvent{Names: []string{name, "b"}, Err: err})
				h.Renewed(redlock.RenewEvent{Err: err, Dropped: 1})
			}
			for r := range redlock.LostReason(10) {
				h.Lost(redlock.LostEvent{Names: []string{fmt.Sprint("a", int(r))}, Err: &redlock.LostError{Reason: r}})
			}
			h.Lost(redlock.LostEvent{})
			h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"n"}})
		}

		require.Equal(t, w.inPrometheus(), gathered(t, m))
	}
}

// With the hooks of both packages on one Locker, in either order, each span ends and promredlock has the same series as
// otelredlock.
func TestTracesAndMetricsTogether(t *testing.T) {
	for _, order := range []string{"traces first", "metrics first"} {
		t.Run(order, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, m := newWatch(t), promredlock.New()
				hooks := []redlock.Option{w.hooks, redlock.WithHooks(m.Hooks())}
				if order == "metrics first" {
					slices.Reverse(hooks)
				}
				l, _ := redlocktest.NewLocker(t, 3, hooks...)

				work := func(context.Context) error { time.Sleep(4 * time.Second); return nil } // one renewal
				require.NoError(t, l.Do(t.Context(), "job", work, redlock.WithOncePer(time.Hour)))
				require.ErrorIs(t, l.Do(t.Context(), "job", work, redlock.WithOncePer(time.Hour)), redlock.ErrDone)
				require.ErrorIs(t, l.Do(t.Context(), "slow", work, redlock.WithMaxHold(time.Second)), redlock.ErrLost)
				synctest.Wait()

				require.Len(t, w.spans.Started(), 3)
				require.Len(t, w.spans.Ended(), 3)
				got := gathered(t, m)
				require.Equal(t, w.inPrometheus(), got)
				for _, name := range []string{
					"redlock_acquire_attempts redlock_outcome=held redlock_shared=false", "redlock_lease_held_seconds redlock_outcome=released",
					"redlock_renewal_duration_seconds redlock_outcome=renewed", "redlock_leases_lost_total redlock_reason=max_hold",
				} {
					require.Contains(t, got, name)
				}
			})
		})
	}
}

// A holder needs some renewals to finish its step, and a caller waits. Nothing of that is for an alert to see.
func TestAnOrderlyShutdownIsNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m, standing := newWatch(t), promredlock.New(), promredlock.New()
		l, _ := redlocktest.NewLocker(t, 1, w.hooks, redlock.WithHooks(m.Hooks()))
		standing.Watch(l)

		work := func(ctx context.Context) error { <-ctx.Done(); time.Sleep(15 * time.Second); return ctx.Err() }
		for range 2 {
			go func() { _ = l.Do(t.Context(), "a", work) }()
			synctest.Wait()
		}

		done := make(chan error)
		go func() { done <- l.Shutdown(t.Context()) }()
		time.Sleep(12 * time.Second)
		require.Equal(t, map[string]point{"redlock_leases": {value: 1}, "redlock_waiting": {}, "redlock_node_votes redlock_node=mem0": {value: 1}},
			gathered(t, standing))
		require.NoError(t, <-done)
		synctest.Wait()

		require.Equal(t, map[string]point{"redlock_leases": {}, "redlock_waiting": {}}, gathered(t, standing))
		got := gathered(t, m)
		require.Equal(t, w.inPrometheus(), got)
		require.Equal(t, []string{
			"redlock_acquire_attempts redlock_outcome=acquired redlock_shared=false",
			"redlock_acquire_attempts redlock_outcome=closed redlock_shared=false",
			"redlock_acquire_duration_seconds redlock_outcome=acquired redlock_shared=false",
			"redlock_acquire_duration_seconds redlock_outcome=closed redlock_shared=false",
			"redlock_lease_held_seconds redlock_outcome=released",
			"redlock_lease_left_seconds redlock_outcome=released",
			"redlock_renewal_duration_seconds redlock_outcome=renewed",
		}, slices.Sorted(maps.Keys(got)))
		require.Len(t, w.spans.Ended(), 2)
		for _, span := range w.spans.Ended() {
			requireNoErrorSpan(t, span)
		}
	})
}
