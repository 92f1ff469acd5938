package redsync_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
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

func ExampleAddress() {
	rs := redsync.New(redsync.Address("redis://localhost:6379/0"))
	defer rs.Close()

	fmt.Println(rs.NewMutex("my-global-mutex").Name())
	// Output: my-global-mutex
}

// succeeds checks the results of an Unlock, Extend or Valid.
func succeeds(t *testing.T) func(bool, error) {
	return func(ok bool, err error) {
		t.Helper()
		require.NoError(t, err)
		require.True(t, ok)
	}
}

// fails checks them for a failure; with nil, for a Valid that is false.
func fails(t *testing.T, want error) func(bool, error) {
	return func(ok bool, err error) {
		t.Helper()
		require.ErrorIs(t, err, want)
		require.False(t, ok)
	}
}

// locked returns a mutex that holds its lock on every node that is up.
func locked(t *testing.T, rs *redsync.Redsync, name string, options ...redsync.Option) *redsync.Mutex {
	t.Helper()
	m := rs.NewMutex(name, options...)
	require.NoError(t, m.Lock())
	synctest.Wait()
	return m
}

// requireKey checks the value of a key on all nodes, and how long it stands. "" and 0 are no key.
func requireKey(t *testing.T, nodes *redlocktest.Nodes, key, value string, left time.Duration) {
	t.Helper()
	synctest.Wait()
	for i := range nodes.Len() {
		got, ttl, _ := nodes.At(i).Get(key)
		require.Equal(t, value, got)
		require.Equal(t, left, ttl.Round(time.Second))
	}
}

// onAll does something to every node.
func onAll(nodes *redlocktest.Nodes, do func(*redlocktest.Node)) {
	for i := range nodes.Len() {
		do(nodes.At(i))
	}
}

// two are a Redsync of each of two processes, and their nodes.
func two(t *testing.T) (a, b *redsync.Redsync, nodes *redlocktest.Nodes) {
	l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
	return redsync.Over(l), redsync.Over(nodes.NewLocker(t, redlock.WithKeyPrefix(""))), nodes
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
		require.Equal(t, 10*time.Second, time.Since(start).Round(time.Second), "the ten delays between eleven tries")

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

// With two of three nodes dead, Unlock and TryLock fail with ErrNoQuorum, and the errors of TryLock and Valid contain a
// RedisError.
func TestServersThatAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, nodes := two(t)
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

		valid, err := b.NewMutex("job", redsync.WithValue(m.Value())).Valid()
		require.False(t, valid)
		require.ErrorAs(t, err, &silent)
	})
}

// The drift factor applies to the whole expiry: Until is 2 % short of the hour.
func TestDriftOfALongExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, _ := two(t)
		m := a.NewMutex("job", redsync.WithExpiry(time.Hour), redsync.WithDriftFactor(0.02))
		require.NoError(t, m.Lock())
		require.Equal(t, time.Hour*98/100, time.Until(m.Until()).Round(10*time.Millisecond))
	})
}

// Programs say "for ever" by a huge number of tries, also with no delay between them.
func TestLock_CountsHugeTriesOneByOne(t *testing.T) {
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

// The whole expiry stands on the servers, so the lock outlasts a cut, and the exit of its process.
func TestALongExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		other := redsync.Over(nodes.NewLocker(t, redlock.WithKeyPrefix(""))).NewMutex("job")
		m := locked(t, redsync.Over(l), "job", redsync.WithExpiry(10*time.Minute))
		requireKey(t, nodes, "job", m.Value(), 10*time.Minute)
		until := m.Until()
		require.Equal(t, 10*time.Minute*99/100, time.Until(until).Round(time.Second), "the expiry, less the drift")

		onAll(nodes, (*redlocktest.Node).Hang)
		fails(t, redlock.ErrNoQuorum)(m.Extend())
		time.Sleep(time.Minute)
		onAll(nodes, (*redlocktest.Node).Resume)
		time.Sleep(time.Minute)
		require.Equal(t, until, m.Until())
		require.ErrorIs(t, other.TryLock(), redlock.ErrHeld)

		succeeds(t)(m.Extend())
		requireKey(t, nodes, "job", m.Value(), 10*time.Minute)

		// The lock outlasts its Locker, and is free once the 6 s of drift after Until are over.
		require.NoError(t, l.Close())
		time.Sleep(time.Until(m.Until()))
		require.ErrorIs(t, other.TryLock(), redlock.ErrHeld)
		time.Sleep(7 * time.Second)
		require.NoError(t, other.TryLock())
	})
}

// The largest Duration as an expiry does not overflow: Until is more than nine years away.
func TestAnExpiryWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, _ := two(t)
		require.Greater(t, time.Until(locked(t, a, "job", redsync.WithExpiry(math.MaxInt64)).Until()), 9*365*24*time.Hour)
	})
}

// After its expiry a Mutex is not valid, and Extend and Unlock fail. Unlock's error contains ErrTaken only once another
// holds the lock, whose key stays.
func TestALockThatHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, nodes := two(t)
		m := locked(t, a, "job")
		time.Sleep(9 * time.Second)
		fails(t, nil)(m.Valid())
		ok, err := m.Extend()
		fails(t, redsync.ErrExtendFailed)(ok, err)
		require.IsType(t, &redsync.ErrTaken{}, err) //nolint:testifylint // programs assert the type itself
		requireKey(t, nodes, "job", "", 0)

		var taken *redsync.ErrTaken
		ok, err = m.Unlock()
		fails(t, redsync.ErrLockAlreadyExpired)(ok, err)
		require.NotErrorAs(t, err, &taken)

		next := locked(t, b, "job")
		ok, err = m.Unlock()
		fails(t, redsync.ErrLockAlreadyExpired)(ok, err)
		require.ErrorAs(t, err, &taken)
		requireKey(t, nodes, "job", next.Value(), 8*time.Second)
	})
}

// A waiter of the same process gets a value and an expiry of its own, and not the rest of its predecessor's.
func TestNoLockIsHandedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix("")) // of three, the release may reach one after the waiter
		a, hour := redsync.Over(l), redsync.WithExpiry(time.Hour)
		m, next := locked(t, a, "job", hour), a.NewMutex("job", hour)
		time.AfterFunc(2*time.Second, func() { _, _ = m.Unlock() })
		require.NoError(t, next.Lock())
		require.NotEqual(t, m.Value(), next.Value())
		requireKey(t, nodes, "job", next.Value(), time.Hour)
	})
}

// All callers stand in their line before the first has won, so none of them was ever refused.
func TestLock_WakesEachOfSimultaneousCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		onAll(nodes, func(n *redlocktest.Node) { n.Delay(time.Millisecond) })

		start := time.Now()
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				m := a.NewMutex("job", redsync.WithExpiry(time.Hour))
				lockErr := m.Lock()
				time.Sleep(10 * time.Millisecond)
				_, err := m.Unlock()
				assert.NoError(t, errors.Join(lockErr, err))
			})
		}
		all.Wait()

		require.Less(t, time.Since(start), 500*time.Millisecond, "each is woken, and waits for no poll")
	})
}

// The options of a given Locker are for new grants. An Extend by value is none.
func TestExtendByValueOverALockerWithOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""), redlock.WithFencing(), redlock.WithOncePer(time.Hour))
		m := locked(t, redsync.Over(l), "job")
		require.NotZero(t, m.Lease().Fence())
		succeeds(t)(redsync.Over(l).NewMutex("job", redsync.WithValue(m.Value())).Extend())
	})
}

// A client that lists a retired node keeps its leases, and gets no new one.
func TestNoNewLockBesideARetiredNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		retiring, err := redlock.New(nodes.Nodes()[:1], redlock.WithKeyPrefix(""))
		require.NoError(t, err)
		defer retiring.Close()

		locked(t, a, "connects")
		require.NoError(t, retiring.Retire(t.Context()))
		_ = a.NewMutex("finds the seal").TryLock()
		synctest.Wait()

		require.ErrorIs(t, a.NewMutex("job").TryLock(), redlock.ErrConfig)
		fails(t, redlock.ErrConfig)(a.NewMutex("job", redsync.WithValue("old"), redsync.WithSetNXOnExtend()).Extend())
	})
}

// The quarantine of new servers begins when all have answered.
func TestLock_DoesNotWaitForAQuarantineWithUnknownEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.NewNodes(3)
		nodes.At(0).Kill()
		start := time.Now()
		require.ErrorIs(t, redsync.Over(nodes.NewLocker(t)).NewMutex("job").Lock(), redlock.ErrQuarantined)
		require.Less(t, time.Since(start), 8*time.Second)
	})
}

func TestLockSitsOutAQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tries := range []int{1, 32} {
			a, _, nodes := two(t) // anew: the third node may still be in quarantine, where nobody would see its second flush
			m := a.NewMutex("job", redsync.WithTries(tries))
			onAll(nodes, (*redlocktest.Node).Flush)

			start := time.Now()
			require.ErrorIs(t, m.TryLock(), redlock.ErrQuarantined)
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			require.Same(t, redsync.ErrFailed, m.LockContext(ctx))
			cancel()

			require.NoError(t, m.Lock())
			require.Equal(t, 12*time.Second, time.Since(start).Round(time.Second))
		}
	})
}

// Programs compare ErrFailed with ==.
func TestDoneContext_FailsLockButNotUnlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := locked(t, a, "job")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		require.Same(t, redsync.ErrFailed, b.NewMutex("job").LockContext(ctx))
		err := b.NewMutex("job").TryLockContext(ctx)
		require.ErrorIs(t, err, redsync.ErrFailed)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		succeeds(t)(b.NewMutex("job", redsync.WithValue(m.Value())).UnlockContext(ctx))
	})
}

func TestGenValueFunc_ChoosesTheValueOrFailsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, nodes := two(t)
		made := 0
		counted := redsync.WithGenValueFunc(func() (string, error) { made++; return fmt.Sprint("request ", made), nil })
		locked(t, a, "job", counted)
		requireKey(t, nodes, "job", "request 1", 8*time.Second)
		require.Equal(t, "request 2", locked(t, b, "job", counted, redsync.WithTries(100)).Value())
		succeeds(t)(a.NewMutex("job", redsync.WithValue("request 2")).Unlock())

		for _, bad := range []string{"", "reserved:1", string(make([]byte, 513))} {
			require.ErrorIs(t, a.NewMutex("job", valued(bad)).Lock(), redlock.ErrConfig)
		}
		failure := errors.New("no value")
		require.Same(t, failure, a.NewMutex("job", redsync.WithGenValueFunc(func() (string, error) { return "", failure })).Lock())
	})
}

func valued(value string) redsync.Option {
	return redsync.WithGenValueFunc(func() (string, error) { return value, nil })
}

// An acquire with a label would take the holder's key for its own.
func TestAnEqualValueIsNoGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""), redlock.WithLabel("host"))
		locked(t, redsync.Over(l), "job", valued("same"))
		require.ErrorIs(t, redsync.Over(l).NewMutex("job", valued("same")).TryLock(), redlock.ErrHeld)
		requireKey(t, nodes, "job", "same", 8*time.Second)
	})
}

// A delete that had no answer is not made good later, when the value may be another holder's.
func TestNoLateDeleteOfAValueThatRecurs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix(""))
		m := locked(t, redsync.Over(l), "job", valued("same"))

		nodes.At(0).LoseReplies(true)
		fails(t, redlock.ErrNoQuorum)(m.Unlock())
		nodes.At(0).Put("job", "same", time.Hour)
		nodes.At(0).LoseReplies(false)

		time.Sleep(time.Minute)
		locked(t, redsync.Over(l), "another")
		requireKey(t, nodes, "job", "same", 59*time.Minute)
	})
}
