package cli

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAWaiterIsToldHowManyReadersHoldTheLock(t *testing.T) {
	for want, readers := range map[string][]string{", held by 1 reader": {"a"}, ", held by 2 readers": {"a", "b"}} {
		require.Equal(t, want, holderOf(redlock.Status{Known: true, Held: true, Shared: readers}))
	}
}

// On slow nodes the read shows this process's own attempt. Another process with the same label is still named.
func TestAWaiterIsNotToldOfItsOwnAttempt(t *testing.T) {
	for _, c := range []struct {
		name            string
		heldBefore, end time.Duration
		told            bool
	}{
		{"its own attempt, which ends the wait", 0, explainAfter + time.Second, false},
		{"a namesake that started at the same time", 0, time.Minute, true},
		{"a namesake that came earlier", time.Minute, explainAfter + time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := redlocktest.NewLocker(t, 1)
			lease, err := l.Acquire(t.Context(), "job", redlock.WithLabel("me"))
			require.NoError(t, err)
			time.Sleep(c.heldBefore)

			told := false
			stop := (&app{ctx: t.Context()}).explainWait(l, "job", "me", func(redlock.Status) { told = true })
			time.Sleep(c.end)
			stop()

			require.Equal(t, c.told, told, c.name)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestAWaiterIsToldOfACrashPauseOnlyIfThereIsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		c, free := &runCmd{Name: "job", CrashPause: duration(time.Minute)}, redlock.Status{Known: true}
		require.Equal(t, `waiting for "job"`, c.waitingFor(free)+c.obstacleOf(t.Context(), l, free))

		pause := redlock.WithCrashPause(time.Minute)
		_, err := l.Acquire(t.Context(), "job", pause, redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(time.Minute)
		_, err = l.TryAcquire(t.Context(), "job", pause)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Contains(t, c.obstacleOf(t.Context(), l, free), "a crash pause runs for another 1m0s")
	})
}

func TestAWaitForAPeriodNamesItsEnd(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	require.Zero(t, f.job(t, "true", "--once-per", "1h").code)

	c := &runCmd{Name: "job", OncePer: duration(time.Hour)}
	require.Regexp(t, "the period of its last run ends in .* redlock reset job --yes", c.describeWait(t.Context(), f.locker(t), redlock.Status{Known: true}))
}
