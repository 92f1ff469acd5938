package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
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
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// P9: Extend.
func TestP09_Extend_LengthensAndNeverShortens(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, _ *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		require.NoError(t, err)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		long := lease.Until()
		require.InDelta(t, 4.948, time.Until(long).Seconds(), 0.001)
		require.NoError(t, lease.Extend(t.Context(), time.Second))
		require.Equal(t, long, lease.Until())
		require.ErrorIs(t, lease.Extend(t.Context(), time.Hour), redlock.ErrConfig)
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrReleased)
	})
}

func TestP09_Extend_KeepsTheOldValidityWithoutAQuorum(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal())
		require.NoError(t, err)
		until := lease.Until()
		nodes.At(0).Hang()
		nodes.At(1).Hang()
		err = lease.Extend(t.Context(), 5*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, until, lease.Until())
		require.NoError(t, lease.Err())
		nodes.At(0).Resume()
		nodes.At(1).Resume()
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second), "the key was never deleted in between")
		require.True(t, lease.Until().After(until))
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)
	})
}

// An extend that found no quorum leaves the lock, and the lease usable.
func TestEXT08_AFailedExtendHarmsNothing(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		c := w.client()
		lease := c.held("x", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal())
		synctest.Wait()
		w.first(2, (*memnode.Node).Hang)
		time.AfterFunc(300*time.Millisecond, func() { w.first(2, (*memnode.Node).Resume) })
		until := lease.Until()
		err := lease.Extend(t.Context(), 5*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, until, lease.Until())
		require.NoError(t, lease.Err())
		w.holds("lock:x", lease.Token(), 0, 1, 2)
		time.Sleep(200 * time.Millisecond)
		w.holds("lock:x", lease.Token(), 0, 1, 2)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.True(t, lease.Until().After(until))
		w.holds("lock:x", lease.Token(), 0, 1, 2)
		require.Zero(t, c.count(backend.Release), "it was never deleted in between")

		require.NoError(t, lease.Release(t.Context()))
		err = lease.Extend(t.Context(), time.Second)
		require.ErrorIs(t, err, redlock.ErrReleased)
		require.NotErrorIs(t, err, redlock.ErrLost)

		other := c.held("y", redlock.WithoutRenewal())
		synctest.Wait()
		w.put("lock:y", "B", time.Minute, 0, 1)
		err = other.Extend(t.Context(), time.Second)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, redlock.ErrReleased)
		w.holds("lock:y", "B", 0, 1)
	})
}

func TestP09_Extend_FailsWhenItsAnswersComeTooLate(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(500*time.Millisecond), redlock.WithoutRenewal())
		require.NoError(t, err)
		for i := range 3 {
			nodes.At(i).Delay(600 * time.Millisecond)
		}
		require.Error(t, lease.Extend(t.Context(), 500*time.Millisecond))
		for i := range 3 {
			nodes.At(i).Delay(0)
		}
	}, redlock.WithNodeTimeout(2*time.Second))
}

// An extend whose answers come after the validity has ended is no success.
func TestEXT07_AnExtendThatComesTooLateFails(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"waited for": 2 * time.Second, "not waited for": 100 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				c := w.client(redlock.WithNodeTimeout(timeout))
				lease := c.held("x", redlock.WithTTL(500*time.Millisecond), redlock.WithoutRenewal())
				until := lease.Until()
				for i := range 3 {
					c.fault(i, fault{late: 600 * time.Millisecond})
				}
				err := lease.Extend(t.Context(), 500*time.Millisecond)
				require.Error(t, err)
				require.True(t, errors.Is(err, redlock.ErrLost) || errors.Is(err, redlock.ErrNoQuorum), "%v", err)
				require.Equal(t, until, lease.Until(), "the old validity stands")
				time.Sleep(time.Until(until))
				require.ErrorIs(t, lease.Err(), redlock.ErrLost)
				for i := range 3 {
					c.fault(i, fault{})
				}
			})
		})
	}
}

// What is not held is not valid, and an answer that comes after the end of the
// lease does not make it valid.
func TestTTL06_NoValidityByASlowAnswer(t *testing.T) {
	virtual(t, 5, func(t *testing.T, w *scene) {
		a := w.client(redlock.WithNodeTimeout(2 * time.Second))
		lease := a.held("x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		for i := range w.nodes {
			w.nodes[i].Delay(1500 * time.Millisecond)
		}
		err := lease.Extend(t.Context(), time.Second)
		require.Error(t, err, "the answers came after the end")
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
	virtual(t, 3, func(t *testing.T, w *scene) { // an acquire whose majority came too late
		a := w.client(redlock.WithNodeTimeout(2 * time.Second))
		w.warm(a)
		for i := range w.nodes {
			w.nodes[i].Delay(150 * time.Millisecond)
		}
		_, err := a.TryAcquire(t.Context(), "x", redlock.WithTTL(100*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(time.Second)
		w.gone("lock:x")
	})
	virtual(t, 3, func(t *testing.T, w *scene) { // nothing was ever acquired
		_, ok := redlock.FromContext(t.Context())
		require.False(t, ok)
	})
}

// A validity that Extend made longer than the TTL is renewed no more often than others.
func TestRenewal_KeepsItsPaceAfterALongExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithTTL(time.Second), redlock.WithMaxTTL(10*time.Second), redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { rounds++ }}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, rounds, 16+1)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// diary keeps what the hooks tell, and when.
type diary struct {
	mu      sync.Mutex
	renewed []time.Time // renewals that succeeded
	failed  []redlock.RenewEvent
	lost    []redlock.LostEvent
}

// read is what stands in it. A test that fails must not keep the guard.
func (d *diary) read() (renewed []time.Time, failed []redlock.RenewEvent, lost []redlock.LostEvent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.renewed), slices.Clone(d.failed), slices.Clone(d.lost)
}

func (d *diary) hooks() redlock.Option {
	return redlock.WithHooks(redlock.Hooks{
		Renewed: func(e redlock.RenewEvent) {
			d.mu.Lock()
			defer d.mu.Unlock()
			if e.Err != nil {
				d.failed = append(d.failed, e)
			} else {
				d.renewed = append(d.renewed, time.Now())
			}
		},
		Lost: func(e redlock.LostEvent) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.lost = append(d.lost, e)
		},
	})
}

// There is no renewal interval to set wrongly; the one that is leaves room for
// two renewals that are missed, and what eats the validity up is refused.
func TestRenewal_SurvivesTwoFailures(t *testing.T) {
	const ttl = 3 * time.Second
	for name, c := range map[string]struct{ fault, mend func(*memnode.Node) }{
		"refused": {
			func(n *memnode.Node) { n.Refuse(backend.Extend, errors.New("ERR not now")) },
			func(n *memnode.Node) { n.Refuse(backend.Extend, nil) },
		},
		"hung": {(*memnode.Node).Hang, (*memnode.Node).Resume},
		"late": {
			func(n *memnode.Node) { n.LoseReplies(true) },
			func(n *memnode.Node) { n.LoseReplies(false) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				var d diary
				lease := w.client(d.hooks()).held("x", redlock.WithTTL(ttl))
				synctest.Wait()
				w.first(3, c.fault)
				time.Sleep(ttl*2/3 + ttl/12) // the times of two renewals, and of what the second waits for
				w.first(3, c.mend)
				time.Sleep(10 * ttl)
				require.NoError(t, lease.Err())
				_, failed, lost := d.read()
				require.GreaterOrEqual(t, len(failed), 2)
				require.Empty(t, lost)
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
	node := redlock.NodeOver(memnode.New("mem", nil).Dialer())
	for _, opts := range [][]redlock.Option{
		{redlock.WithTTL(10 * time.Millisecond), redlock.WithDrift(redlock.Drift{Fixed: 10 * time.Millisecond})},
		{redlock.WithTTL(0)},
		{redlock.WithTTL(-1)},
		{redlock.WithDrift(redlock.Drift{Rate: 1})},
		{redlock.WithNodeTimeout(-1)},
	} {
		_, err := redlock.New([]redlock.Node{node}, opts...)
		require.ErrorIs(t, err, redlock.ErrConfig)
	}
}

// survivesRollingRestart restarts three nodes empty, one after the other, under a lease of the given TTL.
// Each is down for a time, and the next one follows after a pause.
func survivesRollingRestart(t *testing.T, ttl, down, pause time.Duration) (survived bool) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(ttl))
		require.NoError(t, err)
		time.Sleep(ttl / 9)
		for _, n := range mems {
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
	require.True(t, survivesRollingRestart(t, s, 600*time.Millisecond, 4*s), "each is back between two dials, while it backs the lease")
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
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 1)
				lease, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "x")
				require.NoError(t, err)
				until := lease.Until()
				time.AfterFunc(3*time.Second, func() { c.begin(mems[0]) })
				time.Sleep(ends)
				c.end(mems[0])
				time.Sleep(c.within)
				synctest.Wait()
				require.True(t, lease.Until().After(until), "%s until %v", name, ends)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
	}
}

func TestRenewal_GoesOutAsSoonAsANodeIsBack(t *testing.T) {
	for away := 4 * time.Second; away < 9*time.Second; away += 330 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 1)
			back := make(chan struct{}, 1)
			l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithHooks(redlock.Hooks{NodeUp: func(redlock.NodeEvent) { back <- struct{}{} }}))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			until := lease.Until()
			mems[0].RefuseNew(true)
			mems[0].Reset()
			time.Sleep(away)
			mems[0].RefuseNew(false)
			<-back
			synctest.Wait()
			require.True(t, lease.Until().After(until), "back after %v", away)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// A key that goes away on one node costs nothing, however often; on two of three
// the next renewal says lost, and another may win.
func TestRenewal_RestoresAKeyOnAMinorityOnly(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a, b := w.client(), w.client()
		lease := a.held("x")
		random := rand.New(rand.NewPCG(1, 2))
		for range 50 {
			w.nodes[random.IntN(3)].Delete("lock:x")
			// Three renewals, at the least: a node that lost the key counts again after
			// a round that succeeded without it.
			time.Sleep(11*time.Second + time.Duration(random.IntN(4000))*time.Millisecond)
			require.NoError(t, lease.Err())
			_, err := b.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		w.nodes[0].Delete("lock:x")
		w.nodes[1].Delete("lock:x")
		at := time.Now()
		<-lease.Context().Done()
		require.Less(t, time.Since(at), 10*time.Second/3+time.Second)
		var lost *redlock.LostError
		require.ErrorAs(t, lease.Err(), &lost)
		require.Equal(t, redlock.LostTaken, lost.Reason)
		require.NoError(t, b.held("x").Release(t.Context()))
	})
}

// A key that is evicted on a majority ends the lease at the next renewal.
func TestRenewal_ReportsDeletedKeysAsALoss_OnRedis(t *testing.T) {
	servers, l := overReal3(t)
	lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(3*time.Second))
	require.NoError(t, err)
	for _, s := range servers {
		require.Eventually(t, func() bool { return s.admin.Exists(t.Context(), "lock:x").Val() == 1 }, 5*time.Second, time.Millisecond)
	}
	for _, s := range servers[:2] {
		require.NoError(t, s.admin.Del(t.Context(), "lock:x").Err())
	}
	<-lease.Context().Done()
	var lost *redlock.LostError
	require.ErrorAs(t, context.Cause(lease.Context()), &lost)
	require.Equal(t, redlock.LostTaken, lost.Reason)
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
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				lease, err := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithNodeTimeout(2*time.Second)).Acquire(t.Context(), "x", redlock.WithTTL(c.ttl))
				require.NoError(t, err)
				synctest.Wait()
				c.fault(mems[0])
				c.fault(mems[1])
				<-lease.Context().Done()
				for _, err := range []error{context.Cause(lease.Context()), lease.Err(), lease.Extend(t.Context(), time.Second), lease.Release(t.Context())} {
					require.ErrorIs(t, err, redlock.ErrLost)
					require.Regexp(t, "mem0: extend: .*"+c.says+".*mem1: extend: .*"+c.says, err.Error())
					require.NotContains(t, err.Error(), "mem2")
				}
			})
		})
	}
}

// Answers that came after their round had failed are no errors, and the loss still names the nodes.
func TestLostError_NamesNodesThatAnsweredTooLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		stalled := new(atomic.Bool)
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			err := next(calls, replies)
			if stalled.Load() {
				time.Sleep(3100 * time.Millisecond)
			}
			return err
		}, locktest.NoLog, redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), redlock.WithNodeTimeout(time.Second))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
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
	synctest.Test(t, func(t *testing.T) {
		const leases, ttl = 5000, 2 * time.Second // a node timeout of 200 ms
		mems := locktest.MemNodes(3)
		var renewed, failed, lost atomic.Int32
		l := locktest.OverMem(t, mems, redlock.WithTTL(ttl), redlock.WithHooks(redlock.Hooks{
			Renewed: func(e redlock.RenewEvent) {
				if e.Err != nil {
					failed.Add(1)
				}
				renewed.Add(1 + int32(e.Dropped)) // a busy machine lets the hooks' queue overflow
			},
			Lost: func(redlock.LostEvent) { lost.Add(1) },
		}))
		for _, n := range mems {
			n.Delay(time.Millisecond) // far enough away for eight pipelines
		}
		require.NoError(t, l.Init(t.Context()))
		held := make([]*redlock.Lease, leases)
		var wg sync.WaitGroup
		for i := range held {
			wg.Go(func() {
				lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
				assert.NoError(t, err)
				held[i] = lease
			})
		}
		wg.Wait()
		for _, n := range mems {
			n.Delay(90 * time.Millisecond) // three batches, as some pipelines need, take longer than a node timeout
		}
		time.Sleep(2 * ttl)
		require.Zero(t, lost.Load())
		require.Zero(t, failed.Load())
		require.Greater(t, renewed.Load(), int32(2*leases))
		runtime.KeepAlive(held)
	})
}

// Where busy goroutines leave the renewals little time, leases are kept; and
// one that is not is known to be lost before its key is gone. A busy machine may
// lose all 200 leases of a second. The 50 long ones have time for a renewal.
func TestRenewal_GoesOnBesideBusyGoroutines(t *testing.T) {
	testmain.Long(t)
	w := newWorld(t, 3)
	var d diary
	const long = 10 * time.Second
	c := w.client(d.hooks(), redlock.WithNodeTimeout(long/5))
	leases := make([]*redlock.Lease, 250)
	for i := range leases {
		leases[i] = c.held(fmt.Sprint("name", i), redlock.WithTTL([]time.Duration{time.Second, long}[i/200]))
	}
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
		renewed, _, _ := d.read()
		renewals = len(renewed)
		for i, lease := range leases {
			stands := 0
			for _, n := range w.nodes {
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
	_, _, lost := d.read()
	t.Logf("%d renewals, %d of 250 leases lost", renewals, len(lost))
	require.Positive(t, renewals, "while the goroutines were busy")
}

// crowd are many who wait for a name that they do not get, and what happens to
// its holder meanwhile.
type crowd struct {
	mu       sync.Mutex
	renewals []redlock.RenewEvent
	lost     int
	wg       sync.WaitGroup
	cancel   context.CancelFunc
}

func (c *crowd) hooks() redlock.Option {
	return redlock.WithHooks(redlock.Hooks{
		Renewed: func(e redlock.RenewEvent) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.renewals = append(c.renewals, e)
		},
		Lost: func(redlock.LostEvent) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lost++
		},
	})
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

// judge ends the wait and looks at what happened to the holder.
func (c *crowd) judge(t *testing.T, ttl time.Duration, renewals int) {
	t.Helper()
	c.cancel()
	c.wg.Wait()
	c.mu.Lock()
	lost, all := c.lost, slices.Clone(c.renewals)
	c.mu.Unlock()
	require.Zero(t, lost)
	require.GreaterOrEqual(t, len(all), renewals)
	for _, e := range all {
		require.NoError(t, e.Err)
		require.Less(t, e.Took, ttl/3)
	}
}

func newCrowd() *crowd { return &crowd{} }

// A crowd of waiters takes nothing from the holder that it needs to renew.
func TestRenewal_GoesOnBesideTwoThousandWaiters(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		w.first(3, func(n *memnode.Node) { n.Delay(time.Millisecond) })
		crowd := newCrowd()
		l := w.client(crowd.hooks())
		lease := l.held("x", redlock.WithTTL(time.Second))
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
	servers := realServers(t)
	crowd := newCrowd()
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
	l, err := redlock.New(nodes, crowd.hooks(), redlock.WithNodeTimeout(ttl/3))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(ttl))
	require.NoError(t, err)
	crowd.join(t, l, 2000)
	over, cancel := context.WithTimeout(t.Context(), ttl+ttl/3)
	defer cancel()
	select {
	case <-over.Done():
	case <-lease.Context().Done():
	}
	require.NoError(t, lease.Err())
	var err2 error
	d := took(func() { err2 = lease.Release(t.Context()) })
	require.NoError(t, err2)
	require.LessOrEqual(t, d, ttl/3, "the node timeout")
	crowd.judge(t, ttl, 2)
}
