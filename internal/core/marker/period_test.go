package marker_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A run that could not be written down on a majority did not begin, and uses up nothing.
func TestOnceWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		p := hourOf(l, "job")
		mems[0].Hang()
		mems[1].Hang()
		require.ErrorIs(t, beginRun(t, p, lease), redlock.ErrNoQuorum, "too few know whether there was one")
		mems[0].Resume()
		mems[1].Resume()
		time.Sleep(time.Second)
		refuse := func(err error) {
			mems[0].Refuse(backend.Claim, err)
			mems[1].Refuse(backend.Claim, err)
		}
		refuse(errors.New("OOM command not allowed"))
		err = beginRun(t, p, lease)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "OOM")
		require.NotContains(t, mems[2].Keys(), backend.RunPrefix+"lock:job")
		require.NoError(t, lease.Release(t.Context()))

		began := time.Now()
		time.AfterFunc(time.Minute, func() { refuse(nil) })
		_, err = l.Acquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
	})
}

// Whether there was a run is known when a majority says so of which no node has forgotten.
func TestOnceAsksAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.NoError(t, err)
		next := hourOf(l, "job")
		mems[2].Delete(backend.RunPrefix + "lock:job") // it was away when the run began
		mems[0].Refuse(backend.Inspect, errors.New("busy"))
		mems[1].Refuse(backend.Inspect, errors.New("busy"))
		require.ErrorIs(t, beginRun(t, next, lease), redlock.ErrNoQuorum, "one of three")
		mems[1].Refuse(backend.Inspect, nil)
		mems[1].Forget()
		time.Sleep(time.Second)
		require.ErrorIs(t, beginRun(t, next, lease), redlock.ErrNoQuorum, "one of them forgot")
		mems[0].Refuse(backend.Inspect, nil)
		require.ErrorIs(t, beginRun(t, next, lease), redlock.ErrDone)
	})
}

// A lease that ended before its holder heard of it is no run.
func TestOnceUnderALeaseThatEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems)
		lease, err := l.TryAcquire(t.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		p := hourOf(l, "job")
		require.ErrorIs(t, beginRun(t, p, lease), redlock.ErrReleased)
		require.NotContains(t, mems[0].Keys(), backend.RunPrefix+"lock:job")
	})
}

// hourOf returns a period of one hour for the job, as an acquire with WithOncePer makes it.
func hourOf(l *redlock.Locker, job string) *marker.Period {
	return &marker.Period{Note: marker.New(locktest.NodesOf(l), backend.RunPrefix, job, ""), Mark: token.Dated(clock.System())() + " ", Length: time.Hour}
}

// A run that could not begin uses up the period where the one node that has its mark cannot be told otherwise.
func TestOnceLosesARunThatDidNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		refuse := func(err error) {
			mems[0].Refuse(backend.Claim, err)
			mems[1].Refuse(backend.Claim, err)
		}
		refuse(errors.New("busy"))
		p := hourOf(l, "job")
		require.ErrorIs(t, p.Write(t.Context(), p.Mark, p.Length), redlock.ErrNoQuorum)
		mems[2].Kill()
		require.ErrorIs(t, p.TakeBack(t.Context(), p.Mark), redlock.ErrNoQuorum)
		mems[2].Start()
		refuse(nil)
		time.Sleep(time.Minute)
		_, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
		require.ErrorIs(t, err, redlock.ErrDone)
	})
}

// beginRun begins a run under a lease, or says why not.
func beginRun(t *testing.T, p *marker.Period, lease *redlock.Lease) error {
	t.Helper()
	other, err := p.Begin(t.Context(), lease.Err)
	if other != nil {
		return redlock.ErrDone
	}
	return err
}
