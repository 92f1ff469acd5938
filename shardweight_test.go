package redlock

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/memnode"
)

// TestShardWeightNeverChanges has values: two versions of this library that differ
// here would grant one name in two groups.
func TestShardWeightNeverChanges(t *testing.T) {
	seed := fnv64(groupNameOf([]string{"tcp 10.0.0.2:6379", "tcp 10.0.0.1:6379", "tcp 10.0.0.3:6379"}))
	require.Equal(t, seed, fnv64(groupNameOf([]string{"tcp 10.0.0.3:6379", "tcp 10.0.0.2:6379", "tcp 10.0.0.1:6379"})))
	require.Equal(t, uint64(0xaf158147ec5471d0), seed)
	require.Equal(t, uint64(0x7a5c540131d1a322), shardWeight(seed, "order:1"))
	require.Equal(t, uint64(0x8264a9fa11d9c514), shardWeight(seed, "재고:7"))
}

// storyAnyGroup: one locks two names of two groups as one lease, another the second
// name by itself.
func storyAnyGroup(t *testing.T) (sin string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := Shard(overMem(t, []*memnode.Node{memnode.New("a", nil)}), overMem(t, []*memnode.Node{memnode.New("b", nil)}))
		require.NoError(t, s.Init(t.Context()))
		names := []string{"x"}
		for i := 0; len(names) < 2; i++ {
			if name := fmt.Sprint("y", i); groupFor(t, s, name) != groupFor(t, s, "x") {
				names = append(names, name)
			}
		}
		both, err := s.AcquireAll(t.Context(), names)
		if err != nil {
			require.ErrorIs(t, err, ErrConfig)
			return
		}
		one, err := s.TryAcquire(t.Context(), names[1])
		if err == nil && both.Err() == nil && one.Err() == nil {
			sin = "a name had two holders"
		}
	})
	return sin
}
