package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/protocol"
)

// The drift is a share of the TTL plus a fixed part. The validity is the TTL less the drift, counted from T0.
func TestDriftAndValidity(t *testing.T) {
	d := Drift{Rate: 0.01, Fixed: 2 * time.Millisecond}
	require.Equal(t, 102*time.Millisecond, d.of(10*time.Second))
	require.Equal(t, 2*time.Millisecond+time.Nanosecond, d.of(time.Nanosecond), "a share is rounded up, never down")

	t0 := clock.Moment{Instant: at(5*time.Second, 5*time.Second, 5*time.Second), At: time.Unix(100, 0)}
	v := protocol.Validity{From: t0, Length: rules{d}.ValidFor(10 * time.Second)}
	require.Equal(t, time.Unix(100, 0).Add(9898*time.Millisecond), v.Until(), "from T0, not from the answer (hazard H25)")
	require.Equal(t, 9898*time.Millisecond, v.Left(t0.Instant))
	require.Equal(t, -102*time.Millisecond, v.Left(at(15*time.Second, 0, 0)))
}

// The margin is a fiftieth of the TTL, but at least 5 ms and at most 50 ms.
func TestMarginBounds(t *testing.T) {
	require.Equal(t, 5*time.Millisecond, rules{}.Margin(10*time.Millisecond))
	require.Equal(t, 20*time.Millisecond, rules{}.Margin(time.Second))
	require.Equal(t, 50*time.Millisecond, rules{}.Margin(time.Hour))
}

func at(mono, boot, wall time.Duration) clock.Instant {
	return clock.Instant{Mono: mono, Boot: boot, Wall: wall}
}

// A huge wait, backoff or max hold is cut to clock.Horizon.
func TestOptionsWithoutARangeAreBounded(t *testing.T) {
	opts := lockSettings{waitOptions: waitOptions{wait: Forever - 1}, backoff: func(int) time.Duration { return Forever }}
	require.LessOrEqual(t, time.Until(opts.deadline()), clock.Horizon)
	require.Equal(t, clock.Horizon, opts.pauseAfter(1))
	WithMaxHold(Forever - 1).applyLock(&opts)
	require.Equal(t, clock.Horizon, opts.maxHold)
}
