package otelredlock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// watchWithBoth returns a function that collects the gauges of both packages, which have to agree.
func watchWithBoth(t *testing.T, class func(string) string, lockers ...*redlock.Locker) func() map[string]point {
	w := &watch{t: t, reader: sdkmetric.NewManualReader()}
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(w.reader))
	_, err := otelredlock.Watch(lockers, otelredlock.WithMeterProvider(provider), otelredlock.WithNames(class))
	require.NoError(t, err)

	m := promredlock.NewWithNames(class)
	m.Watch(lockers...)

	return func() map[string]point {
		got := gathered(t, m)
		require.Equal(t, got, w.inPrometheus())
		return got
	}
}

func TestTheLongestBlockedLockOfEachClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each Locker has its own nodes, as the groups of a Sharded have.
		var lockers []*redlock.Locker
		for _, name := range []string{"order:1", "order:2", "x"} {
			l, nodes := redlocktest.NewLocker(t, 1, redlock.WithHooks(redlock.Hooks{}), quiet)
			lockers = append(lockers, l)
			nodes.At(0).Put("lock:"+name, "another", time.Hour)
			go func() { _, _ = l.Acquire(t.Context(), name) }()
			time.Sleep(21 * time.Second)
		}

		got := watchWithBoth(t, nil, lockers...)()
		require.Equal(t, point{value: 50}, got["redlock_blocked_seconds"])

		got = watchWithBoth(t, func(name string) string { return name[:5] }, lockers...)()
		require.Equal(t, point{value: 50}, got["redlock_blocked_seconds redlock_name=order"])
		require.Equal(t, point{value: 10}, got["redlock_blocked_seconds redlock_name=other"], "the function panics for x")
	})
}

func TestACancelledAcquireHasItsReason(t *testing.T) {
	for reason, verdict := range map[string]error{"held": redlock.ErrHeld, "no_quorum": redlock.ErrNoQuorum, "no_answer": nil} {
		w := newWatch(t)
		w.told.AcquireDone(t.Context(), redlock.AcquireEvent{Err: verdict})
		w.told.AcquireDone(t.Context(), redlock.AcquireEvent{Err: errors.Join(context.DeadlineExceeded, verdict)})

		require.EqualValues(t, 1, w.series()["redlock.acquires.cancelled redlock.reason="+reason])
	}
}
