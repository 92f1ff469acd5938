package cronlock_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func zone(t *testing.T, name string) *time.Location {
	location, err := time.LoadLocation(name)
	require.NoError(t, err)
	return location
}

// diary has the times at which each job ran.
type diary struct {
	mu   sync.Mutex
	runs map[string][]string
}

func (d *diary) add(job string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runs[job] = append(d.runs[job], time.Now().UTC().Format(time.DateTime))
}

// A Cron runs alone beside two hosts, of which one is late, through both changes of the clocks in the year 2000.
// São Paulo and Beirut skip midnight, St. John's changes at 00:01, and Lord Howe by half an hour.
func TestTicks_AreThoseOfTheCronAlone(t *testing.T) {
	for _, name := range testmain.FirstOrAll(t, "America/New_York", "Europe/Berlin", "America/Sao_Paulo", "Asia/Beirut", "America/St_Johns", "Australia/Lord_Howe") {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for range 2 {
					_, change := time.Now().In(zone(t, name)).ZoneBounds()
					time.Sleep(time.Until(change.Add(-26*time.Hour + 10*time.Minute)))
					compareWithCron(t, zone(t, name))
				}
			})
		})
	}
}

func compareWithCron(t *testing.T, location *time.Location) {
	l, nodes := redlocktest.NewLocker(t, 1)
	defer l.Close()
	alone, locked := diary{runs: map[string][]string{}}, diary{runs: map[string][]string{}}
	var said shared

	reference := cron.New(cron.WithLocation(location))
	hosts := []*cron.Cron{cron.New(cron.WithLocation(location)), cron.New(cron.WithLocation(location), delayed(5*time.Minute))}
	lockers := []*redlock.Locker{l, nodes.NewLocker(t)}
	defer lockers[1].Close()
	for _, spec := range []string{
		"30 2 * * *", "0 3 * * *", "45 1 * * *", "@daily", "30 23 * * *", "0,30 0-3,23 * * *", "*/30 2 * * *", "15 2 * * 0", "@hourly",
		"CRON_TZ=America/New_York 30 1,2 * * *", "CRON_TZ=Europe/Berlin 30 1,2 * * *",
	} {
		_, err := reference.AddFunc(spec, func() { alone.add(spec) })
		require.NoError(t, err)
		for i, host := range hosts {
			_, err = cronlock.AddJob(host, spec, lockers[i], spec, &said, func(context.Context) error { locked.add(spec); return nil })
			require.NoError(t, err)
		}
	}

	all := append([]*cron.Cron{reference}, hosts...)
	for _, c := range all {
		c.Start()
	}
	time.Sleep(52 * time.Hour)
	for _, c := range all {
		<-c.Stop().Done()
	}

	require.NotEmpty(t, alone.runs)
	require.Equal(t, alone.runs, locked.runs)
	require.Empty(t, said.errors)
}

// One host counts in Berlin, and runs the job first.
func TestZones_HostsThatDisagreeGetAnError(t *testing.T) {
	for name, c := range map[string]struct {
		spec, other string
		runs        int
		want        error
	}{
		"a time of day":            {"0 12 * * *", "America/New_York", 1, redlock.ErrConfig},
		"the same offsets":         {"0 12 * * *", "Europe/Paris", 1, nil},
		"a zone in the spec":       {"CRON_TZ=Asia/Tokyo 0 12 * * *", "America/New_York", 1, nil},
		"every hour":               {"0 * * * *", "America/New_York", 23, nil},
		"every hour, half an hour": {"15 * * * *", "Asia/Kolkata", 23, redlock.ErrConfig},
		"every half hour":          {"*/30 * * * *", "Asia/Kolkata", 46, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := redlocktest.NewLocker(t, 1)
				ran := diary{runs: map[string][]string{}}
				var said shared
				var hosts []*cron.Cron
				for _, location := range []string{"Europe/Berlin", c.other} {
					host := cron.New(cron.WithLocation(zone(t, location)))
					_, err := cronlock.AddJob(host, c.spec, nodes.NewLocker(t), "job", &said, func(context.Context) error { ran.add("job"); return nil })
					require.NoError(t, err)
					host.Start()
					hosts = append(hosts, host)
				}

				time.Sleep(23*time.Hour + time.Minute)
				for _, host := range hosts {
					<-host.Stop().Done()
				}
				require.Len(t, ran.runs["job"], c.runs)
				require.ErrorIs(t, errors.Join(said.errors...), c.want)
			})
		})
	}
}
