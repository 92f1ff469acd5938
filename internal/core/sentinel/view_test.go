package sentinel

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

func TestSentinelViewNeedsAMajorityOfTheConfigured(t *testing.T) {
	say := func(id, master string, epoch int64, others ...string) Report {
		return Report{ID: id, Known: true, Master: master, Epoch: epoch, peerIDs: others}
	}
	v := NewView("g", 1)
	v.Learn("h1:1", say("a", "m:1", 1, "b", "c"))
	_, ok := v.Master()
	require.False(t, ok, "one of three, although one alone was given")
	v.Learn("10.0.0.1:1", say("a", "m:1", 1, "b", "c"))
	_, ok = v.Master()
	require.False(t, ok, "the same one under another address")
	v.Learn("h2:1", say("b", "m:1", 3, "a", "c"))
	m, ok := v.Master()
	require.True(t, ok)
	require.Equal(t, node.MasterInfo{Addr: "m:1", Epoch: 3}, m, "the highest epoch of those who agree")

	v = NewView("g", 3)
	v.Learn("h1:1", say("a", "m:1", 1))
	v.Learn("h2:1", say("b", "m:2", 2))
	require.ErrorContains(t, v.NoMajorityError(), "different masters")
	require.NotErrorIs(t, v.NoMajorityError(), diag.ErrConfig)
}

// Sentinels of Redis 6.0 have no id.
func TestOldSentinelsAreRefused(t *testing.T) {
	err := Refusal(errors.New("ERR Unknown sentinel subcommand 'myid'"))
	require.ErrorIs(t, err, diag.ErrConfig)
	require.ErrorContains(t, err, "6.2 or newer")
}
