package fencing

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
)

func TestProposal(t *testing.T) {
	lead := node.FenceLead.Microseconds()
	require.Zero(t, Propose(nil, time.Second))
	require.Equal(t, 1_000_005+lead, Propose([]int64{5}, time.Second))
	require.Equal(t, 900+lead, Propose([]int64{100, 900, 500}, 0))
	require.Equal(t, 900+lead, Propose([]int64{100, 900, 500, 1 << 50}, 0), "nobody else would follow that one")
}

func TestLeftoversForgetInTheEnd(t *testing.T) {
	var s Leftovers
	for i := range 3 * generation {
		_, seen := s.take(strconv.Itoa(i))
		require.False(t, seen)
		s.keep(strconv.Itoa(i), leftover{next: 1, end: 9})
	}
	for _, i := range []int{3*generation - 1, 3*generation - generation/2} {
		left, seen := s.take(strconv.Itoa(i))
		require.True(t, seen)
		require.Equal(t, leftover{next: 1, end: 9}, left)
		left, seen = s.take(strconv.Itoa(i))
		require.True(t, seen)
		require.Zero(t, left, "it is given once")
	}
	_, seen := s.take("0")
	require.False(t, seen, "forgotten")
	require.LessOrEqual(t, len(s.now)+len(s.before), 2*generation)
}
