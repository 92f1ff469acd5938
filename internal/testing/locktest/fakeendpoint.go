package locktest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// MovingAddress is an address that fails over, as one client sees it.
type MovingAddress struct {
	mu    sync.Mutex
	leads []*memnode.Node // in turn; nil for nowhere
	delay time.Duration
	dials int
}

// AddressOf returns an address that leads to n.
func AddressOf(n *memnode.Node) *MovingAddress { return &MovingAddress{leads: []*memnode.Node{n}} }

// Lead makes new connections go to each of the servers in turn; nil makes them fail.
func (a *MovingAddress) Lead(servers ...*memnode.Node) {
	a.mu.Lock()
	a.leads = servers
	a.mu.Unlock()
}

// Delay makes each new connection take d.
func (a *MovingAddress) Delay(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.delay = d
}

// Dials returns how many connections were asked for.
func (a *MovingAddress) Dials() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.dials
}

// Node returns the address.
func (*MovingAddress) Node() string { return "cache:6379" }

// DB returns the database, which is 0.
func (*MovingAddress) DB() int { return 0 }

// Dial connects to the server that the address leads to now.
func (a *MovingAddress) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	a.mu.Lock()
	n, delay := a.leads[a.dials%len(a.leads)], a.delay
	a.dials++
	a.mu.Unlock()
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if n == nil {
		return nil, errors.New("no route to host")
	}
	return n.Dialer().Dial(ctx, timeout)
}

// OverEndpoint makes a Locker over one endpoint, with a max TTL of a second.
func OverEndpoint(t *testing.T, a backend.Dialer, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(sentinel.Endpoint{Dialer: a})}, append([]redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Promotion is an address whose server, old, has a copy, heir, which is promoted.
type Promotion struct {
	Old, Heir *memnode.Node
	One, Two  *MovingAddress // as two clients see it
	A, B      *redlock.Locker
}

// NewPromotion makes the two servers and their clients, before the failover.
func NewPromotion(t *testing.T, opts ...redlock.Option) *Promotion {
	t.Helper()
	p := &Promotion{Old: memnode.New("old", nil), Heir: memnode.New("heir", nil)}
	p.Heir.Demote()
	p.One, p.Two = AddressOf(p.Old), AddressOf(p.Old)
	p.A, p.B = OverEndpoint(t, p.One, opts...), OverEndpoint(t, p.Two, opts...)
	require.NoError(t, p.A.InitForce(t.Context()))
	return p
}

// OverAddress makes a Locker with the default settings over one address.
func OverAddress(t *testing.T, a backend.Dialer, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(a)}, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// NewAddress is like NewPromotion, with the Lockers of OverAddress. The heir is no replica before Replicate.
func NewAddress(t *testing.T) *Promotion {
	t.Helper()
	p := &Promotion{Old: memnode.New("old", nil), Heir: memnode.New("heir", nil)}
	p.One, p.Two = AddressOf(p.Old), AddressOf(p.Old)
	p.A, p.B = OverAddress(t, p.One), OverAddress(t, p.Two)
	operator := OverAddress(t, p.Old.Dialer())
	require.NoError(t, operator.InitForce(t.Context()))
	require.NoError(t, operator.Close())
	return p
}

// Replicate makes the heir the first replica of the old master.
func (p *Promotion) Replicate() *Promotion {
	p.Old.BackUp()
	p.Heir.Follow(p.Old, "heir:6379")
	return p
}

// FailOver promotes the replica, and leads both clients there. The old master runs on.
func (p *Promotion) FailOver() {
	p.Heir.TakeOver(p.Old.Snapshot())
	p.Old.DropReplicas()
	p.One.Lead(p.Heir)
	p.Two.Lead(p.Heir)
}

// Promote copies the old master to the replica, and promotes the replica.
func (p *Promotion) Promote() {
	p.Heir.Restore(p.Old.Snapshot())
	p.Heir.Promote()
}

// TimeToAcquire says how long it takes to get a name.
func TimeToAcquire(t *testing.T, l *redlock.Locker, name string) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	start := time.Now()
	lease, err := l.Acquire(ctx, name)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
	return time.Since(start)
}
