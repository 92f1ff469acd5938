package redsync_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

// This file is locks whose keys change behind the back of the mutex that took them.

// inBoth runs a test with a second Redsync of the holder's process, and with one of another process.
func inBoth(t *testing.T, test func(t *testing.T, holder, second *redsync.Redsync, nodes *redlocktest.Nodes)) {
	for name, same := range map[string]bool{"same process": true, "another process": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, nodes := two(t)
				if same {
					b = a
				}
				test(t, a, b, nodes)
			})
		})
	}
}

// The first mutex neither deletes the keys when its own expiry is over, nor takes the lock for lost.
func TestExtendByValue(t *testing.T) {
	inBoth(t, func(t *testing.T, a, b *redsync.Redsync, nodes *redlocktest.Nodes) {
		m, unlocks := locked(t, a, "job"), locked(t, a, "other job")
		longer := b.NewMutex("job", redsync.WithValue(m.Value()), redsync.WithExpiry(time.Hour))
		succeeds(t)(longer.ExtendContext(m.Lease().Context()))
		succeeds(t)(b.NewMutex("other job", redsync.WithValue(unlocks.Value()), redsync.WithExpiry(time.Hour)).Extend())
		require.Equal(t, time.Hour*99/100, time.Until(longer.Until()).Round(time.Second))

		time.Sleep(time.Minute)
		requireKey(t, nodes, "job", m.Value(), 59*time.Minute)
		succeeds(t)(m.Valid())
		succeeds(t)(unlocks.Unlock())
		requireKey(t, nodes, "other job", "", 0)

		succeeds(t)(m.Extend())
		requireKey(t, nodes, "job", m.Value(), 59*time.Minute) // longer was told so
		succeeds(t)(longer.Unlock())
		fails(t, redsync.ErrExtendFailed)(m.Extend())
		requireKey(t, nodes, "job", "", 0)
	})
}

// The holder's process does not wait for its own mutex, which never learns of that Unlock.
func TestUnlockByValue(t *testing.T) {
	inBoth(t, func(t *testing.T, a, b *redsync.Redsync, _ *redlocktest.Nodes) {
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour))

		for value, want := range map[string]bool{m.Value(): true, "another": false, "": false} {
			valid, err := b.NewMutex("job", redsync.WithValue(value)).Valid()
			require.NoError(t, err)
			require.Equal(t, want, valid)
		}

		fails(t, redsync.ErrLockAlreadyExpired)(b.NewMutex("job", redsync.WithValue("another")).Unlock())

		time.AfterFunc(time.Second, func() { _, _ = b.NewMutex("job", redsync.WithValue(m.Value())).Unlock() })
		start := time.Now()
		next := locked(t, a, "job")
		require.Equal(t, time.Second, time.Since(start).Round(time.Second))

		fails(t, nil)(m.Valid())
		fails(t, redsync.ErrLockAlreadyExpired)(m.Unlock())
		succeeds(t)(next.Valid())
	})
}

func TestExtend_ByAReleasedValueSetsNoKey(t *testing.T) {
	inBoth(t, func(t *testing.T, a, b *redsync.Redsync, nodes *redlocktest.Nodes) {
		m := locked(t, a, "job")
		succeeds(t)(m.Unlock())

		stale := b.NewMutex("job", redsync.WithValue(m.Value()))
		fails(t, redsync.ErrExtendFailed)(stale.Extend())
		requireKey(t, nodes, "job", "", 0)

		next := locked(t, a, "job")
		fails(t, redsync.ErrExtendFailed)(stale.Extend())
		requireKey(t, nodes, "job", next.Value(), 8*time.Second)
	})
}

// An Extend by value that fails deletes nothing, since the holder relies on the keys.
func TestAFailedExtendByValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour))

		nodes.At(0).Hang()
		nodes.At(1).Hang()
		fails(t, redlock.ErrNoQuorum)(b.NewMutex("job", redsync.WithValue(m.Value())).Extend())
		onAll(nodes, (*redlocktest.Node).Resume)

		for i := range 3 {
			value, _, _ := nodes.At(i).Get("job")
			require.Equal(t, m.Value(), value)
		}
	})
}

// A renewal sets a missing key again. That must not stand for the whole expiry if the program exits at the error.
func TestExtendOfAKeyThatWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour))
		onAll(nodes, func(n *redlocktest.Node) { n.Delete("job") })
		fails(t, nil)(m.Valid())
		fails(t, redsync.ErrExtendFailed)(m.Extend())
		requireKey(t, nodes, "job", "", 0)

		onAll(nodes, func(n *redlocktest.Node) { n.Put("job", m.Value(), time.Hour) }) // as if the deletes were lost
		fails(t, nil)(m.Valid())
		fails(t, redsync.ErrLockAlreadyExpired)(m.Unlock())
		onAll(nodes, func(n *redlocktest.Node) { n.Put("job", m.Value(), time.Hour) })
		fails(t, redsync.ErrExtendFailed)(m.Extend())
	})
}

// With WithSetNXOnExtend, Extend acquires a lock again under the same value after it expired, was deleted or was unlocked.
// It fails against another holder and during a quarantine.
func TestSetNXOnExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, nodes := two(t)
		m := locked(t, a, "job", redsync.WithSetNXOnExtend())
		value := m.Value()

		for _, end := range []func(){
			func() { time.Sleep(9 * time.Second) },
			func() { onAll(nodes, func(n *redlocktest.Node) { n.Delete("job") }) },
			func() { succeeds(t)(m.Unlock()) },
		} {
			end()
			succeeds(t)(m.Extend())
			require.Equal(t, value, m.Value())
			require.NoError(t, m.Lease().Err())
			requireKey(t, nodes, "job", value, 8*time.Second)
		}
		locked(t, b, "job", redsync.WithTries(100))
		fails(t, redsync.ErrExtendFailed)(m.Extend())

		onAll(nodes, (*redlocktest.Node).Flush) // they forget the other holder
		fails(t, redlock.ErrQuarantined)(m.Extend())
	})
}

// Each Extend sets the key again on a server that has restarted, so the lock survives a restart of all, one by one.
func TestARollingRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Minute))

		for i := range 3 {
			nodes.At(i).Flush()
			for range 4 {
				time.Sleep(10 * time.Second)
				succeeds(t)(m.Extend())
			}
		}

		requireKey(t, nodes, "job", m.Value(), time.Minute)
	})
}

// A ticket's keys keep the value, and are no longer the mutex's.
func TestTicket_TakesTheLockFromItsMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour), redsync.WithSetNXOnExtend())
		ticket, err := m.Lease().Ticket(t.Context(), time.Minute)
		require.NoError(t, err)

		fails(t, redlock.ErrGivenAway)(m.Extend())
		fails(t, redlock.ErrGivenAway)(m.Unlock())
		fails(t, nil)(m.Valid())

		lease, err := nodes.NewLocker(t, redlock.WithKeyPrefix("")).Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, lease.Release(context.Background()))
	})
}

// Any caller may cut the keys of an offer to the max TTL, so Until says no more after one that failed.
func TestTicket_ShortensUntilIfItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour))
		onAll(nodes, func(n *redlocktest.Node) { n.LoseReplies(true) })
		_, err := m.Lease().Ticket(t.Context(), time.Minute)

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Less(t, time.Until(m.Until()), 10*time.Second)

		onAll(nodes, func(n *redlocktest.Node) { n.LoseReplies(false) })
		time.Sleep(time.Minute) // the offer is revoked, which must not cut what another mutex may have been told
		succeeds(t)(m.Extend())
		requireKey(t, nodes, "job", m.Value(), time.Hour)
	})
}

// An Extend that arrives after the expiry does not bring the lock back, which somebody else has had meanwhile.
func TestExtend_DoesNotReviveAnExpiredLock(t *testing.T) {
	for _, n := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			d := newMemory(t, n)
			m := locked(t, d.redsync("a"), "job")
			time.Sleep(7 * time.Second)

			onAll(d.Nodes, (*redlocktest.Node).Hang)
			time.AfterFunc(2*time.Second, func() { onAll(d.Nodes, (*redlocktest.Node).Resume) })
			fails(t, redsync.ErrExtendFailed)(m.Extend())

			requireKey(t, d.Nodes, "job", "", 0)
			fails(t, redsync.ErrLockAlreadyExpired)(m.Unlock())
		})
	}
}

// No quarantine protects a long lock, so it has to stand on every server when Lock or an Extend by value returns.
func TestLongLock_IsOnEveryServerWhenTheCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 3)
		rs, hour := d.redsync("a"), redsync.WithExpiry(time.Hour)
		isLongOnThird := func(name string) bool {
			_, left, _ := d.At(2).Get(name)
			return left > 59*time.Minute
		}

		short := locked(t, rs, "extended")
		d.At(2).Delay(time.Second)
		succeeds(t)(d.redsync("b").NewMutex("extended", redsync.WithValue(short.Value()), hour).Extend())
		require.True(t, isLongOnThird("extended"))
		require.NoError(t, d.redsync("c").NewMutex("far", hour).Lock())
		require.True(t, isLongOnThird("far"))

		d.At(2).Delay(0)
		d.At(2).Flush()
		locked(t, rs, "finds the quarantine")
		require.NoError(t, rs.NewMutex("in quarantine", hour).Lock())
		require.True(t, isLongOnThird("in quarantine"))
	})
}

func TestHowLongLockWaitsForAServerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 3)
		rs := d.redsync("a")
		took := func(name string, options ...redsync.Option) time.Duration {
			start := time.Now()
			locked(t, rs, name, options...)
			return time.Since(start)
		}

		require.Zero(t, took("healthy", redsync.WithExpiry(time.Hour)))
		d.At(2).Hang()
		require.Zero(t, took("short"))
		require.Zero(t, took("fails fast", redsync.WithExpiry(time.Hour), redsync.WithFailFast(true)))
		require.Equal(t, time.Second, took("long", redsync.WithExpiry(20*time.Second)))
	})
}

// A program that exits at the error would leave the key for the whole expiry.
func TestAFailedLockLeavesNoLongKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 3)
		d.At(0).Delay(10 * time.Millisecond)
		d.At(1).Delay(50 * time.Millisecond)
		d.At(2).Delay(50 * time.Millisecond)
		rs := d.redsync("a")
		locked(t, rs, "connects")

		d.At(1).Demote()
		d.At(2).Demote()
		require.ErrorIs(t, rs.NewMutex("job", redsync.WithExpiry(time.Hour)).TryLock(), redlock.ErrNoQuorum)
		require.NotContains(t, d.At(0).Keys(), "job")
	})
}

// An eviction of another key begins a quarantine, and the lock's keys are still there.
func TestExtendInAQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 3)
		a, b, nodes := d.redsync("a"), d.redsync("b"), d.Nodes
		onAll(nodes, func(n *redlocktest.Node) { n.SetMaxMemory(1<<20, "allkeys-lru") })
		m := locked(t, a, "job", redsync.WithExpiry(time.Minute))

		onAll(nodes, func(n *redlocktest.Node) {
			n.Put("page", "text", time.Hour)
			n.Evict("page")
		})
		time.Sleep(2 * time.Second)

		elsewhere := b.NewMutex("job", redsync.WithValue(m.Value()))
		fails(t, redlock.ErrQuarantined)(elsewhere.Extend())
		succeeds(t)(m.Extend())
		succeeds(t)(m.Valid())
		succeeds(t)(elsewhere.Unlock())
		requireKey(t, nodes, "job", "", 0)
	})
}

// One server has the value "mine", one has none, and one is down or has restarted empty.
func TestAMutexDoubtsOnlyItsOwnValue(t *testing.T) {
	for _, fail := range []func(*memnode.Node){(*memnode.Node).Kill, (*memnode.Node).Forget} {
		onDistantNodes(t, func(w *longLock) {
			w.mems[0].Put("job", "mine", time.Minute)
			fail(w.mems[2])

			other := w.mutex("other", redsync.WithValue("other"))
			valid, err := other.Valid()
			require.NoError(w, err)
			require.False(w, valid)
			_, err = other.Extend()
			require.ErrorAs(w, err, new(*redsync.ErrTaken))
			_, err = other.Unlock()
			require.ErrorIs(w, err, redsync.ErrLockAlreadyExpired)

			mine := w.mutex("mine", redsync.WithValue("mine"))
			for _, call := range []func() (bool, error){mine.Valid, mine.Extend, mine.Unlock} {
				ok, err := call()
				require.False(w, ok)
				require.ErrorAs(w, err, new(*redsync.RedisError))
				require.NotErrorIs(w, err, redsync.ErrLockAlreadyExpired)
				require.NotErrorIs(w, err, redlock.ErrHeld)
			}
			require.NotContains(w, w.mems[0].Keys(), "job")
		})
	}
}

// The rival's third server answers after the round is decided, and settles the doubt.
func TestExtendFindsARivalOnASlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 5)
		mems[0].Kill()
		mems[1].Put("lock:job", "mine", time.Minute)
		for _, n := range mems[2:] {
			n.Put("lock:job", "rival", time.Minute)
		}
		mems[4].Delay(5 * time.Millisecond)

		_, err := redsync.Over(locktest.OverMem(t, mems, locktest.NoLog)).NewMutex("job", redsync.WithValue("mine")).Extend()
		require.ErrorAs(t, err, new(*redsync.ErrTaken))
	})
}

func TestExtendStaysInDoubtIfItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.Health(t.Context()).Err())
		mems[0].Put("lock:job", "mine", time.Minute)
		mems[1].Hang()

		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond) // outlasts the round, and not the read after it
		defer cancel()
		_, err := redsync.Over(l).NewMutex("job", redsync.WithValue("mine")).ExtendContext(ctx)
		require.ErrorAs(t, err, new(*redsync.RedisError))
		require.NotErrorIs(t, err, redlock.ErrHeld)
	})
}
