package nodes_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestEndpointFailsOver: the time without locks is that of a Sentinel group, also after a
// plain restart.
func TestEndpointFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		require.Less(t, locktest.TimeToAcquire(t, p.A, "x"), time.Second)
		require.Less(t, locktest.TimeToAcquire(t, p.B, "x"), time.Second)
		p.Promote()
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		p.Old.Kill()
		q := seal.Quarantine(time.Second) + trust.DeposedFor
		require.InDelta(t, q.Seconds(), locktest.TimeToAcquire(t, p.A, "x").Seconds(), 1)
		require.Less(t, locktest.TimeToAcquire(t, p.B, "x"), time.Second)
		p.Heir.Kill()
		p.Heir.Start()
		require.InDelta(t, q.Seconds(), locktest.TimeToAcquire(t, p.B, "x").Seconds(), 1)
		require.Less(t, locktest.TimeToAcquire(t, locktest.OverEndpoint(t, p.One), "x"), time.Second, "who comes later finds the seal")
	})
}

// A client that keeps its connection to the old master leaves it, whether its new ones lead
// to the successor or nowhere, and nothing counts there meanwhile that the successor gives.
func TestEndpointLeavesTheOldMaster(t *testing.T) {
	for name, leads := range map[string]bool{"the address leads on": true, "it leads nowhere": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := locktest.NewPromotion(t)
				held, err := p.A.Acquire(t.Context(), "x")
				require.NoError(t, err)

				p.Promote()
				p.Two.Lead(p.Heir)
				p.One.Lead(nil)
				if leads {
					p.One.Lead(p.Heir)
				}

				start := time.Now()
				<-held.Context().Done()
				require.Less(t, time.Since(start), trust.DeposedFor)
				require.ErrorIs(t, held.Err(), redlock.ErrLost)
				locktest.TimeToAcquire(t, p.B, "x")
			})
		})
	}
}

// A failover by hand, after which the old master knows that it is none any more, ends no lease.
func TestEndpointKeepsALeaseWhereTheOldMasterStandsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2 * node.ConfirmEvery) // the spare connection is replaced meanwhile
		p.Promote()
		p.Old.Demote()
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		locktest.TimeToAcquire(t, p.B, "y")
		require.NoError(t, held.Err())
		require.NoError(t, held.Release(t.Context()))
	})
}

func TestParseEndpoint(t *testing.T) {
	t.Run("good URLs", func(t *testing.T) {
		nodes, err := redlock.ParseNodes("redis+endpoint://u:s%40crit@cache/3", "rediss+endpoint://:k@cache:6380?server_name=c", "valkey+endpoint://other")
		require.NoError(t, err)
		opt := locktest.DialerOf(nodes[0]).(sentinel.Endpoint).Dialer.(*redisconn.Dialer).Options
		require.Equal(t, []any{"cache:6379", "u", "s@crit", 3}, []any{opt.Addr, opt.Username, opt.Password, opt.DB})
		require.Equal(t, "redis+endpoint://cache:6379/3", nodes[0].String())
		require.Equal(t, "c", locktest.DialerOf(nodes[1]).(sentinel.Endpoint).Dialer.(*redisconn.Dialer).Options.TLSConfig.ServerName)
		_, err = redlock.New([]redlock.Node{nodes[2], redlock.Master(&redis.Options{Addr: "other:6379"})})
		require.ErrorIs(t, err, redlock.ErrConfig, "one address, listed twice")
	})

	t.Run("bad URLs are refused without their secrets", func(t *testing.T) {
		for _, url := range []string{"redis+endpoint://", "redis+endpoint://a,b", "redis+endpoint://h?secret=1", "redis+endpoint://u:secret@h:0"} {
			_, err := redlock.ParseNodes(url)
			require.ErrorIs(t, err, redlock.ErrConfig, url)
			require.NotContains(t, err.Error(), "secret", url)
		}
	})

	t.Run("nil options are refused", func(t *testing.T) {
		require.ErrorContains(t, locktest.ErrorOf(redlock.Endpoint(nil)), "nil options")
	})
}

// Clients that still list the address as a plain master lock the same names, and neither kind
// keeps the other from voting after a failover.
func TestEndpointBesideClientsThatListAMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		plain, err := redlock.New([]redlock.Node{redlock.NodeOver(p.Two)}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		require.NoError(t, err)
		defer func() { _ = plain.Close() }()
		for _, who := range [][2]*redlock.Locker{{p.A, plain}, {plain, p.A}} {
			held, err := who[0].Acquire(t.Context(), "x")
			require.NoError(t, err)
			_, err = who[1].TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, held.Release(t.Context()))
		}
		p.Promote()
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		p.Old.Kill()
		q := seal.Quarantine(time.Second) + trust.DeposedFor
		for range 3 {
			_, _ = plain.TryAcquire(t.Context(), "y") // seals first
			require.InDelta(t, q.Seconds(), locktest.TimeToAcquire(t, p.A, "x").Seconds(), 1)
			for range 30 {
				require.Less(t, locktest.TimeToAcquire(t, plain, "x"), time.Second)
				require.Less(t, locktest.TimeToAcquire(t, p.A, "x"), time.Second)
				time.Sleep(time.Second)
			}

			// An idle client that connected between these steps would see a restart, and no promotion.
			p.Heir.RefuseNew(true)
			p.Heir.Forget()
			p.Heir.Demote()
			p.Heir.Promote()
			p.Heir.RefuseNew(false)
		}
	})
}

// A client that sealed the successor knows of it, also if it has never voted there.
func TestEndpoint_ClientThatSealedTheSuccessorRefusesTheOldMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")

		// A seals the successor, but gets no vote there.
		synctest.Wait() // probes that begin at the same instant have no order
		p.Promote()
		p.One.Lead(p.Heir)
		p.Old.Reset()
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		time.Sleep(time.Second)
		p.Two.Lead(p.Heir)
		held, err := p.B.Acquire(t.Context(), "x")
		require.NoError(t, err)

		// A's address leads back to the old master, which must not count while B holds the lock.
		synctest.Wait()
		p.One.Lead(p.Old)
		p.Heir.Reset()
		_, err = p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NoError(t, held.Release(t.Context()))
	})
}

// led is the endpoint of a managed Redis, as the clients of one zone see it.
type led struct{ to atomic.Pointer[string] }

func (e *led) lead(s *redisproc.Server) {
	addr := s.Addr()
	e.to.Store(&addr)
}

func (e *led) node() redlock.Node {
	return redlock.Endpoint(&redis.Options{Addr: "cache:6379", Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == "cache:6379" {
			addr = *e.to.Load()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}})
}

// pairOf is a master and its replica, which hears of it through a proxy.
func pairOf(t *testing.T, args ...string) (master, replica *redisproc.Server, between *faultproxy.Proxy) {
	t.Helper()
	master = redistest.Start(t, 1, redisproc.Options{Args: args})[0]
	between, err := faultproxy.New(master.Addr())
	require.NoError(t, err)
	t.Cleanup(between.Close)
	host, port, err := net.SplitHostPort(between.Addr())
	require.NoError(t, err)
	replica = redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, replica)
	require.NoError(t, admin.Do(t.Context(), "replicaof", host, port).Err())
	writer := redistest.Admin(t, master)
	require.Eventually(t, func() bool {
		return writer.Set(context.Background(), "any", 1, 0).Err() == nil && admin.Exists(context.Background(), "any").Val() == 1
	}, 20*time.Second, 10*time.Millisecond, "the replica has the master's data")
	return master, replica, between
}

// TestEndpoint_PartitionMakesNoSecondHolder: the zone of the old primary is cut off with its clients, for whom
// the endpoint goes on leading there, and nothing but the silence of its replica tells. The
// other zone goes on with the promoted one.
func TestEndpoint_PartitionMakesNoSecondHolder(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	primary, replica, between := pairOf(t)
	var here, there led
	here.lead(primary)
	there.lead(primary)
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a, b := locktest.OverRealGroup(t, []redlock.Node{here.node()}, opts...), locktest.OverRealGroup(t, []redlock.Node{there.node()}, opts...)
	require.NoError(t, a.InitForce(t.Context()))
	l := newTraffic(t)
	l.drive("old side ", a, 2, 1)
	l.drive("new side ", b, 2, 1)
	require.Eventually(t, func() bool { return l.grants("old side ", 0) > 50 && l.grants("new side ", 0) > 50 }, time.Minute, 10*time.Millisecond)

	between.Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
	require.NoError(t, redistest.Admin(t, replica).Do(t.Context(), "replicaof", "no", "one").Err())
	there.lead(replica)
	promotion := l.now()
	require.Eventually(t, func() bool { return l.grants("new side ", promotion+trust.DeposedFor) > 20 }, 30*time.Second, 10*time.Millisecond)
	without := l.firstGrant("new side ", promotion+trust.DeposedFor) - promotion
	t.Logf("grants by the old side after the cut: %d; the new side has locks %v after it", l.grants("old side ", promotion), without)
	require.Less(t, without, seal.Quarantine(time.Second)+trust.DeposedFor+3*time.Second)
	l.stop()
}

// TestMinReplicas_AlsoRefusesScriptedWrites: Redis before 6.2.7 takes what scripts write although
// min-replicas-to-write is not met. Then an acquire with a label, which is a script, is no vote,
// nor is an extend.
func TestMinReplicas_AlsoRefusesScriptedWrites(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	master, replica, _ := pairOf(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "1")
	l := locktest.OverServers(t, []*redisproc.Server{master})
	require.NoError(t, l.InitForce(t.Context()))
	held, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
	require.NoError(t, err)
	replica.Stop()
	defer replica.Cont()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.ErrorContains(t, held.Extend(context.Background(), time.Second), "NOREPLICAS")
	}, 8*time.Second, 100*time.Millisecond)
	_, err = l.TryAcquire(t.Context(), "y", redlock.WithLabel("me"))
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "NOREPLICAS")
	_ = held.Release(t.Context()) // which the server may refuse, too
}

// TestEndpointFailsOverByHand: a lease outlives a failover after which the old primary is the
// promoted one's replica, as when a service maintains its servers.
func TestEndpointFailsOverByHand(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	primary, replica, _ := pairOf(t)
	var way led
	way.lead(primary)

	l := locktest.OverRealGroup(t, []redlock.Node{way.node()})
	require.NoError(t, l.InitForce(t.Context()))
	held, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	pause(2 * node.ConfirmEvery) // the spare connection is there by then
	require.Eventually(t, func() bool { return redistest.Admin(t, replica).Exists(context.Background(), "lock:x").Val() == 1 }, 5*time.Second, 10*time.Millisecond)

	host, port, err := net.SplitHostPort(replica.Addr())
	require.NoError(t, err)
	require.NoError(t, redistest.Admin(t, replica).Do(t.Context(), "replicaof", "no", "one").Err())
	require.NoError(t, redistest.Admin(t, primary).Do(t.Context(), "replicaof", host, port).Err())
	way.lead(replica)

	pause(12 * time.Second) // longer than the TTL: it was renewed on the promoted one
	require.NoError(t, held.Err())
	require.NoError(t, held.Release(t.Context()))
}

// A proxy that picks servers by their role takes turns between the master and an old one that has restarted.
func TestEndpointGetsPastAMasterThatRefusesWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		p.Heir.Promote()
		p.Heir.MinReplicas(false)
		p.Two.Lead(p.Heir, p.Old)
		requireUndisturbed(t, p.B, 0)
	})
}
