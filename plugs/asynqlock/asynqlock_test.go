package asynqlock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hibiken/asynq"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/asynqlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// deployment is a server with a queue and a lock, and what ends both.
func deployment() (*redlock.Locker, asynq.RedisClientOpt, func()) {
	ctx := context.Background()
	server, err := redisproc.Start(ctx, redisproc.Options{})
	if err != nil {
		panic(err)
	}
	nodes, err := redlock.ParseNodes(server.Addr())
	if err != nil {
		panic(err)
	}
	l, err := redlock.New(nodes)
	if err == nil {
		err = l.InitForce(ctx)
	}
	if err != nil {
		panic(err)
	}
	return l, asynq.RedisClientOpt{Addr: server.Addr()}, func() {
		_ = l.Close()
		_ = server.Close()
	}
}

// Two workers, and more tasks than they could run in turn by chance: no two run at once, none is
// lost, and to wait uses up no retry.
func TestTasksOfOneNameRunInTurn(t *testing.T) {
	l, redis, stop := deployment()
	defer stop()

	// The first task keeps the lock until another one was refused, so at least one task has to go back.
	const tasks = 20
	var inside, overlaps, done, refused atomic.Int32
	all := make(chan struct{})
	another := make(chan struct{}, 1000) // a task was refused
	mux := asynq.NewServeMux()
	mux.Use(asynqlock.OneAtATime(l, (*asynq.Task).Type, redlock.WithWait(0)))
	mux.HandleFunc("same", func(context.Context, *asynq.Task) error {
		if inside.Add(1) > 1 {
			overlaps.Add(1)
		}
		if done.Load() == 0 {
			<-another
		}
		inside.Add(-1)
		if done.Add(1) == tasks {
			close(all)
		}
		return nil
	})

	for range 2 {
		s := asynq.NewServer(redis, asynq.Config{
			Concurrency: 5, LogLevel: asynq.FatalLevel, IsFailure: asynqlock.IsFailure,
			TaskCheckInterval: 10 * time.Millisecond, DelayedTaskCheckInterval: 10 * time.Millisecond,
			RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return 10 * time.Millisecond },
			ErrorHandler: asynq.ErrorHandlerFunc(func(_ context.Context, _ *asynq.Task, err error) {
				if errors.Is(err, redlock.ErrHeld) {
					refused.Add(1)
					another <- struct{}{}
				}
			}),
		})
		require.NoError(t, s.Start(mux))
		defer s.Shutdown()
	}

	client := asynq.NewClient(redis)
	defer client.Close()
	for range tasks {
		_, err := client.Enqueue(asynq.NewTask("same", nil), asynq.MaxRetry(1))
		require.NoError(t, err)
	}

	select {
	case <-all:
	case <-time.After(30 * time.Second):
		t.Errorf("only %d of %d tasks ran", done.Load(), tasks)
	}
	require.Zero(t, overlaps.Load())
	require.Positive(t, refused.Load())
}

func TestNotYetError_IsNoFailureAndIsRetriedSoon(t *testing.T) {
	notYet := &asynqlock.NotYetError{Name: "x", Err: redlock.ErrHeld}
	require.False(t, asynqlock.IsFailure(notYet))
	require.False(t, asynqlock.IsFailure(nil))
	require.True(t, asynqlock.IsFailure(redlock.ErrHeld), "of a lock inside the handler")

	delay := asynqlock.RetryDelay(func(int, error, *asynq.Task) time.Duration { return time.Hour })
	require.Equal(t, time.Hour, delay(1, redlock.ErrHeld, nil))
	require.LessOrEqual(t, delay(1, notYet, nil), 2*time.Second)
	require.GreaterOrEqual(t, asynqlock.RetryDelay(nil)(3, errors.New("x"), nil), time.Minute)
}

// asynq archives a task that has no retry left, whatever IsFailure says.
func TestTheLastTryWaitsForItsTurn(t *testing.T) {
	l, redis, stop := deployment()
	defer stop()

	// The lock is held for the first 200 ms of the task's only try.
	ended := make(chan error, 1)
	h := asynqlock.OneAtATime(l, (*asynq.Task).Type, redlock.WithWait(0))(asynq.HandlerFunc(func(context.Context, *asynq.Task) error { return nil }))
	s := asynq.NewServer(redis, asynq.Config{LogLevel: asynq.FatalLevel, IsFailure: asynqlock.IsFailure, TaskCheckInterval: 10 * time.Millisecond})
	require.NoError(t, s.Start(asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
		lease, err := l.Acquire(ctx, task.Type())
		if err == nil {
			time.AfterFunc(200*time.Millisecond, func() { _ = lease.Release(ctx) })
			err = h.ProcessTask(ctx, task)
		}
		ended <- err
		return err
	})))
	defer s.Shutdown()

	client := asynq.NewClient(redis)
	defer client.Close()
	_, err := client.Enqueue(asynq.NewTask("same", nil), asynq.MaxRetry(0))
	require.NoError(t, err)
	require.NoError(t, <-ended)
}

// The retry of a failed task runs its handler. Only a success completes the period's other tasks without theirs.
func TestATaskIsDoneOnlyAfterASuccessfulRun(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	calls := 0
	h := asynqlock.OneAtATime(l, (*asynq.Task).Type, redlock.WithOncePer(time.Hour))(
		asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
			if calls++; calls == 1 {
				return redlock.ErrDone
			}
			return nil
		}))

	task := asynq.NewTask("report", nil)
	require.ErrorIs(t, h.ProcessTask(t.Context(), task), redlock.ErrDone, "the handler's own error")
	require.NoError(t, h.ProcessTask(t.Context(), task))
	require.NoError(t, h.ProcessTask(t.Context(), task))
	require.Equal(t, 2, calls)
}

func TestOneAtATime_PassesOnSkipRetryAndRevokeTaskAfterALoss(t *testing.T) {
	for _, order := range []error{asynq.SkipRetry, asynq.RevokeTask} {
		l, _ := redlocktest.NewLocker(t, 1)
		err := asynqlock.OneAtATime(l, (*asynq.Task).Type)(asynq.HandlerFunc(func(ctx context.Context, _ *asynq.Task) error {
			require.NoError(t, l.Close())
			return errors.Join(ctx.Err(), order)
		})).ProcessTask(t.Context(), asynq.NewTask("charge", nil))
		require.ErrorIs(t, err, order)
	}
}
