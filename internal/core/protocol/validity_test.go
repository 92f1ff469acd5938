package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

func TestLater_NeverShortensAValidity(t *testing.T) {
	t0 := clock.Moment{}
	t1 := clock.Moment{Instant: at(time.Second, time.Second, time.Second), At: t0.At.Add(time.Second)}
	long := Validity{From: t0, Length: 10 * time.Second}
	require.Equal(t, long, long.Later(Validity{From: t1, Length: 5 * time.Second}, t1.Instant))
	longer := Validity{From: t1, Length: 10 * time.Second}
	require.Equal(t, longer, long.Later(longer, t1.Instant))

	// The wall clock was 5 s back when the extend was sent, and is right again
	// when it is answered: of the new validity that takes 5 s, of the old none.
	back := clock.Moment{Instant: at(time.Second, time.Second, -4*time.Second)}
	right := at(1100*time.Millisecond, 1100*time.Millisecond, 1100*time.Millisecond)
	short := Validity{From: back, Length: 10 * time.Second}
	require.Equal(t, long, long.Later(short, right))
	require.Greater(t, long.Left(right), short.Left(right))
}

func at(mono, boot, wall time.Duration) clock.Instant {
	return clock.Instant{Mono: mono, Boot: boot, Wall: wall}
}
