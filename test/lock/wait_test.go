package lock_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The caller's Backoff runs under no mutex: it may use the Locker, take its time, or panic.
// None of that may be tried in virtual time, which stands still where somebody waits for a lock.
func TestBackoffOfTheCallers(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fair": {redlock.WithFair()}} {
		t.Run(name, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			l, other := locktest.OverMem(t, mems), locktest.OverMem(t, mems)
			require.NoError(t, l.Init(t.Context()))
			lease, err := other.Acquire(t.Context(), "x")
			require.NoError(t, err)
			acquire := func(b redlock.Backoff) error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				once := func(attempt int) time.Duration { // the wait ends when b has returned
					pause := b(attempt)
					cancel()
					return pause
				}
				_, err := l.Acquire(ctx, "x", append([]redlock.LockOption{redlock.WithBackoff(once)}, opts...)...)
				return err
			}
			soon := func(what string, f func()) {
				over := make(chan struct{})
				go func() {
					defer close(over)
					f()
				}()
				select {
				case <-over:
				case <-time.After(10 * time.Second):
					t.Fatal(what)
				}
			}

			asked := 0
			soon("a Backoff that uses the Locker waits for the call that asked it", func() {
				require.ErrorIs(t, acquire(func(int) time.Duration {
					asked++
					require.NoError(t, l.Do(t.Context(), "y", func(context.Context) error { return nil }))
					_, err := l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrHeld)
					return time.Millisecond
				}), context.Canceled)
			})
			require.NotZero(t, asked)

			mems[2].Delay(5 * time.Millisecond) // its answer comes when the round is decided
			soon("a Backoff that panicked has left a guard behind", func() {
				require.Panics(t, func() { _ = acquire(func(int) time.Duration { panic("mine") }) })
				require.NoError(t, lease.Release(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				require.NoError(t, l.Close())
			})
		})
	}
}

// later releases a lease after d, and says when it did.
func later(t *testing.T, lease *redlock.Lease, d time.Duration) {
	time.AfterFunc(d, func() { require.NoError(t, lease.Release(context.Background())) })
}

func TestWake_ReleaseWakesAWaiterInAnotherProcess(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		for range 20 {
			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			start := time.Now()
			later(t, held, 4321*time.Millisecond)
			got, err := b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.Less(t, time.Since(start), 4321*time.Millisecond+5*time.Millisecond, "it was not woken")
			require.NoError(t, got.Release(t.Context()))
		}
	})
}

func TestWake_AnyOneNodeMayDie(t *testing.T) {
	for dead := range 3 {
		locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			done := locktest.WaitInBackground(t.Context(), b, "x")
			time.Sleep(100 * time.Millisecond)
			require.True(t, locktest.IsQueued(b, "x"))
			mems[dead].Kill()
			time.Sleep(100 * time.Millisecond)
			start := time.Now()
			require.NoError(t, held.Release(t.Context()))
			require.NoError(t, <-done)
			require.Less(t, time.Since(start), 10*time.Millisecond)
		})
	}
}

// A release that has passed one node wakes nobody who registers there later. The other nodes do.
func TestWake_ByAReleaseThatHasPassedOneNode(t *testing.T) {
	for passed := range 3 {
		locktest.WakeWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
			held, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
			require.NoError(t, err)
			time.Sleep(time.Millisecond)
			mems[passed].Delete("lock:x")
			done := locktest.WaitInBackground(t.Context(), b, "x")
			time.Sleep(5 * time.Millisecond)
			start := time.Now()
			require.NoError(t, held.Release(t.Context()))
			require.NoError(t, <-done)
			require.Less(t, time.Since(start), 10*time.Millisecond, "it waited for the poll")
		})
	}
}

// slowToSubscribe is a Sentinel group whose first subscription takes a while.
type slowToSubscribe struct {
	*locktest.FakeGroup
	ready time.Time
}

func (g slowToSubscribe) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	time.Sleep(time.Until(g.ready))
	return g.FakeGroup.ListenMaster(ctx, addr, channel, timeout)
}

// The old master goes on running, so its connections do not break. The failover comes after the subscription, or
// during its dial.
func TestWake_ByTheNewMasterOfASentinelGroup(t *testing.T) {
	for _, dial := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
			g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: slowToSubscribe{f, time.Now().Add(dial)}}
			a := locktest.OverGroup(t, f)
			b := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(g)}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
			require.NoError(t, a.Init(t.Context()))
			for _, mem := range f.Mems {
				mem.Put(locktest.DefaultPrefix+"other", "held", 2*time.Minute)
			}
			waiting := locktest.WaitInBackground(t.Context(), b, "other") // so the subscription is never idle
			time.Sleep(time.Second)
			f.Names(1, 2).Now()
			time.Sleep(time.Minute)

			held, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			done := locktest.WaitInBackground(t.Context(), b, "x")
			time.Sleep(waiters.PollEvery / 2)
			start := time.Now()
			require.NoError(t, held.Release(t.Context()))
			require.NoError(t, <-done)
			require.Less(t, time.Since(start), 10*time.Millisecond, "after a dial of %v it waited for the poll", dial)
			require.NoError(t, <-waiting)
		})
	}
}

// The subscriptions exist only while somebody waits, and a little longer.
func TestWake_SubscriptionsCloseWhenNobodyWaits(t *testing.T) {
	locktest.WakeWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		require.Zero(t, subscriptions(b))
		held, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		done := locktest.WaitInBackground(t.Context(), b, "x")
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, subscriptions(b))
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, <-done)
		time.Sleep(3 * waiters.Linger)
		require.Zero(t, subscriptions(b))
	})
}

// Two processes take a name again and again. The node that wakes who waits may be the
// last to answer the release: who released has the name again by then, and leaves it to
// the other after that.
func TestWhoIsWokenHasATurn(t *testing.T) {
	for slow := range 3 {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			mems[slow].Delay(5 * time.Millisecond)
			require.NoError(t, locktest.OverMem(t, mems).Init(t.Context()))
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			var turns [2]int
			var wg sync.WaitGroup
			for i := range turns {
				l := locktest.OverMem(t, mems)
				wg.Go(func() {
					for ctx.Err() == nil {
						_ = l.Do(ctx, "x", func(context.Context) error {
							turns[i]++
							time.Sleep(100 * time.Millisecond)
							return nil
						})
					}
				})
			}
			wg.Wait()
			require.Greater(t, min(turns[0], turns[1]), (turns[0]+turns[1])/4, "%v", turns)
		})
	}
}

// Two Lockers in one process act as two processes: nothing but the nodes connects
// them.
func realPair(t *testing.T, n int) (servers []*redisproc.Server, a, b *redlock.Locker) {
	t.Helper()
	servers = redistest.Start(t, n, redisproc.Options{})
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	a, b = locktest.OverServers(t, servers, quiet), locktest.OverServers(t, servers, quiet)
	require.NoError(t, a.Init(t.Context()))
	return servers, a, b
}

// asleep waits until a Locker stands in the queue of x, and a quorum can wake it.
func asleep(t *testing.T, l *redlock.Locker) {
	t.Helper()
	require.Eventually(t, func() bool {
		return locktest.IsQueued(l, "x") && subscriptions(l) >= locktest.NodesOf(l).Majority
	}, 10*time.Second, 100*time.Microsecond)
}

// subscriptions returns how many nodes can wake a Locker.
func subscriptions(l *redlock.Locker) (n int) {
	for i := range locktest.NodesOf(l).Voters {
		if locktest.SubscriptionsOf(l).IsSubscribed(i) {
			n++
		}
	}
	return n
}

// pass lets b wait for what a holds, releases it, and says how long that took.
func pass(t *testing.T, a, b *redlock.Locker, trouble func()) time.Duration {
	t.Helper()
	held, err := a.Acquire(t.Context(), "x")
	require.NoError(t, err)
	var got time.Time
	done := make(chan *redlock.Lease)
	go func() {
		lease, err := b.Acquire(context.Background(), "x")
		got = time.Now()
		if err != nil {
			t.Error(err)
		}
		done <- lease
	}()
	asleep(t, b)
	trouble()
	released := time.Now()
	require.NoError(t, held.Release(t.Context()))
	lease := <-done
	require.NotNil(t, lease)
	took := got.Sub(released)
	require.NoError(t, lease.Release(t.Context()))
	return took
}

func TestRealWake_TheOtherProcessHasItAtOnce(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, n := range []int{1, 3, 5} {
		_, a, b := realPair(t, n)
		var all []time.Duration
		for range 100 {
			all = append(all, pass(t, a, b, func() {}))
			a, b = b, a
		}
		slices.Sort(all)
		t.Logf("N=%d: p50 %v p90 %v p99 %v", n, all[50], all[90], all[99])
		require.Less(t, all[50], 100*time.Millisecond, "that is no wake-up, but the poll")
	}
}

func TestRealWake_ANodeFails(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		trouble, mend func(*redisproc.Server)
	}{
		"killed":  {(*redisproc.Server).Kill, func(s *redisproc.Server) { _ = s.Restart(context.Background(), false) }},
		"stopped": {(*redisproc.Server).Stop, (*redisproc.Server).Cont},
	} {
		t.Run(name, func(t *testing.T) {
			servers, a, b := realPair(t, 3)
			pass(t, a, b, func() {})
			took := pass(t, a, b, func() { c.trouble(servers[0]) })
			t.Logf("%v", took)
			require.Less(t, took, time.Second+3*locktest.RealTimeout, "the poll, and a timeout each for the release, the look and the attempt")
			// A waiter that tries before the release has reached both live nodes waits a timeout for the third
			// one's vote. One that polls is never quick.
			took = time.Hour
			for range 5 {
				took = min(took, pass(t, a, b, func() {}))
			}
			require.Less(t, took, locktest.RealTimeout, "that is no wake-up, but the poll")
			c.mend(servers[0])
		})
	}
}

// Four processes of eight callers, who hold for a moment and think for a moment:
// none of them starves.
func TestRealWake_ProcessesTakeTurns(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, callers = 4, 8
	servers, a, b := realPair(t, 3)
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	all := []*redlock.Locker{a, b, locktest.OverServers(t, servers, quiet), locktest.OverServers(t, servers, quiet)}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	var counts [processes]atomic.Int64
	var inside atomic.Int64
	var wg sync.WaitGroup
	for i, l := range all {
		for range callers {
			wg.Go(func() {
				for ctx.Err() == nil {
					lease, err := l.Acquire(ctx, "x")
					if err != nil {
						continue
					}
					if inside.Add(1) != 1 {
						t.Error("two at once")
					}
					counts[i].Add(1)
					inside.Add(-1)
					if err := lease.Release(ctx); err != nil {
						t.Error(err)
					}
					pause := time.NewTimer(5 * time.Millisecond)
					<-pause.C
				}
			})
		}
	}
	wg.Wait()
	least, most := counts[0].Load(), counts[0].Load()
	for i := range counts {
		least, most = min(least, counts[i].Load()), max(most, counts[i].Load())
	}
	t.Logf("least %d, most %d: %.2f", least, most, float64(least)/float64(most))
	require.Greater(t, float64(least)/float64(most), 0.5)
}

// A Cluster wakes too, also where a name's bucket is with another master than the one at
// which the waiters of its vote listen.
func TestRealWake_ThroughACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	last := "bucket"
	for cluster.BucketFor(last, 0, 1) < 48 {
		last += "x"
	}
	for votes, opts := range map[int][]redlock.Option{3: {redlock.WithKeyPrefix("three:")}, 1: {redlock.WithKeyPrefix("one:"), redlock.WithBucket(last)}} {
		opts = append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithNodeTimeout(time.Second))
		a, b := locktest.OverCluster(t, c, votes, opts...), locktest.OverCluster(t, c, votes, opts...)
		require.NoError(t, a.Init(t.Context()))
		var all []time.Duration
		for range 10 {
			all = append(all, pass(t, a, b, func() {}))
			a, b = b, a
		}
		slices.Sort(all)
		t.Logf("%d votes: p50 %v, most %v", votes, all[5], all[9])
		require.Less(t, all[5], 100*time.Millisecond, "that is no wake-up, but the poll")
	}
}

// A process that has woken another one leaves it the lock for as long as that one needs to reach the nodes.
func TestAReleaserStandsBackAtADistance(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	for name, c := range map[string]struct{ woken, later time.Duration }{
		"the releaser asks again a little later": {woken: roundTrip, later: roundTrip / 2},
		"the woken process is further off":       {woken: roundTrip * 7 / 4, later: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.FarWorld(t, []time.Duration{roundTrip, c.woken}, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
				held, err := all[0].Acquire(t.Context(), "x")
				require.NoError(t, err)
				woken := wants(t, all[1])
				time.Sleep(8 * roundTrip) // it has registered, and its poll is far off
				freed := time.Now()
				require.NoError(t, held.Release(t.Context()))
				time.Sleep(c.later)
				again := wants(t, all[0])
				select {
				case held = <-woken:
				case <-again:
					t.Fatal("the releaser acquired the lock before the process that it woke")
				}
				require.LessOrEqual(t, time.Since(freed), 3*c.woken, "a wake-up and two round trips, with no split vote")
				require.NoError(t, held.Release(t.Context()))
				require.NoError(t, (<-again).Release(t.Context()))
			})
		})
	}
}
