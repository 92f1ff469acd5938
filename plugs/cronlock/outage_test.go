package cronlock_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/cronlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// Three hosts share one Redis, which is down from just before a full hour. The runs of the next 150 s are counted.
func TestOutage_OnlyARunWithATickOrPeriodWaitsForAQuorum(t *testing.T) {
	const hourly = "0 * * * *"
	type add func(host *cron.Cron, l *redlock.Locker, log cron.Logger, work func(context.Context) error) (cron.EntryID, error)
	withTicks := func(spec string, opts ...redlock.LockOption) add {
		return func(host *cron.Cron, l *redlock.Locker, log cron.Logger, work func(context.Context) error) (cron.EntryID, error) {
			return cronlock.AddJob(host, spec, l, "job", log, work, opts...)
		}
	}
	withSpread := func(opts ...redlock.LockOption) add {
		return func(host *cron.Cron, l *redlock.Locker, log cron.Logger, work func(context.Context) error) (cron.EntryID, error) {
			return host.AddJob(hourly, cronlock.Job(l, "job", time.Second, log, work, opts...))
		}
	}

	for name, c := range map[string]struct {
		add  add
		down time.Duration
		want []time.Duration // the ticks that ran, from the full hour
	}{
		"a tick waits":               {withTicks(hourly), 5 * time.Second, []time.Duration{0}},
		"a period waits":             {withSpread(redlock.WithOncePer(50 * time.Minute)), 5 * time.Second, []time.Duration{0}},
		"for a minute":               {withTicks(hourly), 55 * time.Second, nil},
		"or as long as it is told":   {withTicks(hourly, redlock.WithQuorumWait(2*time.Minute)), 90 * time.Second, []time.Duration{0}},
		"or not at all":              {withTicks(hourly, redlock.WithQuorumWait(0)), 5 * time.Second, nil},
		"and not past its next tick": {withTicks("* * * * *", redlock.WithQuorumWait(time.Hour)), 70 * time.Second, []time.Duration{time.Minute, 2 * time.Minute}},
		"a spread never waits":       {withSpread(redlock.WithQuorumWait(time.Minute)), 5 * time.Second, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hour := time.Now().Truncate(time.Hour).Add(time.Hour)
				time.Sleep(time.Until(hour) - time.Second)
				_, nodes := redlocktest.NewLocker(t, 1)

				var mu sync.Mutex
				var ticks []time.Duration
				var said shared
				for range 3 {
					host := cron.New(cron.WithLocation(time.UTC))
					_, err := c.add(host, nodes.NewLocker(t, redlock.WithQuorumWait(30*time.Second)), &said, func(ctx context.Context) error {
						lease, _ := redlock.FromContext(ctx)
						run, _ := lease.Record()
						mu.Lock()
						defer mu.Unlock()
						ticks = append(ticks, max(0, run.Tick.Sub(hour)))
						return nil
					})
					require.NoError(t, err)
					host.Start()
					defer func() { <-host.Stop().Done() }()
				}

				// The outage begins a second before the full hour, and ends c.down after it.
				nodes.At(0).Kill()
				time.Sleep(time.Second + c.down)
				nodes.At(0).Start()
				time.Sleep(150*time.Second - c.down)

				mu.Lock()
				defer mu.Unlock()
				require.Equal(t, c.want, ticks)
			})
		})
	}
}
