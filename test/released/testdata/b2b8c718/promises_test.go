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

func TestPromiseASlowHoldersTokenPassesToNobody(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		slow := must(w.a.Acquire(ctx, "x"))
		time.AfterFunc(2*time.Second, func() { _ = slow.Release(ctx) })
		next := must(w.a.Acquire(ctx, "x"))
		settle()

		require.ErrorIs(t, w.b.Break(ctx, "x", slow.Token()), redlock.ErrHeld)
		require.NoError(t, next.Release(ctx))
	})
}
