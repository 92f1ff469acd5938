package frozen

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestPromiseATryCanWaitForAQuorum(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		patient := redlock.WithQuorumWait(30 * time.Second)
		w.eachNode((*redlocktest.Node).Forget)
		require.ErrorIs(t, errOf(w.a.TryAcquire(ctx, "x")), redlock.ErrNoQuorum)
		lease := must(w.a.TryAcquire(ctx, "x", patient))
		settle()
		began := time.Now()
		require.ErrorIs(t, errOf(w.b.TryAcquire(ctx, "x", patient)), redlock.ErrHeld)
		require.Less(t, time.Since(began), time.Second)
		require.NoError(t, lease.Release(ctx))
	})
}

func TestPromiseAQuarantinePassesWhileTheLockerIsIdle(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		w.requireFree(t, "x")
		time.Sleep(time.Minute)
		w.eachNode((*redlocktest.Node).Kill)
		w.eachNode((*redlocktest.Node).Start)
		time.Sleep(30 * time.Second)
		w.requireFree(t, "x")
	})
}
