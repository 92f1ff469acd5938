package gocronlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// stand makes l a candidate until the test ends.
func stand(t *testing.T, l *redlock.Locker) *gocronlock.Elector {
	t.Helper()
	elector := gocronlock.Stand(context.Background(), election.New(l, "scheduler"))
	t.Cleanup(func() { _ = elector.Close() }) // some tests close the Locker first
	return elector
}

// schedule runs task at once and then at each interval, if elector leads.
func schedule(t *testing.T, elector *gocronlock.Elector, interval time.Duration, task func(context.Context)) {
	t.Helper()
	s, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Shutdown()) })
	_, err = s.NewJob(gocron.DurationJob(interval), gocron.NewTask(task), gocron.WithStartAt(gocron.WithStartImmediately()))
	require.NoError(t, err)
	s.Start()
}

func TestAJobThatStartsAtOnceRunsOnOneHost(t *testing.T) {
	for _, apart := range []time.Duration{0, 5 * time.Second} {
		for _, delay := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := redlocktest.NewLocker(t, 3)
				hosts := []*redlock.Locker{nodes.NewLocker(t), nodes.NewLocker(t), nodes.NewLocker(t)}
				for i := range 3 {
					nodes.At(i).Delay(delay)
				}

				var runs atomic.Int32
				var electors []*gocronlock.Elector
				for _, l := range hosts {
					elector := stand(t, l)
					electors = append(electors, elector)
					schedule(t, elector, 24*time.Hour, func(context.Context) { runs.Add(1) })
					time.Sleep(apart)
				}

				time.Sleep(time.Minute)
				for _, elector := range electors { // no run is left waiting for a later term
					require.NoError(t, elector.Close())
					time.Sleep(time.Minute)
				}

				require.EqualValues(t, 1, runs.Load(), "hosts %v apart, nodes %v away", apart, delay)
			})
		}
	}
}

func TestIsLeaderWaitsWithinItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(100 * time.Millisecond)
		elector := stand(t, l)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, elector.IsLeader(ctx), gocronlock.ErrNotLeader)
		require.NoError(t, elector.IsLeader(t.Context()))

		require.NoError(t, l.Close())
		require.ErrorIs(t, stand(t, l).IsLeader(t.Context()), redlock.ErrClosed, "there is no first round")
	})
}

func TestAJobsContextEndsWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		elector := stand(t, l)
		require.NoError(t, elector.IsLeader(t.Context()))
		ctx, cancel := elector.Context(t.Context())
		lease, _ := redlock.FromContext(ctx)
		require.NotZero(t, lease.Fence())

		nodes.At(0).Forget()
		<-ctx.Done()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
		// A job may call cancel twice.
		cancel()
		cancel()

		synctest.Wait()
		ctx, cancel = elector.Context(t.Context())
		defer cancel()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased, "nobody leads in the quarantine")

		time.Sleep(time.Minute)
		require.NoError(t, elector.IsLeader(t.Context()))
	})
}

func TestASuccessorLeadsWhenTheJobsHaveStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		old := stand(t, l)
		require.NoError(t, old.IsLeader(t.Context()))
		successor := stand(t, nodes.NewLocker(t))

		// The job takes a minute to stop. Neither host leads meanwhile.
		whileStopping := make(chan error, 2)
		schedule(t, old, time.Hour, func(ctx context.Context) {
			ctx, cancel := old.Context(ctx)
			defer cancel()
			<-ctx.Done()
			time.Sleep(time.Minute)
			whileStopping <- old.IsLeader(t.Context())
			whileStopping <- successor.IsLeader(t.Context())
		})

		time.Sleep(time.Second)
		require.NoError(t, l.Shutdown(t.Context()))
		require.ErrorIs(t, <-whileStopping, gocronlock.ErrNotLeader)
		require.ErrorIs(t, <-whileStopping, gocronlock.ErrNotLeader)

		time.Sleep(time.Second)
		require.NoError(t, successor.IsLeader(t.Context()))
	})
}

// The advice of Stand: a job that outlasts its term keeps the next leader's run out by a lock of its own.
func TestALockInsideTheTaskOutlastsTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 1)
		var runs atomic.Int32
		var electors []*gocronlock.Elector
		for range 2 {
			l := nodes.NewLocker(t)
			elector := stand(t, l)
			electors = append(electors, elector)
			schedule(t, elector, time.Minute, func(ctx context.Context) {
				_ = l.Do(ctx, "report", func(ctx context.Context) error { runs.Add(1); <-ctx.Done(); return nil }, redlock.WithWait(0))
			})
			time.Sleep(time.Second)
		}

		require.NoError(t, electors[0].Close())
		time.Sleep(10 * time.Minute)
		require.NoError(t, electors[1].IsLeader(t.Context()))
		require.EqualValues(t, 1, runs.Load())
	})
}

// The host resigns only after its jobs, so they have to be told.
func TestAJobsContextEndsWhenTheHostResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		signal, stop := context.WithCancel(t.Context())
		elector := gocronlock.Stand(signal, election.New(l, "scheduler"))
		require.NoError(t, elector.IsLeader(t.Context()))
		ctx, cancel := elector.Context(t.Context())

		stop()
		synctest.Wait()
		stopped := ctx.Err()
		cancel()
		require.NoError(t, elector.Close())
		require.ErrorIs(t, stopped, context.Canceled)
	})
}
