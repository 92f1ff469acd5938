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

// Three hosts, whose clocks are 2 s apart, add their jobs in different orders. One job outlasts several ticks of another.
func TestEachJobOfAChainRunsOncePerTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Delay(5 * time.Millisecond)
		time.Sleep(30 * time.Second) // so that no host begins before a tick and another behind it
		jobs := []struct {
			spec  string
			takes time.Duration
			want  int32
		}{{"*/10 * * * *", 0, 6}, {"5-59/10 * * * *", 200 * time.Second, 6}, {"* * * * *", 0, 60}, {"* * * * *", 90 * time.Second, 30}}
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

func TestTheLoggerOfAChainIsTold(t *testing.T) {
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
