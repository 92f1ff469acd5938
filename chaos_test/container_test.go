package chaos_test

import (
	"context"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Five nodes in containers, each at its own port with its data on disk. Two are
// killed in the middle of what the clients do, and come back later with what
// they had. A restart changes a node's master_replid, so they abstain for Q, and
// then vote again.
func TestContainersKilledAndStartedAgain(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)
	const (
		ttl        = time.Second
		quarantine = ttl + ttl/100 + 2*time.Second
		phase      = 4 * time.Second // of work before the kill, without the two, and with them again
	)
	nodes, addrs := startNodes(t, 5)
	initNodes(t, addrs, settings(ttl)...)
	// The clients work until they are told to end: their requests begin the quarantine of a node that is back,
	// and a busy engine brings it back late. The length is for a test that does not get that far.
	clients := startClients(t, 3, 2*time.Minute, clientConfig{Addrs: addrs, Locks: 4, Goroutines: 4, TTL: ttl, StopsAtEOF: true, CancelsWaits: true})

	time.Sleep(phase)
	nodes[1].kill()
	nodes[3].kill()
	t.Logf("killed %s and %s", addrs[1], addrs[3])

	time.Sleep(phase)
	nodes[1].start()
	back := time.Now()
	nodes[3].start()
	// Who looks has time, on a machine that is busy with all this.
	l := newLocker(t, addrs, append(settings(ttl), redlock.WithNodeTimeout(2*time.Second))...)
	eventually(t, 4*quarantine, "all five nodes are sound", func() bool {
		time.Sleep(50 * time.Millisecond) // a check is work for the nodes
		return allHealthy(t.Context(), l)
	})
	withoutVote := time.Since(back)
	t.Logf("started them again; they vote %v later, Q is %v", withoutVote.Round(time.Millisecond), quarantine)
	if withoutVote < quarantine {
		t.Errorf("the nodes that came back abstained for %v only", withoutVote)
	}

	time.Sleep(phase)
	clients.end(t)
	clients.mustPassJudge(t, judge.Patience{Late: time.Second, Gap: 3 * time.Second, Grants: 200}, judge.Options{})

	for _, a := range addrs {
		mustHaveNoLockKeys(t, a)
	}

	// Without two others there is no majority but with the two that were killed.
	nodes[0].kill()
	nodes[2].kill()
	lease, err := l.Acquire(t.Context(), "needs both", redlock.WithWait(2*time.Second))
	if err != nil {
		t.Fatalf("the two nodes that came back do not vote: %v", err)
	}
	if err := lease.Release(t.Context()); err != nil {
		t.Errorf("Release: %v", err)
	}
	for _, i := range []int{1, 3, 4} {
		mustHaveNoLockKeys(t, addrs[i])
	}
}

func allHealthy(ctx context.Context, l *redlock.Locker) bool {
	for _, r := range l.Check(ctx) {
		if !r.OK {
			return false
		}
	}
	return true
}
