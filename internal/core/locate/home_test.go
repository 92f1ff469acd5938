package locate

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// sightings are the members that each address shows. The addresses a and b are configured, and c is learned.
type sightings map[string]Members

var (
	ourMembers   = Members{"ours": true}
	otherMembers = Members{"other": true}
	seedsAway    = sightings{"a": otherMembers, "b": otherMembers}
	allAway      = sightings{"a": otherMembers, "b": otherMembers, "c": otherMembers}
)

func newOurHome() *Home {
	h := new(Home)
	h.Confirm(ourMembers)
	return h
}

func (found sightings) search(h *Home) *Search {
	s := h.NewSearch([]string{"a", "b"})
	for addr, members := range found {
		s.Record(addr, members)
	}
	return s
}

func (found sightings) probe(ctx context.Context, h *Home) []string {
	ask := func(_ context.Context, addr string) (Members, error) { return found[addr], nil }
	return h.Probe(ctx, Prober{Configured: []string{"a", "b"}, Ask: ask, LookUp: func(context.Context) {}})
}

func missAt(at time.Duration) Miss {
	return Miss{Began: clock.Instant{Mono: at, Boot: at, Wall: at}, Learned: []string{"c"}}
}

func TestHome_IsLeftAtOnceOnlyIfStrangersHaveAllAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		found  sightings
		miss   Miss
		leaves bool
	}{
		"they have":                   {allAway, missAt(0), true},
		"a server is late":            {allAway, Miss{Learned: []string{"c"}, IsLate: true}, false},
		"an address is down":          {seedsAway, missAt(0), false},
		"a server is empty":           {sightings{"a": otherMembers, "b": otherMembers, "c": nil}, missAt(0), false},
		"no address was learned":      {seedsAway, Miss{}, false},
		"they have no configured one": {sightings{"c": otherMembers}, missAt(0), false},
	} {
		require.Equal(t, c.leaves, c.found.search(newOurHome()).LeaveIfReplaced(c.miss), name)
	}
}

func TestHome_WaitsAnewAfterASignOfLife(t *testing.T) {
	for name, sign := range map[string]func(*Home){
		"a majority":           func(h *Home) { h.Confirm(ourMembers) },
		"a configured address": func(h *Home) { sightings{"a": ourMembers}.search(h).LeaveIfReplaced(missAt(time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newOurHome()
			require.False(t, seedsAway.search(h).LeaveIfReplaced(missAt(0)))
			sign(h)

			require.False(t, seedsAway.search(h).LeaveIfReplaced(missAt(time.Hour)))
			require.True(t, seedsAway.search(h).LeaveIfReplaced(missAt(time.Hour+LeaveAfter)))
		})
	}
}

func TestHome_IgnoresALookupThatASuccessHasOvertaken(t *testing.T) {
	h := newOurHome()
	overtaken := allAway.search(h)
	h.Confirm(ourMembers)
	require.False(t, overtaken.LeaveIfReplaced(missAt(0)))
}

func TestHome_ReturnsOnlyIfNoAddressLeadsToThePresentDeployment(t *testing.T) {
	h := newOurHome()
	require.True(t, allAway.search(h).LeaveIfReplaced(missAt(0)))
	h.Confirm(otherMembers)

	require.Equal(t, []string{"a"}, sightings{"a": ourMembers, "b": otherMembers}.probe(t.Context(), h))
	require.True(t, h.Includes(otherMembers))

	require.Empty(t, sightings{"a": ourMembers}.probe(t.Context(), h))
	require.True(t, h.Includes(ourMembers))
}

func TestHome_StaysAfterItsReturnAlthoughAnEarlierLookupFindsTheStrangers(t *testing.T) {
	h := newOurHome()
	require.True(t, allAway.search(h).LeaveIfReplaced(missAt(0)))
	h.Confirm(otherMembers)
	require.Empty(t, sightings{"a": ourMembers}.probe(t.Context(), h))

	h.Confirm(otherMembers)
	require.True(t, h.Includes(ourMembers))

	require.True(t, allAway.search(h).LeaveIfReplaced(missAt(0)))
	h.Confirm(otherMembers)
	require.True(t, h.Includes(otherMembers), "the client may leave again")
}

func TestHome_RemembersTheStrangersAlthoughTwoProbesReturnAtOnce(t *testing.T) {
	h := newOurHome()
	require.True(t, allAway.search(h).LeaveIfReplaced(missAt(0)))
	h.Confirm(otherMembers)
	ledBack := sightings{"a": ourMembers}
	for _, probe := range []*Search{ledBack.search(h), ledBack.search(h)} {
		require.True(t, probe.returnIfLedBack())
	}

	h.Confirm(otherMembers)

	require.True(t, h.Includes(ourMembers))
}
