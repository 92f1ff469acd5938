package cronlock_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// Three hosts, whose clocks are 2 s apart, add their jobs in different orders. Up to three jobs come due at once.
func TestEachJobOfAChainRunsOncePerTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(5 * time.Millisecond)
		time.Sleep(30 * time.Second) // so that no host begins before a tick and another behind it

		jobs := []struct {
			spec  string
			takes time.Duration
			want  int32
		}{{"*/10 * * * *", 0, 6}, {"5-59/10 * * * *", 20 * time.Second, 6}, {"* * * * *", 0, 60}, {"* * * * *", 30 * time.Second, 60}}
		runs := make([]atomic.Int32, len(jobs))

		var hosts []*cron.Cron
		for host := range 3 {
			c := cron.New(cron.WithChain(cronlock.Wrapper(nodes.NewLocker(t), "jobs", 5*time.Second, cron.DiscardLogger)))
			for i := range jobs {
				i = (i + host) % len(jobs)
				ticks, err := cron.ParseStandard(jobs[i].spec)
				require.NoError(t, err)
				c.Schedule(late{ticks, time.Duration(host) * 2 * time.Second}, cron.FuncJob(func() { runs[i].Add(1); time.Sleep(jobs[i].takes) }))
			}
			c.Start()
			hosts = append(hosts, c)
		}

		// The two minutes let the last jobs end, and their spread pass.
		time.Sleep(time.Hour)
		for _, c := range hosts {
			c.Stop()
		}
		time.Sleep(2 * time.Minute)

		for i, job := range jobs {
			require.Equal(t, job.want, runs[i].Load(), job)
		}
		status, err := l.Inspect(t.Context(), "jobs")
		require.NoError(t, err)
		require.False(t, status.Held)
	})
}

func TestWrapper_LogsALossAndASharedPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		var told notes
		wrap := cronlock.Wrapper(l, "jobs", time.Second, &told)
		loses := wrap(cron.FuncJob(func() { nodes.At(0).Forget(); time.Sleep(time.Minute) }))
		runs := 0
		next := wrap(cron.FuncJob(func() { runs++ }))

		loses.Run()
		next.Run()
		require.Len(t, told.errors, 1, "the next job has a new lease")
		require.ErrorIs(t, told.errors[0], redlock.ErrLost)
		require.Equal(t, 1, runs)

		told = notes{}
		wrap = cronlock.Wrapper(l, "daily", 0, &told, redlock.WithOncePer(time.Hour))
		wrap(next)
		wrap(next).Run()
		require.Len(t, told.errors, 1)
		require.ErrorContains(t, told.errors[0], "share their period")
		time.Sleep(time.Minute)
	})
}

// The lock of a short job stands for its spread, and must not keep this host's next job out.
func TestAJobRunsWithinTheSpreadOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		wrap := cronlock.Wrapper(l, "jobs", 5*time.Second, cron.DiscardLogger)
		runs := 0
		count := cron.FuncJob(func() { runs++ })
		first, second := wrap(count), wrap(count)

		first.Run()
		time.Sleep(time.Second)
		second.Run()
		time.Sleep(time.Minute)
		require.Equal(t, 2, runs)
	})
}

// Jobs under one lock never overlap. A job that is removed and added again, as at a reload, is a second job to the Wrapper.
func TestTheJobsOfAWrapperRunInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		c := cron.New(cron.WithChain(cronlock.Wrapper(l, "jobs", 5*time.Second, cron.DiscardLogger)))
		var inside, overlaps, runs atomic.Int32
		backup := func() {
			runs.Add(1)
			overlaps.Add(inside.Add(1) - 1)
			time.Sleep(10 * time.Minute)
			inside.Add(-1)
		}

		id, err := c.AddFunc("* * * * *", backup)
		require.NoError(t, err)
		_, err = c.AddFunc("0 3 * * *", func() {})
		require.NoError(t, err)

		// The backup is replaced while its first run lasts.
		c.Start()
		time.Sleep(90 * time.Second)
		c.Remove(id)
		_, err = c.AddFunc("* * * * *", backup)
		require.NoError(t, err)
		time.Sleep(5 * time.Minute)
		<-c.Stop().Done()

		require.Zero(t, overlaps.Load())
		require.EqualValues(t, 2, runs.Load(), "a job that waits skips its next ticks")
	})
}

func TestAJobThatWaitedDoesNotBeginWithoutTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		told := make(chan error, 2)
		wrap := cronlock.Wrapper(l, "jobs", 0, errorsTo{cron.DiscardLogger, told})
		long, waits := wrap(cron.FuncJob(func() { time.Sleep(time.Minute) })), wrap(cron.FuncJob(func() { t.Error("it has begun") }))

		go long.Run()
		time.Sleep(time.Second)
		go waits.Run()
		time.Sleep(time.Second)
		nodes.At(0).Forget()
		time.Sleep(2 * time.Minute)

		require.Len(t, told, 2)
		require.ErrorIs(t, <-told, redlock.ErrLost)
		require.ErrorIs(t, <-told, redlock.ErrLost)
	})
}

// errorsTo is a logger for jobs that run side by side.
type errorsTo struct {
	cron.Logger
	errors chan<- error
}

func (l errorsTo) Error(err error, _ string, _ ...any) { l.errors <- err }

// A program may exit as soon as its jobs have returned.
func TestTheLastJobOfAWrapperReleasesBeforeItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(5 * time.Millisecond)
		wrap := cronlock.Wrapper(l, "jobs", time.Second, cron.DiscardLogger)
		runs := 0
		job := cron.FuncJob(func() { runs++; time.Sleep(time.Minute) })
		wrap(job)
		wrapped := wrap(job)

		for range 10 {
			wrapped.Run()
		}
		require.NoError(t, l.Close())

		require.Equal(t, 10, runs)
		status, err := nodes.NewLocker(t).Inspect(t.Context(), "jobs")
		require.NoError(t, err)
		require.False(t, status.Held)
	})
}

// One job with two times of day: the second is its retry.
func TestAWrapperWithSeveralJobsRecordsTheirRuns(t *testing.T) {
	for name, c := range map[string]struct {
		first func(*redlocktest.Node)
		runs  int
	}{
		"it succeeds":           {func(*redlocktest.Node) {}, 1},
		"it succeeds, and lost": {func(n *redlocktest.Node) { n.Forget(); time.Sleep(time.Minute) }, 1},
		"it panics":             {func(*redlocktest.Node) { panic("broken") }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, nodes := redlocktest.NewLocker(t, 1)
				chain := cron.NewChain(cron.Recover(cron.DiscardLogger),
					cronlock.Wrapper(l, "report", 5*time.Second, cron.DiscardLogger, redlock.WithOncePer(12*time.Hour), redlock.WithRerun()))
				runs := 0
				report := cron.FuncJob(func() {
					if runs++; runs == 1 {
						c.first(nodes.At(0))
					}
				})
				first, retry := chain.Then(report), chain.Then(report)

				first.Run()
				retry.Run()
				require.Equal(t, 1, runs, "within the spread")

				time.Sleep(time.Hour)
				retry.Run()
				time.Sleep(time.Minute)
				require.Equal(t, c.runs, runs)
			})
		})
	}
}

func TestWrapper_ReleasesALostLeaseAfterTheSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		wrap := cronlock.Wrapper(l, "jobs", time.Minute, cron.DiscardLogger, redlock.WithTTL(time.Hour))
		loses := wrap(cron.FuncJob(func() { nodes.At(0).Hang(); time.Sleep(20 * time.Second); nodes.At(0).Resume() }))
		runs := 0
		next := wrap(cron.FuncJob(func() { runs++ }))

		loses.Run()
		time.Sleep(30 * time.Second)
		next.Run()
		require.Zero(t, runs, "the keys of the lost lease stay for the spread")

		time.Sleep(15 * time.Second)
		next.Run()
		require.Equal(t, 1, runs, "and not for the TTL")
	})
}
