package nodes_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests what shared probes cost and spare, in virtual time. test/guards has the scenarios of their safety.

// onSharingKinds plays on each kind of node whose clients share their probes. The server's own time is negligible.
func onSharingKinds(t *testing.T, play func(t *testing.T, s *fleetStage)) {
	t.Helper()
	locktest.PrepareNetworks()
	for _, kind := range anyOf(onEndpoint, onReplicated, onPlain) {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, end := newFleetStage(t, kindNamed(kind), time.Nanosecond)
				defer end()
				play(t, s)
			})
		})
	}
}

// addIdleConnections opens connections to the master that belong to no Locker.
func (s *fleetStage) addIdleConnections(count int) {
	for range count {
		s.master.Mem.NewSession()
	}
}

// showLockers makes the processes count so many Lockers.
func (s *fleetStage) showLockers(count int) {
	s.addIdleConnections(hedge.CrowdSize)
	s.master.Mem.ShowLockers(count)
}

// dialsOver returns how many connections all processes open in the next span.
func (s *fleetStage) dialsOver(span time.Duration) float64 {
	s.takeDials()
	time.Sleep(span)
	return s.takeDials() * float64(len(s.processes))
}

// everyFewSeconds is a load whose confirmation runs out between its calls.
var everyFewSeconds = fleetLoad{run: func(s *fleetStage, p *fleetProcess) {
	for ok := true; ok; ok = s.pause(trust.ConfirmationTTL + time.Second) {
		if tryLock(s.ctx, p.Locker, fmt.Sprint("job", p.index)) {
			p.works.Add(1)
		}
	}
}}

func TestSharedProbes_CostAFleetFewHandshakes(t *testing.T) {
	testmain.Long(t)

	// A second has 4 turns, up to 27 probes that no turn asks for, and 4 for a warning on average. Alone, 600 would make 85 or more.
	const processes, mostPerSecond, span = 600, 45, 40 * time.Second
	for name, load := range map[string]fleetLoad{"busy": fleetLoads[0], "seldom": everyFewSeconds} {
		t.Run(name, func(t *testing.T) {
			onSharingKinds(t, func(t *testing.T, s *fleetStage) {
				s.addIdleConnections(processes) // so that the first processes count one another too
				s.launch(processes, trust.ConfirmationTTL+time.Second, load)
				time.Sleep(10 * time.Second)

				require.LessOrEqual(t, s.dialsOver(span)/span.Seconds(), float64(mostPerSecond))
				for _, p := range s.processes {
					require.GreaterOrEqual(t, p.works.Load(), int64(span/trust.ConfirmationTTL))
				}
			})
		})
	}
}

func TestSharedProbes_SpareACallerAfterARestItsProbe(t *testing.T) {
	const trip, rest = 20 * time.Millisecond, 20 * time.Second
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		s.master.Delay(trip)
		s.showLockers(crowdOfClients)
		s.launch(4, time.Second, fleetLoads[0])
		time.Sleep(5 * time.Second)

		l := s.locker(s.network.NewClient())
		for range 3 { // until it has counted the others, and read the record
			require.True(t, tryLock(t.Context(), l, "first"))
			time.Sleep(time.Second)
		}
		time.Sleep(rest)

		// The others go on, and so a turn is at most their interval old.
		began := time.Now()
		lease, err := l.TryAcquire(t.Context(), "job", redlock.WithoutRenewal())
		require.NoError(t, err)
		require.Less(t, time.Since(began), 2*trip, "an acquire goes with the read")

		time.Sleep(trust.ConfirmationTTL + time.Second)
		began = time.Now()
		require.NoError(t, lease.Release(t.Context()))
		require.Less(t, time.Since(began), 3*trip, "a release follows it")
	})
}

func TestSharedProbes_LeaveASmallDeploymentAlone(t *testing.T) {
	const processes, span = 4, 20 * time.Second
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		s.launch(processes, time.Second, fleetLoads[0])

		// A probe begins with the first call after its interval, and the calls are a second apart.
		least := processes * float64(span/(node.ConfirmEvery+time.Second))
		require.GreaterOrEqual(t, s.dialsOver(span), least)
		for _, key := range s.master.Mem.Keys() {
			require.NotContains(t, key, backend.ProbesPrefix)
		}
	})
}

func TestSharedProbes_AreNotBegunByTheIdleConnectionsOfAnApplication(t *testing.T) {
	const processes, span = 40, 30 * time.Second
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		s.addIdleConnections(5 * crowdOfClients)
		s.launch(processes, time.Second, fleetLoads[0])
		time.Sleep(5 * time.Second)

		require.GreaterOrEqual(t, s.dialsOver(span), processes*float64(span/(node.ConfirmEvery+time.Second)))
		for _, p := range s.processes {
			require.False(t, locktest.NodesOf(p.Locker).Voters[0].Config().Patience.IsCrowded())
		}
	})
}

func TestSharedProbes_AStallThatOutlastsTheConfirmationsCostsFewHandshakes(t *testing.T) {
	const processes, stall = 100, trust.ConfirmationTTL + time.Second
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		s.showLockers(3 * crowdOfClients) // such a fleet waits for longer than the stall before it dials
		s.launch(processes, time.Second, fleetLoads[0])
		time.Sleep(10 * time.Second)

		s.threads[s.master].Stall(stall)
		require.Less(t, s.dialsOver(stall+hedge.CrowdPause), float64(processes/2))
		require.NoError(t, s.watch(fleetLoads[0]))
	})
}

// callTogether has each Locker try a lock at the same moment, and returns the errors and how long the slowest took.
func callTogether(t *testing.T, lockers []*redlock.Locker, opts ...redlock.LockOption) (errs []error, slowest time.Duration) {
	errs = make([]error, len(lockers))
	began := time.Now()
	var callers sync.WaitGroup
	for i, l := range lockers {
		callers.Go(func() {
			var lease *redlock.Lease
			lease, errs[i] = l.TryAcquire(t.Context(), fmt.Sprint("job", i, "-", began.UnixNano()), opts...)
			if errs[i] == nil {
				_ = lease.Release(t.Context()) // a short lease may have expired on a slow link
			}
		})
	}
	callers.Wait()
	return errs, time.Since(began)
}

// fourLockers returns Lockers whose server is crowded.
func (s *fleetStage) fourLockers() (lockers []*redlock.Locker) {
	for range 4 {
		l := s.locker(s.network.NewClient())
		locktest.ShowCrowd(l, 3*crowdOfClients)
		lockers = append(lockers, l)
	}
	return lockers
}

func TestSharedProbes_CallersInLockstepWaitOnlyForTheFirstTurn(t *testing.T) {
	const rounds, turnPause = 5, 250 * time.Millisecond
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		lockers := s.fourLockers()
		for range rounds {
			errs, slowest := callTogether(t, lockers)
			require.NoError(t, errors.Join(errs...))
			require.Less(t, slowest, turnPause/2)
			time.Sleep(trust.ConfirmationTTL + 2*time.Second)
		}
	})
}

func TestSharedProbes_AShortLeaseOnASlowLinkWaitsForNoTurn(t *testing.T) {
	const rounds, trip = 5, 200 * time.Millisecond
	onSharingKinds(t, func(t *testing.T, s *fleetStage) {
		s.master.Delay(trip)
		s.opts = []redlock.Option{redlock.WithNodeTimeout(2 * trip)}
		lockers := s.fourLockers()
		callTogether(t, lockers)

		for range rounds {
			time.Sleep(trust.ConfirmationTTL + 2*time.Second)
			errs, _ := callTogether(t, lockers, redlock.WithTTL(time.Second))
			require.NoError(t, errors.Join(errs...))
		}
	})
}

// The second rest is so long that a connection check is due.
func TestSharedProbes_ACallAfterARestFindsTheSuccessorOfADemotedMaster(t *testing.T) {
	locktest.PrepareNetworks()
	for _, rest := range []time.Duration{20 * time.Second, 65 * time.Second} {
		t.Run(rest.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, end := newFleetStage(t, kindNamed(onEndpoint), time.Nanosecond)
				defer end()
				lockers := s.fourLockers()
				callTogether(t, lockers)
				time.Sleep(rest)

				s.failOver()
				s.master.Mem.Demote()
				errs, _ := callTogether(t, lockers)
				for _, err := range errs {
					require.ErrorIs(t, err, redlock.ErrQuarantined, "only the successor has one")
				}
			})
		})
	}
}
