package change_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

var errEmpty = errors.New("the list is empty")

// sealUnlessEmpty runs SealAll with a guard that refuses a list without seals, and returns the nodes' errors.
func sealUnlessEmpty(t *testing.T, l *redlock.Locker, wait time.Duration) error {
	reports, err := change.SealAll(t.Context(), locktest.NodesOf(l), wait, func() error { return errEmpty })
	for _, r := range reports {
		err = errors.Join(err, r.Err)
	}
	return err
}

// A hook that runs check --seal at a server's start often begins before that server answers.
func TestALateNodeDecidesWhetherTheListIsEmpty(t *testing.T) {
	for _, want := range []error{nil, errEmpty} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			mems[0].Forget()
			mems[1].Forget()
			mems[2].Restore(mems[2].Snapshot())
			if want != nil {
				mems[2].Forget()
			}
			mems[2].Kill()
			l := locktest.OverMem(t, mems, locktest.NoLog)
			err := sealUnlessEmpty(t, l, 0)
			require.ErrorContains(t, err, "start the unreachable nodes")

			time.AfterFunc(time.Second, mems[2].Start)
			err = sealUnlessEmpty(t, l, time.Minute)
			require.ErrorIs(t, err, want)
			synctest.Wait()
			require.Equal(t, want != nil, len(mems[0].Keys()) == 0)
		})
	}
}

func TestSealUnlessEmpty_RefusesOnceASealWithOtherSettingsIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[2].Kill()
		time.AfterFunc(1100*time.Millisecond, func() {
			for _, m := range mems {
				m.Forget()
				m.Start()
			}
		})
		err := sealUnlessEmpty(t, locktest.OverMem(t, mems, locktest.NoLog, redlock.WithListVersion(1)), time.Minute)
		require.ErrorIs(t, err, errEmpty)
		require.Empty(t, mems[0].Keys())
	})
}
