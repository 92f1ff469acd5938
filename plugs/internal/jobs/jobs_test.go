package jobs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/internal/jobs"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

type minutely struct{}

func (minutely) Next(t time.Time) time.Time { return t.Truncate(time.Minute).Add(time.Minute) }

func TestWithTick_PicksTheLatestTickThatIsDue(t *testing.T) {
	const byHand = -1
	for name, c := range map[string]struct{ due, now, want time.Duration }{
		"on time":                      {time.Minute, time.Minute, time.Minute},
		"late, close to the next tick": {time.Minute, 115 * time.Second, time.Minute},
		"late by several ticks":        {time.Minute, 235 * time.Second, 3 * time.Minute},
		"a timer that is a bit early":  {time.Minute, 3*time.Minute - time.Millisecond, 3 * time.Minute},
		"not due yet":                  {2 * time.Minute, 70 * time.Second, time.Minute},
		"due at no tick":               {65 * time.Second, 70 * time.Second, time.Minute},
		"by hand":                      {byHand, 70 * time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				l, _ := redlocktest.NewLocker(t, 3)
				time.Sleep(time.Until(start.Add(c.now)))

				var due time.Time
				if c.due != byHand {
					due = start.Add(c.due)
				}

				lease, err := l.TryAcquire(t.Context(), "job", jobs.WithTick(nil, minutely{}, due)...)
				require.NoError(t, err)
				run, _ := lease.Record()
				require.Equal(t, c.want, run.Tick.Sub(start))

				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}
