package marker

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// listed is a schedule of some sorted ticks.
type listed []time.Time

func (l listed) Next(t time.Time) time.Time {
	if i := slices.IndexFunc(l, func(tick time.Time) bool { return tick.After(t) }); i >= 0 {
		return l[i]
	}
	return time.Time{}
}

// TickAt agrees with a walk over all ticks, for intervals from a second to months.
func TestTickAt(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		ticks := listed{time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
		for range 20 {
			ticks = append(ticks, ticks[len(ticks)-1].Add(time.Duration(1+rnd.IntN(1<<rnd.IntN(24)))*time.Second))
		}

		for i := 1; i < len(ticks); i++ {
			before, tick := ticks[i-1], ticks[i]
			first := tick.Add(-min(time.Minute, tick.Sub(before)/2))
			require.Equal(t, tick, TickAt(ticks, first))
			require.Equal(t, tick, TickAt(ticks, tick))
			require.Equal(t, before, TickAt(ticks, first.Add(-time.Nanosecond)))
			require.Equal(t, i-1, ticksBetween(ticks, ticks[0], tick))
		}

		require.Zero(t, TickAt(ticks, ticks[0].Add(-61*time.Second)))
		require.Zero(t, TickAt(ticks, ticks[20].Add(MaxPeriod+time.Second)))
	}
}

// stuck is a schedule that breaks the contract of Next.
type stuck struct{}

func (stuck) Next(t time.Time) time.Time { return t }

func TestAScheduleThatDoesNotAdvanceHasNoTicks(t *testing.T) {
	now := time.Now()
	require.Zero(t, TickAt(stuck{}, now))
	require.Zero(t, ticksBetween(stuck{}, now, now.Add(time.Hour)))
}
