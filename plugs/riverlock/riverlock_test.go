package riverlock_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/riverlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// quiet is a logger for river.
var quiet = slog.New(slog.DiscardHandler)

// database is an empty one with river's tables.
func database(ctx context.Context, path string) *sql.DB {
	db, err := sql.Open("sqlite", path)
	if err != nil {
		panic(err)
	}
	db.SetMaxOpenConns(1)
	migrator, err := rivermigrate.New(riversqlite.New(db), &rivermigrate.Config{Logger: quiet})
	if err == nil {
		_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	}
	if err != nil {
		panic(err)
	}
	return db
}

// Charge is a job.
type Charge struct {
	Account string `json:"account"`
}

// Kind is for river.
func (Charge) Kind() string { return "charge" }

func ExampleOneAtATime() {
	ctx := context.Background()
	db := database(ctx, ":memory:")
	defer db.Close()
	locker, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = locker.InitForce(ctx) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[Charge]) error {
		fmt.Println("charging", job.Args.Account)
		return nil
	}))

	driver := riversqlite.New(db)
	perKind := func(job *rivertype.JobRow) string { return job.Kind } // one job per kind at a time
	client, err := river.NewClient(driver, &river.Config{
		Middleware: []rivertype.Middleware{riverlock.OneAtATime(locker, perKind)},
		Queues:     map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 10}},
		Workers:    workers,
		Logger:     quiet,
	})
	if err != nil {
		panic(err)
	}

	done, stop := client.Subscribe(river.EventKindJobCompleted)
	defer stop()
	if err := client.Start(ctx); err != nil {
		panic(err)
	}
	if _, err := client.Insert(ctx, Charge{"42"}, nil); err != nil {
		panic(err)
	}
	<-done
	_ = client.Stop(ctx)
	// Output: charging 42
}

// Two clients with five workers each: no two jobs of a name run at once, and to wait uses up no attempt.
func TestJobsOfOneNameRunInTurn(t *testing.T) {
	testmain.Long(t)
	nodes := redlocktest.NewNodes(3)
	require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))
	db := database(t.Context(), filepath.Join(t.TempDir(), "river"))
	defer db.Close()

	// The first job keeps the lock until another one was snoozed, so at least one job has to wait.
	const jobs = 6
	var inside, overlaps, attempts atomic.Int32
	snoozed := make(chan struct{}, 1000)
	worker := river.WorkFunc(func(_ context.Context, job *river.Job[Charge]) error {
		if inside.Add(1) > 1 {
			overlaps.Add(1)
		}
		if attempts.Add(1) == 1 {
			<-snoozed
		}
		inside.Add(-1)
		return nil
	})

	done := make(chan *river.Event, jobs)
	for range 2 {
		workers := river.NewWorkers()
		river.AddWorker(workers, worker)
		client, err := river.NewClient(riversqlite.New(db), &river.Config{
			Middleware: []rivertype.Middleware{riverlock.OneAtATime(nodes.NewLocker(t), perKind)},
			Queues:     map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 5}},
			Workers:    workers, Logger: quiet, FetchPollInterval: 50 * time.Millisecond, FetchCooldown: 10 * time.Millisecond,
		})
		require.NoError(t, err)

		events, stop := client.Subscribe(river.EventKindJobCompleted, river.EventKindJobSnoozed)
		defer stop()
		go func() {
			for e := range events {
				if e.Kind == river.EventKindJobSnoozed {
					snoozed <- struct{}{}
				} else {
					done <- e
				}
			}
		}()

		require.NoError(t, client.Start(t.Context()))
		defer func() { require.NoError(t, client.Stop(context.Background())) }()
		for range jobs / 2 {
			_, err := client.Insert(t.Context(), Charge{}, &river.InsertOpts{MaxAttempts: 1})
			require.NoError(t, err)
		}
	}

	// A job has only one attempt, so it completes only if its snoozes used up none.
	for range jobs {
		select {
		case e := <-done:
			require.Equal(t, 1, e.Job.Attempt)
		case <-time.After(30 * time.Second):
			t.Fatal("a job does not run")
		}
	}
	require.Zero(t, overlaps.Load())
}
