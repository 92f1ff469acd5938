package cronlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// notes are what a cron.Logger is told of jobs.
type notes struct {
	skips  int
	errors []error
}

func (n *notes) Info(msg string, _ ...any)             { n.skips++ }
func (n *notes) Error(err error, msg string, _ ...any) { n.errors = append(n.errors, err) }

// shared are the notes of several schedulers.
type shared struct {
	mu sync.Mutex
	notes
}

func (s *shared) Info(msg string, more ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notes.Info(msg, more...)
}

func (s *shared) Error(err error, msg string, more ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notes.Error(err, msg, more...)
}

// late is a schedule on a host whose clock is behind.
type late struct {
	cron.Schedule
	by time.Duration
}

func (l late) Next(t time.Time) time.Time { return l.Schedule.Next(t.Add(-l.by)).Add(l.by) }

// Three replicas whose ticks are 2 s apart run each tick once if the spread covers them, and three times without a spread.
func TestOneReplicaPerTick(t *testing.T) {
	for spread, want := range map[time.Duration]int32{5 * time.Second: 100, 0: 300} {
		t.Run(fmt.Sprint("spread ", spread), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.NewNodes(3)
				require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))
				time.Sleep(30 * time.Second) // so that no host begins before a tick and another behind it

				var runs atomic.Int32
				minutely, err := cron.ParseStandard("* * * * *")
				require.NoError(t, err)
				for i := range 3 {
					job := cronlock.Job(nodes.NewLocker(t), "job", spread, cron.DiscardLogger, func(context.Context) error { runs.Add(1); return nil })
					c := cron.New()
					c.Schedule(late{minutely, time.Duration(i) * 2 * time.Second}, job)
					c.Start()
					defer c.Stop()
				}

				time.Sleep(100 * time.Minute)
				require.Equal(t, want, runs.Load())
			})
		})
	}
}

func TestJob_LogsErrorsSkipsAndLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		var told notes
		broken := errors.New("broken")
		cronlock.Job(l, "job", 0, &told, func(context.Context) error { return broken }).Run()
		require.Equal(t, notes{errors: []error{broken}}, told)

		told = notes{}
		held, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		other := cronlock.Job(nodes.NewLocker(t), "job", 0, &told, func(context.Context) error { panic("must not run") })
		other.Run()
		require.Equal(t, notes{skips: 1}, told)
		require.NoError(t, held.Release(t.Context()))

		told = notes{}
		cronlock.Job(l, "job", 0, &told, func(ctx context.Context) error {
			for i := range 3 {
				nodes.At(i).Kill()
			}
			<-ctx.Done()
			return nil
		}).Run()
		other.Run()
		require.Len(t, told.errors, 2)
		require.ErrorIs(t, told.errors[0], redlock.ErrLost)
		require.ErrorIs(t, told.errors[1], redlock.ErrNoQuorum)
	})
}

// One replica runs an interval job, and the next one when it goes.
func TestLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))

		var runs [2]atomic.Int32
		var stops []context.CancelFunc
		ended := make(chan error, 2)
		for i := range runs {
			ctx, stop := context.WithCancel(t.Context())
			stops = append(stops, stop)
			c := cron.New()
			c.Schedule(cron.Every(time.Minute), cron.FuncJob(func() { runs[i].Add(1) }))
			go func() { ended <- cronlock.Lead(ctx, election.New(nodes.NewLocker(t), "schedule"), c) }()
			time.Sleep(10 * time.Second)
		}

		time.Sleep(10 * time.Minute)
		require.Equal(t, []int32{10, 0}, []int32{runs[0].Load(), runs[1].Load()})

		stops[0]()
		require.ErrorIs(t, <-ended, context.Canceled)
		time.Sleep(10*time.Minute + time.Second)
		require.Equal(t, []int32{10, 10}, []int32{runs[0].Load(), runs[1].Load()})

		stops[1]()
		require.ErrorIs(t, <-ended, context.Canceled)
	})
}

// "@every 15m" ticks on each replica at another time. Once in 14 minutes is enough of them.
func TestIntervalJobsOncePerPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		require.NoError(t, nodes.NewLocker(t).InitForce(t.Context()))

		var runs atomic.Int32
		var said shared
		for range 3 {
			c := cron.New()
			_, err := c.AddJob("@every 15m", cronlock.Job(nodes.NewLocker(t), "job", 0, &said, func(context.Context) error {
				runs.Add(1)
				return nil
			}, redlock.WithOncePer(14*time.Minute)))
			require.NoError(t, err)
			c.Start()
			defer c.Stop()
			time.Sleep(5 * time.Minute)
		}

		// The first host runs all its 100 ticks. The two others skip the 99 that each of them has had by then.
		time.Sleep(100*15*time.Minute - 14*time.Minute)
		require.EqualValues(t, 100, runs.Load())
		said.mu.Lock()
		defer said.mu.Unlock()
		require.Empty(t, said.errors)
		require.Equal(t, 2*99, said.skips)
	})
}
