package redsync_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/internal/source"
)

// memory is a deployment in memory, which counts the Lockers that were made over it.
type memory struct {
	*redlocktest.Nodes

	t       *testing.T
	lockers int
}

func newMemory(t *testing.T, n int) *memory {
	_, nodes := redlocktest.NewLocker(t, n, redlock.WithKeyPrefix(""))
	return &memory{Nodes: nodes, t: t}
}

// redsync is a new Redsync over the client of that name.
func (d *memory) redsync(client string) *redsync.Redsync {
	rs := redsync.New(&source.Pool{ID: d.t.Name() + client, Nodes: func(bool) ([]redlock.Node, error) {
		d.lockers++
		return d.Nodes.Nodes(), nil
	}})
	d.t.Cleanup(func() { _ = rs.Close() })
	return rs
}

// request locks and unlocks with a Redsync of its own.
func (d *memory) request(client string) {
	succeeds(d.t)(locked(d.t, d.redsync(client), "job").Unlock())
}

func TestALockerLastsWhileItIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		for range 10 {
			d.request("a")
			time.Sleep(59 * time.Second)
		}

		m := locked(t, d.redsync("a"), "job", redsync.WithExpiry(time.Hour))
		time.Sleep(50 * time.Minute)
		require.NoError(t, m.Lease().Err())
		succeeds(t)(m.Unlock())
		require.Equal(t, 1, d.lockers)

		time.Sleep(61 * time.Second)
		require.NoError(t, m.Lock())
		require.Equal(t, 2, d.lockers)
	})
}

// A program that makes a client for each request would keep a minute's worth of connections.
func TestFewLockersAreIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		held := locked(t, d.redsync("holder"), "held", redsync.WithExpiry(time.Hour))

		// At most 16 Lockers stay idle, so the 17th closes that of client 0, and client 1 still has its own.
		for i := range 17 {
			d.request(fmt.Sprint(i))
			time.Sleep(time.Millisecond)
		}

		d.request("1")
		require.Equal(t, 18, d.lockers, "the holder's, and one for each of 17 clients")
		d.request("0")
		require.Equal(t, 19, d.lockers)
		require.NoError(t, held.Lease().Err())
	})
}

// Programs lock for an hour and forget the mutex, so that something happens once an hour. That takes no memory.
func TestDroppedMutex_IsCollectedAndKeepsItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		value := locked(t, redsync.Over(l), "hourly", redsync.WithExpiry(time.Hour)).Value()
		for tries := 0; l.Health(t.Context()).Leases > 0; tries++ {
			require.Less(t, tries, 1000)
			runtime.GC()
		}
		time.Sleep(59 * time.Minute)
		requireKey(t, nodes, "hourly", value, time.Minute)
	})
}

// Close fails the waiting and later Locks of its own Redsync, and spares the Mutex of another over the same nodes. Closing
// that one too loses the lease, but leaves the key.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		a, b := d.redsync("a"), d.redsync("a")
		m := locked(t, a, "job", redsync.WithExpiry(time.Hour))

		time.AfterFunc(time.Second, func() { _ = b.Close() })
		require.ErrorIs(t, b.NewMutex("job").Lock(), redlock.ErrClosed)
		require.ErrorIs(t, b.NewMutex("free").Lock(), redlock.ErrClosed)
		synctest.Wait() // until that Close has returned
		require.NoError(t, m.Lease().Err())

		require.NoError(t, a.Close())
		require.ErrorIs(t, m.Lease().Err(), redlock.ErrLost)
		requireKey(t, d.Nodes, "job", m.Value(), time.Hour-time.Second)
	})
}

// A server that takes 700 ms is in time by default and with a timeout factor that gives 900 ms, but not with one that
// gives 300 ms. One that takes 6 s is too slow for the default.
func TestHowLongAServerMayTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		d.At(0).Delay(700 * time.Millisecond)
		try := func(name string, options ...redsync.Option) error {
			return d.redsync("a").NewMutex(name, append(options, redsync.WithExpiry(time.Minute))...).TryLock()
		}
		require.NoError(t, try("default"))
		require.NoError(t, try("900 ms", redsync.WithTimeoutFactor(0.015)))
		require.ErrorIs(t, try("300 ms", redsync.WithTimeoutFactor(0.005)), redlock.ErrNoQuorum)

		d.At(0).Delay(6 * time.Second)
		require.ErrorIs(t, try("default, slower"), redlock.ErrNoQuorum)
	})
}

// A holder with one live node of three looks like a rival in a split vote.
func TestTryLockDoesNotTakeTheClientsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 3)
		d.At(0).Put("job", "the holder's value", time.Hour)
		d.At(1).Kill()
		start := time.Now()
		require.ErrorIs(t, d.redsync("a").NewMutex("job").TryLock(), redlock.ErrHeld)
		require.Less(t, time.Since(start), time.Second)
	})
}

// The Locker of the first Unlock has closed during the outage, with the deletes that it owed.
func TestUnlockAgainAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		m := locked(t, d.redsync("a"), "job", redsync.WithExpiry(time.Hour))

		d.At(0).Kill()
		fails(t, redlock.ErrNoQuorum)(m.Unlock())

		time.Sleep(3 * time.Minute)
		d.At(0).Start()
		d.At(0).Put("job", m.Value(), time.Hour)
		time.Sleep(time.Second)

		succeeds(t)(m.Unlock())
		requireKey(t, d.Nodes, "job", "", 0)
	})
}

// busy is a client whose connections are all in use: its first call fails, and the second takes 9 s.
type busy struct {
	goredislib.UniversalClient

	calls int
}

func (c *busy) Eval(_ context.Context, _ string, keys []string, _ ...any) *goredislib.Cmd {
	if c.calls++; c.calls == 1 {
		return goredislib.NewCmdResult(nil, goredislib.ErrPoolTimeout)
	}
	time.Sleep(9 * time.Second)
	return goredislib.NewCmdResult(keys[0], nil)
}

func TestALockThatExpiresDuringTheCheckOfItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMemory(t, 1)
		mutex := func(options ...redsync.Option) *redsync.Mutex {
			nodes := func(bool) ([]redlock.Node, error) { return d.Nodes.Nodes(), nil }
			client := &busy{}
			return over(t, &source.Pool{ID: t.Name(), Client: func() goredislib.UniversalClient { return client }, Nodes: nodes}).NewMutex("job", options...)
		}

		require.ErrorIs(t, mutex().Lock(), redsync.ErrFailed)
		d.At(0).Put("job", "old", time.Second)
		fails(t, redsync.ErrExtendFailed)(mutex(redsync.WithValue("old")).Extend())
	})
}

func TestShutdownWaitsForTheUnlock(t *testing.T) {
	for _, maxHold := range []time.Duration{redlock.Forever, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""), redlock.WithMaxHold(maxHold))
			m := locked(t, redsync.Over(l), "job", redsync.WithExpiry(time.Hour))

			ended := make(chan error, 1)
			go func() { ended <- l.Shutdown(t.Context()) }()
			time.Sleep(time.Minute)

			succeeds(t)(m.Unlock())
			unlocked := time.Now()
			require.NoError(t, <-ended)
			require.Less(t, time.Since(unlocked), time.Second)
			requireKey(t, nodes, "job", "", 0)
		})
	}
}

// Once its own lease has expired, a mutex acts by its value, whatever ended the lease.
func TestUnlockPastTheMaxHoldOfALockThatAnotherMutexExtended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithMaxHold(time.Second))
		m := locked(t, redsync.Over(l), "job")
		succeeds(t)(redsync.Over(l).NewMutex("job", redsync.WithValue(m.Value()), redsync.WithExpiry(time.Hour)).Extend())
		time.Sleep(time.Minute)
		succeeds(t)(m.Unlock())
	})
}

func TestDroppedMutex_IsCollectedPastItsMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithMaxHold(time.Second))
		m := locked(t, redsync.Over(l), "hourly", redsync.WithExpiry(time.Hour))
		time.Sleep(time.Minute)
		runtime.KeepAlive(m)
		for tries := 0; locktest.NodesOf(l).Holds(); tries++ {
			require.Less(t, tries, 1000, "Shutdown would wait for it")
			runtime.GC()
		}
	})
}
