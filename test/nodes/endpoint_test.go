package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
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
		q := seal.Quarantine(time.Second) + node.DeposedFor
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
				require.Less(t, time.Since(start), node.DeposedFor)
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
		time.Sleep(2 * sentinel.EndpointEvery) // a connection is left to ask by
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
	nodes, err := redlock.ParseNodes("redis+endpoint://u:s%40crit@cache/3", "rediss+endpoint://:k@cache:6380?server_name=c", "valkey+endpoint://other")
	require.NoError(t, err)
	opt := locktest.DialerOf(nodes[0]).(*sentinel.Group).Endpoint.(*redisconn.Dialer).Options
	require.Equal(t, []any{"cache:6379", "u", "s@crit", 3}, []any{opt.Addr, opt.Username, opt.Password, opt.DB})
	require.Equal(t, "redis+endpoint://cache:6379/3", nodes[0].String())
	require.Equal(t, "c", locktest.DialerOf(nodes[1]).(*sentinel.Group).Endpoint.(*redisconn.Dialer).Options.TLSConfig.ServerName)
	_, err = redlock.New([]redlock.Node{nodes[2], redlock.Master(&redis.Options{Addr: "other:6379"})})
	require.ErrorIs(t, err, redlock.ErrConfig, "one address, listed twice")
	for _, url := range []string{"redis+endpoint://", "redis+endpoint://a,b", "redis+endpoint://h?secret=1", "redis+endpoint://u:secret@h:0"} {
		_, err := redlock.ParseNodes(url)
		require.ErrorIs(t, err, redlock.ErrConfig, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
	require.ErrorContains(t, locktest.ErrorOf(redlock.Endpoint(nil)), "nil options")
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
		q := seal.Quarantine(time.Second) + node.DeposedFor
		for range 3 {
			_, _ = plain.TryAcquire(t.Context(), "y") // seals first
			require.InDelta(t, q.Seconds(), locktest.TimeToAcquire(t, p.A, "x").Seconds(), 1)
			for range 30 {
				require.Less(t, locktest.TimeToAcquire(t, plain, "x"), time.Second)
				require.Less(t, locktest.TimeToAcquire(t, p.A, "x"), time.Second)
				time.Sleep(time.Second)
			}
			p.Heir.Forget()
			p.Heir.Demote()
			p.Heir.Promote()
		}
	})
}

// Who sealed the successor knows of it, also if it has never voted there.
func TestEndpointRemembersWhatItSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")
		p.Promote()
		p.One.Lead(p.Heir)
		p.Old.Reset()
		_, err := p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		time.Sleep(time.Second)
		p.Two.Lead(p.Heir)
		held, err := p.B.Acquire(t.Context(), "x")
		require.NoError(t, err)
		p.One.Lead(p.Old)
		p.Heir.Reset()
		_, err = p.A.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NoError(t, held.Release(t.Context()))
	})
}
