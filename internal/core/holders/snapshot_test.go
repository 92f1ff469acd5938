package holders_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/holders"
)

// Two hashes, or the same token without a TTL, count as one holder across nodes. Keys of different types do not.
func TestForeignKeysAreOneHolder(t *testing.T) {
	hash := backend.KeyState{Type: "hash", TTL: time.Second}
	readers := backend.KeyState{Type: backend.Readers, TTL: time.Second}
	endless := backend.KeyState{Type: "string", Token: "a", TTL: -1}
	for what, c := range map[string]struct {
		first, second backend.KeyState
		held          int
	}{
		"two hashes":            {hash, hash, 1},
		"a token without a TTL": {endless, endless, 1},
		"a hash and readers":    {hash, readers, 0},
		"a hash and a token":    {hash, endless, 0},
	} {
		s := holders.NewSnapshot([]string{"lock:x"})
		s.Add(0, []backend.KeyState{c.first})
		s.Add(1, []backend.KeyState{c.second})
		require.Equal(t, c.held, s.Held(2), what)
	}
}
