package chaos

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// The turn is that of the copy a, from 30 s on, at a TTL of 10 s.
func TestTurn_IsAsLongAsTheProgramCanHoldTheLock(t *testing.T) {
	long := turn{copies: []*process{{name: "a"}}, from: inSeconds(30), isLong: true}
	renewed, unrenewed := holdOf("b.1", 0, 20), holdOf("b.1", 0, 8)

	for name, c := range map[string]struct {
		holds  []worklog.Hold
		hasHad bool
	}{
		"longer than a TTL":                  {[]worklog.Hold{renewed, holdOf("a.1", 30, 41)}, true},
		"it no longer renews":                {[]worklog.Hold{renewed, holdOf("a.1", 30, 39)}, false},
		"no copy renews":                     {[]worklog.Hold{unrenewed, holdOf("a.1", 30, 36)}, true},
		"it gives up at its first renewal":   {[]worklog.Hold{unrenewed, holdOf("a.1", 30, 33.4)}, false},
		"most of the hold was before":        {[]worklog.Hold{holdOf("a.1", 15, 35)}, false},
		"enough of the hold was still ahead": {[]worklog.Hold{holdOf("a.1", 25, 45)}, true},
		"another copy holds the lock":        {[]worklog.Hold{holdOf("b.1", 30, 50)}, false},
	} {
		require.Equal(t, c.hasHad, attemptOf("", 0, c.holds...).hasHad(long), name)
	}
}

func TestTurn_IsLongIfAnotherPlayHasShownARenewal(t *testing.T) {
	a := attemptOf("", 0, holdOf("a.1", 0, 9))
	a.isRenewing = true

	require.False(t, a.hasHad(turn{copies: []*process{{name: "a"}}, isLong: true}))
	require.True(t, a.hasHad(turn{copies: []*process{{name: "a"}}}))
}
