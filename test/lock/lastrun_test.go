package lock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Who asks why a job does not run is told of the run before it, for as long as that counts.
func TestLastRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		run, err := l.LastRun(t.Context(), "job")
		require.NoError(t, err)
		require.Nil(t, run)

		began := time.Now()
		require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour), redlock.WithLabel("host 1")))
		time.Sleep(time.Minute)
		mems[0].Kill()
		mems[1].Kill()
		run, err = l.LastRun(t.Context(), "job")
		require.NoError(t, err, "one that remembers is enough")
		require.Equal(t, &redlock.Run{Since: began, Label: "host 1", Left: 59 * time.Minute}, run)

		time.Sleep(time.Hour)
		_, err = l.LastRun(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrNoQuorum, "one that shows none may have lost it")
		_, err = l.LastRun(t.Context(), "")
		require.ErrorContains(t, err, "name")
	})
}
