package nodes_test

import (
	"cmp"
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file has leases whose TTL is above the max TTL, on real servers.

const (
	longTTL     = 10 * time.Minute
	briefMaxTTL = 2 * time.Second
)

// awaitLongKey waits until each server has the lease's key, with most of longTTL.
func awaitLongKey(t *testing.T, lease *redlock.Lease, servers ...*redisproc.Server) {
	t.Helper()
	for _, s := range servers {
		admin, key := redistest.Admin(t, s), "lock:"+lease.Names()[0]
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.Equal(c, lease.Token(), admin.Get(t.Context(), key).Val())
			require.Greater(c, admin.PTTL(t.Context(), key).Val(), longTTL/2)
		}, 10*time.Second, 20*time.Millisecond)
	}
}

func nodesOfServers(t *testing.T, servers []*redisproc.Server) []redlock.Node {
	t.Helper()
	var addresses []string
	for _, s := range servers {
		addresses = append(addresses, s.Addr())
	}
	nodes, err := redlock.ParseNodes(addresses...)
	require.NoError(t, err)
	return nodes
}

var restartsWithDefaults = flag.Bool("restart.defaults", false, "play the rolling restart of a long lease with the default max TTL and node timeout")

// Each server restarts empty once the one before votes again.
func TestALongLeaseHasOneHolderThroughARollingRestart(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	maxTTL, timeout := briefMaxTTL, locktest.RealTimeout
	if *restartsWithDefaults {
		maxTTL, timeout = 0, 0
	}
	servers := redistest.Start(t, 3, redisproc.Options{})
	opts := []redlock.Option{redlock.WithMaxTTL(maxTTL), redlock.WithNodeTimeout(timeout), locktest.NoLog}
	holder, rival := locktest.OverServers(t, servers, opts...), locktest.OverServers(t, servers, opts...)
	require.NoError(t, holder.InitForce(t.Context()))

	// The holder has a lease of each kind, and the rival waits for both locks.
	var leases []*redlock.Lease
	granted := make(chan error, 2)
	for name, renewal := range map[string]redlock.LockOption{"renewed": redlock.WithRenewal(), "refreshed": redlock.WithoutRenewal()} {
		lease, err := holder.Acquire(t.Context(), name, redlock.WithTTL(longTTL), renewal)
		require.NoError(t, err)
		awaitLongKey(t, lease, servers...)
		leases = append(leases, lease)
		go func() {
			_, err := rival.Acquire(t.Context(), name, redlock.WithWait(longTTL/2))
			granted <- err
		}()
	}

	for i, s := range servers {
		require.NoError(t, s.Restart(t.Context(), true))
		require.Never(t, func() bool { return len(granted) > 0 }, seal.Quarantine(cmp.Or(maxTTL, 10*time.Second)), 100*time.Millisecond)
		require.Eventually(t, func() bool { return holder.Health(t.Context()).Nodes[i].Err == nil }, 30*time.Second, 100*time.Millisecond)
	}
	require.Empty(t, granted)

	for _, lease := range leases {
		awaitLongKey(t, lease, servers...)
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, <-granted)
	}
}

// A change ends a long lease like any other. The keys are no tickets, and stay until they are released or broken.
func TestAChangeEndsALongLease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, change := range map[string]func(*testing.T, []*redisproc.Server) (*redlock.Locker, error){
		"Reseal": func(t *testing.T, servers []*redisproc.Server) (*redlock.Locker, error) {
			l := locktest.OverServers(t, servers[:3], redlock.WithMaxTTL(briefMaxTTL+time.Millisecond), locktest.NoLog)
			return l, l.Reseal(t.Context())
		},
		"Reconfigure": func(t *testing.T, servers []*redisproc.Server) (*redlock.Locker, error) {
			l := locktest.OverServers(t, servers[1:], redlock.WithMaxTTL(briefMaxTTL), redlock.WithListVersion(1), locktest.NoLog)
			return l, l.Reconfigure(t.Context(), nodesOfServers(t, servers[:3]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			servers := redistest.Start(t, 4, redisproc.Options{})
			hold := func(name string) (*redlock.Locker, *redlock.Lease) {
				l := locktest.OverServers(t, servers[:3], redlock.WithMaxTTL(briefMaxTTL), locktest.NoLog)
				require.NoError(t, l.InitForce(t.Context()))
				lease, err := l.Acquire(t.Context(), name, redlock.WithTTL(longTTL))
				require.NoError(t, err)
				awaitLongKey(t, lease, servers[:3]...)
				return l, lease
			}
			_, held := hold("held")
			crashes, left := hold("left")
			require.NoError(t, crashes.Close())

			next, err := change(t, servers)
			require.NoError(t, err)
			acquire := func(name string, wait time.Duration) error {
				_, err := next.Acquire(t.Context(), name, redlock.WithWait(wait))
				return err
			}

			require.NoError(t, acquire("free", time.Minute))
			require.ErrorIs(t, held.Err(), redlock.ErrLost)
			require.ErrorIs(t, acquire("held", time.Second), redlock.ErrHeld)
			require.ErrorIs(t, acquire("left", 0), redlock.ErrHeld)

			require.ErrorIs(t, held.Release(t.Context()), redlock.ErrLost)
			require.NoError(t, acquire("held", 10*time.Second))
			require.NoError(t, next.Break(t.Context(), "left", left.Token()))
			require.NoError(t, acquire("left", 10*time.Second))
		})
	}
}
