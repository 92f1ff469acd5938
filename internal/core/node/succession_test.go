package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// A master of a Cluster whose epoch rose was given slots, or was replaced and is back. Only who looked
// again within a quarantine can tell.
func TestAMasterThatStaysHasItsTermRenewed(t *testing.T) {
	at := func(d time.Duration) clock.Moment {
		return clock.Moment{Instant: clock.Instant{Mono: d, Boot: d, Wall: d}}
	}
	for gap, stayed := range map[time.Duration]bool{0: true, time.Millisecond: false} {
		n := NewState(0, "bucket", 0, NewDeployment([]string{"bucket"}, seal.Strict, "lock:", time.Second), time.Second)
		n.Lag = DeposedFor
		n.Owned(1, false, at(time.Hour))
		n.Stays(1, at(time.Hour), at(time.Hour))
		next := at(time.Hour + n.Quarantine() + gap)
		n.Stays(2, next, next)
		require.Equal(t, stayed, n.termNew, "%v more than a quarantine later", gap)
		require.Equal(t, stayed, n.term.epoch == 2)
		require.EqualValues(t, 1, n.term.from, "a seal of the term before is good")
	}
}
