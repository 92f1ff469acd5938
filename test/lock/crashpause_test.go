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
)

func TestCrashPause(t *testing.T) {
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
		for _, m := range mems {
			require.NotContains(t, m.Keys(), "redlock:h:lock:job")
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.NoError(t, err)
	})
}

// Who cannot note itself on a majority does not hold the name, and leaves nothing that makes others pause.
func TestCrashPauseWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		refuse := func(err error) {
			mems[0].Refuse(backend.Claim, err)
			mems[1].Refuse(backend.Claim, err)
		}
		refuse(errors.New("busy"))
		_, err := l.TryAcquire(t.Context(), "job", redlock.WithCrashPause(time.Minute))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		refuse(nil)
		_, err = l.TryAcquire(t.Context(), "job", redlock.WithCrashPause(time.Minute))
		require.NoError(t, err)
	})
}

// A server that is out of memory takes no note of the pause, and still shows who crashed. It loses that,
// or a pause would follow the pause for ever.
func TestCrashPauseWithAServerOutOfMemory(t *testing.T) {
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

// Whether the last holder has left takes a majority's word. A node that was away may make the pause begin
// once more.
func TestCrashPauseWhereNodesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		host, l := locktest.OverMem(t, mems), locktest.OverMem(t, mems, locktest.NoLog)
		pause := redlock.WithCrashPause(30 * time.Second)
		_, err := host.Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		require.NoError(t, host.Close())
		time.Sleep(11 * time.Second)
		for _, m := range mems[:2] {
			m.Refuse(backend.Inspect, errors.New("busy"))
		}
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, m := range mems[:2] {
			m.Refuse(backend.Inspect, nil)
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

// Under a lease of its own a call pauses for nobody, and several names or readers have no pause.
func TestCrashPauseIsForOneName(t *testing.T) {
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
