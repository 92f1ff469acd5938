package sentinel

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

func TestSentinelViewNeedsAMajorityOfTheConfigured(t *testing.T) {
	say := func(id, master string, epoch int64, others ...string) Report {
		return Report{ID: id, Known: true, Master: master, Epoch: epoch, peerIDs: others}
	}
	v := newMergedView("g", 1)
	v.learn("h1:1", say("a", "m:1", 1, "b", "c"))
	_, ok := v.master()
	require.False(t, ok, "one of three, although one alone was given")
	v.learn("10.0.0.1:1", say("a", "m:1", 1, "b", "c"))
	_, ok = v.master()
	require.False(t, ok, "the same one under another address")
	v.learn("h2:1", say("b", "m:1", 3, "a", "c"))
	m, ok := v.master()
	require.True(t, ok)
	require.Equal(t, trust.Confirmation{Addr: "m:1", Epoch: 3}, m, "the highest epoch of those who agree")

	v = newMergedView("g", 3)
	v.learn("h1:1", say("a", "m:1", 1))
	v.learn("h2:1", say("b", "m:2", 2))
	require.ErrorContains(t, v.noMajorityError(), "different masters")
	require.NotErrorIs(t, v.noMajorityError(), diag.ErrConfig)
}

func TestStraySentinelsAreNoMajority(t *testing.T) {
	say := func(id string, quorum int, others ...string) Report {
		return Report{ID: id, Known: true, Master: "m:1", Quorum: quorum, peerIDs: others}
	}

	for name, c := range map[string]struct {
		listed  int
		reports []Report
		counts  bool
	}{
		"one of three":                   {1, []Report{say("a", 2)}, false},
		"one under two addresses":        {1, []Report{say("a", 2), say("a", 2)}, false},
		"two of five":                    {1, []Report{say("a", 3, "b"), say("b", 3, "a")}, false},
		"two of five, with three listed": {3, []Report{say("a", 3, "b"), say("b", 3, "a")}, false},
		"two of five, and another stray": {3, []Report{say("a", 3, "b"), say("b", 3, "a"), {ID: "c", Known: true, Master: "m:2", Quorum: 3}}, false},
		"the only one":                   {1, []Report{say("a", 1)}, true},
		"two that have not met yet":      {3, []Report{say("a", 2), say("b", 2)}, true},
		"a quorum of all, with one down": {1, []Report{say("a", 3, "b", "c"), say("b", 3, "a", "c")}, true},
		"one with a wrong quorum":        {3, []Report{say("a", 9, "b", "c"), say("b", 2, "a", "c"), say("c", 2, "a", "b")}, true},
	} {
		v := newMergedView("g", c.listed)
		for _, r := range c.reports {
			v.learn(r.ID, r)
		}

		_, ok := v.master()
		require.Equal(t, c.counts, ok, name)
		if !ok {
			require.ErrorContains(t, v.noMajorityError(), "SENTINEL SET g quorum", name)
			require.NotErrorIs(t, v.noMajorityError(), diag.ErrConfig, name)
		}
	}
}

// Sentinels of Redis 6.0 have no id.
func TestOldSentinelsAreRefused(t *testing.T) {
	err := Refusal(errors.New("ERR Unknown sentinel subcommand 'myid'"))
	require.ErrorIs(t, err, diag.ErrConfig)
	require.ErrorContains(t, err, "6.2 or newer")
}

func TestASentinelInProtectedModeIsAnOutageWithAdvice(t *testing.T) {
	err := Refusal(errors.New("DENIED Redis is running in protected mode because it has no password"))
	require.NotErrorIs(t, err, diag.ErrConfig)
	require.ErrorContains(t, err, "requirepass")
	require.ErrorIs(t, Refusal(errors.New("tls: failed to verify certificate: x509: certificate signed by unknown authority")), diag.ErrConfig)
}

func TestOnlyOtherGroupsSuggestAWrongName(t *testing.T) {
	ours := []any{"name", "g"}
	other := []any{"name", "h"}
	require.False(t, listsOnlyOthers(nil, "g"))
	require.False(t, listsOnlyOthers([]any{other, ours}, "g"))
	require.True(t, listsOnlyOthers([]any{other}, "g"))
}

func TestASentinelOfOtherGroupsDoesNotRaiseTheMajority(t *testing.T) {
	v := newMergedView("g", 3)
	v.learn("h3:1", Report{ID: "stranger", Forgot: true})
	v.learn("h1:1", Report{ID: "a", Known: true, Master: "m:1", peerIDs: []string{"b", "c"}})
	v.learn("h2:1", Report{ID: "b", Known: true, Master: "m:1", peerIDs: []string{"a", "c"}})

	_, ok := v.master()
	require.True(t, ok, "two of the group's three agree")
}
