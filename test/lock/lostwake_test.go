package lock_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is how long a waiter takes when no wake-up reaches it.

// silentListener is a node whose subscriptions bring nothing, and end after life. With 0 it refuses them.
type silentListener struct {
	locktest.FarDialer
	life time.Duration
}

func (d silentListener) Listen(ctx context.Context, _ string, timeout time.Duration) (backend.Subscription, error) {
	if d.life == 0 {
		return nil, errRefused
	}
	s, err := d.Dialer.(backend.Listener).Listen(ctx, "unused", timeout)
	if err == nil {
		time.AfterFunc(d.life, s.Close)
	}
	return s, err
}

// unwokenProcess starts a process that has not connected yet, and whose round trips vary up to the world's.
func (w *world) unwokenProcess(seed uint64, life time.Duration) *redlock.Locker {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 1))
	trip := func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(random.Int64N(int64(w.roundTrip / 2)))
	}
	var nodes []redlock.Node
	for _, n := range w.mems {
		nodes = append(nodes, redlock.NodeOver(silentListener{locktest.FarDialer{Dialer: n.Dialer(), Trip: trip}, life}))
	}
	l, err := redlock.New(nodes, locktest.NoLog)
	require.NoError(w, err)
	w.Cleanup(func() { _ = l.Close() })
	return l
}

// A lock that expires is acquired at once, and one that is released after the next poll.
func TestLostWakeUpsCostOnePollAtMost(t *testing.T) {
	const ttl = time.Second
	for name, life := range map[string]time.Duration{"refused": 0, "killed": 200 * time.Millisecond, "silent": time.Hour} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(30) {
				inWorld(t, region, func(w *world) {
					l := w.unwokenProcess(seed, life)
					w.hold(hot, redlock.WithoutRenewal(), redlock.WithTTL(ttl))
					expires := time.Now().Add(ttl)
					w.start(1, l, plainKind, 0)
					w.within(4, w.lastGrant().Sub(expires), "from the expiry to the grant")

					lease := w.hold(hot)
					w.start(1, l, plainKind, 0)
					w.sleep(ttl / 4)
					released := w.release(lease)
					w.within(4, w.lastGrant().Sub(released)-waiters.PollEvery*11/10, "beyond the pause between two polls")
				})
			}
		})
	}
}
