package lock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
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
func (w *world) stalledAtRecord(d time.Duration) *redlock.Locker {
	stall := sync.OnceFunc(func() { w.stall(d) })
	return w.through(func(b batch) error {
		if b.writesARecord() {
			stall()
		}
		return b.send()
	})
}

// Three hosts start a job as a scheduler does. The servers stall for a second before each of their requests in turn.
func TestJob_RunsOnceWhereverTheServersStall(t *testing.T) {
	for name, c := range map[string]struct {
		setup
		step  string
		extra []redlock.LockOption
	}{
		"tick":        {setup{nodes: 1}, "tick", nil},
		"period":      {setup{nodes: 1}, "period", nil},
		"three nodes": {setup{nodes: 3}, "tick", nil},
		"slow link":   {setup{nodes: 1, delay: region}, "tick", nil},
		"cache mode":  {setup{nodes: 1, opts: []redlock.Option{redlock.WithCacheMode()}}, "tick", nil},
		"long TTL":    {setup{nodes: 1}, "tick", []redlock.LockOption{redlock.WithTTL(time.Hour), redlock.WithoutRenewal()}},
		"crash pause": {setup{nodes: 1}, "tick", []redlock.LockOption{redlock.WithCrashPause(time.Hour)}},
	} {
		for _, seed := range firstOrAll[uint64](t, 0, 1, 2, 3, 4, 5) {
			t.Run(fmt.Sprint(name, ", seed ", seed), func(t *testing.T) {
				for request, hasStalled := int32(1), true; hasStalled; request++ {
					inWorld(t, c.setup, func(_ *testing.T, w *world) {
						hasStalled = w.runThroughStall(seed, request, append(c.extra, steps[c.step]()))
					})
				}
			})
		}
	}
}

// runThroughStall requires one run of a job on three hosts, and reports whether they got to the request that stalls. The
// seed decides when each host starts, and how far away it is.
func (w *world) runThroughStall(seed uint64, request int32, opts []redlock.LockOption) (hasStalled bool) {
	opts = append(opts, redlock.WithWait(0), redlock.WithQuorumWait(time.Minute))
	rnd := rand.New(rand.NewPCG(seed, 0))
	spread := []time.Duration{500 * time.Millisecond, time.Millisecond, 2 * time.Second}[seed%3]

	var j job
	var sent atomic.Int32
	var hosts sync.WaitGroup
	results := make([]error, 3)
	for i := range results {
		start, distance := time.Duration(rnd.Int64N(int64(spread))), time.Duration(1+rnd.Int64N(int64(2*rack)))
		l := w.through(func(b batch) error {
			time.Sleep(distance)
			if b.node == 0 && sent.Add(1) == request {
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

func TestAdmission_IsWithdrawnAfterAStall(t *testing.T) {
	for _, exits := range []bool{false, true} {
		forEachStep(t, func(t *testing.T, w *world, step redlock.LockOption) {
			l := w.stalledAtRecord(2 * time.Second)
			require.ErrorIs(t, runJob(t, l, nil, step, redlock.WithWait(0)), redlock.ErrNoQuorum)
			if exits {
				require.NoError(t, l.Close())
			}

			time.Sleep(3 * time.Second)
			require.NoError(t, runJob(t, w.locker(), nil, step, redlock.WithWait(0)))
		})
	}
}

func TestClose_WaitsBrieflyForAnUndo(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(memNodes)
		takes time.Duration
	}{
		"no node answers":     {func(memNodes) {}, 3 * time.Second},
		"a quorum answers":    {func(m memNodes) { time.AfterFunc(2*time.Second, m[:2].Resume) }, time.Second},
		"nothing was written": {func(m memNodes) { m.Refuse(backend.Eval, errFull); time.AfterFunc(time.Millisecond, m.Resume) }, 0},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.stalledAtRecord(time.Minute)
			c.fault(w.mems)
			require.Error(t, runJob(t, l, nil, redlock.WithCrashPause(time.Hour), redlock.WithWait(0)))

			began := time.Now()
			require.NoError(t, l.Close())
			require.InDelta(t, c.takes, time.Since(began), float64(time.Second))
		})
	}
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
