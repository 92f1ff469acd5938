package nodes_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the cases in which something is at stake that a backoff would cost: a lease, the clean-up of an exit, the
// order of an undo, or the only call of a Locker that is seldom used.

// inEachPhase runs f in virtual time over three plain nodes, with offsets that fall on all parts of a backoff.
func inEachPhase(t *testing.T, f func(t *testing.T, mems []*memnode.Node, offset time.Duration)) {
	for phase := range phases {
		offset := time.Duration(phase) * 730 * time.Millisecond
		t.Run(offset.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, locktest.InitialisedNodes(t, 3), offset) })
		})
	}
}

// The first node has lost the lease's key, and must get it back before the second fails.
func TestPacing_AShortLeaseSurvivesAFaultThatMovesToAnotherNode(t *testing.T) {
	const ttl = 2 * time.Second
	for name, strike := range map[string]func(*memnode.Node){
		"black hole":   openBlackHole,
		"slow answers": func(m *memnode.Node) { m.Delay(2500 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			inEachPhase(t, func(t *testing.T, mems []*memnode.Node, offset time.Duration) {
				lease := holding(t, locktest.OverMem(t, mems, locktest.NoLog), redlock.WithTTL(ttl))
				synctest.Wait()

				strike(mems[0])
				time.Sleep(10*time.Second + offset)
				synctest.Wait()
				closeBlackHole(mems[0])
				time.Sleep(1500 * time.Millisecond)
				openBlackHole(mems[1])

				time.Sleep(5 * ttl)
				require.NoError(t, lease.Err())
			})
		})
	}
}

func TestPacing_ALeaseDoesNotWaitForADialThatWasOnceSlow(t *testing.T) {
	const ttl = 3 * time.Second
	inEachPhase(t, func(t *testing.T, mems []*memnode.Node, offset time.Duration) {
		d := farDeployment{mems: mems}
		l := locktest.OverMem(t, mems, locktest.NoLog)
		d.slowDown(3 * slowReply)
		require.False(t, tryLock(t.Context(), l, "job"))

		// The first dial must be the one that succeeds, so the servers stay slow until just before its answer.
		time.Sleep(3*slowReply - locktest.NodeTimeoutOf(l) - 10*time.Millisecond)
		d.slowDown(0)
		time.Sleep(time.Second)

		lease := holding(t, l, redlock.WithTTL(ttl))
		time.Sleep(offset)
		blackout{begin: openBlackHole, end: closeBlackHole}.play(d, 1300*time.Millisecond)

		time.Sleep(2 * ttl)
		require.NoError(t, lease.Err())
	})
}

// Nobody else would send these deletes, and each would block its lock for an hour.
func TestPacing_AnExitAfterABlackHoleLeavesNothingLongBehind(t *testing.T) {
	for name, option := range map[string]redlock.LockOption{
		"a crash marker": redlock.WithCrashPause(time.Hour),
		"a long key":     redlock.WithTTL(time.Hour),
	} {
		t.Run(name, func(t *testing.T) {
			inEachPhase(t, func(t *testing.T, mems []*memnode.Node, offset time.Duration) {
				d := farDeployment{mems: mems}
				l := locktest.OverMem(t, mems, locktest.NoLog)
				lease := holding(t, l, option)
				time.Sleep(time.Second)

				// The requests are lost too, not only their replies.
				d.each(func(m *memnode.Node) { m.RefuseAll(errors.New("ERR lost in the network")) })
				d.each(openBlackHole)
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
				time.Sleep(10*time.Second + offset)
				synctest.Wait()
				d.each(closeBlackHole)
				d.each(func(m *memnode.Node) { m.RefuseAll(nil) })

				time.Sleep(afterALateRequest)
				require.NoError(t, l.Close())
				_, err := locktest.OverMem(t, mems, locktest.NoLog).TryAcquire(t.Context(), "job", option)
				require.NoError(t, err)
			})
		})
	}
}

// The refused deletes take turns, and those of other locks use up the rate.
func TestPacing_ARefusedUndoStaysAheadOfItsRelease(t *testing.T) {
	const otherLeases = 5
	for calls := 30; calls < 90; calls++ {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 1)
			l := locktest.OverMem(t, mems, locktest.NoLog)
			rival := locktest.OverMem(t, mems, locktest.NoLog)
			require.True(t, tryLock(t.Context(), rival, "job"))
			others := holdingMany(t, l, otherLeases)
			lease := holding(t, l, redlock.WithOncePer(time.Hour))

			mems[0].Delay(5 * time.Millisecond)
			mems[0].LackReplicas()
			require.ErrorIs(t, lease.Unmark(t.Context()), redlock.ErrNoQuorum)
			for _, lease := range append([]*redlock.Lease{lease}, others...) {
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
			}
			for i := range calls {
				require.False(t, tryLock(t.Context(), l, fmt.Sprint("other", i%3)))
				time.Sleep(20 * time.Millisecond)
			}

			mems[0].MinReplicas(true)
			t.Cleanup(func() { time.Sleep(time.Second) }) // for the caller below to end
			go func() {
				for t.Context().Err() == nil {
					tryLock(t.Context(), l, "other")
					time.Sleep(20 * time.Millisecond)
				}
			}()
			for _, _, isHeld := mems[0].Get("lock:job"); isHeld; _, _, isHeld = mems[0].Get("lock:job") {
				time.Sleep(time.Millisecond)
			}

			_, err := rival.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
			require.NoError(t, err, "after %d calls", calls)
		})
	}
}

// Nothing has shown yet that the second node hangs, so the call must not take the first one's old failure for an answer.
func TestPacing_ARareCallTriesANodeThatFailedDuringItsRest(t *testing.T) {
	for name, strike := range map[string]func(*memnode.Node){
		"black hole":   openBlackHole,
		"slow answers": func(m *memnode.Node) { m.Delay(slowReply) },
	} {
		t.Run(name, func(t *testing.T) {
			inEachPhase(t, func(t *testing.T, mems []*memnode.Node, offset time.Duration) {
				l := locktest.OverMem(t, mems, locktest.NoLog)
				require.True(t, tryLock(t.Context(), l, "job"))
				synctest.Wait()
				strike(mems[0])
				require.True(t, tryLock(t.Context(), l, "job"))

				time.Sleep(30*time.Second + offset)
				synctest.Wait()
				mems[0].LoseReplies(false)
				mems[0].Delay(0)
				time.Sleep(2 * time.Second)
				mems[1].Hang()

				require.True(t, tryLock(t.Context(), l, "job"))
			})
		})
	}
}
