package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file tests the leases whose keys are in several buckets of a Cluster: multi-locks, and those of WithBucket.

// fakeCluster is a Cluster in virtual time, with three votes. Its Lockers have a TTL of a second.
type fakeCluster struct {
	*locktest.FakeCluster
	t *testing.T
}

func onFakeCluster(t *testing.T, masters int, play func(t *testing.T, c fakeCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := fakeCluster{locktest.NewFakeCluster(masters, masters), t}
		require.NoError(t, c.process().InitForce(t.Context()))
		play(t, c)
	})
}

func (c fakeCluster) process(opts ...redlock.Option) *redlock.Locker {
	return locktest.OverFake(c.t, c.Votes(3, 0, 2), append(opts, locktest.NoLog)...)
}

// withEachOverlap plays with a name and a bucket that lead to the same place on none, some or all of the votes.
func withEachOverlap(t *testing.T, play func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption)) {
	t.Helper()
	for votes := range 4 {
		t.Run(fmt.Sprint("overlap on ", votes), func(t *testing.T) {
			name, bucket := locktest.Overlapping(votes)
			onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) { play(t, c, name, redlock.WithBucket(bucket)) })
		})
	}
}

func accounts(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("account:", i))
	}
	return names
}

func TestParts_AreOneLease(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		var renewed, released atomic.Int32
		l := c.process(redlock.WithHooks(redlock.Hooks{
			Renewed:  func(redlock.RenewEvent) { renewed.Add(1) },
			Released: func(context.Context, redlock.ReleaseEvent) { released.Add(1) },
		}))
		other, names := c.process(), accounts(128)

		lease := acquireAll(t, l, names, redlock.WithLabel("me"))
		time.Sleep(3100 * time.Millisecond)
		synctest.Wait()

		require.Equal(t, names, lease.Names())
		require.EqualValues(t, 9, renewed.Load(), "three renewals a second, whatever the number of parts")
		require.Equal(t, 1, l.Health(t.Context()).Leases)
		for _, name := range names {
			require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)
			s := statusOf(t, other, name)
			require.Equal(t, lease.Token(), s.Token)
			require.Equal(t, "me", s.Label)
		}

		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
		synctest.Wait()
		require.EqualValues(t, 1, released.Load())
		require.NoError(t, acquireAll(t, other, names, redlock.WithWait(0)).Release(t.Context()))
	})
}

func TestParts_TakeOneRoundTripEachWay(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		const roundTrip = 10 * time.Millisecond
		l, names := c.process(redlock.WithFencing()), accounts(128)
		require.NoError(t, acquireAll(t, l, names).Release(t.Context()))
		for _, mem := range c.Mems {
			mem.Delay(roundTrip)
		}
		time.Sleep(time.Millisecond)

		// The fake masters answer one batch at a time, so the parts that miss the first batch wait for a second.
		began := time.Now()
		lease := acquireAll(t, l, names)
		require.NoError(t, lease.Extend(t.Context(), time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.LessOrEqual(t, time.Since(began), 3*2*roundTrip)
	})
}

func TestParts_EndTogether(t *testing.T) {
	names := locktest.NamesApart(3)
	for _, broken := range names {
		onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
			lost := make(chan redlock.LostEvent, len(names))
			l := c.process(redlock.WithHooks(redlock.Hooks{Lost: func(e redlock.LostEvent) { lost <- e }}))
			lease := acquireAll(t, l, names)
			synctest.Wait()

			require.NoError(t, c.process().Break(t.Context(), broken, lease.Token()))
			<-lease.Context().Done()
			synctest.Wait()

			require.Len(t, lost, 1)
			e := <-lost
			require.Equal(t, names, e.Names)
			require.Equal(t, redlock.LostBroken, e.Err.Reason)
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
			for _, name := range names {
				require.Zero(t, c.OwnKey(name).Count(), name)
			}
		})
	}
}

func TestParts_ReleaseReportsEachPart(t *testing.T) {
	names := locktest.NamesApart(3)
	for _, name := range names {
		t.Run("a loss of "+name, func(t *testing.T) {
			onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
				lease := acquireAll(t, c.process(), names)
				synctest.Wait()
				c.OwnKey(name).Delete()

				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
			})
		})

		t.Run("no quorum for "+name, func(t *testing.T) {
			onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
				lease := acquireAll(t, c.process(), names)
				synctest.Wait()
				c.OwnKey(name).Refuse("ERR not now")
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
				synctest.Wait()

				c.OwnKey(name).Refuse("")
				require.NoError(t, lease.Release(t.Context()), "the retry")
				synctest.Wait()
				require.Zero(t, c.OwnKey(name).Count())
			})
		})
	}
}

func TestParts_KeepTheOptionsOfALease(t *testing.T) {
	names := locktest.NamesApart(3)
	play := func(name string, play func(t *testing.T, c fakeCluster)) {
		t.Run(name, func(t *testing.T) { onFakeCluster(t, 3, play) })
	}
	countKeys := func(c fakeCluster) (keys int) {
		synctest.Wait()
		for _, name := range names {
			keys += c.OwnKey(name).Count()
		}
		return keys
	}
	const allKeys = 9

	play("reentry", func(t *testing.T, c fakeCluster) {
		l := c.process()
		outer := acquireAll(t, l, names)
		inner, err := l.Acquire(outer.Context(), names[2], redlock.WithReentry())
		require.NoError(t, err)

		require.NoError(t, outer.Release(t.Context()))
		require.Equal(t, allKeys, countKeys(c))
		require.NoError(t, inner.Release(t.Context()))
		require.Zero(t, countKeys(c))
	})

	play("a long TTL", func(t *testing.T, c fakeCluster) {
		l := c.process()
		acquireAll(t, l, names, redlock.WithTTL(time.Minute), redlock.WithoutRenewal())
		synctest.Wait()
		require.NoError(t, l.Close())

		time.Sleep(59 * time.Second)
		require.Equal(t, allKeys, countKeys(c))
	})

	play("a min hold", func(t *testing.T, c fakeCluster) {
		lease := acquireAll(t, c.process(), names, redlock.WithMinHold(500*time.Millisecond))
		synctest.Wait()

		require.NoError(t, lease.Release(t.Context()))
		require.Equal(t, allKeys, countKeys(c))
	})

	play("a max hold", func(t *testing.T, c fakeCluster) {
		lease := acquireAll(t, c.process(), names, redlock.WithMaxHold(2*time.Second))
		<-lease.Context().Done()
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.Equal(t, allKeys, countKeys(c), "they stay until the holder has stopped")

		require.NoError(t, lease.Release(t.Context()))
		require.Zero(t, countKeys(c))
	})

	play("a request for the last lock", func(t *testing.T, c fakeCluster) {
		lease := acquireAll(t, c.process(), names)
		require.NoError(t, c.process().AskFor(t.Context(), names[2]))

		<-lease.Wanted()
		require.NoError(t, lease.Release(t.Context()))
	})

	play("Shutdown", func(t *testing.T, c fakeCluster) {
		l := c.process()
		lease := acquireAll(t, l, names)
		context.AfterFunc(lease.Context(), func() { _ = lease.Release(t.Context()) })

		require.NoError(t, l.Shutdown(t.Context()))
		require.Zero(t, countKeys(c))
	})
}

// Transfers in any order, withdrawals, and both with any bucket, all get through. With four masters one is down, which
// has buckets of two votes.
func TestParts_ExcludeAllCallersAndNeverDeadlock(t *testing.T) {
	for masters, down := range map[int][]int{3: nil, 4: {1}} {
		onFakeCluster(t, masters, func(t *testing.T, c fakeCluster) {
			for _, mem := range c.Mems {
				mem.Delay(time.Millisecond)
			}
			for _, i := range down {
				c.Mems[i].Kill()
			}
			names := locktest.NamesApart(4)
			buckets := []string{"", "", "one", "other"}

			var mu sync.Mutex
			inUse, fences := map[string]bool{}, map[string]redlock.Fence{}
			mark := func(lease *redlock.Lease, holds bool) {
				mu.Lock()
				defer mu.Unlock()
				for _, name := range lease.Names() {
					assert.NotEqual(t, holds, inUse[name], "two holders of %s", name)
					assert.True(t, !holds || lease.Fence() > fences[name], "the fencing token of %s fell", name)
					inUse[name] = holds
					fences[name] = lease.Fence()
				}
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var callers sync.WaitGroup
			for process := range uint64(4) {
				l, random := c.process(redlock.WithFencing()), rand.New(rand.NewPCG(process, 0))
				callers.Go(func() {
					for range 10 {
						var some []string
						for range 1 + random.IntN(3) {
							some = append(some, names[random.IntN(len(names))])
						}
						assert.NoError(t, l.DoAll(ctx, some, func(ctx context.Context) error {
							lease, _ := redlock.FromContext(ctx)
							mark(lease, true)
							time.Sleep(5 * time.Millisecond)
							mark(lease, false)
							return nil
						}, redlock.WithBucket(buckets[random.IntN(len(buckets))])))
					}
				})
			}
			callers.Wait()
		})
	}
}

func TestBucket_ExcludesCallersWithoutIt(t *testing.T) {
	withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
		with, without, third := c.process(bucket), c.process(), c.process(redlock.WithBucket("third"))
		for _, pair := range [][2]*redlock.Locker{{with, without}, {without, with}, {with, third}} {
			holder, other := pair[0], pair[1]

			lease := acquire(t, holder, name)
			require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)
			require.ErrorIs(t, errOf(other.AcquireShared(t.Context(), name, redlock.WithWait(0))), redlock.ErrHeld)
			require.Equal(t, lease.Token(), statusOf(t, other, name).Token)
			require.NoError(t, lease.Release(t.Context()))

			reader, err := holder.AcquireShared(t.Context(), name)
			require.NoError(t, err)
			require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)
			require.NoError(t, reader.Release(t.Context()))

			permit, err := redlock.NewSemaphore(holder, name, 1).Acquire(t.Context())
			require.NoError(t, err)
			require.ErrorIs(t, errOf(redlock.NewSemaphore(other, name, 1).TryAcquire(t.Context())), redlock.ErrHeld)
			require.NoError(t, permit.Release(t.Context()))
		}
	})
}

// A hand-over would pass on only the own key, and leave the copy to be renewed for ever.
func TestBucket_PassesNoLeaseToAWaiterOfItsLocker(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		name, bucket := locktest.Overlapping(0)
		l := c.process(redlock.WithBucket(bucket))
		first := acquire(t, l, name)

		waited := make(chan error)
		go func() {
			waited <- l.Do(t.Context(), name, func(context.Context) error { return nil }, redlock.WithWait(time.Minute))
		}()
		synctest.Wait()

		require.NoError(t, first.Release(t.Context()))
		require.NoError(t, <-waited)
		synctest.Wait()
		require.Zero(t, c.KeyIn(bucket, name).Count())
	})
}

func TestBucket_SharesTheRecordsOfAJob(t *testing.T) {
	withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
		with, without := c.process(bucket), c.process()
		run := func(l *redlock.Locker) error {
			return l.Do(t.Context(), name, func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour))
		}

		for _, pair := range [][2]*redlock.Locker{{with, without}, {without, with}} {
			require.NoError(t, run(pair[0]))
			require.ErrorIs(t, run(pair[1]), redlock.ErrDone)

			ended, err := with.Reset(t.Context(), name)
			require.NoError(t, err)
			require.True(t, ended.Period)
		}

		job, err := with.Job(t.Context(), name)
		require.NoError(t, err)
		require.Len(t, job.Runs, 2)
	})
}

func TestBucket_PausesOnceAfterACrash(t *testing.T) {
	withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
		const pause = 10 * time.Second
		crashing, l := c.process(bucket, redlock.WithCrashPause(pause)), c.process(bucket, redlock.WithCrashPause(pause))
		require.NoError(t, acquire(t, crashing, name).Release(t.Context()))
		acquire(t, crashing, name)
		require.NoError(t, crashing.Close())

		began := time.Now()
		lease, err := l.Acquire(t.Context(), name)
		require.NoError(t, err)
		require.InDelta(t, pause+time.Second, time.Since(began), float64(time.Second))

		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, errOf(l.TryAcquire(t.Context(), name)), "a release leaves no marker")
	})
}

func TestBucket_TicketKeepsEveryCallerOut(t *testing.T) {
	withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
		other := c.process()
		given := acquire(t, c.process(bucket), name, redlock.WithFencing())
		ticket, err := given.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)

		time.Sleep(time.Minute)
		require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)

		lease, err := c.process().Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), given.Fence())
		require.ErrorIs(t, errOf(other.TryAcquire(t.Context(), name)), redlock.ErrHeld)

		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, errOf(other.Redeem(t.Context(), ticket)), redlock.ErrTicket)
		require.NoError(t, errOf(other.TryAcquire(t.Context(), name, bucket)))
	})
}

func TestBucket_DeadTicketFreesTheOwnKey(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		name, bucket := locktest.Overlapping(0)
		l := c.process()
		ticket, err := acquire(t, l, name, redlock.WithBucket(bucket)).Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		synctest.Wait()
		c.KeyIn(bucket, name).Delete()

		require.ErrorIs(t, errOf(l.Redeem(t.Context(), ticket)), redlock.ErrTicket)
		require.NoError(t, errOf(l.TryAcquire(t.Context(), name)))
	})
}

func TestBucket_BreakWithoutItEndsATicket(t *testing.T) {
	for then, isOver := range map[string]func(l *redlock.Locker, name, ticket string, bucket redlock.LockOption) bool{
		"Redeem": func(l *redlock.Locker, _, ticket string, _ redlock.LockOption) bool {
			return errors.Is(errOf(l.Redeem(context.Background(), ticket)), redlock.ErrTicket)
		},
		"TryAcquire": func(l *redlock.Locker, name, _ string, bucket redlock.LockOption) bool {
			return errOf(l.TryAcquire(context.Background(), name, bucket)) == nil
		},
	} {
		t.Run(then, func(t *testing.T) {
			withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
				l := c.process()
				given := acquire(t, l, name, bucket)
				ticket, err := given.Ticket(t.Context(), time.Hour)
				require.NoError(t, err)

				require.NoError(t, l.Break(t.Context(), name, given.Token()))
				time.Sleep(time.Minute)
				require.True(t, isOver(l, name, ticket, bucket))
			})
		})
	}
}

func TestBucket_ShowsTheRunOfACallerWithoutIt(t *testing.T) {
	withEachOverlap(t, func(t *testing.T, c fakeCluster, name string, bucket redlock.LockOption) {
		acquire(t, c.process(), name, redlock.WithOncePer(time.Hour))

		job, err := c.process(bucket).Job(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, redlock.RunRunning, job.Runs[0].Outcome)
	})
}

func TestBucket_WaitersForACopyDoNotChaseEachOther(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		const processes = 6
		name, bucket := locktest.Overlapping(0)
		c.KeyIn(bucket, name).Put("old client", 5*time.Second)
		for _, mem := range c.Mems {
			mem.Delay(time.Millisecond)
		}

		var attempts atomic.Int64
		count := redlock.WithHooks(redlock.Hooks{AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { attempts.Add(int64(e.Attempts)) }})
		var callers sync.WaitGroup
		for range processes {
			l := c.process(count, redlock.WithBucket(bucket), redlock.WithFair())
			callers.Go(func() { assert.NoError(t, l.Do(t.Context(), name, func(context.Context) error { return nil })) })
		}
		callers.Wait()
		synctest.Wait()

		require.Less(t, attempts.Load(), int64(30*processes))
	})
}

func TestBucket_ShowsAndBreaksAHolderOfTheCopyAlone(t *testing.T) {
	onFakeCluster(t, 3, func(t *testing.T, c fakeCluster) {
		name, bucket := locktest.Overlapping(0)
		l := c.process(redlock.WithBucket(bucket))
		c.KeyIn(bucket, name).Put("old client", time.Hour)

		require.Equal(t, "old client", statusOf(t, l, name).Token)
		require.NoError(t, l.Break(t.Context(), name, "old client"))
		require.NoError(t, errOf(l.TryAcquire(t.Context(), name)))
	})
}
