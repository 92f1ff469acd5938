package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The scenarios of a Cluster's guards, in virtual time.

func TestClusterMovedSlotIsNoVoteUntilItsOwnerIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 3)
		a := locktest.OverFake(t, f.Votes(3))
		require.NoError(t, a.InitForce(t.Context()))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		k := cluster.BucketFor("lock:x", 1, 3)

		f.Give([]int{k}, 3, 9)
		time.Sleep(5 * time.Second)
		require.NoError(t, lease.Err(), "two votes carry it")
		v, _, ok := f.Mems[3].Get(cluster.BucketTags()[k] + "lock:x")
		require.True(t, ok, "set again where the slot is now")
		require.Equal(t, lease.Token(), v)

		b := locktest.NodesOf(a).Voters[1].ForKey("lock:x")
		require.True(t, b.Quarantined())
		time.Sleep(locktest.ClusterQuarantine)
		require.False(t, b.Quarantined())
		require.NoError(t, lease.Release(t.Context()))
	})
}

// Each slot that a master is given raises its epoch, for all that it has. A process that is at work all the
// while knows that this was no failover, and tells those that come later.
func TestClusterSlotsMovedBeforeAProcessStarts(t *testing.T) {
	for _, maxTTL := range []time.Duration{100 * time.Millisecond, locktest.DefaultTTL} { // the quarantine follows from it
		t.Run("max TTL "+maxTTL.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { slotsMovedBefore(t, redlock.WithMaxTTL(maxTTL), redlock.WithTTL(maxTTL)) })
		})
	}
}

func slotsMovedBefore(t *testing.T, opts ...redlock.Option) {
	f := locktest.NewFakeCluster(3, 3)
	a := locktest.OverFake(t, f.Votes(3), opts...)
	require.NoError(t, a.InitForce(t.Context()))
	work := func() {
		for range 20 {
			require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error { return nil }))
			time.Sleep(time.Second)
		}
	}
	work()
	f.Give([]int{cluster.BucketFor("lock:x", 0, 3) + 1}, 2, 8)
	f.Give([]int{cluster.BucketFor("lock:x", 1, 3) + 1}, 0, 9)
	work()
	lease, err := locktest.OverFake(t, f.Votes(3), opts...).TryAcquire(t.Context(), "x")
	require.NoError(t, err, "a new process")
	require.NoError(t, lease.Release(t.Context()))
}

func TestClusterRefusalsAreNoVotes(t *testing.T) {
	for words, drops := range map[string]bool{
		"MOVED 1 10.0.0.2:6379": true, "CLUSTERDOWN Hash slot not served": true, "LOADING Redis is loading": true,
		"READONLY You can't write": true, "ASK 1 10.0.0.2:6379": false, "TRYAGAIN Multiple keys request": false,
	} {
		t.Run(words, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(3, 3)
				a := locktest.OverFake(t, f.Votes(1))
				require.NoError(t, a.InitForce(t.Context()))
				k := cluster.BucketFor("lock:x", 0, 1)
				require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error { return nil }))
				asks := f.Asked(0)

				f.Refuse(k, words)
				_, err := a.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, words[:5])
				require.NotErrorIs(t, err, redlock.ErrConfig)
				time.Sleep(200 * time.Millisecond)
				require.Equal(t, drops, f.Asked(0) > asks, "the owner is looked up again")

				f.Refuse(k, "")
				time.Sleep(time.Second)
				require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error { return nil }))
			})
		})
	}
}

// All buckets of a master that was replaced begin their quarantine together,
// whoever notices.
func TestClusterQuarantinesStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 3)
		a := locktest.OverFake(t, f.Votes(3))
		require.NoError(t, a.InitForce(t.Context()))

		lost := f.Those(0)
		copied := f.Mems[0].Snapshot()
		f.Mems[0].Kill()
		f.Mems[3].Restore(copied)
		f.Give(lost, 3, 9)
		require.NoError(t, a.Do(t.Context(), "x", func(context.Context) error { return nil }), "two votes go on")
		time.Sleep(time.Second)

		for _, k := range lost {
			_, left, ok := f.Mems[3].Get(cluster.BucketTags()[k] + locktest.NodesOf(a).Deployment.QuarantineKey)
			require.True(t, ok, "bucket %d", k)
			require.InDelta(t, locktest.ClusterQuarantine-time.Second, left, float64(600*time.Millisecond))
		}
	})
}

func TestClusterWithoutInitWaitsForTheQuarantineOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		a := locktest.OverFake(t, f.Votes(3))
		_, err := a.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		start := time.Now()
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.InDelta(t, locktest.ClusterQuarantine, time.Since(start), float64(2*time.Second))
		require.NoError(t, lease.Release(t.Context()))

		for _, name := range []string{"a", "b", "c", "d", "e"} {
			start = time.Now()
			require.NoError(t, a.Do(t.Context(), name, func(context.Context) error { return nil }))
			require.Less(t, time.Since(start), time.Second, "all buckets were sealed together")
		}
	})
}

// Another number of votes puts names into other buckets, and meets a foreign
// seal in whichever it asks.
func TestClusterVotesArePartOfTheSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(5, 5)
		three, five := locktest.OverFake(t, f.Votes(3)), locktest.OverFake(t, f.Votes(5))
		require.NoError(t, three.InitForce(t.Context()))
		lease, err := three.Acquire(t.Context(), "x")
		require.NoError(t, err)

		_, err = five.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "3 votes of one Cluster")
		require.ErrorIs(t, five.Init(t.Context()), redlock.ErrConfig)
		require.NoError(t, lease.Release(t.Context()))

		require.NoError(t, five.Reseal(t.Context()))
		_, err = three.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NoError(t, five.Do(t.Context(), "x", func(context.Context) error { return nil }), "after the quarantine")
	})
}

// One vote each on three Clusters, or on two and a master, is a quorum too.
func TestClusterVotes_FormAQuorumWithOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, y := locktest.NewFakeCluster(3, 3), locktest.NewFakeCluster(3, 3)
		for i := range y.Mems {
			y.Mems[i] = memnode.New(fmt.Sprint("other", i), nil)
		}
		master := memnode.New("master", nil)
		nodes := append(x.Votes(1, 0), y.Votes(1, 1)...) // by another address, else they are one Cluster listed twice
		nodes = append(nodes, redlock.NodeOver(master.Dialer()))
		a := locktest.OverFake(t, nodes)
		require.NoError(t, a.InitForce(t.Context()))

		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		_, _, ok := master.Get("lock:x")
		require.True(t, ok)

		for i := range x.Mems {
			x.Mems[i].Kill()
		}
		time.Sleep(10 * time.Second)
		require.NoError(t, lease.Err(), "a whole Cluster is one vote")
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The same Cluster under two lists of addresses is found by its servers.
func TestClusterListedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		_, err := redlock.New(append(f.Votes(1), f.Votes(1)...))
		require.ErrorIs(t, err, redlock.ErrConfig)

		nodes := append(f.Votes(1, 0), f.Votes(1, 1)...)
		a := locktest.OverFake(t, append(nodes, f.Votes(1, 2)...))
		err = a.Init(t.Context())
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "is the same server as")
	})
}

// A server that hangs is asked by few at a time, and keeps nobody else waiting.
func TestClusterHungMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		a := locktest.OverFake(t, f.Votes(3), redlock.WithNodeTimeout(50*time.Millisecond))
		require.NoError(t, a.InitForce(t.Context()))
		lease, err := a.Acquire(t.Context(), "standing")
		require.NoError(t, err)

		f.Mems[1].Hang()
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			start := time.Now()
			require.NoError(t, a.Do(t.Context(), name, func(context.Context) error { return nil }))
			require.Less(t, time.Since(start), 300*time.Millisecond)
		}

		time.Sleep(10 * time.Second)
		f.Mems[1].Resume()
		time.Sleep(10 * time.Second)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()

		for _, m := range f.Mems {
			for _, key := range m.Keys() {
				require.Regexp(t, "redlock:(seal|m|o):", key, "nothing else is left")
			}
		}
	})
}

// A vote of a Cluster has no single server, so its Dial fails with ErrConfig.
func TestClusterNodeIsNoDialer(t *testing.T) {
	v := locktest.DialerOf(locktest.NewFakeCluster(1, 1).Votes(1)[0]).(*cluster.Vote)
	_, err := v.Dial(t.Context(), time.Second)
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.Equal(t, 0, v.DB())
	var _ backend.Lagging = v
}

// A late lookup is a timeout, so that Init asks again. A refused one is none.
func TestSlotLookup_IsATimeoutOnlyIfItWasLate(t *testing.T) {
	for late, trouble := range map[bool]func(f *locktest.FakeCluster, i int){
		true:  func(f *locktest.FakeCluster, i int) { f.Delay(i, time.Minute) },
		false: func(f *locktest.FakeCluster, i int) { f.Mems[i].Kill() },
	} {
		t.Run(fmt.Sprint("late=", late), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// A late member may still sleep over a lookup when the Locker is closed, and the bubble must outlast it.
				t.Cleanup(func() { time.Sleep(time.Minute) })
				f := locktest.NewFakeCluster(3, 3)
				for i := range 3 {
					trouble(f, i)
				}
				down := make(chan error, 3)
				l := locktest.OverFake(t, f.Votes(3, 0, 1, 2), redlock.WithHooks(redlock.Hooks{NodeDown: func(e redlock.NodeEvent) { down <- e.Err }}))

				_, err := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				err = <-down
				require.Equal(t, late, diag.IsTimeout(err), "%v", err)
				require.ErrorContains(t, err, "no node of the Cluster answered")
			})
		})
	}
}

// In a failover the masters may have heard that the old one stood down, and not yet of its successor.
func TestClusterSlotsWithoutAnOwnerCostOneVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).InitForce(t.Context()))
		const nobody = -1
		f.Give(f.Those(2), nobody, 0)
		lease, err := locktest.OverFake(t, f.Votes(3)).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// What the 64 buckets of a master do when it is replaced.

// slowCluster takes its time for each new connection.
type slowCluster struct {
	*locktest.FakeCluster
	each time.Duration
}

func (s slowCluster) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(s.each)
	return s.FakeCluster.Dial(ctx, addr, timeout)
}

// A connection for each bucket would take longer than a lease lasts, and so would a question of each to the old master.
func TestLease_IsRenewedBeforeIdleBucketsReconnect(t *testing.T) {
	const ttl = 3 * time.Second
	for _, k := range []int{0, 31, 63} {
		t.Run(fmt.Sprint("bucket ", k), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(2, 1)
				slow := slowCluster{f, ttl / 16}
				nodes := locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: slow, Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1)}})
				l := locktest.OverFake(t, nodes, redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(2*slow.each))
				require.NoError(t, l.InitForce(t.Context()))
				first, err := l.Acquire(t.Context(), locktest.NameInBucket(t, (k+1)%cluster.Buckets))
				require.NoError(t, err)
				lease, err := l.Acquire(t.Context(), locktest.NameInBucket(t, k))
				require.NoError(t, err)

				f.FailOver(0, 1, 9)
				_ = first.Release(t.Context()) // it finds the failover, and all other buckets get in line
				time.Sleep(3 * ttl)
				require.NoError(t, lease.Err())
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

// firstDialCluster is a Cluster whose first connection is no good.
type firstDialCluster struct {
	*locktest.FakeCluster
	dials atomic.Int32
	spoil func(c *backend.Call, r *backend.Reply)
}

func (f *firstDialCluster) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	conn, err := f.FakeCluster.Dial(ctx, addr, timeout)
	if f.dials.Add(1) > 1 {
		return conn, err
	}
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		err := next(calls, replies)
		for i := range calls {
			f.spoil(&calls[i], &replies[i])
		}
		return err
	}), err
}

func TestUnusableClusterConnection_IsReplaced(t *testing.T) {
	for name, spoil := range map[string]func(c *backend.Call, r *backend.Reply){
		"it leads to a node without slots": func(c *backend.Call, r *backend.Reply) {
			if c.Op == backend.Members {
				r.Value = "new 10.0.0.1:6379@16379 myself,master - 0 0 0 connected\n"
			}
		},
		"its user lacks rights": func(c *backend.Call, r *backend.Reply) {
			if c.Op == backend.Hello {
				*r = backend.Reply{Code: backend.Error, Err: errors.New("NOPERM this user has no permissions to run the 'eval' command")}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &firstDialCluster{FakeCluster: locktest.NewFakeCluster(1, 1), spoil: spoil}
				require.NoError(t, locktest.OverFake(t, f.Votes(1)).InitForce(t.Context()))
				l := locktest.OverFake(t, locktest.ClusterVotes(&cluster.Cluster{Votes: 1, Wire: f, Addrs: []string{locktest.FakeAddr(0)}}), locktest.NoLog)

				_, err := l.TryAcquire(t.Context(), "x")
				require.Error(t, err)

				time.Sleep(2 * time.Second)
				_, err = l.TryAcquire(t.Context(), "x")
				require.NoError(t, err)
			})
		})
	}
}
