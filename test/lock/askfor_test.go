package lock_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A holder hears that somebody wants the name, and has it until it decides.
func TestWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		here, there := locktest.OverMem(t, nodes), locktest.OverMem(t, nodes)
		require.NoError(t, here.Init(t.Context()))
		require.NoError(t, there.AskFor(t.Context(), "x"), "nobody has it")
		lease, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		wanted := lease.Wanted()
		time.Sleep(time.Minute)
		select {
		case <-wanted:
			t.Fatal("nobody asked")
		default:
		}
		start := time.Now()
		require.NoError(t, there.AskFor(t.Context(), "x"))
		<-wanted
		require.LessOrEqual(t, time.Since(start), locktest.DefaultTTL/3)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
		next, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(locktest.DefaultTTL / 2)
		select {
		case <-next.Wanted():
			t.Fatal("that was about the holder before")
		default:
		}
	})
}

// Who asks has the name before those who wait in the holder's process, and with WithFair before all others.
func TestWithAsking(t *testing.T) {
	testWithAsking(t, "of the holder's process")
	testWithAsking(t, "of the holder's process", "of another one")
}

func testWithAsking(t *testing.T, others ...string) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.MemNodes(3)
		here, there := locktest.OverMem(t, nodes), locktest.OverMem(t, nodes)
		require.NoError(t, here.Init(t.Context()))
		lease, err := here.Acquire(t.Context(), "x")
		require.NoError(t, err)
		order := make(chan string, 3)
		options := []redlock.LockOption{redlock.WithAsking()}
		var all sync.WaitGroup
		wait := func(l *redlock.Locker, who string, opts ...redlock.LockOption) {
			all.Go(func() {
				lease, err := l.Acquire(t.Context(), "x", opts...)
				if err != nil {
					t.Error(err)
					return
				}
				order <- who
				select {
				case <-lease.Wanted():
					t.Error(who, "was asked by nobody")
				case <-time.After(time.Minute):
				}
				if err := lease.Release(t.Context()); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Second)
		}
		for i, who := range others {
			wait([]*redlock.Locker{here, there}[i], who)
		}
		if len(others) > 1 {
			options = append(options, redlock.WithFair())
		}
		wait(there, "preferred", options...)
		<-lease.Wanted()
		require.NoError(t, lease.Release(t.Context()))
		all.Wait()
		require.Equal(t, "preferred", <-order)
	})
}

// A holder that knows no such wish has the name as before, and nothing is left of the wish.
func TestWantedOfAnOlderClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		older := func(want backend.Code, c backend.Call) {
			t.Helper()
			for _, n := range nodes {
				c.Key, c.Token, c.MarkKey, c.TTL = "lock:x", "old", backend.MarkKey("lock:x", "old"), locktest.DefaultTTL
				r := make([]backend.Reply, 1)
				require.NoError(t, n.Exec(n.NewSession(), []backend.Call{c}, r))
				require.Equal(t, want, r[0].Code)
			}
		}
		older(backend.OK, backend.Call{Op: backend.Acquire})
		require.NoError(t, l.AskFor(t.Context(), "x"))
		older(backend.Mine, backend.Call{Op: backend.Extend})
		older(backend.Deleted, backend.Call{Op: backend.Release})
		time.Sleep(locktest.DefaultTTL)
		for _, n := range nodes {
			require.Len(t, n.Keys(), 3, "the seal, its origin and the list of nodes: %v", n.Keys())
		}
	})
}

// Without a majority nobody is asked, and the caller hears so.
func TestAskForWithoutAMajority(t *testing.T) {
	nodes := locktest.InitialisedNodes(t, 3)
	l := locktest.OverMem(t, nodes)
	nodes[0].Kill()
	require.NoError(t, l.AskFor(t.Context(), "x"))
	nodes[1].Kill()
	require.ErrorIs(t, l.AskFor(t.Context(), "x"), redlock.ErrNoQuorum)
	require.ErrorIs(t, l.AskFor(t.Context(), ""), redlock.ErrConfig)
}

// A lease that was handed on inside a process hears wishes as well, and the last holder does not hear them.
func TestWantedAfterAHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3))
		require.NoError(t, l.Init(t.Context()))
		first, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		before := first.Wanted()
		go func() {
			time.Sleep(time.Second)
			_ = first.Release(t.Context())
		}()
		second, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, first.Token(), second.Token(), "it was handed on")
		require.NoError(t, l.AskFor(t.Context(), "x"))
		select {
		case <-second.Wanted():
		case <-time.After(time.Minute):
			t.Error("the holder does not hear of it")
		}
		select {
		case <-before:
			t.Error("who released it is asked for it")
		default:
		}
		require.Nil(t, first.Wanted())
		require.NoError(t, second.Release(t.Context()))
	})
}

// Who asks while it waits does not ask itself once it has the name.
func TestWithAskingAsksNobodyWhereTheNameIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, nodes)
		for _, n := range nodes {
			n.Delay(time.Millisecond)
		}
		for range 5 {
			lease, err := l.Acquire(t.Context(), "x", redlock.WithAsking(), redlock.WithCrashPause(time.Minute)) // which has it for a while before the caller
			require.NoError(t, err)
			select {
			case <-lease.Wanted():
				t.Fatal("nobody asked")
			case <-time.After(locktest.DefaultTTL):
			}
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

// A lease of several names is wanted as soon as one of them is.
func TestWantedOneOfSeveralNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3))
		lease, err := l.AcquireAll(t.Context(), []string{"x", "y"})
		require.NoError(t, err)
		wanted := lease.Wanted()
		require.NoError(t, l.AskFor(t.Context(), "y"))
		select {
		case <-wanted:
		case <-time.After(time.Minute):
			t.Error("the holder does not hear of it")
		}
		require.NoError(t, lease.Release(t.Context()))
	})
}
