package lock_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A group that has a name keeps its locks when one of its nodes is replaced. Clients that
// gave it none so far take the one that it has for them.
func TestANamedGroupKeepsItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(7)
		first, second, replaced := []int{0, 1, 2}, []int{3, 4, 5}, []int{0, 1, 6}
		over := func(a []int, name string) *redlock.Sharded {
			return redlock.Shard(locktest.OverList(t, locktest.ListOf(mems, a), 0, redlock.WithGroupName(name)), locktest.OverList(t, locktest.ListOf(mems, second), 0))
		}
		unnamed := over(first, "")
		require.NoError(t, unnamed.Init(t.Context()))
		name := locktest.OverList(t, locktest.ListOf(mems, first), 0).GroupName()
		named := over(first, name)
		mems[2].Kill()
		now := over(replaced, name)
		for i := range 200 {
			lock := fmt.Sprint("order:", i)
			home := locktest.GroupFor(t, unnamed, lock)
			require.Equal(t, home, locktest.GroupFor(t, named, lock))
			require.Equal(t, home, locktest.GroupFor(t, now, lock))
			lease, err := unnamed.TryAcquire(t.Context(), lock)
			require.NoError(t, err)
			_, err = now.TryAcquire(t.Context(), lock)
			require.Error(t, err, lock)
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

func TestTwoGroupsOfOneName(t *testing.T) {
	mems := locktest.MemNodes(2)
	s := redlock.Shard(locktest.OverList(t, locktest.ListOf(mems, []int{0}), 0, redlock.WithGroupName("a")), locktest.OverList(t, locktest.ListOf(mems, []int{1}), 0, redlock.WithGroupName("a")))
	_, err := s.Group("x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "give every group its own")
}
