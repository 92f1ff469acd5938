package redsync_test

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func ExampleNew() {
	client := goredislib.NewClient(&goredislib.Options{Addr: "localhost:6379"})
	defer client.Close()

	pool := goredis.NewPool(client)
	rs := redsync.New(pool)
	mutex := rs.NewMutex("my-global-mutex")

	fmt.Println(mutex.Name())
	// Output: my-global-mutex
}

// two are a Redsync of each of two processes, and their nodes.
func two(t *testing.T) (a, b *redsync.Redsync, nodes *redlocktest.Nodes) {
	l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
	return redsync.Over(l), redsync.Over(nodes.NewLocker(t, redlock.WithKeyPrefix(""))), nodes
}

// An expiry above the max TTL holds as long as the process lives, and no longer than it says.
func TestALongExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := a.NewMutex("job", redsync.WithExpiry(10*time.Minute))
		other := b.NewMutex("job")
		start := time.Now()
		require.NoError(t, m.Lock())
		time.Sleep(9 * time.Minute)
		require.ErrorIs(t, other.TryLock(), redlock.ErrHeld)
		require.Greater(t, time.Until(m.Until()), 5*time.Second)
		time.Sleep(55 * time.Second)
		require.False(t, m.Until().After(start.Add(10*time.Minute)), "the end is known")
		ok, err := m.Extend()
		require.NoError(t, err)
		require.True(t, ok)
		time.Sleep(9 * time.Minute)
		require.ErrorIs(t, other.TryLock(), redlock.ErrHeld)
		time.Sleep(61 * time.Second)
		require.NoError(t, other.TryLock())
		valid, err := m.Valid()
		require.NoError(t, err)
		require.False(t, valid)
		ok, err = m.Extend()
		require.ErrorIs(t, err, redsync.ErrExtendFailed)
		require.False(t, ok)
		ok, err = m.Unlock()
		require.ErrorIs(t, err, redsync.ErrLockAlreadyExpired)
		require.False(t, ok)
	})
}

// Programs lock for an hour and forget the mutex, so that something happens once an hour.
func TestALockThatIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		require.NoError(t, a.NewMutex("hourly", redsync.WithExpiry(time.Hour)).Lock())
		other := b.NewMutex("hourly")
		for range 5 {
			runtime.GC()
			time.Sleep(11 * time.Minute)
			require.ErrorIs(t, other.TryLock(), redlock.ErrHeld)
		}
		time.Sleep(6 * time.Minute)
		require.NoError(t, other.TryLock())
	})
}

// Lock waits for as long as redsync's tries take, and is woken by a release.
func TestHowLongLockWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := a.NewMutex("job", redsync.WithExpiry(time.Minute))
		require.NoError(t, m.Lock())
		start := time.Now()
		waits := b.NewMutex("job", redsync.WithTries(11), redsync.WithRetryDelay(time.Second))
		require.ErrorIs(t, waits.Lock(), redlock.ErrHeld)
		require.Equal(t, 10*time.Second, time.Since(start).Round(time.Second))

		time.AfterFunc(1500*time.Millisecond, func() {
			ok, err := m.Unlock()
			require.NoError(t, err)
			require.True(t, ok)
		})
		start = time.Now()
		require.NoError(t, waits.Lock())
		require.Less(t, time.Since(start), 1600*time.Millisecond)
		_, err := waits.Unlock()
		require.NoError(t, err)

		require.NoError(t, m.Lock())
		waits = b.NewMutex("job", redsync.WithTries(1<<30))
		start = time.Now()
		require.NoError(t, waits.Lock())
		require.Equal(t, time.Minute, time.Since(start).Round(time.Second))
	})
}

func TestServersThatAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := a.NewMutex("job")
		require.NoError(t, m.Lock())
		for i := range 2 {
			nodes.At(i).Kill()
		}
		ok, err := m.Unlock()
		require.False(t, ok)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		err = m.TryLock()
		var silent *redsync.RedisError
		require.ErrorAs(t, err, &silent)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// What is wrong with the pools is said by each call, and names the pool.
func TestPoolsThatCannotBe(t *testing.T) {
	ring := goredislib.NewRing(&goredislib.RingOptions{Addrs: map[string]string{"a": "127.0.0.1:1"}})
	defer ring.Close()
	for name, pools := range map[string]*redsync.Redsync{
		"*redis.Ring": redsync.New(goredis.NewPool(ring)),
		"nil client":  redsync.New(goredis.NewPool((*goredislib.Client)(nil))),
		"node":        redsync.New(),
	} {
		m := pools.NewMutex("job")
		require.ErrorIs(t, m.LockContext(context.Background()), redlock.ErrConfig)
		require.ErrorContains(t, m.Lock(), name)
		_, err := m.Unlock()
		require.ErrorIs(t, err, redlock.ErrConfig)
		_, err = m.Extend()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NoError(t, pools.Close())
	}
}

// A drift factor takes no more from Until than its share of what the servers hold.
func TestDriftOfALongExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, _ := two(t)
		m := a.NewMutex("job", redsync.WithExpiry(time.Hour), redsync.WithDriftFactor(0.02))
		require.NoError(t, m.Lock())
		require.Equal(t, 9800*time.Millisecond, time.Until(m.Until()).Round(10*time.Millisecond))
	})
}

// Programs say "for ever" by a huge number of tries, also with no delay between them.
func TestTriesWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		require.NoError(t, a.NewMutex("job").Lock())
		synctest.Wait() // for the last node: where no wake-up can come, tries without delay let no virtual time pass
		asked := 0
		m := b.NewMutex("job", redsync.WithTries(math.MaxInt), redsync.WithRetryDelayFunc(func(int) time.Duration {
			if asked++; asked > 100_000 {
				t.Fatal("it counts all tries before the first")
			}
			return 0
		}))
		require.NoError(t, m.Lock())
	})
}

func TestALockThatWasTakenElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := a.NewMutex("job")
		require.NoError(t, m.Lock())
		for value, want := range map[string]bool{m.Value(): true, "another": false, "": false} {
			valid, err := b.NewMutex("job", redsync.WithValue(value)).Valid()
			require.NoError(t, err)
			require.Equal(t, want, valid)
		}
		_, err := b.NewMutex("job", redsync.WithValue(m.Value())).Extend()
		require.ErrorIs(t, err, redsync.ErrExtendFailed)
		require.ErrorContains(t, err, "Lease.Ticket")
	})
}
