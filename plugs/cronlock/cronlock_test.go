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

func (s *shared) troubles() []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.errors
}

// late is a schedule on a host whose clock is behind.
type late struct {
	cron.Schedule
	by time.Duration
}

func (l late) Next(t time.Time) time.Time { return l.Schedule.Next(t.Add(-l.by)).Add(l.by) }

// Three replicas whose ticks are 2 s apart run each tick once if the spread covers them, and three times with a shorter one.
func TestOneReplicaPerTick(t *testing.T) {
	for spread, want := range map[time.Duration]int32{5 * time.Second: 100, time.Second: 300} {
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
		cronlock.Job(l, "job", time.Second, &told, func(context.Context) error { return broken }).Run()
		require.Equal(t, notes{errors: []error{broken}}, told)

		told = notes{}
		held, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		other := cronlock.Job(nodes.NewLocker(t), "job", time.Second, &told, func(context.Context) error { panic("must not run") })
		other.Run()
		require.Equal(t, notes{skips: 1}, told)
		require.NoError(t, held.Release(t.Context()))

		told = notes{}
		cronlock.Job(l, "job", time.Second, &told, func(ctx context.Context) error {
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

// Each host counts its interval from its own start. The last one is just ahead of the first.
func TestInterval_RunsOncePerInterval(t *testing.T) {
	const interval = 15 * time.Minute
	for name, add := range map[string]func(*cron.Cron, *redlock.Locker, cron.Logger, func(context.Context) error) (cron.EntryID, error){
		"AddJob": func(c *cron.Cron, l *redlock.Locker, log cron.Logger, work func(context.Context) error) (cron.EntryID, error) {
			return cronlock.AddJob(c, "@every 15m", l, "job", log, work)
		},
		"Job": func(c *cron.Cron, l *redlock.Locker, log cron.Logger, work func(context.Context) error) (cron.EntryID, error) {
			return c.AddJob("@every 15m", cronlock.Job(l, "job", 0, log, work, redlock.WithOncePer(interval)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := redlocktest.NewLocker(t, 1)
				start := time.Now()
				var runs atomic.Int32
				var said shared
				for _, after := range []time.Duration{0, 5 * time.Minute, interval - 20*time.Second} {
					time.Sleep(time.Until(start.Add(after)))
					c := cron.New()
					_, err := add(c, nodes.NewLocker(t), &said, func(context.Context) error { runs.Add(1); return nil })
					require.NoError(t, err)
					c.Start()
					defer func() { <-c.Stop().Done() }()
				}

				time.Sleep(time.Until(start.Add(100*interval + interval/2)))
				require.EqualValues(t, 100, runs.Load())
				require.Empty(t, said.troubles())
			})
		})
	}
}

// The host stalls before every other run, so the run after that comes too early for its period.
func TestInterval_LosesNoRunToItsPeriod(t *testing.T) {
	intervals := testmain.Share(t, 3000)
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		var starts, runs atomic.Int32
		var said shared
		c := cron.New(cron.WithChain(func(job cron.Job) cron.Job {
			return cron.FuncJob(func() {
				time.Sleep(time.Duration(starts.Add(1)%2) * time.Second)
				job.Run()
			})
		}))
		_, err := cronlock.AddJob(c, "@every 1m", l, "job", &said, func(context.Context) error { runs.Add(1); return nil })
		require.NoError(t, err)
		c.Start()
		defer c.Stop()

		time.Sleep(time.Duration(intervals)*time.Minute + 30*time.Second)
		require.EqualValues(t, intervals, runs.Load())
		require.Empty(t, said.troubles())
	})
}

func TestInterval_ASkipAfterTheHostsOwnLateRunIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		var told notes
		job := cronlock.Job(l, "job", 0, &told, func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour))
		job.Run()
		time.Sleep(40 * time.Minute)
		job.Run()
		require.Len(t, told.errors, 1)
		require.ErrorIs(t, told.errors[0], redlock.ErrDone)
	})
}

func TestJob_RefusesToRunOnEveryHost(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 1)
	var told notes
	runs := 0
	count := func(context.Context) error { runs++; return nil }

	job := cronlock.Job(l, "job", 0, &told, count)
	require.Len(t, told.errors, 1)
	job.Run()
	require.Len(t, told.errors, 2)
	require.ErrorIs(t, told.errors[1], redlock.ErrConfig)
	require.Zero(t, runs)

	cronlock.Job(nodes.NewLocker(t, redlock.WithOncePer(time.Hour)), "job", 0, &told, count).Run()
	require.Equal(t, 1, runs, "the Locker's period counts")
}

func TestJob_ReportsJobsOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		var said shared
		var runs atomic.Int32
		c := cron.New()
		for range 3 {
			_, err := c.AddJob("* * * * *", cronlock.Job(l, "job", 5*time.Second, &said, func(context.Context) error { runs.Add(1); return nil }))
			require.NoError(t, err)
		}
		c.Start()
		defer c.Stop()

		time.Sleep(90 * time.Second)
		require.EqualValues(t, 1, runs.Load())
		require.Len(t, said.troubles(), 2)
		require.ErrorContains(t, said.troubles()[0], "shares its name")
	})
}
