package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestQueue_AFreeLockIsOnePlainSet(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		l := w.process()
		isPlain := func() {
			began := time.Now()
			lease, err := l.Acquire(w.ctx, "x")
			require.NoError(w, err)
			w.within(1, time.Since(began), "a free lock")
			calls := w.sentBy(l)
			require.Len(w, calls, 1)
			require.Equal(w, backend.Acquire, calls[0].Op)
			require.False(w, calls[0].InTurn)
			require.Empty(w, calls[0].LabelKey+calls[0].FenceKey)
			w.release(lease)
			require.Len(w, w.sentBy(l), 1)
		}
		isPlain()
		require.Zero(w, subscriptions(l))

		held := w.hold("x")
		w.join(0, l, named("x"))
		w.release(held)
		w.callers.Wait()
		w.settle()
		w.sentBy(l)
		isPlain() // also after a wait
	})
}

func TestRealQueue_AFreeLockIsOnePlainSet(t *testing.T) {
	a := locktest.StartACL(t, 1)
	l := a.Locker(t, 5*time.Second)
	locktest.StopListWatch(l)
	require.NoError(t, l.Init(t.Context()))
	require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
	require.NoError(t, a.Admins[0].ConfigResetStat(t.Context()).Err())
	lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
	require.NoError(t, err)
	stats := a.Admins[0].Info(t.Context(), "commandstats").Val()
	require.Contains(t, stats, "cmdstat_set:calls=1,")
	require.NotContains(t, stats, "cmdstat_eval")
	require.NoError(t, lease.Release(t.Context()))
}

func TestQueue_AProcessHasOneEntry(t *testing.T) {
	const callers, waited = 100, 10 * time.Second
	forEachKind(t, func(w *world, k kind) {
		held, l := w.hold(hot), w.process()
		for i := range callers {
			w.start(i, l, k, 0)
		}
		w.sleep(3 * time.Second)
		w.sentBy(l)
		w.sleep(waited)
		for node := range w.mems {
			require.Len(w, w.entries(node, k), 1)
		}
		calls := w.sentBy(l)
		require.LessOrEqual(w, len(calls), 3*int(waited/(600*time.Millisecond)), "the polls of one caller")
		for _, c := range calls {
			require.Contains(w, []backend.Op{backend.Register, backend.Read}, c.Op, "a poll asks for no vote")
		}
		w.release(held)
		require.Len(w, w.order(), callers)
		w.settle()
		for _, key := range w.mems[0].Keys() {
			require.False(w, strings.HasPrefix(key, backend.QueuePrefix) || strings.HasPrefix(key, backend.EndsPrefix), "%s is left", key)
		}
	})
}

// Each process hears another majority first.
func TestQueue_ProcessesGoInTheOrderOfTheirArrival(t *testing.T) {
	mixed := []kind{plainKind, fairKind, readerKind, multiKind, plainKind, readerKind, fairKind, multiKind, multiKind, readerKind, plainKind, plainKind}
	for name, arrivals := range map[string][]kind{"locks": mixed, "semaphore": slices.Repeat([]kind{permitKind}, 8)} {
		for _, skew := range []time.Duration{0, 300 * time.Millisecond, time.Hour} {
			t.Run(fmt.Sprint(name, ", skew ", skew), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					w.mems[0].SkewClock(skew, 1)
					w.mems[2].SkewClock(-skew, 1)
					held := w.hold(hot)
					for i, k := range arrivals {
						w.join(i, w.processAt(func(node int) time.Duration { return w.roundTrip * time.Duration(2+(node+i)%3) / 4 }), k)
					}
					w.sleep(5 * time.Second)
					freed := w.release(held)
					require.Equal(w, upTo(len(arrivals)), w.order())
					w.within(4*float64(len(arrivals)), w.lastGrant().Sub(freed)-time.Duration(len(arrivals))*time.Millisecond, "each was woken")
				})
			})
		}
	}
}

func TestQueue_AReleaseWakesEveryKind(t *testing.T) {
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

func TestQueue_AReleaseKeepsTheLockForTheWaiter(t *testing.T) {
	for _, k := range []kind{plainKind, fairKind, readerKind, multiKind} {
		t.Run(k.name, func(t *testing.T) {
			inWorld(t, 100*time.Millisecond, func(w *world) {
				held, near := w.hold(hot), w.processAt(func(int) time.Duration { return time.Millisecond })
				w.join(0, w.process(), k)
				w.callers.Go(func() {
					for errors.Is(w.use(w.ctx, 1, near, plainKind, 0, redlock.WithWait(0)), redlock.ErrHeld) {
					}
				})
				w.release(held)
				require.Equal(w, upTo(2), w.order())
			})
		})
	}
}

// The second caller of a process came after one other process, and before another.
func TestQueue_AWaiterKeepsItsPlaceWhenTheOneBeforeItGivesUp(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		held, all := w.hold(hot), w.processes(3)
		ctx, giveUp := context.WithCancel(w.ctx)
		defer giveUp()
		w.callers.Go(func() { assert.ErrorIs(w, w.use(ctx, -1, all[0], k, 0), context.Canceled) })
		w.settle()
		w.join(0, all[1], behind(k))
		w.join(1, all[0], k)
		w.join(2, all[2], behind(k))
		w.sleep(5 * time.Second)
		giveUp()
		w.settle()
		w.release(held)
		require.Equal(w, upTo(3), w.order())
	})
}

func TestQueue_WaitersKeepTheirPlacesWhileNodesRestartOneByOne(t *testing.T) {
	for _, k := range []kind{plainKind, fairKind, multiKind, permitKind} {
		for _, after := range firstOrAll(t, time.Second, 0, 30*time.Second) { // the last node is in quarantine, was not seen yet, or votes
			t.Run(fmt.Sprint(k.name, " ", after), func(t *testing.T) {
				inWorld(t, 30*time.Millisecond, func(w *world) {
					held := w.hold(hot)
					for node, n := range w.mems {
						w.sleep(30 * time.Second)
						w.join(2*node, w.process(), k)
						l := w.process()
						n.Forget()
						w.join(2*node+1, l, k)
					}
					w.sleep(after)
					w.release(held)
					require.Equal(w, upTo(6), w.order())
				})
			})
		}
	}
}

// mortal starts a process whose calls arrive nowhere once it has died, and which hears no wake-up then.
func (w *world) mortal() (l *redlock.Locker, die func()) {
	var dead atomic.Bool
	l = locktest.Through(w.T, w.mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if dead.Load() {
			return errors.New("dead")
		}
		return next(calls, replies)
	})
	return l, func() { dead.Store(true); _ = l.Close() }
}

func TestQueue_DeadWaitersDelayTheOthersOnce(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		held, l := w.hold(hot), w.process()
		var deaths []func()
		for range 5 {
			doomed, die := w.mortal()
			deaths = append(deaths, die)
			w.callers.Go(func() { assert.ErrorIs(w, w.use(w.ctx, -1, doomed, k, 0), redlock.ErrClosed) })
			w.sleep(330 * time.Millisecond)
		}
		w.join(0, l, behind(k))
		for _, die := range deaths {
			die()
		}
		require.Len(w, w.entries(0, k), 6)
		freed := w.release(held)
		w.within(6, w.lastGrant().Sub(freed)-waiters.EntryLife-5*time.Millisecond, "after the life of an entry")
	})
}

func TestQueue_CloseLeavesAtOnce(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		held, closing := w.hold(hot), w.process()
		w.callers.Go(func() { assert.ErrorIs(w, w.use(w.ctx, -1, closing, k, 0), redlock.ErrClosed) })
		w.settle()
		w.join(0, w.process(), k)
		require.NoError(w, closing.Close())
		for node := range w.mems {
			require.Len(w, w.entries(node, k), 1)
		}
		freed := w.release(held)
		w.within(4, w.lastGrant().Sub(freed), "from the release to the grant")
	})
}

func TestQueue_GoesOnAfterALeaseThatNobodyReleases(t *testing.T) {
	for name, end := range map[string]func(w *world, held *redlock.Lease){
		"expiry":   func(*world, *redlock.Lease) {},
		"min hold": func(w *world, held *redlock.Lease) { w.release(held) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachKind(t, func(w *world, k kind) {
				all := w.processes(3)
				held := w.hold(hot, redlock.WithoutRenewal(), redlock.WithMinHold(locktest.DefaultTTL))
				expires := time.Now().Add(locktest.DefaultTTL)
				for i, next := range []kind{k, behind(k), k} {
					w.join(i, all[i], next)
				}
				end(w, held)
				require.Equal(w, upTo(3), w.order())
				w.within(4, w.grants[0].at.Sub(expires)-5*time.Millisecond, "from the expiry to the grant")
			})
		})
	}
}

func TestQueue_KeepsItsOrderAndPaceWhileANodeHangs(t *testing.T) {
	for _, k := range kinds {
		for _, before := range []bool{true, false} {
			t.Run(fmt.Sprint(k.name, ", before they come: ", before), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					held, all := w.hold(hot), w.processes(4)
					if before {
						w.mems[1].Hang()
					}
					for i, next := range []kind{k, behind(k), k, behind(k)} {
						w.join(i, all[i], next)
					}
					w.mems[1].Hang()
					defer w.mems[1].Resume()
					freed := w.release(held)
					require.Equal(w, upTo(4), w.order())
					w.within(20, w.lastGrant().Sub(freed)-10*time.Millisecond, "four grants")
				})
			})
		}
	}
}

func TestQueue_WaitersOutlastAnOutageOfAllNodes(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		held := w.hold(hot)
		for i, l := range w.processes(3) {
			w.join(i, l, k)
		}
		for _, n := range w.mems {
			n.Hang()
		}
		w.sleep(30 * time.Second)
		require.Error(w, held.Err())
		for _, n := range w.mems {
			n.Resume()
		}
		back := time.Now()
		require.Len(w, w.order(), 3)
		require.Less(w, w.lastGrant().Sub(back), locktest.DefaultTTL+5*time.Second, "an attempt that hung may set its key late")
	})
}

// Callers of all kinds share processes, and some of them give up at any moment, also with the turn.
func TestQueue_TheLockIsNotIdleAmongCallersThatGiveUp(t *testing.T) {
	for name, mix := range map[string][]kind{"locks": kinds[:4], "semaphore": {permitKind}} {
		t.Run(name, func(t *testing.T) {
			atEachDistance(t, func(w *world) {
				all := w.processes(4)
				began := time.Now()
				for i := range 12 {
					opts := []redlock.LockOption{redlock.WithWait(time.Duration(3+i) * w.roundTrip * 7 / 5)}
					if i%3 == 0 {
						opts = nil
					}
					w.keepBusy(0, all[i/3], mix[i%len(mix)], w.roundTrip, opts...)
				}
				w.sleep(400 * w.roundTrip)
				w.within(20, w.longestWait(0, began)-5*time.Millisecond, "between two grants")
			})
		})
	}
}

// behind returns a kind that stands in the queue of k, and has to wait for a caller of k.
func behind(k kind) kind {
	if k.name == readerKind.name {
		return plainKind
	}
	return k
}

// Waiters that come and go must not take, or reserve, the nodes on which the holder has to set its key again.
func TestQueue_AHolderRegainsRestartedNodes(t *testing.T) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			inWorld(t, 30*time.Millisecond, func(w *world) {
				held := w.hold(hot)
				w.keepBusy(0, w.process(), k, 0)
				for i, l := range w.processes(3) {
					w.keepBusy(1+i, l, k, 0, redlock.WithWait(time.Duration(1+i)*370*time.Millisecond))
				}
				for _, n := range w.mems {
					n.Forget()
					w.sleep(25 * time.Second)
					require.NoError(w, held.Err())
					token, _, _ := n.Get("lock:" + hot)
					require.Equal(w, held.Token(), token)
				}
				require.Empty(w, w.granted())
			})
		})
	}
}

func TestQueue_AWaitEndsWhenItsTimeIsUp(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		w.hold(hot, redlock.WithLabel("the holder"))
		l := w.process()
		for _, wait := range []time.Duration{w.roundTrip * 7 / 2, time.Second, 5 * time.Second} {
			began := time.Now()
			_, err := k.acquire(w.ctx, l, redlock.WithWait(wait))
			require.Equal(w, wait, time.Since(began))
			require.ErrorIs(w, err, redlock.ErrHeld)
			q, ok := errors.AsType[*redlock.QuorumError](err)
			require.True(w, ok)
			require.Greater(w, q.RetryAfter, 5*time.Second, "what is left of the holder's lease")
			if k.name != permitKind.name { // which has many holders
				require.Equal(w, "the holder", q.Holder)
				require.ErrorContains(w, err, "the holder")
			}

			ctx, cancel := context.WithTimeout(w.ctx, wait)
			began = time.Now()
			_, err = k.acquire(ctx, l)
			cancel()
			require.Equal(w, wait, time.Since(began))
			require.ErrorIs(w, err, context.DeadlineExceeded)
			require.ErrorIs(w, err, redlock.ErrHeld)
		}
	})
}

// The holder needs the node that is down, so to a newcomer it looks like the rival in a split vote.
func TestQueue_AWaitEndsInTheMidstOfASplitVote(t *testing.T) {
	const settleTime = 18 * region // a node timeout and eight round trips
	for _, k := range kinds {
		inWorld(t, region, func(w *world) {
			l := w.process()
			for _, n := range w.mems[:2] {
				n.Put(locktest.DefaultPrefix+hot, strings.Repeat("z", 12), time.Minute) // every token comes before this one
			}
			w.mems[1].Kill()
			for _, wait := range []time.Duration{region / 10, settleTime + 2*region} {
				began := time.Now()
				require.Error(w, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(wait)))
				w.within(5, time.Since(began)-max(wait, settleTime), fmt.Sprint(k.name, ", ", wait))
			}
		})
	}
}

// A semaphore tries only a permit that its poll has found free, so here the rival comes between the two.
func TestQueue_ASemaphoresWaitEndsInTheMidstOfASplitVote(t *testing.T) {
	const wait = 350 * time.Millisecond // just over a node timeout
	inWorld(t, region, func(w *world) {
		l := w.cutOff(func(node int, calls []backend.Call) bool {
			if node == 0 && has(calls, backend.Acquire) {
				w.mems[0].Put(locktest.DefaultPrefix+hot, strings.Repeat("z", 12), time.Minute)
			}
			return false
		})
		w.mems[1].Kill()
		began := time.Now()
		require.Error(w, w.use(w.ctx, 0, l, permitKind, 0, redlock.WithWait(wait)))
		require.Less(w, time.Since(began), wait+region)
	})
}

// Three processes, each beside one node, want a free lock at the same moment.
func TestQueue_OneOfSeveralVeryShortWaitsWins(t *testing.T) {
	for _, k := range []kind{plainKind, multiKind} {
		for seed := range uint64(20) {
			inWorld(t, region, func(w *world) {
				random := rand.New(rand.NewPCG(seed, 1))
				var all []*redlock.Locker
				for near := range 3 {
					trips := slices.Repeat([]time.Duration{region/3 + time.Duration(random.Int64N(int64(region)))}, 3)
					trips[near] = time.Millisecond
					all = append(all, w.processAt(func(node int) time.Duration { return trips[node] }))
				}
				for who, l := range all {
					w.callers.Go(func() { _ = w.use(w.ctx, who, l, k, 2*time.Second, redlock.WithWait(region)) })
				}
				require.Len(w, w.order(), 1, "%s, seed %d", k.name, seed)
			})
		}
	}
}

// A wait that is shorter than a round trip still gets the nodes' verdict.
func TestQueue_AVeryShortWaitGetsAVerdict(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		held, l := w.hold(hot), w.process()
		began := time.Now()
		require.ErrorIs(w, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(w.roundTrip/10)), redlock.ErrHeld)
		w.within(2.1, time.Since(began), "a refusal")
		w.release(held)
		w.settle()
		require.NoError(w, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(w.roundTrip/10)), "the lock is free")
	})
}

// The TTL of the first caller is over before the nodes' answers have come.
func TestQueue_ACallerThatCannotWinHoldsUpNobody(t *testing.T) {
	for _, k := range kinds {
		for process, where := range []string{"in its process", "in another process"} {
			t.Run(k.name+" "+where, func(t *testing.T) {
				inWorld(t, 30*time.Millisecond, func(w *world) {
					held, all := w.hold(hot), w.processes(2)
					w.keepBusy(-1, all[0], k, 0, redlock.WithTTL(10*time.Millisecond))
					w.settle()
					next := k
					if process == 1 {
						next = behind(k)
					}
					w.keepBusy(0, all[process], next, time.Millisecond)
					w.settle()
					freed := w.release(held)
					w.sleep(10 * time.Second)
					require.Less(w, w.longestWait(0, freed), 3*time.Second)
				})
			})
		}
	}
}

// Without the right to wake, or to queue, callers wait by their Backoff.
func TestRealQueue_AUserWithFewRights(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, less := range []string{"-publish", "-subscribe", "resetchannels", "-@sortedset"} {
		t.Run(less, func(t *testing.T) {
			a := locktest.StartACL(t, 3)
			a.Allow(t, a.Rules+" "+less)
			var all []*redlock.Locker
			for range 3 {
				all = append(all, locktest.OverRealGroup(t, a.Nodes, redlock.WithLogger(slog.New(slog.DiscardHandler))))
			}
			require.NoError(t, all[0].Init(t.Context()))
			for _, k := range kinds {
				if less == "-@sortedset" && k.name == readerKind.name {
					continue // readers are a sorted set
				}
				contendForReal(t, all, k, 1)
			}
		})
	}
}

// contendForReal lets two callers of each process use a lock of so many places twice, after they had to wait for it.
func contendForReal(t *testing.T, all []*redlock.Locker, k kind, places int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	w := &world{T: t, ctx: ctx}
	defer w.callers.Wait()
	defer cancel()
	var held []*redlock.Lease
	for range places {
		lease, err := permitOf(int(places)).acquire(ctx, all[0])
		require.NoError(t, err)
		held = append(held, lease)
	}
	var inside atomic.Int32
	for _, l := range slices.Repeat(all, 2) {
		w.callers.Go(func() {
			for range 2 {
				lease, err := k.acquire(ctx, l)
				if err != nil {
					t.Error(k.name, err)
					return
				}
				assert.True(t, inside.Add(1) <= places || k.name == readerKind.name, "too many at once")
				<-time.After(time.Millisecond)
				inside.Add(-1)
				assert.NoError(t, lease.Release(ctx))
			}
		})
	}
	_, err := k.acquire(ctx, all[1], redlock.WithWait(100*time.Millisecond))
	require.ErrorIs(t, err, redlock.ErrHeld, k.name)
	for _, lease := range held {
		w.release(lease)
	}
	w.callers.Wait()
}
