package trust

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// Extends count on a promoted replica only when each of its old masters has itself reported that it has stepped down.
func TestPredecessors(t *testing.T) {
	var p predecessors
	at := func(d time.Duration) clock.Instant { return clock.Instant{Mono: d} }
	a, b := OldMaster{Addr: "a", ID: "1"}, OldMaster{Addr: "b", ID: "2"}
	require.Empty(t, p.beginQueries(at(0)), "nobody was replaced")
	require.False(t, p.haveAllSteppedDown(), "nor seen to be")

	p.add(a, "")
	p.next = at(0)
	require.Equal(t, []OldMaster{a}, p.beginQueries(at(0)))
	require.Empty(t, p.beginQueries(at(time.Hour)), "a question is out")
	p.endQuery(a, false)
	require.Empty(t, p.beginQueries(at(vote.OldMasterPoll-1)))
	require.Equal(t, []OldMaster{a}, p.beginQueries(at(vote.OldMasterPoll)))

	p.endQuery(b, true)
	require.False(t, p.haveAllSteppedDown(), "that was about another one")
	p.endQuery(a, true)
	require.True(t, p.haveAllSteppedDown())

	p.add(b, "")
	p.add(a, "")
	require.False(t, p.haveAllSteppedDown())
	require.Equal(t, []OldMaster{b, a}, p.beginQueries(at(time.Hour)))
	p.endQuery(a, true)
	p.endQuery(b, false)
	require.False(t, p.haveAllSteppedDown(), "one of two")

	p.add(a, "2")
	require.Equal(t, []OldMaster{a}, p.active, "b is the master again")
	p.endQuery(a, true)
	require.True(t, p.haveAllSteppedDown())

	for i := range maxOld + 1 {
		p.add(OldMaster{Addr: "c", ID: fmt.Sprint(i)}, "")
	}
	for _, o := range slices.Clone(p.active) {
		p.endQuery(o, true)
	}
	require.Empty(t, p.active)
	require.False(t, p.haveAllSteppedDown(), "one was not asked")
}
