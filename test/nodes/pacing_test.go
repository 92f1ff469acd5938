package nodes_test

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

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file has the rules of pacing that a rate does not show: who still gets an answer at once, and when retries happen.
// budget_test.go bounds the rates, and pacing_survival_test.go what an outage costs.

// failBusily makes 50 calls a second for d, which all fail.
func failBusily(t *testing.T, l *redlock.Locker, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		require.False(t, tryLock(t.Context(), l, "job"))
	}
}

func TestPacing_ACallerOfOnceASecondOrLessFindsItsServerAtOnce(t *testing.T) {
	testmain.Long(t)
	for _, every := range []time.Duration{node.EarlyDials.Every, 3 * time.Second, hedge.RestAfter + time.Second, time.Minute} {
		t.Run(every.String(), func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				l := d.locker(t)
				require.True(t, tryLock(t.Context(), l, "job"))
				synctest.Wait()

				// New names take a Cluster's calls to other buckets, and the same name back to one that is down.
				d.each(refuseConnections)
				for i := range 3 * node.EarlyDials.Burst {
					time.Sleep(every)
					require.False(t, tryLock(t.Context(), l, fmt.Sprint("job", i%7)))
				}

				// A failed lookup stands for LookupTTL, so the server is back a little earlier than that.
				const ahead = locate.LookupTTL + 10*time.Millisecond
				time.Sleep(every - ahead)
				d.each(acceptConnections)
				time.Sleep(ahead)
				require.True(t, tryLock(t.Context(), l, "job1"))
			})
		})
	}
}

func TestPacing_ARestingLockerReportsThatItsNodeIsBack(t *testing.T) {
	const longestIdlePause = 8 * time.Second
	for name, fault := range map[string][2]func(*memnode.Node){
		"refused": {refuseConnections, acceptConnections},
		"slow":    {func(m *memnode.Node) { m.Delay(slowReply) }, func(m *memnode.Node) { m.Delay(0) }},
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				var down atomic.Int32
				l := newQuiet(t, d.nodes(), redlock.WithHooks(redlock.Hooks{
					NodeDown: func(redlock.NodeEvent) { down.Add(1) },
					NodeUp:   func(redlock.NodeEvent) { down.Add(-1) },
				}))
				defer l.Close()
				require.True(t, tryLock(t.Context(), l, "job"))
				synctest.Wait()

				d.each(fault[0])
				failBusily(t, l, 2*time.Second)
				time.Sleep(node.VigilFor + time.Minute) // the dials after a hang-up would have stopped by then
				require.EqualValues(t, len(d.nodes()), down.Load())

				// The buckets of a Cluster may have to wait for a second round.
				d.each(fault[1])
				time.Sleep(2*longestIdlePause + time.Second)
				require.Zero(t, down.Load())
			})
		})
	}
}

// timedDialer records when it is dialled.
type timedDialer struct {
	backend.Dialer

	mu    sync.Mutex
	times []time.Time
}

func (d *timedDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	d.mu.Lock()
	d.times = append(d.times, time.Now())
	d.mu.Unlock()
	return d.Dialer.Dial(ctx, timeout)
}

// fullestInstant returns how many dials came at the same time, at most, after from.
func (d *timedDialer) fullestInstant(from time.Time) (most int) {
	d.mu.Lock()
	defer d.mu.Unlock()

	count := make(map[time.Time]int)
	for _, at := range d.times {
		if at.After(from) {
			count[at]++
			most = max(most, count[at])
		}
	}
	return most
}

func TestPacing_LockersThatFailTogetherDoNotRetryTogether(t *testing.T) {
	const lockers = 20
	for name, strike := range map[string]func(*memnode.Node){"refused": refuseConnections, "silent": (*memnode.Node).Hang} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := locktest.InitialisedNodes(t, 1)[0]
				dialer := &timedDialer{Dialer: server.Dialer()}
				var fleet []*redlock.Locker
				for range lockers {
					l := locktest.OverAddress(t, dialer, locktest.NoLog)
					locktest.StopListWatch(l) // its probes are no retries
					require.True(t, tryLock(t.Context(), l, "job"))
					fleet = append(fleet, l)
				}
				synctest.Wait()

				strike(server)
				began := time.Now()
				for _, l := range fleet {
					go tryLock(t.Context(), l, "job")
				}
				time.Sleep(9 * time.Second)

				// The first two attempts follow the callers' timeouts.
				require.Equal(t, 1, dialer.fullestInstant(began.Add(time.Second)))
			})
		})
	}
}

func TestPacing_ALockIsFreeAsSoonAsItsRefusedReleaseCanRun(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		lease := holding(t, l)
		synctest.Wait()

		d.each(func(m *memnode.Node) { m.RefuseAll(errors.New("NOREPLICAS Not enough good replicas to write")) })
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		failBusily(t, l, 100*time.Millisecond)

		d.each(func(m *memnode.Node) { m.RefuseAll(nil) })
		require.True(t, tryLock(t.Context(), l, "job"))
	})
}

func TestPacing_AllRefusedDeletesFollowTheFirstThatRuns(t *testing.T) {
	const leases = 500 // far more than their rate allows in a second
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		held := holdingMany(t, l, leases)
		synctest.Wait()

		d.each((*memnode.Node).LackReplicas)
		for _, lease := range held {
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		}
		time.Sleep(1500 * time.Millisecond)

		// Nobody calls, so a write test has to find the end of the refusal.
		d.each(func(m *memnode.Node) { m.MinReplicas(true) })
		time.Sleep(time.Second + 100*time.Millisecond)
		d.requireNoLocks(t)
	})
}

// The calls have used up the rate of the refused deletes.
func TestPacing_CloseSendsAllRefusedDeletes(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		held := holdingMany(t, l, 50)
		synctest.Wait()

		d.each((*memnode.Node).LackReplicas)
		for _, lease := range held {
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		}
		failBusily(t, l, 500*time.Millisecond)

		d.each(func(m *memnode.Node) { m.MinReplicas(true) })
		require.NoError(t, l.Close())
		d.requireNoLocks(t)
	})
}

// Without CLIENT KILL, each release is repeated for a max TTL after a connection has broken.
func TestPacing_DeletesAfterALostConnectionAreRepeatedByTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		costOfCalls := func() int {
			before := mems[0].Commands()
			for i := range 250 {
				require.True(t, tryLock(t.Context(), l, fmt.Sprint("job", i)))
				time.Sleep(20 * time.Millisecond)
			}
			return mems[0].Commands() - before
		}
		usual := costOfCalls()

		mems[0].Refuse(backend.Kill, errors.New("NOPERM no CLIENT KILL"))
		mems[0].DropSilently()
		require.False(t, tryLock(t.Context(), l, "dropped"))
		synctest.Wait()
		require.Less(t, costOfCalls(), 2*usual)
	})
}

// steppedClock is a test's clock, which moves only by hand.
type steppedClock struct{ nanos atomic.Int64 }

func (c *steppedClock) Now() time.Time { return time.Unix(0, c.nanos.Load()) }

func (*steppedClock) AfterFunc(d time.Duration, f func()) func() bool { return clock.AfterFunc(d, f) }

func TestPacing_ALockerWhoseClockStandsStillReconnects(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		source := new(steppedClock)
		source.nanos.Store(time.Now().UnixNano())
		l := newQuiet(t, d.nodes(), redlock.WithClock(source))
		defer l.Close()
		require.True(t, tryLock(t.Context(), l, "job"))
		synctest.Wait()

		d.each(refuseConnections)
		failBusily(t, l, 2*time.Second)
		source.nanos.Add(int64(time.Second))
		failBusily(t, l, 2*time.Second)
		d.each(acceptConnections)
		time.Sleep(2 * time.Second)
		require.True(t, tryLock(t.Context(), l, "job"))
	})
}

// A master that is replaced while it hangs must be left at once, although the attempts to reach it have backed off.
func TestPacing_ANewMasterEndsThePauseOfADial(t *testing.T) {
	locktest.PrepareNetworks()
	isSentinel := func(k budgetKind) bool { return k.name == onSentinel }
	kind := budgetKinds[slices.IndexFunc(budgetKinds, isSentinel)]

	for phase := range phases {
		synctest.Test(t, func(t *testing.T) {
			s := &budgetStage{T: t, network: locktest.NewNetwork()}
			kind.build(s)
			client := s.network.NewClient()
			l := s.locker(client)
			require.NoError(t, l.InitForce(t.Context()))
			require.True(t, tryLock(t.Context(), l, "job"))

			s.master.Silence()
			require.False(t, tryLock(t.Context(), l, "job"))
			time.Sleep(30*time.Second + time.Duration(phase)*700*time.Millisecond)

			// An attempt that has just begun must first be late.
			client.TakeTraffic()
			s.failOver()
			time.Sleep(2 * locktest.NodeTimeoutOf(l))
			traffic := client.TakeTraffic()
			for _, old := range append(s.sentinels, s.master) {
				delete(traffic, old)
			}
			require.NotEmpty(t, traffic, "in phase %d no new server was dialled", phase)
		})
	}
}
