package cluster

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

func TestSlotOfKnownKeys(t *testing.T) {
	require.Equal(t, 12739, slotOf("123456789")) // the Cluster specification's own example, 0x31C3
	require.Equal(t, 12182, slotOf("foo"))
	require.Equal(t, 12182, slotOf("a}{foo}{b}"))
	require.Equal(t, 8363, slotOf("foo{}{bar}")) // an empty tag is none
}

// A note must lie in the slot of its key. The tags are stored on servers, so they never change.
func TestEverySlotHasATag(t *testing.T) {
	for slot := range slotCount {
		require.Equal(t, slot, slotOf(slotTag(slot)+"{other}"))
	}
	require.Equal(t, "{b11101011100110}redlock:y:foo", noteKey("foo"))
}

// The tags are stored on servers, so they never change.
func TestBucketTagsLieInTheirSlots(t *testing.T) {
	tags := BucketTags()
	for k, tag := range tags {
		inside, ok := strings.CutPrefix(tag, "{")
		require.True(t, ok)
		inside, ok = strings.CutSuffix(inside, "}")
		require.True(t, ok)
		require.Equal(t, 256*k, slotOf(inside), tag)
		require.Equal(t, 256*k, BucketSlot(k))
	}
	require.Equal(t, "{b0-2580}", tags[0])
	require.Equal(t, "{b63-29199}", tags[63])
}

func TestVotesShareOutTheBuckets(t *testing.T) {
	for votes := 1; votes <= Buckets; votes++ {
		next := 0
		for i := range votes {
			from, to := bucketsOf(i, votes)
			require.Equal(t, next, from)
			require.Greater(t, to, from)
			next = to
			for k := from; k < to; k++ {
				require.Equal(t, i, k*votes/Buckets, "bucket %d of %d votes", k, votes)
			}
		}
		require.Equal(t, Buckets, next)
	}
}

// Where the slots are spread evenly over as many masters as there are votes or
// more, the votes of a name lie on different ones.
func TestVotesOfANameLieOnDistinctMasters(t *testing.T) {
	for _, votes := range []int{2, 3, 5, 7} {
		for masters := votes; masters <= 12; masters++ {
			for n := range 500 {
				seen := make(map[int]bool)
				for i := range votes {
					m := BucketSlot(BucketFor(fmt.Sprint("lock:", n), i, votes)) * masters / slotCount
					require.False(t, seen[m], "%d votes, %d masters, name %d", votes, masters, n)
					seen[m] = true
				}
			}
		}
	}
}

// Every field of a Call that is a key gets the tag.
func TestTagsReachEveryKey(t *testing.T) {
	isKey := func(f reflect.StructField) bool {
		return strings.HasSuffix(f.Name, "Key") && f.Name != "RoutingKey" // which only selects the bucket
	}
	var c backend.Call
	v := reflect.ValueOf(&c).Elem()
	keys := 0
	for _, f := range reflect.VisibleFields(v.Type()) {
		if isKey(f) {
			v.FieldByIndex(f.Index).SetString("k")
			keys++
		}
	}
	tagCall(&c, "{b}")
	require.GreaterOrEqual(t, keys, 5)
	for _, f := range reflect.VisibleFields(v.Type()) {
		if isKey(f) {
			require.Equal(t, "{b}k", v.FieldByIndex(f.Index).String(), f.Name)
		}
	}

	c = backend.Call{Op: backend.Acquire, Key: "k"}
	tagCall(&c, "{b}")
	require.Empty(t, c.LabelKey, "no label stays no label")

	own := backend.Evaluation{Keys: []string{"k", "j"}, Args: []string{"a"}}.Call("")
	c = own
	tagCall(&c, "{b}")
	require.Equal(t, &backend.Evaluation{Keys: []string{"{b}k", "{b}j"}, Args: []string{"a"}}, c.Eval)
	require.Equal(t, []string{"k", "j"}, own.Eval.Keys, "it may go to other buckets, too")
}
