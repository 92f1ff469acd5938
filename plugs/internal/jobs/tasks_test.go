package jobs_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/redlocktest"
)

var hourly = []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithWait(0)}

func succeed(context.Context) error { return nil }

var errOrder = errors.New("do not retry")

func newTasks(l *redlock.Locker, opts ...redlock.LockOption) *jobs.Tasks {
	return jobs.NewTasks(l, func(err error) bool { return errors.Is(err, errOrder) }, opts)
}

// Without a period every task runs, and the hooks hear nothing of the refused WithRerun.
func TestTasks_WithoutAPeriodEveryTaskRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var acquires []error
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { acquires = append(acquires, e.Err) },
		}))

		// The handler's own error looks like the refusal of WithRerun.
		own := &redlock.ConfigError{What: "rerun"}
		for _, result := range []error{nil, own} {
			again, err := newTasks(l).Do(t.Context(), "task", func(context.Context) error { return result })
			require.False(t, again)
			require.Equal(t, result, err)
		}
		require.Equal(t, []error{nil, nil}, acquires)

		calls := 0
		_, err := newTasks(l, hourly...).Do(t.Context(), "task", func(context.Context) error { calls++; return own })
		require.ErrorIs(t, err, own)
		require.Equal(t, 1, calls, "the handler's error is not taken for the refusal")
	})
}

func TestATaskRunsAgainAfterALostRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		crashes := nodes.NewLocker(t)

		again, err := newTasks(crashes, hourly...).Do(t.Context(), "task", func(ctx context.Context) error {
			require.NoError(t, crashes.Close())
			return ctx.Err()
		})
		require.True(t, again)
		require.ErrorIs(t, err, redlock.ErrLost)

		time.Sleep(time.Minute)
		calls := 0
		for range 2 {
			_, err := newTasks(l, hourly...).Do(t.Context(), "task", func(context.Context) error { calls++; return nil })
			require.NoError(t, err)
		}
		require.Equal(t, 1, calls)
	})
}

// A caller without WithRerun uses up the period when its run begins. That run completes no task until it has succeeded.
func TestATaskIsNotDoneByARunThatMayFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		broken := errors.New("broken")

		require.ErrorIs(t, nodes.NewLocker(t).Do(t.Context(), "task", func(context.Context) error {
			_, err := newTasks(l, hourly...).Do(t.Context(), "task", succeed)
			require.ErrorIs(t, err, redlock.ErrHeld)
			return broken
		}, hourly...), broken)

		_, err := newTasks(l, hourly...).Do(t.Context(), "task", succeed)
		require.ErrorIs(t, err, redlock.ErrRunFailed)
	})
}

func TestTasks_AHandlerThatIsOutOfTimeUsesUpAnAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		option         redlock.LockOption
		returns, wants error
	}{
		"max hold":            {redlock.WithMaxHold(time.Minute), context.Canceled, redlock.ErrLost},
		"no renewal":          {redlock.WithoutRenewal(), context.Canceled, redlock.ErrLost},
		"the handler's order": {redlock.WithMaxHold(time.Minute), errors.Join(context.Canceled, errOrder), errOrder},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				again, err := newTasks(l, c.option).Do(t.Context(), "task", func(ctx context.Context) error { <-ctx.Done(); return c.returns })
				require.False(t, again)
				require.ErrorIs(t, err, c.wants)
			})
		})
	}
}

// Without renewal, a long lease ends with its TTL or in an outage. Only the first is the task's fault.
func TestALongTTLUsesUpAnAttemptOnlyAtItsEnd(t *testing.T) {
	for outage, lasts := range map[bool]time.Duration{false: time.Minute, true: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l, nodes := redlocktest.NewLocker(t, 1, redlock.WithTTL(time.Minute))
			end := time.Now().Add(lasts)

			again, err := newTasks(l, redlock.WithoutRenewal()).Do(t.Context(), "task", func(ctx context.Context) error {
				if outage {
					nodes.At(0).Kill()
				}
				<-ctx.Done()
				require.WithinRange(t, time.Now(), end.Add(-time.Second), end)
				return ctx.Err()
			})

			require.ErrorIs(t, err, redlock.ErrLost)
			require.Equal(t, outage, again)
		})
	}
}

// A queue hands out the tasks of a name at once. Short ones all run, also with the nodes 5 ms away.
func TestABatchOfShortTasksRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(5 * time.Millisecond)
		tasks := newTasks(l)

		var workers sync.WaitGroup
		for range 8 {
			workers.Go(func() {
				if again, err := tasks.Do(t.Context(), "task", func(context.Context) error { time.Sleep(100 * time.Millisecond); return nil }); again {
					t.Error(err)
				}
			})
		}
		workers.Wait()
	})
}

func TestABacklogDoesNotKeepTheWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		long, err := nodes.NewLocker(t).Acquire(t.Context(), "task")
		require.NoError(t, err)

		sendBack := func(tasks *jobs.Tasks, n int) time.Duration {
			start := time.Now()
			for range n {
				again, err := tasks.Do(t.Context(), "task", succeed)
				require.True(t, again)
				require.ErrorIs(t, err, redlock.ErrHeld)
			}
			return time.Since(start).Round(time.Second)
		}

		tasks := newTasks(l)
		require.Equal(t, time.Second, sendBack(tasks, 100))

		time.Sleep(5 * time.Second)
		require.Equal(t, time.Second, sendBack(tasks, 100), "the next batch waits again")

		require.Equal(t, 6*time.Second, sendBack(newTasks(l, redlock.WithWait(3*time.Second)), 2), "the caller's wait always applies")
		require.Zero(t, sendBack(newTasks(l, redlock.WithWait(0)), 2))

		require.NoError(t, long.Release(t.Context()))
	})
}

func TestARefusedTaskGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		refused := func(name string, why error) (again bool) {
			again, err := newTasks(l).Do(t.Context(), name, func(context.Context) error { panic("called") })
			require.ErrorIs(t, err, why)
			return again
		}

		require.False(t, refused(strings.Repeat("x", 1<<20), redlock.ErrConfig), "no retry makes the name valid")

		nodes.At(0).Kill()
		require.True(t, refused("task", redlock.ErrNoQuorum))

		require.NoError(t, l.Shutdown(t.Context()))
		require.True(t, refused("task", redlock.ErrClosed))
	})
}

func TestATaskIsNotDoneByARunThatWasHandedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		lease, err := nodes.NewLocker(t).Acquire(t.Context(), "task", hourly...)
		require.NoError(t, err)
		_, err = lease.Ticket(t.Context(), time.Minute)
		require.NoError(t, err)

		again, err := newTasks(l, hourly...).Do(t.Context(), "task", succeed)
		require.True(t, again)
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

// stalling is a clock that jumps, as it does for a process that was paused.
type stalling struct{ by atomic.Int64 }

func (c *stalling) Now() time.Time { return time.Now().Add(time.Duration(c.by.Load())) }

func (*stalling) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// The lease expires as one without renewal does, but the task was not too slow.
func TestATaskWhoseProcessStalledGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock stalling
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithClock(&clock))
		again, err := newTasks(l).Do(t.Context(), "task", func(ctx context.Context) error {
			clock.by.Store(int64(time.Minute))
			return ctx.Err()
		})
		require.ErrorContains(t, err, "(expired)")
		require.True(t, again)
	})
}
