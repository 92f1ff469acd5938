package nodes_test

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the quarantine of a Sentinel group's master, which counts from its failover.

const (
	shortQuarantine = 12100 * time.Millisecond
	longQuarantine  = 24100 * time.Millisecond
)

// agedGroup is a sealed master and its replica, which have run for an hour without a client.
type agedGroup struct {
	*testing.T
	*locktest.FakeGroup
	old, heir *memnode.Node
}

func newAgedGroup(t *testing.T) agedGroup {
	mems := locktest.MemNodes(2)
	g := agedGroup{t, locktest.NewFakeGroup(mems).Names(0, 1), mems[0], mems[1]}
	g.heir.Follow(g.old, locktest.FakeAddr(1))
	operator := g.client()
	require.NoError(t, errors.Join(operator.InitForce(t.Context()), operator.Close()))
	time.Sleep(time.Hour)
	return g
}

func (g agedGroup) client() *redlock.Locker {
	return locktest.OverGroup(g.T, g.FakeGroup, locktest.NoLog, redlock.WithMaxTTL(10*time.Second))
}

// failOver replaces the old master, which has crashed, and lets some time pass.
func (g agedGroup) failOver(ago time.Duration) {
	g.heir.TakeOver(g.old.Snapshot())
	g.old.Kill()
	g.Names(1, 2).Now()
	time.Sleep(ago)
}

// The time since a failover counts towards the new master's quarantine, unless data may have been lost later or the time
// is unknown. Check, RetryAfter and the time to acquire agree on what is left.
func TestQuarantineCountsFromTheFailover(t *testing.T) {
	for name, c := range map[string]struct {
		event func(g agedGroup)
		want  time.Duration
	}{
		"at the failover":        {func(g agedGroup) { g.failOver(0) }, longQuarantine},
		"10 s later":             {func(g agedGroup) { g.failOver(10 * time.Second) }, longQuarantine - 9800*time.Millisecond},
		"20 s later":             {func(g agedGroup) { g.failOver(20 * time.Second) }, longQuarantine - 19600*time.Millisecond},
		"a minute later":         {func(g agedGroup) { g.failOver(time.Minute) }, 0},
		"a flush":                {func(g agedGroup) { g.old.Flush() }, shortQuarantine},
		"a restart":              {func(g agedGroup) { g.old.Forget() }, longQuarantine},
		"a minute after that":    {func(g agedGroup) { g.old.Forget(); time.Sleep(time.Minute) }, shortQuarantine},
		"the sentinels are new":  {func(g agedGroup) { g.failOver(time.Minute); g.Now() }, longQuarantine},
		"the heir has no seal":   {func(g agedGroup) { g.failOver(time.Minute); g.heir.Flush() }, shortQuarantine},
		"the epoch is no higher": {func(g agedGroup) { g.failOver(time.Minute); g.Names(1, 1) }, shortQuarantine},
		"the heir has restarted": {func(g agedGroup) {
			g.failOver(time.Minute)
			g.heir.Kill()
			g.heir.Start()
			time.Sleep(time.Minute)
		}, shortQuarantine},
		"the heir has evicted": {func(g agedGroup) {
			g.failOver(time.Minute)
			g.heir.SetMaxMemory(1<<20, "volatile-lru")
			g.heir.Put("cached", "", time.Hour)
			g.heir.Evict("cached")
		}, shortQuarantine},
		"the heir was promoted twice": {func(g agedGroup) { g.failOver(time.Minute); g.heir.Promote() }, shortQuarantine},
		"the copied seal is in quarantine": {func(g agedGroup) {
			g.failOver(time.Minute)
			g.heir.Put(backend.QuarantinePrefix+locktest.DefaultPrefix, "1", time.Second)
		}, shortQuarantine},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newAgedGroup(t)
				c.event(g)
				advice := "has passed already"
				if c.want > 0 {
					advice = "does not vote for " + c.want.String()
				}
				require.Contains(t, adviceOf(g.client().Check(t.Context())), advice)

				lease, err := g.client().TryAcquire(t.Context(), "x")
				if c.want == 0 {
					require.NoError(t, err, "not even a try fails")
					require.NoError(t, lease.Release(t.Context()))
					return
				}
				var q *redlock.QuorumError
				require.ErrorAs(t, err, &q)
				require.InDelta(t, c.want, q.RetryAfter, float64(10*time.Millisecond))
				require.InDelta(t, c.want, locktest.TimeToAcquire(t, g.client(), "x"), float64(600*time.Millisecond))
			})
		})
	}
}

func adviceOf(reports []redlock.NodeReport) (all string) {
	for _, f := range reports[0].Findings {
		all += f.Do + "\n"
	}
	return all
}

// The leader of a failover names the new master for a second before SENTINEL MASTER describes it.
func TestANewMasterNeverHasTheAgeOfTheOld(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	testmain.NeedRedis(t)

	g, err := redisproc.StartGroup(t.Context(), "main", 2, 1)
	require.NoError(t, err)
	defer g.Close()
	watch := locktest.NodesOf(locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, silently)).Groups[0]
	time.Sleep(2 * time.Second)

	ordered := time.Now()
	require.NoError(t, g.OrderFailover(t.Context(), 0))
	require.Eventually(t, func() bool {
		report, err := watch.Master(0)
		isNamed := err == nil && report.Addr != g.Master.Addr()
		if isNamed && report.Age > time.Since(ordered) {
			t.Errorf("a master that was promoted within %v has an age of %v", time.Since(ordered), report.Age)
		}
		return isNamed
	}, redisproc.Patience, time.Millisecond)
}

// A released client finds a seal whose quarantine is spared in part, and later one whose quarantine is spared whole.
func TestSparedQuarantinesBesideReleases(t *testing.T) {
	testmain.Long(t)
	const maxTTL = time.Second
	g, program := locktest.StartGroup(t), releases.Command(t)
	released := func(args string) error {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(args)...)
		cmd.Env = append(cmd.Environ(), "REDLOCK_NODES=redis+sentinel://"+strings.Join(g.Addrs(), ",")+"/main",
			"REDLOCK_MAX_TTL=1s", "REDLOCK_TTL=1s", "REDLOCK_NODE_TIMEOUT=300ms", "GORACE=atexit_sleep_ms=0")
		return cmd.Run()
	}

	excludeEachOther := func() {
		l := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, silently, redlock.WithMaxTTL(maxTTL))
		defer l.Close()
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Minute), redlock.WithoutRenewal())
		require.NoError(t, err)
		require.Error(t, released("run --wait 1s x -- true"))
		_ = lease.Release(t.Context()) // a busy machine may have ended the lease, but not its keys
		require.NoError(t, released("run --wait 60s x -- true"))
	}

	time.Sleep(5 * time.Second)
	excludeEachOther()

	require.NoError(t, g.Failover(t.Context()))
	time.Sleep(seal.Quarantine(maxTTL) + 13*time.Second)
	excludeEachOther()
}
