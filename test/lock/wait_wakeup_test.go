package lock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// isQueued reports whether l has an entry in the queue of a lock, and no poll in flight.
func isQueued(l *redlock.Locker, name string) bool {
	joined, _ := locktest.LinesOf(l).Entries(name)
	return len(joined) > 0
}

func TestRelease_WakesAWaiterInAnotherProcess(t *testing.T) {
	for name, c := range map[string]struct {
		holder         kind
		rounds         int
		wait           time.Duration
		passed, killed bool // one node, before the waiter comes and while it waits
	}{
		"again and again":                  {plainKind, 20, 4321 * time.Millisecond, false, false},
		"of the last reader":               {readerKind, 1, 5500 * time.Millisecond, false, false},
		"after a node has died":            {plainKind, 1, 100 * time.Millisecond, false, true},
		"that has already passed one node": {plainKind, 1, 5 * time.Millisecond, true, false},
	} {
		for node := range 3 {
			inCase(t, fmt.Sprint(name, " ", node), setup{delay: rack / 2}, func(t *testing.T, w *world) {
				a, b := w.process(), w.process()
				for range c.rounds {
					held, err := c.holder.acquire(t.Context(), a)
					require.NoError(t, err)
					if time.Sleep(time.Millisecond); c.passed {
						w.mems[node].Delete("lock:" + hot)
					}

					w.start(0, b, plainKind, 0)
					if time.Sleep(c.wait); c.killed {
						require.True(t, isQueued(b, hot))
						w.mems[node].Kill()
						time.Sleep(c.wait)
					}

					released := w.release(held)
					w.callers.Wait()
					require.Less(t, time.Since(released), 5*time.Millisecond, "it waited for the poll")
				}
			})
		}
	}
}

func TestRelease_WakesEveryKind(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		holder, l := w.process(), w.process()
		for i := range 5 { // at any time between two polls
			held, err := holder.Acquire(w.ctx, hot)
			require.NoError(t, err)
			w.join(i, l, k)
			time.Sleep(time.Duration(i) * 430 * time.Millisecond)
			w.sentBy(l)
			confirmed := locktest.NodesOf(l).Voters[0].Confirmed().AsOf.Mono
			isProbeDue := clock.Quick(locktest.NodesOf(l).Clock).Mono-confirmed > 1500*time.Millisecond

			freed := w.release(held)
			took, limit := w.lastGrant().Sub(freed), 2.0 // the release and the wake-up, and the round
			polled := slices.ContainsFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op == backend.Register })
			switch {
			case k.name == multiKind.name || k.name == permitKind.name:
				limit += 2 // these read all their locks first, perhaps behind a poll that is under way
			case polled && w.roundTrip <= node.NearLink:
				limit++ // there one batch is in flight at a time, and a poll fell due just then
			}
			if isProbeDue {
				limit += 3 // the confirmation may run out between two polls
			}
			w.within(limit+w.probeWait(), took, "from the release to the grant")
		}
	})
}

func TestBreak_WakesEveryKind(t *testing.T) {
	forEachKind(t, func(t *testing.T, w *world, k kind) {
		operator := w.process()
		lease, err := rivalOf(k).acquire(w.ctx, w.process(), redlock.WithoutRenewal())
		require.NoError(t, err)
		defer func() { _ = lease.Release(context.Background()) }()
		w.join(0, w.process(), k)
		require.NoError(t, operator.Break(w.ctx, lease.Names()[0], lease.Token()))
		require.NoError(t, operator.Close(), "as the command does at once")
		w.settle()
		require.Len(t, w.granted(), 1)
	})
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
func TestRelease_WakesThroughTheNewMasterOfASentinelGroup(t *testing.T) {
	for _, dial := range []time.Duration{0, 3 * time.Second} {
		t.Run(fmt.Sprintf("a dial takes %v", dial), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
				addrs := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
				g := &sentinel.Group{Name: "g", Addrs: addrs, Wire: slowToSubscribe{f, time.Now().Add(dial)}}
				a := locktest.OverGroup(t, f)
				b := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(g)}, withTTLs(time.Second)...)
				require.NoError(t, a.InitForce(t.Context()))

				for _, mem := range f.Mems {
					mem.Put(locktest.DefaultPrefix+"other", "held", 2*time.Minute)
				}
				waiting := waitFor(t.Context(), b, "other") // so the subscription is never idle
				time.Sleep(time.Second)
				f.Names(1, 2).Now()
				time.Sleep(time.Minute)

				held := acquire(t, a, "x")
				done := waitFor(t.Context(), b, "x")
				time.Sleep(waiters.PollEvery / 2)
				start := time.Now()
				require.NoError(t, held.Release(t.Context()))
				require.NoError(t, <-done)
				require.Less(t, time.Since(start), 10*time.Millisecond, "after a dial of %v it waited for the poll", dial)
				require.NoError(t, <-waiting)
			})
		})
	}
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

func TestAcquire_SubscribesOnlyWhileItWaits(t *testing.T) {
	inWorld(t, setup{delay: rack / 2}, func(t *testing.T, w *world) {
		a, b := w.process(), w.process()
		require.Zero(t, subscriptions(b))
		held := acquire(t, a, "x")
		done := waitFor(t.Context(), b, "x")
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, subscriptions(b))
		require.NoError(t, held.Release(t.Context()))
		require.NoError(t, <-done)
		time.Sleep(3 * waiters.Linger)
		require.Zero(t, subscriptions(b))
	})
}

// The node that wakes the waiter may be the last to answer the release, when the releaser holds the lock again.
func TestRelease_GivesTheWokenProcessItsTurn(t *testing.T) {
	for slow := range 3 {
		inCase(t, fmt.Sprintf("node %d is slow", slow), setup{}, func(t *testing.T, w *world) {
			w.mems[slow].Delay(5 * time.Millisecond)
			ctx := expiring(t, 20*time.Second)
			var turns [2]int
			for i := range turns {
				l := w.locker()
				w.callers.Go(func() {
					for ctx.Err() == nil {
						_ = l.Do(ctx, "x", func(context.Context) error {
							turns[i]++
							time.Sleep(100 * time.Millisecond)
							return nil
						})
					}
				})
			}
			w.callers.Wait()
			require.Greater(t, min(turns[0], turns[1]), (turns[0]+turns[1])/4, "%v", turns)
		})
	}
}

// A process that has woken another one leaves it the lock for as long as that one needs to reach the nodes.
func TestRelease_LeavesTheLockToADistantWaiter(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	for name, c := range map[string]struct{ woken, later time.Duration }{
		"the releaser asks again a little later": {woken: roundTrip, later: roundTrip / 2},
		"the woken process is further off":       {woken: roundTrip * 7 / 4, later: time.Millisecond},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			a, b := w.distant(roundTrip), w.distant(c.woken)
			held := acquire(t, a, "x")
			woken := wants(t, b)
			time.Sleep(8 * roundTrip) // it has registered, and its poll is far off

			freed := time.Now()
			require.NoError(t, held.Release(t.Context()))
			time.Sleep(c.later)
			again := wants(t, a)
			select {
			case held = <-woken:
			case <-again:
				t.Fatal("the releaser acquired the lock before the process that it woke")
			}

			require.LessOrEqual(t, time.Since(freed), 3*c.woken, "a wake-up and two round trips, with no split vote")
			require.NoError(t, held.Release(t.Context()))
			require.NoError(t, (<-again).Release(t.Context()))
		})
	}
}

func TestAcquire_FollowsAShortLeaseAtOnce(t *testing.T) {
	const hold = 100 * time.Millisecond
	for name, c := range map[string]struct {
		waiters []kind
		minHold bool
	}{
		"a min hold":         {slices.Repeat([]kind{plainKind}, 4), true},
		"a short TTL":        {slices.Repeat([]kind{plainKind}, 4), false},
		"a short multi-lock": {[]kind{multiKind, plainKind}, false},
	} {
		inCase(t, name, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
			first := w.hold(hot)
			for i, l := range w.processes(len(c.waiters)) {
				if k := c.waiters[i]; c.minHold {
					w.start(i, l, k, 0, redlock.WithMinHold(hold))
				} else {
					w.callers.Go(func() { assert.NoError(t, errOf(k.acquire(w.ctx, l, redlock.WithoutRenewal(), redlock.WithTTL(hold)))) })
				}
				w.settle()
			}

			began := w.release(first)
			w.callers.Wait()
			require.Less(t, time.Since(began), time.Duration(len(c.waiters))*hold)
		})
	}
}

// unwokenProcess returns a process that has not connected yet, and whose round trips vary up to the world's. Its
// subscriptions bring nothing, and end after life. With 0 they are refused.
func (w *world) unwokenProcess(seed uint64, life time.Duration) *redlock.Locker {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 1))
	oneWay := func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(random.Int64N(int64(w.roundTrip / 2)))
	}
	return w.linked(link{
		carry: func(b batch) error {
			time.Sleep(oneWay())
			defer time.Sleep(oneWay())
			return b.send()
		},
		listen: func(node backend.Listener, ctx context.Context, _ string, timeout time.Duration) (backend.Subscription, error) {
			if life == 0 {
				return nil, errRefused
			}
			s, err := node.Listen(ctx, "unused", timeout)
			if err == nil {
				time.AfterFunc(life, s.Close)
			}
			return s, err
		},
	})
}

// A lock that expires is acquired at once, and one that is released after the next poll.
func TestAcquire_LosesOnePollAtMostWithoutWakeUps(t *testing.T) {
	const ttl = time.Second
	for name, life := range map[string]time.Duration{"refused": 0, "killed": 200 * time.Millisecond, "silent": time.Hour} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testmain.Share(t, 30)) {
				inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
					l := w.unwokenProcess(seed, life)
					w.hold(hot, redlock.WithoutRenewal(), redlock.WithTTL(ttl))
					expires := time.Now().Add(ttl)
					w.start(1, l, plainKind, 0)
					w.within(4, w.lastGrant().Sub(expires), "from the expiry to the grant")

					lease := w.hold(hot)
					w.start(1, l, plainKind, 0)
					time.Sleep(ttl / 4)
					released := w.release(lease)
					w.within(4, w.lastGrant().Sub(released)-waiters.PollEvery*11/10, "beyond the pause between two polls")
				})
			}
		})
	}
}

// killEars ends the connections that wait for wake-ups, every 200 ms.
func killEars(ctx context.Context, servers realServers) {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, s := range servers {
			_ = s.admin.Do(ctx, "client", "kill", "type", "pubsub").Err()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Wake-ups are lost again and again: the connections that wait for them are killed
// five times a second, or nobody may publish. The waiter gets a lock that expires, and one
// that is released long before its TTL. TestAcquire_LosesOnePollAtMostWithoutWakeUps has how soon, in virtual time.
func TestAcquire_SucceedsWithoutWakeUps_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const ttl, longTTL = time.Second, 30 * time.Second
	for name, rule := range map[string]string{"subscriptions are killed": "+@all", "no PUBLISH": "-publish", "no SUBSCRIBE": "-subscribe"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startServers(t, 3)
			nodes, opts := servers.restricted(t, rule), withTTLs(longTTL, redlock.WithNodeTimeout(ttl/2))
			a, b := newLocker(t, nodes, opts...), newLocker(t, nodes, opts...)
			require.NoError(t, a.InitForce(t.Context()))

			if rule == "+@all" {
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer cancel()
				wg.Go(func() { killEars(ctx, servers) })
			}

			for _, lasts := range []time.Duration{ttl, longTTL, ttl, longTTL} {
				lease := acquire(t, a, "x", redlock.WithoutRenewal(), redlock.WithTTL(lasts))
				got := make(chan error, 1)
				go func() { got <- b.Do(t.Context(), "x", nothing, redlock.WithWait(longTTL/3)) }()
				if lasts == longTTL {
					time.Sleep(ttl / 4)
					require.NoError(t, lease.Release(t.Context()))
				}
				require.NoError(t, <-got, "behind a TTL of %v", lasts)
			}
		})
	}
}

// trouble lets one node at a time fail until done. A node that forgot is left
// alone for its quarantine, 3.01 s with a max TTL of 1 s.
func trouble(w *world, rnd *rand.Rand, done <-chan struct{}) {
	for {
		n := w.mems[rnd.IntN(len(w.mems))]
		pause := 200 * time.Millisecond
		switch rnd.IntN(3) {
		case 0:
			n.Forget()
			pause = 3100 * time.Millisecond
		case 1:
			n.Hang()
		case 2:
			n.Kill()
		}
		select {
		case <-done:
			n.Resume()
			n.Start()
			return
		case <-time.After(pause):
		}
		n.Resume()
		n.Start()
		time.Sleep(200 * time.Millisecond)
	}
}

// asleep waits until a Locker stands in the queue of x, and a quorum can wake it.
func asleep(t *testing.T, l *redlock.Locker) {
	t.Helper()
	require.Eventually(t, func() bool {
		return isQueued(l, "x") && subscriptions(l) >= locktest.NodesOf(l).Majority
	}, 10*time.Second, 100*time.Microsecond)
}

// pass lets b wait for x, which a holds and releases. It returns the time from the release to the grant.
func pass(t *testing.T, a, b *redlock.Locker, trouble func(), opts ...redlock.LockOption) time.Duration {
	t.Helper()
	held := acquire(t, a, "x", opts...)
	got := wants(t, b, opts...)
	asleep(t, b)
	trouble()
	released, done := time.Now(), make(chan error, 1)
	go func() { done <- held.Release(t.Context()) }() // it may return after the grant
	lease := <-got
	gap := time.Since(released)
	require.NoError(t, <-done)
	require.NotNil(t, lease)
	require.NoError(t, lease.Release(t.Context()))
	return gap
}

func TestRelease_WakesAnotherProcess_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	wakes := func(name string, two []*redlock.Locker, rounds int, within time.Duration, opts ...redlock.LockOption) {
		var gaps []time.Duration
		for i := range rounds {
			gaps = append(gaps, pass(t, two[i%2], two[1-i%2], func() {}, opts...))
		}
		require.Less(t, p50(t, name, gaps), within, "%s: that is no wake-up, but the poll", name)
	}

	for _, n := range []int{1, 3, 5} {
		two := startServers(t, n).processes(t, 2)
		wakes(fmt.Sprint(n, " nodes"), two, 100, 100*time.Millisecond)
		wakes(fmt.Sprint(n, " nodes, fair"), two, 50, waiters.PollEvery/2, redlock.WithFair())
	}

	c, prefix := locktest.StartCluster(t, 3, 0), "far:"
	for cluster.BucketFor(prefix+"x", 0, 1) < 48 { // on another master than the one at which the waiters listen
		prefix += ":"
	}
	wakes("three votes of a Cluster", clusterProcesses(t, c, 3, 2), 10, 100*time.Millisecond)
	wakes("one vote of a Cluster", clusterProcesses(t, c, 1, 2, redlock.WithKeyPrefix(prefix)), 10, 100*time.Millisecond)
}

func TestRelease_WakesWhileANodeFails_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		trouble, mend func(*redisproc.Server)
	}{
		"killed":  {(*redisproc.Server).Kill, func(s *redisproc.Server) { _ = s.Restart(context.Background(), false) }},
		"stopped": {(*redisproc.Server).Stop, (*redisproc.Server).Cont},
	} {
		t.Run(name, func(t *testing.T) {
			servers, a := onServers(t)
			b := servers.locker(t)
			pass(t, a, b, func() {})
			took := pass(t, a, b, func() { c.trouble(servers[0].Server) })
			t.Logf("%v", took)
			require.Less(t, took, time.Second+3*locktest.RealTimeout, "the poll, and a timeout each for the release, the look and the attempt")
			// A waiter that tries before the release has reached both live nodes waits a timeout for the third
			// one's vote. One that polls is never quick.
			took = time.Hour
			for range 5 {
				took = min(took, pass(t, a, b, func() {}))
			}
			require.Less(t, took, locktest.RealTimeout, "that is no wake-up, but the poll")
			c.mend(servers[0].Server)
		})
	}
}

// Four processes of eight callers, who hold for a moment and think for a moment:
// none of them starves.
func TestAcquire_StarvesNoProcess_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, callers = 4, 8
	all := startServers(t, 3).processes(t, processes)
	ctx := expiring(t, 4*time.Second)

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
