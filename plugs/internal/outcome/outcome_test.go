package outcome_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestRun_GivesEachCellItsVerdict(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				stage := outcometest.NewStage(t, cell, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
				var got outcome.Result
				run := func() { got = outcome.Run(t.Context(), stage.Locker, "order", stage.Handle) }

				if cell.Act == outcometest.Panics {
					require.PanicsWithValue(t, outcometest.ErrOwn, run)
				} else {
					run()
					require.Equal(t, cell.Want, got.Verdict)
					require.Equal(t, cell.Want == outcome.Succeeded, got.Err == nil)
					require.Equal(t, cell.Act == outcometest.Fails, got.Err == outcometest.ErrOwn) //nolint:errorlint // unchanged
					require.Equal(t, cell.Fate.IsLoss(), got.Lost != nil)
					require.NoError(t, stage.Locker.Close())
					require.Equal(t, cell.Fate.IsLoss(), strings.Contains(log.String(), "lost under its handler"))
				}

				// Whatever became of the first call, the successor acquires the lock.
				retry := outcome.Run(t.Context(), stage.Successor, "order", stage.Handle, redlock.WithWait(time.Minute))
				require.Equal(t, outcome.Result{Verdict: outcome.Succeeded}, retry)
			})
		})
	}
}

// A success uses up its period or tick in spite of a loss, and nothing else does.
func TestRun_OnlyASuccessUsesUpAPeriodOrTick(t *testing.T) {
	for kind, once := range map[string]func() redlock.LockOption{
		"period": func() redlock.LockOption { return redlock.WithOncePer(time.Hour) },
		"tick":   func() redlock.LockOption { return redlock.WithTick(time.Now()) },
	} {
		for _, cell := range outcometest.Cells() {
			t.Run(kind+", "+cell.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					stage := outcometest.NewStage(t, cell)
					opts := []redlock.LockOption{once(), redlock.WithRerun()}

					func() {
						defer func() { _ = recover() }()
						outcome.Run(t.Context(), stage.Locker, "report", stage.Handle, opts...)
					}()

					time.Sleep(time.Minute)
					next := outcome.Run(t.Context(), stage.Successor, "report", stage.Handle, opts...)
					require.Equal(t, cell.CountsAsDone(), errors.Is(next.Err, redlock.ErrDone), next.Err)
					require.Equal(t, cell.CountsAsDone(), stage.Calls() == 1)
				})
			})
		}
	}
}

func TestASuccessAfterALossKeepsItsPeriod(t *testing.T) {
	for name, c := range map[string]struct {
		takes, endsAt time.Duration
		mark          func(*redlock.Lease)
	}{
		"it counts from the start": {20 * time.Minute, time.Hour, func(*redlock.Lease) {}},
		"the period is over":       {2 * time.Hour, 2 * time.Hour, func(*redlock.Lease) {}},
		"marked as failed":         {20 * time.Minute, 20 * time.Minute, func(le *redlock.Lease) { le.MarkFailed("") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				start := time.Now()

				got := outcome.Run(t.Context(), l, "report", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					c.mark(lease)
					time.Sleep(c.takes - time.Second)
					require.NoError(t, l.Break(ctx, "report", lease.Token()))
					time.Sleep(time.Second)
					return nil
				}, redlock.WithOncePer(time.Hour), redlock.WithRerun(), redlock.WithTTL(time.Second))
				require.NotNil(t, got.Lost)

				// The run has succeeded in spite of the loss. Its period, if any is left, ends at endsAt.
				job, err := l.Job(t.Context(), "report")
				require.NoError(t, err)
				require.InDelta(t, c.endsAt, time.Since(start)+job.PeriodLeft, float64(10*time.Millisecond))
			})
		})
	}
}

// The handler's own error is the loss of another lock.
func TestAnInnerLossIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		inner := &redlock.LostError{Names: []string{"stock"}}
		got := outcome.Run(t.Context(), l, "order", func(context.Context) error { return inner })
		require.Equal(t, outcome.Result{Verdict: outcome.Failed, Err: inner}, got)
	})
}

func TestARefusalIsNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		require.NoError(t, l.Close())
		got := outcome.Run(t.Context(), l, "order", func(context.Context) error { panic("called") })
		require.Equal(t, outcome.NotBegun, got.Verdict)
		require.ErrorIs(t, got.Err, redlock.ErrClosed)
	})
}

func TestAReleaseThatFailsIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		for _, mishap := range []func(){nodes.At(0).Flush, nodes.At(0).Kill} {
			got := outcome.Run(t.Context(), l, "order", func(context.Context) error { mishap(); return nil })
			require.Equal(t, outcome.Succeeded, got.Verdict)
			require.NoError(t, got.Err)
		}
	})
}

func TestAHandlerThatReturnsTheCauseIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		got := outcome.Run(t.Context(), l, "order", func(ctx context.Context) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}, redlock.WithMaxHold(time.Minute))
		require.Equal(t, outcome.Stopped, got.Verdict)
	})
}

func TestTheCallerThatCancelsFirstGetsItsOwnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		got := outcome.Run(ctx, l, "order", func(ctx context.Context) error {
			cancel()
			require.NoError(t, l.Close())
			return ctx.Err()
		})
		require.Equal(t, outcome.Failed, got.Verdict)
		require.Equal(t, context.Canceled, got.Err)
	})
}

// The record waits for most of the period. It must not reach into the next one, whose run would be dropped.
func TestALateRecordDoesNotProlongThePeriod(t *testing.T) {
	for away, recorded := range map[time.Duration]bool{25 * time.Second: true, 45 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			l, nodes := redlocktest.NewLocker(t, 1)
			nodes.At(0).Delay(5 * time.Millisecond)
			other := nodes.NewLocker(t)
			opts := []redlock.LockOption{redlock.WithOncePer(40 * time.Second), redlock.WithRerun()}
			start := time.Now()

			// Another caller breaks the lock and holds it for the time away, so the record has to wait.
			got := outcome.Run(t.Context(), l, "report", func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				require.NoError(t, other.Break(ctx, "report", lease.Token()))
				byHand, err := other.Acquire(t.Context(), "report")
				require.NoError(t, err)
				time.AfterFunc(away, func() { _ = byHand.Release(t.Context()) })
				<-ctx.Done()
				return nil
			}, opts...)
			require.Equal(t, outcome.Succeeded, got.Verdict)

			time.Sleep(time.Until(start.Add(away + 5*time.Second)))
			run, err := other.LastRun(t.Context(), "report")
			require.NoError(t, err)
			require.Equal(t, recorded, run != nil)

			// The period of 40 s is over, however late the record was written.
			time.Sleep(time.Until(start.Add(42 * time.Second)))
			require.NoError(t, other.Do(t.Context(), "report", func(context.Context) error { return nil }, opts...))
		})
	}
}

// A lost lease that was not released would keep the successor out for its TTL, as that of a closed Locker does.
func TestRun_ReleasesALostLeaseWithALongTTL(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := outcometest.NewStage(t, cell, redlock.WithTTL(time.Hour))
				opts := []redlock.LockOption{redlock.WithOncePer(time.Hour), redlock.WithRerun(), redlock.WithWait(0)}

				func() {
					defer func() { _ = recover() }()
					require.Equal(t, cell.Want, outcome.Run(t.Context(), stage.Locker, "report", stage.Handle, opts...).Verdict)
				}()

				time.Sleep(time.Minute)
				next := outcome.Run(t.Context(), stage.Successor, "report", stage.Handle, opts...)
				require.Equal(t, cell.CountsAsDone(), errors.Is(next.Err, redlock.ErrDone), next.Err)
				require.Equal(t, cell.Fate == outcometest.Closed, errors.Is(next.Err, redlock.ErrHeld), next.Err)
			})
		})
	}
}

// The quorum wait of 0 is RecordSuccess' own, so its caller could do nothing about a warning.
func TestRecordSuccessDoesNotWarnOfItsQuorumWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		run := redlock.RunRecord{Outcome: redlock.RunSucceeded, Start: time.Now(), Period: time.Hour}
		outcome.RecordSuccess(t.Context(), l, "job", run, []redlock.LockOption{redlock.WithHolderWait(time.Second)})

		require.ErrorIs(t, l.Do(t.Context(), "job", context.Cause, redlock.WithOncePer(time.Hour)), redlock.ErrDone)
		require.NoError(t, l.Close())
		require.Empty(t, log.String())
	})
}
