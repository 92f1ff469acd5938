package lock_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// bubble runs f in virtual time over n in-memory nodes.
func bubble(t *testing.T, n int, f func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes), opts ...redlock.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, n, opts...)
		f(t, l, nodes)
	})
}

// P7: what Release returns.
func TestP07_Release_SucceedsWithOneNodeDown(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		nodes.At(2).Kill()
		start := time.Now()
		require.NoError(t, lease.Release(t.Context()))
		require.LessOrEqual(t, time.Since(start), 250*time.Millisecond)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
		require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrReleased)
	})
}

// One node that is down does not make a release fail, and a hook names it.
func TestREL04_OneDeadNodeDoesNotFailTheRelease(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		var mu sync.Mutex
		var down []redlock.NodeEvent
		var released []redlock.ReleaseEvent
		c := w.client(redlock.WithHooks(redlock.Hooks{
			NodeDown: func(e redlock.NodeEvent) {
				mu.Lock()
				defer mu.Unlock()
				down = append(down, e)
			},
			Released: func(_ context.Context, e redlock.ReleaseEvent) { released = append(released, e) },
		}))
		lease := c.held("x")
		synctest.Wait()
		w.nodes[2].Kill()
		require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), 250*time.Millisecond)
		synctest.Wait()
		mu.Lock()
		told := slices.Clone(down)
		mu.Unlock()
		require.NotEmpty(t, told)
		require.Equal(t, "mem2", told[0].Node)
		require.Error(t, told[0].Err)
		require.Len(t, released, 1)
		require.NoError(t, released[0].Err)
		w.holds("lock:x", "", 0, 1)
	})
}

func TestP07_Release_FailsWithErrLostAfterTheExpiry(t *testing.T) {
	for _, held := range []bool{false, true} {
		bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
			lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(300*time.Millisecond), redlock.WithoutRenewal())
			require.NoError(t, err)
			time.Sleep(500 * time.Millisecond)
			if held {
				for i := range 3 {
					nodes.At(i).Put("lock:x", "another", time.Minute)
				}
			}
			start := time.Now()
			err = lease.Release(t.Context())
			require.ErrorIs(t, err, redlock.ErrLost)
			require.Equal(t, start, time.Now(), "at once, without a retry")
			require.Equal(t, err, lease.Release(t.Context()), "the same again")
			synctest.Wait()
			if held {
				for i := range 3 {
					v, _, _ := nodes.At(i).Get("lock:x")
					require.Equal(t, "another", v)
				}
			}
		})
	}
}

// A release that comes too late says so once, without a second try.
func TestREL03_ReleaseAfterTheEndSaysLost(t *testing.T) {
	for name, taken := range map[string]bool{"free": false, "taken": true} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				a, b := w.client(), w.client()
				w.warm(b)
				lease := a.held("x", redlock.WithTTL(300*time.Millisecond), redlock.WithoutRenewal())
				time.Sleep(500 * time.Millisecond)
				var next *redlock.Lease
				if taken {
					next = b.held("x")
					time.Sleep(10 * time.Millisecond)
				}
				before := a.count(backend.Release)
				var err error
				require.LessOrEqual(t, took(func() { err = lease.Release(t.Context()) }), 50*time.Millisecond)
				require.ErrorIs(t, err, redlock.ErrLost)
				lost, ok := errors.AsType[*redlock.LostError](err)
				require.True(t, ok)
				require.Equal(t, redlock.LostExpired, lost.Reason)
				require.NotErrorIs(t, err, redlock.ErrReleased)
				time.Sleep(time.Minute)
				require.LessOrEqual(t, a.count(backend.Release)-before, 3, "one trip at most, and no other try")
				if taken {
					w.holds("lock:x", next.Token(), 0, 1, 2)
					require.NoError(t, next.Release(t.Context()))
				}
				w.gone("lock:x")
			})
		})
	}
}

// Three different things are three errors: never acquired (there is no lease to
// release), released before, and lost.
func TestERR06_ReleasedAndLostDiffer(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a, b := w.client(), w.client()
		lease := a.held("x")
		none, err := b.TryAcquire(t.Context(), "x")
		require.Nil(t, none)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
		err = lease.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrReleased)
		require.NotErrorIs(t, err, redlock.ErrLost)

		lease = a.held("x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		w.pass(2 * time.Second)
		theirs := b.held("x")
		w.pass(time.Millisecond) // the third node may be asked after the verdict
		err = lease.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, redlock.ErrReleased)
		w.holds("lock:x", theirs.Token(), 0, 1, 2)
		require.NoError(t, theirs.Release(t.Context()))
	})
}

// A lease is its own: what was locked later through the same Locker is not
// freed by it.
func TestREL07_AnOldHolderDoesNotFreeTheNext(t *testing.T) {
	virtual(t, 1, func(t *testing.T, w *scene) {
		c := w.client()
		old := c.held("x", redlock.WithTTL(200*time.Millisecond), redlock.WithoutRenewal())
		time.Sleep(400 * time.Millisecond)
		next := c.held("x")
		require.NotEqual(t, old.Token(), next.Token())
		require.ErrorIs(t, old.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		w.holds("lock:x", next.Token(), 0)
		require.NoError(t, next.Err())
		require.NoError(t, next.Release(t.Context()))
		require.ErrorIs(t, old.Release(t.Context()), redlock.ErrLost)
	})
}

// A release after the end of the lease is told as what it is.
func TestOBS03_AReleaseAfterTheEndIsTold(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		var n notes
		c := w.client(n.hooks())
		lease := c.held("x", redlock.WithTTL(300*time.Millisecond), redlock.WithoutRenewal())
		time.Sleep(500 * time.Millisecond)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		synctest.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		require.Len(t, n.released, 1)
		require.ErrorIs(t, n.released[0].Err, redlock.ErrLost)
		require.Negative(t, n.released[0].Left)
		require.Len(t, n.lost, 1)
	})
}

func TestP07_Release_FailsWithErrLostWhenAMajorityLacksTheKey(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		nodes.At(0).Delete("lock:x")
		nodes.At(1).Delete("lock:x")
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// After a loss a release is over at once.
func TestEXT10_AReleaseAfterTheLossIsOverAtOnce(t *testing.T) {
	for name, noticed := range map[string]bool{"noticed by a renewal": true, "noticed by the release": false} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				c := w.client()
				w.warm(c)
				lease := c.held("x", redlock.WithTTL(time.Second))
				time.Sleep(100 * time.Millisecond)
				w.nodes[0].Delete("lock:x")
				w.nodes[1].Delete("lock:x")
				trip := 2 * time.Millisecond
				if noticed {
					<-lease.Context().Done()
					trip = 0
				}
				var err error
				require.LessOrEqual(t, took(func() { err = lease.Release(t.Context()) }), trip)
				lost, ok := errors.AsType[*redlock.LostError](err)
				require.True(t, ok, "%v", err)
				require.Equal(t, redlock.LostTaken, lost.Reason)
				time.Sleep(time.Second)
				w.gone("lock:x")
			})
		})
	}
}

func TestP07_Release_SucceedsOnNodesThatLostTheirData(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		nodes.At(0).Flush() // under the live connection: only the closing check shows it
		nodes.At(1).Forget()
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestP07_Release_FailsWithErrNoQuorumWhileTheNodesHang(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		for i := range 3 {
			nodes.At(i).Hang()
		}
		start := time.Now()
		err = lease.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, 250*time.Millisecond, time.Since(start), "the node timeout")
		require.ErrorIs(t, lease.Err(), redlock.ErrReleased, "it is over for its holder")
		for i := range 3 {
			nodes.At(i).Resume()
		}
		require.NoError(t, lease.Release(t.Context()), "the second call finishes what the first could not")
		free(t, nodes, "lock:x")
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
	})
}

// Release works under a context that has ended, and ends by itself.
func TestREL02_ReleaseUnderACancelledContext(t *testing.T) {
	const long = 5 * time.Minute
	virtual(t, 3, func(t *testing.T, w *scene) {
		c := w.client(redlock.WithMaxTTL(long), redlock.WithTTL(long))
		w.first(3, func(n *memnode.Node) { n.Delay(5 * time.Millisecond) })
		ctx, cancel := context.WithCancel(t.Context())
		lease, err := c.Acquire(ctx, "x")
		require.NoError(t, err)
		cancel()
		require.NoError(t, lease.Release(ctx))
		time.Sleep(200 * time.Millisecond)
		w.gone("lock:x")

		ctx, cancel = context.WithCancel(t.Context())
		lease, err = c.Acquire(ctx, "x")
		require.NoError(t, err)
		cancel()
		w.first(3, (*memnode.Node).Hang)
		require.LessOrEqual(t, took(func() { err = lease.Release(ctx) }), 2*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, context.Canceled)
		w.first(3, (*memnode.Node).Resume)
		time.Sleep(time.Second)
		w.gone("lock:x")
	}, redlock.WithMaxTTL(long))
}

// A release that no majority answered can be tried again, and then deletes.
func TestRelease_CanBeRetriedAfterErrNoQuorum_OnRedis(t *testing.T) {
	servers, l := overReal3(t)
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	for _, s := range servers {
		s.Stop()
	}
	err = lease.Release(t.Context())
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
	for _, s := range servers {
		s.Cont()
	}
	require.Eventually(t, func() bool {
		err = lease.Release(t.Context())
		return !errors.Is(err, redlock.ErrNoQuorum)
	}, 5*time.Second, time.Millisecond)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		left := int64(0)
		for _, s := range servers {
			left += s.admin.Exists(t.Context(), "lock:x").Val()
		}
		return left == 0
	}, 5*time.Second, time.Millisecond)
}

// failToSave makes a server refuse writes because it cannot save.
func failToSave(t *testing.T, s *realServer) {
	t.Helper()
	dir := s.admin.ConfigGet(t.Context(), "dir").Val()["dir"]
	require.NotEmpty(t, dir)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, s.admin.BgSave(t.Context()).Err())
	require.Eventually(t, func() bool {
		return redis.HasErrorPrefix(s.admin.Set(t.Context(), "probe", "1", time.Second).Err(), "MISCONF")
	}, 5*time.Second, 5*time.Millisecond)
}

// Where the servers refuse the release, the error says so in their words, and
// nothing keeps the lock alive.
func TestRelease_QuotesServersThatRefuseIt_OnRedis(t *testing.T) {
	testmain.Long(t)
	for _, c := range []struct {
		name, word string
		args       []string
		fault      func(t *testing.T, s *realServer)
	}{
		{"NOREPL", "NOREPLICAS", nil, func(t *testing.T, s *realServer) {
			t.Helper()
			require.NoError(t, s.admin.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
		}},
		{"MISCONF", "MISCONF", []string{"--save", "3600 1"}, failToSave},
	} {
		t.Run(c.name, func(t *testing.T) {
			servers := realServers(t, c.args...)
			const ttl = 2 * time.Second
			l := overReal(t, servers, redlock.WithTTL(ttl))
			require.NoError(t, l.Init(t.Context()))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			for _, s := range servers[:2] {
				require.Eventually(t, func() bool { return s.admin.Exists(t.Context(), "lock:x").Val() == 1 }, 5*time.Second, time.Millisecond)
				c.fault(t, s)
			}
			at := time.Now()
			err = lease.Release(t.Context())
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			for _, s := range servers[:2] {
				require.ErrorContains(t, err, s.Addr())
			}
			require.ErrorContains(t, err, c.word)
			require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
			require.Error(t, lease.Context().Err())
			for _, s := range servers[:2] {
				most := max(0, ttl-time.Since(at)) + 50*time.Millisecond // before the question, whose answer may be late
				require.LessOrEqual(t, s.admin.PTTL(t.Context(), "lock:x").Val(), most, "not extended")
				require.Eventually(t, func() bool { return s.admin.Exists(t.Context(), "lock:x").Val() == 0 }, 2*ttl, 5*time.Millisecond, "it dies with its TTL")
			}
		})
	}
}

func TestP07_Release_SucceedsForOneOfManyCallers(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, _ *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		var wg sync.WaitGroup
		var ok, again atomic.Int32
		for range 10 {
			wg.Go(func() {
				switch err := lease.Release(t.Context()); {
				case err == nil:
					ok.Add(1)
				case errors.Is(err, redlock.ErrReleased):
					again.Add(1)
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, 1, ok.Load())
		require.EqualValues(t, 9, again.Load())
	})
}

// Of many who release one lease at once one does it.
func TestREL06_OneOfManyReleasesWorks(t *testing.T) {
	w := newWorld(t, 3) // real time: the goroutines are to meet as they will
	c := w.client()
	for range 50 {
		lease := c.held("x")
		until := lease.Until()
		var done, again atomic.Int32
		start := make(chan struct{})
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				<-start
				switch err := lease.Release(t.Context()); {
				case err == nil:
					done.Add(1)
				case errors.Is(err, redlock.ErrReleased) && !errors.Is(err, redlock.ErrLost):
					again.Add(1)
				}
			})
		}
		close(start)
		wg.Wait()
		require.EqualValues(t, 1, done.Load())
		require.EqualValues(t, 9, again.Load())
		require.Equal(t, until, lease.Until(), "it stays what it was…")
		require.ErrorIs(t, lease.Err(), redlock.ErrReleased, "…and Err tells")
	}
	require.NoError(t, c.Close()) // what is behind the callers' backs is over then
	require.LessOrEqual(t, c.count(backend.Release), 50*3, "one release per lease and node")
}

// P8: after Release or loss nothing brings a key back.
func TestP08_Release_IsNotUndoneByARenewalInFlight(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		for i := range 3 {
			nodes.At(i).Delay(80 * time.Millisecond)
		}
		for range 100 { // timed to hit a renewal: one is due every 100 ms
			lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(300*time.Millisecond))
			require.NoError(t, err)
			time.Sleep(90*time.Millisecond + time.Duration(time.Now().UnixNano()%20)*time.Millisecond)
			require.NoError(t, lease.Release(t.Context()))
			synctest.Wait()
			time.Sleep(200 * time.Millisecond)
			free(t, nodes, "lock:x")
		}
	})
}

// A release that meets a renewal in flight is the last word.
func TestREL08_ARenewalInFlightChangesNothing(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		var lost, failed, renewed atomic.Int32
		c := w.client(redlock.WithHooks(redlock.Hooks{
			Lost: func(redlock.LostEvent) { lost.Add(1) },
			Renewed: func(e redlock.RenewEvent) {
				if renewed.Add(1); e.Err != nil {
					failed.Add(1)
				}
			},
		}))
		w.first(3, func(n *memnode.Node) { n.Delay(80 * time.Millisecond) })
		extends := 0
		for i := range 500 {
			lease := c.held("x", redlock.WithTTL(300*time.Millisecond)) // renewed every 100 ms
			before := c.count(backend.Extend)
			time.Sleep(time.Duration(i) * time.Millisecond / 4) // 0 … 125 ms after an answer of 80
			require.NoError(t, lease.Release(t.Context()))
			extends += c.count(backend.Extend) - before
			for range 4 {
				w.gone("lock:x")
				time.Sleep(100 * time.Millisecond)
			}
		}
		require.Greater(t, extends, 300, "renewals were in flight")
		require.Zero(t, lost.Load())
		require.Zero(t, failed.Load())
	})
}

func TestP08_Release_NeitherWaitsForASilentNodeNorLeavesItAKey(t *testing.T) {
	bubble(t, 5, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		nodes.At(4).Hang()
		for range 20 {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
		}
		nodes.At(4).Resume()
		time.Sleep(time.Second)
		free(t, nodes, "lock:x")
	})
}

// One silent node does not make the others' verdict late.
func TestTIM02_OneSilentNodeCostsNobodyTime(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(*memnode.Node)
	}{
		{"hung", (*memnode.Node).Hang},
		{"answers lost", func(n *memnode.Node) { n.LoseReplies(true) }},
		{"dead", (*memnode.Node).Kill},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtual(t, 5, func(t *testing.T, w *scene) {
				l := w.client()
				w.first(4, func(n *memnode.Node) { n.Delay(2 * time.Millisecond) })
				c.fault(w.nodes[4])
				var locks, unlocks []time.Duration
				for range 100 {
					var lease *redlock.Lease
					locks = append(locks, took(func() { lease = l.held("x") }))
					unlocks = append(unlocks, took(func() { require.NoError(t, lease.Release(t.Context())) }))
				}
				for _, all := range [][]time.Duration{locks, unlocks} {
					slices.Sort(all)
					require.LessOrEqual(t, all[94], 60*time.Millisecond, "p95")
					require.LessOrEqual(t, all[99], 250*time.Millisecond, "the node timeout")
				}
				w.nodes[4].Resume()
				w.nodes[4].LoseReplies(false)
				w.nodes[4].Start()
				time.Sleep(time.Second)
				w.gone("lock:x")
			})
		})
	}
}
