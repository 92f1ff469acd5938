package gocronlock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// hostClock is a replica's clock, which is wrong by some time.
type hostClock struct {
	clockwork.Clock
	wrong time.Duration
}

func (c hostClock) Now() time.Time                  { return c.Clock.Now().Add(c.wrong) }
func (c hostClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }
func (c hostClock) Until(t time.Time) time.Duration { return t.Sub(c.Now()) }

// runs are when a job ran, on whichever replica.
type runs struct {
	mu   sync.Mutex
	when []time.Time
}

func (r *runs) add() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.when = append(r.when, time.Now())
}

// since counts the runs of each period after start.
func (r *runs) since(start time.Time, period time.Duration, periods int) []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := make([]int, periods)
	for _, at := range r.when {
		if i := int(at.Sub(start) / period); !at.Before(start) && i < periods {
			counts[i]++
		}
	}
	return counts
}

func each(n, periods int) []int {
	counts := make([]int, periods)
	for i := range counts {
		counts[i] = n
	}
	return counts
}

// replica starts a scheduler with one job.
func replica(t *testing.T, job gocron.JobDefinition, task any, opts ...gocron.SchedulerOption) gocron.Scheduler {
	t.Helper()
	s, err := gocron.NewScheduler(opts...)
	require.NoError(t, err)
	_, err = s.NewJob(job, gocron.NewTask(task), gocron.WithName("job"))
	require.NoError(t, err)
	s.Start()
	return s
}

// The replicas' clocks differ by seconds, and the job takes no time at all.
func TestCronJobRunsOncePerTick(t *testing.T) {
	for name, c := range map[string]struct {
		spread time.Duration
		want   int
	}{
		"the spread covers the clocks":                {5 * time.Second, 1},
		"with a shorter one each finds the name free": {time.Second, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.NewNodes(3)
				require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))

				var r runs
				start := time.Now().Truncate(time.Minute).Add(30 * time.Second)
				for i := range 3 {
					clock := hostClock{clockwork.NewRealClock(), time.Duration(i-1) * 2 * time.Second}
					locks := gocronlock.NewLocker(nodes.NewLocker(t), c.spread)
					s := replica(t, gocron.CronJob("* * * * *", false), r.add, gocron.WithClock(clock), gocron.WithDistributedLocker(locks))
					defer func() { require.NoError(t, s.Shutdown()) }()
				}

				time.Sleep(time.Until(start.Add(200 * time.Minute)))
				synctest.Wait()
				require.Equal(t, each(c.want, 200), r.since(start, time.Minute, 200))
			})
		})
	}
}

// Replicas that started at different moments tick at different moments for ever: no lock that is
// released makes of that one run an interval. An elector does.
func TestIntervalJobNeedsAnElector(t *testing.T) {
	testmain.Long(t)
	const interval, intervals = 15 * time.Minute, 5

	for name, c := range map[string]struct {
		option func(l *redlock.Locker) (gocron.SchedulerOption, func() error)
		want   int
	}{
		"locker": {func(l *redlock.Locker) (gocron.SchedulerOption, func() error) {
			return gocron.WithDistributedLocker(gocronlock.NewLocker(l, 10*time.Second)), l.Close
		}, 3},
		"elector": {func(l *redlock.Locker) (gocron.SchedulerOption, func() error) {
			el := gocronlock.Stand(context.Background(), election.New(l, "scheduler"))
			return gocron.WithDistributedElector(el), el.Close
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.NewNodes(3)
				require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))

				var r runs
				for range 3 {
					option, end := c.option(nodes.NewLocker(t))
					s := replica(t, gocron.DurationJob(interval), r.add, option)
					defer func() {
						require.NoError(t, s.Shutdown())
						require.NoError(t, end())
					}()
					time.Sleep(interval / 3)
				}

				start := time.Now()
				time.Sleep(intervals * interval)
				synctest.Wait()
				require.Equal(t, each(c.want, intervals), r.since(start, interval, intervals))
			})
		})
	}
}

// Of three electors only the first leads. When it closes, exactly one other leads, and after the second's Locker has
// closed, the third does.
func TestElectorPassesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))
		first := gocronlock.Stand(t.Context(), election.New(nodes.NewLocker(t), "scheduler"))
		synctest.Wait()
		require.NoError(t, first.IsLeader(t.Context()))

		crashes := nodes.NewLocker(t)
		second := gocronlock.Stand(t.Context(), election.New(crashes, "scheduler"))
		third := gocronlock.Stand(t.Context(), election.New(nodes.NewLocker(t), "scheduler"))
		time.Sleep(time.Minute)
		require.ErrorIs(t, second.IsLeader(t.Context()), gocronlock.ErrNotLeader)
		require.ErrorIs(t, third.IsLeader(t.Context()), gocronlock.ErrNotLeader)

		require.NoError(t, first.Close())
		require.ErrorIs(t, first.IsLeader(t.Context()), gocronlock.ErrNotLeader)
		time.Sleep(time.Second)
		require.NotEqual(t, second.IsLeader(t.Context()) == nil, third.IsLeader(t.Context()) == nil, "one of them leads")

		require.NoError(t, crashes.Close())
		time.Sleep(15 * time.Second) // the TTL, and 2 s
		require.NoError(t, third.IsLeader(t.Context()))
		require.ErrorIs(t, second.IsLeader(t.Context()), redlock.ErrClosed)
		require.ErrorIs(t, second.Close(), redlock.ErrClosed)
		require.NoError(t, third.Close())
	})
}

// What gocron keeps to itself is told: a lock that was lost under its job, and trouble that keeps
// jobs from running. That another replica runs the job is no trouble.
func TestNotify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		locks := gocronlock.NewLocker(l, time.Second)
		var told []error
		tell := func(job string, err error) {
			require.Equal(t, "job", job)
			told = append(told, err)
		}
		locks.Notify(tell)
		replica := gocronlock.NewLocker(nodes.NewLocker(t), time.Second)
		replica.Notify(tell)

		held, err := locks.Lock(t.Context(), "job")
		require.NoError(t, err)
		_, err = replica.Lock(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Empty(t, told, "a job that runs on another replica is no trouble")

		ctx, cancel := locks.Context(t.Context(), "job")
		defer cancel()
		require.NoError(t, ctx.Err())
		for i := range 3 {
			nodes.At(i).Kill()
		}
		<-ctx.Done()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
		require.ErrorIs(t, held.Unlock(t.Context()), redlock.ErrLost)

		_, err = locks.Lock(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Len(t, told, 2)
		require.ErrorIs(t, errors.Join(told...), redlock.ErrLost)
		require.ErrorIs(t, errors.Join(told...), redlock.ErrNoQuorum)

		ctx, cancel = locks.Context(t.Context(), "job")
		defer cancel()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased, "a job without its lock does not begin")
		require.ErrorContains(t, told[2], "Elector.Context")
	})
}
