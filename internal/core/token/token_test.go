package token

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

// stoppedClock always shows the same time.
type stoppedClock struct{}

func (stoppedClock) Now() time.Time { return time.UnixMilli(1_700_000_000_000) }

func (stoppedClock) AfterFunc(time.Duration, func()) func() bool { return nil }

func TestTokensOfOneMillisecondDiffer(t *testing.T) {
	next := Dated(stoppedClock{})
	seen := map[string]bool{}
	for range 1000 {
		token := next()
		u, err := uuid.Parse(token)
		require.NoError(t, err)
		require.Equal(t, uuid.RFC4122, u.Variant())
		require.Equal(t, stoppedClock{}.Now(), Since(token))
		require.False(t, seen[token])
		seen[token] = true
	}
}

func TestComesFirst_IgnoresTheTimestamp(t *testing.T) {
	const early, late = "019b4a00-0000-7123-8123-ffffffffffff", "019b4aff-ffff-7123-8123-000000000000"
	require.True(t, ComesFirst(late, early))
	require.False(t, ComesFirst(early, late))
	require.True(t, ComesFirst("a", "b"), "others have tokens of any length")
	require.False(t, ComesFirst("a", "a"))
}
