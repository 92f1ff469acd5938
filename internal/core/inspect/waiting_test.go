package inspect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
)

const channel = backend.ChannelPrefix

func at(who string, number int64) backend.Waiter {
	return backend.Waiter{Who: channel + who, Number: number}
}

func statesOf(states ...*inspect.State) []*inspect.State { return states }

// Waiters decodes the entries of writers, readers and fair callers, in queue order.
// ReservedFor returns the waiter that the lock is reserved for.
func TestWaitersOfEveryKind(t *testing.T) {
	since := time.UnixMilli(77)
	r := &inspect.State{
		Value:      backend.Reserved + channel + "af.1w",
		Queue:      []backend.Waiter{at("af.1w", 1), at("af.2r", 2), at("b.3f", 3)},
		EntryInfos: []string{backend.EntryInfo{Who: channel + "af.1w", Since: since, Callers: 200, Label: "web 1"}.Member(), channel + "b.3f\nno note"},
	}

	all, unlisted := inspect.Waiters(statesOf(r, r, r), 2)
	require.Zero(t, unlisted)
	require.Equal(t, []inspect.Waiter{
		{Process: "af", ID: "af.1", Since: since, Label: "web 1", Callers: 200},
		{Process: "af", ID: "af.2", Since: time.UnixMicro(2), Callers: 1, Shared: true},
		{Process: "b", ID: "b.3", Since: time.UnixMicro(3), Callers: 1, Fair: true},
	}, all)

	w, reserved := inspect.ReservedFor(r)
	require.True(t, reserved)
	require.Equal(t, "af.1 web 1", w.String())
	require.Equal(t, "b.3", all[2].String())
}

// An entry that moves to the back is listed once, whichever nodes know of that. One that a minority has is not.
func TestWaitersWhereNodesDiffer(t *testing.T) {
	before := &inspect.State{Queue: []backend.Waiter{at("a.1w", 1), at("b.1w", 2)}, Unlisted: 5}
	after := &inspect.State{Queue: []backend.Waiter{at("b.1w", 2), at("a.1w", 3)}, Unlisted: 7}
	further := &inspect.State{Queue: []backend.Waiter{at("b.1w", 2), at("a.1w", 3), at("c.1w", 4)}, Unlisted: 9}
	for what, c := range map[string]struct {
		states   []*inspect.State
		order    string
		unlisted int
	}{
		"a minority knows": {statesOf(before, before, further), "ab", 5},
		"a majority knows": {statesOf(before, after, further), "ba", 7},
		"a node is down":   {statesOf(before, after), "ba", 5},
		"no quorum":        {statesOf(before), "", 0},
	} {
		all, unlisted := inspect.Waiters(c.states, 2)
		order := ""
		for _, w := range all {
			order += w.Process
		}
		require.Equal(t, c.order, order, what)
		require.Equal(t, c.unlisted, unlisted, what)
	}
}
