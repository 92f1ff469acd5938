package change

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Ctrl-C between the last read and the first write closes no node.
func TestPassWritesNothingAfterTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memnode.New("mem", nil)
		settings := nodeset.Settings{Mode: seal.Strict, Prefix: "lock:", MaxTTL: time.Second, Timeout: time.Second, Clock: clock.System(), Majority: 1}
		set := nodeset.New([]nodeset.Site{{Dialer: mem.Dialer(), Where: "mem"}}, settings, func(*node.Voter, node.Event) {})
		defer set.Close()
		_, err := InitForce(t.Context(), set)
		require.NoError(t, err)
		before, _, _ := mem.Get(set.Deployment.SealKey)

		c := newChange(set, opReseal, nil, nil)
		defer c.end()
		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, c.read(ctx))
		cancel()
		require.ErrorIs(t, c.write(ctx, c.closeNode), context.Canceled)
		synctest.Wait()

		after, _, _ := mem.Get(set.Deployment.SealKey)
		require.Equal(t, before, after)
		require.False(t, c.inProgress)
	})
}
