package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the release of a long lock that meets an outage, a restart, a failover or the end of its process.

func holdForLong(t *testing.T, l *redlock.Locker, name string) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), name, redlock.WithTTL(longTTL))
	require.NoError(t, err)
	synctest.Wait()
	return lease
}

// locksOn returns the keys of locks that the servers have.
func locksOn(servers ...*memnode.Node) (keys []string) {
	synctest.Wait()
	for _, n := range servers {
		for _, key := range n.Keys() {
			if strings.Contains(key, "lock:x") && !strings.Contains(key, "redlock:") {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// restartFrom restarts a server with older data.
func restartFrom(n *memnode.Node, saved memnode.Snapshot) {
	n.Kill()
	n.Start()
	n.Restore(saved)
}

func shutDown(ctx context.Context, t *testing.T, l *redlock.Locker) (took time.Duration) {
	t.Helper()
	began := time.Now()
	require.NoError(t, l.Shutdown(ctx))
	return time.Since(began)
}

func TestLongRelease_IsRepeatedAfterEveryRestart(t *testing.T) {
	forEachIdleKind(t, func(s idleService) {
		lease := holdForLong(s.T, s.l, "x")
		saved := make(map[*memnode.Node]memnode.Snapshot)
		s.each(func(n *memnode.Node) { saved[n] = n.Snapshot() })
		require.NoError(s, lease.Release(s.Context()))
		for range 2 {
			time.Sleep(time.Minute)
			s.each(func(n *memnode.Node) { restartFrom(n, saved[n]) })
			require.NotEmpty(s, locksOn(s.mems...), "the restart brings the key back")
			time.Sleep(3 * time.Second)
			require.Empty(s, locksOn(s.mems...))
		}
		time.Sleep(time.Minute)
		require.Zero(s, s.costOf(time.Hour), "and the Locker is idle again")
	})
}

func TestLongRelease_IsNotRepeatedToTheSameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["plain"](t)
		s := idleService{t, l, mems}
		require.NoError(t, l.InitForce(t.Context()))
		for range 100 {
			require.NoError(t, holdForLong(t, l, "x").Release(t.Context()))
		}
		time.Sleep(time.Minute)
		mems[0].Reset()
		require.Less(t, s.costOf(time.Minute), 50)
	})
}

func TestLongRelease_OnlyTheLatestAreRemembered(t *testing.T) {
	testmain.Long(t)
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["plain"](t)
		require.NoError(t, l.InitForce(t.Context()))
		leases := make([]*redlock.Lease, node.MaxReleased+1)
		for i := range leases {
			leases[i] = holdForLong(t, l, fmt.Sprint("x", i))
		}
		saved := mems[0].Snapshot()

		for _, lease := range leases {
			require.NoError(t, lease.Release(t.Context()))
		}
		time.Sleep(time.Minute)

		restartFrom(mems[0], saved)
		time.Sleep(2 * time.Second)
		require.Equal(t, []string{"lock:x0"}, locksOn(mems[0]))
	})
}

func TestShutdown_WaitsForLongDeletesThatCouldBlock(t *testing.T) {
	const maxTTL = 10 * time.Second
	faults := map[string]struct{ begin, end func(*memnode.Node) }{
		"down": {(*memnode.Node).Kill, (*memnode.Node).Start},
		"hung": {(*memnode.Node).Hang, (*memnode.Node).Resume},
		"busy": {
			func(n *memnode.Node) { n.Refuse(backend.Release, errors.New("BUSY Redis is busy running a script")) },
			func(n *memnode.Node) { n.Refuse(backend.Release, nil) },
		},
	}

	for name, fault := range faults {
		for _, c := range []struct {
			nodes, failed        int
			lasts, limit, wanted time.Duration
			staysLocked          bool
		}{
			{nodes: 1, failed: 1, lasts: 3 * time.Second, limit: time.Hour, wanted: 3 * time.Second},
			{nodes: 1, failed: 1, lasts: time.Minute, limit: time.Hour, wanted: maxTTL, staysLocked: true},
			{nodes: 1, failed: 1, lasts: time.Minute, limit: 2 * time.Second, wanted: 2 * time.Second, staysLocked: true},
			{nodes: 3, failed: 1, lasts: time.Minute, limit: time.Hour},
			{nodes: 3, failed: 2, lasts: 3 * time.Second, limit: time.Hour, wanted: 3 * time.Second},
		} {
			t.Run(fmt.Sprint(name, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var log strings.Builder
					mems := locktest.InitialisedNodes(t, c.nodes)
					l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
					lease := holdForLong(t, l, "x")

					for _, n := range mems[:c.failed] {
						fault.begin(n)
						defer time.AfterFunc(c.lasts, func() { fault.end(n) }).Stop()
					}
					_ = lease.Release(t.Context())

					ctx, cancel := context.WithTimeout(t.Context(), c.limit)
					defer cancel()
					require.InDelta(t, c.wanted, shutDown(ctx, t, l), float64(1100*time.Millisecond))
					require.Equal(t, c.staysLocked, strings.Contains(log.String(), "Locker.Break"), log.String())
					if c.lasts < maxTTL {
						require.Less(t, len(locksOn(mems...)), (c.nodes+1)/2, "no majority has the key")
					}
				})
			})
		}
	}
}

func TestShutdown_CountsNoDeadServerAsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[2].Kill()
		l := locktest.OverMem(t, mems, locktest.NoLog)
		lease := holdForLong(t, l, "x")
		mems[1].Kill()
		time.AfterFunc(3*time.Second, mems[1].Start)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		require.InDelta(t, 3*time.Second, shutDown(t.Context(), t, l), float64(time.Second))
		require.Empty(t, locksOn(mems...))
	})
}

func TestShutdown_WaitsForNoOtherDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["plain"](t)
		require.NoError(t, l.InitForce(t.Context()))
		short, err := l.Acquire(t.Context(), "short")
		require.NoError(t, err)
		require.NoError(t, holdForLong(t, l, "x").Release(t.Context()))
		mems[0].Kill()
		require.ErrorIs(t, short.Release(t.Context()), redlock.ErrNoQuorum)
		require.Less(t, shutDown(t.Context(), t, l), time.Second)
	})
}

func TestShutdown_AsksTheSentinelsAfterALongRelease(t *testing.T) {
	for name, c := range map[string]struct {
		sentinels   func(g *locktest.FakeGroup)
		rest        time.Duration
		asks        bool
		takes       time.Duration
		staysLocked bool
	}{
		"no failover":     {sentinels: func(*locktest.FakeGroup) {}, asks: true},
		"one is down":     {sentinels: func(g *locktest.FakeGroup) { g.Cut(2) }, asks: true},
		"one is outdated": {sentinels: func(g *locktest.FakeGroup) { g.Names(1, 0, 2) }, asks: true},
		"an old release":  {sentinels: func(g *locktest.FakeGroup) { g.FailsOver(2) }, rest: time.Minute},
		"it never ends":   {sentinels: func(g *locktest.FakeGroup) { g.FailsOver(2) }, asks: true, takes: 10 * time.Second, staysLocked: true},
		"its leader falls silent": {asks: true, takes: 10 * time.Second, staysLocked: true, sentinels: func(g *locktest.FakeGroup) {
			g.FailsOver(2)
			time.AfterFunc(time.Second, func() { g.Cut(2) })
		}},
		"two are down": {asks: true, takes: 10 * time.Second, staysLocked: true, sentinels: func(g *locktest.FakeGroup) {
			g.Cut(1, 2)
		}},
		"two are down for a while": {asks: true, takes: 2 * time.Second, sentinels: func(g *locktest.FakeGroup) {
			g.Cut(1, 2)
			time.AfterFunc(2*time.Second, func() { g.Names(0, 1, 1) })
		}},
		"two are late": {asks: true, takes: 400 * time.Millisecond, sentinels: func(g *locktest.FakeGroup) {
			g.Delay(300*time.Millisecond, 1, 2)
		}},
		"one hangs": {asks: true, takes: 100 * time.Millisecond, sentinels: func(g *locktest.FakeGroup) {
			g.Delay(time.Hour, 2)
		}},
		"one hangs, and one restarts": {asks: true, takes: 3150 * time.Millisecond, sentinels: func(g *locktest.FakeGroup) {
			g.Delay(time.Hour, 2)
			g.Cut(1)
			time.AfterFunc(time.Second, func() { g.Names(0, 1, 1) })
		}},
		"it is abandoned": {asks: true, takes: 2 * time.Second, sentinels: func(g *locktest.FakeGroup) {
			g.FailsOver(2)
			time.AfterFunc(2*time.Second, func() { g.Names(0, 1) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				g := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
				l := locktest.OverGroup(t, g, redlock.WithMaxTTL(10*time.Second), redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
				require.NoError(t, l.InitForce(t.Context()))
				require.NoError(t, holdForLong(t, l, "x").Release(t.Context()))
				time.Sleep(2*time.Second + c.rest)

				c.sentinels(g)
				before := g.Asked()
				require.InDelta(t, c.takes, shutDown(t.Context(), t, l), float64(100*time.Millisecond))
				require.Equal(t, c.asks, g.Asked() > before)
				if c.takes == 0 {
					require.LessOrEqual(t, g.Asked()-before, 3, "each is asked once")
				}
				require.Equal(t, c.staysLocked, strings.Contains(log.String(), "Locker.Break"))
			})
		})
	}
}

func TestShutdown_WaitsOnlyForAQuorumOfGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last *locktest.FakeGroup
		var nodes []redlock.Node
		mems, addrs := locktest.MemNodes(3), []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
		for i := range mems {
			last = locktest.NewFakeGroup(mems).Names(i, 1)
			nodes = append(nodes, redlock.NodeOver(&sentinel.Group{Name: fmt.Sprint("g", i), Addrs: addrs, Wire: last}))
		}
		l, err := redlock.New(nodes, silently)
		require.NoError(t, err)
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, holdForLong(t, l, "x").Release(t.Context()))
		time.Sleep(2 * time.Second)

		last.Delay(time.Hour, 1, 2)
		require.Less(t, shutDown(t.Context(), t, l), 10*time.Millisecond)
	})
}

// The lock is nearly always held, so the promoted replica has the key of a holder that then releases on the old master.
func TestABusyLongLockIsNeverBlockedByFailovers(t *testing.T) {
	testmain.Long(t)
	g := locktest.StartGroup(t)
	open := func() *redlock.Locker {
		return locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, silently, redlock.WithMaxTTL(briefMaxTTL), redlock.WithTTL(longTTL))
	}
	require.NoError(t, open().InitForce(t.Context()))

	running, stop := context.WithCancel(t.Context())
	grants := make(chan struct{})
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for range 3 {
		l := open()
		callers.Go(func() {
			for running.Err() == nil {
				_ = l.Do(running, "x", func(ctx context.Context) error {
					select {
					case grants <- struct{}{}:
					default:
					}
					time.Sleep(100 * time.Millisecond)
					return ctx.Err()
				})
			}
		})
	}

	awaitGrants := func(after string) {
		for range 5 {
			select {
			case <-grants:
			case <-time.After(tablePatience):
				require.Fail(t, "the lock is blocked", after)
			}
		}
	}

	awaitGrants("at the start")
	for i := range 10 {
		began := time.Now()
		require.NoError(t, g.Failover(t.Context()))
		awaitGrants(fmt.Sprint("after failover ", i+1))
		t.Logf("failover %d: granted again after %v", i+1, time.Since(began).Round(100*time.Millisecond))
	}
}
