package cronlock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // for machines without time zones

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// delayed is a chain's wrapper on a host that stalls before each job.
func delayed(by time.Duration) cron.Option {
	return cron.WithChain(func(job cron.Job) cron.Job {
		return cron.FuncJob(func() {
			time.Sleep(by)
			job.Run()
		})
	})
}

// noon is the parser and schedule of a user: 12:00 in the location of the time that it is given.
type noon struct{}

func (noon) Parse(string) (cron.Schedule, error) { return noon{}, nil }

func (noon) Next(t time.Time) time.Time {
	year, month, day := t.Add(12 * time.Hour).Date()
	return time.Date(year, month, day, 12, 0, 0, 0, t.Location())
}

// Three hosts run each schedule, and two of them are late. The times are UTC, in the year 2000.
func TestEachTickRunsOnce(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	inBerlin := cron.WithLocation(berlin)

	for name, c := range map[string]struct {
		spec    string
		options []cron.Option
		from    string
		lasts   time.Duration
		late    time.Duration // of the latest host
		want    []string
	}{
		"late by nearly the interval": {"* * * * *", nil, "01-02 00:00:30", 3 * time.Minute, 58 * time.Second,
			[]string{"01-02 00:01:00", "01-02 00:02:00", "01-02 00:03:00"}},
		// The punctual host has stopped before 00:04, so the latest host runs that tick.
		"late by more than the interval": {"* * * * *", nil, "01-02 00:00:30", 3 * time.Minute, 70 * time.Second,
			[]string{"01-02 00:01:00", "01-02 00:02:00", "01-02 00:03:00", "01-02 00:04:10"}},
		"seconds": {"*/2 * * * * *", []cron.Option{cron.WithSeconds()}, "01-02 00:00:01", 4 * time.Second, 1500 * time.Millisecond,
			[]string{"01-02 00:00:02", "01-02 00:00:04"}},
		"a parser of the user's": {"noon", []cron.Option{inBerlin, cron.WithParser(noon{})}, "01-02 00:00:00", 48 * time.Hour, 2 * time.Hour,
			[]string{"01-02 11:00:00", "01-03 11:00:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from, err := time.Parse(time.DateTime, "2000-"+c.from)
				require.NoError(t, err)
				time.Sleep(time.Until(from))
				_, nodes := redlocktest.NewLocker(t, 3)

				var mu sync.Mutex
				var runs []string
				var said shared
				var hosts []*cron.Cron
				for _, late := range []time.Duration{0, c.late / 2, c.late} {
					host := cron.New(append([]cron.Option{delayed(late)}, c.options...)...)
					_, err := cronlock.AddJob(host, c.spec, nodes.NewLocker(t), "job", &said, func(context.Context) error {
						mu.Lock()
						defer mu.Unlock()
						runs = append(runs, time.Now().UTC().Format("01-02 15:04:05"))
						return nil
					})
					require.NoError(t, err)
					require.Len(t, host.Entries(), 1)
					host.Start()
					hosts = append(hosts, host)
				}

				// The late hosts may still have a run to make when their schedules stop.
				time.Sleep(c.lasts)
				for _, host := range hosts {
					host.Stop()
				}
				time.Sleep(c.late)
				synctest.Wait()

				mu.Lock()
				defer mu.Unlock()
				require.Equal(t, c.want, runs)
				require.Empty(t, said.errors)
			})
		})
	}
}

func TestARunByHandReadsACustomScheduleInTheCronsLocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		zone := time.FixedZone("odd", 7*60)
		schedule := cron.New(cron.WithLocation(zone), cron.WithParser(noon{}))
		id, err := cronlock.AddJob(schedule, "noon", l, "job", cron.DiscardLogger, func(context.Context) error { return nil })
		require.NoError(t, err)

		schedule.Entry(id).Job.Run()
		status, err := l.Job(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, "12:00:00", status.Runs[0].Tick.In(zone).Format(time.TimeOnly))
	})
}

func TestAddJob_Refuses(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	for name, c := range map[string]struct{ first, second, want string }{
		"what the parser refuses":        {"", "at three", "expected exactly 5 fields"},
		"an interval that is no period":  {"", "@every 9000h", "would run on every host"},
		"a second job with one schedule": {"0 0 * * *", "@daily", "shares its name"},
		"an interval beside ticks":       {"0 0 * * *", "@every 1h", "shares its name"},
		"ticks beside an interval":       {"@every 1h", "0 0 * * *", "shares its name"},
	} {
		t.Run(name, func(t *testing.T) {
			schedule := cron.New()
			if c.first != "" {
				_, err := cronlock.AddJob(schedule, c.first, l, "job", cron.DiscardLogger, nil)
				require.NoError(t, err)
			}
			before := len(schedule.Entries())

			_, err := cronlock.AddJob(schedule, c.second, l, "job", cron.DiscardLogger, nil)
			require.ErrorContains(t, err, c.want)
			require.Len(t, schedule.Entries(), before)
		})
	}
}

func TestAddJob_AcceptsOneNameOrOneScheduleTwice(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	schedule := cron.New()
	for _, job := range [][2]string{{"0 3 * * 1-5", "report"}, {"0 9 * * 0,6", "report"}, {"0 9 * * 0,6", "backup"}} {
		_, err := cronlock.AddJob(schedule, job[0], l, job[1], cron.DiscardLogger, nil)
		require.NoError(t, err)
	}
}

func TestAddJob_LogsFailedMissedAndOverdueRunsAsErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, 3)
		var told notes
		job := func(work func(context.Context) error) cron.Job {
			schedule := cron.New()
			id, err := cronlock.AddJob(schedule, "*/10 * * * *", nodes.NewLocker(t), "job", &told, work)
			require.NoError(t, err)
			return schedule.Entry(id).Job
		}
		only := func() error {
			defer func() { told = notes{} }()
			require.Zero(t, told.skips)
			require.Len(t, told.errors, 1)
			return told.errors[0]
		}

		good, broken := job(func(context.Context) error { return nil }), errors.New("broken")
		job(func(context.Context) error { return broken }).Run()
		require.ErrorIs(t, only(), broken)
		good.Run()
		require.ErrorIs(t, only(), redlock.ErrRunFailed)

		time.Sleep(30 * time.Minute)
		job(func(context.Context) error {
			require.ErrorContains(t, only(), `"job" missed 2 of its ticks`)
			good.Run()
			require.Equal(t, notes{skips: 1}, told)
			told = notes{}
			time.Sleep(10 * time.Minute)
			good.Run()
			return nil
		}).Run()
		require.ErrorAs(t, only(), new(*redlock.OverdueError))
	})
}
