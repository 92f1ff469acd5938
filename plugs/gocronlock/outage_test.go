package gocronlock_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func (f *fleet) killAll() {
	for i := range f.nodes.Len() {
		f.nodes.At(i).Kill()
	}
}

// A tick that comes just after all nodes restarted runs once, 12 s late, and is recorded under its own time.
func TestARunOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 02:59:55")
		for range 3 {
			f.start(gocron.CronJob("0 3 * * *", false), host{})
		}

		f.killAll()
		for i := range f.nodes.Len() {
			f.nodes.At(i).Start()
		}

		runs, trouble := f.after(time.Hour)
		require.Equal(t, []string{"01-02 03:00:12"}, runs)
		require.Empty(t, trouble)
		require.Equal(t, at("01-02 03:00:00"), f.records()[0].Tick.UTC())
	})
}

func TestShutdownEndsTheWaitForAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, "01-02 02:59:55")
		s := f.start(gocron.CronJob("0 3 * * *", false), host{})
		f.killAll()
		time.Sleep(10 * time.Second)

		began := time.Now()
		require.NoError(t, s.Shutdown())
		require.Less(t, time.Since(began), time.Second)

		runs, trouble := f.after(time.Hour)
		require.Empty(t, runs)
		require.Empty(t, trouble)
	})
}

func TestQuorumWait_ItsErrorAdvisesOnTheLimitOfConcurrentJobs(t *testing.T) {
	for name, c := range map[string]struct {
		schedule string
		lock     []redlock.LockOption
		waits    bool
	}{
		"for a minute":        {"0 3 * * *", nil, true},
		"until the next tick": {"0,1 3 * * *", nil, true},
		"not at all":          {"0 3 * * *", []redlock.LockOption{redlock.WithQuorumWait(0)}, false},
		"nor for a holder":    {"0 3 * * *", []redlock.LockOption{redlock.WithQuorumWait(0), redlock.WithHolderWait(time.Hour)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, "01-02 02:59:55")
				f.start(gocron.CronJob(c.schedule, false), host{lock: c.lock})
				f.killAll()

				_, trouble := f.after(90 * time.Second)
				require.Len(t, trouble, 1)
				require.ErrorIs(t, trouble[0], redlock.ErrNoQuorum)
				require.Equal(t, c.waits, strings.Contains(trouble[0].Error(), "LimitModeWait or gocronlock.NewScheduler"), trouble[0])
			})
		})
	}
}
