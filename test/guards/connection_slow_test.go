package guards_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the scenarios in which an answer comes long after the node timeout.

// slowSentinels run each query 4 s after it was sent.
type slowSentinels struct{ *locktest.FakeGroup }

func (s slowSentinels) Ask(ctx context.Context, addr, name string, timeout time.Duration) (sentinel.Report, error) {
	time.Sleep(4 * time.Second)
	return s.FakeGroup.Ask(ctx, addr, name, timeout)
}

func overWire(t *testing.T, wire sentinel.Wire) *redlock.Locker {
	g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: wire}
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(g)}, locktest.NoLog)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// scenarioSlowAge is hazard H11: sentinels name a master anew, and are slow to say for how long they have known it.
func scenarioSlowAge(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1)
		require.NoError(t, overWire(t, f).InitForce(t.Context()))
		time.Sleep(time.Hour)
		l := overWire(t, slowSentinels{f.Now()})
		if locktest.TimeToAcquire(t, l, "x") < locktest.NodesOf(l).Voters[0].Quarantine() {
			violation = "a master that was named anew voted before the leases of a successor had expired"
		}
	})
	return violation
}

// scenarioSlowOldMaster is hazard H12: a renewal's reply comes after the sentinels have named another master.
func scenarioSlowOldMaster(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
		l := overWire(t, f)
		require.NoError(t, l.InitForce(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		until := lease.Until()
		time.Sleep(3 * time.Second)
		f.Mems[0].Delay(4 * time.Second)
		f.Mems[1].Kill()
		time.Sleep(time.Second)
		f.Names(1, 1)
		if <-lease.Context().Done(); lease.Until().After(until) {
			violation = "an old master's reply counted under the confirmation of its successor"
		}
	})
	return violation
}

// scenarioSlowWord is hazard H12: an old master says that it has stepped down. Before that arrives, it is the master
// again and is replaced again.
func scenarioSlowWord(*testing.T) (violation string) {
	members := trust.NewMembership(seal.NewSettings([]string{"group"}, seal.Strict, locktest.DefaultPrefix, time.Second))
	n := trust.NewState(members, trust.Config{Kind: trust.Sentinel})
	a, b := trust.OldMaster{Addr: "a", ID: "1"}, trust.OldMaster{Addr: "b", ID: "2"}
	name := func(m trust.OldMaster) { n.Confirm(trust.Confirmation{Addr: m.Addr, ID: m.ID}, trust.Arrival{}) }
	name(a)
	name(b)
	n.BeginQueries(clock.Instant{})

	name(a)
	name(b)
	n.EndQuery(a, true)

	if stillInDoubt := n.BeginQueries(clock.Instant{Mono: time.Hour}); !slices.Contains(stillInDoubt, a) {
		violation = "an answer from an earlier failover retired a master that may still grant locks"
	}
	return violation
}
