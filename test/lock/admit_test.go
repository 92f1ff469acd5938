package lock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A caller that does not wait still withdraws a run that it recorded under a lease that then expired.
func TestAdmission_IsRetriedAfterTheLeaseExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late atomic.Bool
		l := locktest.Through(t, locktest.InitialisedNodes(t, 1), func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			err := next(calls, replies)
			if calls[0].Write != nil && !late.Swap(true) {
				time.Sleep(2 * time.Second)
			}
			return err
		}, redlock.WithNodeTimeout(5*time.Second), redlock.WithTTL(time.Second), redlock.WithWait(0))
		require.NoError(t, runJob(t, l, nil, redlock.WithTick(time.Now())))
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded}, outcomes(jobOf(t, l)))
	})
}

// forEachStep runs a test in virtual time with each of the steps, on three nodes.
func forEachStep(t *testing.T, test func(t *testing.T, mems []*memnode.Node, step redlock.LockOption)) {
	for name, step := range steps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, locktest.InitialisedNodes(t, 3), step()) })
		})
	}
}

// A node that hangs, or is slow, costs each round an eighth of the node timeout at most.
func TestAdmission_WaitsForNoSlowNode(t *testing.T) {
	for name, spoil := range map[string]func(*memnode.Node){"hangs": (*memnode.Node).Hang, "slow": func(m *memnode.Node) { m.Delay(200 * time.Millisecond) }} {
		t.Run(name, func(t *testing.T) {
			forEachStep(t, func(t *testing.T, mems []*memnode.Node, step redlock.LockOption) {
				const timeout = 250 * time.Millisecond
				l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithNodeTimeout(timeout), redlock.WithTTL(timeout), redlock.WithoutRenewal(), redlock.WithWait(0))
				spoil(mems[2])
				defer mems[2].Resume()
				for i := range 20 {
					began := time.Now()
					require.NoError(t, l.Do(t.Context(), fmt.Sprint("order:", i), func(context.Context) error { return nil }, step))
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
		synctest.Test(t, func(t *testing.T) {
			l := locktest.Through(t, locktest.InitialisedNodes(t, 3), func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
				time.Sleep(trip)
				return next(calls, replies)
			})
			for range 3 { // the first connects
				time.Sleep(2 * time.Hour)
				_ = l.Health(t.Context())
				began := time.Now()
				lease, err := l.Acquire(t.Context(), "job", steps[name]())
				require.NoError(t, err)
				acquired := time.Now()
				require.NoError(t, lease.Release(t.Context()))
				require.Equal(t, want, [2]time.Duration{acquired.Sub(began) / trip, time.Since(acquired) / trip}, "%s: round trips", name)
			}
		})
	}
}

// A call that ends while its record is on its way uses up nothing, be it by Close or by its context.
func TestAdmission_IsWithdrawnWhenCutShort(t *testing.T) {
	for _, closes := range []bool{false, true} {
		forEachStep(t, func(t *testing.T, mems []*memnode.Node, step redlock.LockOption) {
			written := make(chan struct{})
			tell := sync.OnceFunc(func() { close(written) })
			l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
				err := next(calls, replies)
				if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Write != nil }) {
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
				if <-written; closes {
					_ = l.Close()
				}
				cancel()
			}()
			_, err := l.Acquire(ctx, "job", step)
			require.ErrorIs(t, err, want)
			time.Sleep(time.Minute)
			require.NoError(t, runJob(t, locktest.OverMem(t, mems), nil, step, redlock.WithWait(0)))
		})
	}
}

// A record that too few nodes take is withdrawn, and a caller that waits goes on when they are back.
func TestAdmission_IsWithdrawnWithoutAQuorum(t *testing.T) {
	forEachStep(t, func(t *testing.T, mems []*memnode.Node, step redlock.LockOption) {
		var full atomic.Bool
		full.Store(true)
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if node == 2 || !full.Load() || !slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Write != nil }) {
				return next(calls, replies)
			}
			mems[node].Refuse(backend.Record, errors.New("OOM command not allowed"))
			defer mems[node].Refuse(backend.Record, nil)
			return next(calls, replies)
		})
		err := runJob(t, l, nil, step, redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "OOM")
		time.Sleep(time.Second)
		require.Equal(t, redlock.JobStatus{Name: "job"}, jobOf(t, l))
		time.AfterFunc(time.Minute, func() { full.Store(false) })
		require.NoError(t, runJob(t, l, nil, step, redlock.WithWait(2*time.Minute)))
	})
}

// Only one node takes a host's run, and dies before the withdrawal. Back again, it cannot be told from the last node that
// remembers a real run.
func TestAdmission_CountsAsFailedIfNotWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems, once := locktest.InitialisedNodes(t, 3), redlock.WithOncePer(day)
		l := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if !slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Write != nil }) {
				return next(calls, replies)
			}
			defer mems[node].Kill()
			if node < 2 {
				return io.EOF
			}
			return next(calls, replies)
		})
		require.ErrorIs(t, runJob(t, l, nil, once, redlock.WithWait(0)), redlock.ErrNoQuorum)
		require.NoError(t, l.Close())
		for _, m := range mems {
			m.Start()
		}
		awaitQuarantine(t, mems)
		require.ErrorIs(t, runJob(t, locktest.OverMem(t, mems), nil, once), redlock.ErrRunFailed)
	})
}

// The hooks hear of one call, and of no lease that its caller never had. Nor is a min hold kept for such a lease.
func TestAdmission_LeavesNoTraceOfARefusedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var heard []string
		l := locktest.OverMem(t, mems, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { heard = append(heard, fmt.Sprint("acquired ", e.Err)) },
			Released:    func(context.Context, redlock.ReleaseEvent) { heard = append(heard, "released") },
		}))
		mems[0].Put(backend.CrashPrefix+"lock:job", "somebody", time.Hour)
		time.AfterFunc(time.Second, func() { require.NoError(t, runJob(t, locktest.OverMem(t, mems), nil, redlock.WithWait(0))) })
		require.NoError(t, runJob(t, l, nil, redlock.WithCrashPause(time.Minute), redlock.WithMinHold(5*time.Second)))
		require.Equal(t, []string{"acquired <nil>", "released"}, heard)
	})
}
