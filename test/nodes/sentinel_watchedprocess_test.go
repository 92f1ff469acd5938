package nodes_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/pods"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the process that a group's sentinels watch: what confirming it costs, and what operators are told.
// test/guards has the scenarios with two holders.

const otherProcess = "is not the process that the sentinels watch"

// onWatchedGroup plays each case in virtual time, on an agedGroup whose sentinels show a run_id.
func onWatchedGroup(t *testing.T, cases map[string]func(g agedGroup)) {
	for name, play := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newAgedGroup(t)
				g.Watches(g.old, 0, 1, 2)
				play(g)
			})
		})
	}
}

// restart restarts the master with its data. The sentinels notice that after some time.
func (g agedGroup) restart(noticed time.Duration) {
	g.old.Kill()
	g.old.Start()
	time.AfterFunc(noticed, func() { g.Watches(g.old, 0, 1, 2) })
}

func (g agedGroup) requireWait(l *redlock.Locker, want time.Duration) {
	g.Helper()
	require.InDelta(g, want.Seconds(), locktest.TimeToAcquire(g.T, l, "x").Seconds(), 1.5)
}

func TestQuarantineCountsFromWhenSentinelsShowTheProcess(t *testing.T) {
	onWatchedGroup(t, map[string]func(g agedGroup){
		"a restart": func(g agedGroup) {
			g.restart(10 * time.Second)
			g.requireWait(g.client(), 10*time.Second+longQuarantine)
		},
		"a restart that an idle Locker sees": func(g agedGroup) {
			l := g.client()
			g.requireWait(l, 0)

			time.Sleep(time.Minute)
			g.restart(10 * time.Second)
			time.Sleep(20*time.Second + longQuarantine)
			g.requireWait(l, 0)
		},
		"a restart, with best effort": func(g agedGroup) {
			g.old.Flush()
			g.restart(10 * time.Second)
			l := locktest.OverGroup(g.T, g.FakeGroup, locktest.NoLog, redlock.WithBestEffort())
			g.requireWait(l, 0)
			require.Contains(g, fmt.Sprint(l.Check(g.Context())), "not all sentinels watch this server")
		},
		"a flush, for a new client": func(g agedGroup) {
			g.old.Flush()
			g.requireWait(g.client(), longQuarantine)
		},
		"a flush, for a client that knows the process": func(g agedGroup) {
			l := g.client()
			g.requireWait(l, 0)

			time.Sleep(time.Minute)
			g.old.Flush()
			g.requireWait(l, shortQuarantine)
		},
		"at a failover": func(g agedGroup) {
			g.failOver(0)
			g.ShowsNoRunID(sentinel.Blank, 0, 1, 2)
			g.requireWait(g.client(), longQuarantine)
		},
		"a minute after a failover": func(g agedGroup) {
			g.failOver(time.Minute)
			g.Watches(g.heir, 0, 1, 2)
			g.requireWait(g.client(), 0)
		},
		"a planned failover": func(g agedGroup) {
			g.heir.TakeOver(g.old.Snapshot())
			g.old.Follow(g.heir, locktest.FakeAddr(0))
			g.Names(1, 2).Now().ShowsNoRunID(sentinel.Blank, 0, 1, 2)
			g.requireWait(g.client(), 0)
			g.requireWait(g.client(), 0) // this one finds the new seal
		},
	})
}

func TestLeasesWhileSentinelsShowAnotherRunIDOrNone(t *testing.T) {
	// survives reports whether a lease outlives an event that comes just before its renewal.
	survives := func(g agedGroup, ttl time.Duration, event func()) bool {
		l := locktest.OverGroup(g.T, g.FakeGroup, locktest.NoLog, redlock.WithKeyPrefix("own:"), redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl))
		lease, err := l.Acquire(g.Context(), "x")
		require.NoError(g, err)

		time.Sleep(ttl * 3 / 10)
		event()
		time.Sleep(2 * time.Minute)
		return lease.Err() == nil
	}

	onWatchedGroup(t, map[string]func(g agedGroup){
		"a restart that is noticed at once": func(g agedGroup) {
			require.True(g, survives(g, 10*time.Second, func() { g.restart(0) }))
		},
		"a restart that is noticed late": func(g agedGroup) {
			require.False(g, survives(g, 10*time.Second, func() { g.restart(5 * time.Second) }))
		},
		"the same with a max TTL of 30 s": func(g agedGroup) {
			require.True(g, survives(g, 30*time.Second, func() { g.restart(11 * time.Second) }))
		},
		"a reset of all sentinels": func(g agedGroup) {
			require.True(g, survives(g, 10*time.Second, func() {
				g.Now().ShowsNoRunID(sentinel.Blank, 0, 1, 2)
				time.Sleep(10 * time.Second)
				g.Watches(g.old, 0, 1, 2)
			}))
		},
		"a failover after which the old master runs on": func(g agedGroup) {
			require.True(g, survives(g, 10*time.Second, func() {
				time.Sleep(time.Second)
				g.heir.TakeOver(g.old.Snapshot())
				g.Names(1, 2).Now().ShowsNoRunID(sentinel.Blank, 0, 1, 2)
				time.Sleep(10 * time.Second)
				g.Watches(g.heir, 0, 1, 2)
			}))
		},
	})
}

// withoutRunID is a group whose servers show no run_id.
type withoutRunID struct{ *locktest.FakeGroup }

func (g withoutRunID) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	conn, err := g.FakeGroup.Dial(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}

	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		err := next(calls, replies)
		for i := range replies {
			if facts := replies[i].Facts; facts != nil {
				facts.RunID = ""
			}
		}
		return err
	}), nil
}

func TestBlindSentinelsAndAMasterAtMaxclients(t *testing.T) {
	// holdThrough returns the error of a lease, and of a try, after a minute in which the master takes no new connection.
	holdThrough := func(g agedGroup, wire sentinel.Wire) (lost, tried error) {
		g.ShowsNoRunID(sentinel.Blind, 0, 1, 2)
		group := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: wire}
		l := locktest.OverAddress(g.T, group, locktest.NoLog)
		lease, err := l.Acquire(g.Context(), "x")
		require.NoError(g, err)

		g.old.RefuseNew(true)
		time.Sleep(time.Minute)
		_, tried = l.TryAcquire(g.Context(), "y")
		return lease.Err(), tried
	}

	onWatchedGroup(t, map[string]func(g agedGroup){
		"a server without a run id needs no new connection": func(g agedGroup) {
			lost, tried := holdThrough(g, withoutRunID{g.FakeGroup})
			require.NoError(g, lost)
			require.NoError(g, tried)
		},
		"any other does, and the error says why": func(g agedGroup) {
			lost, tried := holdThrough(g, g.FakeGroup)
			require.ErrorIs(g, lost, redlock.ErrLost)
			require.ErrorContains(g, tried, "let them log in and run INFO")
		},
	})
}

// If the sentinels show different run IDs for the master, the majority decides, and without one no lock is granted. A
// client still notices another process after the sentinels have stopped showing a run ID.
func TestSentinelsThatWatchDifferentProcesses(t *testing.T) {
	onWatchedGroup(t, map[string]func(g agedGroup){
		"one of three": func(g agedGroup) {
			g.Watches(g.heir, 0)
			report := g.client().Check(g.Context())[0]
			require.Contains(g, fmt.Sprint(report.Findings), "some show "+g.heir.RunID())
			g.requireWait(g.client(), 0)
		},
		"no majority": func(g agedGroup) {
			g.Watches(g.heir, 0).ShowsNoRunID(sentinel.Blank, 1)
			_, err := g.client().TryAcquire(g.Context(), "x")
			require.ErrorContains(g, err, "watch different processes")
			require.NotErrorIs(g, err, redlock.ErrConfig)
		},
		"a reset does not make a client forget its process": func(g agedGroup) {
			l := g.client()
			g.requireWait(l, 0)

			g.ShowsNoRunID(sentinel.Blank, 0, 1, 2)
			time.Sleep(2 * time.Second)
			g.restart(time.Minute)
			_, err := l.Acquire(g.Context(), "x", redlock.WithWait(time.Second))
			require.ErrorContains(g, err, otherProcess)
		},
	})
}

func clientOfPods(t *testing.T, g *pods.Group) *redlock.Locker {
	return locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(g.Options())}, silently, redlock.WithMaxTTL(5*time.Second))
}

// The master's pod is deleted by force, and its processes run on.
func TestAMastersNameMovesToANewPod(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	pods.Isolate(t, func() {
		g := pods.Start(t)
		holder, rival := clientOfPods(t, g), clientOfPods(t, g)
		require.NoError(t, holder.InitForce(t.Context()))
		held, err := holder.Acquire(t.Context(), "x")
		require.NoError(t, err)

		old := g.Master()
		twin := g.Replace(0)
		_, err = rival.Acquire(t.Context(), "x", redlock.WithWait(2*time.Second))
		require.ErrorContains(t, err, otherProcess)
		require.Error(t, rival.Init(t.Context()))
		report := rival.Check(t.Context())[0]
		require.False(t, report.OK)
		require.Contains(t, report.Findings[0].What, otherProcess)
		require.Contains(t, report.Findings[0].Do, "stop the old process")
		require.Zero(t, twin.Server.DBSize(t.Context()).Val(), "no quarantine has begun there")
		require.NoError(t, held.Err())

		old.Stop()
		second, err := rival.Acquire(t.Context(), "x", redlock.WithWait(2*time.Minute))
		require.NoError(t, err)
		require.ErrorIs(t, held.Err(), redlock.ErrLost)
		require.NoError(t, second.Release(t.Context()))
	})
}

// The old pod's sentinel runs on too, with the ID of the new one. When a second sentinel follows the name, each process has
// two sentinels that watch it.
func TestAnOldPodsSentinelMakesNoSecondMajority(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	pods.Isolate(t, func() {
		g := pods.Start(t)
		holder := clientOfPods(t, g)
		require.NoError(t, holder.InitForce(t.Context()))
		held, err := holder.Acquire(t.Context(), "x")
		require.NoError(t, err)

		g.Replace(0)
		g.Pods[1].Stop()
		g.Replace(1)
		second, err := clientOfPods(t, g).Acquire(t.Context(), "x", redlock.WithWait(2*time.Minute))
		require.NoError(t, err)
		require.ErrorIs(t, held.Err(), redlock.ErrLost)
		require.NoError(t, second.Release(t.Context()))
	})
}

func TestALeaseOutlastsAnOutageOfNewConnections(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	var hangs atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if hangs.Load() { // as a name server may
			<-ctx.Done()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	group := redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs(), Dialer: dial})
	l := locktest.OverRealGroup(t, []redlock.Node{group}, silently, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, l.InitForce(t.Context()))
	held, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)

	hangs.Store(true)
	time.Sleep(longQuarantine) // more than a connection, its last confirmation and the lease last together
	require.NoError(t, held.Release(t.Context()))
}

// Such sentinels cannot fail over, but they name a master that works.
func TestSentinelsThatCannotLogInStillNameAMaster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	master := redistest.Start(t, 1, redisproc.Options{})[0]
	tellServer(t, master, "config set requirepass secret")
	for _, s := range g.Sentinels {
		monitor(t, s, "locked", master)
	}

	addrs := g.Addrs()
	nodes, err := redlock.ParseNodes(fmt.Sprintf("redis+sentinel://:secret@%s,%s,%s/locked", addrs[0], addrs[1], addrs[2]))
	require.NoError(t, err)
	l := locktest.OverRealGroup(t, nodes, silently)
	require.NoError(t, l.InitForce(t.Context()))
	lease, err := l.TryAcquire(t.Context(), "x")
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
}
