package jobs_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

type minutely struct{}

func (minutely) Next(t time.Time) time.Time { return t.Truncate(time.Minute).Add(time.Minute) }

func TestTheTickOfARun(t *testing.T) {
	const byHand = -1
	for name, c := range map[string]struct{ due, now, want time.Duration }{
		"on time":                      {time.Minute, time.Minute, time.Minute},
		"late, close to the next tick": {time.Minute, 115 * time.Second, time.Minute},
		"late by several ticks":        {time.Minute, 235 * time.Second, 3 * time.Minute},
		"a timer that is a bit early":  {time.Minute, 3*time.Minute - time.Millisecond, 3 * time.Minute},
		"not due yet":                  {2 * time.Minute, 70 * time.Second, time.Minute},
		"due at no tick":               {65 * time.Second, 70 * time.Second, time.Minute},
		"by hand":                      {byHand, 70 * time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				l, _ := redlocktest.NewLocker(t, 3)
				time.Sleep(time.Until(start.Add(c.now)))
				var due time.Time
				if c.due != byHand {
					due = start.Add(c.due)
				}
				lease, err := l.TryAcquire(t.Context(), "job", jobs.WithTick(nil, minutely{}, due)...)
				require.NoError(t, err)
				run, _ := lease.Record()
				require.Equal(t, c.want, run.Tick.Sub(start))
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

var hourly = []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithWait(0)}

func succeed(context.Context) error { return nil }

// Without a period every task runs, and the hooks hear nothing of the refused WithRerun.
func TestATaskWithoutAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var acquires []error
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { acquires = append(acquires, e.Err) },
		}))
		own := &redlock.ConfigError{What: "rerun"}
		for _, result := range []error{nil, own} {
			began, err := jobs.DoTask(t.Context(), l, "task", func(context.Context) error { return result }, nil)
			require.True(t, began)
			require.Equal(t, result, err)
		}
		require.Equal(t, []error{nil, nil}, acquires)

		calls := 0
		_, err := jobs.DoTask(t.Context(), l, "task", func(context.Context) error { calls++; return own }, hourly)
		require.ErrorIs(t, err, own)
		require.Equal(t, 1, calls, "the handler's error is not taken for the refusal")
	})
}

func TestATaskRunsAgainAfterALostRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		crashes := nodes.NewLocker(t)
		_, err := jobs.DoTask(t.Context(), crashes, "task", func(context.Context) error { return crashes.Close() }, hourly)
		require.ErrorIs(t, err, redlock.ErrLost)
		time.Sleep(time.Minute)
		for _, want := range []bool{true, false} {
			began, err := jobs.DoTask(t.Context(), l, "task", succeed, hourly)
			require.NoError(t, err)
			require.Equal(t, want, began)
		}
	})
}

// A caller without WithRerun uses up the period when its run begins. That run completes no task until it has succeeded.
func TestATaskIsNotDoneByARunThatMayFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		broken := errors.New("broken")
		require.ErrorIs(t, nodes.NewLocker(t).Do(t.Context(), "task", func(context.Context) error {
			_, err := jobs.DoTask(t.Context(), l, "task", succeed, hourly)
			require.ErrorIs(t, err, redlock.ErrHeld)
			return broken
		}, hourly...), broken)
		_, err := jobs.DoTask(t.Context(), l, "task", succeed, hourly)
		require.ErrorIs(t, err, redlock.ErrRunFailed)
	})
}
