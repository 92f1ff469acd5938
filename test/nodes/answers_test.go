package nodes_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file shows on each kind of node what TestAnswers in test/lock shows at length on plain ones.

// loseNextReplies lets the nodes run what they are sent next, and resets the connections before they have replied.
func (d farDeployment) loseNextReplies() {
	d.each(func(m *memnode.Node) { m.DelayOpen(time.Hour) })
	time.AfterFunc(10*time.Millisecond, func() { d.each((*memnode.Node).Reset) })
}

func TestRelease_SucceedsAfterALostReply(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		require.NoError(t, d.locker(t).Do(t.Context(), "x", func(context.Context) error {
			time.Sleep(100 * time.Millisecond)
			d.loseNextReplies()
			return nil
		}))
	})
}

// With several votes, one is on a server that is down throughout.
func TestRelease_ReturnsWhenAStallEnds(t *testing.T) {
	const stall = 3 * time.Second
	eachKind(t, func(t *testing.T, d farDeployment) {
		lease, err := d.locker(t).Acquire(t.Context(), "x", redlock.WithQuorumWait(time.Minute))
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)

		if len(d.mems) > 1 {
			d.mems[1].Kill()
		}
		d.mems[0].Hang()
		time.AfterFunc(stall, d.mems[0].Resume)

		began := time.Now()
		require.NoError(t, lease.Release(t.Context()))
		require.WithinRange(t, time.Now(), began.Add(stall), began.Add(stall+2*time.Second))
	})
}

func TestRelease_ReportsADeletedKeyAlsoAfterAStall(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		lease, err := d.locker(t).Acquire(t.Context(), "x", redlock.WithQuorumWait(time.Minute))
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)

		d.each(func(m *memnode.Node) {
			deleteKeysWith(m, lease.Token())
			m.Hang()
			time.AfterFunc(time.Second, m.Resume)
		})
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// deleteKeysWith deletes the keys that have a value, whatever hash tag they begin with.
func deleteKeysWith(m *memnode.Node, value string) {
	for _, key := range m.Keys() {
		if stored, _, _ := m.Get(key); stored == value {
			m.Delete(key)
		}
	}
}

func TestInspect_IsUnknownWhileADecidingNodeIsDown(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		l := d.locker(t)
		lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)

		if len(d.mems) > 1 {
			deleteKeysWith(d.mems[2], lease.Token())
		}
		d.mems[0].Kill()

		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.False(t, s.Known)
		require.Equal(t, len(d.mems) > 1, s.InDoubt)
		require.NoError(t, lease.Err())
	})
}
