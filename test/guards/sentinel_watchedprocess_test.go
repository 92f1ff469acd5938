package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is a Sentinel group whose master's host name moves to another process, its twin.

// movingName is a sealed master, its replica and an empty twin, which have run for an hour. A holder has x.
type movingName struct {
	t                     *testing.T
	master, replica, twin *memnode.Node
	withoutLock           memnode.Snapshot // the master's data before the grant

	own, other *locktest.FakeGroup // the group as the holder sees it, and as its rivals do
	held       *redlock.Lease
}

// onMovingName plays event, and lets the rival that it returns wait for x.
func onMovingName(t *testing.T, event func(g *movingName) *redlock.Locker) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		g := &movingName{t: t, master: mems[0], replica: mems[1], twin: mems[2]}
		g.replica.Follow(g.master, locktest.FakeAddr(1))
		g.own = locktest.NewFakeGroup(mems).Names(0, 1).Watches(g.master, 0, 1, 2)
		g.other = locktest.NewFakeGroup(mems).Names(0, 1).Watches(g.master, 0, 1, 2)

		holder := g.client(g.own)
		require.NoError(t, holder.InitForce(t.Context()))
		time.Sleep(time.Hour)
		g.withoutLock = g.master.Snapshot()
		var err error
		g.held, err = holder.Acquire(t.Context(), "x")
		require.NoError(t, err)

		_, err = event(g).Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		if err == nil && g.held.Err() == nil {
			violation = "two hold the lock"
		}
	})
	return violation
}

func (g *movingName) client(view *locktest.FakeGroup) *redlock.Locker {
	return locktest.OverGroup(g.t, view, locktest.NoLog, redlock.WithMaxTTL(10*time.Second), redlock.WithTTL(10*time.Second))
}

// visit lets a client ask for another lock, and so seal the server if it may.
func (g *movingName) visit(view *locktest.FakeGroup) {
	l := g.client(view)
	_, _ = l.Acquire(g.t.Context(), "y", redlock.WithWait(200*time.Millisecond))
	_ = l.Close()
}

// failOver is a planned failover to the replica, after which the sentinels are blank.
func (g *movingName) failOver() {
	g.replica.TakeOver(g.master.Snapshot())
	g.master.Follow(g.replica, locktest.FakeAddr(0))
	for _, view := range []*locktest.FakeGroup{g.own, g.other} {
		view.Names(1, 2).Now().ShowsNoRunID(sentinel.Blank, 0, 1, 2)
	}
	g.visit(g.other)
}

// followLate lets the sentinels stay with the holder's server for a minute. They then watch the twin, and the holder is cut
// off from them. It returns a new rival.
func (g *movingName) followLate(from *memnode.Node) *redlock.Locker {
	g.own.Watches(from, 0, 1, 2)
	time.Sleep(time.Minute)
	require.NoError(g.t, g.held.Err())

	g.own.Cut(0, 1, 2)
	return g.client(g.other.Watches(g.twin, 0, 1, 2))
}

// scenarioNameMoves: only the new pod's own sentinel follows the name.
func scenarioNameMoves(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		return g.client(g.other.MoveName(0, g.twin).Watches(g.twin, 0))
	})
}

// scenarioOneSentinelFollows: a client hears only that sentinel, and one that is blank.
func scenarioOneSentinelFollows(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.other.MoveName(0, g.twin).Watches(g.twin, 0).ShowsNoRunID(sentinel.Blank, 1).Cut(2)
		g.visit(g.other)
		return g.followLate(g.master)
	})
}

// scenarioCopyWhileBlank: just after a failover, the new master's name moves to a process that starts from an old snapshot.
func scenarioCopyWhileBlank(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.failOver()
		g.twin.Restore(g.withoutLock)
		g.visit(g.other.MoveName(1, g.twin))
		return g.followLate(g.replica)
	})
}

// scenarioPromotedByHand: the name moves to a replica that lags, which an operator promotes.
func scenarioPromotedByHand(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.twin.TakeOver(g.withoutLock)
		g.other.MoveName(0, g.twin)
		return g.followLate(g.master)
	})
}

// scenarioBlindSentinels: the sentinels never show a run_id to the rival, nor to a holder who starts under them.
func scenarioBlindSentinels(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		require.NoError(g.t, g.held.Release(g.t.Context()))
		g.own.ShowsNoRunID(sentinel.Blind, 0, 1, 2)
		var err error
		g.held, err = g.client(g.own).TryAcquire(g.t.Context(), "x")
		require.NoError(g.t, err)

		return g.client(g.own.MoveName(0, g.twin))
	})
}

// scenarioBlindProbeFails: under such sentinels the name moves to a process that takes no connection of the holder.
func scenarioBlindProbeFails(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		full := memnode.New("twin at maxclients", nil)
		full.RefuseNew(true)
		g.own.ShowsNoRunID(sentinel.Blind, 0, 1, 2).MoveName(0, full)

		return g.client(g.other.ShowsNoRunID(sentinel.Blind, 0, 1, 2).MoveName(0, g.twin))
	})
}

// scenarioNameMovesAfterFailover: the holder has connected to the promoted replica, but the first run_id that the sentinels
// show is the twin's.
func scenarioNameMovesAfterFailover(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.failOver()
		time.Sleep(5 * time.Second)
		return g.client(g.own.MoveName(1, g.twin).Watches(g.twin, 0, 1, 2))
	})
}

// scenarioSealedByARelease: a client that compares no run_ids has sealed the twin early. The rival sees the sentinels follow.
func scenarioSealedByARelease(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.visit(locktest.NewFakeGroup([]*memnode.Node{g.twin}).Names(0, 1))
		time.AfterFunc(30*time.Second, func() { g.own.Watches(g.twin, 0, 1, 2) })
		return g.client(g.own.MoveName(0, g.twin))
	})
}

// scenarioRenewalOnACopy: after a failover the holder reaches only a copy of the new master. The sentinels show that copy
// shortly before the key expires on the new master, of which the rival has a confirmation.
func scenarioRenewalOnACopy(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.own.MoveName(1, g.twin)
		g.failOver()
		g.twin.Restore(g.replica.Snapshot())
		time.AfterFunc(7*time.Second, func() {
			g.own.Watches(g.twin, 0, 1, 2)
			g.other.Cut(0, 1, 2)
		})
		return g.client(g.other)
	})
}

// scenarioRenewalOnAPromotedTwin: the holder hears early from one sentinel that the name has moved to a replica, which was
// promoted by hand. A majority shows that only shortly before the key expires on the master.
func scenarioRenewalOnAPromotedTwin(t *testing.T) string {
	return onMovingName(t, func(g *movingName) *redlock.Locker {
		g.twin.TakeOver(g.master.Snapshot())
		g.own.MoveName(0, g.twin).Watches(g.twin, 0).ShowsNoRunID(sentinel.Blank, 1).Cut(2)
		time.AfterFunc(7*time.Second, func() {
			g.own.Watches(g.twin, 1)
			g.other.Cut(0, 1, 2)
		})
		return g.client(g.other)
	})
}
