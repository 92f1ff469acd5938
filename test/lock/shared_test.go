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
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

func TestAcquireShared_AdmitsManyReadersOrOneWriter(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		ctx := t.Context()
		var readers []*redlock.Lease
		for _, l := range []*redlock.Locker{a, b, a, b} {
			lease, err := l.AcquireShared(ctx, "x", redlock.WithWait(0), redlock.WithLabel("not shown"))
			require.NoError(t, err)
			readers = append(readers, lease)
		}
		time.Sleep(time.Minute) // six TTLs: they are renewed
		for _, lease := range readers {
			require.NoError(t, lease.Err())
			require.Zero(t, lease.Fence())
			require.Equal(t, []string{"x"}, lease.Names())
		}
		_, err := b.TryAcquire(ctx, "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = b.AcquireAll(ctx, []string{"w", "x"}, redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)
		for i, lease := range readers {
			_, err := b.TryAcquire(ctx, "x")
			require.ErrorIs(t, err, redlock.ErrHeld, "%d are left", len(readers)-i)
			require.NoError(t, lease.Release(ctx))
			require.ErrorIs(t, lease.Release(ctx), redlock.ErrReleased)
		}
		writer, err := b.TryAcquire(ctx, "x")
		require.NoError(t, err)
		_, err = a.AcquireShared(ctx, "x", redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = a.AcquireShared(ctx, "x", redlock.WithWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.AfterFunc(3*time.Second, func() { _ = writer.Release(context.Background()) })
		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err, "it waits")
		require.NoError(t, reader.Release(ctx))
		synctest.Wait()
		for _, n := range mems {
			tokens, _ := n.Readers("lock:x")
			require.Empty(t, tokens)
			require.NotContains(t, n.Keys(), "lock:x")
		}
	})
}

// TestAcquireShared_AdmitsManyReadersOrOneWriter_OnRedis is readers and writers of one name on real servers, one of which dies.
func TestAcquireShared_AdmitsManyReadersOrOneWriter_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers, all := realLockers(t, 3, 4)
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
					acquire, mine = l.Acquire, 1000
				}
				lease, err := acquire(t.Context(), "x")
				if err != nil {
					t.Error(err)
					return
				}
				switch now := inside.Add(mine); {
				case now == 1000:
					writes.Add(1)
				case now < 1000:
					reads.Add(1)
				default:
					t.Errorf("%d writers and %d readers at once", now/1000, now%1000)
				}
				inside.Add(-mine)
				assert.NoError(t, lease.Release(t.Context()))
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 40, writes.Load())
	require.EqualValues(t, 120, reads.Load())
}

// TestDoShared_KeepsWritersOutAndReportsALoss runs under a reader's lease, whose loss is an error.
func TestDoShared_KeepsWritersOutAndReportsALoss(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) {
		ctx := t.Context()
		require.NoError(t, a.DoShared(ctx, "x", func(ctx context.Context) error {
			lease, ok := redlock.FromContext(ctx)
			require.True(t, ok)
			_, err := b.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, b.DoShared(t.Context(), "x", func(context.Context) error { return nil }))
			return lease.Err()
		}))
		err := a.DoShared(ctx, "x", func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			require.NoError(t, b.Break(t.Context(), "x", lease.Token()))
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		_, err = b.TryAcquire(ctx, "x")
		require.NoError(t, err)
		require.ErrorIs(t, a.DoShared(ctx, "x", func(context.Context) error { return nil }, redlock.WithWait(0)), redlock.ErrHeld)
	})
}

func TestAcquireShared_RefusesFencingReentryAndFairness(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, _ []*memnode.Node, a, _ *redlock.Locker) {
		ctx := t.Context()
		for want, opt := range map[string]redlock.LockOption{"leave WithFencing out": redlock.WithFencing(), "leave WithReentry out": redlock.WithReentry(), "leave WithFair out": redlock.WithFair()} {
			_, err := a.AcquireShared(ctx, "x", opt)
			require.ErrorIs(t, err, redlock.ErrConfig)
			require.ErrorContains(t, err, want)
		}
		_, err := a.AcquireShared(ctx, "")
		require.ErrorIs(t, err, redlock.ErrConfig)
		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err, "a Locker's own fencing does not concern it")
		_, err = a.AcquireShared(reader.Context(), "x")
		require.ErrorContains(t, err, "AcquireShared has no reentry")
		_, err = a.Acquire(reader.Context(), "x", redlock.WithReentry())
		require.ErrorContains(t, err, "release that lease first")
		require.NoError(t, reader.Release(ctx))
		require.NoError(t, a.Close())
		_, err = a.AcquireShared(ctx, "x")
		require.ErrorIs(t, err, redlock.ErrClosed)
	}, redlock.WithFencing(), redlock.WithReentry())
}

// TestAcquireShared_StarvesNoWriter, nor are the readers behind it, whether it got the
// name or gave up.
func TestAcquireShared_StarvesNoWriter(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		stop := locktest.StartReaders(t, a)
		defer stop()
		time.Sleep(time.Second)
		for range 5 {
			began := time.Now()
			writer, err := b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			require.Less(t, time.Since(began), waiters.PollEvery+time.Second)
			require.NoError(t, writer.Release(t.Context()))
			synctest.Wait()
			for _, n := range mems {
				require.NotContains(t, n.Keys(), "redlock:c:lock:x", "it took its word back")
			}
			time.Sleep(500 * time.Millisecond)
			tokens, _ := mems[0].Readers("lock:x")
			require.NotEmpty(t, tokens, "the readers are back")
		}
		stop()
		long, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		_, err = b.Acquire(t.Context(), "x", redlock.WithWait(5*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		synctest.Wait()
		another, err := a.AcquireShared(t.Context(), "x", redlock.WithWait(0))
		require.NoError(t, err, "the writer gave up")
		require.NoError(t, another.Release(t.Context()))
		require.NoError(t, long.Release(t.Context()))
	})
}

// TestAcquireShared_YieldsToTheQueue, and who leaves it leaves the readers alone.
func TestAcquireShared_YieldsToTheQueue(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		ctx := t.Context()
		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err)
		synctest.Wait() // it stands on the third node, too
		_, err = b.Acquire(ctx, "x", redlock.WithFair(), redlock.WithWait(3*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		synctest.Wait()
		require.NoError(t, reader.Err())
		for _, n := range mems {
			require.NotContains(t, n.Keys(), backend.QueuePrefix+"lock:x", "it left")
			tokens, _ := n.Readers("lock:x")
			require.Equal(t, []string{reader.Token()}, tokens)
		}
		got := wants(t, b, redlock.WithFair())
		time.Sleep(time.Second)
		_, err = a.AcquireShared(ctx, "x", redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld, "somebody queues")
		require.NoError(t, reader.Release(ctx))
		freed := time.Now()
		writer := <-got
		require.Less(t, time.Since(freed), 50*time.Millisecond, "it was woken")
		require.NoError(t, writer.Release(ctx))
	})
}

// The claim of a waiting writer outlives the round trips between two of its refreshes.
func TestAcquireShared_YieldsToADistantWriter(t *testing.T) {
	const roundTrip = time.Second
	locktest.FarWorld(t, []time.Duration{time.Millisecond, roundTrip}, func(t *testing.T, _ []*memnode.Node, all []*redlock.Locker) {
		reader, err := all[0].AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		got := wants(t, all[1])
		time.Sleep(6 * roundTrip)
		for range 100 {
			_, err := all[0].AcquireShared(t.Context(), "x", redlock.WithWait(0))
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(roundTrip / 5)
		}
		require.NoError(t, reader.Release(t.Context()))
		require.NotNil(t, <-got)
	})
}

// TestAcquireShared_ExpiresAndIsSparedByAWritersRelease leaves nothing behind that lives longer than its TTL, and a writer
// that lost its lease to readers is told so.
func TestAcquireShared_ExpiresAndIsSparedByAWritersRelease(t *testing.T) {
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) {
		ctx := t.Context()
		_, err := a.AcquireShared(ctx, "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		began := time.Now()
		writer, err := b.Acquire(ctx, "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		require.InDelta(t, 10, time.Since(began).Seconds(), 1.2, "the TTL, and a poll")
		synctest.Wait()
		for _, n := range mems {
			n.Delete("lock:x")
		}
		reader, err := a.AcquireShared(ctx, "x")
		require.NoError(t, err)
		require.ErrorIs(t, writer.Release(ctx), redlock.ErrLost)
		synctest.Wait()
		require.NoError(t, reader.Err())
		tokens, _ := mems[0].Readers("lock:x")
		require.Equal(t, []string{reader.Token()}, tokens, "a writer's delete leaves readers alone")
		require.NoError(t, reader.Release(ctx))
	})
}

// A reader that left early and one that died keep no writer out for the time that the
// first might have read.
func TestAcquireShared_KeepsNoWriterOutOnceItsReadersAreGone(t *testing.T) {
	for name, write := range map[string]func(context.Context, *redlock.Locker) (*redlock.Lease, error){
		"Acquire": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) { return l.Acquire(ctx, "x") },
		"fair": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "x", redlock.WithFair())
		},
		"AcquireAll": func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"y", "x"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				opts := []redlock.Option{redlock.WithMaxTTL(time.Hour), redlock.WithTTL(time.Second)}
				a, dies, l := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
				require.NoError(t, a.Init(t.Context()))
				long, err := a.AcquireShared(t.Context(), "x", redlock.WithTTL(time.Hour))
				require.NoError(t, err)
				_, err = dies.AcquireShared(t.Context(), "x")
				require.NoError(t, err)
				require.NoError(t, dies.Close()) // its time is up in a second
				require.NoError(t, long.Release(t.Context()))
				start := time.Now()
				lease, err := write(t.Context(), l)
				require.NoError(t, err)
				require.Less(t, time.Since(start), time.Second+2*waiters.PollEvery)
				require.NoError(t, lease.Release(t.Context()))
			})
		})
	}
}

func TestAcquireShared_IsWokenWithAllReaders(t *testing.T) {
	atEachDistance(t, func(w *world) {
		const readers = 50
		held, all := w.hold(hot), w.processes(5)
		for i := range readers {
			w.start(0, all[i%len(all)], readerKind, time.Second)
		}
		w.settle()
		w.join(1, w.process(), plainKind)
		w.join(2, w.process(), readerKind)
		freed := w.release(held)
		require.Equal(w, append(make([]int, readers), 1, 2), w.order())
		w.within(4, w.grants[readers-1].at.Sub(freed), "until the last reader")
		w.within(3, w.grants[readers].at.Sub(w.grants[readers-1].at)-time.Second, "from the last reader to the writer")
	})
}

// The release wakes only the first reader. The second gets the turn when the writer between them gives up.
func TestAcquireShared_IsWokenWhenAWriterGivesUp(t *testing.T) {
	inWorld(t, 10*time.Millisecond, func(w *world) {
		held, all := w.hold(hot), w.processes(3)
		ctx, giveUp := context.WithCancel(w.ctx)
		w.start(0, all[0], readerKind, time.Second)
		w.settle()
		w.callers.Go(func() { _ = w.use(ctx, 1, all[1], plainKind, 0) })
		w.settle()
		w.join(2, all[2], readerKind)
		freed := w.release(held)
		giveUp()
		require.Equal(w, []int{0, 2}, w.order())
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
			atEachDistance(t, func(w *world) {
				single, crowd := w.process(), w.processes(3)
				for i := range 3 * c.callers {
					w.keepBusy(i%3, crowd[i%3], c.crowd, hold)
					w.sleep(hold / 7)
				}
				began := time.Now()
				w.keepBusy(3, single, c.single, hold)
				w.sleep(50 * (hold + 2*w.roundTrip))
				for who := range 4 {
					require.Less(w, w.longestWait(who, began), 6*(hold+4*w.roundTrip), "process %d", who)
				}
			})
		})
	}
}
