package judge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Waited reports an acquire that fails before the end of the run or too long after it, a long gap without a grant, and too few
// grants.
func TestWaited(t *testing.T) {
	const s = time.Second
	try := func(outcome Outcome, start, end time.Duration) Op {
		return Op{Client: "a", Kind: Acquire, Name: "x", Token: "t", Start: start, End: end, Outcome: outcome}
	}
	p := Patience{End: 10 * s, Late: s, Gap: 4 * s, Grants: 2}
	sound := History{try(OK, 0, 3*s), try(OK, 3*s, 7*s), try(Failed, 7*s, 11*s)}
	require.Empty(t, Waited(sound, p))

	for name, c := range map[string]struct {
		h    History
		rule string
		text string
	}{
		"gave up early":         {append(sound[:2:2], try(Failed, 7*s, 9*s)), RuleWait, "gave up 1s before"},
		"outlived the run":      {append(sound[:2:2], try(Failed, 7*s, 12*s)), RuleWait, "returned 2s after"},
		"a gap":                 {History{try(OK, 0, 2*s), try(OK, 2*s, 7*s)}, RuleGap, "from 2s to 7s"},
		"a gap at the end":      {History{try(OK, 0, 2*s), try(OK, 2*s, 5*s)}, RuleGap, "from 5s to 10s"},
		"few grants":            {History{try(OK, 5*s, 6*s)}, RuleGap, "1 grants, fewer than 2"},
		"nobody was ever there": {nil, RuleGap, "0 grants"},
	} {
		found := Waited(c.h, p)
		require.Len(t, found, 1, name)
		require.Equal(t, c.rule, found[0].Rule, name)
		require.Contains(t, found[0].Text, c.text, name)
	}
}
