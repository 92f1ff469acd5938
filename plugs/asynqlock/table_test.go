package asynqlock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hibiken/asynq"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/asynqlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

// The bounds of a wait for a task. It may take a TTL, a quarantine, asynq's ShutdownTimeout and several of its checks.
const (
	atMost = 2 * time.Minute
	poll   = 250 * time.Millisecond
)

// testQueue is the queue of one test. Its servers have asynq's defaults, and what OneAtATime needs.
type testQueue struct {
	*asynq.Inspector
	t     *testing.T
	redis asynq.RedisClientOpt
}

func newQueue(t *testing.T, redis asynq.RedisClientOpt) *testQueue {
	q := &testQueue{asynq.NewInspector(redis), t, redis}
	t.Cleanup(func() { _ = q.Close() })
	return q
}

func (q *testQueue) serve(l *redlock.Locker, handle func(context.Context) error, opts ...redlock.LockOption) *asynq.Server {
	mux := asynq.NewServeMux()
	mux.Use(asynqlock.OneAtATime(l, (*asynq.Task).Type, opts...))
	mux.HandleFunc("charge", func(ctx context.Context, _ *asynq.Task) error { return handle(ctx) })
	server := asynq.NewServer(q.redis, asynq.Config{
		IsFailure: asynqlock.IsFailure, RetryDelayFunc: asynqlock.RetryDelay(nil), Queues: map[string]int{q.t.Name(): 1}, LogLevel: asynq.FatalLevel,
	})
	require.NoError(q.t, server.Start(mux))
	q.t.Cleanup(server.Shutdown)
	return server
}

func (q *testQueue) enqueue(opts ...asynq.Option) (id string) {
	client := asynq.NewClient(q.redis)
	defer client.Close()
	task, err := client.Enqueue(asynq.NewTask("charge", nil, opts...), asynq.Queue(q.t.Name()), asynq.Retention(time.Hour))
	require.NoError(q.t, err)
	return task.ID
}

// awaitCompleted returns the task once it is completed. It brings the retry of a failure forward, as an operator would.
func (q *testQueue) awaitCompleted(id string) (task *asynq.TaskInfo) {
	require.Eventually(q.t, func() bool {
		var err error
		if task, err = q.GetTaskInfo(q.t.Name(), id); err != nil {
			return false
		}
		if task.State == asynq.TaskStateRetry && task.Retried > 0 {
			_ = q.RunTask(task.Queue, id) // the next poll tries again
		}
		return task.State == asynq.TaskStateCompleted || task.State == asynq.TaskStateArchived
	}, atMost, poll)
	require.Equal(q.t, asynq.TaskStateCompleted, task.State, task.LastErr)
	return task
}

// play runs one task through a cell until it is completed. A process whose Locker ends is replaced.
func (q *testQueue) play(cell outcometest.Cell, taskOpts []asynq.Option, opts ...redlock.LockOption) *outcometest.Stage {
	stage := outcometest.NewStage(q.t, cell)
	id := q.enqueue(taskOpts...)

	returned := make(chan struct{})
	once := sync.OnceFunc(func() { close(returned) })
	server := q.serve(stage.Locker, func(ctx context.Context) error { defer once(); return stage.Handle(ctx) }, opts...)

	if <-returned; cell.Fate.EndsLocker() {
		server.Shutdown()
		q.serve(stage.Successor, stage.Handle, opts...)
	}

	task := q.awaitCompleted(id)
	want := map[outcome.Verdict]struct{ calls, retried int }{outcome.Succeeded: {1, 0}, outcome.Failed: {2, 1}, outcome.Stopped: {2, 0}}[cell.Want]
	require.Equal(q.t, want.calls, stage.Calls(), "calls of the handler")
	require.Equal(q.t, want.retried, task.Retried, "retries used up")
	return stage
}

// The cells mostly wait, so all three kinds of task play them at once.
func TestOneAtATime_OnlyAFailureUsesUpARetry(t *testing.T) {
	testmain.Long(t)
	_, redis, stop := deployment()
	defer stop()
	all := outcometest.Cells()
	var kinds sync.WaitGroup
	defer kinds.Wait()

	kind := func(name string, cells []outcometest.Cell, play func(*testQueue, outcometest.Cell)) {
		kinds.Go(func() {
			t.Run(name, func(t *testing.T) {
				outcometest.SideBySide(t, cells, func(t *testing.T, cell outcometest.Cell) { play(newQueue(t, redis), cell) })
			})
		})
	}

	kind("defaults", all, func(q *testQueue, cell outcometest.Cell) { q.play(cell, nil) })
	kind("a period", all, (*testQueue).playWithAPeriod)
	kind("no retry left", slices.DeleteFunc(outcometest.Cells(), func(c outcometest.Cell) bool { return c.Want == outcome.Failed }),
		func(q *testQueue, cell outcometest.Cell) { q.play(cell, []asynq.Option{asynq.MaxRetry(0)}) })
}

// playWithAPeriod is play, after which the period's next task is completed without the handler.
func (q *testQueue) playWithAPeriod(cell outcometest.Cell) {
	stage := q.play(cell, nil, redlock.WithOncePer(time.Hour))
	if cell.Want == outcome.Succeeded && !cell.CountsAsDone() {
		return
	}

	require.Eventually(q.t, func() bool { run, _ := stage.Successor.LastRun(q.t.Context(), "charge"); return run != nil }, atMost, poll)
	calls := stage.Calls()
	q.awaitCompleted(q.enqueue())
	require.Equal(q.t, calls, stage.Calls())
}

// asynq hands the tasks of a name to its workers at once.
func TestShortTasksOfOneNameDoNotGoBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(5 * time.Millisecond)
		handler := asynqlock.OneAtATime(l, (*asynq.Task).Type)(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}))

		var workers sync.WaitGroup
		for range 20 {
			workers.Go(func() { assert.NoError(t, handler.ProcessTask(t.Context(), asynq.NewTask("charge", nil))) })
		}
		workers.Wait()
	})
}
