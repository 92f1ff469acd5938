package chaos

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// stalledPulse returns the pulse of a machine that has just stood still for a time.
func stalledPulse(length time.Duration) *pulse {
	return &pulse{delays: []delay{{due: time.Now().Add(-length), woke: time.Now()}}}
}

func TestPulse_CountsOnlyTheDelaysWithinTheSpan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := stalledPulse(2 * time.Second)
		time.Sleep(time.Second)

		require.InDelta(t, 0.2, p.lagWithin(10*time.Second), 0.001)
		require.InDelta(t, 0.5, p.lagWithin(2*time.Second), 0.001)
		require.Zero(t, p.lagWithin(time.Second/2))
	})
}

func TestPulse_KeepsMoreThanAFewPlaysFromABusyMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := newPlayLimiter(mostPlays, stalledPulse(time.Minute))
		began := time.Now()

		for range fewPlays {
			limiter.awaitRoom()
		}
		require.Zero(t, time.Since(began))

		limiter.awaitRoom()
		require.Greater(t, time.Since(began), 2*time.Second)
	})
}

func TestPulse_AStandstillOnABusyMachineIsPlayedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{c: Config{TTL: progressTTL, MaxTTL: progressTTL, pulse: stalledPulse(time.Minute)}}
		r.clients = &clientSet{r: r}
		s := &scenarioPlay{attempt: attempt{ttl: progressTTL}, r: r}

		require.Equal(t, "repeat", endingOf(s.explainStandstill(t.Context(), turn{})))
	})
}
