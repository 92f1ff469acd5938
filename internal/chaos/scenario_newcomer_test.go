package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The new copy sends its first request at 40 s.
func TestNewcomer_ExplainsOnlyAHoldThatFollowsAtOnce(t *testing.T) {
	hadSpokenBy := func(at time.Duration) bool { return at >= inSeconds(40) }

	for name, c := range map[string]struct {
		newcomer  newcomer
		hold      float64
		isItsWork bool
	}{
		"at once":                     {newcomer{}, 40.1, true},
		"before its first request":    {newcomer{}, 39.9, false},
		"when a quarantine had ended": {newcomer{}, 45, false},
		"when a long lease had ended": {newcomer{expiry: inSeconds(40.05)}, 40.1, false},
		"beside a key that stays":     {newcomer{expiry: inSeconds(50)}, 40.1, true},
		"after a short hold":          {newcomer{hasWorked: true}, 43.5, true},
	} {
		hold := holdOf("b.1", c.hold, c.hold+20)
		require.Equal(t, c.isItsWork, c.newcomer.hasFollowedAtOnce(hold, progressTTL, hadSpokenBy), name)
	}
}

// The old copy a has missed a long turn since 10 s, and the new copy b starts at 40 s.
func TestNewcomer_IsJudgedByTheFirstHoldThatTheOldCopiesDidNotAchieve(t *testing.T) {
	early, short, long := holdOf("a.1", 11, 12), holdOf("a.2", 40.1, 43.4), holdOf("b.1", 44, 64)
	a := attemptOf("", 1, early, short, long)
	n := newcomer{
		old:   turn{copies: []*process{{name: "a"}}, from: inSeconds(10), isLong: true},
		fresh: turn{copies: []*process{{name: "b"}}, from: inSeconds(40), isLong: true},
	}

	for hasWorked, want := range map[bool]string{false: short.ID, true: long.ID} {
		n.hasWorked = hasWorked
		hold, _ := a.holdFor(n.turnThatEndsStandstill())
		require.Equal(t, want, hold.ID, "the old copy has had short holds before: %v", hasWorked)
	}
}
