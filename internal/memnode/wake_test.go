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
	var woken []string
	for _, channel := range came {
		b.Subscribe(b.s, channel, func(string) { woken = append(woken, channel) })
		b.RegisterWaiter("w", channel, time.Minute)
	}
	for range came {
		b.do(backend.Call{Op: backend.Release, WakeKey: "w", Key: "k"})
	}
	require.Equal(t, came, woken)
}
