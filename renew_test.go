package redlock

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/schedule"
)

// Where many leases end at once the scheduler ends all of them before it frees any: their
// Contexts must not wait for deletes to nodes that do not answer.
func TestLeasesEndBeforeAnyIsFreed(t *testing.T) {
	c := &jumpClock{}
	l := overMem(t, memNodes(3), WithClock(c), WithLogger(slog.New(slog.DiscardHandler)))
	require.NoError(t, l.Init(t.Context()))
	var held []*Lease
	for i := range 2 * schedule.LooksAtOnce {
		lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
		require.NoError(t, err)
		lease.Context()
		held = append(held, lease)
	}
	c.begin(1, true)
	l.nodes.Voters[0].Mu.Lock() // whoever sends a delete waits here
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
	l.nodes.Voters[0].Mu.Unlock()
	require.Len(t, held, ended, "the others waited for a delete")
}

func TestLedger(t *testing.T) {
	var g node.Ledger
	for i := range node.MaxOwed + 2 {
		g.Add(node.OwedDelete{Token: fmt.Sprint(i)})
		g.Add(node.OwedDelete{Token: fmt.Sprint(i), Key: "again"})
	}
	require.Equal(t, node.MaxOwed, g.Owed(), "the oldest make room")
	require.Nil(t, g.Of["1"])
	g.Strike("2")
	g.Strike("2")
	g.Add(node.OwedDelete{Token: "2", Key: "new"})
	require.Equal(t, node.MaxOwed, g.Owed())
	require.Equal(t, "3", g.Take().Token, "2 was struck, and is the newest now")
	var last *node.OwedDelete
	for d := g.Take(); d != nil; d = g.Take() {
		require.NotEqual(t, "again", d.Key, "a token owes once")
		last = d
	}
	require.Equal(t, "new", last.Key)
}

// A validity that Extend made longer than the TTL is renewed no more often than others.
func TestRenewalAfterALongExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		l := overMem(t, memNodes(3), WithTTL(time.Second), WithMaxTTL(10*time.Second), WithHooks(Hooks{Renewed: func(RenewEvent) { rounds++ }}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, rounds, 16+1)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// survivesRollingRestart restarts three nodes empty, one after the other, under a lease of the given TTL.
// Each is down for a time, and the next one follows after a pause.
func survivesRollingRestart(t *testing.T, ttl, down, pause time.Duration) (survived bool) {
	synctest.Test(t, func(t *testing.T) {
		mems := memNodes(3)
		l := overMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", WithTTL(ttl))
		require.NoError(t, err)
		time.Sleep(ttl / 9)
		for _, n := range mems {
			n.Kill()
			time.Sleep(down)
			n.Forget()
			n.Start()
			time.Sleep(pause)
		}
		time.Sleep(2 * ttl)
		survived = lease.Err() == nil
	})
	return survived
}

func TestRollingRestart(t *testing.T) {
	const s = time.Second
	for _, ttl := range []time.Duration{s, 10 * s} {
		for _, down := range []time.Duration{0, ttl / 2, 2 * ttl} {
			require.True(t, survivesRollingRestart(t, ttl, down, 13*s), "TTL %v, down for %v, and each quarantine is waited for", ttl, down)
		}
	}
	for _, down := range []time.Duration{0, 2 * s, 4 * s, 6 * s, 8 * s} {
		require.True(t, survivesRollingRestart(t, 10*s, down, 4*s), "down for %v: each is back while it backs the lease", down)
	}
	require.True(t, survivesRollingRestart(t, s, 600*time.Millisecond, 4*s), "each is back between two dials, while it backs the lease")
	// To the holder this looks like storyShorterTTL, where going on would make two holders.
	require.False(t, survivesRollingRestart(t, s, 2*s, 4*s), "down for longer than the TTL, and the next one within the quarantine")
}

// A timer that has fired is not used again: its time may still be in the channel.
func TestTimersThatFiredAreNotUsedAgain(t *testing.T) {
	l := overMem(t, memNodes(1))
	fired := l.getTimer(0)
	<-fired.C
	l.putTimer(fired)
	require.NotSame(t, fired, l.getTimer(time.Hour))
}
