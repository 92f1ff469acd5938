package nodes_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A client of the previous release and present ones share their probes. They exclude each other through a failover after
// which the old master runs on, and keeps its connections.
func TestSharedProbesBesideReleases(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	program := releases.Program(t, "testdata/client")
	master, replica, _ := pairOf(t)
	addIdleConnections(t, master)
	addIdleConnections(t, replica)
	address, err := faultproxy.New(master.Addr())
	require.NoError(t, err)
	t.Cleanup(address.Close)

	s := startSharers(t, master, &redis.Options{Addr: address.Addr()})
	endpoint := redis.NewClient(&redis.Options{Addr: address.Addr()})
	t.Cleanup(func() { _ = endpoint.Close() })
	old := startClientOf(t, program, "x", "redis+endpoint://", []*redis.Client{endpoint}, "-max-ttl", sharerTTL.String())

	var holds holdLog
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	stop := func() {
		cancel()
		callers.Wait()
	}
	defer stop()

	callers.Go(func() { holds.contend(ctx, true, old.tryLock) })
	for _, l := range s.lockers {
		callers.Go(func() { holds.contend(ctx, false, func() func() { return tryLockX(ctx, l) }) })
	}
	s.awaitSharing()
	holds.awaitBoth(t, time.Now())

	s.admin = redistest.Admin(t, replica)
	require.NoError(t, s.admin.Do(t.Context(), "replicaof", "no", "one").Err())
	address.MoveTo(replica.Addr())
	holds.awaitBoth(t, time.Now().Add(trust.ConfirmationTTL)) // by then the old master counts for nobody
	s.awaitReport()
	s.awaitSharing()

	stop()
	slices.SortFunc(holds.all, func(a, b hold) int { return a.from.Compare(b.from) })
	for i, next := range holds.all[1:] {
		require.False(t, next.from.Before(holds.all[i].until), "two holders: %+v and %+v", holds.all[i], next)
	}
}

// tryLock makes one attempt, and returns the function that releases the lock, or nil.
func (c *clientProcess) tryLock() (release func()) {
	succeeds := func(verb string) bool {
		_, err := c.in.Write([]byte(verb + " " + c.name + "\n"))
		return err == nil && c.out.Scan() && c.out.Text() == "ok"
	}
	if !succeeds("acquire") {
		return nil
	}
	return func() { succeeds("release") }
}

func tryLockX(ctx context.Context, l *redlock.Locker) (release func()) {
	lease, err := l.TryAcquire(ctx, "x")
	if err != nil {
		return nil
	}
	return func() { _ = lease.Release(ctx) } // the failover may have ended the lease
}

// hold is a time in which a client has certainly held the lock.
type hold struct {
	isReleased  bool // the client is that of the release
	from, until time.Time
}

type holdLog struct {
	mu  sync.Mutex
	all []hold
}

// contend keeps trying the lock until ctx ends. The released client is alone against many, so its pauses are shorter.
func (h *holdLog) contend(ctx context.Context, isReleased bool, try func() (release func())) {
	const holdFor = 50 * time.Millisecond
	maxPause := holdFor
	if !isReleased {
		maxPause *= 2 * sharerCount
	}

	for ; ctx.Err() == nil; pause(rand.N(maxPause)) {
		asked := time.Now()
		release := try()
		if release == nil {
			continue
		}

		held := hold{isReleased: isReleased, from: time.Now()}
		pause(holdFor)
		held.until = time.Now()
		release()

		if held.until.Sub(asked) < sharerTTL/2 { // otherwise a stall of the machine may have ended the lease
			h.mu.Lock()
			h.all = append(h.all, held)
			h.mu.Unlock()
		}
	}
}

// awaitBoth waits until each version has held the lock ten times after from.
func (h *holdLog) awaitBoth(t *testing.T, from time.Time) {
	t.Helper()
	require.Eventually(t, func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		counts := make(map[bool]int)
		for _, held := range h.all {
			if held.from.After(from) {
				counts[held.isReleased]++
			}
		}
		return min(counts[true], counts[false]) >= 10
	}, sharerPatience, sharerPause, "both versions get the lock")
}
