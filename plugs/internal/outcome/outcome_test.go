package outcome_test

import (
	"context"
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

func TestTheTable(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := outcometest.NewStage(t, cell)
				var got outcome.Result
				run := func() { got = outcome.Run(t.Context(), stage.Locker, "order", stage.Handle) }
				if cell.Act == outcometest.Panics {
					require.PanicsWithValue(t, outcometest.ErrOwn, run)
				} else {
					run()
					require.Equal(t, cell.Want, got.Verdict)
					require.Equal(t, cell.Want == outcome.Succeeded, got.Err == nil)
					require.Equal(t, cell.Act == outcometest.Fails, got.Err == outcometest.ErrOwn) //nolint:errorlint // unchanged
				}
				if cell.Want == outcome.Stopped {
					require.ErrorIs(t, got.Err, redlock.ErrLost)
				}
				retry := outcome.Run(t.Context(), stage.Successor, "order", stage.Handle, redlock.WithWait(time.Minute))
				require.Equal(t, outcome.Result{Verdict: outcome.Succeeded}, retry)
			})
		})
	}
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
			require.Equal(t, outcome.Result{Verdict: outcome.Succeeded}, got)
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
		require.Equal(t, outcome.Result{Verdict: outcome.Failed, Err: context.Canceled}, got)
	})
}
