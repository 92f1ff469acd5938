package chaos_test

import (
	"context"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Five nodes run in containers, each with its own port and its data on disk. Two are killed under load, and later
// restart with their data. A restart changes a node's master_replid, so they do not vote during their quarantine.
// Afterwards they vote again.
func TestContainersKilledAndStartedAgain(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)

	const (
		ttl        = time.Second
		quarantine = ttl + ttl/100 + 2*time.Second
		phase      = 4 * time.Second // of load before the kill, while the two are down, and after their quarantine
	)
	nodes, addrs := startNodes(t, 5)
	initNodes(t, addrs, settings(ttl)...)

	// The clients run until clients.end stops them: their requests begin the quarantine of a restarted node, and a busy
	// container engine may restart it late. The two minutes only bound a test that does not get that far.
	clients := startClients(t, 3, 2*time.Minute, clientConfig{Addrs: addrs, Locks: 4, Goroutines: 4, TTL: ttl, StopsAtEOF: true, CancelsWaits: true})

	time.Sleep(phase)
	nodes[1].kill()
	nodes[3].kill()
	t.Logf("killed %s and %s", addrs[1], addrs[3])

	time.Sleep(phase)
	nodes[1].start()
	back := time.Now()
	nodes[3].start()

	// The checking Locker gets a long timeout, because the containers load the machine.
	l := newLocker(t, addrs, append(settings(ttl), redlock.WithNodeTimeout(2*time.Second))...)
	eventually(t, 4*quarantine, "all five nodes are healthy", func() bool {
		time.Sleep(50 * time.Millisecond) // each check loads the nodes
		return allHealthy(t.Context(), l)
	})

	withoutVote := time.Since(back)
	t.Logf("started them again; they vote %v later, the quarantine is %v", withoutVote.Round(time.Millisecond), quarantine)
	if withoutVote < quarantine {
		t.Errorf("the nodes that came back voted again after only %v", withoutVote)
	}

	time.Sleep(phase)
	clients.end(t)
	clients.mustPassJudge(t, judge.Patience{Late: time.Second, Gap: 3 * time.Second, Grants: 200}, judge.Options{})

	for _, a := range addrs {
		mustHaveNoLockKeys(t, a)
	}

	// With two other nodes killed, a quorum needs the votes of both restarted nodes.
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
