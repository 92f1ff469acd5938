package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

func TestDriftAndValidity(t *testing.T) {
	d := Drift{Rate: 0.01, Fixed: 2 * time.Millisecond}
	require.Equal(t, 102*time.Millisecond, d.of(10*time.Second))
	require.Equal(t, 2*time.Millisecond+time.Nanosecond, d.of(time.Nanosecond), "a share is rounded up, never down")

	t0 := clock.Moment{Instant: at(5*time.Second, 5*time.Second, 5*time.Second), At: time.Unix(100, 0)}
	v := validFrom(t0, 10*time.Second, d)
	require.Equal(t, time.Unix(100, 0).Add(9898*time.Millisecond), v.until(), "from T0, not from the answer (hazard H25)")
	require.Equal(t, 9898*time.Millisecond, v.left(t0.Instant))
	require.Equal(t, -102*time.Millisecond, v.left(at(15*time.Second, 0, 0)))
}

func TestExtendedNeverShortens(t *testing.T) {
	d := Drift{Fixed: time.Millisecond}
	t0 := clock.Moment{}
	t1 := clock.Moment{Instant: at(time.Second, time.Second, time.Second), At: t0.At.Add(time.Second)}
	long := validFrom(t0, 10*time.Second, d)
	require.Equal(t, long, long.extended(validFrom(t1, 5*time.Second, d), t1.Instant))
	longer := validFrom(t1, 10*time.Second, d)
	require.Equal(t, longer, long.extended(longer, t1.Instant))

	// The wall clock was 5 s back when the extend was sent, and is right again
	// when it is answered: of the new validity that takes 5 s, of the old none.
	back := clock.Moment{Instant: at(time.Second, time.Second, -4*time.Second)}
	right := at(1100*time.Millisecond, 1100*time.Millisecond, 1100*time.Millisecond)
	short := validFrom(back, 10*time.Second, d)
	require.Equal(t, long, long.extended(short, right))
	require.Greater(t, long.left(right), short.left(right))
}

func TestMarginBounds(t *testing.T) {
	require.Equal(t, 5*time.Millisecond, margin(10*time.Millisecond))
	require.Equal(t, 20*time.Millisecond, margin(time.Second))
	require.Equal(t, 50*time.Millisecond, margin(time.Hour))
}

func TestQuarantineOutlastsEveryLease(t *testing.T) {
	require.Equal(t, 12100*time.Millisecond, seal.Quarantine(10*time.Second))
	require.Equal(t, 3010*time.Millisecond, seal.Quarantine(time.Second))
}

func at(mono, boot, wall time.Duration) clock.Instant {
	return clock.Instant{Mono: mono, Boot: boot, Wall: wall}
}
