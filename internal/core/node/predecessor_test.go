package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Extends count on a promoted replica only when each of its old masters has itself reported that it has stepped down.
func TestPredecessors(t *testing.T) {
	var p Predecessors
	at := func(d time.Duration) clock.Instant { return clock.Instant{Mono: d} }
	a, b := OldMaster{Addr: "a", ID: "1"}, OldMaster{Addr: "b", ID: "2"}
	require.Empty(t, p.BeginQueries(at(0)), "nobody was replaced")
	require.False(t, p.HaveAllSteppedDown(), "nor seen to be")

	p.Add(a, "")
	p.Next = at(0)
	require.Equal(t, []OldMaster{a}, p.BeginQueries(at(0)))
	require.Empty(t, p.BeginQueries(at(time.Hour)), "a question is out")
	p.EndQuery(a, false)
	require.Empty(t, p.BeginQueries(at(SentinelEvery-1)))
	require.Equal(t, []OldMaster{a}, p.BeginQueries(at(SentinelEvery)))

	p.EndQuery(b, true)
	require.False(t, p.HaveAllSteppedDown(), "that was about another one")
	p.EndQuery(a, true)
	require.True(t, p.HaveAllSteppedDown())

	p.Add(b, "")
	p.Add(a, "")
	require.False(t, p.HaveAllSteppedDown())
	require.Equal(t, []OldMaster{b, a}, p.BeginQueries(at(time.Hour)))
	p.EndQuery(a, true)
	p.EndQuery(b, false)
	require.False(t, p.HaveAllSteppedDown(), "one of two")

	p.Add(a, "2")
	require.Equal(t, []OldMaster{a}, p.Active, "b is the master again")
	p.EndQuery(a, true)
	require.True(t, p.HaveAllSteppedDown())

	for i := range MaxOld + 1 {
		p.Add(OldMaster{Addr: "c", ID: fmt.Sprint(i)}, "")
	}
	for _, o := range slices.Clone(p.Active) {
		p.EndQuery(o, true)
	}
	require.Empty(t, p.Active)
	require.False(t, p.HaveAllSteppedDown(), "one was not asked")
}
