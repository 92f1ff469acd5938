package redlock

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

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// cut is a node that one client cannot reach.
type cut struct{ backend.Dialer }

func (cut) Dial(time.Duration) (backend.Conn, error) { return nil, errors.New("no route to host") }

// listOf makes Nodes of some servers; those in lost cannot be reached through them.
func listOf(mems []*memnode.Node, which []int, lost ...int) (nodes []Node) {
	for _, i := range which {
		n := NodeOver(mems[i].Dialer())
		for _, j := range lost {
			if i == j {
				setDialer(&n, cut{dialerOf(n)})
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// overList is a client with a list and its version.
func overList(t *testing.T, nodes []Node, version int, opts ...Option) *Locker {
	t.Helper()
	opts = append([]Option{WithMaxTTL(time.Second), WithTTL(time.Second), WithListVersion(version)}, opts...)
	l, err := New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

var oldList, newList = []int{0, 1, 2}, []int{2, 3, 4}

func TestReconfigureMovesADeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(5)
		was := overList(t, listOf(mems, oldList), 0)
		require.NoError(t, was.Init(t.Context()))
		lease, err := was.Acquire(t.Context(), "x")
		require.NoError(t, err)
		now := overList(t, listOf(mems, newList), 1)
		_, err = now.TryAcquire(t.Context(), "x")
		require.Error(t, err)
		synctest.Wait()
		_, err = now.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrConfig, "nobody moved anything yet")

		require.NoError(t, now.Reconfigure(t.Context(), listOf(mems, oldList)))
		_, err = now.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrQuarantined)
		_, err = was.TryAcquire(t.Context(), "y")
		require.Error(t, err, "two of its three nodes have left")
		synctest.Wait()
		_, err = was.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, ErrConfig)
		require.ErrorContains(t, err, "list")
		second, err := now.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Error(t, lease.Err(), "the old lease ended before")
		require.NoError(t, second.Release(t.Context()))
		require.NoError(t, now.Reconfigure(t.Context(), listOf(mems, oldList)), "again does nothing")
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }, WithWait(0)))
	})
}

// TestReconfigureNeedsBothLists: one node that does not answer stops it before
// anything is written, unless it is said to be gone; and what was begun goes on.
func TestReconfigureNeedsBothLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(5)
		was := overList(t, listOf(mems, oldList), 0)
		require.NoError(t, was.Init(t.Context()))
		now := overList(t, listOf(mems, newList), 1)
		from := listOf(mems, oldList)
		for _, dead := range []int{0, 2, 4} {
			mems[dead].Kill()
			var q *QuorumError
			require.ErrorAs(t, now.Reconfigure(t.Context(), from), &q, "node %d is dead", dead)
			mems[dead].Start()
			require.Zero(t, sealedAs(mems, seal.Moving)+sealedAs(mems, seal.Retired), "nothing was written")
		}
		mems[0].Kill()
		require.ErrorIs(t, now.Reconfigure(t.Context(), from, from[0], from[1]), ErrConfig, "a majority of the old list")
		require.ErrorIs(t, now.Reconfigure(t.Context(), from, from[0], from[2]), ErrConfig, "gone and in the new list")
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
				mems := memNodes(5)
				was := overList(t, listOf(mems, oldList), 0)
				require.NoError(t, was.Init(t.Context()))
				now := overList(t, listOf(mems, newList), 1)
				from, to := listOf(mems, oldList), listOf(mems, newList)
				mems[4].Refuse(backend.Seal, errors.New("OOM command not allowed"))
				require.ErrorContains(t, now.Reconfigure(t.Context(), from), "must be repeated")
				require.Equal(t, 4, sealedAs(mems, seal.Moving))
				for _, l := range []*Locker{was, now} {
					_, err := l.TryAcquire(t.Context(), "x")
					require.Error(t, err)
					synctest.Wait()
					_, err = l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, ErrConfig)
					require.ErrorContains(t, err, "was begun and not finished")
				}
				require.ErrorIs(t, was.Reseal(t.Context()), ErrConfig, "it does not take the change for its own")
				mems[4].Refuse(backend.Seal, nil)
				if undo {
					require.NoError(t, was.UndoReconfigure(t.Context(), to))
					require.NoError(t, was.Do(t.Context(), "x", func(context.Context) error { return nil }))
					require.Equal(t, 2, sealedAs(mems, seal.Retired))
				}
				require.NoError(t, now.Reconfigure(t.Context(), from))
				require.Equal(t, 3, sealedAs(mems, seal.Strict))
				require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
				require.ErrorIs(t, was.UndoReconfigure(t.Context(), to), ErrConfig, "too late")
			})
		})
	}
}

func TestReconfigureRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(6)
		was := overList(t, listOf(mems, oldList), 3)
		from := listOf(mems, oldList)
		require.ErrorContains(t, overList(t, listOf(mems, newList), 4).Reconfigure(t.Context(), from), "nothing to move")
		require.NoError(t, was.Init(t.Context()))
		require.ErrorContains(t, overList(t, listOf(mems, newList), 3).Reconfigure(t.Context(), from), "take 4")
		require.NoError(t, overList(t, listOf(mems, []int{5}), 0).Init(t.Context()))
		err := overList(t, listOf(mems, []int{3, 4, 5}), 4).Reconfigure(t.Context(), from)
		require.ErrorIs(t, err, ErrConfig, "a node of somebody else")
		require.ErrorContains(t, err, "mem5")
		require.ErrorIs(t, overList(t, listOf(mems, newList), 4).Reconfigure(t.Context(), append(from[:2:2], from[0])), ErrConfig, "listed twice")
		_, err = New(from, WithListVersion(-1))
		require.ErrorIs(t, err, ErrConfig)
	})
}

func TestRetire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(4)
		was := overList(t, listOf(mems, oldList), 0)
		require.NoError(t, was.Init(t.Context()))
		require.NoError(t, overList(t, listOf(mems, []int{0}), 0).Retire(t.Context()))
		var err error
		for range 10 { // two of three may be faster than the one that tells
			var lease *Lease
			if lease, err = was.TryAcquire(t.Context(), "x"); err != nil {
				break
			}
			require.NoError(t, lease.Release(t.Context()))
			synctest.Wait()
		}
		require.ErrorIs(t, err, ErrConfig)
		require.ErrorContains(t, err, "mem0")
		require.ErrorContains(t, err, "retired")
		synctest.Wait() // what it had set is deleted
		now := overList(t, listOf(mems, []int{1, 2, 3}), 0)
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }, WithWait(0)), "the newcomer is a node that forgot, and two vote")
	})
}

// A change and its undo that stop each other leave a state from which the change
// goes on.
func TestReconfigureAfterAnUndoThatStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(5)
		was := overList(t, listOf(mems, oldList), 0)
		require.NoError(t, was.Init(t.Context()))
		now := overList(t, listOf(mems, newList), 1)
		from, to := listOf(mems, oldList), listOf(mems, newList)
		require.NoError(t, was.UndoReconfigure(t.Context(), to), "nothing was begun")
		require.NoError(t, was.Do(t.Context(), "x", func(context.Context) error { return nil }, WithWait(0)))
		mems[4].Refuse(backend.Seal, errors.New("OOM command not allowed"))
		require.Error(t, now.Reconfigure(t.Context(), from))
		mems[4].Refuse(backend.Seal, nil)
		mems[0].Refuse(backend.Seal, errors.New("OOM command not allowed"))
		require.ErrorContains(t, was.UndoReconfigure(t.Context(), to), "must be repeated")
		mems[0].Refuse(backend.Seal, nil)
		require.NoError(t, now.Reconfigure(t.Context(), from))
		require.Equal(t, 3, sealedAs(mems, seal.Strict))
		require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
		require.ErrorIs(t, was.UndoReconfigure(t.Context(), to), ErrConfig)
	})
}

func TestReconfigureOneServerUnderTwoNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(5)
		require.NoError(t, overList(t, listOf(mems, oldList), 0).Init(t.Context()))
		from := listOf(mems, oldList)
		setAddress(&from[2], "elsewhere")
		err := overList(t, listOf(mems, newList), 1).Reconfigure(t.Context(), from)
		require.ErrorIs(t, err, ErrConfig)
		require.ErrorContains(t, err, "the same server")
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
	mems := memNodes(7)
	lists := [][2][]int{{{0, 1, 2}, {2, 3, 4}}, {{0, 1, 2}, {3, 4, 5}}, {{0, 1, 2}, {0, 1, 2, 3, 4}}, {{0, 1, 2, 3, 4}, {2, 3, 4, 5, 6}}, {{0, 1, 2}, {0, 1, 3}}}
	pair := lists[rnd.IntN(len(lists))]
	was := overList(t, listOf(mems, pair[0]), 0)
	require.NoError(t, was.Init(t.Context()))
	end := time.Now().Add(25 * time.Second)
	held := make(map[string]*Lease) // by the client: all goroutines of a bubble may be asked
	guard := make(chan struct{}, 1)
	done := make(chan struct{}, 2)
	work := func(who, rival string, l *Locker, rnd *rand.Rand) {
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
	now := overList(t, listOf(mems, pair[1]), 1)
	go work("old", "new", was, rand.New(rand.NewPCG(rnd.Uint64(), 1)))
	twin := overList(t, listOf(mems, pair[1]), 1)
	go work("new", "old", twin, rand.New(rand.NewPCG(rnd.Uint64(), 2)))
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
	from, to := listOf(mems, pair[0]), listOf(mems, pair[1])
	for tries := 0; time.Now().Before(end); tries++ {
		time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
		if now.Reconfigure(t.Context(), from) != nil && rnd.IntN(4) == 0 {
			_ = was.UndoReconfigure(t.Context(), to)
		}
	}
	for range 3 {
		<-done
	}
	require.NoError(t, was.Close())
	require.NoError(t, now.Reconfigure(t.Context(), from))
	require.NoError(t, now.Do(t.Context(), "x", func(context.Context) error { return nil }))
}
