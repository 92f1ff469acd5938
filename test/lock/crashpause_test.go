package lock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestWithCrashPause_PausesOnlyAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		host, l := locktest.OverMem(t, mems), locktest.OverMem(t, mems, locktest.NoLog)
		pause := redlock.WithCrashPause(30 * time.Second)
		lease, err := host.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		lease, err = host.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err, "there is none after a release")
		time.Sleep(time.Hour)
		until := lease.Until()
		require.NoError(t, host.Close(), "which releases nothing")

		_, err = l.Acquire(t.Context(), "job", pause, redlock.WithWait(15*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld, "the lease is over, the pause is not")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = l.Acquire(ctx, "job", pause)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(20 * time.Second)
		mems[0].Forget() // one that remembers is enough
		lease, err = l.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(until), 30*time.Second)
		require.Less(t, time.Since(until), 45*time.Second, "others did not begin it anew")
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()
		for _, m := range mems {
			require.NotContains(t, m.Keys(), "redlock:h:lock:job")
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err)
	})
}

func TestWithCrashPause_BeginsWithTheNextCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithCrashPause(time.Minute)
		_, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		require.NoError(t, l.Close())
		time.Sleep(24 * time.Hour)
		asked := time.Now()
		_, err = n.NewLocker(t).Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(asked), time.Minute)
	})
}

// A holder that was cut off releases when the network is back. Its requests may still be on their way.
func TestWithCrashPause_PausesAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithCrashPause(time.Minute))
		require.ErrorIs(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
			for _, m := range mems {
				m.Hang()
				defer m.Resume()
			}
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
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l := locktest.OverMem(t, mems, redlock.WithCrashPause(time.Minute), redlock.WithWait(0))
			for _, m := range mems {
				m.Put(backend.CrashPrefix+"lock:job", "crashed", time.Hour)
			}
			mems[2].Put("lock:job", "a rival", time.Second)
			if resets {
				_, err := l.Reset(t.Context(), "job")
				require.NoError(t, err)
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
	synctest.Test(t, func(t *testing.T) {
		l, n := redlocktest.NewLocker(t, 3)
		p := redlock.WithCrashPause(time.Hour)
		le, err := l.Acquire(t.Context(), "x", p)
		require.NoError(t, err)
		n.At(0).Kill()
		require.NoError(t, le.Release(t.Context()))
		require.NoError(t, l.Close()) // or it would delete the marker when the node is back
		l = n.NewLocker(t)
		n.At(0).Start()
		_ = l.Health(t.Context())
		time.Sleep(time.Minute)
		_, err = l.TryAcquire(t.Context(), "x", p)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(time.Hour + time.Second)
		_, err = l.TryAcquire(t.Context(), "x", p)
		require.NoError(t, err)
	})
}

// Whether the last holder has left takes a majority's word. A node that was away may make the pause begin
// once more.
func TestWithCrashPause_NeedsAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		host, l := locktest.OverMem(t, mems), locktest.OverMem(t, mems, locktest.NoLog)
		pause := redlock.WithCrashPause(30 * time.Second)
		_, err := host.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.NoError(t, host.Close())
		time.Sleep(11 * time.Second)
		for _, m := range mems[:2] {
			m.Refuse(backend.Record, errors.New("busy"))
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, m := range mems[:2] {
			m.Refuse(backend.Record, nil)
		}
		began := time.Now()
		mems[0].Hang()
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrHeld)
		mems[0].Resume()
		time.Sleep(time.Second)
		_, err = l.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.Less(t, time.Since(began), 35*time.Second)
	})
}

// A server that is out of memory takes no note of the pause, and still shows who crashed. It loses that,
// or a pause would follow the pause for ever.
func TestWithCrashPause_EndsBesideAFullServer_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{})
	opts := []redlock.Option{redlock.WithTTL(time.Second), redlock.WithMaxTTL(time.Second), locktest.NoLog}
	host, l := locktest.OverServers(t, servers, opts...), locktest.OverServers(t, servers, opts...)
	require.NoError(t, host.Init(t.Context()))
	pause := redlock.WithCrashPause(time.Second)
	_, err := host.Acquire(t.Context(), "job", pause)
	require.NoError(t, err)
	require.NoError(t, host.Close())
	require.NoError(t, redistest.Admin(t, servers[0]).ConfigSet(t.Context(), "maxmemory", "1").Err())
	lease, err := l.Acquire(t.Context(), "job", pause, redlock.WithWait(10*time.Second))
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
}

// The crash marker goes with a hand-over and with a nested lease, and is deleted by the last release.
func TestWithCrashPause_KeepsItsMarkerUntilTheLastRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, redlock.WithCrashPause(time.Hour), redlock.WithReentry())
		const key = backend.CrashPrefix + "lock:job"
		first, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		time.AfterFunc(time.Millisecond, func() { _ = first.Release(t.Context()) })
		outer, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, first.Token(), outer.Token(), "handed over")
		inner, err := l.Acquire(outer.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, outer.Release(t.Context()))
		require.Contains(t, mems[0].Keys(), key)
		require.NoError(t, inner.Release(t.Context()))
		synctest.Wait()
		require.NotContains(t, mems[0].Keys(), key)
	})
}

// Under a lease of its own a call pauses for nobody, and several names or readers have no pause.
func TestWithCrashPause_NestsAndRefusesOtherKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 1))
		pause := redlock.WithCrashPause(time.Minute)
		require.NoError(t, l.Do(t.Context(), "a", func(ctx context.Context) error {
			return l.Do(ctx, "a", func(context.Context) error { return nil }, pause, redlock.WithReentry())
		}, pause, redlock.WithOncePer(time.Hour)))
		_, err := l.TryAcquire(t.Context(), "a", pause)
		require.NoError(t, err)
		_, all := l.AcquireAll(t.Context(), []string{"a", "b"}, pause)
		_, shared := l.AcquireShared(t.Context(), "a", pause)
		_, none := l.TryAcquire(t.Context(), "a", redlock.WithCrashPause(0))
		for _, err := range []error{all, shared, none} {
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, "WithCrashPause")
		}
	})
}
