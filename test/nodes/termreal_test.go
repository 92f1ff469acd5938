package nodes_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// An old master on real servers: it was frozen, not restarted, and is the only one left when
// its successor is lost. Its sentinels name it again before they have told it to step down.
func TestAFrozenMasterIsNamedAgain(t *testing.T) {
	if testmain.Short(t) {
		t.Skip("takes 45 s: make test-all")
	}
	t.Parallel()
	g := locktest.StartGroup(t)
	nodes := []redlock.Node{locktest.GroupNode(g)}
	a, b := locktest.OverRealGroup(t, nodes), locktest.OverRealGroup(t, nodes)
	require.NoError(t, a.Init(t.Context()))
	for _, l := range []*redlock.Locker{a, b} {
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
	}
	old, heir := g.Master, g.Replicas[0]
	old.Stop()
	require.Eventually(t, func() bool {
		named, _ := g.Named(t.Context(), 0)
		return named == heir.Addr()
	}, 30*time.Second, 50*time.Millisecond)
	held, err := a.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
	require.NoError(t, err)
	heir.Stop()
	defer heir.Cont()
	old.Cont()
	for held.Err() == nil {
		second, err := b.TryAcquire(t.Context(), "x")
		if err == nil {
			require.Error(t, held.Err(), "two holders")
			require.NoError(t, second.Release(t.Context()))
			break
		}
		select {
		case <-held.Context().Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}
