package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is about one Locker on a crowded server: when it gets a second connection, and that its patience costs no lease.
// fleet_test.go shows what the crowd gains.

const crowdOfClients = 1000

func showCrowd(m *memnode.Node) { m.ShowClients(crowdOfClients) }

// accepted returns how many connections the servers have accepted.
func (d farDeployment) accepted() (sum int) {
	d.each(func(m *memnode.Node) {
		accepted, _ := m.Connections()
		sum += accepted
	})
	return sum
}

func TestCrowd_LatenessAloneOpensNoConnection(t *testing.T) {
	const stall = 1500 * time.Millisecond // no renewal is due in it, and no probe
	for clients, wantsDials := range map[int]bool{100: true, crowdOfClients: false} {
		t.Run(fmt.Sprint(clients), func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.each(func(m *memnode.Node) { m.ShowClients(clients) })
				var isDown atomic.Bool
				l := newQuiet(t, d.nodes(), redlock.WithHooks(redlock.Hooks{NodeDown: func(redlock.NodeEvent) { isDown.Store(true) }}))
				defer l.Close()
				holding(t, l)
				synctest.Wait()

				before := d.accepted()
				d.each((*memnode.Node).Hang)
				failBusily(t, l, stall)
				require.Equal(t, wantsDials, d.accepted() > before)
				require.True(t, isDown.Load(), "NodeDown must not wait for a second connection")
				d.each((*memnode.Node).Resume)
			})
		})
	}
}

// The first processes of a fleet must not take its server for quiet until their next regular check.
func TestCrowd_ALockerNoticesTheFleetThatStartsBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := farDeployment{mems: locktest.InitialisedNodes(t, 1)}
		l := locktest.OverMem(t, d.mems, locktest.NoLog)
		for clients := 1; clients < 400; clients += 40 {
			d.mems[0].ShowClients(clients)
			require.True(t, tryLock(t.Context(), l, "job"))
			time.Sleep(time.Second)
		}

		before := d.accepted()
		d.each((*memnode.Node).Hang)
		failBusily(t, l, time.Second)
		require.Equal(t, before, d.accepted())
	})
}

// isKept reports whether a lease has more than grace left at all times, until over is closed.
func isKept(lease *redlock.Lease, grace time.Duration, over <-chan struct{}) bool {
	for {
		left := time.Until(lease.Until()) - grace
		if lease.Err() != nil || left <= 0 {
			return false
		}

		select {
		case <-over:
			return true
		case <-time.After(left):
		}
	}
}

// The outages are as long as a lease survives on a quiet server.
//
//gotest:compute
func TestCrowd_LeasesSurviveAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, c := range []struct{ ttl, grace, length time.Duration }{
		{locktest.DefaultTTL, 0, longestOutage},
		{locktest.DefaultTTL, 2 * time.Second, longestOutage - 2*time.Second}, // as under "redlock run"
		{locktest.DefaultTTL, 5 * time.Second, longestOutage - 5*time.Second},
		{3 * time.Second, 0, time.Second},
		{highTTL, 0, longestOutageAtHighTTL},
	} {
		t.Run(fmt.Sprintf("%v at a TTL of %v and a grace of %v", c.length, c.ttl, c.grace), func(t *testing.T) {
			t.Parallel()
			eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
				d.each(showCrowd)
				over := make(chan struct{})
				var kept atomic.Int32
				wait := inPhases(t, d, c.ttl, func(phase int, l *redlock.Locker) {
					locktest.NodesOf(l).Deployment.Demand.SetGrace(c.grace)
					lease, err := l.Acquire(t.Context(), fmt.Sprint("job", phase))
					if assert.NoError(t, err) && isKept(lease, c.grace, over) {
						kept.Add(1)
					}
				})

				b.approach(d, c.ttl)
				b.play(d, c.length)
				time.Sleep(c.ttl)
				close(over)
				wait()
				require.EqualValues(t, phases, kept.Load())
			})
		})
	}
}

//gotest:compute
func TestCrowd_TheFirstLockAfterAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, length := range blackoutLengths {
		for name, holdsLease := range map[string]bool{"with a lease": true, "without a lease": false} {
			t.Run(fmt.Sprint(length, " ", name), func(t *testing.T) {
				t.Parallel()
				eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
					d.each(showCrowd)
					longest := slices.Max(timesToLock(t, d, b, length, holdsLease))
					t.Log("the first lock after", longest)
					require.LessOrEqual(t, longest, afterABackoff)
				})
			})
		}
	}
}

func TestCrowd_AnExtendOnADroppedConnectionSucceedsBeforeItsLeaseEnds(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		const left = 1500 * time.Millisecond
		d.each(showCrowd)
		lease := holding(t, d.locker(t), redlock.WithoutRenewal())
		time.Sleep(time.Until(lease.Until()) - left)

		d.each((*memnode.Node).DropSilently)
		require.ErrorIs(t, lease.Extend(t.Context(), locktest.DefaultTTL), redlock.ErrNoQuorum)
		time.Sleep(left / 2)
		require.NoError(t, lease.Extend(t.Context(), locktest.DefaultTTL))
	})
}

// The first node has lost the lease's key, and must get it back before the second fails.
func TestCrowd_AShortLeaseSurvivesAFaultThatMovesToAnotherNode(t *testing.T) {
	const ttl = 2 * time.Second
	inEachPhase(t, func(t *testing.T, mems []*memnode.Node, offset time.Duration) {
		farDeployment{mems: mems}.each(showCrowd)
		lease := holding(t, locktest.OverMem(t, mems, locktest.NoLog), redlock.WithTTL(ttl))

		blackout{begin: openBlackHole, end: closeBlackHole}.play(farDeployment{mems: mems[:1]}, 10*time.Second+offset)
		time.Sleep(1500 * time.Millisecond)
		openBlackHole(mems[1])

		time.Sleep(5 * ttl)
		require.NoError(t, lease.Err())
	})
}

// Nobody else would send these deletes, and each would block its lock for an hour.
func TestCrowd_AnExitReplacesADroppedConnection(t *testing.T) {
	for name, option := range map[string]redlock.LockOption{
		"a crash marker": redlock.WithCrashPause(time.Hour),
		"a long key":     redlock.WithTTL(time.Hour),
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.each(showCrowd)
				l := d.locker(t)
				lease := holding(t, l, option)
				time.Sleep(time.Second)

				// The request is lost too, not only its reply.
				d.each(func(m *memnode.Node) { m.RefuseAll(errors.New("ERR lost in the network")) })
				d.each((*memnode.Node).DropSilently)
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
				d.each(func(m *memnode.Node) { m.RefuseAll(nil) })

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				require.NoError(t, l.Shutdown(ctx))
				_, err := d.locker(t).TryAcquire(t.Context(), "job", option)
				require.NoError(t, err)
			})
		})
	}
}

// crowdCell returns the cell of the budget with the given names, with a crowd on the master. more is added to the fault.
func crowdCell(t *testing.T, kindName, loadName, faultName string, more func(*budgetStage)) spending {
	t.Helper()
	kind := budgetKinds[slices.IndexFunc(budgetKinds, func(k budgetKind) bool { return k.name == kindName })]
	load := budgetLoads[slices.IndexFunc(budgetLoads, func(l budgetLoad) bool { return l.name == loadName })]
	fault := budgetFaults[slices.IndexFunc(budgetFaults, func(f budgetFault) bool { return f.name == faultName })]

	crowded := budgetKind{build: func(s *budgetStage) {
		kind.build(s)
		for range crowdOfClients {
			s.master.Mem.NewSession()
		}
	}}
	return playCell(t, crowded, load, budgetFault{strike: func(s *budgetStage) {
		fault.strike(s)
		more(s)
	}})
}

// The budget on a crowded server, where it is lower than on a quiet one.
//
//gotest:compute
func TestBudget_OfACrowdedServer(t *testing.T) {
	testmain.Long(t)
	locktest.PrepareNetworks()
	nothingMore := func(*budgetStage) {}
	const patientDials = 0.6 // one in CrowdPause less its jitter, and the probe of each 15 s

	// On a quorum the other masters go on granting leases.
	for _, kind := range anyOf(onPlain, onThree, onSentinel, onCluster) {
		t.Run(kind+" is silent", func(t *testing.T) {
			require.LessOrEqual(t, crowdCell(t, kind, busyLoad, silentMaster, nothingMore).server.dials, patientDials)
		})
	}

	t.Run("a sentinel is silent, and the others have used up their head start", func(t *testing.T) {
		spent := crowdCell(t, onSentinel, lightLoad, silentSentinel, func(s *budgetStage) {
			s.sentinels[1].Delay(100 * time.Millisecond)
			s.sentinels[2].Delay(100 * time.Millisecond)
		})
		require.LessOrEqual(t, spent.sentinel.dials, patientDials)
	})

	t.Run("the buckets of a late master pause between their checks", func(t *testing.T) {
		const buckets, commandsOfACheck, ofTheLoad = 22, 2, 10
		most := buckets*commandsOfACheck/hedge.Jitter(1).Shorten(hedge.CrowdPause).Seconds() + ofTheLoad
		require.LessOrEqual(t, crowdCell(t, onCluster, lightLoad, lateMaster, nothingMore).server.commands, most)
	})

	t.Run("after a Cluster's failover the dead master is seldom dialled, and the others seldom asked", func(t *testing.T) {
		spent := crowdCell(t, onCluster, lightLoad, crashFailover, nothingMore)
		require.LessOrEqual(t, spent.server.dials, patientDials)
		require.LessOrEqual(t, spent.server.commands, 15.0)
	})
}
