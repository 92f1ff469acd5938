package otelredlock

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/metrics"
)

// Watch reports gauges for the Lockers until stop is called. Each collection calls [redlock.Locker.Health]. Call Watch
// once with all Lockers; their values are summed, and the nodes of a closed Locker are omitted. Of the options,
// [WithMeterProvider] and [WithNames] apply.
//
//	redlock.leases            gauge  leases that are held
//	redlock.waiting           gauge  callers that are waiting for a lock
//	redlock.node.votes        gauge  1 for a node that votes, 0 for one that does not; redlock.node
//	redlock.blocked           gauge  the longest time of Locker.Blocked in seconds, absent if no lock is blocked
func Watch(lockers []*redlock.Locker, opts ...Option) (stop func() error, err error) {
	s := settings{meters: otel.GetMeterProvider()}
	for _, o := range opts {
		o(&s)
	}

	m := s.meters.Meter(scope)
	var errs [4]error
	gauge := func(i int, name, about, unit string) metric.Int64ObservableGauge {
		g, err := m.Int64ObservableGauge(name, metric.WithDescription(about), metric.WithUnit(unit))
		errs[i] = err
		return g
	}
	leases := gauge(0, "redlock.leases", "Leases that are held.", "{lease}")
	waiting := gauge(1, "redlock.waiting", "Callers that are waiting for a lock.", "{caller}")
	votes := gauge(2, "redlock.node.votes", "1 for a node that votes, 0 for one that does not.", "{vote}")
	blocked := gauge(3, "redlock.blocked", "Longest time for which callers have waited for a held lock, and none has acquired it.", "s")
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}

	r, err := m.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		all, nodes := metrics.Standing(ctx, lockers)
		o.ObserveInt64(leases, int64(all.Leases))
		o.ObserveInt64(waiting, int64(all.Waiting))
		for name, vote := range nodes {
			o.ObserveInt64(votes, vote, metric.WithAttributes(nodeKey.String(name)))
		}

		for class, length := range metrics.LongestBlocked(lockers, s.class) {
			var with []metric.ObserveOption
			if s.class != nil {
				with = append(with, metric.WithAttributes(nameKey.String(class)))
			}
			o.ObserveInt64(blocked, int64(length.Seconds()), with...)
		}
		return nil
	}, leases, waiting, votes, blocked)
	if err != nil {
		return nil, err
	}
	return r.Unregister, nil
}
