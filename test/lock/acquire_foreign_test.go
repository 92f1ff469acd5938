package lock_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// redsync and redislock store the same.
func TestP11_Acquire_StoresTheBareTokenUnderTheBareName(t *testing.T) {
	inWorld(t, setup{opts: []redlock.Option{redlock.WithKeyPrefix("")}}, func(t *testing.T, w *world) {
		l := w.connected()
		lease := acquire(t, l, "orders:7")
		synctest.Wait()
		for i := range 3 {
			v, ttl, ok := w.mems[i].Get("orders:7")
			require.True(t, ok)
			require.Equal(t, lease.Token(), v)
			require.Greater(t, ttl, 9*time.Second)
		}
		require.NoError(t, lease.Release(t.Context()))
		w.gone("orders:7")

		w.mems[:2].Put("orders:7", "redsync's", time.Minute)
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "orders:7")), redlock.ErrHeld)
		w.holds("orders:7", "redsync's", 0)
	})
}

// kindsAndOptions adds the options that take another script to the kinds of callers.
func kindsAndOptions() []kind {
	return slices.Concat(kinds, []kind{
		plainKind.with("fenced", redlock.WithFencing()),
		multiKind.with("fenced multi-lock", redlock.WithFencing()),
		plainKind.with("labelled", redlock.WithLabel("me")),
		plainKind.with("asking", redlock.WithAsking()),
		plainKind.with("crash pause", redlock.WithCrashPause(time.Minute)),
	})
}

// requireForeign requires the error of a call that has met a foreign client's key with this TTL, 0 for none.
func requireForeign(t *testing.T, err error, keyType string, ttl time.Duration) {
	t.Helper()
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "key lock:"+hot+" is a "+keyType+", held by a foreign client")
	require.NotRegexp(t, "(?i)prefix|other name|WRONGTYPE", err.Error())
	q := requireAs[*redlock.QuorumError](t, err)
	if ttl == 0 {
		require.ErrorContains(t, err, "has no TTL")
		require.Zero(t, q.RetryAfter)
		return
	}
	require.NotContains(t, err.Error(), "has no TTL")
	require.InEpsilon(t, ttl, q.RetryAfter, 0.5)
}

func TestAcquire_ReportsAKeyWithoutATokenAsAForeignHolder_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	for _, keyType := range []string{"hash", "list", "set", "zset", "string"} {
		for _, ttl := range []time.Duration{time.Hour, 0} {
			t.Run(fmt.Sprint(keyType, " ", ttl), func(t *testing.T) {
				for _, s := range servers {
					redistest.PutType(t, s.admin, "lock:"+hot, keyType, ttl)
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

func TestAcquire_NamesAndSparesAKeyThatIsNoLock_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3)
	bare := servers.connected(t, redlock.WithKeyPrefix(""), redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)) // before there are keys
	servers.do(t, "rpush", "orders", 1)
	servers.do(t, "set", "user:1", "cached")

	lease, err := bare.TryAcquire(t.Context(), "orders")
	require.Nil(t, lease)
	requireError(t, err, redlock.ErrHeld, "key orders is a list")
	require.NotContains(t, err.Error(), "prefix", "it may be the lock of a foreign client")
	requireError(t, errOf(bare.Acquire(t.Context(), "orders", redlock.WithWait(500*time.Millisecond))), redlock.ErrHeld, "list")
	requireError(t, errOf(bare.TryAcquire(t.Context(), "user:1")), redlock.ErrHeld, "key user:1 has no TTL")

	prefixed := servers.connected(t)
	for _, name := range []string{"orders", "user:1"} {
		require.NoError(t, tryAcquire(t, prefixed, name).Release(t.Context()))
	}
	for _, s := range servers {
		require.Equal(t, []string{"1"}, s.admin.LRange(t.Context(), "orders", 0, -1).Val(), "untouched")
		require.Equal(t, "cached", s.admin.Get(t.Context(), "user:1").Val())
		require.Equal(t, time.Duration(-1), s.admin.PTTL(t.Context(), "user:1").Val())
	}
}

func TestAcquire_IgnoresAForeignKeyOnAMinority_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	admin := servers[0].admin
	redistest.PutType(t, admin, "lock:"+hot, "hash", 0)

	for _, k := range kindsAndOptions() {
		lease, err := k.acquire(t.Context(), l, redlock.WithWait(time.Minute))
		require.NoError(t, err, k.name)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second), k.name)
		s := statusOf(t, l, hot)
		require.Empty(t, s.Foreign, k.name)
		require.NoError(t, lease.Release(t.Context()), k.name)
	}

	require.Equal(t, "hash", admin.Type(t.Context(), "lock:"+hot).Val())
}

func TestAcquire_FollowsAForeignHolder(t *testing.T) {
	const stays = 5 * time.Second
	for _, k := range kindsAndOptions() {
		for _, ttl := range []time.Duration{stays, time.Hour, 0} {
			inCase(t, fmt.Sprint(k.name, " ", ttl), setup{roundTrip: region}, func(t *testing.T, w *world) {
				l, began := w.process(), time.Now()
				for _, mem := range w.mems[:2] {
					mem.PutType("lock:"+hot, "hash", ttl)
				}

				requireForeign(t, errOf(k.acquire(w.ctx, l, redlock.WithWait(time.Second))), "hash", ttl)

				w.start(1, l, k, time.Millisecond)
				time.Sleep(stays - time.Since(began))
				require.Empty(t, w.granted())

				poll := time.Duration(0) // a waiter knows when the key expires, but not when it is deleted
				if ttl != stays {
					poll = waiters.PollEvery * 11 / 10
					w.mems[0].Delete("lock:" + hot)
				}
				w.callers.Wait()
				w.within(8, w.lastGrant().Sub(began)-stays-poll, "from the end of the key to the grant")
			})
		}
	}
}

// Redisson's keys expire, and its holders are no fault.
func TestAcquire_LogsAForeignKeyOnlyWithoutATTL(t *testing.T) {
	for _, ttl := range []time.Duration{time.Hour, 0} {
		inCase(t, fmt.Sprintf("TTL %v", ttl), setup{nodes: 1}, func(t *testing.T, w *world) {
			log := &locktest.ListHost{}
			l := w.locker(logTo(log))
			w.mems[0].PutType("lock:x", "hash", ttl)
			require.ErrorIs(t, errOf(l.Acquire(t.Context(), "x", redlock.WithWait(time.Second))), redlock.ErrHeld)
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
		inCase(t, fmt.Sprint(c), setup{}, func(t *testing.T, w *world) {
			for i, ttl := range c.ttls {
				w.mems[i].PutType("lock:x", "hash", ttl)
			}

			s := statusOf(t, w.locker(), "x")
			require.Equal(t, c.want, max(s.TTL, -1), c.ttls)
		})
	}
}

// A node in quarantine may have lost keys, but those that it has count.
func TestInspect_ShowsAForeignHolderInQuarantine(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		w.mems.Forget()
		l := w.locker()
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "y")), redlock.ErrQuarantined)
		w.mems[0].PutType("lock:x", "hash", time.Hour)
		s := statusOf(t, l, "x")
		require.True(t, s.Nodes[0].Quarantined && s.Known && s.Held, "%+v", s)
	})
}
