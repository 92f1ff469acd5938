// Package otelredlock reports the lock's metrics to OpenTelemetry, and creates a span for every acquire.
//
//	hooks, err := otelredlock.Hooks()
//	…
//	locker, err := redlock.New(nodes, redlock.WithHooks(hooks))
//
// It is a separate module, so that programs without OpenTelemetry do not depend on it.
package otelredlock

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/metrics"
)

// scope is the instrumentation scope.
const scope = "github.com/redlock-go/redlock/otelredlock"

// The attributes.
const (
	outcomeKey  = attribute.Key("redlock.outcome")
	reasonKey   = attribute.Key("redlock.reason")
	nodeKey     = attribute.Key("redlock.node")
	nameKey     = attribute.Key("redlock.name")
	namesKey    = attribute.Key("redlock.names")
	sharedKey   = attribute.Key("redlock.shared")
	attemptsKey = attribute.Key("redlock.attempts")
	errorKey    = attribute.Key("error.type") // of the semantic conventions
)

// The upper bounds of the histograms' buckets, which are those of promredlock.
var (
	secondBounds = []float64{0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 60, 300}
	roundBounds  = []float64{1, 2, 3, 5, 10, 20, 50, 100, 1000}
)

type settings struct {
	meters  metric.MeterProvider
	tracers trace.TracerProvider
	class   func(name string) string
}

// Option configures [Hooks] and [Watch].
type Option func(*settings)

// WithMeterProvider sets the MeterProvider. The default is the global one.
func WithMeterProvider(p metric.MeterProvider) Option { return func(s *settings) { s.meters = p } }

// WithTracerProvider sets the TracerProvider. The default is the global one.
func WithTracerProvider(p trace.TracerProvider) Option { return func(s *settings) { s.tracers = p } }

// WithNames adds the attribute redlock.name to the metrics of acquires, leases and losses. class maps a lock's name to
// the attribute's value, such as "order:4711" to "order". It should return few distinct values, because each creates its
// own series. Spans always have the full name. Pass the option to [Watch] too, for redlock.blocked.
func WithNames(class func(name string) string) Option { return func(s *settings) { s.class = class } }

// Hooks returns hooks that record metrics and spans. Pass them to [redlock.WithHooks]. Several Lockers may share them,
// and their values are then summed. Hooks fails only if the MeterProvider rejects an instrument.
//
// These are the metrics, with their attributes. Times are in seconds.
//
//	redlock.acquire.duration   histogram  latency of an acquire, with its wait; redlock.outcome, redlock.shared
//	redlock.acquire.attempts   histogram  rounds per acquire; redlock.outcome, redlock.shared
//	redlock.lease.held         histogram  time from acquire to release; redlock.outcome
//	redlock.lease.left         histogram  validity left at the release, 0 if the lease had ended; redlock.outcome
//	redlock.renewal.duration   histogram  latency of a renewal round; redlock.outcome
//	redlock.acquires.cancelled counter    acquires that their context ended; redlock.reason
//	redlock.leases.lost        counter    leases lost before their release; redlock.reason
//	redlock.nodes.down         up-down    nodes that do not vote; redlock.node
//	redlock.servers.other      counter    times that a client was found to vote on other servers; redlock.node
//	redlock.events.dropped     counter    events that a Locker dropped because these hooks were too slow
//
// redlock.outcome is acquired, released or renewed on success, and otherwise held, queue_full, no_quorum, lost, config,
// closed, cancelled or other. A job that has already run ([redlock.ErrDone]) counts as held. redlock.reason is expired,
// taken, broken, no_quorum, max_hold or closed for a lease. For a cancelled acquire it is what the call was waiting for:
// held, no_quorum, or no_answer if the nodes had given no verdict yet.
//
// Each acquire is a span named redlock.acquire, with the lock's name, the number of rounds and the outcome. A failed
// acquire has the status Error, and its outcome as error.type. These are not failures: a lock that another caller holds,
// even if the context ended the wait; a job that has already run; and a wait that Shutdown or Close ended. A release is
// recorded as an event on the span in its context.
func Hooks(opts ...Option) (redlock.Hooks, error) {
	s := settings{meters: otel.GetMeterProvider(), tracers: otel.GetTracerProvider()}
	for _, o := range opts {
		o(&s)
	}

	o := &observer{tracer: s.tracers.Tracer(scope), class: s.class}
	if err := o.instruments(s.meters.Meter(scope)); err != nil {
		return redlock.Hooks{}, err
	}

	return redlock.Hooks{
		AcquireStart: o.started,
		AcquireDone:  o.acquired,
		Renewed:      o.renewed,
		Lost:         o.lost,
		Released:     o.released,
		NodeDown:     func(e redlock.NodeEvent) { o.node(e.Node, 1) },
		NodeUp:       func(e redlock.NodeEvent) { o.node(e.Node, -1) },
		OtherServers: o.others,
	}, nil
}

// observer has the instruments.
type observer struct {
	tracer trace.Tracer
	class  func(name string) string

	wait, held, left, renewal         metric.Float64Histogram
	attempts                          metric.Int64Histogram
	cancelled, losses, dropped, other metric.Int64Counter
	down                              metric.Int64UpDownCounter
}

func (o *observer) instruments(m metric.Meter) error {
	seconds := func(name, about string) (metric.Float64Histogram, error) {
		return m.Float64Histogram(name, metric.WithDescription(about), metric.WithUnit("s"),
			metric.WithExplicitBucketBoundaries(secondBounds...))
	}

	var errs [10]error
	o.wait, errs[0] = seconds("redlock.acquire.duration", "Latency of an acquire, including its wait.")
	o.held, errs[1] = seconds("redlock.lease.held", "Time from acquire to release.")
	o.left, errs[2] = seconds("redlock.lease.left", "Validity that was left at the release.")
	o.renewal, errs[3] = seconds("redlock.renewal.duration", "How long a renewal round took.")
	o.attempts, errs[4] = m.Int64Histogram("redlock.acquire.attempts", metric.WithDescription("Rounds of an acquire."), metric.WithUnit("{round}"),
		metric.WithExplicitBucketBoundaries(roundBounds...))
	o.losses, errs[5] = m.Int64Counter("redlock.leases.lost", metric.WithDescription("Leases lost before their release."), metric.WithUnit("{lease}"))
	o.dropped, errs[6] = m.Int64Counter("redlock.events.dropped", metric.WithDescription("Events lost because the hooks were too slow."), metric.WithUnit("{event}"))
	o.down, errs[7] = m.Int64UpDownCounter("redlock.nodes.down", metric.WithDescription("Nodes that do not vote."), metric.WithUnit("{node}"))
	o.other, errs[8] = m.Int64Counter("redlock.servers.other", metric.WithDescription("Times that a client was found to vote on other servers."), metric.WithUnit("{time}"))
	o.cancelled, errs[9] = m.Int64Counter("redlock.acquires.cancelled",
		metric.WithDescription("Acquires that their context ended, by what they were waiting for."), metric.WithUnit("{call}"))
	return errors.Join(errs[:]...)
}

// named are attributes, and the class of the name where that is wanted.
func (o *observer) named(name string, with ...attribute.KeyValue) metric.MeasurementOption {
	if o.class != nil {
		with = append(with, nameKey.String(metrics.AsText(o.class(name))))
	}
	return metric.WithAttributes(with...)
}

func (o *observer) started(ctx context.Context, name string) context.Context {
	ctx, _ = o.tracer.Start( //nolint:spancheck // acquired ends it
		ctx, "redlock.acquire", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(nameKey.String(metrics.AsText(name))))
	return ctx
}

func (o *observer) acquired(ctx context.Context, e redlock.AcquireEvent) {
	result := metrics.Outcome(e.Err, "acquired")
	with := o.named(e.Name, outcomeKey.String(result), sharedKey.Bool(e.Shared))
	o.wait.Record(ctx, e.Waited.Seconds(), with)
	o.attempts.Record(ctx, int64(e.Attempts), with)
	if result == metrics.Cancelled {
		o.cancelled.Add(ctx, 1, o.named(e.Name, reasonKey.String(metrics.Obstacle(e.Err))))
	}

	span := trace.SpanFromContext(ctx)
	span.SetAttributes(outcomeKey.String(result), attemptsKey.Int(e.Attempts), sharedKey.Bool(e.Shared))
	if len(e.Names) > 0 {
		span.SetAttributes(allNames(e.Names))
	}
	if isFailure(e.Err) {
		span.SetAttributes(errorKey.String(result))
		span.RecordError(e.Err)
		span.SetStatus(codes.Error, result)
	}
	span.End()
}

func (o *observer) released(ctx context.Context, e redlock.ReleaseEvent) {
	result := metrics.Outcome(e.Err, "released")
	with := o.named(metrics.First(e.Names), outcomeKey.String(result))
	o.held.Record(ctx, e.Held.Seconds(), with)
	o.left.Record(ctx, max(e.Left, 0).Seconds(), with)

	trace.SpanFromContext(ctx).AddEvent("redlock.release", trace.WithAttributes(allNames(e.Names), outcomeKey.String(result)))
}

func (o *observer) renewed(e redlock.RenewEvent) {
	ctx := context.Background()
	o.drops(ctx, e.Dropped)
	o.renewal.Record(ctx, e.Took.Seconds(), metric.WithAttributes(outcomeKey.String(metrics.Outcome(e.Err, "renewed"))))
}

func (o *observer) lost(e redlock.LostEvent) {
	ctx := context.Background()
	o.drops(ctx, e.Dropped)
	o.losses.Add(ctx, 1, o.named(metrics.First(e.Names), reasonKey.String(metrics.Reason(e.Err))))
}

func (o *observer) node(name string, d int64) {
	o.down.Add(context.Background(), d, metric.WithAttributes(nodeKey.String(metrics.Valid(name))))
}

func (o *observer) others(e redlock.OtherServersEvent) {
	for _, name := range e.Nodes {
		o.other.Add(context.Background(), 1, metric.WithAttributes(nodeKey.String(metrics.Valid(name))))
	}
}

func (o *observer) drops(ctx context.Context, n int) {
	if n > 0 {
		o.dropped.Add(ctx, int64(n))
	}
}

// allNames is the attribute with the names of a lease.
func allNames(names []string) attribute.KeyValue {
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = metrics.AsText(name)
	}
	return namesKey.StringSlice(values)
}

// isFailure reports whether an acquire failed. A lock that another caller holds, however the wait for it ended, and a job
// that had its run are the lock at work: every replica but one gets these answers. Nor does a wait fail that a
// shutdown ends, as it does for each follower of an election.
func isFailure(err error) bool {
	held := errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrQueueFull)
	expected := held || errors.Is(err, redlock.ErrDone) || errors.Is(err, redlock.ErrClosed)
	return err != nil && !expected
}
