package riverlock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/riverlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAJobIsDoneOnlyAfterASuccessfulRun(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	m := riverlock.OneAtATime(l, func(job *rivertype.JobRow) string { return job.Kind }, redlock.WithOncePer(time.Hour))
	job, work := &rivertype.JobRow{Kind: "report"}, func(context.Context) error { return redlock.ErrDone }
	require.ErrorIs(t, m.Work(t.Context(), job, work), redlock.ErrDone, "the worker's own error")
	require.ErrorIs(t, m.Work(t.Context(), job, work), redlock.ErrDone, "the retry runs the worker")
	calls := 0
	for range 2 {
		require.NoError(t, m.Work(t.Context(), job, func(context.Context) error { calls++; return nil }))
	}
	require.Equal(t, 1, calls)
}

func TestOneAtATime_PassesOnCancelAndSnoozeAfterALoss(t *testing.T) {
	for _, order := range []error{river.JobCancel(context.Canceled), errors.Join(context.Canceled, river.JobSnooze(time.Hour))} {
		l, _ := redlocktest.NewLocker(t, 1)
		err := riverlock.OneAtATime(l, perKind).Work(t.Context(), &rivertype.JobRow{Kind: "charge"}, func(context.Context) error {
			require.NoError(t, l.Close())
			return order
		})
		require.Equal(t, order, err)
	}
}
