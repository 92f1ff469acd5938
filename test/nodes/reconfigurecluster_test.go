package nodes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Changes of the list where votes are Clusters and Sentinel groups.

// otherMems are servers that are none of memNodes'.
func otherMems(name string, n int) []*memnode.Node {
	var mems []*memnode.Node
	for i := range n {
		mems = append(mems, memnode.New(fmt.Sprint(name, i), nil))
	}
	return mems
}

// otherFake is one more Cluster, of servers of its own, at the addresses of the first.
func otherFake(name string, n int) *locktest.FakeCluster {
	f := locktest.NewFakeCluster(n, n)
	f.Mems, f.Alias = otherMems(name, n), name
	return f
}

// groupOf makes a Sentinel group a Node.
func groupOf(f *locktest.FakeGroup, name string) redlock.Node {
	return redlock.NodeOver(&sentinel.Group{Name: name, Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f})
}

// moves are pairs of lists, made anew for each client.
var moves = map[string]func() (from, to func() []redlock.Node){
	"Cluster to Cluster": func() (from, to func() []redlock.Node) {
		a, b := locktest.NewFakeCluster(3, 3), otherFake("b", 3)
		return func() []redlock.Node { return a.Votes(3) }, func() []redlock.Node { return b.Votes(3) }
	},
	"Cluster to masters": func() (from, to func() []redlock.Node) {
		a, mems := locktest.NewFakeCluster(3, 3), otherMems("m", 3)
		return func() []redlock.Node { return a.Votes(3) }, func() []redlock.Node { return locktest.ListOf(mems, []int{0, 1, 2}) }
	},
	"one of three Clusters is replaced": func() (from, to func() []redlock.Node) {
		a, b, c, d := locktest.NewFakeCluster(1, 1), otherFake("b", 1), otherFake("c", 1), otherFake("d", 1)
		return func() []redlock.Node { return append(append(a.Votes(1), b.Votes(1)...), c.Votes(1)...) },
			func() []redlock.Node { return append(append(a.Votes(1), b.Votes(1)...), d.Votes(1)...) }
	},
	"two votes of three leave, one of a Cluster and one of a group": func() (from, to func() []redlock.Node) {
		a, mems := locktest.NewFakeCluster(2, 2), otherMems("m", 3)
		g := locktest.NewFakeGroup(otherMems("g", 2)).Names(0, 1)
		return func() []redlock.Node { return append(a.Votes(1), groupOf(g, "g"), locktest.ListOf(mems, []int{0})[0]) },
			func() []redlock.Node { return locktest.ListOf(mems, []int{0, 1, 2}) }
	},
	"a Cluster keeps its place and the rest changes": func() (from, to func() []redlock.Node) {
		a, mems := locktest.NewFakeCluster(3, 3), otherMems("m", 2)
		return func() []redlock.Node { return append(a.Votes(3), locktest.ListOf(mems, []int{0, 1})...) },
			func() []redlock.Node { return a.Votes(3) }
	},
}

// TestReconfigureOfClustersAndGroups: with a client on either side of the change, and
// changes that are begun over and over, no two hold one name; and then it goes on.
func TestReconfigureOfClustersAndGroups(t *testing.T) {
	testmain.Long(t)
	for name, lists := range moves {
		for seed := range uint64(2) {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					from, to := lists()
					moveBetween(t, from, to, rand.New(rand.NewPCG(seed, 3)))
				})
			})
		}
	}
}

func moveBetween(t *testing.T, from, to func() []redlock.Node, rnd *rand.Rand) {
	was, now := locktest.OverList(t, from(), 0), locktest.OverList(t, to(), 1)
	require.NoError(t, was.Init(t.Context()))
	clients := map[string]*redlock.Locker{"old": locktest.OverList(t, from(), 0), "new": locktest.OverList(t, to(), 1)}
	held := make(map[string]*redlock.Lease)
	guard := make(chan struct{}, 1)
	end := time.Now().Add(40 * time.Second)
	got := make(map[string]int)
	done := make(chan struct{}, len(clients))
	for who, l := range clients {
		go func(rnd *rand.Rand) {
			defer func() { done <- struct{}{} }()
			for time.Now().Before(end) {
				if lease, err := l.TryAcquire(t.Context(), "x"); err == nil {
					guard <- struct{}{}
					for other, theirs := range held {
						if theirs.Err() == nil {
							t.Errorf("%s got x while %s held it", who, other)
						}
					}
					held[who] = lease
					got[who]++
					<-guard
					time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
					guard <- struct{}{}
					delete(held, who)
					<-guard
					_ = lease.Release(t.Context())
				}
				time.Sleep(time.Duration(5+rnd.IntN(100)) * time.Millisecond)
			}
		}(rand.New(rand.NewPCG(rnd.Uint64(), 1)))
	}
	time.Sleep(time.Duration(500+rnd.IntN(1500)) * time.Millisecond)
	for range 3 { // a change that its operator loses patience with
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+rnd.IntN(3))*time.Millisecond)
		_ = now.Reconfigure(ctx, from())
		cancel()
		time.Sleep(time.Duration(rnd.IntN(300)) * time.Millisecond)
	}
	require.NoError(t, now.Reconfigure(t.Context(), from()))
	for range clients {
		<-done
	}
	require.NotZero(t, got["old"], "the old list granted before")
	require.NotZero(t, got["new"], "the new one grants afterwards")
	_, err := clients["old"].TryAcquire(t.Context(), "y")
	synctest.Wait()
	require.Error(t, err)
	_, err = clients["old"].TryAcquire(t.Context(), "y")
	require.ErrorIs(t, err, redlock.ErrConfig)
}

// TestReconfigureOneClusterInTwoShapes: the same Cluster with another number of votes,
// or under other addresses, has each seal in both lists. It is refused before anything is
// written, and what the error tells to do instead changes the votes.
func TestReconfigureOneClusterInTwoShapes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(5, 5)
		was := locktest.OverList(t, f.Votes(3), 0)
		require.NoError(t, was.Init(t.Context()))
		lease, err := was.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		for what, to := range map[string][]redlock.Node{"votes": f.Votes(5), "addresses": f.Votes(3, 1, 2)} {
			err := locktest.OverList(t, to, 1).Reconfigure(t.Context(), f.Votes(3))
			require.ErrorIs(t, err, redlock.ErrConfig, what)
			require.ErrorContains(t, err, "the same Cluster", what)
			require.ErrorContains(t, err, "init --replace", what)
		}
		master := locktest.ListOf(f.Mems, []int{3})
		require.ErrorContains(t, locktest.OverList(t, append(master, locktest.ListOf(otherMems("m", 2), []int{0, 1})...), 1).Reconfigure(t.Context(), f.Votes(3)),
			"is the same server as", "nor is one of its masters a node by itself")
		require.NoError(t, was.Do(t.Context(), "y", func(context.Context) error { return nil }, redlock.WithWait(0)), "nothing was written")

		now := locktest.OverList(t, f.Votes(5), 0)
		require.NoError(t, now.Reseal(t.Context()))
		second, err := now.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Error(t, lease.Err(), "the lease of the client with three votes ended before")
		require.NoError(t, second.Release(t.Context()))
	})
}
