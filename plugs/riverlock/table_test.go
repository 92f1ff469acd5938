package riverlock_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/plugs/riverlock"
)

// The bounds of a wait for a job. It may take a TTL, a quarantine and several snoozes.
const (
	atMost = 2 * time.Minute
	poll   = 500 * time.Millisecond
)

func perKind(job *rivertype.JobRow) string { return job.Kind }

// Each cell has a database and a client with river's defaults, and a period. Only a job that fails has a second attempt.
func TestOneAtATime_OnlyAFailureUsesUpAnAttempt(t *testing.T) {
	testmain.Long(t)
	outcometest.SideBySide(t, outcometest.Cells(), func(t *testing.T, cell outcometest.Cell) {
		// A file, since River discards its connection if Stop cancels a BEGIN, which would destroy a database in memory.
		stage, db := outcometest.NewStage(t, cell), database(t.Context(), filepath.Join(t.TempDir(), "river")+"?_pragma=synchronous(off)&_pragma=busy_timeout(60000)")
		t.Cleanup(func() { _ = db.Close() })

		returned := make(chan struct{})
		once := sync.OnceFunc(func() { close(returned) })
		serve := func(l *redlock.Locker) *river.Client[*sql.Tx] {
			workers := river.NewWorkers()
			river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, _ *river.Job[Charge]) error { defer once(); return stage.Handle(ctx) }))
			client, err := river.NewClient(riversqlite.New(db), &river.Config{
				Middleware: []rivertype.Middleware{riverlock.OneAtATime(l, perKind, redlock.WithOncePer(time.Hour))},
				Queues:     map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 10}},
				Workers:    workers, Logger: quiet,
			})
			require.NoError(t, err)
			require.NoError(t, client.Start(context.Background()))
			t.Cleanup(func() { require.NoError(t, client.Stop(context.Background())) })
			return client
		}

		want := map[outcome.Verdict]struct{ calls, attempts int }{outcome.Succeeded: {1, 1}, outcome.Failed: {2, 2}, outcome.Stopped: {2, 1}}[cell.Want]

		client := serve(stage.Locker)
		id := insert(t, client, want.attempts)
		if <-returned; cell.Fate.EndsLocker() {
			require.NoError(t, client.Stop(t.Context()))
			client = serve(stage.Successor)
		}
		require.Equal(t, want.attempts, awaitCompleted(t, client, id).Attempt)
		require.Equal(t, want.calls, stage.Calls())

		if cell.Want != outcome.Succeeded || cell.CountsAsDone() {
			require.Eventually(t, func() bool { run, _ := stage.Successor.LastRun(t.Context(), "charge"); return run != nil }, atMost, poll)
			awaitCompleted(t, client, insert(t, client, 1))
			require.Equal(t, want.calls, stage.Calls(), "the period's next job needs no worker")
		}
	})
}

func insert(t *testing.T, client *river.Client[*sql.Tx], attempts int) (id int64) {
	t.Helper()
	inserted, err := client.Insert(t.Context(), Charge{}, &river.InsertOpts{MaxAttempts: attempts})
	require.NoError(t, err)
	return inserted.Job.ID
}

func awaitCompleted(t *testing.T, client *river.Client[*sql.Tx], id int64) (job *rivertype.JobRow) {
	t.Helper()
	require.Eventually(t, func() bool {
		var err error
		job, err = client.JobGet(t.Context(), id)
		return err == nil && job.FinalizedAt != nil
	}, atMost, poll)
	require.Equal(t, rivertype.JobStateCompleted, job.State, job.Errors)
	return job
}
