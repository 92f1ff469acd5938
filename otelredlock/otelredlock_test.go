package otelredlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

var quiet = redlock.WithLogger(slog.New(slog.DiscardHandler))

// watch is what OpenTelemetry was told.
type watch struct {
	t      *testing.T
	reader *sdkmetric.ManualReader
	spans  *tracetest.SpanRecorder
	hooks  redlock.Option
	told   redlock.Hooks // the same
}

func newWatch(t *testing.T, opts ...otelredlock.Option) *watch {
	w := &watch{t: t, reader: sdkmetric.NewManualReader(), spans: tracetest.NewSpanRecorder()}
	opts = append([]otelredlock.Option{
		otelredlock.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(w.reader))),
		otelredlock.WithTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(w.spans))),
	}, opts...)
	hooks, err := otelredlock.Hooks(opts...)
	require.NoError(t, err)
	w.hooks, w.told = redlock.WithHooks(hooks), hooks
	return w
}

// series are the metrics by name and attributes: a histogram's count, a counter's sum.
func (w *watch) series() map[string]int64 {
	var all metricdata.ResourceMetrics
	require.NoError(w.t, w.reader.Collect(w.t.Context(), &all))

	out := make(map[string]int64)
	add := func(name string, set attribute.Set, v int64) {
		out[fmt.Sprint(name, " ", set.Encoded(attribute.DefaultEncoder()))] = v
	}

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, int64(p.Count))
				}
			case metricdata.Histogram[int64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, int64(p.Count))
				}
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					add(m.Name, p.Attributes, p.Value)
				}
			}
		}
	}
	return out
}

func TestHooks_RecordAcquiresLeasesAndNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(t, otelredlock.WithNames(func(string) string { return "job" }))
		l, nodes := redlocktest.NewLocker(t, 3, w.hooks, redlock.WithTTL(3*time.Second))
		other := nodes.NewLocker(t)
		ctx := t.Context()

		lease, err := l.Acquire(ctx, "job:1")
		require.NoError(t, err)
		_, err = l.TryAcquire(ctx, "job:1")
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(2500 * time.Millisecond) // renewed twice
		require.NoError(t, lease.Release(ctx))
		require.NoError(t, l.DoShared(ctx, "job:2", func(context.Context) error { return nil }))

		broken, err := l.AcquireAll(ctx, []string{"a", "b"})
		require.NoError(t, err)
		require.NoError(t, other.Break(ctx, "a", broken.Token()))
		<-broken.Context().Done()
		nodes.At(0).Kill()
		require.NoError(t, l.DoShared(ctx, "job:3", func(context.Context) error { return nil })) // who asks nothing of a node sees nothing of it
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.ErrorIs(t, broken.Release(ctx), redlock.ErrLost)

		got := w.series()
		require.EqualValues(t, 1, got["redlock.leases.lost redlock.name=job,redlock.reason=broken"], "%v", got)
		require.EqualValues(t, 2, got["redlock.acquire.duration redlock.name=job,redlock.outcome=acquired,redlock.shared=false"], "%v", got)
		require.EqualValues(t, 2, got["redlock.acquire.attempts redlock.name=job,redlock.outcome=acquired,redlock.shared=true"], "%v", got)
		require.EqualValues(t, 1, got["redlock.acquire.duration redlock.name=job,redlock.outcome=held,redlock.shared=false"], "%v", got)
		require.EqualValues(t, 3, got["redlock.lease.held redlock.name=job,redlock.outcome=released"], "%v", got)
		require.EqualValues(t, 1, got["redlock.lease.left redlock.name=job,redlock.outcome=lost"], "%v", got)
		require.GreaterOrEqual(t, got["redlock.renewal.duration redlock.outcome=renewed"], int64(2), "%v", got)

		down := func() (all int64) {
			for name, v := range w.series() {
				if strings.HasPrefix(name, "redlock.nodes.down redlock.node=") {
					all += v
				}
			}
			return all
		}
		require.EqualValues(t, 1, down())

		nodes.At(0).Start()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.Zero(t, down(), "it is back")
	})
}

func TestOtherServersAreCounted(t *testing.T) {
	w := newWatch(t)
	w.told.OtherServers(redlock.OtherServersEvent{Nodes: []string{"a:1", "b:1"}, Instead: []string{"c:1", "d:1"}})
	require.EqualValues(t, 1, w.series()["redlock.servers.other redlock.node=b:1"])
}

// Each acquire ends one span with its outcome. The span of a successful AcquireAll has all the names and no error status.
func TestSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(t)
		l, _ := redlocktest.NewLocker(t, 3, w.hooks)

		lease, err := l.AcquireAll(t.Context(), []string{"a", "b"})
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))

		spans := w.spans.Ended()
		require.Len(t, spans, 2)
		require.Equal(t, "redlock.acquire", spans[0].Name())
		require.Contains(t, spans[0].Attributes(), attribute.StringSlice("redlock.names", []string{"a", "b"}))
		require.Contains(t, spans[0].Attributes(), attribute.String("redlock.outcome", "acquired"))
		require.Equal(t, codes.Unset, spans[0].Status().Code)
		require.Contains(t, spans[1].Attributes(), attribute.String("redlock.outcome", "held"))
	})
}

// lastSpan is the span of the acquire that ended last.
func (w *watch) lastSpan() sdktrace.ReadOnlySpan {
	spans := w.spans.Ended()
	require.NotEmpty(w.t, spans)
	return spans[len(spans)-1]
}

func requireNoErrorSpan(t *testing.T, span sdktrace.ReadOnlySpan) {
	t.Helper()
	require.Equal(t, codes.Unset, span.Status().Code, "%v", span.Events())
	require.Empty(t, span.Events())
	attributes := attribute.NewSet(span.Attributes()...)
	require.False(t, attributes.HasValue("error.type"))
}

func TestAHeldLockIsNoErrorSpan(t *testing.T) {
	type acquire func(*redlock.Locker, context.Context, string, ...redlock.LockOption) (*redlock.Lease, error)
	for name, c := range map[string]struct {
		acquire acquire
		opts    []redlock.LockOption
		outcome string
		err     error
	}{
		"try":              {(*redlock.Locker).TryAcquire, nil, "held", redlock.ErrHeld},
		"wait is up":       {(*redlock.Locker).Acquire, []redlock.LockOption{redlock.WithWait(time.Second)}, "held", redlock.ErrHeld},
		"deadline":         {(*redlock.Locker).Acquire, nil, "cancelled", context.DeadlineExceeded},
		"deadline, fair":   {(*redlock.Locker).Acquire, []redlock.LockOption{redlock.WithFair()}, "cancelled", context.DeadlineExceeded},
		"deadline, reader": {(*redlock.Locker).AcquireShared, nil, "cancelled", context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatch(t)
				l, nodes := redlocktest.NewLocker(t, 3, w.hooks)

				// The holder is in the caller's process first, and then in another.
				for _, holder := range []*redlock.Locker{l, nodes.NewLocker(t)} {
					lease, err := holder.Acquire(t.Context(), "a")
					require.NoError(t, err)

					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					_, err = c.acquire(l, ctx, "a", c.opts...)
					cancel()
					require.ErrorIs(t, err, c.err)

					require.Contains(t, w.lastSpan().Attributes(), attribute.String("redlock.outcome", c.outcome))
					requireNoErrorSpan(t, w.lastSpan())

					require.NoError(t, lease.Release(t.Context()))
				}
			})
		})
	}
}

func TestAFailureIsAnErrorSpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(t)
		requireError := func(kind string) {
			t.Helper()
			span := w.lastSpan()
			require.Equal(t, sdktrace.Status{Code: codes.Error, Description: kind}, span.Status())
			require.Contains(t, span.Attributes(), attribute.String("error.type", kind))
			require.Len(t, span.Events(), 1, "the exception")
		}

		l, nodes := redlocktest.NewLocker(t, 1, w.hooks, quiet)
		nodes.At(0).Kill()
		_, err := l.TryAcquire(t.Context(), "a")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		requireError("no_quorum")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = l.Acquire(ctx, "a")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		requireError("cancelled")

		w.told.AcquireDone(w.told.AcquireStart(t.Context(), "a"), redlock.AcquireEvent{Err: errors.Join(redlock.ErrQueueFull, redlock.ErrHeld)})
		requireError("queue_full")
	})
}

// One string that is no UTF-8 would cost an OTLP exporter its whole batch.
func TestNamesWithOddBytes(t *testing.T) {
	w := newWatch(t, otelredlock.WithNames(func(name string) string { return name[:2] }))
	names := []string{"aü\xff", "b"}
	w.told.AcquireDone(w.told.AcquireStart(t.Context(), names[0]), redlock.AcquireEvent{Name: names[0], Names: names})
	require.Contains(t, w.lastSpan().Attributes(), attribute.String("redlock.name", "aü?"))
	require.Contains(t, w.lastSpan().Attributes(), attribute.StringSlice("redlock.names", []string{"aü?", "b"}))
	require.Contains(t, w.series(), "redlock.acquire.attempts redlock.name=a?,redlock.outcome=acquired,redlock.shared=false")
}

// Each control character of a name becomes a question mark, in spans and in metrics.
func TestNamesWithControlCharacters(t *testing.T) {
	w := newWatch(t, otelredlock.WithNames(func(name string) string { return name }))
	const name = "a\x00\n"
	w.told.AcquireDone(w.told.AcquireStart(t.Context(), name), redlock.AcquireEvent{Name: name, Names: []string{name}})

	require.Contains(t, w.lastSpan().Attributes(), attribute.String("redlock.name", "a??"))
	require.Contains(t, w.lastSpan().Attributes(), attribute.StringSlice("redlock.names", []string{"a??"}))
	require.Contains(t, w.series(), "redlock.acquire.attempts redlock.name=a??,redlock.outcome=acquired,redlock.shared=false")
}

func TestAJobThatHadItsRunCountsAsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(t)
		l, _ := redlocktest.NewLocker(t, 3, w.hooks, redlock.WithOncePer(time.Hour))
		work := func(context.Context) error { return nil }
		require.NoError(t, l.Do(t.Context(), "job", work))
		require.ErrorIs(t, l.Do(t.Context(), "job", work), redlock.ErrDone)
		require.EqualValues(t, 1, w.series()["redlock.acquire.duration redlock.outcome=held,redlock.shared=false"])
		require.Len(t, w.spans.Ended(), 2)
		requireNoErrorSpan(t, w.lastSpan())
	})
}

// TestOutcomes has a word for every way in which an acquire ends.
func TestOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(t)
		l, nodes := redlocktest.NewLocker(t, 3, w.hooks)

		held, err := nodes.NewLocker(t).Acquire(t.Context(), "x")
		require.NoError(t, err)
		ended, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = l.Acquire(ended, "x")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, held.Release(t.Context()))

		nodes.At(0).Kill()
		nodes.At(1).Kill()
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		synctest.Wait()

		got := w.series()
		for _, word := range []string{"cancelled", "no_quorum"} {
			require.EqualValues(t, 1, got["redlock.acquire.duration redlock.outcome="+word+",redlock.shared=false"], "%v", got)
		}
	})
}

// refusing is a MeterProvider whose meter makes no counters.
type refusing struct{ noop.MeterProvider }

type refusingMeter struct{ noop.Meter }

func (refusing) Meter(string, ...metric.MeterOption) metric.Meter { return refusingMeter{} }

var errRefused = errors.New("refused")

func (refusingMeter) Int64Counter(string, ...metric.Int64CounterOption) (metric.Int64Counter, error) {
	return nil, errRefused
}

func TestARefusedInstrumentIsAnError(t *testing.T) {
	_, err := otelredlock.Hooks(otelredlock.WithMeterProvider(refusing{}))
	require.ErrorIs(t, err, errRefused)
}

func ExampleHooks() {
	hooks, err := otelredlock.Hooks() // the global providers
	if err != nil {
		panic(err)
	}
	nodes, err := redlock.ParseNodes("redis://10.0.0.1:6379", "redis://10.0.0.2:6379", "redis://10.0.0.3:6379")
	if err != nil {
		panic(err)
	}
	locker, err := redlock.New(nodes, redlock.WithHooks(hooks))
	fmt.Println(err)
	_ = locker.Close()
	// Output:
	// <nil>
}
