package redlock

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// movingAddress is an address that fails over, as one client sees it.
type movingAddress struct {
	mu    sync.Mutex
	leads *memnode.Node // nil for nowhere
}

func (a *movingAddress) lead(n *memnode.Node) {
	a.mu.Lock()
	a.leads = n
	a.mu.Unlock()
}

func (*movingAddress) Node() string { return "cache:6379" }
func (*movingAddress) DB() int      { return 0 }

func (a *movingAddress) Dial(timeout time.Duration) (backend.Conn, error) {
	a.mu.Lock()
	n := a.leads
	a.mu.Unlock()
	if n == nil {
		return nil, errors.New("no route to host")
	}
	return n.Dialer().Dial(timeout)
}

func overEndpoint(t *testing.T, a *movingAddress, opts ...Option) *Locker {
	t.Helper()
	l, err := New([]Node{NodeOver(&sentinel.Group{Name: a.Node(), Addrs: []string{a.Node()}, Database: a.DB(), Endpoint: a})}, append([]Option{WithMaxTTL(time.Second), WithTTL(time.Second)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// promotion is an address whose server, old, has a copy, heir, which is promoted.
type promotion struct {
	old, heir *memnode.Node
	one, two  *movingAddress // as two clients see it
	a, b      *Locker
}

func newPromotion(t *testing.T, opts ...Option) *promotion {
	t.Helper()
	p := &promotion{old: memnode.New("old", nil), heir: memnode.New("heir", nil)}
	p.heir.Demote()
	p.one, p.two = &movingAddress{leads: p.old}, &movingAddress{leads: p.old}
	p.a, p.b = overEndpoint(t, p.one, opts...), overEndpoint(t, p.two, opts...)
	require.NoError(t, p.a.Init(t.Context()))
	return p
}

func (p *promotion) promote() {
	p.heir.Restore(p.old.Snapshot())
	p.heir.Promote()
}

// within says how long it takes to get a name.
func within(t *testing.T, l *Locker, name string) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	start := time.Now()
	lease, err := l.Acquire(ctx, name)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	return time.Since(start)
}

// TestEndpointFailsOver: the time without locks is that of a Sentinel group, also after a
// plain restart.
func TestEndpointFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		require.Less(t, within(t, p.a, "x"), time.Second)
		require.Less(t, within(t, p.b, "x"), time.Second)
		p.promote()
		p.one.lead(p.heir)
		p.two.lead(p.heir)
		p.old.Kill()
		q := seal.Quarantine(time.Second) + node.DeposedFor
		require.InDelta(t, q.Seconds(), within(t, p.a, "x").Seconds(), 1)
		require.Less(t, within(t, p.b, "x"), time.Second)
		p.heir.Kill()
		p.heir.Start()
		require.InDelta(t, q.Seconds(), within(t, p.b, "x").Seconds(), 1)
		require.Less(t, within(t, overEndpoint(t, p.one), "x"), time.Second, "who comes later finds the seal")
	})
}

// storySilentReplica is a cut through everything: on the old master's side the address goes
// on leading there. Only its replica, which was promoted on the other side, is missing.
func storySilentReplica(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		within(t, p.a, "warm")
		within(t, p.b, "warm")
		p.old.Cut(true)
		p.promote()
		p.two.lead(p.heir)
		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(100 * time.Millisecond) {
			first, err := p.a.TryAcquire(t.Context(), "x", WithoutRenewal())
			if err == nil {
				defer func() { _ = first.Release(t.Context()) }()
			}
			second, err := p.b.TryAcquire(t.Context(), "x")
			if err != nil {
				continue
			}
			if first != nil && first.Err() == nil {
				sin = "a promoted replica and its old master gave away one name"
			}
			require.NoError(t, second.Release(t.Context()))
		}
	})
	return sin
}

// storyLedBack is an address that leads to the promoted replica for a while and then back to
// the old master, which nobody stopped.
func storyLedBack(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		within(t, p.a, "warm")
		p.promote()
		p.one.lead(p.heir)
		p.two.lead(p.heir)
		p.old.Reset()
		within(t, p.a, "warm")
		held, err := p.b.Acquire(t.Context(), "x", WithoutRenewal())
		require.NoError(t, err)
		p.one.lead(p.old)
		p.heir.Reset()
		second, err := p.a.TryAcquire(t.Context(), "x")
		if err == nil {
			if held.Err() == nil {
				sin = "an old master to which the address leads back gave away what its successor had given"
			}
			require.NoError(t, second.Release(t.Context()))
		}
		_ = held.Release(t.Context()) // on whichever server
	})
	return sin
}

// A client that keeps its connection to the old master leaves it, whether its new ones lead
// to the successor or nowhere, and nothing counts there meanwhile that the successor gives.
func TestEndpointLeavesTheOldMaster(t *testing.T) {
	for name, leads := range map[string]bool{"the address leads on": true, "it leads nowhere": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPromotion(t)
				held, err := p.a.Acquire(t.Context(), "x")
				require.NoError(t, err)
				p.promote()
				p.two.lead(p.heir)
				p.one.lead(nil)
				if leads {
					p.one.lead(p.heir)
				}
				start := time.Now()
				<-held.Context().Done()
				require.Less(t, time.Since(start), node.DeposedFor)
				require.ErrorIs(t, held.Err(), ErrLost)
				within(t, p.b, "x")
			})
		})
	}
}

// A failover by hand, after which the old master knows that it is none any more, ends no lease.
func TestEndpointKeepsALeaseWhereTheOldMasterStandsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		held, err := p.a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		time.Sleep(2 * sentinel.EndpointEvery) // a connection is left to ask by
		p.promote()
		p.old.Demote()
		p.one.lead(p.heir)
		p.two.lead(p.heir)
		within(t, p.b, "y")
		require.NoError(t, held.Err())
		require.NoError(t, held.Release(t.Context()))
	})
}

func TestParseEndpoint(t *testing.T) {
	nodes, err := ParseNodes("redis+endpoint://u:s%40crit@cache/3", "rediss+endpoint://:k@cache:6380?server_name=c", "valkey+endpoint://other")
	require.NoError(t, err)
	opt := dialerOf(nodes[0]).(*sentinel.Group).Endpoint.(*redisconn.Dialer).Options
	require.Equal(t, []any{"cache:6379", "u", "s@crit", 3}, []any{opt.Addr, opt.Username, opt.Password, opt.DB})
	require.Equal(t, "redis+endpoint://cache:6379/3", nodes[0].String())
	require.Equal(t, "c", dialerOf(nodes[1]).(*sentinel.Group).Endpoint.(*redisconn.Dialer).Options.TLSConfig.ServerName)
	_, err = New([]Node{nodes[2], Master(&redis.Options{Addr: "other:6379"})})
	require.ErrorIs(t, err, ErrConfig, "one address, listed twice")
	for _, url := range []string{"redis+endpoint://", "redis+endpoint://a,b", "redis+endpoint://h?secret=1", "redis+endpoint://u:secret@h:0"} {
		_, err := ParseNodes(url)
		require.ErrorIs(t, err, ErrConfig, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
	require.ErrorContains(t, errorOf(Endpoint(nil)), "nil options")
}

// Clients that still list the address as a plain master lock the same names, and neither kind
// keeps the other from voting after a failover.
func TestEndpointBesideClientsThatListAMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		plain, err := New([]Node{NodeOver(p.two)}, WithMaxTTL(time.Second), WithTTL(time.Second))
		require.NoError(t, err)
		defer func() { _ = plain.Close() }()
		for _, who := range [][2]*Locker{{p.a, plain}, {plain, p.a}} {
			held, err := who[0].Acquire(t.Context(), "x")
			require.NoError(t, err)
			_, err = who[1].TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, ErrHeld)
			require.NoError(t, held.Release(t.Context()))
		}
		p.promote()
		p.one.lead(p.heir)
		p.two.lead(p.heir)
		p.old.Kill()
		q := seal.Quarantine(time.Second) + node.DeposedFor
		for range 3 {
			_, _ = plain.TryAcquire(t.Context(), "y") // seals first
			require.InDelta(t, q.Seconds(), within(t, p.a, "x").Seconds(), 1)
			for range 30 {
				require.Less(t, within(t, plain, "x"), time.Second)
				require.Less(t, within(t, p.a, "x"), time.Second)
				time.Sleep(time.Second)
			}
			p.heir.Forget()
			p.heir.Demote()
			p.heir.Promote()
		}
	})
}

// Who sealed the successor knows of it, also if it has never voted there.
func TestEndpointRemembersWhatItSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPromotion(t)
		within(t, p.a, "warm")
		p.promote()
		p.one.lead(p.heir)
		p.old.Reset()
		_, err := p.a.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrQuarantined)
		time.Sleep(time.Second)
		p.two.lead(p.heir)
		held, err := p.b.Acquire(t.Context(), "x")
		require.NoError(t, err)
		p.one.lead(p.old)
		p.heir.Reset()
		_, err = p.a.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, ErrQuarantined)
		require.NoError(t, held.Release(t.Context()))
	})
}
