package otelredlock

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"

	"github.com/redlock-go/redlock"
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
		all, nodes := standing(ctx, lockers)
		o.ObserveInt64(leases, int64(all.Leases))
		o.ObserveInt64(waiting, int64(all.Waiting))
		for name, vote := range nodes {
			o.ObserveInt64(votes, vote, metric.WithAttributes(nodeKey.String(name)))
		}

		for class, length := range longestBlocked(lockers, s.class) {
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

// standing asks all Lockers at once. A node votes if it does for each Locker that is open: a closed one says nothing
// about its nodes, and must not raise the alert for a lost quorum.
func standing(ctx context.Context, lockers []*redlock.Locker) (all redlock.Health, nodes map[string]int64) {
	health := make([]redlock.Health, len(lockers))
	var wg sync.WaitGroup
	for i, l := range lockers {
		wg.Go(func() { health[i] = l.Health(ctx) })
	}
	wg.Wait()

	nodes = make(map[string]int64)
	for _, h := range health {
		all.Leases += h.Leases
		all.Waiting += h.Waiting

		if errors.Is(h.Err(), redlock.ErrClosed) && h.Voting() <= len(h.Nodes)/2 { // during a Shutdown the nodes still answer
			continue
		}

		for _, n := range h.Nodes {
			name := valid(n.Node)
			switch _, seen := nodes[name]; {
			case n.Err != nil:
				nodes[name] = 0
			case !seen:
				nodes[name] = 1
			}
		}
	}
	return all, nodes
}

// longestBlocked returns the longest time of [redlock.Locker.Blocked] in each class. A nil class puts all locks into one.
func longestBlocked(lockers []*redlock.Locker, class func(name string) string) map[string]time.Duration {
	longest := make(map[string]time.Duration)
	for _, l := range lockers {
		for name, length := range l.Blocked() {
			value := classify(name, class)
			longest[value] = max(longest[value], length)
		}
	}
	return longest
}

// classify returns the class of a name, or "other" if class panics. The Locker recovers and logs that panic in a hook,
// but during a collection it would end the process.
func classify(name string, class func(name string) string) (value string) {
	if class == nil {
		return ""
	}

	defer func() {
		if recover() != nil {
			value = "other"
		}
	}()
	return asText(class(name))
}
