package asynqlock_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hibiken/asynq"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/asynqlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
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

func TestTheTable(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	_, redis, stop := deployment()
	defer stop()
	outcometest.SideBySide(t, outcometest.Cells(), func(t *testing.T, cell outcometest.Cell) { newQueue(t, redis).play(cell, nil) })
}

// After the task is completed, the period's next task is completed without the handler.
func TestTheTableWithAPeriod(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	_, redis, stop := deployment()
	defer stop()
	outcometest.SideBySide(t, outcometest.Cells(), func(t *testing.T, cell outcometest.Cell) {
		q := newQueue(t, redis)
		stage := q.play(cell, nil, redlock.WithOncePer(time.Hour))
		if cell.Want == outcome.Succeeded && !cell.CountsAsDone() {
			return
		}
		require.Eventually(t, func() bool { run, _ := stage.Successor.LastRun(t.Context(), "charge"); return run != nil }, atMost, poll)
		calls := stage.Calls()
		q.awaitCompleted(q.enqueue())
		require.Equal(t, calls, stage.Calls())
	})
}

func TestTheTableWithNoRetryLeft(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	_, redis, stop := deployment()
	defer stop()
	cells := slices.DeleteFunc(outcometest.Cells(), func(c outcometest.Cell) bool { return c.Want == outcome.Failed })
	outcometest.SideBySide(t, cells, func(t *testing.T, cell outcometest.Cell) {
		newQueue(t, redis).play(cell, []asynq.Option{asynq.MaxRetry(0)})
	})
}

// asynq's default Concurrency is the number of cores, so a task has few others in front of it.
func TestShortTasksOfOneNameDoNotGoBack(t *testing.T) {
	testmain.Long(t)
	l, redis, stop := deployment()
	t.Cleanup(stop)
	q := newQueue(t, redis)
	const tasks = 20
	var ids []string
	for range tasks {
		ids = append(ids, q.enqueue())
	}
	var calls atomic.Int32
	q.serve(l, func(context.Context) error { calls.Add(1); <-time.After(10 * time.Millisecond); return nil })
	wentBack := 0
	for _, id := range ids {
		if q.awaitCompleted(id).LastErr != "" {
			wentBack++
		}
	}
	require.EqualValues(t, tasks, calls.Load())
	require.Less(t, wentBack, tasks/2)
}
