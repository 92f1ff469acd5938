package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the waits of each combination of options, and the turns in which an outage is waited out.

func TestWaits_OfEachCombinationOfOptions(t *testing.T) {
	type options = []redlock.LockOption
	const s, unlimited = time.Second, time.Minute // the context ends after that
	wait, holder, quorum := redlock.WithWait, redlock.WithHolderWait, redlock.WithQuorumWait

	for name, c := range map[string]struct {
		opts         options
		held, outage time.Duration
	}{
		"none":                       {nil, unlimited, unlimited},
		"wait 0":                     {options{wait(0)}, 0, 0},
		"wait":                       {options{wait(3 * s)}, 3 * s, 3 * s},
		"holder 0":                   {options{holder(0)}, 0, unlimited},
		"holder":                     {options{holder(3 * s)}, 3 * s, unlimited},
		"quorum":                     {options{quorum(5 * s)}, unlimited, 5 * s},
		"wait 0, quorum":             {options{wait(0), quorum(5 * s)}, 0, 5 * s},
		"wait, longer quorum":        {options{wait(3 * s), quorum(5 * s)}, 3 * s, 5 * s},
		"wait, shorter quorum":       {options{wait(3 * s), quorum(s)}, 3 * s, s},
		"holder 0, quorum":           {options{holder(0), quorum(5 * s)}, 0, 5 * s},
		"holder, shorter quorum":     {options{holder(3 * s), quorum(s)}, 3 * s, s},
		"holder, unlimited quorum":   {options{holder(3 * s), quorum(redlock.Forever)}, 3 * s, unlimited},
		"quorum 0":                   {options{quorum(0)}, unlimited, 0},
		"wait 0, quorum 0":           {options{wait(0), quorum(0)}, 0, 0},
		"wait, quorum 0":             {options{wait(3 * s), quorum(0)}, 3 * s, 0},
		"holder 0, quorum 0":         {options{holder(0), quorum(0)}, 0, 0},
		"holder, quorum 0":           {options{holder(3 * s), quorum(0)}, 3 * s, 0},
		"holder, quorum 0, replaced": {options{holder(3 * s), quorum(0), quorum(5 * s)}, 3 * s, 5 * s},
	} {
		// The first few options go to the Locker, and the others to the call.
		for few := range len(c.opts) + 1 {
			for _, k := range kinds {
				inCase(t, fmt.Sprint(name, "/", few, "/", k.name), oneNode, func(t *testing.T, w *world) {
					var defaults []redlock.Option
					for _, option := range c.opts[:few] {
						defaults = append(defaults, option)
					}
					l := w.connected(append(defaults, locktest.NoLog)...)
					ends := func(after time.Duration, with error) {
						var err error
						waited := took(func() { _, err = k.acquire(expiring(t, unlimited), l, c.opts[few:]...) })
						require.ErrorIs(t, err, with)
						require.InDelta(t, after, waited, float64(30*time.Millisecond), with)
					}

					w.mems.Put("lock:"+hot, "other", time.Hour)
					ends(c.held, redlock.ErrHeld)

					w.mems.Kill()
					ends(c.outage, redlock.ErrNoQuorum)
				})
			}
		}
	}
}

func TestWaits_AQuorumWaitOfZeroEndsBehindACallerThatStays(t *testing.T) {
	for _, k := range kinds {
		inCase(t, k.name, oneNode, func(t *testing.T, w *world) {
			l := w.process()
			w.mems.Kill()
			w.callers.Go(func() { assert.ErrorIs(t, w.use(expiring(t, time.Minute), 0, l, k, 0), context.DeadlineExceeded) })
			time.Sleep(10 * time.Second)

			var err error
			require.Less(t, took(func() { _, err = k.acquire(w.ctx, l, redlock.WithQuorumWait(0)) }), 30*time.Millisecond)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			w.callers.Wait()
		})
	}
}

func TestWaits_ATryWithAMinHoldInheritsNoQuorumWait(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l, window := w.connected(outlasts, locktest.NoLog), redlock.WithMinHold(2*time.Second)
		require.NoError(t, tryAcquire(t, l, "message", window).Release(w.ctx))

		hanging.lasting(w, 3*time.Second)
		require.ErrorIs(t, errOf(l.TryAcquire(w.ctx, "message", window)), redlock.ErrNoQuorum)
		require.ErrorIs(t, l.Do(w.ctx, "message", nothing, window, redlock.WithHolderWait(0)), redlock.ErrNoQuorum)

		// Its own quorum wait applies, and the Locker's does to the lease and to a Redeem, which repeats nothing.
		lease := tryAcquire(t, l, "other", window, outlasts)
		ticket := ticketOf(t, lease, time.Minute)
		hanging.lasting(w, time.Second)
		require.NoError(t, redeem(t, l, ticket, window).Release(w.ctx))

		lease = tryAcquire(t, l, "third", window)
		hanging.lasting(w, time.Second)
		require.NoError(t, lease.Release(w.ctx))
	})
}

func TestWaits_ACandidateSitsOutAnOutageInItsLine(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		e := election.New(w.connected(redlock.WithQuorumWait(0), locktest.NoLog), "leader")
		e.Notify(func(err error) { t.Error("the campaign has ended:", err) })
		stillLoading.lasting(w, 5*time.Second)
		require.NoError(t, e.Run(w.ctx, func(context.Context, election.Term) error { return election.ErrDone }))
	})
}

// The backoff paces only the callers that no release can wake.
func TestWaits_ALongBackoffHidesNoOutage(t *testing.T) {
	for _, k := range kinds {
		inCase(t, k.name, oneNode, func(t *testing.T, w *world) {
			l := w.process()
			w.mems.Put("lock:"+hot, "other", time.Hour)
			time.AfterFunc(time.Second, w.mems.Kill)

			var err error
			require.Less(t, took(func() { _, err = k.acquire(w.ctx, l, pauseOf(time.Minute), redlock.WithQuorumWait(0)) }), 2*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
		})
	}
}

var errNoReplicas = errors.New("NOREPLICAS Not enough good replicas to write")

// With a backoff of its own, each lock would cost four attempts a second.
func TestOutage_CallersInLinesTakeTurns(t *testing.T) {
	const locks = 200
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		w.mems.Refuse(backend.Acquire, errNoReplicas)
		var all sync.WaitGroup
		for i := range locks {
			all.Go(func() { assert.NoError(t, l.Do(w.ctx, fmt.Sprint(i), nothing)) })
		}

		time.Sleep(20 * time.Second)
		before := w.mems[0].Commands()
		time.Sleep(20 * time.Second)
		require.Less(t, w.mems[0].Commands()-before, 20*locks)

		w.mems.Refuse(backend.Acquire, nil)
		require.Less(t, took(all.Wait), 600*time.Millisecond, "the first that wins wakes the others")
	})
}

// No event of a node tells the Locker that this lock's trouble is over.
func TestOutage_OfOtherLocksHoldsUpNoCallerForLong(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		healed := time.Now().Add(3 * time.Second)
		l := locktest.Through(t, w.mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			for i := range calls {
				isHealed := calls[i].Key == "lock:x" && time.Now().After(healed)
				if calls[i].Op == backend.Acquire && !isHealed {
					replies[i] = backend.Reply{Code: backend.Error, Err: errRefused}
				} else if err := next(calls[i:i+1], replies[i:i+1]); err != nil {
					return err
				}
			}
			return nil
		}, locktest.NoLog)
		for i := range 200 {
			w.callers.Go(func() { assert.Error(t, errOf(l.TryAcquire(w.ctx, fmt.Sprint(i), outlasts))) })
		}

		time.Sleep(2 * time.Second)
		require.Less(t, took(func() { require.NoError(t, l.Do(w.ctx, "x", nothing)) }), 3*time.Second)
		w.callers.Wait()
	})
}

func TestOutage_KeepsTheOrderOfALine(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		stillLoading.lasting(w, 5*time.Second)
		served := make(chan int, 20)
		for i := range cap(served) {
			w.callers.Go(func() {
				assert.NoError(t, l.Do(w.ctx, "x", func(context.Context) error { served <- i; return nil }))
			})
			time.Sleep(100 * time.Millisecond)
		}
		w.callers.Wait()

		var order []int
		for range cap(served) {
			order = append(order, <-served)
		}
		require.True(t, slices.IsSorted(order), order)
	})
}
