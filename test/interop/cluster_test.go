package interop

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	ours "github.com/redlock-go/redlock/redsync"
	ourgoredis "github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// These tests play a roll-out on a Cluster, where the two libraries meet only at a mutex's plain key.

// rollout is a Cluster of three masters, with a client of each library.
type rollout struct {
	*redisproc.Cluster
	url    string
	client *redis.ClusterClient
	locker *redlock.Locker
	theirs *redsync.Redsync
	ours   *ours.Redsync
}

func newRollout(t *testing.T, replicas int) *rollout {
	t.Helper()

	// No master is replaced unless the test says so.
	r := &rollout{Cluster: locktest.StartCluster(t, 3, replicas, "--cluster-node-timeout", "600000")}
	r.url = "redis+cluster://" + strings.Join(r.Addrs(), ",")
	r.locker = locktest.OverCluster(t, r.Cluster, 3, redlock.WithKeyPrefix(""), locktest.NoLog)
	require.NoError(t, r.locker.InitForce(t.Context()))

	r.client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: r.Addrs()})
	t.Cleanup(func() { _ = r.client.Close() })
	r.theirs = redsync.New(goredis.NewPool(r.client))
	r.ours = closed(t, ours.New(ourgoredis.NewPool(r.client)))
	return r
}

func closed(t *testing.T, rs *ours.Redsync) *ours.Redsync {
	t.Cleanup(func() { _ = rs.Close() })
	return rs
}

func (r *rollout) theirMutex(name string, opts ...redsync.Option) *redsync.Mutex {
	return r.theirs.NewMutex(name, append([]redsync.Option{redsync.WithExpiry(time.Hour)}, opts...)...)
}

func (r *rollout) ourMutex(name string, opts ...ours.Option) *ours.Mutex {
	return r.ours.NewMutex(name, append([]ours.Option{ours.WithExpiry(time.Hour)}, opts...)...)
}

func (r *rollout) slot(t *testing.T, name string) int {
	t.Helper()
	slot, err := r.client.ClusterKeySlot(t.Context(), name).Result()
	require.NoError(t, err)
	return int(slot)
}

func (r *rollout) requirePlain(t *testing.T, name, value string) {
	t.Helper()
	got, err := r.client.Get(t.Context(), name).Result()
	if value == "" {
		require.ErrorIs(t, err, redis.Nil)
		return
	}
	require.NoError(t, err)
	require.Equal(t, value, got)
}

// requireExclusion has each library hold the name in turn.
func (r *rollout) requireExclusion(t *testing.T, rs *ours.Redsync, name string) {
	t.Helper()
	old := r.theirMutex(name)
	m := rs.NewMutex(name, ours.WithExpiry(time.Hour), ours.WithTries(3), ours.WithRetryDelay(time.Millisecond))

	require.NoError(t, old.TryLock())
	requireTaken(t, m.TryLock())
	requireTaken(t, m.Lock())
	succeeds(t, old.Unlock)

	require.NoError(t, m.Lock())
	require.Error(t, old.TryLock())
	r.requirePlain(t, name, m.Value())
	require.Greater(t, r.client.PTTL(t.Context(), name).Val(), time.Until(m.Until()))

	succeeds(t, m.Extend)
	succeeds(t, m.Valid)
	succeeds(t, m.Unlock)
	r.requirePlain(t, name, "")
}

func requireTaken(t *testing.T, err error) {
	t.Helper()
	var taken *ours.ErrTaken
	require.ErrorAs(t, err, &taken)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

func succeeds(t *testing.T, call func() (bool, error)) {
	t.Helper()
	ok, err := call()
	require.NoError(t, err)
	require.True(t, ok)
}

func errorOf(_ bool, err error) error { return err }

func TestCluster_TheLibrariesExcludeEachOther(t *testing.T) {
	testmain.Long(t)
	r := newRollout(t, 0)

	t.Run("with any name and pool", func(t *testing.T) {
		for _, rs := range []*ours.Redsync{r.ours, closed(t, ours.New(ours.Address(r.url))), ours.Over(r.locker)} {
			for _, name := range []string{"job", "{user:1}:job", "a{}b", "}{", "{", "a{b}{c}", "\xff\x00 \n"} {
				r.requireExclusion(t, rs, name)
			}
		}
		require.NoError(t, r.client.ForEachMaster(t.Context(), func(ctx context.Context, c *redis.Client) error {
			assert.Empty(t, c.Keys(ctx, "*redlock:y:*").Val(), "an unlock deletes the note")
			return c.ScriptFlush(ctx).Err()
		}))
		r.requireExclusion(t, r.ours, "job")
	})

	t.Run("with one value on both sides", func(t *testing.T) {
		constant := func() (string, error) { return "1", nil }
		old := r.theirMutex("same", redsync.WithGenValueFunc(constant))
		require.NoError(t, old.TryLock())

		requireTaken(t, r.ourMutex("same", ours.WithGenValueFunc(constant)).TryLock())
		r.requirePlain(t, "same", "1")
	})

	t.Run("under contention", func(t *testing.T) {
		type mutex interface {
			Lock() error
			Unlock() (bool, error)
		}
		var holders atomic.Int32
		var wg sync.WaitGroup
		for range 3 {
			for _, m := range []mutex{
				r.theirMutex("busy", redsync.WithTries(1e6), redsync.WithRetryDelay(time.Millisecond)),
				r.ourMutex("busy", ours.WithTries(1e6), ours.WithRetryDelay(time.Millisecond), ours.WithExpiry(expiry)),
			} {
				wg.Go(func() {
					for range 30 {
						assert.NoError(t, m.Lock()) //nolint:testifylint // require may only end the test's own goroutine
						assert.EqualValues(t, 1, holders.Add(1))
						time.Sleep(time.Millisecond)
						holders.Add(-1)
						assert.NoError(t, errorOf(m.Unlock()))
					}
				})
			}
		}
		wg.Wait()
	})

	t.Run("a name cannot reach the keys of a bucket", func(t *testing.T) {
		const name = "{b0-2580}redlock:quarantine:"
		m := r.ourMutex(name)
		require.NoError(t, m.TryLock())
		r.requirePlain(t, name, "")
		succeeds(t, m.Unlock)
	})

	t.Run("a key of another type is no holder", func(t *testing.T) {
		require.NoError(t, r.client.HSet(t.Context(), "data", "a", "b").Err())
		m := r.ourMutex("data")
		require.NoError(t, m.TryLock())
		succeeds(t, m.Unlock)
		require.Equal(t, "b", r.client.HGet(t.Context(), "data", "a").Val())
	})
}

func TestCluster_AValuePassesBetweenTheLibraries(t *testing.T) {
	testmain.Long(t)
	r := newRollout(t, 0)

	t.Run("their lock, our unlock", func(t *testing.T) {
		old := r.theirMutex("a")
		require.NoError(t, old.TryLock())
		requireTaken(t, errorOf(r.ourMutex("a", ours.WithValue("wrong")).Unlock()))
		requireTaken(t, errorOf(r.ourMutex("a", ours.WithValue("wrong")).Extend()))

		m := r.ourMutex("a", ours.WithValue(old.Value()))
		succeeds(t, m.Valid)
		succeeds(t, m.Unlock)
		r.requirePlain(t, "a", "")
	})

	t.Run("their lock, our extend", func(t *testing.T) {
		old := r.theirMutex("b", redsync.WithExpiry(time.Minute))
		require.NoError(t, old.TryLock())

		m := r.ourMutex("b", ours.WithValue(old.Value()))
		succeeds(t, m.Extend)
		require.Greater(t, r.client.PTTL(t.Context(), "b").Val(), time.Until(m.Until()))
		_, err := r.locker.TryAcquire(t.Context(), "b")
		require.ErrorIs(t, err, redlock.ErrHeld, "it has the votes now")

		succeeds(t, r.ourMutex("b", ours.WithValue(old.Value()), ours.WithExpiry(time.Second)).Extend)
		require.Greater(t, r.client.PTTL(t.Context(), "b").Val(), time.Until(m.Until()), "an extend never shortens")
		succeeds(t, m.Unlock)
	})

	t.Run("our lock, their extend", func(t *testing.T) {
		m := r.ourMutex("c", ours.WithExpiry(expiry))
		require.NoError(t, m.TryLock())
		succeeds(t, r.theirMutex("c", redsync.WithValue(m.Value())).Extend)

		require.NoError(t, m.Lease().Release(t.Context())) // as if the votes had expired
		requireTaken(t, r.ourMutex("c").TryLock())
	})

	t.Run("WithSetNXOnExtend", func(t *testing.T) {
		old := r.theirMutex("d")
		require.NoError(t, old.TryLock())
		m := r.ourMutex("d", ours.WithValue("mine"), ours.WithSetNXOnExtend())
		requireTaken(t, errorOf(m.Extend()))
		succeeds(t, old.Unlock)

		other := r.ourMutex("d")
		require.NoError(t, other.Lock(), "the refused extend has left no votes")
		succeeds(t, other.Unlock)

		succeeds(t, m.Extend)
		require.Error(t, old.TryLock())
		succeeds(t, m.Unlock)
	})
}

func TestCluster_OnlyAnotherHoldersKeyRefuses(t *testing.T) {
	testmain.Long(t)
	r := newRollout(t, 0)
	locked := func(t *testing.T) *ours.Mutex {
		t.Helper()
		m := r.ourMutex(t.Name())
		require.NoError(t, m.TryLock())
		return m
	}

	t.Run("a lost key comes back", func(t *testing.T) {
		m := locked(t)
		require.NoError(t, r.client.Del(t.Context(), t.Name()).Err())

		succeeds(t, m.Valid)
		succeeds(t, m.Extend)
		r.requirePlain(t, t.Name(), m.Value())
		require.NoError(t, r.client.Del(t.Context(), t.Name()).Err())
		succeeds(t, m.Unlock)
	})

	t.Run("a second holder is reported", func(t *testing.T) {
		for _, call := range []func(*ours.Mutex){
			func(m *ours.Mutex) { requireTaken(t, errorOf(m.Unlock())) },
			func(m *ours.Mutex) {
				requireTaken(t, errorOf(m.Extend()))
				require.Negative(t, time.Until(m.Until()))
			},
			func(m *ours.Mutex) {
				valid, err := m.Valid()
				require.NoError(t, err)
				require.False(t, valid)
			},
		} {
			m := r.ourMutex(t.Name())
			require.NoError(t, m.Lock())
			require.NoError(t, r.client.Del(t.Context(), t.Name()).Err())
			old := r.theirMutex(t.Name())
			require.NoError(t, old.TryLock())

			call(m)
			succeeds(t, old.Unlock)
		}
	})

	t.Run("a leftover is replaced", func(t *testing.T) {
		require.NoError(t, locked(t).Lease().Release(t.Context())) // the votes alone, as 0.8 does it

		m := locked(t)
		r.requirePlain(t, t.Name(), m.Value())
		succeeds(t, m.Unlock)
	})

	t.Run("Break deletes the key of either library", func(t *testing.T) {
		m := locked(t)
		require.ErrorIs(t, r.locker.Break(t.Context(), t.Name(), "wrong"), redlock.ErrHeld)
		r.requirePlain(t, t.Name(), m.Value())

		require.NoError(t, r.locker.Break(t.Context(), t.Name(), m.Value()))
		r.requirePlain(t, t.Name(), "")
		require.ErrorIs(t, errorOf(m.Extend()), ours.ErrExtendFailed)

		old := r.theirMutex(t.Name())
		require.NoError(t, old.TryLock())
		require.NoError(t, r.locker.Break(t.Context(), t.Name(), old.Value()))
		r.requirePlain(t, t.Name(), "")
	})
}

func TestCluster_AMutexOutlivesTheMasterOfItsPlainKey(t *testing.T) {
	testmain.Long(t)

	// cycle uses a mutex that was locked before the fault, and then a new one.
	cycle := func(t *testing.T, r *rollout, before *ours.Mutex) {
		t.Helper()
		succeeds(t, before.Extend)
		succeeds(t, before.Unlock)

		m := r.ourMutex("job")
		require.NoError(t, m.Lock())
		succeeds(t, m.Extend)
		succeeds(t, m.Unlock)
	}
	start := func(t *testing.T, replicas int) (*rollout, *ours.Mutex, *redisproc.Server) {
		t.Helper()
		r := newRollout(t, replicas)
		m := r.ourMutex("job")
		require.NoError(t, m.Lock())
		return r, m, r.Owner(t.Context(), r.slot(t, "job"))
	}

	t.Run("hung", func(t *testing.T) {
		r, m, master := start(t, 0)
		master.Stop()
		cycle(t, r, m)

		master.Cont()
		require.NoError(t, r.ourMutex("job").Lock())
	})

	t.Run("down, and back with the key", func(t *testing.T) {
		r, m, master := start(t, 0)
		admin := redistest.Admin(t, master)
		require.NoError(t, admin.Save(t.Context()).Err())
		master.Kill()
		cycle(t, r, m)

		require.NoError(t, master.Restart(t.Context(), false))
		require.Eventually(t, func() bool { return admin.Get(t.Context(), "job").Val() == m.Value() }, redisproc.Patience, 10*time.Millisecond)
		require.NoError(t, r.ourMutex("job").TryLock())
	})

	t.Run("failed over", func(t *testing.T) {
		r, m, master := start(t, 1)
		for i, s := range r.Masters {
			if s == master {
				require.NoError(t, r.Failover(t.Context(), r.Replicas[i][0]))
			}
		}

		cycle(t, r, m)
		r.requireExclusion(t, r.ours, "job")
	})

	t.Run("resharded", func(t *testing.T) {
		r, m, master := start(t, 0)
		target := r.Masters[0]
		if target == master {
			target = r.Masters[1]
		}

		require.NoError(t, r.Migrate(t.Context(), r.slot(t, "job"), master, target, func(step string) {
			succeeds(t, m.Extend)
			r.requireExclusion(t, r.ours, "{job}"+step)
		}))
		cycle(t, r, m)
		r.requireExclusion(t, r.ours, "job")
	})
}

func TestCluster_AMissingRightToThePlainKeyIsNamed(t *testing.T) {
	testmain.Long(t)
	r := newRollout(t, 0)
	allow := func(rules ...any) {
		for _, s := range r.Masters {
			require.NoError(t, redistest.Admin(t, s).Do(t.Context(), append([]any{"acl", "setuser", "app"}, rules...)...).Err())
		}
	}
	allow("on", ">secret", "~{b*}*", "allchannels", "+@all", "-asking")

	l, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: r.Addrs(), Username: "app", Password: "secret"}, 3), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))
	const rules = "~lock:* +asking"

	m := ours.Over(l).NewMutex("job", ours.WithExpiry(time.Hour))
	err = m.Lock()
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, rules)

	// The mutex has left no votes, and another kind of lock needs no such right.
	lease, err := l.TryAcquire(t.Context(), "job", redlock.WithoutRenewal())
	require.NoError(t, err)
	require.NoError(t, l.Break(t.Context(), "job", lease.Token()))

	allow("~lock:*", "+asking")
	require.NoError(t, m.Lock())
	r.requirePlain(t, "lock:job", m.Value())

	allow("resetkeys", "~{b*}*")
	require.ErrorContains(t, l.Break(t.Context(), "job", m.Value()), rules)
}
