package chaos_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// One of five nodes hangs, like a swapping machine or a stopped process: it accepts requests and answers none. No call
// may fail, goroutines must not pile up, and the requests in the node's buffers must leave no lock when it resumes.
//
// The test counts the goroutines of the whole process, so it is not parallel.
func TestHungNodeFailsNoCallAndLeavesNoKey(t *testing.T) {
	testmain.Long(t)
	const n, pairs = 5, 400
	servers, addrs := startServers(t, n)
	initNodes(t, addrs)

	// The default TTL of 10 s outlasts the test, so a key that is gone was deleted and has not expired.
	l := newLocker(t, addrs)

	// Warm up, so that the baseline includes the goroutines of the connections.
	for range 20 {
		acquireAndRelease(t, l)
	}
	base := runtime.NumGoroutine()
	most := base
	var took []time.Duration

	servers[2].Stop()
	defer servers[2].Cont()
	for range pairs {
		took = append(took, acquireAndRelease(t, l))
		most = max(most, runtime.NumGoroutine())
	}

	slices.Sort(took)
	t.Logf("%d pairs with a hung node: p50 %v, p99 %v, slowest %v; goroutines %d before, at most %d",
		pairs, took[pairs/2], took[pairs*99/100], took[pairs-1], base, most)
	if most > base+2*n {
		t.Errorf("goroutines grew from %d to %d, by more than 2N", base, most)
	}

	servers[2].Cont()
	c := admin(t, addrs[2])
	clean := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		keys, err := lockKeys(ctx, c)
		return err == nil && len(keys) == 0
	}
	after := eventually(t, 5*time.Second, "the node that hung has no lock key", clean)
	t.Logf("no lock key left on it %v after SIGCONT", after)

	// No buffered request may set a key later, either.
	for range 50 {
		time.Sleep(10 * time.Millisecond)
		if !clean() {
			t.Fatal("a lock key came back on the node that had hung")
		}
	}
	for _, a := range addrs {
		mustHaveNoLockKeys(t, a)
	}

	mustVoteAgain(t, servers[0].Stop, servers[0].Cont, servers[4].Stop, servers[4].Cont, l)
}

// acquireAndRelease acquires and releases a lock, and returns how long that took. Both calls must succeed.
func acquireAndRelease(t *testing.T, l *redlock.Locker) time.Duration {
	t.Helper()
	start := time.Now()
	lease, err := l.TryAcquire(t.Context(), "pair")
	if err != nil {
		t.Fatalf("TryAcquire: %v", err)
	}
	if err := lease.Release(t.Context()); err != nil {
		t.Fatalf("Release: %v", err)
	}
	return time.Since(start)
}

// mustVoteAgain stops two other nodes, so that a quorum needs the vote of the node that hung.
func mustVoteAgain(t *testing.T, stop1, cont1, stop2, cont2 func(), l *redlock.Locker) {
	t.Helper()
	stop1()
	stop2()
	defer cont1()
	defer cont2()

	eventually(t, 10*time.Second, "a lock with the vote of the node that hung", func() bool {
		lease, err := l.TryAcquire(t.Context(), "vote")
		if err != nil {
			if !errors.Is(err, redlock.ErrNoQuorum) {
				t.Fatalf("TryAcquire: %v", err)
			}
			return false
		}
		return lease.Release(t.Context()) == nil
	})
}
