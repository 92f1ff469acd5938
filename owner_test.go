package redlock

import (
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/schedule"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

// jumpClock is the machine's clock, which a test sets ahead.
type jumpClock struct{ ahead atomic.Int64 }

func (c *jumpClock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (*jumpClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// At no moment may the next one have the lease while the old Context is open. And who is
// woken may only just have taken its place in the line.
func TestHandOverEndsTheOldContextFirst(t *testing.T) {
	l := overMem(t, memNodes(3))
	require.NoError(t, l.Init(t.Context()))
	for range 20 {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		old, b := lease.Context(), lease.owner
		seat := waiters.Seat[*owner, *lockSettings]{Wants: &l.settings.lock}
		first := l.lines.Enter("x", nil, waiters.Want{Locks: 1}, seat)
		second := l.lines.Enter("x", nil, waiters.Want{Locks: 1}, seat)
		require.Nil(t, l.lines.Exit(first, false))

		b.mu.Lock()
		heir := b.handOver(clock.Read(l.settings.clock))
		select {
		case <-old.Done():
		default:
			t.Error("the lease is another's, and the old Context is open")
		}
		b.mu.Unlock()
		require.Same(t, second, heir)
		var wg sync.WaitGroup
		wg.Go(func() { b.handed(heir) })
		got := l.lines.Step(second).Heir
		wg.Wait()
		require.Same(t, b, got.Lease)
		require.Nil(t, l.lines.Exit(second, true))
		l.decline(b)
	}
}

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
	c.ahead.Store(int64(time.Minute))
	voter := (*sync.Mutex)(reflect.ValueOf(l.nodes.Voters[0]).Elem().FieldByName("mu").Addr().UnsafePointer())
	voter.Lock() // whoever sends a delete waits here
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
	l := overMem(t, memNodes(1))
	fired := l.getTimer(0)
	<-fired.C
	l.putTimer(fired)
	require.NotSame(t, fired, l.getTimer(time.Hour))
}
