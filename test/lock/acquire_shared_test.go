package lock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func TestAcquireShared_AdmitsManyReadersOrOneWriter(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		ctx := t.Context()

		var readers []*redlock.Lease
		for _, l := range []*redlock.Locker{a, b, a, b} {
			lease := acquireShared(t, l, "x", redlock.WithWait(0), redlock.WithLabel("not shown"))
			readers = append(readers, lease)
		}

		time.Sleep(time.Minute) // six TTLs: they are renewed
		for _, lease := range readers {
			require.NoError(t, lease.Err())
			require.Zero(t, lease.Fence())
			require.Equal(t, []string{"x"}, lease.Names())
		}

		require.ErrorIs(t, errOf(b.TryAcquire(ctx, "x")), redlock.ErrHeld)
		require.ErrorIs(t, errOf(b.AcquireAll(ctx, []string{"w", "x"}, redlock.WithWait(0))), redlock.ErrHeld)
		// Each reader keeps writers out, down to the last one.
		for i, lease := range readers {
			require.ErrorIs(t, errOf(b.TryAcquire(ctx, "x")), redlock.ErrHeld, "%d are left", len(readers)-i)
			require.NoError(t, lease.Release(ctx))
			require.ErrorIs(t, lease.Release(ctx), redlock.ErrReleased)
		}

		// A writer keeps readers out until it releases.
		writer := tryAcquire(t, b, "x")
		require.ErrorIs(t, errOf(a.AcquireShared(ctx, "x", redlock.WithWait(0))), redlock.ErrHeld)
		require.ErrorIs(t, errOf(a.AcquireShared(ctx, "x", redlock.WithWait(time.Second))), redlock.ErrHeld)
		later(t, writer, 3*time.Second)
		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err, "it waits")
		require.NoError(t, reader.Release(ctx))

		synctest.Wait()
		for _, n := range w.mems {
			tokens, _ := n.Readers("lock:x")
			require.Empty(t, tokens)
			require.NotContains(t, n.Keys(), "lock:x")
		}
	})
}

// One of the servers dies meanwhile.
func TestAcquireShared_AdmitsManyReadersOrOneWriter_OnRedis(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3)
	all := servers.processes(t, 4, patient)
	const writer = 1000 // what a writer adds to inside; a reader adds 1
	var inside, writes, reads atomic.Int64
	var wg sync.WaitGroup
	for i, l := range all {
		wg.Go(func() {
			for turn := range 40 {
				if i == 0 && turn == 20 {
					servers[2].Kill()
				}

				acquire, mine := l.AcquireShared, int64(1)
				if (turn+i)%4 == 0 {
					acquire, mine = l.Acquire, writer
				}
				lease, err := acquire(t.Context(), "x")
				if err != nil {
					t.Error(err)
					return
				}

				switch now := inside.Add(mine); {
				case now == writer:
					writes.Add(1)
				case now < writer:
					reads.Add(1)
				default:
					t.Errorf("%d writers and %d readers at once", now/writer, now%writer)
				}
				inside.Add(-mine)
				assert.NoError(t, lease.Release(t.Context()))
			}
		})
	}

	wg.Wait()
	require.EqualValues(t, 40, writes.Load(), "a quarter of the 160 turns")
	require.EqualValues(t, 120, reads.Load())
}

func TestDoShared_KeepsWritersOutAndReportsALoss(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		ctx := t.Context()

		require.NoError(t, a.DoShared(ctx, "x", func(ctx context.Context) error {
			lease, ok := redlock.FromContext(ctx)
			require.True(t, ok)
			require.ErrorIs(t, errOf(b.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
			require.NoError(t, b.DoShared(t.Context(), "x", nothing))
			return lease.Err()
		}))

		err := a.DoShared(ctx, "x", func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			require.NoError(t, b.Break(t.Context(), "x", lease.Token()))
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)

		require.NoError(t, errOf(b.TryAcquire(ctx, "x")))
		require.ErrorIs(t, a.DoShared(ctx, "x", nothing, redlock.WithWait(0)), redlock.ErrHeld)
	})
}

func TestAcquireShared_RefusesFencingFairnessAndUpgrades(t *testing.T) {
	inWorld(t, setup{opts: []redlock.Option{redlock.WithFencing(), redlock.WithReentry()}}, func(t *testing.T, w *world) {
		a := w.connected()
		ctx := t.Context()

		for want, opt := range map[string]redlock.LockOption{"leave WithFencing out": redlock.WithFencing(), "leave WithFair out": redlock.WithFair()} {
			requireError(t, errOf(a.AcquireShared(ctx, "x", opt)), redlock.ErrConfig, want)
		}
		require.ErrorIs(t, errOf(a.AcquireShared(ctx, "")), redlock.ErrConfig)

		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err, "a Locker's own fencing does not concern it")
		require.ErrorContains(t, errOf(a.Acquire(reader.Context(), "x", redlock.WithReentry())), "release that lease first")
		require.NoError(t, reader.Release(ctx))

		require.NoError(t, a.Close())
		require.ErrorIs(t, errOf(a.AcquireShared(ctx, "x")), redlock.ErrClosed)
	})
}

// Nor are the readers behind it starved, whether it acquires the lock or gives up.
func TestAcquireShared_StarvesNoWriter(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		stop := locktest.StartReaders(t, a)
		defer stop()
		time.Sleep(time.Second)

		// A writer gets in although readers keep coming.
		for range 5 {
			began := time.Now()
			writer := acquire(t, b, "x")
			require.Less(t, time.Since(began), waiters.PollEvery+time.Second)
			require.NoError(t, writer.Release(t.Context()))

			time.Sleep(500 * time.Millisecond)
			tokens, _ := w.mems[0].Readers("lock:x")
			require.NotEmpty(t, tokens, "the readers are back")
		}

		// A writer that has given up keeps no reader out.
		stop()
		long := acquireShared(t, a, "x")
		require.ErrorIs(t, errOf(b.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))), redlock.ErrHeld)
		synctest.Wait()
		another, err := a.AcquireShared(t.Context(), "x", redlock.WithWait(0))
		require.NoError(t, err, "the writer gave up")
		require.NoError(t, another.Release(t.Context()))
		require.NoError(t, long.Release(t.Context()))
	})
}

// A waiter that leaves the queue leaves the readers alone.
func TestAcquireShared_YieldsToTheQueue(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		ctx := t.Context()
		reader := acquireShared(t, a, "x")
		synctest.Wait() // it stands on the third node, too

		require.ErrorIs(t, errOf(b.Acquire(ctx, "x", redlock.WithFair(), redlock.WithWait(3*time.Second))), redlock.ErrHeld)
		synctest.Wait()
		require.NoError(t, reader.Err())
		for _, n := range w.mems {
			require.NotContains(t, n.Keys(), backend.QueuePrefix+"lock:x", "it left")
			tokens, _ := n.Readers("lock:x")
			require.Equal(t, []string{reader.Token()}, tokens)
		}

		got := wants(t, b, redlock.WithFair())
		time.Sleep(time.Second)
		require.ErrorIs(t, errOf(a.AcquireShared(ctx, "x", redlock.WithWait(0))), redlock.ErrHeld, "somebody queues")

		require.NoError(t, reader.Release(ctx))
		freed := time.Now()
		writer := <-got
		require.Less(t, time.Since(freed), 50*time.Millisecond, "it was woken")
		require.NoError(t, writer.Release(ctx))
	})
}

func TestAcquireShared_YieldsToADistantWriter(t *testing.T) {
	const roundTrip = time.Second
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.distant(time.Millisecond), w.distant(roundTrip)
		reader := acquireShared(t, a, "x")
		got := wants(t, b)
		time.Sleep(6 * roundTrip)

		for range 100 {
			require.ErrorIs(t, errOf(a.AcquireShared(t.Context(), "x", redlock.WithWait(0))), redlock.ErrHeld)
			time.Sleep(roundTrip / 5)
		}

		require.NoError(t, reader.Release(t.Context()))
		require.NotNil(t, <-got)
	})
}

func TestAcquireShared_ExpiresAndIsSparedByAWritersRelease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		ctx := t.Context()

		acquireShared(t, a, "x", redlock.WithoutRenewal())
		began := time.Now()
		writer := acquire(t, b, "x", redlock.WithoutRenewal())
		require.InDelta(t, 10, time.Since(began).Seconds(), 1.2, "the TTL, and a poll")

		// A reader takes the place of the writer's key, and the writer releases too late.
		synctest.Wait()
		w.mems.Delete("lock:x")
		reader := acquireShared(t, a, "x")
		require.ErrorIs(t, writer.Release(ctx), redlock.ErrLost)
		synctest.Wait()
		require.NoError(t, reader.Err())
		tokens, _ := w.mems[0].Readers("lock:x")
		require.Equal(t, []string{reader.Token()}, tokens, "a writer's delete leaves readers alone")
		require.NoError(t, reader.Release(ctx))
	})
}

// One reader has released a long lease, and another has died with a short one.
func TestAcquireShared_KeepsNoWriterOutOnceItsReadersAreGone(t *testing.T) {
	for _, k := range []kind{plainKind, fairKind, multiKind} {
		inCase(t, k.name, setup{opts: []redlock.Option{redlock.WithMaxTTL(time.Hour), redlock.WithTTL(time.Second)}}, func(t *testing.T, w *world) {
			long, dies := acquireShared(t, w.connected(), hot, redlock.WithTTL(time.Hour)), w.locker()
			acquireShared(t, dies, hot)
			require.NoError(t, dies.Close())

			released := w.release(long)
			w.start(0, w.locker(), k, 0)
			require.Less(t, w.lastGrant().Sub(released), time.Second+2*waiters.PollEvery)
		})
	}
}

func TestAcquireShared_IsWokenWithAllReaders(t *testing.T) {
	atEachDistance(t, func(t *testing.T, w *world) {
		const readers = 50
		held, all := w.hold(hot), w.processes(5)
		for i := range readers {
			w.start(0, all[i%len(all)], readerKind, time.Second)
		}
		w.settle()
		w.join(1, w.process(), plainKind)
		w.join(2, w.process(), readerKind)

		freed := w.release(held)
		require.Equal(t, append(make([]int, readers), 1, 2), w.order())
		w.within(4, w.grants[readers-1].at.Sub(freed), "until the last reader")
		w.within(3, w.grants[readers].at.Sub(w.grants[readers-1].at)-time.Second, "from the last reader to the writer")
	})
}

// The release wakes only the first reader. The second gets the turn when the writer between them gives up.
func TestAcquireShared_IsWokenWhenAWriterGivesUp(t *testing.T) {
	inWorld(t, setup{roundTrip: 10 * time.Millisecond}, func(t *testing.T, w *world) {
		held, all := w.hold(hot), w.processes(3)
		ctx, giveUp := context.WithCancel(w.ctx)
		w.start(0, all[0], readerKind, time.Second)
		w.settle()
		w.callers.Go(func() { _ = w.use(ctx, 1, all[1], plainKind, 0) })
		w.settle()
		w.join(2, all[2], readerKind)

		freed := w.release(held)
		giveUp()
		require.Equal(t, []int{0, 2}, w.order())
		w.within(5, w.lastGrant().Sub(freed), "from the release to the second reader")
	})
}

func TestAcquireShared_TakesTurnsWithWriters(t *testing.T) {
	const hold = 100 * time.Millisecond
	for name, c := range map[string]struct {
		crowd, single kind
		callers       int // of each process of the crowd
	}{
		"a writer among readers":      {readerKind, plainKind, 3},
		"a fair writer among readers": {readerKind, fairKind, 3},
		"a multi-lock among readers":  {readerKind, multiKind, 3},
		"a reader among writers":      {plainKind, readerKind, 1},
		"a reader among fair writers": {fairKind, readerKind, 1},
	} {
		t.Run(name, func(t *testing.T) {
			atEachDistance(t, func(t *testing.T, w *world) {
				single, crowd := w.process(), w.processes(3)
				for i := range 3 * c.callers {
					w.keepBusy(i%3, crowd[i%3], c.crowd, hold)
					time.Sleep(hold / 7)
				}

				began := time.Now()
				w.keepBusy(3, single, c.single, hold)
				time.Sleep(50 * (hold + 2*w.roundTrip))

				for who := range 4 {
					require.Less(t, w.longestWait(who, began), 6*(hold+4*w.roundTrip), "process %d", who)
				}
			})
		})
	}
}
