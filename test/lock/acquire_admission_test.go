package lock_test

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Admission is the steps between a won vote and the lease: recording a run, or setting a crash marker.

// A caller that does not wait still withdraws a run that it recorded under a lease that then expired.
func TestAdmission_IsRetriedAfterTheLeaseExpired(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		var late atomic.Bool
		l := w.through(func(b batch) error {
			err := b.send()
			if locktest.IsRecordWrite(b.calls[0]) && !late.Swap(true) {
				time.Sleep(2 * time.Second)
			}
			return err
		}, redlock.WithNodeTimeout(5*time.Second), redlock.WithTTL(time.Second), redlock.WithWait(0))

		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now())))
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded}, outcomes(jobOf(t, l)))
	})
}

// forEachStep runs a test in virtual time with each of the steps, on three nodes.
func forEachStep(t *testing.T, test func(t *testing.T, w *world, step redlock.LockOption)) {
	for name, step := range steps {
		inCase(t, name, setup{}, func(t *testing.T, w *world) { test(t, w, step()) })
	}
}

// A node that hangs, or is slow, costs each round an eighth of the node timeout at most.
func TestAdmission_WaitsForNoSlowNode(t *testing.T) {
	for name, spoil := range map[string]func(*memnode.Node){"hangs": (*memnode.Node).Hang, "slow": func(m *memnode.Node) { m.Delay(200 * time.Millisecond) }} {
		t.Run(name, func(t *testing.T) {
			forEachStep(t, func(t *testing.T, w *world, step redlock.LockOption) {
				const timeout = 250 * time.Millisecond
				l := w.locker(redlock.WithNodeTimeout(timeout), redlock.WithTTL(timeout), redlock.WithoutRenewal(), redlock.WithWait(0))
				spoil(w.mems[2])
				defer w.mems[2].Resume()

				for i := range 20 {
					began := time.Now()
					require.NoError(t, l.Do(t.Context(), fmt.Sprint("order:", i), nothing, step))
					require.LessOrEqual(t, time.Since(began), 3*timeout/8)
					time.Sleep(time.Duration(i) * 37 * time.Millisecond)
				}
			})
		})
	}
}

func TestAdmission_TakesFixedRoundTrips(t *testing.T) {
	const trip = 80 * time.Millisecond
	for name, want := range map[string][2]time.Duration{"period": {3, 2}, "tick": {3, 2}, "crash pause": {2, 1}} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			l := w.through(func(b batch) error {
				time.Sleep(trip)
				return b.send()
			})

			for range 3 { // the first connects
				time.Sleep(2 * time.Hour)
				_ = l.Health(t.Context())
				began := time.Now()
				lease := acquire(t, l, "job", steps[name]())
				acquired := time.Now()
				require.NoError(t, lease.Release(t.Context()))
				require.Equal(t, want, [2]time.Duration{acquired.Sub(began) / trip, time.Since(acquired) / trip}, "round trips to acquire and release")
			}
		})
	}
}

// A call that ends while its record is on its way uses up nothing, be it by Close or by its context.
func TestAdmission_IsWithdrawnWhenCutShort(t *testing.T) {
	for _, closes := range []bool{false, true} {
		t.Run(fmt.Sprintf("closes=%t", closes), func(t *testing.T) {
			forEachStep(t, func(t *testing.T, w *world, step redlock.LockOption) {
				written := make(chan struct{})
				tell := sync.OnceFunc(func() { close(written) })
				l := w.through(func(b batch) error {
					err := b.send()
					if b.writesARecord() {
						tell()
						time.Sleep(time.Millisecond)
					}
					return err
				})
				locktest.StopListWatch(l) // which Close would wait for first

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				want := map[bool]error{true: redlock.ErrClosed, false: context.Canceled}[closes]
				go func() {
					<-written
					if closes {
						_ = l.Close()
					}
					cancel()
				}()

				require.ErrorIs(t, errOf(l.Acquire(ctx, "job", step)), want)

				time.Sleep(time.Minute)
				require.NoError(t, runJob(t, w.locker(), nil, step, redlock.WithWait(0)))
			})
		})
	}
}

// A record that too few nodes take is withdrawn, and a caller that waits goes on when they are back.
func TestAdmission_IsWithdrawnWithoutAQuorum(t *testing.T) {
	forEachStep(t, func(t *testing.T, w *world, step redlock.LockOption) {
		var full atomic.Bool
		full.Store(true)
		l := w.through(func(b batch) error {
			if b.node == 2 || !full.Load() || !b.writesARecord() {
				return b.send()
			}
			w.mems[b.node].Refuse(backend.Eval, errOOM)
			defer w.mems[b.node].Refuse(backend.Eval, nil)
			return b.send()
		})

		err := runJob(t, l, nil, step, redlock.WithWait(0))
		requireError(t, err, redlock.ErrNoQuorum, "OOM")
		time.Sleep(time.Second)
		require.Equal(t, redlock.JobStatus{Name: "job"}, jobOf(t, l))

		// The nodes have room again after a minute.
		time.AfterFunc(time.Minute, func() { full.Store(false) })
		require.NoError(t, runJob(t, l, nil, step, redlock.WithWait(2*time.Minute)))
	})
}

// Only one node takes a host's run, and dies before the withdrawal. Back again, it cannot be told from the last node that
// remembers a real run.
func TestAdmission_CountsAsFailedIfNotWithdrawn(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		once := redlock.WithOncePer(day)
		l := w.through(func(b batch) error {
			if !b.writesARecord() {
				return b.send()
			}
			defer w.mems[b.node].Kill()
			if b.node < 2 {
				return io.EOF
			}
			return b.send()
		})

		require.ErrorIs(t, runJob(t, l, nil, once, redlock.WithWait(0)), redlock.ErrNoQuorum)
		require.NoError(t, l.Close())

		w.mems.Start()
		w.awaitQuarantine()
		require.ErrorIs(t, runJob(t, w.locker(), nil, once), redlock.ErrRunFailed)
	})
}

// The hooks hear of one call, and of no lease that its caller never had. Nor is a min hold kept for such a lease.
func TestAdmission_LeavesNoTraceOfARefusedLease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var heard []string
		l := w.locker(redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { heard = append(heard, fmt.Sprint("acquired ", e.Err)) },
			Released:    func(context.Context, redlock.ReleaseEvent) { heard = append(heard, "released") },
		}))
		w.mems[0].Put(backend.CrashPrefix+"lock:job", "somebody", time.Hour)
		time.AfterFunc(time.Second, func() { require.NoError(t, runJob(t, w.locker(), nil, redlock.WithWait(0))) })

		require.NoError(t, runJob(t, l, nil, redlock.WithCrashPause(time.Minute), redlock.WithMinHold(5*time.Second)))
		require.Equal(t, []string{"acquired <nil>", "released"}, heard)
	})
}
