package memnode

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// The rules of the queue are tested on this node and on a server alike, in package redisconn. Here is what needs an exact clock.

func poll(who string, number int64, lease time.Duration) backend.Call {
	return backend.Call{Op: backend.Register, Key: "k", Queue: backend.Queue{QueueKey: "q", EndsKey: "e", Who: who, Number: number, Lease: lease, Count: 1}}
}

func TestAPollAfterItsWaitHasTheTurn(t *testing.T) {
	pause := poll("", 0, 0)
	pause.Op, pause.TTL = backend.Yield, time.Second
	pause.CounterKey = "t"
	for _, before := range []backend.Call{poll("dead.1w", 1, time.Second), pause} {
		b := newBench(t)
		b.do(before)
		next := poll("c.1w", 2, time.Minute)
		b.advance(b.do(next).QueuePosition.Wait - time.Millisecond)
		require.Equal(t, time.Millisecond, b.do(next).QueuePosition.Wait)
		b.advance(time.Millisecond)
		require.Zero(t, b.do(next).QueuePosition.Ahead)
	}
}

func TestASnapshotKeepsItsQueue(t *testing.T) {
	b := newBench(t)
	b.do(poll("c.1w", 1, time.Minute))
	s := b.Snapshot()
	for _, restore := range []func(Snapshot){b.Restore, b.TakeOver, b.Restore} {
		b.do(poll("c.2w", 2, time.Minute))
		restore(s)
		require.Equal(t, []string{"c.1w"}, b.Members("q"))
	}
}

func BenchmarkPollAmong2000(b *testing.B) {
	now := time.Unix(1_700_000_000, 0)
	n := New("n", func() time.Time { return now })
	session, calls, replies := n.NewSession(), make([]backend.Call, 2000), make([]backend.Reply, 1)
	for i := range calls {
		calls[i] = poll(backend.Entry("c", uint64(i), backend.RoleOther), int64(i+1), 2*time.Second)
		calls[i].EntryInfo = calls[i].Who + "\n1 1 label"
	}
	for i := 0; b.Loop(); i = (i + 1) % len(calls) {
		now = now.Add(time.Second / 3000)
		require.NoError(b, n.Exec(session, calls[i:i+1], replies))
	}
}
