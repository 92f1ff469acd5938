package lock_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is how readers, multi-locks and callers that ask stand in the queue.

func TestReaders_AreWokenTogether(t *testing.T) {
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
func TestReaders_OneBehindAWriterThatGivesUpIsWoken(t *testing.T) {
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

// longestWait returns the longest time without a grant to who, from since until now.
func (w *world) longestWait(who int, since time.Time) (longest time.Duration) {
	for _, g := range append(w.granted(), grant{who, time.Now()}) {
		if g.who == who {
			longest, since = max(longest, g.at.Sub(since)), g.at
		}
	}
	return longest
}

func TestReaders_AndWritersTakeTurns(t *testing.T) {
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

func TestMultiLock_IsWokenByItsLastLock(t *testing.T) {
	for _, last := range []int{0, 1} {
		for _, between := range []time.Duration{0, 300 * time.Millisecond, 5 * time.Second} {
			t.Run(fmt.Sprint(last, " ", between), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					held := []*redlock.Lease{w.hold(hot), w.hold("other")}
					w.join(0, w.process(), multiKind)
					w.sleep(3 * time.Second)
					w.release(held[1-last])
					w.sleep(between)
					freed := w.release(held[last])
					w.within(5, w.lastGrant().Sub(freed), "from the release to the grant")
				})
			})
		}
	}
}

// The two locks are never free at the same time by themselves.
func TestMultiLock_IsNotStarvedByShortHolds(t *testing.T) {
	atEachDistance(t, func(w *world) {
		l, all := w.process(), w.processes(6)
		for i, busy := range all {
			w.keepBusy(i, busy, named([]string{hot, "other"}[i%2]), time.Duration(50+7*i)*time.Millisecond)
		}
		w.sleep(time.Second)
		began := time.Now()
		w.keepBusy(len(all), l, multiKind, 50*time.Millisecond)
		turn := 100*time.Millisecond + 4*w.roundTrip
		w.sleep(50 * turn)
		for who := range len(all) + 1 {
			require.Less(w, w.longestWait(who, began), 8*turn, "process %d", who)
		}
	})
}

// The holder of one lock wants the other one, for which a multi-lock has waited longer.
func TestMultiLock_LetsAHolderNest(t *testing.T) {
	for _, names := range [][2]string{{hot, "other"}, {"other", hot}} {
		for _, innerIsHeld := range []bool{false, true} {
			t.Run(fmt.Sprint(names, innerIsHeld), func(t *testing.T) {
				atEachDistance(t, func(w *world) {
					l := w.process()
					outer, err := l.Acquire(w.ctx, names[0])
					require.NoError(w, err)
					if innerIsHeld {
						later(w.T, w.hold(names[1]), 3*time.Second)
					}
					w.join(1, w.process(), multiKind)
					require.NoError(w, w.use(outer.Context(), 0, l, named(names[1]), 0, redlock.WithFair(), redlock.WithWait(5*time.Second+12*w.roundTrip)))
					w.release(outer)
					require.Equal(w, upTo(2), w.order())
				})
			})
		}
	}
}

func TestMultiLock_IsRefusedInOneRound(t *testing.T) {
	atEachDistance(t, func(w *world) {
		var names []string
		for i := range 128 {
			names = append(names, fmt.Sprint("n", i))
		}
		w.hold(names[77])
		l, began := w.process(), time.Now()
		_, err := l.AcquireAll(w.ctx, names, redlock.WithWait(0))
		w.within(1, time.Since(began), "a refusal")
		var q *redlock.QuorumError
		require.ErrorAs(w, err, &q)
		require.ErrorIs(w, err, redlock.ErrHeld)
		require.Greater(w, q.RetryAfter, 5*time.Second)
		w.settle()
		undoes := func(c backend.Call) bool { return c.Op == backend.Release } // where the answer came after the verdict
		require.Len(w, slices.DeleteFunc(w.sentBy(l), undoes), 1)

		w.callers.Go(func() { _, _ = l.AcquireAll(w.ctx, names) })
		w.sleep(5 * time.Second)
		w.sentBy(l)
		w.sleep(6 * time.Second)
		calls := w.sentBy(l)
		require.LessOrEqual(w, len(calls), 10, "a waiter polls the one lock that is in its way")
		require.False(w, slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op != backend.Register }))
	})
}

// giveWayWhenAsked lets a worker hold its lease until it is asked for it, again and again, and counts how often it was.
func (w *world) giveWayWhenAsked(l *redlock.Locker, k kind, gaveWay *atomic.Int32) {
	w.callers.Go(func() {
		for {
			lease, err := k.acquire(w.ctx, l)
			if err != nil {
				return
			}
			select {
			case <-lease.Wanted():
				gaveWay.Add(1)
			case <-w.ctx.Done():
			}
			assert.NoError(w, lease.Release(context.Background()))
		}
	})
}

// Two workers of one process take turns beside the nodes. So may those of other processes.
func TestAsking_TheLockGoesToTheProcessThatAsked(t *testing.T) {
	ways := map[string]func(w *world, l *redlock.Locker) (*redlock.Lease, error){
		"WithAsking": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(w.ctx, hot, redlock.WithAsking(), redlock.WithWait(time.Minute))
		},
		"AskFor, then Acquire": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w, l.AskFor(w.ctx, hot))
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
		"AskFor, then AcquireAll": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			require.NoError(w, l.AskFor(w.ctx, hot))
			return multiKind.acquire(w.ctx, l, redlock.WithWait(time.Minute))
		},
		"Acquire, then AskFor": func(w *world, l *redlock.Locker) (*redlock.Lease, error) {
			time.AfterFunc(readsEvery, func() { assert.NoError(w, l.AskFor(w.ctx, hot)) })
			return l.Acquire(w.ctx, hot, redlock.WithWait(time.Minute))
		},
	}
	for name, acquire := range ways {
		for _, others := range []int{0, 2} {
			for _, roundTrip := range firstOrAll(t, 200*time.Millisecond, 30*time.Millisecond, 4*time.Millisecond, time.Millisecond, 100*time.Microsecond) {
				t.Run(fmt.Sprint(name, ", ", others, " others, ", roundTrip), func(t *testing.T) {
					for early := range 8 { // the holder reads the request at any moment of the call
						inWorld(t, roundTrip, func(w *world) {
							askBeforeTheHolderReads(w, others, time.Duration(early)*roundTrip*3/4+roundTrip/8, acquire)
						})
					}
				})
			}
		}
	}
}

func TestAsking_ACallerOfTheHoldersProcessWaitsForNoPause(t *testing.T) {
	for _, k := range []kind{plainKind, readerKind} {
		for _, withAsking := range []bool{true, false} {
			inWorld(t, region, func(w *world) {
				l := w.process()
				lease, err := l.Acquire(w.ctx, hot)
				require.NoError(w, err)
				if withAsking {
					w.start(1, l, k, 0, redlock.WithAsking())
				} else {
					require.NoError(w, l.AskFor(w.ctx, hot))
					w.start(1, l, k, 0)
				}
				w.settle()
				<-lease.Wanted()
				released := w.release(lease)
				w.within(3.2, w.lastGrant().Sub(released), fmt.Sprint(k.name, ", WithAsking ", withAsking)) // a pause takes 20
			})
		}
	}
}

// The asker comes only at the release, and a multi-lock of the holder's process asks too, but waits for another lock.
func TestAsking_ThePauseStaysBesideAMultiLockThatAsks(t *testing.T) {
	inWorld(t, region, func(w *world) {
		p, asker, other := w.process(), w.process(), w.process()
		w.hold("other")
		lease, err := p.Acquire(w.ctx, hot)
		require.NoError(w, err)
		w.join(3, other, plainKind)
		require.NoError(w, asker.AskFor(w.ctx, hot))
		w.wait(p, multiKind, redlock.WithAsking(), redlock.WithWait(2*readsEvery))
		<-lease.Wanted()
		w.start(2, asker, plainKind, 0)
		w.release(lease)
		require.Equal(w, []int{2, 3}, w.order())
	})
}

// AskFor counts for one grant, whether it comes before the call or during it.
func TestAsking_AMultiLockGoesFirstOnce(t *testing.T) {
	for _, asksFirst := range []bool{true, false} {
		inWorld(t, region, func(w *world) {
			asker, other := w.process(), w.process()
			for _, asks := range []bool{true, false} {
				lease := w.hold(hot)
				w.join(2, other, plainKind)
				if asks && asksFirst {
					require.NoError(w, asker.AskFor(w.ctx, hot))
				}
				w.join(1, asker, multiKind)
				if asks && !asksFirst {
					require.NoError(w, asker.AskFor(w.ctx, hot))
				}
				w.settle()
				w.release(lease)
				w.callers.Wait()
			}
			require.Equal(w, []int{1, 2, 2, 1}, w.order(), "asks first: %v", asksFirst)
		})
	}
}

// readsEvery is how often a holder reads whether it is asked.
const readsEvery = 10 * time.Second / 3

func askBeforeTheHolderReads(w *world, others int, early time.Duration, acquire func(*world, *redlock.Locker) (*redlock.Lease, error)) {
	var all []*redlock.Locker
	for range 1 + others {
		all = append(all, w.processAt(func(int) time.Duration { return 100 * time.Microsecond }))
	}
	far, began := w.process(), time.Now()
	var gaveWay atomic.Int32
	for _, l := range slices.Repeat(all, 2) {
		w.giveWayWhenAsked(l, plainKind, &gaveWay)
		w.sleep(time.Millisecond)
	}
	w.sleep(time.Until(began.Add(readsEvery + 250*time.Microsecond - early)))
	lease, err := acquire(w, far)
	require.NoError(w, err, "%v early", early)
	require.EqualValues(w, 1, gaveWay.Load(), "%v early", early)
	w.release(lease)
}
