package guards_test

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// takenOver is hazard H11 on real servers: a replica that lacks a lock takes its
// master's place under live connections. What a second client got is returned.
func takenOver(t *testing.T) error {
	t.Helper()
	c := locktest.StartCluster(t, 3, 1)
	opts := []redlock.Option{redlock.WithMaxTTL(20 * time.Second), redlock.WithTTL(20 * time.Second), redlock.WithNodeTimeout(2 * time.Second)}
	a, b := locktest.ShortenLag(locktest.OverCluster(t, c, 1, opts...)), locktest.ShortenLag(locktest.OverCluster(t, c, 1, opts...))
	require.NoError(t, a.InitForce(t.Context()))
	name := locktest.NameInBucket(t, 5)
	require.NoError(t, b.Do(t.Context(), name, func(context.Context) error { return nil }))

	old := redis.NewClient(&redis.Options{Addr: c.Masters[0].Addr()})
	heir := redis.NewClient(&redis.Options{Addr: c.Replicas[0][0].Addr()})
	defer old.Close()
	defer heir.Close()

	// The replica loses its link and cannot log in again.
	require.NoError(t, heir.ConfigSet(t.Context(), "masteruser", "nobody").Err())
	require.NoError(t, heir.ConfigSet(t.Context(), "masterauth", "nothing").Err())
	require.NoError(t, old.Do(t.Context(), "client", "kill", "type", "replica").Err())
	lease, err := a.Acquire(t.Context(), name, redlock.WithoutRenewal())
	require.NoError(t, err)

	// The replica, which lacks the lock, takes over, and the old master follows it.
	require.NoError(t, heir.Do(t.Context(), "cluster", "failover", "takeover").Err())
	require.Eventually(t, func() bool {
		info, err := old.Info(context.Background(), "replication").Result()
		return err == nil && redistest.Info(info, "role") == "slave"
	}, 10*time.Second, time.Millisecond)

	second, err := b.Acquire(t.Context(), name, redlock.WithWait(2*time.Second))
	require.NoError(t, lease.Err(), "the machine was too slow for this TTL")
	if err == nil {
		require.NoError(t, second.Release(t.Context()))
	}
	return err
}

// scenarioEarlyWord is hazard H12: a master stands down and gets its buckets back. Then it is
// replaced once more, and does not hear of that.
func scenarioEarlyWord(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(2, 1)
		a, b := locktest.OverFake(t, f.Votes(1, 0, 1)), locktest.OverFake(t, f.Votes(1, 0))
		require.NoError(t, a.InitForce(t.Context()))
		nothing := func(context.Context) error { return nil }
		f.FailOver(0, 1, 2)
		require.NoError(t, a.Do(t.Context(), "x", nothing, redlock.WithWait(2*locktest.ClusterQuarantine)))
		f.FailOver(1, 0, 3)
		require.NoError(t, a.Do(t.Context(), "x", nothing, redlock.WithWait(2*locktest.ClusterQuarantine)))
		require.NoError(t, b.Do(t.Context(), "x", nothing, redlock.WithWait(2*locktest.ClusterQuarantine)))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2 * locate.LookupTTL)

		f.FailOver(0, 1, 4, 1)
		f.Delay(0, 2*time.Millisecond) // the new master is heard first
		locktest.NodesOf(a).Voters[0].ForKey(locktest.DefaultPrefix + "x").Drop()
		second, err := b.Acquire(t.Context(), "x", redlock.WithWait(3*time.Second))
		require.NoError(t, err, "the old master gives the name away when its key has ended")
		if held.Err() == nil {
			violation = "an old master gave away what was extended on its copy, by its word of an earlier failover"
		}
		_ = second.Release(t.Context())
		_ = held.Release(t.Context()) // it may be lost
	})
	return violation
}

// scenarioBucketSeal is hazard H11: the master of a bucket is replaced by a copy
// that lacks a lock.
func scenarioBucketSeal(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(2, 1)
		a, b := locktest.OverFake(t, f.Votes(1)), locktest.OverFake(t, f.Votes(1))
		require.NoError(t, a.InitForce(t.Context()))
		require.NoError(t, b.Do(t.Context(), "warm", func(context.Context) error { return nil }))

		copied := f.Mems[0].Snapshot()
		lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)

		f.Mems[1].Restore(copied)
		f.Give(f.Those(0), 1, 9)

		for lease.Err() == nil { // the first tries find out that the master was replaced
			if other, err := b.TryAcquire(t.Context(), "x"); err == nil {
				if lease.Err() == nil {
					violation = "a copy that lacked the lock gave it to another"
				}
				require.NoError(t, other.Release(t.Context()))
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	return violation
}

// deposed is hazard H12: A's lease stands on the new master of the bucket, and
// the old one, which was paused, has not heard of it.
func deposed(t *testing.T, warm bool) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 3)
		a, b := locktest.OverFake(t, f.Votes(1, 1, 2)), locktest.OverFake(t, f.Votes(1, 0, 1, 2))
		require.NoError(t, a.InitForce(t.Context()))
		name := locktest.NameInBucket(t, 3) // of master 0
		if warm {
			require.NoError(t, b.Do(t.Context(), name, func(context.Context) error { return nil }))
		}

		f.Give(f.Those(0), 3, 9, 1, 2, 3) // in the eyes of all others
		for i := 1; i < 4; i++ {
			f.Delay(i, 2*time.Millisecond)
		}
		time.Sleep(time.Minute) // nobody has asked the old one since

		var lease *redlock.Lease
		var err error
		mutant.Guarded(func() { lease, err = a.Acquire(t.Context(), name) })
		require.NoError(t, err, "when the quarantine of the new one is over")
		if other, err := b.TryAcquire(t.Context(), name); err == nil && lease.Err() == nil {
			_ = other.Release(t.Context())
			violation = "an old master gave away what its successor had given"
		}
	})
	return violation
}

func scenarioFirstView(t *testing.T) string { return deposed(t, false) }
func scenarioOldMaster(t *testing.T) string { return deposed(t, true) }

// scenarioForcedFailover is hazard H12: a master is cut off together with a client that keeps it busy, and the operator
// answers with CLUSTER FAILOVER FORCE. The old master goes on granting for as long as its settings let it.
func scenarioForcedFailover(t *testing.T) string { return forcedFailover(t, 1, 3) }

// scenarioLopsided is the same where that master has all buckets, and so all three votes (hazard H19). The two masters that
// elect its successor have slots without a bucket.
func scenarioLopsided(t *testing.T) string { return forcedFailover(t, 3, 1, 1, 2) }

// scenarioLoneMaster: the only master is cut off together with the holder, and its replica is promoted.
func scenarioLoneMaster(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(2, 1)
		side := &clusterSide{FakeCluster: f}
		holder := locktest.OverFake(t, locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: side, Addrs: []string{locktest.FakeAddr(0)}}), locktest.NoLog)
		require.NoError(t, holder.InitForce(t.Context()))
		first := awaitLock(t, holder)

		side.cut.Store(true)
		f.Mems[0].Cut(true)
		f.FailOver(0, 1, 9, 1)
		awaitLock(t, locktest.OverFake(t, f.Votes(1, 1), locktest.NoLog))
		violation = violationIf(first.Err() == nil, "two holders, since nothing told the only master's client of the failover")
	})
	return violation
}

// forcedFailover replaces master 0 while client b is cut off together with it. Both clients then try for one lock for 20 s.
func forcedFailover(t *testing.T, votes, masters int, small ...int) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, masters)
		f.Small = small
		side := &clusterSide{FakeCluster: f}
		a := locktest.OverFake(t, f.Votes(votes, 1, 2))
		b := locktest.OverFake(t, locktest.ClusterVotes(&cluster.Cluster{Votes: votes, Wire: side, Addrs: []string{locktest.FakeAddr(0)}}), locktest.NoLog)
		require.NoError(t, b.InitForce(t.Context()))
		name := locktest.NameInBucket(t, 3) // of master 0

		side.cut.Store(true)
		f.FailOver(0, 3, 9, 1, 2, 3)

		var held *redlock.Lease
		for range 200 {
			if held == nil {
				held, _ = a.TryAcquire(t.Context(), name)
			}
			if other, err := b.TryAcquire(t.Context(), name); err == nil {
				if held != nil && held.Err() == nil {
					violation = "an old master that answered all the time gave away what its successor had given"
				}
				_ = other.Release(t.Context())
			}
			time.Sleep(100 * time.Millisecond)
		}

		require.NotNil(t, held, "the quarantine of the new master is over")
	})
	return violation
}

// clusterSide is a Cluster as a client sees it that may be cut off together with node 0.
type clusterSide struct {
	*locktest.FakeCluster
	cut atomic.Bool
}

func (s *clusterSide) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	conn, err := s.FakeCluster.Dial(ctx, addr, timeout)
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if s.cut.Load() && addr != locktest.FakeAddr(0) {
			return io.EOF
		}
		return next(calls, replies)
	}), err
}

// scenarioSlotBack is hazard H11: a client follows a slot to another master. That one is replaced by a copy with the
// first master's seal and without the lock, and the slot is moved back.
func scenarioSlotBack(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		a, b := locktest.OverFake(t, f.Votes(1)), locktest.OverFake(t, f.Votes(1), locktest.NoLog)
		require.NoError(t, a.InitForce(t.Context()))
		name := locktest.NameInBucket(t, 5)
		held, err := a.Acquire(t.Context(), name, redlock.WithoutRenewal())
		require.NoError(t, err)

		// The slot moves to master 1, and b follows it.
		f.Give([]int{5}, 1, 7)
		_, err = b.TryAcquire(t.Context(), name)
		require.Error(t, err)
		synctest.Wait()

		// The slot returns to master 0, which lacks the lock.
		f.Mems[0].Delete(cluster.BucketTags()[5] + locktest.DefaultPrefix + name)
		f.Give([]int{5}, 0, 9)
		time.Sleep(2 * locate.LookupTTL)
		locktest.NodesOf(b).Voters[0].ForKey(locktest.DefaultPrefix + name).Drop()

		for ; held.Err() == nil && violation == ""; time.Sleep(20 * time.Millisecond) {
			if _, err := b.TryAcquire(t.Context(), name); err == nil && held.Err() == nil {
				violation = "a bucket that came back gave away what it had lost elsewhere"
			}
		}
	})
	return violation
}

// scenarioSharedName is hazard H12: all members announce one host name, which leads to an old master. A client does not
// reach the successor's IP address.
func scenarioSharedName(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 3)
		a := locktest.OverFake(t, f.Votes(1, 1, 2))
		require.NoError(t, a.InitForce(t.Context()))
		f.FailOver(0, 3, 9, 1, 2, 3)
		time.Sleep(time.Minute)
		name := locktest.NameInBucket(t, 3) // of master 0
		held, err := a.Acquire(t.Context(), name)
		require.NoError(t, err)
		b := locktest.OverFake(t, locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: sharedName{f}, Addrs: []string{locktest.FakeAddr(1)}}), locktest.NoLog)
		if _, err := b.TryAcquire(t.Context(), name); err == nil && held.Err() == nil {
			violation = "an old master was taken for its successor, whose host name it shares"
		}
	})
	return violation
}

// sharedName is a Cluster whose members all announce a name of node 0, for a client that does not reach node 3.
type sharedName struct{ *locktest.FakeCluster }

func (s sharedName) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	switch addr {
	case locktest.FakeAddr(3):
		return nil, io.EOF
	case "shared:6379":
		addr = locktest.FakeAddr(0)
	}
	conn, err := s.FakeCluster.Dial(ctx, addr, timeout)
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		err := next(calls, replies)
		replies[0].Value = strings.ReplaceAll(replies[0].Value, "@16379", "@16379,shared")
		return err
	}), err
}

func scenarioLostReplica(t *testing.T) string {
	return wonBack(t, func(f *backend.Facts) { f.LostReplica = true })
}

func scenarioUnlistedReplica(t *testing.T) string {
	return wonBack(t, func(f *backend.Facts) { f.Replicas = 1 })
}

// wonBack is hazard H11: a master stalls during a resharding, and is replaced. It then raises its epoch, and has its
// slots again without a promotion. shows sets what it reports of its replica.
func wonBack(t *testing.T, shows func(*backend.Facts)) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 3)
		a, name := locktest.OverFake(t, f.Votes(1)), locktest.NameInBucket(t, 3) // of master 0
		require.NoError(t, a.InitForce(t.Context()))
		f.FailOver(0, 3, 8)
		held, err := a.Acquire(t.Context(), name, redlock.WithoutRenewal())
		require.NoError(t, err)
		f.Give(f.Those(3), 0, 9)
		b := locktest.OverFake(t, locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: editedFacts{f, shows}, Addrs: []string{locktest.FakeAddr(0)}}))
		if _, err := b.TryAcquire(t.Context(), name); err == nil && held.Err() == nil {
			violation = "a master that won its slots back gave away what its successor had given"
		}
	})
	return violation
}

// editedFacts is a Cluster whose connection checks pass through edit.
type editedFacts struct {
	*locktest.FakeCluster
	edit func(*backend.Facts)
}

func (e editedFacts) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	conn, err := e.FakeCluster.Dial(ctx, addr, timeout)
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		err := next(calls, replies)
		for i := range replies {
			if f := replies[i].Facts; f != nil {
				e.edit(f)
			}
		}
		return err
	}), err
}
