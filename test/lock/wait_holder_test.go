package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var twoSecondsHeld = redlock.WithHolderWait(2 * time.Second)

// serveCrowd lets 50 callers work for 10 ms each, and begins an outage while they do. All have to acquire the lock.
func (w *world) serveCrowd(lockers []*redlock.Locker, k kind, fault outage, lasts time.Duration) {
	for i := range 50 {
		w.callers.Go(func() {
			lease, err := k.acquire(w.ctx, lockers[i%len(lockers)], twoSecondsHeld)
			if assert.NoError(w.t, err) {
				time.Sleep(10 * time.Millisecond)
				_ = lease.Release(w.ctx) // the outage may fail it
			}
		})
	}
	time.Sleep(105 * time.Millisecond)
	fault.lasting(w, lasts)
	w.callers.Wait()
}

func TestWithHolderWait_ServesAllCallersThroughAnOutage(t *testing.T) {
	for _, fault := range []outage{killed, emptied, hanging, stillLoading} {
		for _, k := range append(slices.Clip(kinds), plainKind.with("long", redlock.WithTTL(30*time.Second))) {
			for _, processes := range testmain.FirstOrAll(t, 5, 1, 50) {
				inCase(t, fmt.Sprint(fault.name, "/", k.name, "/", processes), setup{nodes: 1, delay: rack}, func(t *testing.T, w *world) {
					w.serveCrowd(w.processes(processes), k, fault, 5*time.Second)
				})
			}
		}
	}
}

// The failed hand-overs of one Locker, or its failed release, take longer than the callers may wait for a holder.
func TestWithHolderWait_DoesNotCountAnOutageThatIsNoticedLate(t *testing.T) {
	for _, k := range []kind{plainKind, fairKind} {
		for _, timeout := range []time.Duration{time.Second, 2 * time.Second} {
			inCase(t, fmt.Sprint(k.name, timeout), oneNode, func(t *testing.T, w *world) {
				w.serveCrowd([]*redlock.Locker{w.connected(redlock.WithNodeTimeout(timeout))}, k, hanging, 5*time.Second)
			})
		}
	}
}

func TestWithHolderWait_EndsInTimeBehindAHolder(t *testing.T) {
	for _, k := range kinds {
		for _, wait := range []time.Duration{0, 1, 100 * time.Millisecond, 5 * time.Second} {
			inCase(t, fmt.Sprint(k.name, wait), oneNode, func(t *testing.T, w *world) {
				lockers := w.processes(2)
				held := acquire(t, lockers[0], hot)
				for i := range 6 {
					w.callers.Go(func() {
						began := time.Now()
						_, err := k.acquire(w.ctx, lockers[i%2], redlock.WithHolderWait(wait))
						assert.WithinRange(t, time.Now(), began.Add(wait), began.Add(wait+30*time.Millisecond))
						assert.ErrorIs(t, err, redlock.ErrHeld)
					})
					time.Sleep(20 * time.Millisecond)
				}
				w.callers.Wait()
				require.NoError(t, held.Release(w.ctx))
			})
		}
	}
}

func TestWithHolderWait_AddsUpTheTimesAroundAnOutage(t *testing.T) {
	for _, k := range kinds {
		inCase(t, k.name, oneNode, func(t *testing.T, w *world) {
			l, began := w.process(), time.Now()
			w.mems.Put("lock:"+hot, "other", time.Hour)
			time.AfterFunc(4*time.Second, w.mems.Hang)
			time.AfterFunc(10*time.Second, w.mems.Resume)

			_, err := k.acquire(w.ctx, l, redlock.WithHolderWait(6*time.Second))
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.WithinRange(t, time.Now(), began.Add(12*time.Second), began.Add(14*time.Second))
		})
	}
}

func TestWithHolderWait_EndsInAnOutage(t *testing.T) {
	type options = []redlock.LockOption
	refusesLocks := func(m memNodes) { m.Refuse(backend.Acquire, errors.New("OOM command not allowed")) }
	for name, c := range map[string]struct {
		fault func(memNodes)
		opts  options
		want  time.Duration
	}{
		"with its context":         {memNodes.Kill, options{twoSecondsHeld}, time.Minute},
		"also with 0":              {memNodes.Kill, options{redlock.WithHolderWait(0)}, time.Minute},
		"with a quorum wait of 0":  {memNodes.Kill, options{twoSecondsHeld, redlock.WithQuorumWait(0)}, 0},
		"with one of 1 ms":         {memNodes.Kill, options{twoSecondsHeld, redlock.WithQuorumWait(time.Millisecond)}, 0},
		"with a quorum wait":       {memNodes.Kill, options{twoSecondsHeld, outlasts}, 30 * time.Second},
		"that is the shorter":      {memNodes.Kill, options{redlock.WithHolderWait(redlock.Forever), outlasts}, 30 * time.Second},
		"although polls succeed":   {refusesLocks, options{twoSecondsHeld, outlasts}, 30 * time.Second},
		"with a later WithWait":    {memNodes.Kill, options{twoSecondsHeld, redlock.WithWait(5 * time.Second)}, 5 * time.Second},
		"not with an earlier wait": {memNodes.Kill, options{redlock.WithWait(0), twoSecondsHeld}, time.Minute},
	} {
		for _, k := range kinds {
			inCase(t, name+"/"+k.name, setup{nodes: 1, delay: region}, func(t *testing.T, w *world) {
				lockers := w.processes(2)
				c.fault(w.mems)

				for _, l := range slices.Concat(lockers, lockers) {
					w.callers.Go(func() {
						var err error
						waited := took(func() { _, err = k.acquire(expiring(t, time.Minute), l, c.opts...) })
						assert.Equal(t, c.want == time.Minute, errors.Is(err, context.DeadlineExceeded), err)
						assert.InDelta(t, c.want, waited, float64(time.Second))
						assert.ErrorIs(t, err, redlock.ErrNoQuorum)
					})
				}
				w.callers.Wait()
			})
		}
	}
}

func TestWithHolderWait_AJobStopsAtItsNextTick(t *testing.T) {
	for want, block := range map[error]func(memNodes){
		redlock.ErrNoQuorum: memNodes.Kill,
		redlock.ErrHeld:     func(m memNodes) { m.Put("lock:job", "other", time.Hour) },
	} {
		inCase(t, want.Error(), oneNode, func(t *testing.T, w *world) {
			l, tick := w.process(), time.Now().Truncate(time.Minute).Add(time.Minute)
			time.Sleep(time.Until(tick))
			block(w.mems)

			require.ErrorIs(t, l.Do(w.ctx, "job", nothing, redlock.WithSchedule(every(time.Minute)), redlock.WithHolderWait(time.Hour)), want)
			require.WithinRange(t, time.Now(), tick.Add(59*time.Second), tick.Add(61*time.Second))
		})
	}
}

func TestWithHolderWait_DoesNotTakeItsOwnLeaseForAHolder(t *testing.T) {
	inWorld(t, setup{nodes: 1, delay: rack}, func(t *testing.T, w *world) {
		l, began := w.process(), time.Now()
		w.mems.Refuse(backend.Eval, errors.New("ERR the record cannot be written")) // so every admission fails

		err := l.Do(expiring(t, time.Minute), "job", nothing, redlock.WithOncePer(time.Hour), twoSecondsHeld, outlasts)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.WithinRange(t, time.Now(), began.Add(30*time.Second), began.Add(31*time.Second))
	})
}

// Attempts still find the lock held, since they write nothing then.
func TestWithHolderWait_DoesNotCountWhileWritesAreRefused(t *testing.T) {
	for _, k := range kinds {
		inCase(t, k.name, oneNode, func(t *testing.T, w *world) {
			began := time.Now()
			l := locktest.Through(t, w.mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
				err := next(calls, replies)
				for i := range calls {
					writesEntry := calls[i].Op == backend.Register && calls[i].Number != 0
					if writesEntry && time.Since(began) < 10*time.Second {
						replies[i] = backend.Reply{Code: backend.Error, Err: errors.New("OOM command not allowed")}
					}
				}
				return err
			}, locktest.NoLog)
			w.mems.Put("lock:"+hot, "other", time.Hour)

			_, err := k.acquire(w.ctx, l, twoSecondsHeld, redlock.WithQuorumWait(5*time.Second))
			requireError(t, err, redlock.ErrNoQuorum, "OOM")

			_, err = k.acquire(expiring(t, time.Minute), l, twoSecondsHeld)
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.WithinRange(t, time.Now(), began.Add(12*time.Second), began.Add(14*time.Second))
		})
	}
}

// The stall is over before the line makes an attempt.
func TestWithHolderWait_LearnsOfAnOutageFromAFailedHandOver(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		w.serveCrowd([]*redlock.Locker{w.connected(redlock.WithNodeTimeout(time.Second))}, plainKind, hanging, 1800*time.Millisecond)
	})
}

func TestWithHolderWait_EndsBehindALeaseThatWasHandedOver(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		first := acquire(t, l, hot)
		w.start(0, l, plainKind, 5*time.Second)
		w.settle()
		require.NoError(t, first.Release(w.ctx))
		w.settle()

		require.ErrorIs(t, l.Do(w.ctx, hot, nothing, twoSecondsHeld), redlock.ErrHeld)
		w.callers.Wait()
	})
}

// No attempt is refused after the outage: the callers ahead win, and release at once.
func TestWithHolderWait_EndsBehindManyBriefHolders(t *testing.T) {
	inWorld(t, setup{nodes: 1, delay: region}, func(t *testing.T, w *world) {
		l := w.process()
		stillLoading.lasting(w, time.Second)
		for i := range 100 {
			w.start(i, l, plainKind, 0, redlock.WithLabel(fmt.Sprint(i))) // the labels prevent hand-overs
		}
		w.settle()

		require.ErrorIs(t, w.use(w.ctx, 100, l, plainKind, 0, twoSecondsHeld), redlock.ErrHeld)
		w.callers.Wait()
	})
}

func TestWithHolderWait_AMultiLockLearnsFromTheOneThatPollsForIt(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		w.mems.Put("lock:"+hot, "other", 2*time.Minute)
		w.callers.Go(func() {
			assert.ErrorIs(t, w.use(expiring(t, time.Minute), 0, l, multiKind, 0), context.DeadlineExceeded)
		})
		w.settle()
		time.AfterFunc(time.Second, w.mems.Kill)

		began := time.Now()
		require.ErrorIs(t, l.DoAll(w.ctx, []string{hot, "y"}, nothing, redlock.WithHolderWait(time.Hour), outlasts), redlock.ErrNoQuorum)
		require.WithinRange(t, time.Now(), began.Add(30*time.Second), began.Add(32*time.Second))
	})
}

// A quorum wait of 0 must not cut the wait for a holder, nor fail on a slow link.
func TestWithHolderWait_ServesCallersWithAQuorumWaitOfZero(t *testing.T) {
	inWorld(t, setup{roundTrip: region}, func(t *testing.T, w *world) {
		work := func(context.Context) error { time.Sleep(100 * time.Millisecond); return nil }
		for _, l := range w.processes(5) {
			w.callers.Go(func() {
				assert.NoError(t, l.Do(w.ctx, "x", work, twoSecondsHeld, redlock.WithQuorumWait(0)))
			})
		}
		w.callers.Wait()
	})
}
