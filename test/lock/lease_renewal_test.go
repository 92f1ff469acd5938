package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestP09_Extend_LengthensAndNeverShortens(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease := acquire(t, w.connected(), "x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		long := lease.Until()
		require.InDelta(t, 4.948, time.Until(long).Seconds(), 0.001, "5 s, less the allowance for drift")

		require.NoError(t, lease.Extend(t.Context(), time.Second))
		require.Equal(t, long, lease.Until())

		require.ErrorIs(t, lease.Extend(t.Context(), redlock.Forever), redlock.ErrConfig)
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrReleased)
	})
}

func TestP09_Extend_KeepsTheOldValidityWithoutAQuorum(t *testing.T) {
	for name, pause := range map[string]time.Duration{"then it expires": 0, "then it is taken": 150 * time.Millisecond} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.spy()
			lease := acquire(t, l, "x", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal())
			synctest.Wait()
			until := lease.Until()

			w.mems[:2].Hang()
			require.ErrorIs(t, lease.Extend(t.Context(), 5*time.Second), redlock.ErrNoQuorum)
			require.Equal(t, until, lease.Until())
			require.NoError(t, lease.Err())
			w.holds("lock:x", lease.Token(), 0, 1, 2)

			w.mems.Resume()
			time.Sleep(pause)
			w.holds("lock:x", lease.Token(), 0, 1, 2)
			require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
			require.True(t, lease.Until().After(until))
			w.holds("lock:x", lease.Token(), 0, 1, 2)
			require.Zero(t, l.count(backend.Release), "it was never deleted in between")

			if synctest.Wait(); pause == 0 {
				time.Sleep(10 * time.Second)
				require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)
				return
			}
			w.mems[:2].Put("lock:x", "another", time.Minute)
			requireLost(t, lease.Extend(t.Context(), time.Second), redlock.LostTaken)
			w.holds("lock:x", "another", 0, 1)
		})
	}
}

func TestP09_Extend_FailsWhenItsAnswersComeTooLate(t *testing.T) {
	const ttl = 500 * time.Millisecond
	for name, c := range map[string]struct {
		nodes                int
		timeout, delay, late time.Duration
	}{
		"slow nodes":                   {3, 2 * time.Second, ttl * 6 / 5, 0},
		"five slow nodes":              {5, 2 * time.Second, ttl * 3 / 2, 0},
		"late replies":                 {3, 2 * time.Second, 0, ttl * 6 / 5},
		"late replies, not waited for": {3, ttl / 5, 0, ttl * 6 / 5},
	} {
		inCase(t, name, setup{nodes: c.nodes}, func(t *testing.T, w *world) {
			l := w.spy(redlock.WithNodeTimeout(c.timeout))
			lease := acquire(t, l, "x", redlock.WithTTL(ttl), redlock.WithoutRenewal())
			until := lease.Until()

			w.mems.Delay(c.delay)
			for i := range w.mems {
				l.fault(i, fault{only: []backend.Op{backend.Extend}, late: c.late})
			}

			err := lease.Extend(t.Context(), ttl)
			require.True(t, errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrNoQuorum), "%v", err)
			require.Equal(t, until, lease.Until(), "the old validity stands")

			if c.timeout < ttl {
				time.Sleep(time.Until(until))
			}
			require.ErrorIs(t, lease.Err(), redlock.ErrLost)
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		})
	}
}

// A validity that Extend made longer than the TTL is renewed no more often than others.
func TestRenewal_KeepsItsPaceAfterALongExtend(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		rounds := 0
		l := w.connected(redlock.WithTTL(time.Second), redlock.WithMaxTTL(10*time.Second), redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { rounds++ }}))
		lease := acquire(t, l, "x")
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, rounds, 16+1)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestRenewal_SurvivesTwoFailures(t *testing.T) {
	const ttl = 3 * time.Second
	refusing := outage{"refusing", func(m memNodes) { m.Refuse(backend.Extend, errRefused) }, func(m memNodes) { m.Refuse(backend.Extend, nil) }}
	for _, o := range []outage{refusing, hanging, answersLost} {
		inCase(t, o.name, setup{}, func(t *testing.T, w *world) {
			var r recorder
			lease := acquire(t, w.locker(r.hooks()), "x", redlock.WithTTL(ttl))
			synctest.Wait()

			o.begin(w.mems)
			time.Sleep(ttl*2/3 + ttl/12) // the times of two renewals, and of what the second waits for
			o.end(w.mems)
			time.Sleep(10 * ttl)
			require.NoError(t, lease.Err())
			require.GreaterOrEqual(t, len(r.read().failed), 2)
			require.Empty(t, r.read().lost)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// survivesRollingRestart restarts three nodes empty, one after the other, under a lease of the given TTL.
// Each is down for a time, and the next one follows after a pause.
func survivesRollingRestart(t *testing.T, ttl, down, pause time.Duration) (survived bool) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		lease := acquire(t, l, "x", redlock.WithTTL(ttl))
		time.Sleep(ttl / 9)
		for _, n := range w.mems {
			n.Kill()
			time.Sleep(down)
			n.Forget()
			n.Start()
			time.Sleep(pause)
		}
		time.Sleep(2 * ttl)
		survived = lease.Err() == nil
	})
	return survived
}

func TestRenewal_SurvivesARollingRestart(t *testing.T) {
	const s = time.Second
	for _, ttl := range []time.Duration{s, 10 * s} {
		for _, down := range []time.Duration{0, ttl / 2, 2 * ttl} {
			require.True(t, survivesRollingRestart(t, ttl, down, 13*s), "TTL %v, down for %v, and each quarantine is waited for", ttl, down)
		}
	}
	for _, down := range []time.Duration{0, 2 * s, 4 * s, 6 * s, 8 * s} {
		require.True(t, survivesRollingRestart(t, 10*s, down, 4*s), "down for %v: each is back while it backs the lease", down)
	}
	for range 30 { // the last renewal races with the question whether the old process runs on
		require.True(t, survivesRollingRestart(t, s, 600*time.Millisecond, 4*s), "each is back between two dials, while it backs the lease")
	}
	// To the holder this looks like scenarioShorterTTL, where going on would make two holders.
	require.False(t, survivesRollingRestart(t, s, 2*s, 4*s), "down for longer than the TTL, and the next one within the quarantine")
}

// The only server stalls across a renewal, for any time that ends before the lease does.
func TestRenewal_SurvivesAStallOfTheOnlyServer(t *testing.T) {
	const ttl = locktest.DefaultTTL
	for name, c := range map[string]struct {
		begin, end func(*memnode.Node)
		within     time.Duration // the next renewal follows
	}{
		"it hangs": {(*memnode.Node).Hang, (*memnode.Node).Resume, 250 * time.Millisecond},
		"it is busy": {
			func(n *memnode.Node) { n.RefuseAll(errors.New("BUSY Redis is busy running a script")) },
			func(n *memnode.Node) { n.RefuseAll(nil) }, ttl / 20,
		},
	} {
		for ends := ttl/3 + time.Millisecond; ends < ttl-ttl/50-c.within; ends += 170 * time.Millisecond {
			inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
				lease := acquire(t, w.locker(), "x")
				until := lease.Until()

				time.AfterFunc(3*time.Second, func() { c.begin(w.mems[0]) })
				time.Sleep(ends)
				c.end(w.mems[0])

				time.Sleep(c.within)
				synctest.Wait()
				require.True(t, lease.Until().After(until), "%s until %v", name, ends)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
	}
}

// letDueRenewalsRun waits for the renewals that are due now. The scheduler calls a lease at most once in a millisecond, and
// a redial, whose time is random, may follow the last call by less.
func letDueRenewalsRun() {
	time.Sleep(time.Millisecond)
	synctest.Wait()
}

func TestRenewal_GoesOutAsSoonAsANodeIsBack(t *testing.T) {
	for away := 4 * time.Second; away < 9*time.Second; away += 330 * time.Millisecond {
		inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
			back := make(chan struct{}, 1)
			l := w.locker(redlock.WithHooks(redlock.Hooks{NodeUp: func(redlock.NodeEvent) { back <- struct{}{} }}))
			lease := acquire(t, l, "x")
			until := lease.Until()

			w.mems[0].RefuseNew(true)
			w.mems[0].Reset()
			time.Sleep(away)
			w.mems[0].RefuseNew(false)

			<-back
			letDueRenewalsRun()
			require.True(t, lease.Until().After(until), "back after %v", away)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

func TestRenewal_AsksAReturnedNodeWhileAnotherHangs(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		back := make(chan struct{}, len(w.mems))
		l := w.connected(redlock.WithNodeTimeout(5*time.Second), redlock.WithHooks(redlock.Hooks{NodeUp: func(redlock.NodeEvent) { back <- struct{}{} }}))
		lease := acquire(t, l, "x")
		synctest.Wait()
		until := lease.Until()

		w.mems[0].RefuseNew(true)
		w.mems[0].Reset()
		w.mems[1].Hang()
		defer w.mems.Resume()
		time.Sleep(5 * time.Second) // the first renewal is still out

		w.mems[0].RefuseNew(false)
		<-back
		letDueRenewalsRun()
		require.True(t, lease.Until().After(until))
	})
}

// A key that goes away on one node costs nothing, however often; on two of three
// the next renewal says lost, and another may win.
func TestRenewal_RestoresAKeyOnAMinorityOnly(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.locker(), w.locker()
		lease := acquire(t, a, "x")
		random := rand.New(rand.NewPCG(1, 2))

		for range 50 {
			w.mems[random.IntN(3)].Delete("lock:x")
			// Three renewals, at the least: a node that lost the key counts again after
			// a round that succeeded without it.
			time.Sleep(11*time.Second + time.Duration(random.IntN(4000))*time.Millisecond)
			require.NoError(t, lease.Err())
			require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
		}

		w.mems[:2].Delete("lock:x")
		at := time.Now()
		<-lease.Context().Done()
		require.Less(t, time.Since(at), 10*time.Second/3+time.Second)
		requireLost(t, lease.Err(), redlock.LostTaken)
		require.NoError(t, acquire(t, b, "x").Release(t.Context()))
	})
}

func TestRenewal_ReportsDeletedKeysAsALoss_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	lease := acquire(t, l, "x", redlock.WithTTL(3*time.Second))
	servers.await(t, "lock:x", true)
	for _, s := range servers[:2] {
		require.NoError(t, s.admin.Del(t.Context(), "lock:x").Err())
	}
	<-lease.Context().Done()
	lost := requireLost(t, context.Cause(lease.Context()), redlock.LostTaken)
	require.True(t, time.Now().Before(lost.Until), "told before the validity ended")
}

// A lease that runs out says what the nodes answered, also if a renewal is out at that moment.
func TestLostError_SaysWhatTheNodesAnswered(t *testing.T) {
	refuse := func(m *memnode.Node) { m.RefuseAll(errors.New("NOREPLICAS Not enough good replicas to write")) }
	for name, c := range map[string]struct {
		fault func(*memnode.Node)
		ttl   time.Duration
		says  string
	}{
		"refusals":              {refuse, 10 * time.Second, "NOREPLICAS"},
		"refusals from afar":    {func(m *memnode.Node) { refuse(m); m.Delay(600 * time.Millisecond) }, 10 * time.Second, "NOREPLICAS"},
		"silence":               {(*memnode.Node).Hang, 10 * time.Second, "no answer"},
		"the first one is open": {(*memnode.Node).Hang, 2500 * time.Millisecond, "had not answered the renewal"},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			lease := acquire(t, w.locker(redlock.WithNodeTimeout(2*time.Second)), "x", redlock.WithTTL(c.ttl))
			synctest.Wait()

			c.fault(w.mems[0])
			c.fault(w.mems[1])
			<-lease.Context().Done()

			for i, err := range []error{
				context.Cause(lease.Context()), lease.Err(), lease.Extend(t.Context(), time.Second), lease.Release(t.Context()),
			} {
				require.ErrorIs(t, err, redlock.ErrLost, "call %d", i)
				require.Regexp(t, "mem0, mem1: extend: .*"+c.says, err.Error(), "call %d", i)
				require.NotContains(t, err.Error(), "mem2")
			}
		})
	}
}

// Answers that came after their round had failed are no errors, and the loss still names the nodes.
func TestLostError_NamesNodesThatAnsweredTooLate(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		stalled := new(atomic.Bool)
		l := w.through(func(b batch) error {
			err := b.send()
			if stalled.Load() {
				time.Sleep(3100 * time.Millisecond)
			}
			return err
		}, locktest.NoLog, redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), redlock.WithNodeTimeout(time.Second))
		lease := acquire(t, l, "x", redlock.WithoutRenewal())
		stalled.Store(true)
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrNoQuorum)
		<-lease.Context().Done()
		require.ErrorContains(t, lease.Err(), "mem0: extend: its answer to the renewal came too late")
	})
}

// More renewals are due together than the pipelines carry within a node timeout: they wait
// in line, and are not given up and sent again, which would lengthen it until all are lost.
func TestRenewal_KeepsThousandsOfLeasesThatAreDueTogether(t *testing.T) {
	testmain.Long(t)
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		const leases, ttl = 5000, 2 * time.Second // a node timeout of 200 ms
		var renewed, failed, lost atomic.Int32
		l := w.connected(redlock.WithTTL(ttl), redlock.WithHooks(redlock.Hooks{
			Renewed: func(e redlock.RenewEvent) {
				if e.Err != nil {
					failed.Add(1)
				}
				renewed.Add(1 + int32(e.Dropped)) // a busy machine lets the hooks' queue overflow
			},
			Lost: func(redlock.LostEvent) { lost.Add(1) },
		}))

		w.mems.Delay(time.Millisecond) // far enough away for eight pipelines
		for i := range leases {
			w.callers.Go(func() {
				_, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
				assert.NoError(t, err)
			})
		}
		w.callers.Wait()

		w.mems.Delay(90 * time.Millisecond) // three batches, as some pipelines need, take longer than a node timeout
		time.Sleep(2 * ttl)

		require.Zero(t, lost.Load())
		require.Zero(t, failed.Load())
		require.Greater(t, renewed.Load(), int32(2*leases))
	})
}

// Where busy goroutines leave the renewals little time, leases are kept; and
// one that is not is known to be lost before its key is gone. A busy machine may
// lose all 200 leases of a second. The 50 long ones have time for a renewal.
func TestRenewal_GoesOnBesideBusyGoroutines(t *testing.T) {
	testmain.Long(t)
	w := newWorld(t, setup{})
	var d recorder
	const long = 10 * time.Second
	c := w.locker(d.hooks(), redlock.WithNodeTimeout(long/5))
	const shortLeases, longLeases = 200, 50
	leases := make([]*redlock.Lease, shortLeases+longLeases)
	for i := range leases {
		leases[i] = acquire(t, c, fmt.Sprint("name", i), redlock.WithTTL([]time.Duration{time.Second, long}[i/shortLeases]))
	}

	// Eight goroutines keep the only processor busy.
	before := runtime.GOMAXPROCS(1)
	var stop atomic.Bool
	var busy sync.WaitGroup
	for range 8 {
		busy.Go(func() {
			for !stop.Load() { // burns its whole time slice, again and again
			}
		})
	}

	wrong, renewals := 0, 0
	for start := time.Now(); time.Since(start) < long/2 || renewals == 0 && time.Since(start) < long; runtime.Gosched() {
		renewals = len(d.read().renewed)
		for i, lease := range leases {
			stands := 0
			for _, n := range w.mems {
				if token, _, _ := n.Get(fmt.Sprint("lock:name", i)); token == lease.Token() {
					stands++
				}
			}
			if stands < 2 && lease.Err() == nil { // asked after the keys were looked at
				wrong++
			}
		}
	}

	stop.Store(true)
	busy.Wait()
	runtime.GOMAXPROCS(before)

	require.Zero(t, wrong, "valid in the holder's eyes, gone on the nodes")
	for _, lease := range leases {
		if lease.Err() == nil {
			require.NoError(t, lease.Release(t.Context()))
		}
	}
	t.Logf("%d renewals, %d of %d leases lost", renewals, len(d.read().lost), len(leases))
	require.Positive(t, renewals, "while the goroutines were busy")
}

// crowd is many callers that wait for x, and what the hooks report of its holder meanwhile.
type crowd struct {
	recorder
	wg     sync.WaitGroup
	cancel context.CancelFunc
}

// join lets n wait until they are judged. Who gets the name gives it back.
func (c *crowd) join(t *testing.T, l *redlock.Locker, n int) {
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(context.Background())
	for range n {
		c.wg.Go(func() {
			if lease, err := l.Acquire(ctx, "x", redlock.WithTTL(time.Second)); err == nil {
				_ = lease.Release(ctx)
			}
		})
	}
	t.Cleanup(func() {
		c.cancel()
		c.wg.Wait()
	})
}

// judge ends the wait, and requires so many renewals in good time.
func (c *crowd) judge(t *testing.T, ttl time.Duration, renewals int) {
	t.Helper()
	c.cancel()
	c.wg.Wait()
	h := c.read()
	require.Empty(t, h.lost)
	require.Empty(t, h.failed)
	require.GreaterOrEqual(t, len(h.renewed), renewals)
	for _, e := range h.renewed {
		require.Less(t, e.Took, ttl/3)
	}
}

func TestRenewal_GoesOnBesideTwoThousandWaiters(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		crowd := new(crowd)
		l := w.spy(crowd.hooks())
		lease := acquire(t, l, "x", redlock.WithTTL(time.Second))

		crowd.join(t, l.Locker, 2000)
		time.Sleep(time.Minute)

		require.NoError(t, lease.Err())
		require.Less(t, l.count(backend.Acquire), 3*60*100, "they queue up in the process instead of all asking the nodes")
		require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), 200*time.Millisecond)
		crowd.judge(t, time.Second, 150)
	})
}

// The same crowd as in virtual time, on real servers and through the client
// with a small pool that the application has.
func TestRenewal_GoesOnWhenTheApplicationsPoolIsFull_OnRedis(t *testing.T) {
	testmain.Long(t)
	servers := startServers(t, 3)
	crowd := new(crowd)
	var nodes []redlock.Node
	for _, s := range servers {
		shared := redis.NewClient(&redis.Options{Addr: s.Addr(), PoolSize: 5, MaxActiveConns: 5})
		t.Cleanup(func() { require.NoError(t, shared.Close()) })
		for range 5 { // the application has taken them all
			conn := shared.Conn()
			require.NoError(t, conn.Ping(t.Context()).Err())
			t.Cleanup(func() { require.NoError(t, conn.Close()) })
		}
		nodes = append(nodes, redlock.Client(shared))
	}

	const ttl = 3 * time.Second
	l := newLocker(t, nodes, crowd.hooks(), redlock.WithNodeTimeout(ttl/3))
	require.NoError(t, l.InitForce(t.Context()))
	lease := acquire(t, l, "x", redlock.WithTTL(ttl))

	crowd.join(t, l, 2000)
	require.False(t, closesWithin(lease.Context().Done(), ttl+ttl/3))
	require.NoError(t, lease.Err())
	require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), ttl/3, "the node timeout")
	crowd.judge(t, ttl, 2)
}

func TestRenewal_ComesEarlyOnceAfterARefusal(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		var rounds atomic.Int32
		l := w.connected(redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { rounds.Add(1) }}))
		w.mems[2].Put("lock:x", "stays", time.Hour)
		lease := acquire(t, l, "x")
		time.Sleep(3 * time.Second)
		require.EqualValues(t, 1, rounds.Load())

		for range 300 { // nor does a node that keeps losing the key speed up every round
			w.mems[2].Delete("lock:x")
			time.Sleep(100 * time.Millisecond)
		}
		require.InDelta(t, 13, rounds.Load(), 1) // nine regular ones, and one more in each TTL
		require.NoError(t, lease.Release(w.ctx))
	})
}
