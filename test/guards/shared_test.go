package guards_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func storyNoClaim(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) (sin string) {
		stop := locktest.StartReaders(t, a)
		defer stop()
		time.Sleep(time.Second)
		writer, err := b.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
		if err != nil {
			return "a writer was starved by readers"
		}
		require.NoError(t, writer.Release(t.Context()))
		return ""
	})
}

func storyJoinsReaders(t *testing.T) (sin string) {
	t.Helper()
	locktest.SharedWorld(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) {
		reader, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		writer, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x")
		if err == nil && writer.Err() == nil && reader.Err() == nil {
			sin = "a writer and a reader had the name"
		}
	})
	return sin
}

// storyUnsharedDebt: what a reader's broken connection left is deleted over the next one.
func storyUnsharedDebt(_ *testing.T) string {
	place, w := memnode.New("node", nil), node.NewDeployment([]string{"node"}, seal.Strict, locktest.DefaultPrefix, time.Second)
	session := place.NewSession()
	left := []backend.Call{
		{Op: backend.Acquire, Key: "lock:x", Token: "t", TTL: time.Minute, Shared: true},
		{Op: backend.Acquire, Key: "lock:x", Token: "other", TTL: time.Minute, Shared: true},
	}
	_ = place.Exec(session, left, make([]backend.Reply, len(left)))
	l := node.NewState(0, "node", 0, w, time.Second).Pipelines[0]
	l.Owe(&node.Call{Op: backend.Release, Token: &node.Token{Key: "lock:x", ID: "t", Shared: true, Sent: []bool{true}}})
	now := clock.Moment{Instant: locktest.Instant(time.Second, time.Second, time.Second)}
	l.Begin()
	l.SendOwed(now)
	l.Send(now)
	_ = place.Exec(session, l.Calls, l.Replies)
	l.Settle(now)
	tokens, _ := place.Readers("lock:x")
	switch {
	case slices.Contains(tokens, "t") && l.Owed.Owed() == 0:
		return "what a reader left stands, and nobody will delete it"
	case !slices.Contains(tokens, "other"):
		return "the debt of one reader took another's time"
	}
	return ""
}

func storyUpgrades(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		mine, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		other, err := b.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		_, err = a.Acquire(mine.Context(), "x", redlock.WithReentry(), redlock.WithWait(0))
		if err == nil && other.Err() == nil {
			return "who only reads was given the name to write, beside another reader"
		}
		return ""
	})
}
