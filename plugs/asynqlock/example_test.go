package asynqlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hibiken/asynq"

	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/plugs/asynqlock"
)

func ExampleOneAtATime() {
	locker, redis, stop := deployment()
	defer stop()
	done := make(chan struct{})
	charge := func(ctx context.Context, task *asynq.Task) error {
		defer close(done)
		fmt.Println("charging", string(task.Payload()))
		return nil
	}

	account := func(task *asynq.Task) string { return "account:" + string(task.Payload()) }
	mux := asynq.NewServeMux()
	mux.Use(asynqlock.OneAtATime(locker, account)) // one task per account at a time
	mux.HandleFunc("charge", charge)
	server := asynq.NewServer(redis, asynq.Config{
		IsFailure:                asynqlock.IsFailure, // waiting for the lock uses up no retry
		RetryDelayFunc:           asynqlock.RetryDelay(nil),
		DelayedTaskCheckInterval: time.Second, // how soon a requeued task runs; 5 s by default
		ErrorHandler: asynq.ErrorHandlerFunc(func(_ context.Context, task *asynq.Task, err error) {
			if asynqlock.IsFailure(err) { // otherwise the task was only requeued
				slog.Error("task failed", "type", task.Type(), "error", err)
			}
		}),
		LogLevel: asynq.FatalLevel,
	})
	if err := server.Start(mux); err != nil {
		panic(err)
	}
	defer server.Shutdown()

	client := asynq.NewClient(redis)
	defer client.Close()
	if _, err := client.Enqueue(asynq.NewTask("charge", []byte("42"))); err != nil {
		panic(err)
	}
	<-done
	// Output: charging 42
}

func ExampleLead() {
	locker, redis, stop := deployment()
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	options := &asynq.SchedulerOpts{LogLevel: asynq.FatalLevel}
	options.PostEnqueueFunc = func(*asynq.TaskInfo, error) { cancel() } // for the example

	err := asynqlock.Lead(ctx, election.New(locker, "scheduler"), func() (*asynq.Scheduler, error) {
		s := asynq.NewScheduler(redis, options)
		_, err := s.Register("@every 1s", asynq.NewTask("report", nil))
		return s, err
	})
	fmt.Println(err)
	// Output: context canceled
}
