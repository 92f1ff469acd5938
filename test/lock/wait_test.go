package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// P3: Acquire waits through everything that time mends.
func TestP03_Acquire_WaitsThroughHeldNoQuorumAndQuarantine(t *testing.T) {
	t.Run("held", func(t *testing.T) {
		bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
			for i := range 3 {
				nodes.At(i).Put("lock:x", "another", 4*time.Second)
			}
			start := time.Now()
			lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second))
			require.NoError(t, err)
			require.InDelta(t, 4, time.Since(start).Seconds(), 0.6)
			require.Greater(t, time.Until(lease.Until()), 900*time.Millisecond, "a fresh, full TTL")
			require.NoError(t, lease.Release(t.Context()))
		})
	})
	t.Run("held for its last millisecond", func(t *testing.T) {
		bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
			for i := range 3 {
				nodes.At(i).Put("lock:x", "another", time.Second)
			}
			time.Sleep(time.Second) // Redis deletes a key when its time is over, not when it comes
			start := time.Now()
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.Less(t, time.Since(start), 100*time.Millisecond, "it need not wait for a poll")
			require.NoError(t, lease.Release(t.Context()))
		})
	})
	t.Run("no quorum", func(t *testing.T) {
		bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
			nodes.At(0).Hang()
			nodes.At(1).Hang()
			time.AfterFunc(3*time.Second, nodes.At(0).Resume)
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.NoError(t, lease.Release(t.Context()))
			nodes.At(1).Resume()
		})
	})
	t.Run("quarantine", func(t *testing.T) {
		bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
			nodes.At(0).Forget()
			nodes.At(1).Forget()
			start := time.Now()
			lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second))
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(start), 3010*time.Millisecond)
			require.Less(t, time.Since(start), 5*time.Second)
			require.NoError(t, lease.Release(t.Context()))
		}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
	})
}

// The TTL is no limit of the wait.
func TestAcquire_GivesAFullTTLAfterALongWait(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		lease := w.client().held("x")
		time.AfterFunc(4*time.Second, func() { _ = lease.Release(context.Background()) })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		start := time.Now()
		got, err := w.client().Acquire(ctx, "x", redlock.WithTTL(time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(start), 4*time.Second)
		require.LessOrEqual(t, time.Since(start), 4600*time.Millisecond, "one back-off after the release")
		require.GreaterOrEqual(t, time.Until(got.Until()), 900*time.Millisecond, "a fresh, full TTL")
		require.NoError(t, got.Release(t.Context()))
	})
}

// Acquire waits as a mutex does; TryAcquire does not.
func TestTIM07_TheDefaultWaitHasNoEnd(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		lease := w.client().held("x")
		time.AfterFunc(15*time.Second, func() { _ = lease.Release(context.Background()) })
		synctest.Wait() // all three have it
		a := w.client()
		require.Zero(t, took(func() {
			_, err := a.TryAcquire(context.Background(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
		}))
		start := time.Now()
		got, err := a.Acquire(context.Background(), "x")
		require.NoError(t, err)
		require.InDelta(t, 15.3, time.Since(start).Seconds(), 0.31)
		require.NoError(t, got.Release(t.Context()))
	})
}

// The time of the wait is not taken from the lease.
func TestEXT06_ALongWaitTakesNothingFromTheLease(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		var d diary
		first := w.client().held("x", redlock.WithTTL(time.Second))
		time.AfterFunc(1500*time.Millisecond, func() { _ = first.Release(context.Background()) })
		start := time.Now()
		lease := w.client(d.hooks()).held("x", redlock.WithTTL(time.Second))
		got := time.Now()
		require.GreaterOrEqual(t, got.Sub(start), 1500*time.Millisecond)
		require.GreaterOrEqual(t, time.Until(lease.Until()), 900*time.Millisecond)
		time.Sleep(500 * time.Millisecond)
		renewed, _, _ := d.read()
		require.Len(t, renewed, 1)
		require.InDelta(t, 1.0/3, renewed[0].Sub(got).Seconds(), 0.05, "the first renewal is due after a third of the TTL")
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestP03_Acquire_SaysWhatEndedTheWait(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		for i := range 3 {
			nodes.At(i).Put("lock:x", "another", time.Minute)
		}
		cause := errors.New("the shop closes")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 200*time.Millisecond, cause)
		defer cancel()
		start := time.Now()
		_, err := l.Acquire(ctx, "x")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, cause)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, 200*time.Millisecond, time.Since(start))

		cancelled, stop := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, stop)
		_, err = l.Acquire(cancelled, "x")
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestP03_EndOfWaitGivesTheVerdictAlone(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		for i := range 3 {
			nodes.At(i).Put("lock:x", "another", time.Minute)
		}
		start := time.Now()
		_, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.InDelta(t, 1, time.Since(start).Seconds(), 0.05)
		q, ok := errors.AsType[*redlock.QuorumError](err)
		require.True(t, ok)
		require.InDelta(t, 59, q.RetryAfter.Seconds(), 1.1, "what is left of the holder's lease")
	})
}

// A deadline, a cancellation and the end of the wait are told apart, and the last
// verdict is there in each.
func TestERR03_WhatEndedTheWait(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		lease := w.client().held("x")
		b := w.client()

		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		_, err := b.Acquire(ctx, "x")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		cancel()

		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(200*time.Millisecond, cancel)
		_, err = b.Acquire(ctx, "x")
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)

		shutdown := errors.New("the service shuts down")
		ctx, cancelCause := context.WithCancelCause(t.Context())
		time.AfterFunc(200*time.Millisecond, func() { cancelCause(shutdown) })
		_, err = b.Acquire(ctx, "x")
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, shutdown)

		_, err = b.Acquire(t.Context(), "x", redlock.WithWait(200*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, context.Canceled)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// always waits as long before each round.
func always(d time.Duration) redlock.Backoff { return func(int) time.Duration { return d } }

// A wait ends when it is to end, however long the back-off.
func TestTIM05_AWaitEndsInTheMidstOfABackoff(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		b, a := w.client(), w.client(redlock.WithBackoff(always(5*time.Second)))
		lease := b.held("x")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(200*time.Millisecond, cancel)
		took := func(ctx context.Context, opts ...redlock.LockOption) (time.Duration, error) {
			start := time.Now()
			_, err := a.Acquire(ctx, "x", opts...)
			return time.Since(start), err
		}
		d, err := took(ctx)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.LessOrEqual(t, d, 250*time.Millisecond)

		d, err = took(t.Context(), redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.LessOrEqual(t, d, 50*time.Millisecond)

		d, err = took(t.Context(), redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.GreaterOrEqual(t, d, 950*time.Millisecond)
		require.LessOrEqual(t, d, 1100*time.Millisecond)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A wait ends in time whatever the nodes do: a round that is out then may still
// win, which takes it one node timeout at most.
func TestWithWait_EndsInTimeWhateverTheNodesDo(t *testing.T) {
	for name, f := range map[string]func(*memnode.Node){
		"slow":         func(n *memnode.Node) { n.Delay(200 * time.Millisecond) },
		"hung":         (*memnode.Node).Hang,
		"answers lost": func(n *memnode.Node) { n.LoseReplies(true) },
		"dead":         (*memnode.Node).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				lease := w.client().held("x")
				a := w.client()
				w.warm(a)
				w.first(3, f)
				for _, wait := range []time.Duration{100 * time.Millisecond, time.Second, 1300 * time.Millisecond} {
					for range 10 {
						var err error
						d := took(func() { _, err = a.Acquire(t.Context(), "x", redlock.WithWait(wait)) })
						require.Error(t, err)
						require.GreaterOrEqual(t, d, wait)
						require.LessOrEqual(t, d, wait+250*time.Millisecond, "%v", err)
					}
				}
				w.first(3, func(n *memnode.Node) { n.Resume(); n.LoseReplies(false); n.Delay(0) })
				_ = lease.Release(t.Context())
			})
		})
	}
}

// Without a majority a wait goes on for as long as it was asked to, since nodes
// come back; when one does, it has the name.
func TestAcquire_WaitsForAMajorityToComeBack(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		w.nodes[0].Kill()
		w.nodes[1].Kill()
		c := w.client()
		var err error
		require.InDelta(t, 1, took(func() {
			_, err = c.Acquire(t.Context(), "x", redlock.WithWait(time.Second))
		}).Seconds(), 0.3)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		var q *redlock.QuorumError
		require.ErrorAs(t, err, &q)
		require.Equal(t, 2, q.Failed, "%v", err)

		time.AfterFunc(500*time.Millisecond, w.nodes[0].Start)
		lease := c.held("x", redlock.WithWait(time.Minute))
		require.NoError(t, lease.Release(t.Context()))
	})
}

// "No wait" is one round, "for ever" is until the context ends, and nonsense is
// refused.
func TestWithWait_IsOneRoundForZeroAndEndlessForForever(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		b, a := w.client(), w.client()
		lease := b.held("x")
		w.warm(a)
		before := a.count(backend.Acquire)
		_, err := a.Acquire(t.Context(), "x", redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, 3, a.count(backend.Acquire)-before, "one SET per node")
		_, err = a.Acquire(t.Context(), "x", redlock.WithWait(1))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, 6, a.count(backend.Acquire)-before, "the shortest wait is one round, too")

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		require.Equal(t, 5*time.Minute, took(func() { _, err = a.Acquire(ctx, "x", redlock.WithWait(redlock.Forever)) }))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)

		sent := a.count(backend.Acquire)
		for _, d := range []time.Duration{-1, -2, -time.Hour} {
			_, err = a.Acquire(t.Context(), "x", redlock.WithWait(d))
			require.ErrorIs(t, err, redlock.ErrConfig)
			_, err = redlock.New([]redlock.Node{redlock.NodeOver(w.nodes[0].Dialer())}, redlock.WithWait(d))
			require.ErrorIs(t, err, redlock.ErrConfig)
		}
		require.Equal(t, sent, a.count(backend.Acquire))
		require.NoError(t, lease.Release(t.Context()))
	})
}

// TryAcquire is one round, whatever the Locker's default.
func TestTIM10_TryAcquireIsOneRound(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		lease := w.client().held("x")
		a := w.client(redlock.WithWait(time.Hour), redlock.WithBackoff(always(0)))
		w.warm(a)
		before := a.count(backend.Acquire)
		require.LessOrEqual(t, took(func() {
			_, err := a.TryAcquire(t.Context(), "x", redlock.WithWait(time.Hour))
			require.ErrorIs(t, err, redlock.ErrHeld)
		}), 50*time.Millisecond)
		require.Equal(t, 3, a.count(backend.Acquire)-before)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A wait keeps nothing of its failed rounds.
func TestAcquire_KeepsNothingOfFailedRounds(t *testing.T) {
	testmain.Long(t)
	virtual(t, 1, func(t *testing.T, w *scene) {
		w.deaf = true // else it would poll once a second
		lease := w.client().held("x")
		a := w.client(redlock.WithBackoff(always(5 * time.Millisecond)))
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		done := make(chan error)
		go func() {
			_, err := a.Acquire(ctx, "x")
			done <- err
		}()
		time.Sleep(time.Minute) // what is allocated once is
		before := heapInUse()
		time.Sleep(2 * time.Minute)
		after := heapInUse()
		require.Less(t, after, before+1<<20)
		err := <-done
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, len(err.Error()), 500, "the last round, not every one")
		require.Greater(t, a.count(backend.Register), 40_000)
		require.NoError(t, lease.Release(t.Context()))
	})
	virtual(t, 3, func(t *testing.T, w *scene) {
		w.first(2, (*memnode.Node).Kill)
		_, err := w.client().Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		q, ok := errors.AsType[*redlock.QuorumError](err)
		require.True(t, ok)
		require.Len(t, q.Nodes.Errors, 2, "one for each node that failed in the last round")
	})
}

func TestWithWait_EndsOnTimeForEveryKind(t *testing.T) {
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

// region is a round trip within one region.
const region = 30 * time.Millisecond

// The holder needs the node that is down, so to a newcomer it looks like the rival in a split vote.
func TestWithWait_EndsDuringASplitVote(t *testing.T) {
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

// cutOff returns a process whose connection breaks with every batch for which cut says so.
func (w *world) cutOff(cut func(node int, calls []backend.Call) bool) *redlock.Locker {
	return locktest.Through(w.T, w.mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		w.sleep(time.Millisecond)
		if cut(node, calls) {
			return errRefused
		}
		return next(calls, replies)
	})
}

func has(calls []backend.Call, op backend.Op) bool {
	return slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == op })
}

// A semaphore tries only a permit that its poll has found free, so here the rival comes between the two.
func TestWithWait_EndsDuringASemaphoresSplitVote(t *testing.T) {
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
func TestWithWait_LetsOneOfSeveralVeryShortWaitsWin(t *testing.T) {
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
func TestWithWait_GetsAVerdictHoweverShort(t *testing.T) {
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

// The caller's Backoff runs under no mutex: it may use the Locker, take its time, or panic.
// None of that may be tried in virtual time, which stands still where somebody waits for a lock.
func TestWithBackoff_MayUseTheLockerOrPanic(t *testing.T) {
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

var errRefused = errors.New("ERR refused")

func pauseOf(d time.Duration) redlock.LockOption {
	return redlock.WithBackoff(func(int) time.Duration { return d })
}

// refuse lets all nodes answer these calls with err, or with nil as usual again.
func (w *world) refuse(err error, ops ...backend.Op) {
	for _, n := range w.mems {
		for _, op := range ops {
			n.Refuse(op, err)
		}
	}
}

// rivalOf returns a kind of caller that stands in the same queue as k.
func rivalOf(k kind) kind {
	if k.queue == hot {
		return plainKind
	}
	return k
}

func TestWithBackoff_HoldsUpNoOtherCaller(t *testing.T) {
	t.Run("after a poll that failed", func(t *testing.T) {
		forEachKind(t, func(w *world, k kind) {
			p, q := w.process(), w.process()
			for _, n := range w.mems {
				n.Put(locktest.DefaultPrefix+hot, "crashed", 4*time.Second)
			}
			w.wait(p, k, pauseOf(time.Minute))
			w.sleep(time.Second)
			w.refuse(errRefused, backend.Register, backend.Read)
			w.sleep(800 * time.Millisecond)
			w.refuse(nil, backend.Register, backend.Read)
			w.served(6*time.Second, q, rivalOf(k))
		})
	})
	for name, k := range map[string]kind{"of a fair caller in the queue": fairKind, "of a caller that has left": plainKind} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, region, func(w *world) {
				p := w.process()
				w.refuse(errRefused, backend.Acquire)
				w.wait(p, k, pauseOf(time.Minute), redlock.WithWait(map[string]time.Duration{"fair": time.Minute, "plain": time.Second}[k.name]))
				w.settle()
				w.refuse(nil, backend.Acquire)
				w.served(3*time.Second, p, k)
			})
		})
	}
}

func TestWithBackoff_PacesCallersThatCannotQueue(t *testing.T) {
	const pause = 50 * time.Millisecond
	for _, k := range []kind{plainKind, permitKind} {
		inWorld(t, time.Millisecond, func(w *world) {
			lease, p := w.hold(hot), w.process()
			w.refuse(errRefused, backend.Register)
			w.start(1, p, k, 0, pauseOf(pause), redlock.WithAsking())
			w.sleep(60 * pause)
			require.Less(w, len(w.sentBy(p)), 3*60, k.name)
			released := w.release(lease)
			require.Less(w, w.lastGrant().Sub(released), 2*pause, k.name)
		})
	}
}
