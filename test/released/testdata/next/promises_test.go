package frozen

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestPromiseAnOutageDoesNotCountAgainstAHolderWait(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		brief := redlock.WithHolderWait(2 * time.Second)
		w.eachNode((*redlocktest.Node).Forget)
		lease := must(w.a.Acquire(ctx, "x", brief))
		settle()

		began := time.Now()
		require.ErrorIs(t, errOf(w.b.Acquire(ctx, "x", brief)), redlock.ErrHeld)
		require.WithinRange(t, time.Now(), began.Add(2*time.Second), began.Add(3*time.Second))
		require.NoError(t, lease.Release(ctx))
	})
}
