package nodes_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// These tests show that every quarantine begins and ends, with no help from another client or an operator.

var errBusy = errors.New("BUSY Redis is busy running a script")

// mixedList returns an initialised node of each of the kinds, and the server behind each.
func mixedList(t *testing.T, kinds string) (nodes []redlock.Node, mems []*memnode.Node) {
	t.Helper()
	for i, kind := range strings.Split(kinds, ",") {
		name := fmt.Sprint(kind, i)
		mem := memnode.New(name, nil)
		n := redlock.NodeOver(mem.Dialer())
		switch kind {
		case "cluster":
			f := locktest.NewFakeCluster(1, 1)
			f.Mems[0], f.Alias = mem, name
			n = f.Votes(1)[0]
		case "sentinel":
			f := locktest.NewFakeGroup([]*memnode.Node{mem}).Names(0, 1)
			n = redlock.NodeOver(&sentinel.Group{Name: name, Addrs: []string{locktest.FakeAddr(0)}, Wire: f})
		case "endpoint":
			n = redlock.NodeOver(sentinel.Endpoint{Dialer: mem.Dialer()})
		}
		nodes, mems = append(nodes, n), append(mems, mem)
	}
	l := loneLocker(t, nodes)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Close())
	return nodes, mems
}

// loneLocker returns a Locker that does not poll the nodes' lists, which would wake its pipelines.
func loneLocker(t *testing.T, nodes []redlock.Node) *redlock.Locker {
	t.Helper()
	l := locktest.OverFake(t, nodes, locktest.NoLog)
	locktest.StopListWatch(l)
	return l
}

// tryAndRest makes one attempt, and leaves the Locker idle until what it has read is out of date.
func tryAndRest(t *testing.T, l *redlock.Locker) {
	t.Helper()
	_ = l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
	time.Sleep(700 * time.Millisecond)
}

func isSealed(m *memnode.Node) bool {
	return strings.Contains(strings.Join(m.Keys(), " "), backend.SealPrefix)
}

// No node is sealed before every bucket was asked, and a lock connects only one of them.
func TestANodeBesideAClusterIsSealed(t *testing.T) {
	for _, kind := range []string{"plain", "sentinel", "endpoint", "cluster"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, mems := mixedList(t, kind+",cluster,plain")
				mems[0].Forget()
				require.NoError(t, locktest.RegainVotes(t.Context(), loneLocker(t, nodes), time.Sleep))
			})
		})
	}
}

func TestABucketThatRefusedACheckIsAskedForTheNextSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,cluster")
		l := loneLocker(t, nodes)
		sealedNow(t, l, 0) // connects every bucket
		tryAndRest(t, l)
		mems[2].Refuse(backend.Check, errBusy)
		mems[0].Flush()
		tryAndRest(t, l)
		require.True(t, isSealed(mems[0]))

		mems[2].Refuse(backend.Check, nil)
		mems[1].Flush()
		l.Health(t.Context())
		synctest.Wait()
		require.True(t, isSealed(mems[1]), "at once, since a command may exit now")
	})
}

// Only the node that refuses its checks can show that the list is in force.
func TestARefusedCheckIsRepeatedWhileASealWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var batches atomic.Int64
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if calls[0].Op != backend.Identify { // a probe
				batches.Add(1)
			}
			time.Sleep(time.Millisecond) // so that a busy loop is counted, and does not stop the clock
			return next(calls, replies)
		})
		locktest.StopListWatch(l)
		perMinute := func() int64 {
			batches.Store(0)
			time.Sleep(time.Minute)
			return batches.Load()
		}
		tryAndRest(t, l)
		mems[0].Flush()
		mems[1].Flush()
		mems[2].Refuse(backend.Check, errBusy)
		tryAndRest(t, l)
		require.InDelta(t, 3*60, perMinute(), 3)
		require.False(t, isSealed(mems[0]))

		mems[2].Refuse(backend.Check, nil)
		time.Sleep(node.MaxSealWait + 10*time.Millisecond)
		require.True(t, isSealed(mems[0]) && isSealed(mems[1]))
		time.Sleep(time.Minute)
		require.Zero(t, perMinute())
	})
}

// No acquire is sent to a node that needs a seal, so none repeats the check.
func TestAnUnsealedNodeThatRefusedACheckIsSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain")
		l := loneLocker(t, nodes)
		mems[0].Flush()
		mems[0].Refuse(backend.Seal, errBusy)
		tryAndRest(t, l)
		mems[0].Refuse(backend.Check, errBusy)
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrNoQuorum)
		mems[0].Refuse(backend.Seal, nil)
		mems[0].Refuse(backend.Check, nil)
		require.NoError(t, locktest.RegainVotes(t.Context(), l, time.Sleep))
	})
}

func TestSealing_AsksAnIdleNodeWhenTheConfirmingNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain")
		l := loneLocker(t, nodes)
		tryAndRest(t, l)
		mems[0].Flush()
		mems[0].Refuse(backend.Seal, errBusy)
		mems[1].Refuse(backend.Check, errBusy)
		tryAndRest(t, l)
		mems[2].Kill()
		locktest.NodesOf(l).Recheck(t.Context(), []int{2}) // as a call on a Cluster reaches only some buckets
		mems[0].Refuse(backend.Seal, nil)
		mems[1].Refuse(backend.Check, nil)
		time.Sleep(2 * node.MaxSealWait)
		require.True(t, isSealed(mems[0]))
	})
}

// Only an operator can help a Locker with wrong settings, so its pipelines rest while no node needs a seal.
func TestForeignSealsAreNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain")
		l := locktest.OverFake(t, nodes, redlock.WithListVersion(1), locktest.NoLog)
		locktest.StopListWatch(l)
		tryAndRest(t, l)
		before := mems[1].Commands()
		time.Sleep(time.Minute)
		require.Equal(t, before, mems[1].Commands())
	})
}

func TestALockerThatMayNotSealNoticesTheSealsOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain")
		mems[0].Forget()
		mems[1].Forget()
		l := loneLocker(t, locktest.ListOf(mems, []int{0, 1, 2}, 2))
		tryAndRest(t, l)
		require.False(t, isSealed(mems[0]))
		sealedNow(t, loneLocker(t, nodes), 0)
		time.Sleep(5 * time.Second)
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
	})
}

func TestANodeIsSealedOnceAForeignSealIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain,plain,plain")
		mems[0].Forget()
		mems[1].Forget()
		require.NoError(t, locktest.OverMem(t, mems[1:2]).InitForce(t.Context()))
		l := loneLocker(t, nodes)
		tryAndRest(t, l)
		require.False(t, isSealed(mems[0]))
		mems[1].Kill()
		l.Health(t.Context())
		synctest.Wait()
		require.True(t, isSealed(mems[0]))
	})
}

// A Locker that only reads writes no seal. Its first acquire does, although it is not sent to the node that needs one.
func TestTheFirstAcquireSealsWhatAReadHasFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain")
		mems[0].Forget()
		l := loneLocker(t, nodes)
		_, _ = l.Busy(t.Context(), "*")
		time.Sleep(time.Minute)
		require.False(t, isSealed(mems[0]))
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		require.True(t, isSealed(mems[0]))
	})
}

var recoverySeeds = flag.Uint64("recovery.seeds", 20, "how many seeds TestEveryNodeVotesAgainAfterRandomFaults plays")

func TestEveryNodeVotesAgainAfterRandomFaults(t *testing.T) {
	lists := []string{"plain", "cluster", "plain,sentinel,endpoint", "plain,plain,cluster", "cluster,cluster,plain", "cluster,sentinel,endpoint"}
	heal := func(m *memnode.Node) {
		m.Start()
		m.Resume()
		m.Refuse(backend.Check, nil)
		m.Refuse(backend.Seal, nil)
	}
	faults := []func(*memnode.Node){
		heal, heal, (*memnode.Node).Flush, (*memnode.Node).Flush, (*memnode.Node).Forget, (*memnode.Node).Kill, (*memnode.Node).Hang,
		func(m *memnode.Node) { m.Refuse(backend.Check, errBusy) },
		func(m *memnode.Node) { m.Refuse(backend.Seal, errBusy) },
	}

	for seed := range *recoverySeeds {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			list := lists[r.IntN(len(lists))]
			nodes, mems := mixedList(t, list)
			l := loneLocker(t, nodes)

			for range 1 + r.IntN(12) {
				faults[r.IntN(len(faults))](mems[r.IntN(len(mems))])
				switch r.IntN(5) {
				case 0, 1:
					tryAndRest(t, l)
				case 2:
					l.Health(t.Context())
				case 3:
					_, _ = l.Busy(t.Context(), "*")
				}
			}

			for _, m := range mems {
				heal(m)
			}
			require.NoError(t, locktest.RegainVotes(t.Context(), l, time.Sleep), "seed %d: %s", seed, list)
		})
	}
}

func TestRegainVotesRejectsBadInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, mems := mixedList(t, "plain,plain,plain")
		mems[2].Flush()
		mems[2].Refuse(backend.Seal, errBusy)
		require.ErrorContains(t, locktest.RegainVotes(t.Context(), loneLocker(t, nodes), time.Sleep), "plain2 does not vote again")
	})
}
