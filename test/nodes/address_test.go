package nodes_test

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests addresses that are given as host:port. test/guards has the ways to two holders.

// requireUndisturbed holds a lease for a minute, and takes free locks meanwhile, none of which may wait. After a rest it takes
// another, which may wait for limit.
func requireUndisturbed(t *testing.T, l *redlock.Locker, limit time.Duration) {
	t.Helper()
	take := func(name string, limit time.Duration) *redlock.Lease {
		began := time.Now()
		lease, err := l.TryAcquire(t.Context(), name)
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(began), limit)
		return lease
	}

	held := take("held", limit)
	for range 200 {
		time.Sleep(300 * time.Millisecond)
		require.NoError(t, take("free", 0).Release(t.Context()))
	}
	require.NoError(t, held.Release(t.Context()))

	time.Sleep(time.Hour)
	require.NoError(t, take("free", limit).Release(t.Context()))
}

func TestAddress_StopsInDoubtAndSaysWhy(t *testing.T) {
	restarted := func() *memnode.Node {
		n := memnode.New("restarted", nil)
		n.MinReplicas(false)
		return n
	}
	for name, c := range map[string]struct {
		fault func(*locktest.Promotion)
		says  string
	}{
		"probes are refused":                        {func(p *locktest.Promotion) { p.One.Lead(nil) }, "no route to host"},
		"probes reach a replica":                    {func(p *locktest.Promotion) { p.One.Lead(p.Heir) }, "it is a replica"},
		"probes reach a master that refuses writes": {func(p *locktest.Promotion) { p.One.Lead(restarted()) }, "NOREPLICAS"},
		"a replica is silent":                       {func(p *locktest.Promotion) { p.Old.Cut(true) }, "a replica has been silent for 5s (heir:6379)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := locktest.NewAddress(t).Replicate()
				var isDown atomic.Bool
				l := locktest.OverAddress(t, p.One, locktest.NoLog, redlock.WithHooks(redlock.Hooks{
					NodeDown: func(redlock.NodeEvent) { isDown.Store(true) },
					NodeUp:   func(redlock.NodeEvent) { isDown.Store(false) },
				}))
				locktest.TimeToAcquire(t, l, "warm")
				synctest.Wait()

				c.fault(p)
				time.Sleep(trust.MaxSilence)
				_, err := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, c.says)
				synctest.Wait()
				require.True(t, isDown.Load())

				p.Old.Cut(false)
				p.One.Lead(p.Old)
				require.Less(t, locktest.TimeToAcquire(t, l, "y"), trust.ConfirmationTTL)
			})
		})
	}
}

func TestAddress_KeepsItsVoteThroughABackupAndARestartOfItsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		time.AfterFunc(5*time.Second, p.Old.BackUp)
		time.AfterFunc(10*time.Second, func() { p.Replicate() })
		time.AfterFunc(20*time.Second, p.Old.DropReplicas)
		time.AfterFunc(40*time.Second, func() { p.Heir.Follow(p.Old, "heir:6379") })

		requireUndisturbed(t, p.A, 0)
	})
}

func TestAddress_KeepsTheShortQuarantineAndItsLeasesThroughARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Minute)

		p.Old.Kill()
		p.Old.Start()

		require.InDelta(t, seal.Quarantine(locktest.DefaultTTL).Seconds(), locktest.TimeToAcquire(t, p.B, "y").Seconds(), 1)
		require.NoError(t, held.Err())
	})
}

func TestAddress_IsProbedOffTheBusyCallersPath(t *testing.T) {
	const dialTime = 100 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		locktest.TimeToAcquire(t, p.A, "warm")

		p.One.Delay(dialTime)
		requireUndisturbed(t, p.A, dialTime)

		require.LessOrEqual(t, p.One.Dials(), int(time.Minute/time.Second))
	})
}

func TestMoveToAnEmptyServerEndsTheOldOnesVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(time.Minute)

		p.One.Lead(p.Heir)
		time.Sleep(seal.Quarantine(locktest.DefaultTTL))
		require.ErrorIs(t, held.Err(), redlock.ErrLost)

		before := p.Old.Commands()
		locktest.TimeToAcquire(t, p.A, "x")
		require.Equal(t, before, p.Old.Commands())
	})
}

// A name server that does not answer delays each new connection by 5 s.
func TestSlowProbeStillSeesAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		p.One.Delay(5 * time.Second)
		time.Sleep(time.Minute)

		p.FailOver()
		locktest.TimeToAcquire(t, p.B, "x")
		require.ErrorIs(t, held.Err(), redlock.ErrLost)
	})
}

func TestAddressKeepsALeaseThroughPlannedFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		for range 3 {
			p.FailOver()
			p.Old.Follow(p.Heir, "old:6379")
			quarantine := seal.Quarantine(locktest.NodesOf(p.A).MaxTTL) + trust.DeposedFor
			require.Less(t, locktest.TimeToAcquire(t, p.B, "y"), quarantine-trust.DeposedFor+time.Second, "the old master has stepped down")
			time.Sleep(quarantine)
			require.NoError(t, held.Err())
			p.Old, p.Heir = p.Heir, p.Old
		}
	})
}

func TestServerVotesAQuarantineAfterTheAddressHasLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		p.FailOver()
		quarantine := locktest.TimeToAcquire(t, p.A, "x")
		time.Sleep(time.Minute)

		p.One.Lead(p.Old)
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		require.InDelta(t, quarantine.Seconds(), locktest.TimeToAcquire(t, p.A, "x").Seconds(), 1)
		requireUndisturbed(t, p.A, 0)
	})
}

func TestAddress_IsLeftAfterItHasLedToAServerWithOtherSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stranger := memnode.New("stranger", nil)
		require.NoError(t, locktest.OverAddress(t, stranger.Dialer(), redlock.WithMaxTTL(time.Minute)).InitForce(t.Context()))
		p := locktest.NewAddress(t)
		p.One.Lead(stranger)
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrConfig)

		p.One.Lead(p.Old)
		time.Sleep(trust.ConfirmationTTL)

		require.Zero(t, locktest.TimeToAcquire(t, p.A, "x"))
	})
}

func TestMisdirectedProbeStopsNoOtherClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		p.FailOver()
		_, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()

		p.One.Lead(p.Old)
		requireUndisturbed(t, p.B, 0)
	})
}

// The host's name leads to the old master for a minute after the failover, and it locks there meanwhile.
func TestAddress_AStaleHostThatArrivesLateStopsNoOther(t *testing.T) {
	for name, over := range map[string]func(*testing.T, backend.Dialer, ...redlock.Option) *redlock.Locker{"host:port": locktest.OverAddress, "endpoint": locktest.OverEndpoint} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := locktest.NewAddress(t).Replicate()
				opts := []redlock.Option{redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), locktest.NoLog}
				stale, right := over(t, p.One, opts...), over(t, p.Two, opts...)
				locktest.TimeToAcquire(t, right, "warm")
				synctest.Wait()
				p.FailOver()
				p.One.Lead(p.Old)
				time.Sleep(trust.ConfirmationTTL + time.Second)
				locktest.TimeToAcquire(t, right, "warm")
				locktest.TimeToAcquire(t, stale, "other")

				time.AfterFunc(10*time.Second, func() {
					p.One.Lead(p.Heir)
					time.Sleep(trust.ConfirmationTTL)
					assert.True(t, tryLock(t.Context(), stale, "other"))
				})
				requireUndisturbed(t, right, 0)
			})
		})
	}
}

func TestIdleClientKeepsNoSpareConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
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
	require.NoError(t, locktest.OverServers(t, servers).InitForce(t.Context()))
	for i := range 35 {
		_, err := locktest.OverServers(t, servers).Acquire(t.Context(), strconv.Itoa(i), redlock.WithWait(10*time.Second))
		require.NoError(t, err)
	}
}

// The name of one host leads to the right server and to a younger stranger in turn.
func TestAddress_AHostThatMeetsSeveralServersStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		time.Sleep(time.Minute)
		stranger := memnode.New("stranger", nil)

		var err error
		for range 4 {
			for _, server := range []*memnode.Node{p.Old, stranger} {
				p.One.Lead(server)
				for range 5 {
					err = p.A.Do(t.Context(), "a", func(context.Context) error { return nil }, redlock.WithWait(0))
					time.Sleep(time.Second)
					require.Less(t, locktest.TimeToAcquire(t, p.B, "b"), time.Second)
				}
			}
		}
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

func TestAddress_CheckSaysWhatToDoAboutASilentReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		p.Old.Cut(true)
		time.Sleep(2 * trust.MaxSilence)
		require.Contains(t, found(p.A.Check(t.Context())[0], redlock.Problem), "resume or restart that replica")
	})
}

// At the default TTL, a lease at a plain server does not survive this delay (docs/design/connections.md).
func TestAddress_ALongerTTLSurvivesSlowerAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := farDeployment{mems: locktest.MemNodes(1)}
		l := locktest.OverMem(t, d.mems, locktest.NoLog, redlock.WithMaxTTL(highTTL))
		require.NoError(t, l.InitForce(t.Context()))

		var leases []*redlock.Lease
		for i := range phases {
			lease, err := l.Acquire(t.Context(), fmt.Sprint("job", i), redlock.WithTTL(highTTL))
			require.NoError(t, err)
			leases = append(leases, lease)
			time.Sleep(highTTL / 3 / phases)
		}

		d.slowDown(2400 * time.Millisecond)
		time.Sleep(3 * time.Minute)
		for _, lease := range leases {
			require.NoError(t, lease.Err())
		}
		d.slowDown(0)
	})
}
