package nodes_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests addresses that are listed as plain servers. test/guards has the ways to two holders.

// requireUndisturbed holds a lease for a minute, and takes free locks meanwhile and after a rest. No call may take longer
// than limit.
func requireUndisturbed(t *testing.T, l *redlock.Locker, limit time.Duration) {
	t.Helper()
	take := func(name string) *redlock.Lease {
		began := time.Now()
		lease, err := l.TryAcquire(t.Context(), name)
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(began), limit)
		return lease
	}

	held := take("held")
	for range 200 {
		time.Sleep(300 * time.Millisecond)
		require.NoError(t, take("free").Release(t.Context()))
	}
	require.NoError(t, held.Release(t.Context()))

	time.Sleep(time.Hour)
	require.NoError(t, take("free").Release(t.Context()))
}

func TestUndeclaredAddressLosesNoVoteWithoutAMove(t *testing.T) {
	for name, fault := range map[string]func(*locktest.Promotion){
		"probes are refused":     func(p *locktest.Promotion) { p.One.Lead(nil) },
		"probes hang":            func(p *locktest.Promotion) { p.One.Delay(time.Hour) },
		"probes are slow":        func(p *locktest.Promotion) { p.One.Delay(7 * time.Second) },
		"probes reach a replica": func(p *locktest.Promotion) { p.One.Lead(p.Heir) },
		"a replica is silent":    func(p *locktest.Promotion) { p.Old.Cut(true) },
		"probes reach a master that refuses writes": func(p *locktest.Promotion) {
			restarted := memnode.New("restarted", nil)
			restarted.MinReplicas(false)
			p.One.Lead(restarted)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := locktest.NewUndeclared(t).Replicate()
				locktest.TimeToAcquire(t, p.A, "warm")
				synctest.Wait()

				fault(p)
				requireUndisturbed(t, p.A, time.Second+time.Millisecond)
			})
		})
	}
}

func TestServerWithoutReplicasIsProbedOffTheCallersPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t)
		locktest.TimeToAcquire(t, p.A, "warm")

		p.One.Delay(100 * time.Millisecond)
		requireUndisturbed(t, p.A, 0)

		time.Sleep(time.Second)
		require.LessOrEqual(t, p.One.Dials(), 4+int(time.Minute/nodeset.ListsEvery))
		_, open := p.Old.Connections()
		require.Equal(t, 1, open)
	})
}

func TestMoveToAnEmptyServerEndsTheOldOnesVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t)
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Minute)

		p.One.Lead(p.Heir)
		time.Sleep(nodeset.ListsEvery + locktest.NodesOf(p.A).MaxTTL)
		require.ErrorIs(t, held.Err(), redlock.ErrLost)

		before := p.Old.Commands()
		locktest.TimeToAcquire(t, p.A, "x")
		require.Equal(t, before, p.Old.Commands())
	})
}

// A name server that does not answer delays each new connection by 5 s.
func TestSlowProbeStillSeesAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		p.One.Delay(5 * time.Second)
		time.Sleep(time.Minute)

		p.FailOver()
		locktest.TimeToAcquire(t, p.B, "x")
		require.ErrorIs(t, held.Err(), redlock.ErrLost)
	})
}

func TestUndeclaredAddressKeepsALeaseThroughPlannedFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		for range 3 {
			p.FailOver()
			p.Old.Follow(p.Heir, "old:6379")
			quarantine := seal.Quarantine(locktest.NodesOf(p.A).MaxTTL) + trust.DeposedFor
			require.InDelta(t, quarantine.Seconds(), locktest.TimeToAcquire(t, p.B, "y").Seconds(), 1)
			time.Sleep(trust.DeposedFor)
			require.NoError(t, held.Err())
			p.Old, p.Heir = p.Heir, p.Old
		}
	})
}

func TestServerVotesAQuarantineAfterTheAddressHasLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		p.FailOver()
		quarantine := locktest.TimeToAcquire(t, p.A, "x")
		time.Sleep(time.Minute)

		p.One.Lead(p.Old)
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.ErrorContains(t, err, "has led to another master")

		require.InDelta(t, quarantine.Seconds(), locktest.TimeToAcquire(t, p.A, "x").Seconds(), 1)
		requireUndisturbed(t, p.A, 0)
	})
}

func TestMisdirectedProbeStopsNoOtherClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		p.FailOver()
		_, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		p.One.Lead(p.Old)
		requireUndisturbed(t, p.B, 0)
	})
}

func TestHangingProbeLeavesACallItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		held, err := p.A.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()

		p.One.Delay(time.Hour)
		time.Sleep(time.Until(held.Until()) - 600*time.Millisecond)
		require.NoError(t, held.Extend(t.Context(), 10*time.Second))

		time.Sleep(time.Minute)
		_, err = p.A.TryAcquire(t.Context(), "y", redlock.WithTTL(200*time.Millisecond), redlock.WithoutRenewal())
		require.NoError(t, err)

		for range 60 {
			time.Sleep(time.Second)
			require.Zero(t, locktest.TimeToAcquire(t, p.A, "z"), "a busy client does not wait")
		}
	})
}

func TestIdleClientKeepsNoSpareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		locktest.TimeToAcquire(t, p.A, "x")
		time.Sleep(time.Minute)
		_, open := p.Old.Connections()
		require.Equal(t, 1, open)
	})
}

func TestSpareConnectionsLeaveRoomForClients(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	primary, _, _ := pairOf(t, "--maxclients", "60")
	servers := []*redisproc.Server{primary}
	require.NoError(t, locktest.OverServers(t, servers).Init(t.Context()))
	for i := range 35 {
		_, err := locktest.OverServers(t, servers).Acquire(t.Context(), strconv.Itoa(i), redlock.WithWait(10*time.Second))
		require.NoError(t, err)
	}
}
