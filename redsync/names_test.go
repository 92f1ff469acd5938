package redsync_test

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

// requireLockable takes all names through the life of a lock. The keys may be evicted meanwhile.
func requireLockable(t *testing.T, holder, rival *redlock.Locker, names []string, evict func(name string)) {
	t.Helper()
	expiry := redsync.WithExpiry(time.Minute)
	values := make(map[string]string)
	for _, name := range names {
		m := redsync.Over(holder).NewMutex(name, expiry)
		require.NoError(t, m.Lock())
		values[name] = m.Value()
		evict(name)
	}

	all, err := rival.Held(t.Context(), "id:*")
	require.NoError(t, err)
	require.Len(t, all, len(names))

	for _, s := range all {
		evict(s.Name)
		next := redsync.Over(rival).NewMutex(s.Name)
		err := next.TryLock()
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.True(t, diag.IsText(err.Error()), "%q", err)

		byValue := func() *redsync.Mutex {
			return redsync.Over(holder).NewMutex(s.Name, expiry, redsync.WithValue(values[s.Name]))
		}
		succeeds(t)(byValue().Valid())
		succeeds(t)(byValue().Extend())
		succeeds(t)(byValue().Unlock())

		valid, err := byValue().Valid()
		require.NoError(t, err, "the name is meant, although nothing is stored under it")
		require.False(t, valid)

		require.NoError(t, next.Lock())
		succeeds(t)(next.Unlock())
	}
}

func TestANameMayHaveAnyBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		requireLockable(t, l, nodes.NewLocker(t), locktest.NamesFromData(), func(string) {})

		require.ErrorIs(t, redsync.Over(l).NewMutex(strings.Repeat("x", 4097)).Lock(), redlock.ErrConfig)
	})
}

// Names with arbitrary bytes can be locked, listed, extended and unlocked on a Cluster, and in cache mode even if their
// keys are evicted.
func TestNamesOnRealServers(t *testing.T) {
	testmain.Long(t)
	names, cacheMode := locktest.NamesFromData(), redlock.WithCacheMode()

	t.Run("cache mode", func(t *testing.T) {
		servers := redistest.Start(t, 1, redisproc.Options{})
		l, admin := locktest.OverServers(t, servers, cacheMode, redlock.WithFencing()), redistest.Admin(t, servers[0])
		require.NoError(t, l.InitForce(t.Context()))
		requireLockable(t, l, locktest.OverServers(t, servers, cacheMode), names[1:], func(name string) {
			require.EqualValues(t, 1, admin.Del(t.Context(), locktest.DefaultPrefix+name).Val())
		})
	})
	t.Run("Cluster", func(t *testing.T) {
		c := locktest.StartCluster(t, 3, 0)
		l := locktest.OverCluster(t, c, 3)
		require.NoError(t, l.InitForce(t.Context()))
		requireLockable(t, l, locktest.OverCluster(t, c, 3), names, func(string) {})
	})
}

func TestAReleaseWakesTheWaiterOfAnyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		for _, name := range locktest.NamesFromData() {
			m, start := locked(t, a, name), time.Now()
			time.AfterFunc(time.Second, func() { _, _ = m.Unlock() })

			require.NoError(t, b.NewMutex(name, redsync.WithRetryDelay(time.Minute)).Lock())
			require.Less(t, time.Since(start), 1100*time.Millisecond)
		}
	})
}

// The line of a multi-lock goes by its names, with line feeds between them.
func TestANameIsNotTakenForAMultiLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		_, err := nodes.NewLocker(t).Acquire(t.Context(), "a")
		require.NoError(t, err)
		m := locked(t, redsync.Over(l), "a\nb")

		go func() {
			_, err := l.AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithWait(2*time.Second))
			assert.ErrorIs(t, err, redlock.ErrHeld)
		}()
		time.AfterFunc(time.Second/2, func() { _, _ = m.Unlock() })

		require.NoError(t, redsync.Over(l).NewMutex("a\nb").Lock())
		time.Sleep(3 * time.Second)
	})
}

func TestCacheModeRefusesALineFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithCacheMode())
		m := redsync.Over(l).NewMutex("a\nb", redsync.WithValue("v"))

		require.ErrorContains(t, m.Lock(), "no line feed in cache mode")
		fails(t, redlock.ErrConfig)(m.Extend())
		fails(t, redlock.ErrConfig)(m.Unlock())
		require.ErrorIs(t, l.Break(t.Context(), "a\nb", "v"), redlock.ErrConfig)
	})
}

func TestAMoveToCacheModeKeepsLineFeedsOutOfTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithFencing(), redlock.WithCrashPause(time.Hour))
		locked(t, redsync.Over(l), "a\nf")
		locked(t, redsync.Over(l), "b")
		require.NoError(t, l.Close())
		time.Sleep(time.Minute)

		cached := nodes.NewLocker(t, redlock.WithCacheMode())
		require.NoError(t, cached.Reseal(t.Context()))

		var kept []string
		set := locktest.NodesOf(cached)
		require.NoError(t, set.ReadLedgers(t.Context(), set.SealSites, func(_ *node.Voter, keys []string) error {
			kept = append(kept, keys...)
			return nil
		}))
		require.Equal(t, []string{backend.CrashPrefix + "lock:b"}, kept)
	})
}

func TestANameThatIsNotTextGetsNoTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := locked(t, a, "a\xff")

		_, err := m.Lease().Ticket(t.Context(), time.Hour)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NoError(t, m.Lease().Err())
		succeeds(t)(b.NewMutex(m.Name(), redsync.WithValue(m.Value())).Unlock())
	})
}

func TestNamesStayTextInErrorsAndTheLog(t *testing.T) {
	const name, quoted = "a\n\xff", `"a\n\xff"`
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l, nodes := redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix(""), redlock.WithLogger(slog.New(slog.NewJSONHandler(&log, nil))))
		m := locked(t, redsync.Over(l), name)
		require.ErrorContains(t, m.LockContext(m.Lease().Context()), quoted)
		succeeds(t)(m.Unlock())

		var cause *redlock.QuorumError
		nodes.At(0).Put(name, "foreign", 0)
		require.ErrorAs(t, m.TryLock(), &cause)
		require.ErrorContains(t, cause, "key "+quoted+" has no TTL")
		nodes.At(0).PutList(name)
		require.ErrorAs(t, m.TryLock(), &cause)
		require.ErrorContains(t, cause, "key "+quoted+" is a list")

		require.ErrorIs(t, m.Lock(), redlock.ErrHeld)
		require.Contains(t, log.String(), `"name":`+strconv.Quote(quoted))
	})

	require.EqualError(t, redsync.RedisError{Err: backend.RefusalError("NOPERM " + name)}, `node #0: NOPERM a\n\xff`)
}
