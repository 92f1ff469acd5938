package redlock_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// This file tests the recipe for several permits. It is in the root because doWithPermits is private to the examples.

const allPermits = 6

var noLog = redlock.WithLogger(slog.New(slog.DiscardHandler))

// weightedCall runs fn under n permits of s.
type weightedCall func(ctx context.Context, l *redlock.Locker, s *redlock.Semaphore, n int, fn func(context.Context) error) error

func throughTheGate(ctx context.Context, l *redlock.Locker, s *redlock.Semaphore, n int, fn func(context.Context) error) error {
	if n == 1 {
		return s.Do(ctx, fn)
	}
	return doWithPermits(ctx, l, s, "gate", n, fn)
}

func byNesting(ctx context.Context, l *redlock.Locker, s *redlock.Semaphore, n int, fn func(context.Context) error) error {
	if n == 0 {
		return fn(ctx)
	}
	return s.Do(ctx, func(ctx context.Context) error {
		time.Sleep(time.Millisecond) // a round trip, in which others take permits too
		return byNesting(ctx, l, s, n-1, fn)
	})
}

// runWeightedJobs lets a process of each weight run five jobs, and returns how many processes have not finished in a minute.
func runWeightedJobs(t *testing.T, nodeCount int, call weightedCall) (stuck int32) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		_, nodes := redlocktest.NewLocker(t, nodeCount, noLog)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		var inUse, unfinished atomic.Int32
		var processes sync.WaitGroup
		for weight := int32(1); weight <= allPermits; weight++ {
			l := nodes.NewLocker(t, noLog)
			s := redlock.NewSemaphore(l, "s", allPermits)
			job := func(ctx context.Context) error {
				assert.LessOrEqual(t, inUse.Add(weight), int32(allPermits))
				time.Sleep(100 * time.Millisecond)
				inUse.Add(-weight)
				return ctx.Err()
			}

			processes.Go(func() {
				for range 5 {
					if err := call(ctx, l, s, int(weight), job); err != nil {
						assert.ErrorIs(t, err, context.DeadlineExceeded)
						unfinished.Add(1)
						return
					}
				}
			})
		}
		processes.Wait()
		stuck = unfinished.Load()
	})
	return stuck
}

func TestSeveralPermits_FinishAllJobsWhereNestingDeadlocks(t *testing.T) {
	for _, nodeCount := range []int{1, 3} {
		require.Zero(t, runWeightedJobs(t, nodeCount, throughTheGate))
		require.Positive(t, runWeightedJobs(t, nodeCount, byNesting))
	}
}

func TestSeveralPermits_LetTheNextCallerCollectDuringTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1, noLog, redlock.WithWait(time.Second))
		s := redlock.NewSemaphore(l, "s", allPermits)
		second := func(context.Context) error {
			return doWithPermits(t.Context(), l, s, "gate", 3, context.Cause)
		}
		require.NoError(t, doWithPermits(t.Context(), l, s, "gate", 3, second))
		require.ErrorIs(t, doWithPermits(t.Context(), l, s, "gate", allPermits+1, context.Cause), redlock.ErrConfig)
	})
}

// The next holder of the gate would otherwise wait for the permits that this caller has collected.
func TestSeveralPermits_AreGivenBackIfTheGateIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, noLog, redlock.WithWait(time.Minute))
		s := redlock.NewSemaphore(l, "s", 2)
		light, err := s.Acquire(t.Context())
		require.NoError(t, err)
		defer light.Release(t.Context())

		time.AfterFunc(time.Second, func() { nodes.At(0).Delete("lock:gate") })
		require.ErrorIs(t, doWithPermits(t.Context(), l, s, "gate", 2, context.Cause), redlock.ErrLost)
		require.NoError(t, s.Do(t.Context(), context.Cause, redlock.WithWait(0)))
	})
}
