package memnode

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

func TestWaitersOfOneMomentAreWokenAsTheyCame(t *testing.T) {
	b := newBench(t)
	came := []string{"b", "c", "a"}
	for _, channel := range came {
		b.RegisterWaiter("w", channel, time.Minute)
		sub, err := b.Dialer().(backend.Listener).Listen(t.Context(), channel, time.Second)
		require.NoError(t, err)
		defer sub.Close()
	}
	for i := range came {
		b.do(backend.Call{Op: backend.Release, WakeKey: "w", Key: "k"})
		for k, channel := range came {
			isWoken := len(b.subscriptions[channel][0].messages) > 0
			require.Equal(t, k <= i, isWoken, "waiter %s after %d releases", channel, i+1)
		}
	}
}
