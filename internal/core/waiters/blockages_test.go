package waiters

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBlockages_BeginAnewAfterAGap(t *testing.T) {
	var bs Blockages
	goal := Goal{Name: "a"}
	bs.NoteGaveUp(goal, time.Unix(0, 0))
	require.Empty(t, bs.Lengths(time.Unix(0, 0)))

	bs.NoteGaveUp(goal, time.Unix(60, 0))
	require.Equal(t, time.Minute, bs.Lengths(time.Unix(150, 0))["a"])
	require.Empty(t, bs.Lengths(time.Unix(151, 0)))

	bs.NoteGaveUp(Goal{Name: "b"}, time.Unix(150, 0)) // so that no sweep is due
	bs.NoteGaveUp(goal, time.Unix(151, 0))
	bs.NoteGaveUp(goal, time.Unix(152, 0))
	require.Equal(t, time.Second, bs.Lengths(time.Unix(152, 0))["a"])
}

func TestBlockages_LimitNamesButKeepThoseWithWaiters(t *testing.T) {
	var bs Blockages
	for i := range 2 * maxBlockages {
		bs.NoteGaveUp(Goal{Name: strconv.Itoa(i)}, time.Unix(0, 0))
	}
	require.Len(t, bs.byGoal, maxBlockages)

	bs.NoteWaiting(Goal{Name: "long"}, time.Unix(0, 0))
	bs.NoteWaiting(Goal{Name: "long"}, time.Unix(1, 0))
	bs.NoteGaveUp(Goal{Name: "0"}, time.Unix(1, 0))
	require.Equal(t, map[string]time.Duration{"0": time.Second, "long": time.Second}, bs.Lengths(time.Unix(1, 0)))

	bs.NoteGaveUp(Goal{Name: "later"}, time.Unix(100, 0))
	require.Len(t, bs.byGoal, 1)
	bs.NoteWaiting(Goal{Name: "last"}, time.Unix(200, 0))
	require.Len(t, bs.byGoal, 1)
}
