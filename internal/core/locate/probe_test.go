package locate

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const probeInterval = 15 * time.Second

// plannedProbes returns the times at which a client probes within span, if its server has the given crowd.
func plannedProbes(h *Home, crowd int, span time.Duration) (times []time.Duration) {
	for now := time.Duration(0); now < span; now += probeInterval {
		if delay, isDue := h.PlanProbe(probeInterval, crowd); isDue {
			times = append(times, now+delay)
		}
	}
	return times
}

func TestPlanProbe_IsDueAtOnceInEachInterval(t *testing.T) {
	everyInterval := []time.Duration{0, probeInterval, 2 * probeInterval, 3 * probeInterval}

	t.Run("without a crowd", func(t *testing.T) {
		require.Equal(t, everyInterval, plannedProbes(newOurHome(), 0, 4*probeInterval))
	})
	t.Run("if the client has left a deployment", func(t *testing.T) {
		h := newOurHome()
		require.True(t, allAway.search(h).LeaveIfReplaced(missAt(0)))
		h.Confirm(otherMembers)

		require.Equal(t, everyInterval, plannedProbes(h, 5000, 4*probeInterval))
	})
}

func TestPlanProbe_GetsRarerAsTheCrowdGrows(t *testing.T) {
	const span = 10 * time.Hour
	for _, crowd := range []int{200, 400, 5000} {
		// The random start moves the count by less than one, and so does the rounding.
		want := span.Seconds() / (float64(crowd) * crowdProbeGap.Seconds())
		require.InDelta(t, want, len(plannedProbes(newOurHome(), crowd, span)), 2, "%d clients", crowd)
	}
}

func TestPlanProbe_SpreadsAFleetThatStartedTogether(t *testing.T) {
	const (
		clients = 5000
		span    = time.Hour
		mean    = int(time.Second / crowdProbeGap)
	)

	var perSecond [span/time.Second + 1]int
	for range clients {
		for _, at := range plannedProbes(newOurHome(), clients, span) {
			perSecond[at/time.Second]++
		}
	}

	// Without the random delay, the first second of each interval gets 15 times the mean. With it, the chance that any second
	// gets 12 times the mean is below 1e-30.
	require.LessOrEqual(t, slices.Max(perSecond[:]), 12*mean)
}
