package lock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestWithCrashPause_PausesOnlyAfterACrash(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		host, l := w.locker(), w.locker()
		pause := redlock.WithCrashPause(30 * time.Second)
		lease := acquire(t, host, "job", pause)
		require.NoError(t, lease.Release(t.Context()))
		lease, err := host.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err, "there is none after a release")

		time.Sleep(time.Hour)
		until := lease.Until()
		require.NoError(t, host.Close(), "which releases nothing")

		require.ErrorIs(t, errOf(l.Acquire(t.Context(), "job", pause, redlock.WithWait(15*time.Second))), redlock.ErrHeld, "the lease is over, the pause is not")
		_, err = l.Acquire(expiring(t, time.Second), "job", pause)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)

		time.Sleep(20 * time.Second)
		w.mems[0].Forget() // one that remembers is enough
		lease = acquire(t, l, "job", pause)
		require.GreaterOrEqual(t, time.Since(until), 30*time.Second)
		require.Less(t, time.Since(until), 45*time.Second, "others did not begin it anew")

		require.NoError(t, lease.Release(t.Context()))
		w.gone("redlock:h:lock:job")
		tryAcquire(t, l, "job", pause)
	})
}

func TestWithCrashPause_BeginsWithTheNextCaller(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		p := redlock.WithCrashPause(time.Minute)
		acquire(t, l, "x", p)
		require.NoError(t, l.Close())
		time.Sleep(24 * time.Hour)

		asked := time.Now()
		acquire(t, w.locker(), "x", p)
		require.GreaterOrEqual(t, time.Since(asked), time.Minute)
	})
}

// A holder that was cut off releases when the network is back. Its requests may still be on their way.
func TestWithCrashPause_PausesAfterALoss(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithCrashPause(time.Minute))
		require.ErrorIs(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
			w.mems.Hang()
			defer w.mems.Resume()
			<-ctx.Done()
			return nil
		}), redlock.ErrLost)
		lost := time.Now()
		require.NoError(t, runJob(t, l, nil))
		require.GreaterOrEqual(t, time.Since(lost), time.Minute)
	})
}

// The caller that begins or ends a pause lacks the lock on one node, as the winner of a split vote does.
func TestWithCrashPause_PausesOncePerCrash(t *testing.T) {
	for _, resets := range []bool{false, true} {
		inCase(t, fmt.Sprintf("resets=%t", resets), setup{}, func(t *testing.T, w *world) {
			l := w.locker(redlock.WithCrashPause(time.Minute), redlock.WithWait(0))
			w.mems.Put(backend.CrashPrefix+"lock:job", "crashed", time.Hour)
			w.mems[2].Put("lock:job", "a rival", time.Second)

			if resets {
				require.NoError(t, errOf(l.Reset(t.Context(), "job")))
			} else {
				require.ErrorIs(t, runJob(t, l, nil), redlock.ErrHeld)
			}

			time.Sleep(time.Minute + time.Second)
			require.NoError(t, runJob(t, l, nil))
		})
	}
}

// The other nodes may have restarted empty since, so the one that shows a holder is believed.
func TestWithCrashPause_PausesOnceAfterAReleaseThatANodeMissed(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		p := redlock.WithCrashPause(time.Hour)
		lease := acquire(t, l, "x", p)

		w.mems[0].Kill()
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, l.Close()) // or it would delete the marker when the node is back
		l = w.locker()
		w.mems[0].Start()
		_ = l.Health(t.Context())
		time.Sleep(time.Minute)

		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x", p)), redlock.ErrHeld)
		time.Sleep(time.Hour + time.Second)
		tryAcquire(t, l, "x", p)
	})
}

// Whether the last holder has left takes a majority's word. A node that was away may make the pause begin
// once more.
func TestWithCrashPause_NeedsAQuorum(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		host, l := w.locker(), w.locker()
		pause := redlock.WithCrashPause(30 * time.Second)
		acquire(t, host, "job", pause)
		require.NoError(t, host.Close())
		time.Sleep(11 * time.Second)

		w.mems[:2].Refuse(backend.Eval, errors.New("busy"))
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "job", pause)), redlock.ErrNoQuorum)

		w.mems[:2].Refuse(backend.Eval, nil)
		began := time.Now()
		w.mems[0].Hang()
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "job", pause)), redlock.ErrHeld)
		w.mems[0].Resume()
		time.Sleep(time.Second)
		acquire(t, l, "job", pause)
		require.Less(t, time.Since(began), 35*time.Second)
	})
}

// A server that is out of memory takes no note of the pause, and still shows who crashed. It loses that,
// or a pause would follow the pause for ever.
func TestWithCrashPause_EndsBesideAFullServer_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := startServers(t, 3)
	opts := []redlock.Option{redlock.WithTTL(time.Second), redlock.WithMaxTTL(time.Second), locktest.NoLog}
	host, l := servers.connected(t, opts...), servers.locker(t, opts...)
	pause := redlock.WithCrashPause(time.Second)
	acquire(t, host, "job", pause)
	require.NoError(t, host.Close())

	require.NoError(t, servers[0].admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.NoError(t, acquire(t, l, "job", pause, redlock.WithWait(10*time.Second)).Release(t.Context()))
}

// The crash marker goes with a hand-over and with a nested lease, and is deleted by the last release.
func TestWithCrashPause_KeepsItsMarkerUntilTheLastRelease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithCrashPause(time.Hour), redlock.WithReentry())
		const key = backend.CrashPrefix + "lock:job"
		first := acquire(t, l, "job")
		later(t, first, time.Millisecond)
		outer := acquire(t, l, "job")
		require.Equal(t, first.Token(), outer.Token(), "handed over")

		inner, err := l.Acquire(outer.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, outer.Release(t.Context()))
		require.Contains(t, w.mems[0].Keys(), key)

		require.NoError(t, inner.Release(t.Context()))
		synctest.Wait()
		require.NotContains(t, w.mems[0].Keys(), key)
	})
}

// Under a lease of its own a call pauses for nobody, and several names or readers have no pause.
func TestWithCrashPause_NestsAndRefusesOtherKinds(t *testing.T) {
	pause := redlock.WithCrashPause(time.Minute)

	inCase(t, "a nested call does not pause", setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.locker()
		require.NoError(t, l.Do(t.Context(), "a", func(ctx context.Context) error {
			return l.Do(ctx, "a", nothing, pause, redlock.WithReentry())
		}, pause, redlock.WithOncePer(time.Hour)))
		tryAcquire(t, l, "a", pause)
	})

	inCase(t, "other kinds and a pause of zero are refused", setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.locker()
		_, all := l.AcquireAll(t.Context(), []string{"a", "b"}, pause)
		_, shared := l.AcquireShared(t.Context(), "a", pause)
		_, none := l.TryAcquire(t.Context(), "a", redlock.WithCrashPause(0))
		for _, err := range []error{all, shared, none} {
			requireError(t, err, redlock.ErrConfig, "WithCrashPause")
		}
	})
}
