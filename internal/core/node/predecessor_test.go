package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// A copy inherits what its old masters have not given away: every one of them is heard to
// be none any more, by itself.
func TestPredecessors(t *testing.T) {
	var p Predecessors
	at := func(d time.Duration) clock.Instant { return clock.Instant{Mono: d} }
	a, b := OldMaster{Addr: "a", ID: "1"}, OldMaster{Addr: "b", ID: "2"}
	require.Empty(t, p.Due(at(0)), "nobody was replaced")
	require.False(t, p.Retired(), "nor seen to be")
	p.Replaces(a, "")
	p.Next = at(0)
	require.Equal(t, []OldMaster{a}, p.Due(at(0)))
	require.Empty(t, p.Due(at(time.Hour)), "a question is out")
	p.Heard(a, false)
	require.Empty(t, p.Due(at(SentinelEvery-1)))
	require.Equal(t, []OldMaster{a}, p.Due(at(SentinelEvery)))
	p.Heard(b, true)
	require.False(t, p.Retired(), "that was about another one")
	p.Heard(a, true)
	require.True(t, p.Retired())
	p.Replaces(b, "")
	p.Replaces(a, "")
	require.False(t, p.Retired())
	require.Equal(t, []OldMaster{b, a}, p.Due(at(time.Hour)))
	p.Heard(a, true)
	p.Heard(b, false)
	require.False(t, p.Retired(), "one of two")
	p.Replaces(a, "2")
	require.Equal(t, []OldMaster{a}, p.Serve, "b is the master again")
	p.Heard(a, true)
	require.True(t, p.Retired())
	for i := range MaxOld + 1 {
		p.Replaces(OldMaster{Addr: "c", ID: fmt.Sprint(i)}, "")
	}
	for _, o := range slices.Clone(p.Serve) {
		p.Heard(o, true)
	}
	require.Empty(t, p.Serve)
	require.False(t, p.Retired(), "one was not asked")
}
