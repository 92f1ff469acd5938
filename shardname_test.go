package redlock

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A group that has a name keeps its locks when one of its nodes is replaced. Clients that
// gave it none so far take the one that it has for them.
func TestANamedGroupKeepsItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(7)
		first, second, replaced := []int{0, 1, 2}, []int{3, 4, 5}, []int{0, 1, 6}
		over := func(a []int, name string) *Sharded {
			return Shard(overList(t, listOf(mems, a), 0, WithGroupName(name)), overList(t, listOf(mems, second), 0))
		}
		unnamed := over(first, "")
		require.NoError(t, unnamed.Init(t.Context()))
		name := overList(t, listOf(mems, first), 0).GroupName()
		named := over(first, name)
		mems[2].Kill()
		now := over(replaced, name)
		for i := range 200 {
			lock := fmt.Sprint("order:", i)
			home := groupFor(t, unnamed, lock)
			require.Equal(t, home, groupFor(t, named, lock))
			require.Equal(t, home, groupFor(t, now, lock))
			lease, err := unnamed.TryAcquire(t.Context(), lock)
			require.NoError(t, err)
			_, err = now.TryAcquire(t.Context(), lock)
			require.Error(t, err, lock)
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

func TestTwoGroupsOfOneName(t *testing.T) {
	mems := memNodes(2)
	s := Shard(overList(t, listOf(mems, []int{0}), 0, WithGroupName("a")), overList(t, listOf(mems, []int{1}), 0, WithGroupName("a")))
	_, err := s.Group("x")
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "give every group its own")
}

// groupFor returns the name of the group that has a lock.
func groupFor(t *testing.T, s *Sharded, lock string) string {
	t.Helper()
	l, err := s.Group(lock)
	require.NoError(t, err)
	return l.GroupName()
}
