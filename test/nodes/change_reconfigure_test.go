package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var oldList, newList = []int{0, 1, 2}, []int{2, 3, 4}

func TestReconfigureMovesADeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.NoError(t, was.InitForce(t.Context()))
		lease, err := was.Acquire(t.Context(), "x")
		require.NoError(t, err)

		now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
		_, err = now.TryAcquire(t.Context(), "x")
		require.Error(t, err)
		synctest.Wait()
		_, err = now.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig, "nobody moved anything yet")

		require.NoError(t, now.Reconfigure(t.Context(), locktest.ListOf(mems, oldList)))
		_, err = now.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		_, err = was.TryAcquire(t.Context(), "y")
		require.Error(t, err, "two of its three nodes have left")
		synctest.Wait()
		_, err = was.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrConfig)
		// The error names a node that has left the list or the one that has stayed, whichever answered first.
		require.Regexp(t, "the node was retired from its list|it has list version 1, but this client has list version 0", err)

		second, err := now.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost, "the old lease ended before")
		require.NoError(t, second.Release(t.Context()))

		require.NoError(t, now.Reconfigure(t.Context(), locktest.ListOf(mems, oldList)), "again does nothing")
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))
	})
}

// TestReconfigureNeedsBothLists: one node that does not answer stops it before
// anything is written, unless it is said to be gone; and what was begun goes on.
func TestReconfigureNeedsBothLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.NoError(t, was.InitForce(t.Context()))
		now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
		from := locktest.ListOf(mems, oldList)

		for _, dead := range []int{0, 2, 4} {
			mems[dead].Kill()
			var q *redlock.QuorumError
			require.ErrorAs(t, now.Reconfigure(t.Context(), from), &q, "node %d is dead", dead)
			mems[dead].Start()
			require.Zero(t, sealedAs(mems, seal.Moving)+sealedAs(mems, seal.Retired), "nothing was written")
		}

		mems[0].Kill()
		require.ErrorIs(t, now.Reconfigure(t.Context(), from, from[0], from[1]), redlock.ErrConfig, "a majority of the old list")
		require.ErrorIs(t, now.Reconfigure(t.Context(), from, from[0], from[2]), redlock.ErrConfig, "gone and in the new list")
		require.NoError(t, now.Reconfigure(t.Context(), from, from[0]))
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
	})
}

// sealedAs counts the servers whose seal has a mode.
func sealedAs(mems []*memnode.Node, mode string) (n int) {
	for _, m := range mems {
		if text, _, _ := m.Get("redlock:seal:lock:"); text != "" {
			if s, ok := seal.Parse(text); ok && s.Mode == mode {
				n++
			}
		}
	}
	return n
}

// TestReconfigureInterrupted stops it in each phase, and goes on or back.
func TestReconfigureInterrupted(t *testing.T) {
	for _, undo := range []bool{false, true} {
		t.Run(fmt.Sprint("undo ", undo), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(5)
				was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
				require.NoError(t, was.InitForce(t.Context()))
				now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
				from, to := locktest.ListOf(mems, oldList), locktest.ListOf(mems, newList)

				// A new node refuses its seal, so the move stops when the other four are closed.
				mems[4].Refuse(backend.Seal, errors.New("OOM command not allowed"))
				require.ErrorContains(t, now.Reconfigure(t.Context(), from), "must be repeated")
				require.Equal(t, 4, sealedAs(mems, seal.Moving))

				// Neither list grants a lock. The first try may end before the client has read the seals.
				for _, l := range []*redlock.Locker{was, now} {
					_, err := l.TryAcquire(t.Context(), "x")
					require.Error(t, err)
					synctest.Wait()
					_, err = l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrConfig)
					require.ErrorContains(t, err, "was begun and not finished")
				}
				require.ErrorIs(t, was.Reseal(t.Context()), redlock.ErrConfig, "it does not take the change for its own")

				mems[4].Refuse(backend.Seal, nil)
				if undo {
					require.NoError(t, was.UndoReconfigure(t.Context(), to))
					require.NoError(t, was.Do(t.Context(), "x", func(context.Context) error { return nil }))
					require.Equal(t, 2, sealedAs(mems, seal.Retired))
				}

				require.NoError(t, now.Reconfigure(t.Context(), from))
				require.Equal(t, 3, sealedAs(mems, seal.Strict))
				require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
				require.ErrorIs(t, was.UndoReconfigure(t.Context(), to), redlock.ErrConfig, "too late")
			})
		})
	}
}

// Reconfigure refuses an old list without seals, a list version that has not risen, a new node with a seal of its own, and
// a node that is listed twice. New refuses a negative list version.
func TestReconfigureRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 3)
		from := locktest.ListOf(mems, oldList)
		require.ErrorContains(t, locktest.OverList(t, locktest.ListOf(mems, newList), 4).Reconfigure(t.Context(), from), "nothing to move")

		require.NoError(t, was.InitForce(t.Context()))
		require.ErrorContains(t, locktest.OverList(t, locktest.ListOf(mems, newList), 3).Reconfigure(t.Context(), from),
			"otherwise use 4, and give it")

		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{5}), 0).InitForce(t.Context()))
		err := locktest.OverList(t, locktest.ListOf(mems, []int{3, 4, 5}), 4).Reconfigure(t.Context(), from)
		require.ErrorIs(t, err, redlock.ErrConfig, "a node of somebody else")
		require.ErrorContains(t, err, "node mem5: is new to the list, but has a seal of its own")

		require.ErrorIs(t, locktest.OverList(t, locktest.ListOf(mems, newList), 4).Reconfigure(t.Context(), append(from[:2:2], from[0])), redlock.ErrConfig, "listed twice")
		_, err = redlock.New(from, redlock.WithListVersion(-1))
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

// A client of the old list gets ErrConfig once a retired node answers it. A list of the same size with a new node in that
// place grants locks at once.
func TestRetire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.NoError(t, was.InitForce(t.Context()))

		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, []int{0}), 0).Retire(t.Context()))
		synctest.Wait()
		for _, n := range mems[1:3] { // the retired node answers first, or the other two would decide without it
			n.Delay(time.Millisecond)
		}
		_, err := was.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "node mem0: is sealed for another setting")
		require.ErrorContains(t, err, "the node was retired from its list")

		time.Sleep(10 * time.Millisecond) // what it had set is deleted
		now := locktest.OverList(t, locktest.ListOf(mems, []int{1, 2, 3}), 0)
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)), "the newcomer is a node that forgot, and two vote")
	})
}

// A change and its undo that stop each other leave a state from which the change
// goes on.
func TestReconfigureAfterAnUndoThatStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.NoError(t, was.InitForce(t.Context()))
		now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
		from, to := locktest.ListOf(mems, oldList), locktest.ListOf(mems, newList)

		require.NoError(t, was.UndoReconfigure(t.Context(), to), "nothing was begun")
		require.NoError(t, was.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))

		mems[4].Refuse(backend.Seal, errors.New("OOM command not allowed"))
		require.ErrorContains(t, now.Reconfigure(t.Context(), from), "must be repeated")
		mems[4].Refuse(backend.Seal, nil)
		mems[0].Refuse(backend.Seal, errors.New("OOM command not allowed"))
		require.ErrorContains(t, was.UndoReconfigure(t.Context(), to), "must be repeated")
		mems[0].Refuse(backend.Seal, nil)

		require.NoError(t, now.Reconfigure(t.Context(), from))
		require.Equal(t, 3, sealedAs(mems, seal.Strict))
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
		require.ErrorIs(t, was.UndoReconfigure(t.Context(), to), redlock.ErrConfig)
	})
}

func TestReconfigureOneServerUnderTwoNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		require.NoError(t, locktest.OverList(t, locktest.ListOf(mems, oldList), 0).InitForce(t.Context()))
		from := locktest.ListOf(mems, oldList)
		locktest.SetAddress(&from[2], "elsewhere")

		err := locktest.OverList(t, locktest.ListOf(mems, newList), 1).Reconfigure(t.Context(), from)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "is the same server as mem2, under another address")
		require.Zero(t, sealedAs(mems, seal.Moving))
	})
}

// TestReconfigureUnderFaults moves a deployment while its nodes die, hang, lose
// replies and forget, with clients of both lists at work: at no time do two hold.
func TestReconfigureUnderFaults(t *testing.T) {
	for seed := range uint64(testmain.Share(t, 20)) {
		synctest.Test(t, func(t *testing.T) { moveUnderFaults(t, rand.New(rand.NewPCG(seed, 7))) })
	}
}

func moveUnderFaults(t *testing.T, rnd *rand.Rand) {
	mems := locktest.MemNodes(7)
	lists := [][2][]int{{{0, 1, 2}, {2, 3, 4}}, {{0, 1, 2}, {3, 4, 5}}, {{0, 1, 2}, {0, 1, 2, 3, 4}}, {{0, 1, 2, 3, 4}, {2, 3, 4, 5, 6}}, {{0, 1, 2}, {0, 1, 3}}}
	pair := lists[rnd.IntN(len(lists))]
	was := locktest.OverList(t, locktest.ListOf(mems, pair[0]), 0)
	require.NoError(t, was.InitForce(t.Context()))

	// A client of each list acquires the lock again and again, and checks that its rival has no valid lease.
	end := time.Now().Add(25 * time.Second)
	held := make(map[string]*redlock.Lease) // by the client: all goroutines of a bubble may be asked
	guard := make(chan struct{}, 1)
	done := make(chan struct{}, 2)
	work := func(who, rival string, l *redlock.Locker, rnd *rand.Rand) {
		for time.Now().Before(end) {
			lease, err := l.TryAcquire(t.Context(), "x")
			if err == nil {
				guard <- struct{}{}
				if other := held[rival]; other != nil && other.Err() == nil {
					t.Errorf("%v: %s got x while %s held it", pair, who, rival)
				}
				held[who] = lease
				<-guard
				time.Sleep(time.Duration(rnd.IntN(3000)) * time.Millisecond)
				guard <- struct{}{}
				delete(held, who)
				<-guard
				_ = lease.Release(t.Context())
			}
			time.Sleep(time.Duration(1+rnd.IntN(40)) * time.Millisecond)
		}
		done <- struct{}{}
	}
	now := locktest.OverList(t, locktest.ListOf(mems, pair[1]), 1)
	go work("old", "new", was, rand.New(rand.NewPCG(rnd.Uint64(), 1)))
	twin := locktest.OverList(t, locktest.ListOf(mems, pair[1]), 1)
	go work("new", "old", twin, rand.New(rand.NewPCG(rnd.Uint64(), 2)))

	// Meanwhile one server at a time has a fault.
	go func(rnd *rand.Rand) {
		for time.Now().Before(end.Add(-2 * time.Second)) {
			time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
			i := rnd.IntN(len(mems))
			switch n := mems[i]; rnd.IntN(5) {
			case 0:
				n.Kill()
			case 1:
				n.Hang()
			case 2:
				n.LoseReplies(true)
			case 3:
				if slices.Contains(pair[1], i) { // what leaves must not forget
					n.Forget()
				}
			}
			time.Sleep(time.Duration(rnd.IntN(700)) * time.Millisecond)
			mems[i].Resume()
			mems[i].LoseReplies(false)
			mems[i].Start()
		}
		done <- struct{}{}
	}(rand.New(rand.NewPCG(rnd.Uint64(), 3)))

	// The operator repeats the move, and sometimes tries to undo one that has failed.
	from, to := locktest.ListOf(mems, pair[0]), locktest.ListOf(mems, pair[1])
	for tries := 0; time.Now().Before(end); tries++ {
		time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
		if now.Reconfigure(t.Context(), from) != nil && rnd.IntN(4) == 0 {
			_ = was.UndoReconfigure(t.Context(), to)
		}
	}
	for range 3 {
		<-done
	}

	// Once the faults have ended, the move can be finished.
	require.NoError(t, was.Close())
	require.NoError(t, now.Reconfigure(t.Context(), from))
	require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
}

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
	require.NoError(t, was.InitForce(t.Context()))

	// A client of each list acquires the lock again and again, and checks that the other has no valid lease.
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

	// The old list grants no more. The first try may end before the client has read the seals.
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
		require.NoError(t, was.InitForce(t.Context()))
		lease, err := was.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)

		for what, to := range map[string][]redlock.Node{"votes": f.Votes(5), "addresses": f.Votes(3, 1, 2)} {
			err := locktest.OverList(t, to, 1).Reconfigure(t.Context(), f.Votes(3))
			require.ErrorIs(t, err, redlock.ErrConfig, what)
			require.ErrorContains(t, err, "the same Cluster", what)
			require.ErrorContains(t, err, "Locker.Reseal", what)
		}

		master := locktest.ListOf(f.Mems, []int{3})
		require.ErrorContains(t, locktest.OverList(t, append(master, locktest.ListOf(otherMems("m", 2), []int{0, 1})...), 1).Reconfigure(t.Context(), f.Votes(3)),
			"is the same server as", "nor is one of its masters a node by itself")
		require.NoError(t, was.Do(t.Context(), "y", func(context.Context) error { return nil }, redlock.WithWait(0)), "nothing was written")

		now := locktest.OverList(t, f.Votes(5), 0)
		require.NoError(t, now.Reseal(t.Context()))
		second, err := now.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost, "the lease of the client with three votes ended before")
		require.NoError(t, second.Release(t.Context()))
	})
}
