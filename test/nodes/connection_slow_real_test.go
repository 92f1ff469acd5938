package nodes_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var slowUpTo = flag.Duration("slow.upto", slowReply, "also try delays up to this, in steps of 200 ms, and log whether a lease survives them")

// nodesWith returns the nodes of a real deployment, which connect with the Dialer and the OnConnect in opt.
type nodesWith func(opt redis.Options) []redlock.Node

// startEachKind starts and initialises one real deployment of each kind.
func startEachKind(t *testing.T) map[string]nodesWith {
	servers, group := redistest.Start(t, 2, redisproc.Options{}), locktest.StartGroup(t)
	cluster := locktest.StartCluster(t, 3, 0)
	single := func(node func(*redis.Options) redlock.Node, s *redisproc.Server) nodesWith {
		return func(opt redis.Options) []redlock.Node {
			opt.Addr = s.Addr()
			return []redlock.Node{node(&opt)}
		}
	}
	kinds := map[string]nodesWith{
		"plain": single(redlock.Master, servers[0]), "endpoint": single(redlock.Endpoint, servers[1]),
		"Sentinel": func(opt redis.Options) []redlock.Node {
			return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: group.Name, SentinelAddrs: group.Addrs(), Dialer: opt.Dialer, OnConnect: opt.OnConnect})}
		},
		"Cluster": func(opt redis.Options) []redlock.Node {
			return redlock.Cluster(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: opt.Dialer, OnConnect: opt.OnConnect}, 3)
		},
	}
	for _, nodes := range kinds {
		require.NoError(t, withDefaults(t, nodes(redis.Options{})).InitForce(t.Context()))
	}
	return kinds
}

func withDefaults(t *testing.T, nodes []redlock.Node) *redlock.Locker {
	l, err := redlock.New(nodes, locktest.NoLog)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// faultyNetwork leads the connections of one Locker through a proxy for each address.
type faultyNetwork struct {
	mu      sync.Mutex
	fault   faultproxy.Fault
	proxies map[string]*faultproxy.Proxy
	all     []*faultproxy.Proxy
}

func newFaultyNetwork(t *testing.T) *faultyNetwork {
	n := &faultyNetwork{proxies: make(map[string]*faultproxy.Proxy)}
	t.Cleanup(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, p := range n.all {
			p.Close()
		}
	})
	return n
}

func (n *faultyNetwork) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if n.proxies[addr] == nil {
		p, err := faultproxy.New(addr)
		if err != nil {
			return nil, err
		}
		p.Set(n.fault)
		n.proxies[addr], n.all = p, append(n.all, p)
	}
	return new(net.Dialer).DialContext(ctx, network, n.proxies[addr].Addr())
}

// set gives the connections that are open one fault, and later connections another.
func (n *faultyNetwork) set(open, later faultproxy.Fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.proxies {
		p.Set(open)
	}
	n.fault = later
	clear(n.proxies)
}

// holdForAMinute acquires ten leases whose renewals are evenly spread, calls fault, and returns those lost in a minute.
func holdForAMinute(ctx context.Context, l *redlock.Locker, name string, fault func()) (lost error) {
	var leases [10]*redlock.Lease
	for i := range leases {
		var err error
		if leases[i], err = l.Acquire(ctx, fmt.Sprint(name, i)); err != nil {
			return err
		}
		time.Sleep(locktest.DefaultTTL / 3 / time.Duration(len(leases)))
	}
	fault()
	time.Sleep(time.Minute)
	for _, lease := range leases {
		lost = errors.Join(lost, lease.Err())
	}
	return lost
}

// slowMinute is a fault of the connections to one deployment.
type slowMinute struct {
	name        string
	nodes       nodesWith
	open, later faultproxy.Fault
	lost        error
}

// playSlowMinutes plays all minutes side by side.
func playSlowMinutes(t *testing.T, minutes []*slowMinute) {
	var jobs sync.WaitGroup
	for _, m := range minutes {
		network := newFaultyNetwork(t)
		l := withDefaults(t, m.nodes(redis.Options{Dialer: network.dial}))
		jobs.Go(func() {
			m.lost = holdForAMinute(t.Context(), l, m.name, func() { network.set(m.open, m.later) })
			_ = l.Close()
		})
	}
	jobs.Wait()
}

// All settings are the defaults. The sentinels and all masters of the Cluster have the fault too.
// The test is not parallel, since time that other tests take from it adds to the delays.
func TestRealLeasesLiveThroughASlowMinute(t *testing.T) {
	testmain.Long(t)
	var minutes []*slowMinute
	for kind, nodes := range startEachKind(t) {
		minutes = append(minutes, &slowMinute{name: kind + ", dropped connections", nodes: nodes, open: severed})
		for d := slowReply; d <= *slowUpTo; d += 200 * time.Millisecond {
			down, up := faultproxy.Fault{DelayDown: d}, faultproxy.Fault{DelayUp: d}
			minutes = append(minutes,
				&slowMinute{name: fmt.Sprint(kind, ", replies take ", d), nodes: nodes, open: down, later: down},
				&slowMinute{name: fmt.Sprint(kind, ", requests take ", d), nodes: nodes, open: up, later: up})
		}
	}

	playSlowMinutes(t, minutes)
	for _, m := range minutes {
		if m.open.DelayUp+m.open.DelayDown > slowReply {
			t.Logf("%s: survived: %t", m.name, m.lost == nil)
		} else {
			assert.NoError(t, m.lost, m.name)
		}
	}
}

// Each callback hangs in all calls at first, without a look at its context. Later calls work.
func TestRealLockersOutliveCallbacksThatHang(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	var lockers sync.WaitGroup
	defer lockers.Wait()

	for kind, nodes := range startEachKind(t) {
		for _, callback := range []string{"Dialer", "OnConnect"} {
			var mended atomic.Bool
			hangIn := func(name string) {
				if name == callback && !mended.Load() {
					<-t.Context().Done()
				}
			}
			opt := redis.Options{
				OnConnect: func(context.Context, *redis.Conn) error { hangIn("OnConnect"); return nil },
				Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					hangIn("Dialer")
					return new(net.Dialer).DialContext(ctx, network, addr)
				},
			}

			// One Locker is shut down while its callback hangs. The other one acquires the lock once callbacks work again.
			closed, l := withDefaults(t, nodes(opt)), withDefaults(t, nodes(opt))
			//nolint:testifylint // require is not for other goroutines
			lockers.Go(func() {
				for _, l := range []*redlock.Locker{closed, l} {
					_, err := l.TryAcquire(t.Context(), callback)
					assert.ErrorIs(t, err, redlock.ErrNoQuorum, "%s, %s", kind, callback)
					assert.ErrorContains(t, err, "has not returned", "%s, %s", kind, callback)
				}
				assert.NoError(t, closed.Shutdown(t.Context()))

				mended.Store(true)
				assert.NoError(t, l.Do(t.Context(), callback, func(context.Context) error { return nil }, redlock.WithWait(time.Minute)), "%s, %s", kind, callback)
			})
		}
	}
}
