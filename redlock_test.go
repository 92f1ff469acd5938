package redlock

import (
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/admin/check"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// memNodes makes n in-memory nodes.
func memNodes(n int) []*memnode.Node {
	var nodes []*memnode.Node
	for i := range n {
		nodes = append(nodes, memnode.New(fmt.Sprint("mem", i), nil))
	}
	return nodes
}

// newMemLocker makes a Locker over in-memory nodes, which ends with the test.
func newMemLocker(t *testing.T, mems []*memnode.Node, opts ...Option) *Locker {
	t.Helper()
	var nodes []Node
	for _, m := range mems {
		nodes = append(nodes, NodeOver(m.Dialer()))
	}
	l, err := New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// findingsText returns the findings of one severity, as text.
func findingsText(r NodeReport, s Severity) string {
	var b strings.Builder
	for _, f := range r.Findings {
		if f.Severity == s {
			fmt.Fprintf(&b, "%s -> %s\n", f.What, f.Do)
		}
	}
	return b.String()
}

// The default TTL follows a shorter max TTL, so that setting only the max TTL gives no long leases.
func TestAShortMaxTTLShortensTheDefaultTTL(t *testing.T) {
	for _, d := range []time.Duration{seal.MinTTL, 2 * time.Second, time.Minute} {
		l, err := New([]Node{Master(&redis.Options{Addr: "a:1"})}, WithMaxTTL(d))
		require.NoError(t, err)
		require.Equal(t, min(d, defaultTTL), l.settings.lock.ttl)
		require.NoError(t, l.Close())
	}
	l, err := New([]Node{Master(&redis.Options{Addr: "a:1"})}, WithMaxTTL(2*time.Second), WithTTL(10*time.Second))
	require.NoError(t, err)
	require.Equal(t, 10*time.Second, l.settings.lock.ttl, "this one was asked for")
	require.Equal(t, 200*time.Millisecond, l.settings.nodeTimeout, "a round must fit into the max TTL")
	require.NoError(t, l.Close())
	_, err = New([]Node{Master(&redis.Options{Addr: "a:1"})}, WithTTL(time.Hour), WithDrift(Drift{Fixed: time.Minute}))
	require.ErrorContains(t, err, "max TTL 10s: must be longer than the allowance for clock drift")
}

// A server's version and mode decide whether it votes, and what Check reports.
func TestServerVersionAndModeDecideTheVote(t *testing.T) {
	for name, c := range map[string]struct{ version, kind, mode, warns string }{
		"5.0":             {"5.0.14", "", "standalone", "older than 6.2"},
		"6.0":             {"6.0.16", "", "standalone", "older than 6.2"},
		"6.2":             {"6.2.14", "", "standalone", ""},
		"7.2":             {"7.2.5", "", "cluster", ""},
		"8.0":             {"8.0.2", "", "sentinel", ""},
		"Valkey":          {"7.2.4", "valkey 8.0.1", "standalone", ""},
		"Valkey, member":  {"7.2.4", "valkey 8.1.0", "cluster", ""},
		"Valkey, guard":   {"7.2.4", "valkey 8.1.0", "sentinel", ""},
		"Valkey, compat":  {"7.2.4", "valkey 9.0.0", "cluster", ""},
		"Valkey alone":    {"9.0.0", "valkey 9.0.0", "cluster", ""},
		"says little":     {"", "", "", "no redis_version"},
		"another old one": {"5.0.0", "other 1.2", "", "other 1.2 version 5.0.0 is older"},
	} {
		t.Run(name, func(t *testing.T) {
			f := &backend.Facts{GoodReplicas: -1, Policy: "noeviction", Version: c.version, Kind: c.kind, Mode: c.mode}
			members := trust.NewMembership(seal.NewSettings([]string{"node"}, seal.Strict, defaultPrefix, time.Second))
			n := trust.NewState(members, trust.Config{Name: "node"})
			reply := &backend.Reply{Code: backend.OK, Facts: f, Master: true, Replid: "r"}
			err := n.HelloError(reply)
			switch c.mode {
			case "cluster":
				require.ErrorIs(t, err, ErrConfig)
				require.ErrorContains(t, err, "member of a Redis Cluster")
			case "sentinel":
				require.ErrorIs(t, err, ErrConfig)
				require.ErrorContains(t, err, "is a Sentinel")
			default:
				require.NoError(t, err)
			}
			n = trust.NewState(members, trust.Config{Name: "node", ClusterVotes: 3})
			if c.mode == "cluster" {
				require.NoError(t, n.HelloError(reply), "as a vote of a Cluster")
			} else {
				require.Error(t, n.HelloError(reply))
			}

			l := newMemLocker(t, memNodes(1))
			r := check.Report{OK: true}
			check.Server(l.nodes, &r, 0, reply)
			if c.warns == "" {
				require.Empty(t, findingsText(reportOf(r), Warning))
			} else {
				require.Contains(t, findingsText(reportOf(r), Warning), c.warns)
			}
		})
	}
}

// The weights are fixed, since two versions of this library that differ here would grant one lock in two groups.
func TestShardWeightNeverChanges(t *testing.T) {
	seed := fnv64(groupNameOf([]string{"tcp 10.0.0.2:6379", "tcp 10.0.0.1:6379", "tcp 10.0.0.3:6379"}))
	require.Equal(t, seed, fnv64(groupNameOf([]string{"tcp 10.0.0.3:6379", "tcp 10.0.0.2:6379", "tcp 10.0.0.1:6379"})))
	require.Equal(t, uint64(0xaf158147ec5471d0), seed)
	require.Equal(t, uint64(0x7a5c540131d1a322), shardWeight(seed, "order:1"))
	require.Equal(t, uint64(0x8264a9fa11d9c514), shardWeight(seed, "재고:7"))
}

// jumpClock is the machine's clock, which a test sets ahead.
type jumpClock struct{ ahead atomic.Int64 }

func (c *jumpClock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (*jumpClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// The next holder must never have the lease while the old holder's Context is live. The waiter that is woken may only
// just have entered the line.
func TestHandOverEndsTheOldContextFirst(t *testing.T) {
	l := newMemLocker(t, memNodes(3))
	require.NoError(t, l.InitForce(t.Context()))

	for range 20 {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		old := lease.Context()
		driver := lease.hold.driver
		caller := waiters.CallerData[*leaseDriver, *lockSettings]{Options: &l.settings.lock}
		first := l.lines.Enter("x", nil, waiters.Want{Locks: 1}, caller)
		second := l.lines.Enter("x", nil, waiters.Want{Locks: 1}, caller)
		require.Nil(t, l.lines.Exit(first, false))

		driver.mu.Lock()
		next := driver.handOver(clock.Read(l.settings.clock))
		select {
		case <-old.Done():
		default:
			t.Error("the lease is another's, and the old Context is open")
		}
		driver.mu.Unlock()
		require.Same(t, second, next)

		var wg sync.WaitGroup
		wg.Go(func() { driver.wakeNextWaiter(next) })
		got := l.lines.NextMove(second).HandedLease
		wg.Wait()
		require.Same(t, driver, got.Lease)
		require.Nil(t, l.lines.Exit(second, true))
		driver.declineHandOver()
	}
}

// If many leases expire at once, the scheduler ends all of them before it deletes any keys: their Contexts must not
// wait for deletes to nodes that do not answer.
func TestLeasesEndBeforeAnyIsFreed(t *testing.T) {
	c := &jumpClock{}
	l := newMemLocker(t, memNodes(3), WithClock(c), WithLogger(slog.New(slog.DiscardHandler)))
	require.NoError(t, l.InitForce(t.Context()))

	var held []*Lease
	for i := range 2 * schedule.TicksAtOnce {
		lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
		require.NoError(t, err)
		lease.Context()
		held = append(held, lease)
	}

	c.ahead.Store(int64(time.Minute))
	voter := (*sync.Mutex)(reflect.ValueOf(l.nodes.Voters[0]).Elem().FieldByName("mu").Addr().UnsafePointer())
	voter.Lock() // blocks every goroutine that sends a delete
	go l.sched.Fire()

	late := time.After(10 * time.Second)
	ended := 0
	for _, lease := range held {
		select {
		case <-lease.Context().Done():
			ended++
		case <-late:
		}
	}
	voter.Unlock()
	require.Len(t, held, ended, "the others waited for a delete")
}

// A timer that has fired is not used again: its time may still be in the channel.
func TestTimersThatFiredAreNotUsedAgain(t *testing.T) {
	l := newMemLocker(t, memNodes(1))
	fired := l.getTimer(0)
	<-fired.C
	l.putTimer(fired)
	require.NotSame(t, fired, l.getTimer(time.Hour))
}

// A release just before an Extend takes the mutex must not leave it waiting for a round that is never sent.
func TestAReleasedLeaseBeginsNoExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newMemLocker(t, memNodes(3))
		require.NoError(t, l.InitForce(t.Context()))
		lease, err := l.Acquire(t.Context(), "a")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		sent, done := lease.hold.driver.beginExtend(time.Second, lease.hold.gen)
		require.False(t, sent)
		require.Nil(t, done)
	})
}
