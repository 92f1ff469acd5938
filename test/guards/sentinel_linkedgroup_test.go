package guards_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is a sentinel of another group that has got an old address of one of ours, and has met ours there (hazard H44).

// linkedGroups is our three sentinels, which name server 0, beside five that name server 1 in the same epoch.
type linkedGroups struct {
	*locktest.FakeGroup
	haveMet atomic.Bool // ours and the first of the others list each other
	areDown atomic.Bool // ours refuse connections
}

var (
	ourSentinels   = []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
	otherSentinels = []string{"other0:26379", "other1:26379", "other2:26379", "other3:26379", "other4:26379"}
)

// Ask lets two of our sentinels answer last, so that the others could be a majority first.
func (g *linkedGroups) Ask(_ context.Context, addr, _ string, _ time.Duration) (sentinel.Report, error) {
	if slices.Contains(ourSentinels[1:], addr) {
		time.Sleep(2 * time.Millisecond)
	}
	if slices.Contains(ourSentinels, addr) && g.areDown.Load() {
		return sentinel.Report{}, errors.New("connection refused")
	}

	report := sentinel.Report{ID: addr, Known: true, Master: locktest.FakeAddr(0), Epoch: 1, Age: time.Hour}
	if slices.Contains(otherSentinels, addr) {
		report.Master = locktest.FakeAddr(1)
	}
	for _, peer := range g.listedBy(addr) {
		if peer != addr {
			report.AddPeer(peer, peer)
		}
	}
	return report, nil
}

// listedBy returns the sentinel at addr, and all that it knows.
func (g *linkedGroups) listedBy(addr string) []string {
	isOurs := slices.Contains(ourSentinels, addr)
	switch {
	case isOurs && g.haveMet.Load():
		return slices.Concat(ourSentinels, otherSentinels[:1])
	case isOurs:
		return ourSentinels
	case addr == otherSentinels[0] && g.haveMet.Load():
		return slices.Concat(otherSentinels, ourSentinels)
	}
	return otherSentinels
}

// rivalStart says whether a rival first uses its group before or after the sentinels of the two groups have met.
type rivalStart int

const (
	startsBeforeTheyMeet rivalStart = iota
	startsAfterTheyMeet
)

// violationBesideLinkedGroup lets a rival try a lock that is held on our master. It returns a violation if the rival acquires
// the lock too, and otherwise "".
func violationBesideLinkedGroup(t *testing.T, groupOn func(sentinel.Wire) *sentinel.Group, start rivalStart) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		holder := locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(0, 1))
		require.NoError(t, holder.InitForce(t.Context()))
		held, err := holder.Acquire(t.Context(), "x")
		require.NoError(t, err)

		wire := &linkedGroups{FakeGroup: locktest.NewFakeGroup(mems)}
		rival := overClient(t, groupOn(wire))
		if start == startsBeforeTheyMeet {
			_, err = rival.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
		}

		wire.haveMet.Store(true)
		for range 2 * trust.DeposedFor / time.Second {
			time.Sleep(time.Second)
			_, err = rival.TryAcquire(t.Context(), "x")
			if err == nil && held.Err() == nil {
				violation = "two hold the lock"
				return
			}
		}
		require.ErrorIs(t, err, redlock.ErrHeld, "the rival still reaches our master")
		require.Empty(t, mems[1].Keys())
	})
	return violation
}

func groupOfOneSeed(wire sentinel.Wire) *sentinel.Group {
	return &sentinel.Group{Name: "g", Addrs: ourSentinels[:1], Wire: wire}
}

func groupOfFailoverClient(wire sentinel.Wire) *sentinel.Group {
	return sentinel.HeardOn(new(ledServer).announce(helloOf(0, 0, "g"), helloOf(1, 1, "g"), helloOf(2, 2, "g")), wire)
}

func scenarioLinkedGroups(t *testing.T) string {
	return violationBesideLinkedGroup(t, groupOfOneSeed, startsAfterTheyMeet)
}

func TestLinkedGroup_IsReportedByCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wire := &linkedGroups{FakeGroup: locktest.NewFakeGroup(locktest.MemNodes(2))}
		wire.haveMet.Store(true)

		reports := overClient(t, groupOfOneSeed(wire)).Check(t.Context())

		require.Contains(t, fmt.Sprint(reports), "another group of the same name answers at "+otherSentinels[0]+":")
		require.Contains(t, fmt.Sprint(reports), "sentinels answer, and with fewer than")
		require.NotContains(t, fmt.Sprint(reports), "one at a time", "such resets do not remove a stranger")
	})
}

func TestLinkedGroup_NoKindOfClientAcquiresAHeldLock(t *testing.T) {
	require.Empty(t, violationBesideLinkedGroup(t, groupOfOneSeed, startsBeforeTheyMeet), "a running client")
	require.Empty(t, violationBesideLinkedGroup(t, groupOfOneSeed, startsAfterTheyMeet), "a new client")
	require.Empty(t, violationBesideLinkedGroup(t, groupOfFailoverClient, startsBeforeTheyMeet), "a running failover client")
	require.Empty(t, violationBesideLinkedGroup(t, groupOfFailoverClient, startsAfterTheyMeet), "a new failover client")
}

// While our sentinels are down, a failover client has no quorum, and writes nothing to the other group's master. That holds
// although a failed lookup makes the client listen for its sentinels again, and forget their last reports.
func TestLinkedGroup_IsNotFollowedByAFailoverClientInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		wire := &linkedGroups{FakeGroup: locktest.NewFakeGroup(mems)}
		wire.haveMet.Store(true)
		l := overClient(t, groupOfFailoverClient(wire))
		require.NoError(t, l.InitForce(t.Context()))

		wire.areDown.Store(true)
		time.Sleep(trust.DeposedFor)
		_, err := l.TryAcquire(t.Context(), "x", redlock.WithQuorumWait(locate.LeaveInDoubtAfter))

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Empty(t, mems[1].Keys())
	})
}
