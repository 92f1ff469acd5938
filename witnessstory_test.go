package redlock

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
)

// storyNoWitness is hazard H21 after a change of the list is complete: two of the old
// nodes forget that, and are cut off with a client that has the old list yet.
func storyNoWitness(t *testing.T) (sin string) {
	for what, forget := range map[string]func(n *memnode.Node, before memnode.Snapshot){
		"restarted empty": func(n *memnode.Node, _ memnode.Snapshot) { n.Forget() },
		"came back from an old snapshot": func(n *memnode.Node, before memnode.Snapshot) {
			n.KeepSnapshots()
			n.Reset()
			n.Restore(before)
		},
	} {
		for _, running := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mems := memNodes(7)
				was, all := []int{0, 1, 2}, []int{0, 1, 2, 3, 4, 5, 6}
				quiet := WithLogger(slog.New(slog.DiscardHandler))
				old := overList(t, listOf(mems, was), 0, quiet)
				require.NoError(t, old.Init(t.Context()))
				require.NoError(t, old.Do(t.Context(), "warm", func(context.Context) error { return nil }))
				before := []memnode.Snapshot{mems[0].Snapshot(), mems[1].Snapshot()}
				require.NoError(t, overList(t, listOf(mems, all), 1).Reconfigure(t.Context(), listOf(mems, was)))
				time.Sleep(time.Minute)
				for i, b := range before {
					forget(mems[i], b)
				}
				if running {
					mems[2].Hang() // its connection is there, and carries nothing
				} else {
					old = overList(t, listOf(mems, was, 2), 0, quiet)
				}
				held, err := overList(t, listOf(mems, all, 0, 1, 2), 1, quiet).Acquire(t.Context(), "x")
				require.NoError(t, err)
				second, err := old.Acquire(t.Context(), "x", WithWait(10*time.Second))
				if err == nil && held.Err() == nil {
					sin = "two nodes of the old list that " + what + " were sealed for it again, and granted"
					_ = second.Release(t.Context())
				}
				mems[2].Resume()
				require.NoError(t, held.Release(t.Context()))
			})
		}
	}
	return sin
}

// Who forgot is sealed without the nodes that are down where one of the others shows that
// the list is in force. Otherwise an empty server in the place of the lost one does it.
func TestAPowerCutThatOneNodeDoesNotSurvive(t *testing.T) {
	for name, forgets := range map[string]bool{"with append-only files": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := memNodes(3)
				quiet := WithLogger(slog.New(slog.DiscardHandler))
				require.NoError(t, overList(t, listOf(mems, []int{0, 1, 2}), 0).Init(t.Context()))
				for _, n := range mems {
					n.Kill()
				}
				for _, n := range mems[:2] {
					if n.Start(); forgets {
						n.Forget()
					}
				}
				l := overList(t, listOf(mems, []int{0, 1, 2}), 0, quiet)
				_, err := l.Acquire(t.Context(), "x", WithWait(10*time.Second))
				if !forgets {
					require.NoError(t, err)
					return
				}
				require.ErrorIs(t, err, ErrQuarantined)
				require.ErrorContains(t, err, "put an empty server in the place")
				mems[2].Forget()
				lease, err := l.Acquire(t.Context(), "x", WithWait(10*time.Second))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// storyShortSeal: the max TTL was made shorter, and while leases of the old one last two
// nodes of three restart empty.
func storyShortSeal(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		long := []Option{WithMaxTTL(20 * time.Second), WithTTL(20 * time.Second)}
		old := overMem(t, mems, long...)
		require.NoError(t, old.Init(t.Context()))
		held, err := old.Acquire(t.Context(), "x", WithoutRenewal())
		require.NoError(t, err)
		require.NoError(t, overList(t, listOf(mems, []int{0, 1, 2}), 0).Reseal(t.Context()))
		time.Sleep(time.Second)
		mems[0].Forget()
		mems[1].Forget()
		l := overList(t, listOf(mems, []int{0, 1, 2}), 0, WithLogger(slog.New(slog.DiscardHandler)))
		second, err := l.Acquire(t.Context(), "x", WithWait(time.Minute))
		require.NoError(t, err)
		if held.Err() == nil {
			sin = "nodes that restarted abstained for the new max TTL, and a lease of the old one lasted"
		}
		_ = second.Release(t.Context())
	})
	return sin
}

// offClock is the machine's clock with a wall clock that is off.
type offClock struct{ by time.Duration }

func (offClock) Now() time.Time { return time.Now() }

func (offClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

func (c offClock) Instant() (mono, boot, wall time.Duration) {
	now := time.Duration(time.Now().UnixNano())
	return now - time.Hour, now - time.Hour, now + c.by // the first two have an origin of their own
}

// storySlowSealer is hazard H22 twice: a node restarts with a clock that is set only later,
// which ends its quarantine, and whoever sealed it has a clock that is late as well.
func storySlowSealer(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		require.NoError(t, overMem(t, mems).Init(t.Context()))
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		held, err := overMem(t, mems).Acquire(t.Context(), "x", WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[1].Forget()
		mems[1].StepClock(-time.Minute)
		slow := overMem(t, mems, WithClock(offClock{-time.Minute}))
		_, _ = slow.TryAcquire(t.Context(), "y")
		synctest.Wait()
		mems[1].StepClock(time.Minute)
		second, err := overMem(t, mems).TryAcquire(t.Context(), "x")
		if err == nil && held.Err() == nil {
			sin = "a node that had just restarted voted"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return sin
}

// A seal that was written by a clock that is an hour fast costs a quarantine, and no hour:
// whoever watches it for so long says so to those who do not live to.
func TestASealFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		fast := overMem(t, mems, WithMaxTTL(time.Second), WithTTL(time.Second), WithClock(offClock{time.Hour}))
		require.NoError(t, fast.Init(t.Context()))
		for _, n := range mems {
			n.Forget()
		}
		_, err := fast.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrQuarantined)
		time.Sleep(seal.Quarantine(time.Second) + time.Second)
		for range 3 {
			l := overMem(t, mems, WithMaxTTL(time.Second), WithTTL(time.Second))
			require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { return nil }, WithWait(0)))
			require.NoError(t, l.Close())
		}
	})
}

// A node that comes back with the seal of an earlier setting, from an old snapshot, costs
// its own vote, also once it is shut down. Where most nodes bear such a one it is this
// client that has the wrong setting.
func TestASealThatIsLeftOverCostsOneVote(t *testing.T) {
	for what, change := range map[string]func(t *testing.T, mems []*memnode.Node) (now *Locker){
		"another max TTL": func(t *testing.T, mems []*memnode.Node) *Locker {
			l := overMem(t, mems, WithMaxTTL(2*time.Second), WithTTL(time.Second))
			require.NoError(t, l.Reseal(t.Context()))
			return l
		},
		"an older list": func(t *testing.T, mems []*memnode.Node) *Locker {
			l := overList(t, listOf(mems, []int{0, 1, 2, 3, 4}), 1)
			require.NoError(t, l.Reconfigure(t.Context(), listOf(mems, []int{0, 1, 2, 3, 4})))
			return l
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := memNodes(5)
				old := overList(t, listOf(mems, []int{0, 1, 2, 3, 4}), 0)
				require.NoError(t, old.Init(t.Context()))
				before := mems[0].Snapshot()
				l := change(t, mems)
				time.Sleep(time.Minute)
				works := func() {
					t.Helper()
					for range 3 {
						require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, WithWait(0)))
					}
				}
				works()
				mems[0].Reset()
				mems[0].Restore(before)
				works()
				require.False(t, l.Check(t.Context())[0].OK)
				mems[1].Forget() // who forgot is sealed nevertheless
				works()
				time.Sleep(10 * time.Second)
				require.False(t, nodesOf(l).Voters[1].Quarantined())
				_, err := old.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, ErrConfig) // beside a dead node, the order of the answers would decide the kind
				mems[0].Kill()
				works()
			})
		})
	}
}
