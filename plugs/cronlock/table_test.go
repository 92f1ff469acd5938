package cronlock_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
)

// The cell is played at a tick. A minute later the successor asks for the same tick, by hand.
func TestAddJob_LogsTroubleAndRerunsAllButASuccess(t *testing.T) {
	for _, cell := range outcometest.Cells() {
		t.Run(cell.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := outcometest.NewStage(t, cell)
				add := func(l *redlock.Locker, logger cron.Logger) *cron.Cron {
					c := cron.New(cron.WithLocation(time.UTC), cron.WithChain(cron.Recover(logger)))
					_, err := cronlock.AddJob(c, "0 3 * * *", l, "report", logger, stage.Handle, redlock.WithRerun())
					require.NoError(t, err)
					return c
				}

				var logger shared
				first := add(stage.Locker, &logger)
				first.Start()
				time.Sleep(3*time.Hour + time.Minute)
				<-first.Stop().Done()

				told := errors.Join(logger.errors...)
				require.Equal(t, cell.Want == outcome.Succeeded && !cell.Fate.IsLoss(), told == nil, told)
				require.Equal(t, cell.Act == outcometest.Fails || cell.Act == outcometest.Panics, errors.Is(told, outcometest.ErrOwn), told)
				require.Equal(t, cell.Fate.IsLoss() && cell.Act != outcometest.Panics, errors.Is(told, redlock.ErrLost), told)

				add(stage.Successor, cron.DiscardLogger).Entries()[0].WrappedJob.Run()
				require.Equal(t, map[bool]int{true: 1, false: 2}[cell.CountsAsDone()], stage.Calls())
			})
		})
	}
}
