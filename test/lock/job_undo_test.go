package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the undo of a run record or a crash marker whose write has met a passing fault.

// stall stops all nodes for d.
func (w *world) stall(d time.Duration) {
	w.mems.Hang()
	w.callers.Go(func() {
		time.Sleep(d)
		w.mems.Resume()
	})
}

// stalledAtRecord returns a process before whose first record the nodes stall for d.
func (w *world) stalledAtRecord(d time.Duration, opts ...redlock.Option) *redlock.Locker {
	stall := sync.OnceFunc(func() { w.stall(d) })
	return w.through(func(b batch) error {
		if b.writesARecord() {
			stall()
		}
		return b.send()
	}, opts...)
}

// Three hosts start a job as a scheduler does. The servers stall for a second before each of their requests in turn.
func TestJob_RunsOnceWhereverTheServersStall(t *testing.T) {
	type scene struct {
		setup
		step  string
		extra []redlock.LockOption
	}
	scenes := map[string]scene{
		"tick":        {setup{nodes: 1}, "tick", nil},
		"period":      {setup{nodes: 1}, "period", nil},
		"three nodes": {setup{nodes: 3}, "tick", nil},
		"slow link":   {setup{nodes: 1, delay: region}, "tick", nil},
		"cache mode":  {setup{nodes: 1, opts: []redlock.Option{redlock.WithCacheMode()}}, "tick", nil},
		"long TTL":    {setup{nodes: 1}, "tick", []redlock.LockOption{redlock.WithTTL(time.Hour), redlock.WithoutRenewal()}},
		"crash pause": {setup{nodes: 1}, "tick", []redlock.LockOption{redlock.WithCrashPause(time.Hour)}},
	}

	for name, c := range scenes {
		for _, seed := range testmain.FirstOrAll[uint64](t, 0, 1, 2, 3, 4, 5) {
			t.Run(fmt.Sprint(name, ", seed ", seed), func(t *testing.T) {
				// The stall moves on by one request each time, until the hosts no longer get that far.
				for request, hasStalled := int32(1), true; hasStalled; request++ {
					for _, isOvertaken := range []bool{false, true} {
						inWorld(t, c.setup, func(_ *testing.T, w *world) {
							hasStalled = w.runThroughStall(seed, request, isOvertaken, append(c.extra, steps[c.step]()))
						})
					}
				}
			})
		}
	}
}

// runThroughStall requires one run of a job on three hosts, and reports whether they got to the request that stalls. The
// seed decides when each host starts, and how far away it is. With isOvertaken, another host holds the lock when the stalled
// one tries again.
func (w *world) runThroughStall(seed uint64, request int32, isOvertaken bool, opts []redlock.LockOption) (hasStalled bool) {
	opts = append(opts, redlock.WithWait(0), redlock.WithQuorumWait(time.Minute))
	rnd := rand.New(rand.NewPCG(seed, 0))
	spread := []time.Duration{500 * time.Millisecond, time.Millisecond, 2 * time.Second}[seed%3]

	var j job
	var sent, stalledHost atomic.Int32 // hosts count from 1
	var hosts sync.WaitGroup
	results := make([]error, 3)
	for i := range results {
		start, distance := time.Duration(rnd.Int64N(int64(spread))), time.Duration(1+rnd.Int64N(int64(2*rack)))
		l := w.through(func(b batch) error {
			time.Sleep(distance)
			if stalled := stalledHost.Load(); isOvertaken && stalled != 0 {
				time.Sleep(overtakingDelay(b, stalled == int32(i+1)))
			}
			if b.node == 0 && sent.Add(1) == request {
				stalledHost.Store(int32(i + 1))
				w.stall(time.Second)
			}
			return b.send()
		})
		hosts.Go(func() {
			time.Sleep(start)
			results[i] = l.Do(w.ctx, "job", func(ctx context.Context) error { return j.run(ctx, 10*time.Millisecond) }, opts...)
			_ = l.Close()
		})
	}
	hosts.Wait()

	require.EqualValues(w.t, 1, j.runs.Load(), "with a stall before request %d the hosts got %q", request, results)
	return sent.Load() >= request
}

// overtakingDelay orders the requests after a stall: the stalled host's release, another's acquire, the stalled host's
// acquire, and the other's release.
func overtakingDelay(b batch, isOfStalledHost bool) time.Duration {
	switch {
	case b.has(backend.Acquire) && isOfStalledHost:
		return 120 * time.Millisecond
	case b.has(backend.Acquire):
		return 50 * time.Millisecond
	case b.has(backend.Release) && !isOfStalledHost:
		return 180 * time.Millisecond
	}
	return 0
}

func TestAdmission_IsWithdrawnAfterAStall(t *testing.T) {
	for _, exits := range []bool{false, true} {
		t.Run(fmt.Sprintf("exits=%t", exits), func(t *testing.T) {
			forEachStep(t, func(t *testing.T, w *world, step redlock.LockOption) {
				l := w.stalledAtRecord(2 * time.Second)
				require.ErrorIs(t, runJob(t, l, nil, step, redlock.WithWait(0)), redlock.ErrNoQuorum)
				if exits {
					require.NoError(t, l.Close())
				}

				time.Sleep(3 * time.Second)
				require.NoError(t, runJob(t, w.locker(), nil, step, redlock.WithWait(0)))
			})
		})
	}
}

func TestClose_WaitsBrieflyForAnUndo(t *testing.T) {
	for name, c := range map[string]struct {
		setup
		resumed  int           // the nodes that answer again a second into the wait
		shutDown time.Duration // if not 0, a Shutdown with this timeout comes before Close
		takes    time.Duration
	}{
		"no node answers":    {takes: 3 * time.Second},
		"a minority answers": {resumed: 1, takes: 3 * time.Second},
		"a quorum answers":   {resumed: 2, takes: time.Second},
		"a short max TTL":    {setup: setup{ttl: 2 * time.Second}, takes: 2 * time.Second},
		"a hurried Shutdown": {shutDown: 100 * time.Millisecond, takes: 100 * time.Millisecond},
	} {
		inCase(t, name, c.setup, func(t *testing.T, w *world) {
			var log strings.Builder
			l := w.stalledAtRecord(time.Minute, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
			require.ErrorIs(t, runJob(t, l, nil, redlock.WithCrashPause(time.Hour), redlock.WithWait(0)), redlock.ErrNoQuorum)

			began := time.Now()
			time.AfterFunc(time.Second, w.mems[:c.resumed].Resume)
			if c.shutDown > 0 {
				ctx, cancel := context.WithTimeout(w.ctx, c.shutDown)
				defer cancel()
				require.NoError(t, l.Shutdown(ctx))
			}
			require.NoError(t, l.Close())
			require.WithinRange(t, time.Now(), began.Add(c.takes), began.Add(c.takes+500*time.Millisecond))
			require.Equal(t, c.resumed < 2, strings.Contains(log.String(), `refuse other callers" locks="[\"job\"]"`), log.String())
		})
	}
}

func TestClose_WaitsForNoUndoOfARefusedWrite(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.process()
		w.mems.Refuse(backend.Eval, errFull)
		require.ErrorIs(t, runJob(t, l, nil, redlock.WithCrashPause(time.Hour), redlock.WithWait(0)), redlock.ErrNoQuorum)

		began := time.Now()
		require.NoError(t, l.Close())
		require.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

// The release succeeds, and the process then idles.
func TestUnmark_IsRepeatedAfterARefusal(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		once := redlock.WithOncePer(day)
		lease := acquire(t, w.process(), "job", once)
		w.mems.Refuse(backend.Eval, errFull)
		require.ErrorIs(t, lease.Unmark(w.ctx), redlock.ErrNoQuorum)
		require.NoError(t, lease.Release(w.ctx))

		time.Sleep(time.Minute)
		w.mems.Refuse(backend.Eval, nil)
		time.Sleep(2 * time.Second)
		require.NoError(t, runJob(t, w.locker(), nil, once))
	})
}

func TestRelease_StartsNoCrashPauseAfterAPassingFault(t *testing.T) {
	refuse := func(w *world, err error) {
		w.mems.Refuse(backend.Release, err)
		w.mems.Refuse(backend.Eval, err)
	}
	for name, c := range map[string]struct {
		fault func(*world)
		exits bool
	}{
		"a stall and an exit": {func(w *world) { w.stall(2 * time.Second) }, true},
		"refusals outlast the lock": {func(w *world) {
			refuse(w, errFull)
			time.AfterFunc(30*time.Second, func() { refuse(w, nil) })
		}, false},
	} {
		inCase(t, name, setup{nodes: 1, ttl: 10 * time.Second}, func(t *testing.T, w *world) {
			l, pause := w.process(), redlock.WithCrashPause(time.Hour)
			lease := acquire(t, l, "job", pause, redlock.WithOncePer(time.Second))
			c.fault(w)
			require.ErrorIs(t, lease.Release(w.ctx), redlock.ErrNoQuorum)
			if c.exits {
				require.NoError(t, l.Close())
			}

			time.Sleep(time.Minute)
			require.NoError(t, runJob(t, w.locker(), nil, pause, redlock.WithWait(0)))
		})
	}
}

func TestRelease_LeavesTheCrashMarkerOfInterruptedWork(t *testing.T) {
	inWorld(t, setup{ttl: 10 * time.Second}, func(t *testing.T, w *world) {
		pause := redlock.WithCrashPause(time.Hour)
		lease := acquire(t, w.process(), "job", pause)
		w.stall(20 * time.Second)
		time.Sleep(8 * time.Second)
		require.ErrorIs(t, lease.Release(marker.WithInterrupted(w.ctx)), redlock.ErrNoQuorum)

		time.Sleep(time.Minute)
		requireError(t, runJob(t, w.locker(), nil, pause, redlock.WithWait(0)), redlock.ErrHeld, "crash")
	})
}

// A caller that is refused in the middle of a period notes that in the history, without the lock.
func TestUnmark_IsRepeatedAfterAPoll(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		once := redlock.WithOncePer(10 * time.Minute)
		lease := acquire(t, w.process(), "job", once)
		time.Sleep(90 * time.Second)
		requireDone(t, runJob(t, w.locker(), nil, once))
		time.Sleep(time.Second)

		w.mems.Refuse(backend.Eval, errFull)
		require.ErrorIs(t, lease.Unmark(w.ctx), redlock.ErrNoQuorum)
		require.NoError(t, lease.Release(w.ctx))
		w.mems.Refuse(backend.Eval, nil)
		time.Sleep(5 * time.Second)
		require.NoError(t, runJob(t, w.locker(), nil, once))
	})
}

func TestAdmission_IsWithdrawnWithinAnEarlierPeriod(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{
		"a shorter period": {redlock.WithOncePer(time.Minute)},
		"a rerun":          {redlock.WithOncePer(time.Minute), redlock.WithRerun()},
		"a tick":           {redlock.WithSchedule(every(day))},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			daily := redlock.WithOncePer(day)
			require.NoError(t, runJob(t, w.locker(), nil, daily))
			time.Sleep(2 * time.Minute)
			require.ErrorIs(t, runJob(t, w.stalledAtRecord(time.Second), nil, append(opts, redlock.WithWait(0))...), redlock.ErrNoQuorum)
			time.Sleep(2 * time.Minute)

			requireDone(t, runJob(t, w.locker(), nil, daily))
			run, _ := acquire(t, w.locker(), "job", opts...).Record()
			require.False(t, run.AfterLoss)
		})
	}
}

// The earlier period ends between a caller's read and its acquire. Its marker must not come back.
func TestUnmark_RestoresNoPeriodThatWasEnded(t *testing.T) {
	for name, end := range map[string]func(*world, *redlock.Lease) error{
		"reset": func(w *world, earlier *redlock.Lease) error {
			return errors.Join(earlier.Release(w.ctx), errOf(w.locker().Reset(w.ctx, "job")))
		},
		"withdrawn": func(w *world, earlier *redlock.Lease) error {
			return errors.Join(earlier.Unmark(w.ctx), earlier.Release(w.ctx))
		},
	} {
		inCase(t, name, setup{nodes: 1}, func(t *testing.T, w *world) {
			earlier := acquire(t, w.locker(), "job", redlock.WithOncePer(day))
			time.Sleep(2 * time.Minute)
			endOnce := sync.OnceValue(func() error { return end(w, earlier) })
			l := w.through(func(b batch) error {
				if b.has(backend.Acquire) {
					_ = endOnce() // checked below
				}
				return b.send()
			})
			lease := acquire(t, l, "job", redlock.WithOncePer(time.Minute))
			require.NoError(t, endOnce())

			require.NoError(t, lease.Unmark(w.ctx))
			require.NotContains(t, w.mems[0].Keys(), backend.RunPrefix+"lock:job")
		})
	}
}
