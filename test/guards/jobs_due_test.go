package guards_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// scenarioPeriodIsInterval: a timer starts a job once in each period, on nodes that take some time to answer.
func scenarioPeriodIsInterval(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		const period = 2 * time.Second
		for _, m := range mems {
			m.Delay(10 * time.Millisecond)
		}

		l, first := locktest.OverMem(t, mems, locktest.NoLog), time.Now()
		for n := range 100 {
			time.Sleep(time.Until(first.Add(time.Duration(n) * period)))
			if err := l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(period)); err != nil {
				return fmt.Sprintf("start %d was dropped: %v", n, err)
			}
		}
		return ""
	})
}

// scenarioJobOnFullServers: after a run, the servers evict every key that has a TTL.
func scenarioJobOnFullServers(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		daily := redlock.WithOncePer(24 * time.Hour)
		require.NoError(t, runOnce(t, mems, daily))
		synctest.Wait()

		for _, m := range mems {
			m.SetMaxMemory(1<<30, "volatile-lru")
			m.EvictAll()
		}
		time.Sleep(time.Hour)

		if runOnce(t, mems, daily) == nil {
			return "the job ran twice in its period"
		}
		return ""
	})
}

// scenarioHistoryWithTTL: a client of 0.8 writes a job's history, with a TTL, long after the last run of a new client.
func scenarioHistoryWithTTL(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		const key, day = backend.HistoryPrefix + "lock:job", 24 * time.Hour
		require.NoError(t, runOnce(t, mems, redlock.WithOncePer(time.Minute)))
		time.Sleep(2 * day)
		for _, m := range mems {
			history, _, _ := m.Get(key)
			m.Put(key, history, 3*day)
		}

		time.Sleep(2 * day)
		job, err := locktest.OverMem(t, mems, locktest.NoLog).Job(t.Context(), "job")
		require.NoError(t, err)
		if len(job.Runs) == 0 {
			return "the history is gone before its end"
		}
		return ""
	})
}

// midnights is the schedule of a daily job.
type midnights struct{ zone *time.Location }

func (m midnights) Next(t time.Time) time.Time {
	year, month, day := t.In(m.zone).Date()
	return time.Date(year, month, day+1, 0, 0, 0, 0, m.zone)
}

// inTwoZones starts a daily job at midnight of one zone, and an hour later at that of the next.
func inTwoZones(t *testing.T, option func(*time.Location) redlock.LockOption) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		east, west := time.FixedZone("east", 3600), time.UTC
		time.Sleep(time.Until(midnights{east}.Next(time.Now())))
		require.NoError(t, runOnce(t, mems, option(east)))

		time.Sleep(time.Hour)
		err := runOnce(t, mems, option(west))
		if err == nil {
			return "the job ran twice in a day"
		}
		require.ErrorIs(t, err, redlock.ErrConfig)
		return ""
	})
}

func scenarioScheduleInTwoZones(t *testing.T) string {
	return inTwoZones(t, func(zone *time.Location) redlock.LockOption { return redlock.WithSchedule(midnights{zone}) })
}

func scenarioTickInTwoZones(t *testing.T) string {
	return inTwoZones(t, func(zone *time.Location) redlock.LockOption { return redlock.WithTick(time.Now().In(zone)) })
}

// scenarioZoneAfterTheRead: the job's first run is recorded after a host in another zone has read the records.
func scenarioZoneAfterTheRead(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		east, west := midnights{time.FixedZone("east", 3600)}, midnights{time.UTC}
		late := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Acquire }) {
				time.Sleep(500 * time.Millisecond)
			}
			return next(calls, replies)
		}, redlock.WithNodeTimeout(2*time.Second))

		time.AfterFunc(100*time.Millisecond, func() { _ = runOnce(t, mems, redlock.WithSchedule(east)) })
		err := late.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithSchedule(west))
		if err == nil {
			return "the job ran twice in a day"
		}
		require.ErrorIs(t, err, redlock.ErrConfig)
		return ""
	})
}
