package lock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// namesOf are the names of what Held found.
func namesOf(all []redlock.Status) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

func TestHeldFindsWhoHoldsAndWhoWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l, other := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		began := time.Now()
		lease, err := l.Acquire(t.Context(), "job", redlock.WithLabel("me"))
		require.NoError(t, err)
		reader, err := l.AcquireShared(t.Context(), "catalogue")
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = other.Acquire(ctx, "job") }()
		go func() { _, _ = other.Acquire(ctx, "job", redlock.WithFair(), redlock.WithLabel("next")) }()
		time.Sleep(5 * time.Second)

		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"catalogue", "job"}, namesOf(all))
		require.Equal(t, []string{reader.Token()}, all[0].Shared)
		job := all[1]
		require.Equal(t, lease.Token(), job.Token)
		require.Equal(t, "me", job.Label)
		require.WithinDuration(t, began, job.Since, time.Millisecond)
		require.Greater(t, job.TTL, 6*time.Second)
		require.Len(t, job.Nodes, 3)
		require.Len(t, job.Waiting, 1)
		require.WithinDuration(t, began, job.Waiting[0].Since, 2*time.Second)
		require.Len(t, job.Queue, 1)
		require.Contains(t, job.Queue[0], "next")
		same, err := l.Inspect(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, same, job)

		stop()
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, reader.Release(t.Context()))
		synctest.Wait()
		all, err = l.Held(t.Context(), "*")
		require.NoError(t, err)
		require.Empty(t, all)
	})
}

// A name counts where a majority has it, whichever nodes those are.
func TestHeldCountsByMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.Init(t.Context()))
		for i, names := range [][]string{{"one", "two", "split"}, {"two", "split"}, {"three", "three'"}} {
			for _, name := range names {
				token := "a"
				if name == "split" {
					token = fmt.Sprint(i)
				}
				mems[i].Put("lock:"+name, token, time.Minute)
			}
		}
		mems[0].Put("lock:nobody's\n", "a", time.Minute) // no name of ours can be so
		mems[1].Put("lock:nobody's\n", "a", time.Minute)
		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"two"}, namesOf(all))
		require.Zero(t, all[0].Since, "such a token does not say")

		mems[2].Kill()
		all, err = l.Held(t.Context(), "")
		require.NoError(t, err, "a minority is down")
		require.Equal(t, []string{"two"}, namesOf(all))
		require.Error(t, all[0].Nodes[2].Err)
		mems[1].Kill()
		_, err = l.Held(t.Context(), "t*")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, `"t*"`)
		require.ErrorContains(t, err, "mem1")
		ctx, stop := context.WithCancel(t.Context())
		stop()
		_, err = l.Held(ctx, "")
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, l.Close())
		_, err = l.Held(t.Context(), "")
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

func TestHeldPatterns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		l, bare := locktest.OverMem(t, mems), locktest.OverMem(t, mems, redlock.WithKeyPrefix(""))
		require.NoError(t, l.Init(t.Context()))
		for _, name := range []string{"a", "a/b", "a*", "ab", "b[1]", "ä"} {
			mems[0].Put("lock:"+name, "t", time.Minute)
		}
		for pattern, want := range map[string][]string{
			"*": {"a", "a*", "a/b", "ab", "b[1]", "ä"}, "a*": {"a", "a*", "a/b", "ab"}, "a": {"a"}, `a\*`: {"a*"}, "?": {"a", "ä"},
			"*b": {"a/b", "ab"}, "b[1]": {"b[1]"}, "b[*": {"b[1]"}, "a?": {"a*", "ab"}, "none*": nil,
		} {
			all, err := l.Held(t.Context(), pattern)
			require.NoError(t, err)
			require.Equal(t, want, namesOf(all), pattern)
		}
		_, err := l.Held(t.Context(), "a\nb")
		require.ErrorIs(t, err, redlock.ErrConfig)
		_, err = bare.Held(t.Context(), "*")
		require.ErrorIs(t, err, redlock.ErrConfig)
		all, err := bare.Held(t.Context(), "lock:a*")
		require.NoError(t, err)
		require.Equal(t, []string{"lock:a", "lock:a*", "lock:a/b", "lock:ab"}, namesOf(all))
	})
}

// Many locks are read in many batches, and between them the servers have time for others.
func TestHeldRestsBetweenBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		const names = 200
		for i := range names {
			for _, m := range mems[:2] {
				m.Put(fmt.Sprintf("lock:%03d", i), "t", time.Minute)
			}
		}
		for _, m := range mems {
			m.Delay(10 * time.Millisecond)
		}
		began := time.Now()
		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Len(t, all, names)
		trips := names/10 + 2*(names/inspect.NamesAtOnce) // pages of ten, and batches with their rests
		require.Greater(t, time.Since(began), time.Duration(trips)*10*time.Millisecond)
	})
}

// On a Cluster every master is asked once, and a name is found in whichever bucket it lies.
func TestHeldOnACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 4)
		l := locktest.OverFake(t, f.Votes(3))
		require.NoError(t, l.Init(t.Context()))
		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprintf("n%02d", i))
			lease, err := l.Acquire(t.Context(), want[i])
			require.NoError(t, err)
			defer func() { _ = lease.Release(context.Background()) }()
		}
		lease, err := l.Acquire(t.Context(), "with a bucket", redlock.WithBucket("b"))
		require.NoError(t, err)
		defer func() { _ = lease.Release(context.Background()) }()
		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, append(want, "with a bucket"), namesOf(all))
		for _, pattern := range []string{"with*", "with a bucket"} {
			all, err = l.Held(t.Context(), pattern)
			require.NoError(t, err)
			require.Equal(t, []string{"with a bucket"}, namesOf(all))
			for _, mem := range f.Mems {
				mem.Refuse(backend.Keys, errors.New("ERR an exact name needs no scan"))
			}
		}
	})
}

// On a real Cluster a user with the rights that redlock acl prints finds every name once.
func TestHeldOnARealCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	rules, err := acl.Rules(acl.Need{Version: "7.0", Prefix: locktest.DefaultPrefix, Cluster: true})
	require.NoError(t, err)
	for _, m := range c.Masters {
		a := &locktest.ACLServers{Admins: []*redis.Client{redis.NewClient(&redis.Options{Addr: m.Addr()})}}
		defer a.Admins[0].Close()
		a.Allow(t, rules)
	}
	l, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}, Username: locktest.ACLUser, Password: locktest.ACLPassword}, 3),
		redlock.WithTTL(3*time.Second), redlock.WithMaxTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	want := []string{"a", "b", "c", "d"}
	for _, name := range want {
		lease, err := l.Acquire(t.Context(), name)
		require.NoError(t, err)
		defer func() { _ = lease.Release(context.Background()) }()
	}
	all, err := l.Held(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, want, namesOf(all))
}

// TestBreakOneAfterTheOther: each of them is told, whoever was ended after it.
func TestBreakOneAfterTheOther(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		var leases []*redlock.Lease
		for range 3 {
			reader, err := a.AcquireShared(t.Context(), "x")
			require.NoError(t, err)
			leases = append(leases, reader)
		}
		synctest.Wait() // what is late would come after the Break
		for _, reader := range leases {
			require.NoError(t, b.Break(t.Context(), "x", reader.Token()))
		}
		for _, l := range []*redlock.Locker{a, b} {
			synctest.Wait()
			writer, err := l.TryAcquire(t.Context(), "x")
			require.NoError(t, err)
			leases = append(leases, writer)
			synctest.Wait()
			require.NoError(t, b.Break(t.Context(), "x", writer.Token()))
		}
		for i, lease := range leases {
			<-lease.Context().Done()
			lost, ok := errors.AsType[*redlock.LostError](lease.Err())
			require.True(t, ok, "%d: %v", i, lease.Err())
			require.Equal(t, redlock.LostBroken, lost.Reason, i)
		}
		synctest.Wait()
		for _, n := range mems {
			require.NotContains(t, n.Keys(), "lock:x")
		}
	})
}
