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

// steps are the options that add a step between the win and the lease.
var steps = map[string]func() redlock.LockOption{
	"period":      func() redlock.LockOption { return redlock.WithOncePer(time.Hour) },
	"tick":        func() redlock.LockOption { return redlock.WithTick(time.Now().Truncate(time.Hour)) },
	"crash pause": func() redlock.LockOption { return redlock.WithCrashPause(time.Hour) },
}

// forEachStep runs a test in virtual time with each of the steps, on three nodes.
func forEachStep(t *testing.T, test func(t *testing.T, mems []*memnode.Node, step redlock.LockOption)) {
	for name, step := range steps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, locktest.InitialisedNodes(t, 3), step()) })
		})
	}
}

// A host stands still for longer than its TTL at each of its requests in turn, while a second host wants the job.
func TestAPausedHostRunsNoJobTwice(t *testing.T) {
	for request := range 8 {
		for _, nodes := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, nodes)
				until := sync.OnceValue(func() time.Time { return time.Now().Add(15 * time.Second) })
				passed := make([]atomic.Int32, nodes)
				paused := locktest.Through(t, mems, func(node int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
					stall := func() {
						if calls[0].Op != backend.Hello && int(passed[node].Add(1)) > request {
							time.Sleep(time.Until(until()))
						}
					}
					stall()
					defer stall()
					return next(calls, replies)
				})
				var j job
				var hosts sync.WaitGroup
				for i, l := range []*redlock.Locker{paused, locktest.OverMem(t, mems)} {
					hosts.Go(func() {
						time.Sleep(time.Duration(i) * time.Second)
						_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 0) }, redlock.WithOncePer(time.Hour))
					})
				}
				hosts.Wait()
				require.EqualValues(t, 1, j.runs.Load(), "request %d, %d nodes", request, nodes)
			})
		}
	}
}

// A caller that does not wait still withdraws a run that it recorded under a lease that then expired.
func TestALateAdmissionIsTriedAgain(t *testing.T) {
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

// A node that hangs, or is slow, costs each round an eighth of the node timeout at most.
func TestStepsWaitForNoNode(t *testing.T) {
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

func TestStepsAtADistance(t *testing.T) {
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
func TestAnAdmissionThatIsCutShortIsWithdrawn(t *testing.T) {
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
func TestStepsWithoutAMajority(t *testing.T) {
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

// That a job has not run is believed only of a majority of which no node is in quarantine.
func TestOnceAsksAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		mems[0].Kill()
		mems[1].Forget()
		_, err := l.LastRun(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
	})
}

// A node that missed an Unmark, or got a copy of the run behind it, turns nobody away.
func TestUnmarkOutranksAStaleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l, once := locktest.OverMem(t, mems, locktest.NoLog), redlock.WithOncePer(day)
		lease, err := l.Acquire(t.Context(), "job", once)
		require.NoError(t, err)
		synctest.Wait() // Acquire returns with a majority, which need not include this node
		mems[2].Kill()
		require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
		mems[2].Start()
		time.Sleep(time.Hour)
		require.Contains(t, mems[2].Keys(), backend.RunPrefix+"lock:job")
		require.NoError(t, runJob(t, l, nil, once))
	})
}

func TestUnmarkInsideDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithOncePer(day), redlock.WithRerun())
		require.NoError(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			return lease.Unmark(ctx)
		}))
		require.NoError(t, runJob(t, l, nil))
		require.Equal(t, []redlock.Outcome{redlock.RunSucceeded, redlock.RunWithdrawn}, outcomes(jobOf(t, l)))
	})
}

// A run that succeeds after its period is over is not repeated by the hosts that have waited for it since.
func TestRerunRepeatsNoLongRunThatSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var j job
		var hosts sync.WaitGroup
		for range 3 {
			l := locktest.OverMem(t, mems, redlock.WithOncePer(time.Minute), redlock.WithRerun())
			hosts.Go(func() {
				_ = l.Do(t.Context(), "job", func(ctx context.Context) error { return j.run(ctx, 5*time.Minute) })
			})
			time.Sleep(time.Second)
		}
		hosts.Wait()
		require.EqualValues(t, 1, j.runs.Load())
	})
}

// A holder that was cut off releases when the network is back. Its requests may still be on their way.
func TestCrashPauseAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithCrashPause(time.Minute))
		require.ErrorIs(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
			for _, m := range mems {
				m.Hang()
				defer m.Resume()
			}
			<-ctx.Done()
			return nil
		}), redlock.ErrLost)
		lost := time.Now()
		require.NoError(t, runJob(t, l, nil))
		require.GreaterOrEqual(t, time.Since(lost), time.Minute)
	})
}

// The crash marker goes with a hand-over and with a nested lease, and is deleted by the last release.
func TestCrashMarkerLastsAsLongAsTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l := locktest.OverMem(t, mems, redlock.WithCrashPause(time.Hour), redlock.WithReentry())
		const key = backend.CrashPrefix + "lock:job"
		first, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		time.AfterFunc(time.Millisecond, func() { _ = first.Release(t.Context()) })
		outer, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)
		require.Equal(t, first.Token(), outer.Token(), "handed over")
		inner, err := l.Acquire(outer.Context(), "job")
		require.NoError(t, err)
		require.NoError(t, outer.Release(t.Context()))
		require.Contains(t, mems[0].Keys(), key)
		require.NoError(t, inner.Release(t.Context()))
		synctest.Wait()
		require.NotContains(t, mems[0].Keys(), key)
	})
}

// The hooks hear of one call, and of no lease that its caller never had. Nor is a min hold kept for such a lease.
func TestALeaseThatIsNotAdmittedLeavesNoTrace(t *testing.T) {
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

// Two near nodes have lost the run. A far one is heard if it answers within an eighth of the node timeout.
func TestAFarNodeRemembersWithinTheTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]error{250 * time.Millisecond: nil, time.Second: redlock.ErrDone} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l, tick := locktest.OverMem(t, mems, redlock.WithNodeTimeout(timeout)), redlock.WithTick(time.Now())
			require.NoError(t, runJob(t, l, nil, tick))
			time.Sleep(time.Minute)
			remove(mems[:2], backend.HistoryPrefix+"lock:job")
			mems[2].Delay(50 * time.Millisecond)
			require.ErrorIs(t, runJob(t, l, nil, tick), want)
		})
	}
}

// Only one node takes a host's run, and dies before the withdrawal. Back again, it cannot be told from the last node that
// remembers a real run.
func TestARunThatCannotBeWithdrawn(t *testing.T) {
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

// A node that was away shows a run whose withdrawal the others have long dropped from their history.
func TestAWithdrawnRunDoesNotComeBack(t *testing.T) {
	for _, step := range []string{"period", "tick"} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l, once := locktest.OverMem(t, mems, locktest.NoLog), steps[step]()
			for range 30 {
				lease, err := l.Acquire(t.Context(), "job", once)
				require.NoError(t, err)
				mems[2].Kill()
				require.NoError(t, errors.Join(lease.Unmark(t.Context()), lease.Release(t.Context())))
			}
			mems[2].Start()
			awaitQuarantine(t, mems)
			require.NoError(t, runJob(t, l, nil, once), step)
		})
	}
}

// The caller that begins or ends a pause lacks the lock on one node, as the winner of a split vote does.
func TestOneCrashCostsOnePause(t *testing.T) {
	for _, resets := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			l := locktest.OverMem(t, mems, redlock.WithCrashPause(time.Minute), redlock.WithWait(0))
			for _, m := range mems {
				m.Put(backend.CrashPrefix+"lock:job", "crashed", time.Hour)
			}
			mems[2].Put("lock:job", "a rival", time.Second)
			if resets {
				_, err := l.Reset(t.Context(), "job")
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, runJob(t, l, nil), redlock.ErrHeld)
			}
			time.Sleep(time.Minute + time.Second)
			require.NoError(t, runJob(t, l, nil))
		})
	}
}

// A nested lease may mark the outer run, and its own end is not that of the run.
func TestANestedLeaseAndTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.InitialisedNodes(t, 3), redlock.WithReentry())
		broken := errors.New("broken")
		for want, inner := range map[redlock.Outcome]func(context.Context, *redlock.Lease) error{
			redlock.RunFailed:    func(context.Context, *redlock.Lease) error { return nil },
			redlock.RunWithdrawn: func(ctx context.Context, lease *redlock.Lease) error { return lease.Unmark(ctx) },
		} {
			time.Sleep(time.Hour)
			require.ErrorIs(t, l.Do(t.Context(), "job", func(ctx context.Context) error {
				return errors.Join(broken, l.Do(ctx, "job", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					return inner(ctx, lease)
				}))
			}, redlock.WithTick(time.Now())), broken)
			require.Equal(t, want, jobOf(t, l).Runs[0].Outcome)
		}
	})
}
