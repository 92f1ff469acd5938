package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestAWaiterIsToldHowManyReadersHoldTheLock(t *testing.T) {
	for want, readers := range map[string][]string{", held by 1 reader": {"a"}, ", held by 2 readers": {"a", "b"}} {
		require.Equal(t, want, holderOf(redlock.Status{Known: true, Held: true, Shared: readers}))
	}
}
