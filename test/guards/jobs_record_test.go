package guards_test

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

// onThreeNodes runs a scenario in virtual time, on nodes that are ready.
func onThreeNodes(t *testing.T, scenario func(t *testing.T, mems []*memnode.Node) string) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { violation = scenario(t, locktest.InitialisedNodes(t, 3)) })
	return violation
}

// runOnce runs an empty job on a new host.
func runOnce(t *testing.T, mems []*memnode.Node, opts ...redlock.LockOption) error {
	return locktest.OverMem(t, mems, locktest.NoLog).Do(t.Context(), "job", func(context.Context) error { return nil }, opts...)
}

func writesRecord(calls []backend.Call) bool {
	return slices.ContainsFunc(calls, locktest.IsHolderWrite)
}

// stallsAtRecord returns a host that stands still for d, just before or just after its first record reaches the nodes.
func stallsAtRecord(t *testing.T, mems []*memnode.Node, d time.Duration, after bool) *redlock.Locker {
	until := sync.OnceValue(func() time.Time { return time.Now().Add(d) })
	return locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		stall := func(now bool) {
			if now && writesRecord(calls) {
				time.Sleep(time.Until(until()))
			}
		}
		stall(!after)
		defer stall(after)
		return next(calls, replies)
	}, redlock.WithNodeTimeout(time.Minute))
}

// scenarioLateRecord: a host stands still before it writes its run, until its lease is long over. Then it gives up.
func scenarioLateRecord(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
		defer cancel()
		_, err := stallsAtRecord(t, mems, 15*time.Second, false).Acquire(ctx, "job", redlock.WithOncePer(time.Hour), redlock.WithoutRenewal())
		require.Error(t, err)
		time.Sleep(time.Minute)
		// The slowest node may get the acquire as late as the record, and then has the token.
		lacking := slices.DeleteFunc(mems, func(m *memnode.Node) bool { return slices.Contains(m.Keys(), backend.HistoryPrefix+"lock:job") })
		if len(lacking) < 2 {
			return "a holder that was late wrote a record"
		}
		return ""
	})
}

// scenarioUnseenRun: a waiter has read nothing, another host runs the job, and the answers to the waiter's write are lost.
func scenarioUnseenRun(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		tick := redlock.WithTick(time.Now())
		waiter := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Acquire }) {
				time.Sleep(10 * time.Millisecond)
			}
			if err := next(calls, replies); err != nil || !writesRecord(calls) {
				return err
			}
			for i := range replies {
				if locktest.IsRecordWrite(calls[i]) {
					replies[i] = backend.Reply{Code: backend.Error, Err: io.ErrUnexpectedEOF}
				}
			}
			return nil
		})

		time.AfterFunc(time.Millisecond, func() { require.NoError(t, runOnce(t, mems, tick)) })
		_, err := waiter.TryAcquire(t.Context(), "job", tick)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		time.Sleep(time.Minute)
		return sinIfRuns(t, mems, tick)
	})
}

func sinIfRuns(t *testing.T, mems []*memnode.Node, opts ...redlock.LockOption) string {
	if err := runOnce(t, mems, opts...); !errors.Is(err, redlock.ErrDone) {
		return fmt.Sprint("the job is not refused: ", err)
	}
	return ""
}

// scenarioOneRemembers: two nodes have lost the run, and the third is away for the first read alone.
func scenarioOneRemembers(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		tick := redlock.WithTick(time.Now())
		require.NoError(t, runOnce(t, mems, tick))
		synctest.Wait()

		mems[0].Delete(backend.HistoryPrefix + "lock:job")
		mems[1].Delete(backend.HistoryPrefix + "lock:job")
		host := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			err := next(calls, replies)
			for i := range calls {
				if node == 2 && calls[i].Name() == "record" && !locktest.IsRecordWrite(calls[i]) {
					replies[i] = backend.Reply{Code: backend.Error, Err: io.ErrUnexpectedEOF}
				}
			}
			return err
		})

		if _, err := host.TryAcquire(t.Context(), "job", tick); err == nil {
			return "a tick ran twice, though a node answered that it had run"
		}
		return ""
	})
}

// scenarioEarlierTick: a host comes for a tick that was missed, after the next one has run.
func scenarioEarlierTick(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		require.NoError(t, runOnce(t, mems, redlock.WithTick(time.Now())))
		return sinIfRuns(t, mems, redlock.WithTick(time.Now().Add(-time.Hour)))
	})
}

// scenarioTickAhead: one host's clock is a year ahead.
func scenarioTickAhead(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		_ = runOnce(t, mems, redlock.WithTick(time.Now().AddDate(1, 0, 0)))
		if err := runOnce(t, mems, redlock.WithTick(time.Now())); err != nil {
			return "a host with a wrong clock has stopped the job for all"
		}
		return ""
	})
}

// scenarioLateAdmission: a host stands still after it has written its crash marker, until its lease is over.
func scenarioLateAdmission(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		lease, err := stallsAtRecord(t, mems, 15*time.Second, true).TryAcquire(t.Context(), "job", redlock.WithCrashPause(time.Minute), redlock.WithoutRenewal())
		if err == nil && lease.Err() != nil {
			return "a caller was given a lease that had ended"
		}
		return ""
	})
}

// scenarioPauseAfterMaxHold: a holder is told to stop in the middle of its work, and releases.
func scenarioPauseAfterMaxHold(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		pause := redlock.WithCrashPause(time.Minute)
		err := locktest.OverMem(t, mems).Do(t.Context(), "job", func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		}, pause, redlock.WithMaxHold(time.Second))
		require.ErrorIs(t, err, redlock.ErrLost)
		if runOnce(t, mems, pause, redlock.WithWait(0)) == nil {
			return "no pause followed work that was cut short"
		}
		return ""
	})
}

// scenarioFullDisk: one node stops taking writes while somebody holds the lock, and keeps the crash marker.
func scenarioFullDisk(t *testing.T) string {
	return onThreeNodes(t, func(t *testing.T, mems []*memnode.Node) string {
		pause := redlock.WithCrashPause(time.Minute)
		lease, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "job", pause)
		require.NoError(t, err)
		synctest.Wait() // the marker reaches the third node too

		for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Release} {
			mems[2].Refuse(op, errors.New("MISCONF Errors writing to the AOF file: No space left on device"))
		}
		require.NoError(t, lease.Release(t.Context()))

		// A majority decides the next host's write, so the full node's marker is seen only if that node answers first.
		for _, healthy := range mems[:2] {
			healthy.Delay(time.Millisecond)
		}
		if runOnce(t, mems, pause, redlock.WithWait(0)) != nil {
			return "a node that takes no writes began a pause"
		}
		return ""
	})
}

// scenarioCutOffAtRecord: a host's run reaches the node. Then the host is cut off until its lock has expired.
func scenarioCutOffAtRecord(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems, tick := locktest.InitialisedNodes(t, 1), redlock.WithTick(time.Now())
		var isCut atomic.Bool
		cut := sync.OnceFunc(func() { isCut.Store(true) })
		host := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if isCut.Load() {
				return io.EOF
			}
			err := next(calls, replies)
			if writesRecord(calls) {
				cut()
			}
			if isCut.Load() {
				clear(replies)
				return io.EOF
			}
			return err
		})
		_, err := host.TryAcquire(t.Context(), "job", tick)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		time.Sleep(time.Minute)
		isCut.Store(false)
		time.Sleep(time.Second)
		if runOnce(t, mems, tick) != nil {
			violation = "a run that never began has used up its tick"
		}
	})
	return violation
}

// undoesLate returns a host whose first record is written, but answered with an error. Its first undo reaches the node
// once more when repeat is called.
func undoesLate(t *testing.T, mems []*memnode.Node) (host *redlock.Locker, repeat func()) {
	var hasFailed atomic.Bool
	var undo atomic.Pointer[backend.Call]
	host = locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		time.Sleep(10 * time.Millisecond)
		err := next(calls, replies)
		for i, c := range calls {
			switch {
			case !locktest.IsHolderWrite(c):
			case c.Eval.Undoes != "":
				undo.CompareAndSwap(nil, &c)
			case !hasFailed.Swap(true):
				replies[i] = backend.Reply{Code: backend.Error, Err: io.ErrUnexpectedEOF}
			}
		}
		return err
	})

	return host, func() {
		require.NoError(t, mems[0].Exec(mems[0].NewSession(), []backend.Call{*undo.Load()}, make([]backend.Reply, 1)))
	}
}

// scenarioLateWithdrawal: the withdrawal of a run arrives when the job has run: in the same call, or on another host.
func scenarioLateWithdrawal(t *testing.T) (violation string) {
	for _, wait := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			mems, tick, period := locktest.InitialisedNodes(t, 1), redlock.WithTick(time.Now()), redlock.WithOncePer(time.Hour)
			host, repeatUndo := undoesLate(t, mems)
			err := host.Do(t.Context(), "job", func(context.Context) error { return nil }, tick, period, redlock.WithWait(wait))
			if wait == 0 {
				err = runOnce(t, mems, tick, period)
			}
			require.NoError(t, err)

			repeatUndo()
			violation += sinIfRuns(t, mems, period) + sinIfRuns(t, mems, tick)
		})
	}
	return violation
}

// scenarioUndoAfterHandOver: the undo of a crash marker arrives when the next caller of the same Locker holds the lock.
func scenarioUndoAfterHandOver(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		host, repeatUndo := undoesLate(t, mems)
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() {
				_, _ = host.Acquire(t.Context(), "job", redlock.WithCrashPause(time.Minute), redlock.WithWait(5*time.Second))
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()

		repeatUndo()
		if !slices.Contains(mems[0].Keys(), backend.CrashPrefix+"lock:job") {
			violation = "no pause would follow a crash of the holder"
		}
	})
	return violation
}
