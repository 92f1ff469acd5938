package gocronlock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/gocronlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

// playTick runs the cell at a tick. A minute later the successor asks for the same tick, by hand. playTick returns the
// calls of the job, and what the first host was told.
func playTick(t *testing.T, cell outcometest.Cell, monitored bool, opts ...redlock.Option) (calls int, told error) {
	t.Helper()
	stage := outcometest.NewStage(t, cell, opts...)
	trouble := make(chan error, 10)
	start := func(l *redlock.Locker) gocron.Job {
		locks := gocronlock.NewLocker(l, 0, redlock.WithRerun())
		locks.Notify(func(_ string, err error) { trouble <- err })
		opts := []gocron.SchedulerOption{gocron.WithDistributedLocker(locks), gocron.WithLocation(time.UTC)}
		if monitored {
			opts = append(opts, gocron.WithMonitorStatus(locks.Monitor(nil)))
		}
		s, err := gocron.NewScheduler(opts...)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Shutdown()) })
		require.NoError(t, locks.UseTicks(s))
		job, err := s.NewJob(gocron.CronJob("0 3 * * *", false), gocron.NewTask(func(ctx context.Context) error {
			ctx, cancel := locks.Context(ctx, "report")
			defer cancel()
			return stage.Handle(ctx)
		}), gocron.WithName("report"), gocron.WithEventListeners(gocron.AfterJobRunsWithPanic(func(uuid.UUID, string, any) {})))
		require.NoError(t, err)
		s.Start()
		return job
	}

	start(stage.Locker)
	time.Sleep(3*time.Hour + time.Minute)
	for len(trouble) > 0 {
		told = errors.Join(told, <-trouble)
	}

	require.NoError(t, start(stage.Successor).RunNow())
	time.Sleep(time.Minute)
	return stage.Calls(), told
}

func TestLocker_ReportsALossAndRerunsAllButASuccess(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls, told := playTick(t, cell, true)
				require.Equal(t, map[bool]int{true: 1, false: 2}[cell.CountsAsDone()], calls)
				require.Equal(t, cell.Fate.IsLoss(), errors.Is(told, redlock.ErrLost), told)
			})
		})
	}
}

// A lost lease that was not released would keep the successor out for its TTL, as that of a closed Locker does.
func TestLocker_ReleasesALostLeaseWithALongTTL(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls, _ := playTick(t, cell, true, redlock.WithTTL(time.Hour))
				require.Equal(t, map[bool]int{true: 1, false: 2}[cell.CountsAsDone() || cell.Fate == outcometest.Closed], calls)
			})
		})
	}
}

// Without Monitor no result is known, so a job whose context the lock has ended does not count as done.
func TestLocker_WithoutAMonitorRerunsEveryCancelledJob(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls, _ := playTick(t, cell, false)
				require.Equal(t, map[bool]int{true: 1, false: 2}[cell.Fate == outcometest.Kept], calls)
			})
		})
	}
}

// A service shuts its scheduler down before its Locker.
func TestAJobThatItsSchedulerStoppedIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		runs := 0
		for range 2 {
			s, err := gocron.NewScheduler(gocron.WithDistributedLocker(gocronlock.NewLocker(l, 0, redlock.WithOncePer(time.Hour), redlock.WithRerun())))
			require.NoError(t, err)
			_, err = s.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(func(ctx context.Context) error { runs++; <-ctx.Done(); return ctx.Err() }),
				gocron.WithName("report"), gocron.WithStartAt(gocron.WithStartImmediately()))
			require.NoError(t, err)
			s.Start()
			time.Sleep(time.Minute)
			require.NoError(t, s.Shutdown())
		}
		require.Equal(t, 2, runs)
	})
}

func TestTheContextOfALostLockHasEndedAlready(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		locks := gocronlock.NewLocker(l, time.Second)
		_, err := locks.Lock(t.Context(), "report")
		require.NoError(t, err)

		nodes.At(0).Forget()
		time.Sleep(time.Minute)

		ctx, cancel := locks.Context(t.Context(), "report")
		defer cancel()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
	})
}
