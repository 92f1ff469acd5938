package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var (
	outlasts = redlock.WithQuorumWait(30 * time.Second)
	oneNode  = setup{nodes: 1}

	stillLoading = outage{
		"loading",
		func(m memNodes) {
			m.each(func(n *memnode.Node) { n.RefuseAll(errors.New("LOADING Redis is loading the dataset in memory")) })
		},
		func(m memNodes) { m.each(func(n *memnode.Node) { n.RefuseAll(nil) }) },
	}
	emptied = outage{"emptied", memNodes.Kill, memNodes.Forget}
)

// lasting begins the outage on all nodes, and ends it after d.
func (o outage) lasting(w *world, d time.Duration) {
	synctest.Wait()
	o.begin(w.mems)
	w.callers.Go(func() {
		time.Sleep(d)
		o.end(w.mems)
	})
}

func TestWithQuorumWait_OutlastsAnOutage(t *testing.T) {
	const lasts = 3 * time.Second
	for _, fault := range []outage{killed, emptied, hanging, stillLoading, answersLost, slowBy(time.Second)} {
		for _, k := range append(slices.Clip(kinds), permitOf(3), plainKind.with("long", redlock.WithTTL(time.Hour))) {
			for _, wait := range testmain.FirstOrAll(t, 0, time.Second) {
				inCase(t, fmt.Sprint(fault.name, "/", k.name, "/", wait), oneNode, func(t *testing.T, w *world) {
					l := w.process()
					fault.lasting(w, lasts)
					began := time.Now()
					_, err := k.acquire(w.ctx, l, redlock.WithWait(wait))
					requireError(t, err, redlock.ErrNoQuorum, "set WithQuorumWait")
					require.Less(t, time.Since(began), wait+time.Second, "without the option")

					lease, err := k.acquire(w.ctx, l, redlock.WithWait(wait), outlasts)
					require.NoError(t, err)
					quarantine := time.Duration(0)
					if fault.name == killed.name || fault.name == emptied.name {
						quarantine = 12100 * time.Millisecond
					}
					require.WithinRange(t, time.Now(), began.Add(lasts+quarantine), began.Add(lasts+quarantine+2*time.Second))
					require.NoError(t, lease.Release(w.ctx))
				})
			}
		}
	}
}

func TestWithQuorumWait_EndsInTime(t *testing.T) {
	for _, c := range []struct{ wait, quorumWait, want time.Duration }{
		{0, 5 * time.Second, 5 * time.Second},
		{2 * time.Second, 5 * time.Second, 5 * time.Second},
		{8 * time.Second, 5 * time.Second, 5 * time.Second},
	} {
		for _, k := range kinds {
			inCase(t, fmt.Sprint(k.name, c), oneNode, func(t *testing.T, w *world) {
				l := w.process()
				w.mems.Kill()
				var err error
				waited := took(func() { _, err = k.acquire(w.ctx, l, redlock.WithWait(c.wait), redlock.WithQuorumWait(c.quorumWait)) })
				requireError(t, err, redlock.ErrNoQuorum, "raise WithQuorumWait")
				require.InDelta(t, c.want, waited, float64(300*time.Millisecond))
			})
		}
	}
}

func TestWithQuorumWait_EndsWithTheContextOrTheLocker(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		w.mems.Kill()
		var err error
		require.Equal(t, time.Second, took(func() { _, err = l.TryAcquire(expiring(t, time.Second), "x", outlasts) }))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		w.callers.Go(func() {
			time.Sleep(time.Second)
			assert.NoError(t, l.Shutdown(w.ctx))
		})
		require.Equal(t, time.Second, took(func() { _, err = l.TryAcquire(w.ctx, "x", redlock.WithQuorumWait(redlock.Forever)) }))
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

func TestWithQuorumWait_WaitsNoLongerForAHolder(t *testing.T) {
	for _, k := range kinds {
		for _, c := range []struct{ wait, stall, want time.Duration }{
			{0, 0, 0},
			{2 * time.Second, 0, 2 * time.Second},
			{0, 3 * time.Second, 3 * time.Second},
			{2 * time.Second, 3 * time.Second, 3 * time.Second},
			{2 * time.Second, time.Second, 2 * time.Second},
		} {
			inCase(t, fmt.Sprint(k.name, c), oneNode, func(t *testing.T, w *world) {
				l := w.process()
				w.hold(hot)
				if c.stall > 0 {
					hanging.lasting(w, c.stall)
				}
				var err error
				waited := took(func() { _, err = k.acquire(w.ctx, l, redlock.WithWait(c.wait), outlasts) })
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.NotContains(t, err.Error(), "WithQuorumWait")
				require.InDelta(t, c.want, waited, float64(600*time.Millisecond))
			})
		}
	}
}

// An outage counts against WithWait, unlike WithHolderWait.
func TestWithQuorumWait_CallersThatQueueInAQuarantineNeedALongerWait(t *testing.T) {
	for wait, want := range map[time.Duration]int64{10 * time.Second: 1, 40 * time.Second: 5} {
		inCase(t, wait.String(), setup{nodes: 1, delay: time.Millisecond}, func(t *testing.T, w *world) {
			processes := w.processes(5)
			w.mems.Forget()
			var served atomic.Int64
			work := func(context.Context) error {
				served.Add(1)
				time.Sleep(2 * time.Second)
				return nil
			}

			for _, l := range processes {
				w.callers.Go(func() {
					if err := l.Do(w.ctx, "x", work, redlock.WithWait(wait), outlasts); err != nil {
						assert.ErrorIs(t, err, redlock.ErrHeld)
					}
				})
			}
			w.callers.Wait()
			require.Equal(t, want, served.Load())
		})
	}
}

// The call has waited for a holder for longer than the option when the outage begins.
func TestWithQuorumWait_CountsFromTheLastQuorum(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		holder, l := w.hold("x"), w.process()
		w.callers.Go(func() {
			time.Sleep(57 * time.Second)
			w.mems.Kill()
			_ = holder.Release(w.ctx) // it fails, and the server forgets the key
			time.Sleep(time.Second)
			w.mems.Forget()
		})
		require.NoError(t, l.Do(w.ctx, "x", nothing, redlock.WithWait(time.Minute), outlasts))
	})
}

// One caller is the yardstick: a thousand cost the server no more while they wait, and all go on when it is back.
func TestWithQuorumWait_CallersDoNotEachPoll(t *testing.T) {
	noReplicas := outage{
		"refusing writes",
		func(m memNodes) {
			m.Refuse(backend.Acquire, errors.New("NOREPLICAS Not enough good replicas to write"))
		},
		func(m memNodes) { m.Refuse(backend.Acquire, nil) },
	}

	for _, fault := range []outage{stillLoading, noReplicas} {
		cost := func(callers int) (calls int) {
			inWorld(t, oneNode, func(t *testing.T, w *world) {
				l, began := w.process(), time.Now()
				fault.lasting(w, 20*time.Second)
				var all sync.WaitGroup
				for i := range callers {
					all.Go(func() { assert.NoError(t, l.Do(w.ctx, fmt.Sprint(i), nothing, redlock.WithWait(0), outlasts)) })
				}

				time.Sleep(2 * time.Second)
				used := func() int { dials, _ := w.mems[0].Connections(); return dials + w.mems[0].Commands() }
				before := used()
				time.Sleep(17 * time.Second)
				calls = used() - before
				all.Wait()
				require.Less(t, time.Since(began), 21*time.Second)
			})
			return calls
		}

		one := cost(1)
		require.Positive(t, one, fault.name)
		require.Less(t, cost(1000), 2*one, fault.name)
	}
}

// Each try that found no quorum would otherwise count as a permit that was tried.
func TestWithQuorumWait_ASemaphoreStillTriesEveryPermit(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l, pause := w.process(), redlock.WithCrashPause(time.Hour)
		for _, permit := range []string{"s#0", "s#1", "s#2"} { // these look free, and refuse only an attempt
			crashes := w.process()
			acquire(t, crashes, permit, pause)
			require.NoError(t, crashes.Close())
		}
		time.Sleep(11 * time.Second)
		stillLoading.lasting(w, 5*time.Second)
		lease, err := redlock.NewSemaphore(l, "s", 4).TryAcquire(w.ctx, pause, outlasts)
		require.NoError(t, err)
		require.Equal(t, []string{"s#3"}, lease.Names())
		require.NoError(t, lease.Release(w.ctx))
	})
}

func TestWithQuorumWait_AJobKeepsItsTickAndStopsBeforeTheNext(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l, tick := w.process(), time.Now().Truncate(time.Minute).Add(time.Minute)
		opts := []redlock.LockOption{redlock.WithSchedule(every(time.Minute)), redlock.WithQuorumWait(time.Hour)}
		time.Sleep(time.Until(tick))
		killed.lasting(w, 45*time.Second) // with the quarantine, until the next tick is the nearer one
		lease := tryAcquire(t, l, "job", opts...)
		run, _ := lease.Record()
		require.Equal(t, tick.UnixMilli(), run.Tick.UnixMilli())
		require.NoError(t, lease.Release(w.ctx))

		time.Sleep(time.Until(tick.Add(time.Minute)))
		w.mems.Kill()
		_, err := l.TryAcquire(w.ctx, "job", opts...)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotContains(t, err.Error(), "WithQuorumWait", "a longer one would not have helped")
		require.WithinRange(t, time.Now(), tick.Add(119*time.Second), tick.Add(2*time.Minute))
	})
}

func TestWithQuorumWait_AJobThatHasFinishedIsNotLost(t *testing.T) {
	for _, fault := range []outage{killed, hanging, stillLoading} {
		for _, ttl := range []time.Duration{2 * time.Second, 10 * time.Second, time.Hour} {
			inCase(t, fmt.Sprint(fault.name, ttl), oneNode, func(t *testing.T, w *world) {
				require.NoError(t, w.process().Do(w.ctx, "job", func(context.Context) error {
					fault.lasting(w, 15*time.Second)
					return nil
				}, redlock.WithOncePer(time.Hour), redlock.WithTTL(ttl), outlasts))
			})
		}
	}
}

func TestWithQuorumWait_RedeemOutlastsAnOutage(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		ticket, l := ticketOf(t, w.hold("x"), time.Minute), w.process()
		hanging.lasting(w, 3*time.Second)
		require.NoError(t, redeem(t, l, ticket, outlasts).Release(w.ctx))
	})
}

func TestWithQuorumWait_ExtendOutlastsAnOutageUntilTheLeaseEnds(t *testing.T) {
	for _, fault := range []outage{killed, hanging, stillLoading} {
		inCase(t, fault.name, oneNode, func(t *testing.T, w *world) {
			l := w.process()
			lease, hasty := acquire(t, l, "x", outlasts, redlock.WithoutRenewal()), acquire(t, l, "y", redlock.WithoutRenewal())
			fault.lasting(w, 3*time.Second)
			requireError(t, hasty.Extend(w.ctx, 10*time.Second), redlock.ErrNoQuorum, "set WithQuorumWait")
			require.NoError(t, lease.Extend(w.ctx, 10*time.Second))
			require.Greater(t, time.Until(lease.Until()), 9*time.Second)

			until := lease.Until()
			fault.begin(w.mems)
			require.ErrorIs(t, lease.Extend(expiring(t, time.Second), 10*time.Second), context.DeadlineExceeded)
			require.ErrorIs(t, lease.Extend(w.ctx, 10*time.Second), redlock.ErrLost)
			require.WithinRange(t, time.Now(), until.Add(-time.Second), until)
		})
	}
}

func TestWithQuorumWait_ReleaseOutlastsAnOutage(t *testing.T) {
	for _, fault := range []outage{killed, hanging, stillLoading, answersLost} {
		inCase(t, fault.name, oneNode, func(t *testing.T, w *world) {
			var reports atomic.Int32
			l := w.connected(outlasts, redlock.WithHooks(redlock.Hooks{Released: func(_ context.Context, e redlock.ReleaseEvent) {
				reports.Add(1)
				assert.NoError(t, e.Err)
			}}))
			lease, job := acquire(t, l, "x"), acquire(t, l, "job", redlock.WithOncePer(time.Hour))
			require.NoError(t, job.MarkDone(w.ctx))

			fault.lasting(w, 3*time.Second)
			ended, cancel := context.WithCancel(w.ctx)
			cancel()
			var both sync.WaitGroup
			both.Go(func() { assert.NoError(t, job.Release(ended)) })
			require.NoError(t, lease.Release(ended))
			both.Wait()
			w.gone("lock:x")
			require.EqualValues(t, 2, reports.Load())

			time.Sleep(13 * time.Second)
			status, err := l.Job(w.ctx, "job")
			require.NoError(t, err)
			require.Equal(t, redlock.RunSucceeded, status.Runs[0].Outcome)
		})
	}
}

func TestWithQuorumWait_ReleaseEndsWithTheOptionOrTheKeys(t *testing.T) {
	for _, c := range []struct{ ttl, quorumWait, want time.Duration }{
		{10 * time.Second, 2 * time.Second, 2 * time.Second},
		{10 * time.Second, time.Hour, 10 * time.Second},
		{30 * time.Second, time.Hour, 30 * time.Second},
	} {
		for _, fault := range []outage{killed, hanging} {
			inCase(t, fmt.Sprint(fault.name, c), oneNode, func(t *testing.T, w *world) {
				lease := w.hold("x", redlock.WithTTL(c.ttl), redlock.WithQuorumWait(c.quorumWait))
				fault.begin(w.mems)
				began := time.Now()
				require.ErrorIs(t, lease.Release(w.ctx), redlock.ErrNoQuorum)
				require.WithinRange(t, time.Now(), began.Add(c.want-200*time.Millisecond), began.Add(c.want))
				fault.end(w.mems)
			})
		}
	}
}

func TestWithQuorumWait_ShutdownWaitsForARelease(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		lease := acquire(t, l, "x", outlasts, redlock.WithTTL(time.Hour))
		killed.lasting(w, 3*time.Second)
		w.callers.Go(func() {
			<-lease.Context().Done()
			assert.NoError(t, lease.Release(w.ctx))
		})
		require.NoError(t, l.Shutdown(w.ctx))
		w.gone("lock:x")
	})
}

// A lease that was handed over, or is nested, has the option of its own call, and a nested one otherwise the outer's.
func TestWithQuorumWait_BelongsToTheHolder(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.process()
		first := acquire(t, l, "x")
		next := wants(t, l, outlasts)
		synctest.Wait()
		require.NoError(t, first.Release(w.ctx))
		outer := <-next
		require.Equal(t, first.Token(), outer.Token())

		inner, err := l.Acquire(outer.Context(), "x", redlock.WithReentry())
		require.NoError(t, err)
		require.NoError(t, outer.Release(w.ctx))
		hanging.lasting(w, 3*time.Second)
		require.NoError(t, inner.Release(w.ctx))
	})
}

func TestWithQuorumWait_IsNotAdvisedForATryWithAMinHold(t *testing.T) {
	inWorld(t, oneNode, func(t *testing.T, w *world) {
		l := w.connected(outlasts)
		killed.lasting(w, time.Second)
		_, err := l.TryAcquire(w.ctx, "x", redlock.WithMinHold(5*time.Second), redlock.WithQuorumWait(0))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotContains(t, err.Error(), "WithQuorumWait")
	})
}
