package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func masterNamed(i int) BucketOwner {
	return BucketOwner{ID: fmt.Sprint("id", i), Addr: fmt.Sprint("host", i, ":6379")}
}

// The slots are those that redis-cli --cluster rebalance gives a fourth master.
func TestPlacementAfterAFourthMaster(t *testing.T) {
	v := &mergedView{}
	require.NoError(t, v.learn("a:1", `a a:1@2 myself,master - 0 0 1 connected 1365-5460
b b:1@2 master - 0 0 2 connected 6827-10922
c c:1@2 master - 0 0 3 connected 12288-16383
d d:1@2 master - 0 0 4 connected 0-1364 5461-6826 10923-12287`))
	p := v.placement([]int{0, 1, 2}, 3)
	require.Equal(t, slices.Concat(slices.Repeat([]int{3}, 16), slices.Repeat([]int{1}, 48)), p.Together[:])
	require.Equal(t, []Move{
		{"d:1", "a:1", []int{0, 256, 512, 768, 1024, 1280}},
		{"d:1", "b:1", []int{5632, 5888, 6144, 6400, 6656}},
	}, p.Moves)
}

func TestTheMovesGiveEveryVoteItsOwnMaster(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		votes := 1 + rnd.IntN(7)
		masters := 1 + rnd.IntN(9)
		v := &mergedView{}
		listed := rnd.Perm(votes)[:1+rnd.IntN(votes)]
		for k := range v.Owners {
			v.Owners[k] = masterNamed(rnd.IntN(masters))
			if k > 0 && rnd.IntN(8) > 0 {
				v.Owners[k] = v.Owners[k-1]
			}
		}
		v.bucketless = []BucketOwner{masterNamed(masters)}

		all := v.mastersWithSlots()
		p := v.placement(listed, votes)
		if len(all) < len(listed) || slices.Max(p.Together[:]) == 1 {
			require.Empty(t, p.Moves)
			continue
		}

		for _, m := range p.Moves {
			for _, slot := range m.Slots {
				o := &v.Owners[slot*Buckets/slotCount]
				require.Equal(t, m.From, o.Addr)
				*o = all[slices.IndexFunc(all, func(o BucketOwner) bool { return o.Addr == m.To })]
			}
		}

		for share := range Buckets {
			seen := make(map[string]bool)
			for _, vote := range listed {
				seen[v.Owners[BucketAt(share, vote, votes)].ID] = true
			}
			require.Len(t, seen, len(listed))
		}
	}
}
