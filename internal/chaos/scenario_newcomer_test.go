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
