package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is about one Locker on a crowded server: when it gets a second connection, and that its patience costs no lease.
// fleet_test.go shows what the crowd gains.

const crowdOfClients = 1000

func showCrowd(m *memnode.Node) { m.ShowLockers(crowdOfClients) }

// showSmallCrowd shows a crowd that dials again after hedge.CrowdPause. A larger one takes longer.
func showSmallCrowd(m *memnode.Node) { m.ShowLockers(5 * hedge.CrowdSize) }

// accepted returns how many connections the servers have accepted.
func (d farDeployment) accepted() (sum int) {
	d.each(func(m *memnode.Node) {
		accepted, _ := m.Connections()
		sum += accepted
	})
	return sum
}

func TestCrowd_LatenessAloneOpensNoConnection(t *testing.T) {
	const stall = time.Second // no renewal is due in it, and no probe
	for clients, wantsDials := range map[int]bool{hedge.CrowdSize / 2: true, crowdOfClients: false} {
		t.Run(fmt.Sprint(clients), func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.each(func(m *memnode.Node) { m.ShowLockers(clients) })
				var isDown atomic.Bool
				l := newQuiet(t, d.nodes(), redlock.WithHooks(redlock.Hooks{NodeDown: func(redlock.NodeEvent) { isDown.Store(true) }}))
				defer l.Close()
				holding(t, l)
				time.Sleep(locktest.DefaultTTL/3 + 100*time.Millisecond) // until it has counted the others, and has renewed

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
		for clients := hedge.CrowdSize / 2; clients < 400; clients += 40 {
			d.mems[0].ShowLockers(clients)
			require.True(t, tryLock(t.Context(), l, "job"))
			time.Sleep(time.Second)
		}

		require.True(t, locktest.NodesOf(l).Voters[0].Config().Patience.IsCrowded())
	})
}

// A fleet that starts at once overloads its server before it is counted, and would never stop.
func TestCrowd_ConnectionsStandInOnlyUntilTheFleetIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].ShowClients(5 * crowdOfClients)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		isCrowdedAfter := func(change func()) bool {
			change()
			for range 20 {
				tryLock(t.Context(), l, "job")
				time.Sleep(time.Second)
			}
			return isCrowded(l)
		}
		require.True(t, tryLock(t.Context(), l, "job"))

		require.True(t, isCrowdedAfter(mems[0].Hang), "without a count")
		require.True(t, isCrowdedAfter(mems[0].Resume), "after one count, which others may not have joined yet")
		require.False(t, isCrowdedAfter(func() {}), "after a second count")
		require.False(t, isCrowdedAfter(mems[0].Hang), "after a count, and one that has failed")
		mems[0].Resume()
	})
}

func TestCrowd_IdleConnectionsAreNoCrowdIfTheCountIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].ShowClients(5 * crowdOfClients)
		mems[0].Refuse(backend.Eval, errors.New("NOPERM this user has no permissions to access one of the keys"))
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lockFor := func(seconds int) {
			for range seconds {
				tryLock(t.Context(), l, "job")
				time.Sleep(time.Second)
			}
		}

		lockFor(20)
		require.False(t, isCrowded(l))

		mems[0].Hang()
		lockFor(20)
		mems[0].Resume()
		lockFor(40)
		require.False(t, isCrowded(l), "after a count that got no answer")
	})
}

func TestCrowd_ASubscriptionEndsOnlyWithTheConnectionOfItsNode(t *testing.T) {
	for name, c := range map[string]struct {
		fault blackout
		dials int
	}{
		"stall":      {blackout{begin: (*memnode.Node).Hang, end: (*memnode.Node).Resume}, 0},
		"black hole": {blackout{begin: openBlackHole, end: closeBlackHole}, 2}, // one for the calls, and one for the wake-ups
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1) // its master gets no probes, which would count here
				d := farDeployment{mems: g.Mems}
				opts := []redlock.Option{redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), locktest.NoLog}
				holder, waiter := locktest.OverGroup(t, g, opts...), locktest.OverGroup(t, g, opts...)
				require.NoError(t, holder.InitForce(t.Context()))
				holding(t, holder, redlock.WithoutRenewal())
				locktest.ShowCrowd(waiter, crowdOfClients)
				go waiter.Acquire(t.Context(), "job")
				time.Sleep(2 * time.Second)

				before := d.accepted()
				c.fault.play(d, 1700*time.Millisecond)
				time.Sleep(2 * hedge.CrowdPause)
				require.Equal(t, c.dials, d.accepted()-before)
			})
		})
	}
}

// lateListener is a server whose subscriptions are always late.
type lateListener struct {
	backend.Dialer
	tries atomic.Int32
}

func (d *lateListener) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	d.tries.Add(1)
	return nil, os.ErrDeadlineExceeded
}

func TestCrowd_AWaiterSeldomRepeatsALateSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wait = time.Minute
		mems := locktest.InitialisedNodes(t, 1)
		showCrowd(mems[0])
		holding(t, locktest.OverMem(t, mems, locktest.NoLog))

		server := &lateListener{Dialer: mems[0].Dialer()}
		_, err := locktest.OverAddress(t, server, locktest.NoLog).Acquire(t.Context(), "job", redlock.WithWait(wait))
		require.ErrorIs(t, err, redlock.ErrHeld)

		require.Greater(t, server.tries.Load(), int32(1))
		require.LessOrEqual(t, server.tries.Load(), int32(1+wait/hedge.Jitter(1).Shorten(hedge.CrowdPause)))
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

func TestCrowd_TheFirstLockAfterAnOutage(t *testing.T) {
	testmain.Long(t)
	for _, length := range blackoutLengths {
		for name, holdsLease := range map[string]bool{"with a lease": true, "without a lease": false} {
			t.Run(fmt.Sprint(length, " ", name), func(t *testing.T) {
				t.Parallel()
				eachBlackout(t, func(t *testing.T, d farDeployment, b blackout) {
					d.each(showSmallCrowd)
					longest := slices.Max(timesToLock(t, d, b, length, holdsLease))
					t.Log("the first lock after", longest)
					require.LessOrEqual(t, longest, afterABackoff)
				})
			})
		}
	}
}

// A lease lives through two black holes only if it is renewed in the gap between them. With -v the test prints what a crowd loses.
func TestCrowd_OnlyACrowdMissesTheGapBetweenTwoBlackHoles(t *testing.T) {
	testmain.Long(t)
	const rounds = 5
	hole := blackout{begin: openBlackHole, end: closeBlackHole}
	for lockers, mostLost := range map[int]int{hedge.CrowdSize / 2: 0, crowdOfClients: rounds * phases / 2} {
		t.Run(fmt.Sprint(lockers), func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.each(func(m *memnode.Node) { m.ShowLockers(lockers) })
				lost := 0
				for round := range rounds {
					leases := make([]*redlock.Lease, phases)
					inPhases(t, d, locktest.DefaultTTL, func(phase int, l *redlock.Locker) {
						var err error
						leases[phase], err = l.Acquire(t.Context(), fmt.Sprint("job", round, phase))
						assert.NoError(t, err)
					})()

					hole.approach(d, locktest.DefaultTTL)
					hole.play(d, 3*time.Second)
					time.Sleep(700 * time.Millisecond)
					hole.play(d, 5*time.Second)
					time.Sleep(locktest.DefaultTTL)
					for _, lease := range leases {
						if lease.Release(t.Context()) != nil {
							lost++
						}
					}
				}
				t.Logf("%d of %d leases are lost", lost, rounds*phases)
				require.LessOrEqual(t, lost, mostLost)
			})
		})
	}
}

// Connecting over a slow link takes most of the time that the lease has left.
func TestCrowd_LeasesSurviveADropAfterSlowAnswers(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.each(showCrowd)
		leases := make([]*redlock.Lease, phases)
		inPhases(t, d, locktest.DefaultTTL, func(phase int, l *redlock.Locker) {
			var err error
			leases[phase], err = l.Acquire(t.Context(), fmt.Sprint("job", phase))
			assert.NoError(t, err)
		})()

		d.slowDown(slowReply)
		time.Sleep(locktest.DefaultTTL)
		d.each((*memnode.Node).DropSilently)
		time.Sleep(2 * locktest.DefaultTTL)
		for _, lease := range leases {
			require.NoError(t, lease.Err())
		}
	})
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

// Nobody else would send these deletes.
func TestCrowd_AnExitReplacesADroppedConnection(t *testing.T) {
	shutDown := func(l *redlock.Locker) error { return l.Shutdown(context.Background()) }
	for name, c := range map[string]struct {
		option redlock.LockOption
		exit   func(*redlock.Locker) error
	}{
		"a crash marker":      {redlock.WithCrashPause(time.Hour), (*redlock.Locker).Close},
		"a long key":          {redlock.WithTTL(time.Hour), shutDown},
		"a long key at Close": {redlock.WithTTL(time.Hour), (*redlock.Locker).Close},
		"an ordinary key":     {redlock.WithTTL(locktest.DefaultTTL), shutDown},
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, d farDeployment) {
				d.each(showCrowd)
				l := d.locker(t)
				lease := holding(t, l, c.option)
				time.Sleep(time.Second)

				// The request is lost too, not only its reply.
				d.each(func(m *memnode.Node) { m.RefuseAll(errors.New("ERR lost in the network")) })
				d.each((*memnode.Node).DropSilently)
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
				d.each(func(m *memnode.Node) { m.RefuseAll(nil) })

				time.Sleep(time.Second) // by now the node is down
				began := time.Now()
				require.NoError(t, c.exit(l))
				require.LessOrEqual(t, time.Since(began), afterALateRequest)
				_, err := d.locker(t).TryAcquire(t.Context(), "job", c.option)
				require.NoError(t, err)
			})
		})
	}
}

// crowdCell is a cell of the budget, with further clients on the master.
type crowdCell struct {
	budgetCell
	clients int
	more    func(*budgetStage) // is added to the fault; may be nil
}

func (c crowdCell) play(t *testing.T) spending {
	t.Helper()
	kind := kindNamed(c.kind)
	load := budgetLoads[slices.IndexFunc(budgetLoads, func(l budgetLoad) bool { return l.name == c.load })]
	fault := budgetFaults[slices.IndexFunc(budgetFaults, func(f budgetFault) bool { return f.name == c.fault })]

	crowded := budgetKind{build: func(s *budgetStage) {
		kind.build(s)
		servers := []*memnode.Node{s.master.Mem}
		if s.cluster != nil {
			servers = s.cluster.Mems
		}
		for _, m := range servers {
			m.ShowLockers(c.clients)
			for range c.clients {
				m.NewSession()
			}
		}
	}}
	return playCell(t, crowded, load, budgetFault{strike: func(s *budgetStage) {
		fault.strike(s)
		if c.more != nil {
			c.more(s)
		}
	}})
}

// The budget on a crowded server, where it is lower than on a quiet one.
func TestBudget_OfACrowdedServer(t *testing.T) {
	testmain.Long(t)
	locktest.PrepareNetworks()
	const patientDials = 0.6 // one in CrowdPause less its jitter, and the probe of each 15 s
	crowded := func(kind, load, fault string) crowdCell {
		return crowdCell{budgetCell: budgetCell{kind, load, fault}, clients: crowdOfClients}
	}

	// On a quorum the other masters go on granting leases.
	for _, kind := range anyOf(onPlain, onThree, onSentinel, onCluster) {
		t.Run(kind+" is silent", func(t *testing.T) {
			most := patientDials
			if kind == onThree {
				most = probeDials // those of the other two
			}
			require.LessOrEqual(t, crowded(kind, busyLoad, silentMaster).play(t).server.dials, most)
		})
	}

	t.Run("a sentinel is silent, and the others have used up their head start", func(t *testing.T) {
		c := crowded(onSentinel, lightLoad, silentSentinel)
		c.more = func(s *budgetStage) {
			s.sentinels[1].Delay(100 * time.Millisecond)
			s.sentinels[2].Delay(100 * time.Millisecond)
		}
		require.LessOrEqual(t, c.play(t).sentinel.dials, patientDials)
	})

	t.Run("the buckets of a late master pause between their checks", func(t *testing.T) {
		const buckets, commandsOfACheck, ofTheLoad = 22, 2, 10
		most := buckets*commandsOfACheck/hedge.Jitter(1).Shorten(hedge.CrowdPause).Seconds() + ofTheLoad
		require.LessOrEqual(t, crowded(onCluster, lightLoad, lateMaster).play(t).server.commands, most)
	})

	t.Run("the inquiry after a failover makes few rounds", func(t *testing.T) {
		require.LessOrEqual(t, crowded(onSentinel, restingLoad, crashFailover).play(t).server.commands, 5.0, "a quiet server gets 7")
	})

	t.Run("a Cluster's dead master is seldom dialled once it is replaced, even without a crowd", func(t *testing.T) {
		c := crowdCell{budgetCell: budgetCell{onCluster, lightLoad, crashFailover}}
		require.LessOrEqual(t, c.play(t).server.dials, 0.8)
	})
}
