package nodes_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// While a node is down, one that has lost its data is sealed only if another shows that the list is in force.
// Otherwise an empty server has to take the place of the lost one.
func TestPowerCut_DeadNodeBlocksLocksOnlyIfTheOthersLostTheirData(t *testing.T) {
	for name, forgets := range map[string]bool{"with append-only files": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
				require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0).InitForce(t.Context()))

				for _, n := range mems {
					n.Kill()
				}
				for _, n := range mems[:2] {
					if n.Start(); forgets {
						n.Forget()
					}
				}

				l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0, quiet)
				_, err := l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
				if !forgets {
					require.NoError(t, err)
					return
				}

				require.ErrorIs(t, err, redlock.ErrQuarantined)
				require.ErrorContains(t, err, "replace a node that is gone for good")

				// An empty server takes the place of the dead one.
				mems[2].Forget()
				lease, err := l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// A seal that was written by a clock that is an hour fast costs a quarantine, and no hour:
// whoever watches it for so long says so to those who do not live to.
func TestSeal_FromAFastClockCostsOneQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		fast := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithClock(locktest.OffClock{By: time.Hour}))
		require.NoError(t, fast.InitForce(t.Context()))
		for _, n := range mems {
			n.Forget()
		}
		_, err := fast.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		time.Sleep(seal.Quarantine(time.Second) + time.Second)
		for range 3 {
			l := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithWait(0)))
			require.NoError(t, l.Close())
		}
	})
}

// A node that comes back with the seal of an earlier setting, from an old snapshot, costs
// its own vote, also once it is shut down. Where most nodes bear such a one it is this
// client that has the wrong setting.
func TestASealThatIsLeftOverCostsOneVote(t *testing.T) {
	for what, change := range map[string]func(t *testing.T, mems []*memnode.Node) (now *redlock.Locker){
		"another max TTL": func(t *testing.T, mems []*memnode.Node) *redlock.Locker {
			l := locktest.OverMem(t, mems, redlock.WithMaxTTL(2*time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, l.Reseal(t.Context()))
			return l
		},
		"an older list": func(t *testing.T, mems []*memnode.Node) *redlock.Locker {
			l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2, 3, 4}), 1)
			require.NoError(t, l.Reconfigure(t.Context(), locktest.ListOf(mems, []int{0, 1, 2, 3, 4})))
			return l
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(5)
				old := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2, 3, 4}), 0)
				require.NoError(t, old.InitForce(t.Context()))
				before := mems[0].Snapshot()
				l := change(t, mems)
				time.Sleep(time.Minute)

				works := func() {
					t.Helper()
					for range 3 {
						require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))
					}
				}
				works()

				// The first node comes back with the old seal.
				mems[0].Reset()
				mems[0].Restore(before)
				works()
				require.False(t, l.Check(t.Context())[0].OK)

				mems[1].Forget() // a node that has lost its data is sealed nevertheless
				works()
				time.Sleep(10 * time.Second)
				require.False(t, locktest.NodesOf(l).Voters[1].Quarantined())

				// The client that still has the earlier setting is refused.
				_, err := old.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrConfig) // beside a dead node, the order of the answers would decide the kind
				synctest.Wait()                            // its attempt is undone

				mems[0].Kill()
				works()
			})
		})
	}
}

// A client that only reads writes no seal, so its error must not suggest that waiting is enough.
func TestAReaderIsToldHowTheQuarantineBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const advice = "Locker.Seal"
		mems := locktest.MemNodes(1)
		quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
		reader := locktest.OverMem(t, mems, quiet)
		for range 2 {
			_, err := reader.Job(t.Context(), "nightly")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			require.ErrorContains(t, err, advice)
			time.Sleep(time.Minute)
		}

		_, err := locktest.OverMem(t, mems, quiet).TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NotContains(t, err.Error(), advice)
		time.Sleep(time.Minute)
		_, err = reader.Job(t.Context(), "nightly")
		require.NoError(t, err)
	})
}
