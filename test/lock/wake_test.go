package lock_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// later releases a lease after d, and says when it did.
func later(t *testing.T, lease *redlock.Lease, d time.Duration) {
	time.AfterFunc(d, func() { require.NoError(t, lease.Release(context.Background())) })
}

func TestRelease_WakesAWaiterInAnotherProcess(t *testing.T) {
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

// wants acquires x in a goroutine of its own; nil is an error.
func wants(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) <-chan *redlock.Lease {
	t.Helper()
	got := make(chan *redlock.Lease, 1)
	go func() {
		lease, err := l.Acquire(t.Context(), "x", opts...)
		if err != nil {
			t.Error(err)
		}
		got <- lease
	}()
	return got
}

// TestTheLastReaderWakesAWriter: it does not wait for its next poll.
func TestTheLastReaderWakesAWriter(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		reader, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		got := wants(t, b)
		time.Sleep(5500 * time.Millisecond)
		freed := time.Now()
		require.NoError(t, reader.Release(t.Context()))
		writer := <-got
		require.Less(t, time.Since(freed), 50*time.Millisecond)
		require.NoError(t, writer.Release(t.Context()))
	})
}

func TestRelease_WakesEveryKind(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		holder, l := w.process(), w.process()
		for i := range 5 { // at any time between two polls
			held, err := holder.Acquire(w.ctx, hot)
			require.NoError(w, err)
			w.join(i, l, k)
			w.sleep(time.Duration(i) * 430 * time.Millisecond)
			w.sentBy(l)
			freed := w.release(held)
			took, limit := w.lastGrant().Sub(freed), 2.0 // the release and the wake-up, and the round
			polled := slices.ContainsFunc(w.sentBy(l), func(c backend.Call) bool { return c.Op == backend.Register })
			switch {
			case k.name == multiKind.name || k.name == permitKind.name:
				limit += 2 // these read all their locks first, perhaps behind a poll that is under way
			case polled && w.roundTrip <= node.NearLink:
				limit++ // there one batch is in flight at a time, and a poll fell due just then
			}
			w.within(limit, took, "from the release to the grant")
		}
	})
}

func TestBreak_WakesEveryKind(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		operator := w.process()
		lease, err := rivalOf(k).acquire(w.ctx, w.process(), redlock.WithoutRenewal())
		require.NoError(w, err)
		defer func() { _ = lease.Release(context.Background()) }()
		w.join(0, w.process(), k)
		require.NoError(w, operator.Break(w.ctx, lease.Names()[0], lease.Token()))
		require.NoError(w, operator.Close(), "as the command does at once")
		w.settle()
		require.Len(w, w.granted(), 1)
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

// subscriptions returns how many nodes can wake a Locker.
func subscriptions(l *redlock.Locker) (n int) {
	for i := range locktest.NodesOf(l).Voters {
		if locktest.SubscriptionsOf(l).IsSubscribed(i) {
			n++
		}
	}
	return n
}

// The subscriptions exist only while somebody waits, and a little longer.
func TestAcquire_SubscribesOnlyWhileItWaits(t *testing.T) {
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
func TestRelease_GivesTheWokenProcessItsTurn(t *testing.T) {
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

// A process that has woken another one leaves it the lock for as long as that one needs to reach the nodes.
func TestRelease_LeavesTheLockToADistantWaiter(t *testing.T) {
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

func TestAcquire_FollowsAShortLeaseAtOnce(t *testing.T) {
	const hold = 100 * time.Millisecond
	for name, release := range map[string]bool{"a min hold": true, "a short TTL": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, time.Millisecond, func(w *world) {
				first := w.hold(hot)
				for _, l := range w.processes(4) {
					w.callers.Go(func() {
						if release {
							_ = w.use(w.ctx, 1, l, plainKind, 0, redlock.WithMinHold(hold))
						} else if _, err := l.Acquire(w.ctx, hot, redlock.WithoutRenewal(), redlock.WithTTL(hold)); err != nil {
							w.Error(err)
						}
					})
					w.settle()
				}
				began := w.release(first)
				w.callers.Wait()
				require.Less(w, time.Since(began), 4*hold)
			})
		})
	}
}

func TestAcquire_FollowsAShortMultiLockAtOnce(t *testing.T) {
	const ttl = 100 * time.Millisecond
	inWorld(t, time.Millisecond, func(w *world) {
		first, p, q := w.hold(hot), w.process(), w.process()
		w.callers.Go(func() {
			_, err := multiKind.acquire(w.ctx, p, redlock.WithoutRenewal(), redlock.WithTTL(ttl))
			assert.NoError(w, err)
		})
		w.settle()
		w.join(1, q, plainKind)
		released := w.release(first)
		require.Less(w, w.lastGrant().Sub(released), 2*ttl)
	})
}

// silentListener is a node whose subscriptions bring nothing, and end after life. With 0 it refuses them.
type silentListener struct {
	locktest.FarDialer
	life time.Duration
}

func (d silentListener) Listen(ctx context.Context, _ string, timeout time.Duration) (backend.Subscription, error) {
	if d.life == 0 {
		return nil, errRefused
	}
	s, err := d.Dialer.(backend.Listener).Listen(ctx, "unused", timeout)
	if err == nil {
		time.AfterFunc(d.life, s.Close)
	}
	return s, err
}

// unwokenProcess starts a process that has not connected yet, and whose round trips vary up to the world's.
func (w *world) unwokenProcess(seed uint64, life time.Duration) *redlock.Locker {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 1))
	trip := func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(random.Int64N(int64(w.roundTrip / 2)))
	}
	var nodes []redlock.Node
	for _, n := range w.mems {
		nodes = append(nodes, redlock.NodeOver(silentListener{locktest.FarDialer{Dialer: n.Dialer(), Trip: trip}, life}))
	}
	l, err := redlock.New(nodes, locktest.NoLog)
	require.NoError(w, err)
	w.Cleanup(func() { _ = l.Close() })
	return l
}

// A lock that expires is acquired at once, and one that is released after the next poll.
func TestAcquire_LosesOnePollAtMostWithoutWakeUps(t *testing.T) {
	const ttl = time.Second
	for name, life := range map[string]time.Duration{"refused": 0, "killed": 200 * time.Millisecond, "silent": time.Hour} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(30) {
				inWorld(t, region, func(w *world) {
					l := w.unwokenProcess(seed, life)
					w.hold(hot, redlock.WithoutRenewal(), redlock.WithTTL(ttl))
					expires := time.Now().Add(ttl)
					w.start(1, l, plainKind, 0)
					w.within(4, w.lastGrant().Sub(expires), "from the expiry to the grant")

					lease := w.hold(hot)
					w.start(1, l, plainKind, 0)
					w.sleep(ttl / 4)
					released := w.release(lease)
					w.within(4, w.lastGrant().Sub(released)-waiters.PollEvery*11/10, "beyond the pause between two polls")
				})
			}
		})
	}
}

// killEars ends the connections that wait for wake-ups, every 200 ms.
func killEars(ctx context.Context, servers []*realServer) {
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
	for name, user := range map[string][]any{
		"subscriptions are killed": nil,
		"no PUBLISH":               {"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-publish"},
		"no SUBSCRIBE":             {"acl", "setuser", "u", "on", ">p", "~*", "&*", "+@all", "-subscribe"},
	} {
		t.Run(name, func(t *testing.T) {
			servers := realServers(t)
			var nodes []redlock.Node
			for _, s := range servers {
				opt := &redis.Options{Addr: s.Addr()}
				if user != nil {
					require.NoError(t, s.admin.Do(t.Context(), user...).Err())
					opt.Username, opt.Password = "u", "p"
				}
				nodes = append(nodes, redlock.Master(opt))
			}
			client := func() *redlock.Locker {
				l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)), redlock.WithMaxTTL(longTTL), redlock.WithTTL(longTTL), redlock.WithNodeTimeout(ttl/2))
				require.NoError(t, err)
				return l
			}
			a, b := client(), client()
			defer a.Close()
			defer b.Close()
			require.NoError(t, a.Init(t.Context()))
			if user == nil {
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer cancel()
				wg.Go(func() { killEars(ctx, servers) })
			}
			for _, lasts := range []time.Duration{ttl, longTTL, ttl, longTTL} {
				lease, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal(), redlock.WithTTL(lasts))
				require.NoError(t, err)
				got := make(chan error, 1)
				go func() {
					lease, err := b.Acquire(context.Background(), "x", redlock.WithWait(longTTL/3))
					if err == nil {
						err = lease.Release(context.Background())
					}
					got <- err
				}()
				if lasts == longTTL {
					<-time.After(ttl / 4)
					require.NoError(t, lease.Release(t.Context()))
				}
				require.NoError(t, <-got, "behind a TTL of %v", lasts)
			}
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

// trouble lets one node at a time fail until done. A node that forgot is left
// alone for its quarantine, 3.01 s with a max TTL of 1 s.
func trouble(w *scene, rnd *rand.Rand, done <-chan struct{}) {
	for {
		n := w.nodes[rnd.IntN(len(w.nodes))]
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

func TestRelease_WakesAnotherProcess_OnRedis(t *testing.T) {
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

// asleep waits until a Locker stands in the queue of x, and a quorum can wake it.
func asleep(t *testing.T, l *redlock.Locker) {
	t.Helper()
	require.Eventually(t, func() bool {
		return locktest.IsQueued(l, "x") && subscriptions(l) >= locktest.NodesOf(l).Majority
	}, 10*time.Second, 100*time.Microsecond)
}

// passFair is pass with a queue.
func passFair(t *testing.T, a, b *redlock.Locker) time.Duration {
	t.Helper()
	held, err := a.Acquire(t.Context(), "x", redlock.WithFair())
	require.NoError(t, err)
	var got time.Time
	done := make(chan *redlock.Lease)
	go func() {
		lease, err := b.Acquire(context.Background(), "x", redlock.WithFair())
		got = time.Now()
		if err != nil {
			t.Error(err)
		}
		done <- lease
	}()
	asleep(t, b)
	released := time.Now()
	require.NoError(t, held.Release(t.Context()))
	lease := <-done
	require.NotNil(t, lease)
	require.NoError(t, lease.Release(t.Context()))
	return got.Sub(released)
}

// What the order costs: from a release to who waits in another process, with and
// without a queue, in turns.
func TestRealFair_HandOverCost_OnRedis(t *testing.T) {
	testmain.Long(t)
	_, a, b := realPair(t, 3)
	var plain, fair []time.Duration
	for range 50 {
		plain = append(plain, pass(t, a, b, func() {}))
		fair = append(fair, passFair(t, a, b))
		a, b = b, a
	}
	slices.Sort(plain)
	slices.Sort(fair)
	t.Logf("plain p50 %v p90 %v, fair p50 %v p90 %v: %.2f", plain[25], plain[45], fair[25], fair[45], float64(fair[25])/float64(plain[25]))
	require.Less(t, fair[25], waiters.PollEvery/2, "that is no wake-up, but the poll")
}

// A Cluster wakes too, also where a name's bucket is with another master than the one at
// which the waiters of its vote listen.
func TestRealWake_ThroughACluster_OnRedis(t *testing.T) {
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
func TestAcquire_StarvesNoProcess_OnRedis(t *testing.T) {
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
