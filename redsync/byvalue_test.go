package redsync_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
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

func TestAValueThatIsOverTakesNothing(t *testing.T) {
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
func TestATicketOfAMutex(t *testing.T) {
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
func TestATicketThatFails(t *testing.T) {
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
