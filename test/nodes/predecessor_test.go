package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Sentinel tells an old master 8 s after the promotion, or later. A lease of the group alone
// that lasts until then is renewed at once when it is told.
func TestALeaseAwaitsTheOldMastersWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newDuos(1)[0]
		l := duos{p}.client(t, redlock.WithMaxTTL(30*time.Second), redlock.WithTTL(30*time.Second))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(19 * time.Second) // it is renewed every 10 s
		p.Mems[1].Restore(p.copied())
		p.Mems[1].Promote()
		p.Names(1, 2)
		time.Sleep(11 * time.Second)
		before := lease.Until()
		p.Mems[0].Demote()
		time.Sleep(3*node.SentinelEvery + 100*time.Millisecond) // one was asked just before, the next asks, and the one after counts
		require.Greater(t, lease.Until(), before)
		require.NoError(t, lease.Release(t.Context()))
	})
}
