package lock_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the waiters that could hold up a queue, or be held up in it, although the lock is free or changes hands.

// region is a round trip within one region.
const region = 30 * time.Millisecond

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

// served requires that a caller gets its lease within d.
func (w *world) served(d time.Duration, l *redlock.Locker, k kind) {
	w.Helper()
	require.NoError(w, w.use(w.ctx, 0, l, k, 0, redlock.WithWait(d)))
}

// wait starts a caller that may never get its lease.
func (w *world) wait(l *redlock.Locker, k kind, opts ...redlock.LockOption) {
	w.callers.Go(func() { _ = w.use(w.ctx, 1, l, k, 0, opts...) })
}

// rivalOf returns a kind of caller that stands in the same queue as k.
func rivalOf(k kind) kind {
	if k.queue == hot {
		return plainKind
	}
	return k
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

func TestAPlainCallerHasItsTurnAmongOtherKindsOfItsProcess(t *testing.T) {
	for _, k := range []kind{fairKind, readerKind} {
		inWorld(t, region, func(w *world) {
			l := w.process()
			for who := range 8 {
				w.keepBusy(who, l, k, 100*time.Millisecond)
				w.sleep(13 * time.Millisecond)
			}
			for range 3 {
				w.served(2*time.Second, l, plainKind)
			}
		})
	}
}

func TestAWaiterGetsTheLockWhenItsTimeIsUp(t *testing.T) {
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

func TestAWaiterGetsTheLockWhenAShortMultiLockExpires(t *testing.T) {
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

func TestAWaiterBehindALostLeaseOfItsProcessHoldsNobodyUp(t *testing.T) {
	inWorld(t, region, func(w *world) {
		p, q := w.process(), w.process()
		lease, err := p.Acquire(w.ctx, hot, redlock.WithoutRenewal())
		require.NoError(w, err)
		defer func() { _ = lease.Release(context.Background()) }()
		w.wait(p, plainKind)
		w.sleep(waiters.PollEvery + 3*region)
		require.Len(w, w.entries(0, plainKind), 1, "operators see that waiter")
		require.NoError(w, q.Break(w.ctx, hot, lease.Token()))
		w.served(2*waiters.PollEvery, q, fairKind)
	})
}

func TestBreakWakesTheWaiters(t *testing.T) {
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

func TestALongBackoffHoldsNobodyUp(t *testing.T) {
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

func TestWithoutTheQueueCallersTryByTheirBackoff(t *testing.T) {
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

func TestAWaiterWithoutAQuorumHoldsNobodyUp(t *testing.T) {
	forEachKind(t, func(w *world, k kind) {
		var cut atomic.Bool
		lease, q := w.hold(hot), w.process()
		w.wait(w.cutOff(func(node int, _ []backend.Call) bool { return node == 1 && cut.Load() }), k)
		w.sleep(time.Second)
		w.mems[2].Kill()
		cut.Store(true)
		w.release(lease)
		w.served(3*waiters.EntryLife, q, rivalOf(k))
	})
}

func TestAFairCallerThatCannotAcquireGoesToTheBack(t *testing.T) {
	inWorld(t, region, func(w *world) {
		lease, q := w.hold(hot), w.process()
		w.wait(w.cutOff(func(_ int, calls []backend.Call) bool { return has(calls, backend.Acquire) }), fairKind)
		w.sleep(3 * time.Second)
		w.release(lease)
		w.served(8*time.Second, q, fairKind)
	})
}

func TestReadersThatAskDoNotStarveAWriter(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		p := w.process()
		for who := range 3 {
			w.keepBusy(who, p, readerKind, 300*time.Millisecond, redlock.WithAsking())
			w.sleep(100 * time.Millisecond)
		}
		w.served(time.Second, w.process(), plainKind)
	})
}

func TestALargerSemaphoreGetsItsFurtherPermits(t *testing.T) {
	inWorld(t, region, func(w *world) {
		w.hold(hot)
		w.wait(w.process(), permitOf(1))
		w.settle()
		w.served(2*waiters.PollEvery, w.process(), permitOf(2))
	})
}

func TestAPermitInAMultiLockWakesTheSemaphore(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		lease, err := multiKind.acquire(w.ctx, w.process())
		require.NoError(w, err)
		w.join(1, w.process(), permitKind)
		released := w.release(lease)
		w.within(3.2, w.lastGrant().Sub(released), "to the released permit")
	})
}

func TestASemaphoresTryAcquireNeverPauses(t *testing.T) {
	inWorld(t, region, func(w *world) {
		var raced atomic.Bool
		p := w.cutOff(func(node int, calls []backend.Call) bool {
			for _, c := range calls {
				if c.Op == backend.Acquire { // another process is faster, and then the nodes cannot be read
					w.mems[node].Put(c.Key, "other", 5*time.Second)
					raced.Store(true)
				}
			}
			return raced.Load() && has(calls, backend.Register)
		})
		began := time.Now()
		_, err := redlock.NewSemaphore(p, "s", 2).TryAcquire(w.ctx, pauseOf(time.Minute))
		require.Error(w, err)
		require.Less(w, time.Since(began), 2*time.Second)
	})
}

// The multi-lock has its turn at one lock, and waits for the other one, whose holder wants the first.
func TestAMultiLockKeepsItsFirstTurnBriefly(t *testing.T) {
	inWorld(t, time.Millisecond, func(w *world) {
		first, _ := w.hold("other"), w.hold(hot)
		w.wait(w.process(), multiKind)
		w.settle()
		q := w.process()
		w.release(first)
		w.served(100*time.Millisecond, q, named("other"))
	})
}
