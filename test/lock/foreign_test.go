package lock_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/redlocktest"
)

// P11: what stands on the nodes is what redsync and redislock write.
func TestP11_Acquire_StoresTheBareTokenUnderTheBareName(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "orders:7")
		require.NoError(t, err)
		synctest.Wait()
		for i := range 3 {
			v, ttl, ok := nodes.At(i).Get("orders:7")
			require.True(t, ok)
			require.Equal(t, lease.Token(), v)
			require.Greater(t, ttl, 9*time.Second)
		}
		require.NoError(t, lease.Release(t.Context()))
		free(t, nodes, "orders:7")

		for i := range 2 {
			nodes.At(i).Put("orders:7", "redsync's", time.Minute)
		}
		_, err = l.TryAcquire(t.Context(), "orders:7")
		require.ErrorIs(t, err, redlock.ErrHeld)
		v, _, _ := nodes.At(0).Get("orders:7")
		require.Equal(t, "redsync's", v)
	}, redlock.WithKeyPrefix(""))
}

// kindsAndOptions adds the options that take another script to the kinds of callers.
func kindsAndOptions() []kind {
	with := func(name string, k kind, opt redlock.LockOption) kind {
		return kind{name, k.queue, func(ctx context.Context, l *redlock.Locker, opts ...redlock.LockOption) (*redlock.Lease, error) {
			return k.acquire(ctx, l, append(opts, opt)...)
		}}
	}
	return slices.Concat(kinds, []kind{
		with("fenced", plainKind, redlock.WithFencing()),
		with("fenced multi-lock", multiKind, redlock.WithFencing()),
		with("labelled", plainKind, redlock.WithLabel("me")),
		with("asking", plainKind, redlock.WithAsking()),
		with("crash pause", plainKind, redlock.WithCrashPause(time.Minute)),
	})
}

// requireForeign requires the error of a call that has met a foreign client's key with this TTL, 0 for none.
func requireForeign(t *testing.T, err error, keyType string, ttl time.Duration) {
	t.Helper()
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "key lock:"+hot+" is a "+keyType+", held by a foreign client")
	require.NotRegexp(t, "(?i)prefix|other name|WRONGTYPE", err.Error())
	var q *redlock.QuorumError
	require.ErrorAs(t, err, &q)
	if ttl == 0 {
		require.ErrorContains(t, err, "has no TTL")
		require.Zero(t, q.RetryAfter)
		return
	}
	require.NotContains(t, err.Error(), "has no TTL")
	require.InEpsilon(t, ttl, q.RetryAfter, 0.5)
}

func TestAcquire_ReportsAKeyWithoutATokenAsAForeignHolder_OnRedis(t *testing.T) {
	servers := redistest.Start(t, 3, redisproc.Options{})
	l := locktest.OverServers(t, servers, redlock.WithLogger(slog.New(slog.DiscardHandler)))
	require.NoError(t, l.Init(t.Context()))
	for _, keyType := range []string{"hash", "list", "set", "zset", "string"} {
		for _, ttl := range []time.Duration{time.Hour, 0} {
			t.Run(fmt.Sprint(keyType, " ", ttl), func(t *testing.T) {
				for _, s := range servers {
					redistest.PutType(t, redistest.Admin(t, s), "lock:"+hot, keyType, ttl)
				}
				for _, k := range kindsAndOptions() {
					_, err := k.acquire(t.Context(), l, redlock.WithWait(0))
					t.Run(k.name, func(t *testing.T) { requireForeign(t, err, keyType, ttl) })
				}
				require.ErrorIs(t, l.Break(t.Context(), hot, "client:thread"), redlock.ErrHeld)
				held, err := l.Held(t.Context(), "*")
				require.NoError(t, err)
				require.Equal(t, []string{hot}, namesOf(held))
				require.Equal(t, keyType, held[0].Foreign)
				require.Empty(t, held[0].Token)
				require.Equal(t, ttl == 0, held[0].TTL < 0)
			})
		}
	}
}

// A key that is somebody's data is neither taken nor touched, and named.
func TestAcquire_NamesAndSparesAKeyThatIsNoLock_OnRedis(t *testing.T) {
	servers := realServers(t)
	bare := overReal(t, servers, redlock.WithKeyPrefix(""), redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
	require.NoError(t, bare.Init(t.Context())) // before there are keys
	for _, s := range servers {
		require.NoError(t, s.admin.RPush(t.Context(), "orders", 1).Err())
		require.NoError(t, s.admin.Set(t.Context(), "user:1", "cached", 0).Err())
	}
	lease, err := bare.TryAcquire(t.Context(), "orders")
	require.Nil(t, lease)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "key orders is a list")
	require.NotContains(t, err.Error(), "prefix", "it may be the lock of a foreign client")
	_, err = bare.TryAcquire(t.Context(), "user:1")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "key user:1 has no TTL")

	prefixed := overReal(t, servers)
	require.NoError(t, prefixed.Init(t.Context()))
	for _, name := range []string{"orders", "user:1"} {
		lease, err := prefixed.TryAcquire(t.Context(), name)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	}
	for _, s := range servers {
		require.Equal(t, []string{"1"}, s.admin.LRange(t.Context(), "orders", 0, -1).Val(), "untouched")
		require.Equal(t, "cached", s.admin.Get(t.Context(), "user:1").Val())
		require.Equal(t, time.Duration(-1), s.admin.PTTL(t.Context(), "user:1").Val())
	}
}

func TestBadInput_AKeyOfAForeignType_OnRedis(t *testing.T) {
	servers, l := overReal3(t)
	for _, s := range servers {
		require.NoError(t, s.admin.RPush(t.Context(), "lock:x", 1).Err())
	}
	_, err := l.Acquire(t.Context(), "x", redlock.WithWait(500*time.Millisecond))
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "list")
	for _, s := range servers {
		require.Equal(t, "list", s.admin.Type(t.Context(), "lock:x").Val(), "untouched")
	}
}

func TestAcquire_IgnoresAForeignKeyOnAMinority_OnRedis(t *testing.T) {
	servers := redistest.Start(t, 3, redisproc.Options{})
	l := locktest.OverServers(t, servers)
	require.NoError(t, l.Init(t.Context()))
	admin := redistest.Admin(t, servers[0])
	redistest.PutType(t, admin, "lock:"+hot, "hash", 0)
	for _, k := range kindsAndOptions() {
		lease, err := k.acquire(t.Context(), l, redlock.WithWait(time.Minute))
		require.NoError(t, err, k.name)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second), k.name)
		s, err := l.Inspect(t.Context(), hot)
		require.NoError(t, err)
		require.Empty(t, s.Foreign, k.name)
		require.NoError(t, lease.Release(t.Context()), k.name)
	}
	require.Equal(t, "hash", admin.Type(t.Context(), "lock:"+hot).Val())
}

func TestAcquire_FollowsAForeignHolder(t *testing.T) {
	const stays = 5 * time.Second
	for _, k := range kindsAndOptions() {
		for _, ttl := range []time.Duration{stays, time.Hour, 0} {
			t.Run(fmt.Sprint(k.name, " ", ttl), func(t *testing.T) {
				inWorld(t, 30*time.Millisecond, func(w *world) {
					l, began := w.process(), time.Now()
					for _, mem := range w.mems[:2] {
						mem.PutType("lock:"+hot, "hash", ttl)
					}
					_, err := k.acquire(w.ctx, l, redlock.WithWait(time.Second))
					requireForeign(w.T, err, "hash", ttl)
					w.start(1, l, k, time.Millisecond)
					w.sleep(stays - time.Since(began))
					require.Empty(w, w.granted())
					poll := time.Duration(0) // a waiter knows when the key expires, but not when it is deleted
					if ttl != stays {
						poll = waiters.PollEvery * 11 / 10
						w.mems[0].Delete("lock:" + hot)
					}
					w.callers.Wait()
					w.within(8, w.lastGrant().Sub(began)-stays-poll, "from the end of the key to the grant")
				})
			})
		}
	}
}

// Redisson's keys expire, and its holders are no fault.
func TestAcquire_LogsAForeignKeyOnlyWithoutATTL(t *testing.T) {
	for _, ttl := range []time.Duration{time.Hour, 0} {
		synctest.Test(t, func(t *testing.T) {
			mems, log := locktest.InitialisedNodes(t, 1), &locktest.ListHost{}
			l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
			mems[0].PutType("lock:x", "hash", ttl)
			_, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Second))
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.Equal(t, ttl == 0, log.Said() != "", log.Said())
		})
	}
}

func TestInspect_GivesAForeignHolderTheTTLOfAQuorum(t *testing.T) {
	for _, c := range []struct {
		ttls []time.Duration
		want time.Duration
	}{
		{[]time.Duration{time.Second, time.Minute, time.Hour}, time.Minute},
		{[]time.Duration{time.Second, 0, time.Hour}, time.Hour},
		{[]time.Duration{0, time.Minute}, time.Minute},
		{[]time.Duration{0, time.Minute, 0}, -1},
	} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			for i, ttl := range c.ttls {
				mems[i].PutType("lock:x", "hash", ttl)
			}
			s, err := locktest.OverMem(t, mems).Inspect(t.Context(), "x")
			require.NoError(t, err)
			require.Equal(t, c.want, max(s.TTL, -1), c.ttls)
		})
	}
}

// A node in quarantine may have lost keys, but those that it has count.
func TestInspect_ShowsAForeignHolderInQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		l := locktest.OverMem(t, mems)
		_, err := l.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		mems[0].PutType("lock:x", "hash", time.Hour)
		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, s.Nodes[0].Quarantined && s.Known && s.Held, "%+v", s)
	})
}
