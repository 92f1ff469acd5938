package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

func ExampleLocker_Job() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	backup := func(context.Context) error { return errors.New("disk full") }
	_ = locker.Do(ctx, "backup", backup, redlock.WithTick(time.Now().Truncate(time.Hour)), redlock.WithLabel("host1"))

	job, err := locker.Job(ctx, "backup")
	if err != nil {
		panic(err)
	}
	for _, run := range job.Runs {
		fmt.Println(run.Label, run.Outcome)
	}
	// Output:
	// host1 failed
}

func ExampleLocker_Jobs() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	for _, name := range []string{"report:sales", "report:stock", "backup"} {
		_ = locker.Do(ctx, name, func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour))
	}

	jobs, err := locker.Jobs(ctx, "report:*")
	if err != nil {
		panic(err)
	}
	for _, job := range jobs {
		fmt.Println(job.Name, job.Runs[0].Outcome)
	}
	// Output:
	// report:sales succeeded
	// report:stock succeeded
}

func ExampleLocker_Reset() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	report := func(context.Context) error { return nil }
	_ = locker.Do(ctx, "report", report, redlock.WithOncePer(12*time.Hour))

	ended, err := locker.Reset(ctx, "report")
	if err != nil {
		panic(err)
	}
	fmt.Println("ended the period:", ended.Period)
	fmt.Println(locker.Do(ctx, "report", report, redlock.WithOncePer(12*time.Hour)))
	// Output:
	// ended the period: true
	// <nil>
}
