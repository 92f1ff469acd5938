package fencing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/token"
)

// Propose is FenceLead ahead of the fastest node's clock, and ignores a clock that is far ahead of the others. Without a
// clock it returns 0.
func TestProposal(t *testing.T) {
	lead := token.FenceLead.Microseconds()
	require.Zero(t, Propose(nil, time.Second))
	require.Equal(t, 1_000_005+lead, Propose([]int64{5}, time.Second))
	require.Equal(t, 900+lead, Propose([]int64{100, 900, 500}, 0))
	require.Equal(t, 900+lead, Propose([]int64{100, 900, 500, 1 << 50}, 0), "nobody else would follow that one")
}

func TestTheKeyOfACounterIsShownAsText(t *testing.T) {
	require.ErrorContains(t, &spreadError{what: "counter", key: "a\xff"}, `delete "a\xff" on`)
}
