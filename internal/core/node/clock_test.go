package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// An answer may have waited for a process that stood still, so that nobody knows when the
// node read its clock: its extends must not be good for so much longer.
func TestAStampAfterAStandstill(t *testing.T) {
	const patience = 100 * time.Millisecond
	n := NewState(0, "node", 0, NewDeployment([]string{"node"}, seal.Strict, "lock:", time.Second), patience)
	now := clock.Instant{Mono: 3 * time.Second, Boot: 3 * time.Second, Wall: 3 * time.Second}
	n.Learn(&backend.Facts{Time: 1_000_000}, clock.Instant{}, now) // read just now, perhaps
	require.LessOrEqual(t, n.Stamp(now), 1_000_000+2*patience.Microseconds())
	require.GreaterOrEqual(t, n.Stamp(now), 1_000_000+patience.Microseconds())
}
