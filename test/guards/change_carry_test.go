package guards_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The scenarios of what a change of the nodes takes along.

// moveScenario runs f over three old nodes and three new ones, whose clocks are behind. move returns the error of the
// Reconfigure from was to now.
func moveScenario(t *testing.T, behind time.Duration, f func(t *testing.T, mems []*memnode.Node, was, now *redlock.Locker, move func() error) string) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(6)
		for _, m := range mems[3:] {
			m.SkewClock(-behind, 1)
		}
		from := locktest.NodesAt(mems, 0, 1, 2)
		was := locktest.OverList(t, from, 0, locktest.NoLog, redlock.WithFencing())
		now := locktest.OverList(t, locktest.NodesAt(mems, 3, 4, 5), 1, locktest.NoLog, redlock.WithFencing())
		require.NoError(t, was.InitForce(t.Context()))
		violation = f(t, mems, was, now, func() error { return now.Reconfigure(t.Context(), from) })
	})
	return violation
}

func scenarioTicketInAMove(t *testing.T) string {
	return moveScenario(t, 0, func(t *testing.T, _ []*memnode.Node, was, now *redlock.Locker, move func() error) string {
		lease, err := was.Acquire(t.Context(), "x")
		require.NoError(t, err)
		_, err = lease.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		if move() != nil {
			return ""
		}
		locktest.GrantedFence(t, now)
		return "somebody without the ticket has the lock"
	})
}

// fenceAcrossAMove takes a fencing token so long before a move, and one so long after it, unless that is refused.
func fenceAcrossAMove(t *testing.T, behind, before, after time.Duration) string {
	return moveScenario(t, behind, func(t *testing.T, _ []*memnode.Node, was, now *redlock.Locker, move func() error) string {
		last := locktest.GrantedFence(t, was)
		time.Sleep(before)
		if err := move(); err != nil {
			require.Greater(t, behind, 30*time.Minute, err)
			return ""
		}
		time.Sleep(after)
		if locktest.GrantedFence(t, now) <= last {
			return "the fencing token fell"
		}
		return ""
	})
}

func scenarioMoveToSlowerClocks(t *testing.T) string { return fenceAcrossAMove(t, time.Minute, 0, 0) }

// scenarioSlowClocks: the counter has expired before the move.
func scenarioSlowClocks(t *testing.T) string { return fenceAcrossAMove(t, 3*time.Hour, 2*time.Hour, 0) }

// scenarioShortCopy: the counter is about to expire, and the clocks of its nodes have not passed it.
func scenarioShortCopy(t *testing.T) string {
	return moveScenario(t, 0, func(t *testing.T, mems []*memnode.Node, _, now *redlock.Locker, move func() error) string {
		last := time.Now().Add(20 * time.Minute).UnixMicro()
		for _, m := range mems[:3] {
			m.Put("redlock:f:lock:x", strconv.FormatInt(last, 10), time.Minute)
		}
		require.NoError(t, move())
		time.Sleep(10 * time.Minute)
		if locktest.GrantedFence(t, now) <= redlock.Fence(last) {
			return "the fencing token fell"
		}
		return ""
	})
}

// scenarioFarCopy: the next grant would let a counter that is a year ahead expire within an hour.
func scenarioFarCopy(t *testing.T) string {
	return moveScenario(t, 0, func(t *testing.T, mems []*memnode.Node, was, now *redlock.Locker, move func() error) string {
		mems[0].SkewClock(365*24*time.Hour, 1)
		require.NoError(t, hold(t, was, "x").Release(t.Context()))
		synctest.Wait()
		require.NoError(t, move())
		last := locktest.GrantedFence(t, now)
		time.Sleep(2 * time.Hour)
		if locktest.GrantedFence(t, now) <= last {
			return "the fencing token fell"
		}
		return ""
	})
}

func scenarioStalePause(t *testing.T) string {
	return moveScenario(t, 0, func(t *testing.T, mems []*memnode.Node, _, now *redlock.Locker, move func() error) string {
		mems[3].Put("redlock:h:lock:x", "pause that was reset", time.Hour)
		require.NoError(t, move())
		time.Sleep(time.Minute)
		if _, err := now.TryAcquire(t.Context(), "x", redlock.WithCrashPause(time.Hour)); err != nil {
			return "a pause that was reset is back"
		}
		return ""
	})
}
