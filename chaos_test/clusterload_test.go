package chaos_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Four processes take locks with three votes on a Cluster of three masters and their replicas. Moving slots or a single
// failover costs one vote, so locks are granted again within 5 s. If a second master fails during the quarantine of the
// first, no lock is granted until that quarantine ends. There are never two holders.
func TestClusterUnderLoad(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)
	testmain.NeedRedis(t)

	c, err := redisproc.StartCluster(t.Context(), 3, 1, "--cluster-require-full-coverage", "no",
		"--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})

	url := "redis+cluster://" + strings.Join(c.Addrs(), ",") + "?votes=3"
	initURLs(t, url)
	clients := startClients(t, 4, 2*groupsQuarantine+time.Minute, clientConfig{URLs: []string{url}, Locks: 4, Goroutines: 4, TTL: groupsTTL, StopsAtEOF: true})

	moved := failover{earliest: monotonic(t)}
	// Move slots of the third vote away, and back only once all servers know of the move. Two masters that take slots
	// at the same time may give themselves the same epoch, and the servers then disagree for a long time.
	for _, to := range []*redisproc.Server{c.Masters[0], c.Masters[2]} {
		for k := range 8 {
			slot := (44 + k) * 256
			if err := c.Migrate(t.Context(), slot, c.Owner(t.Context(), slot), to, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Settled(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	moved.latest = monotonic(t)
	moved.seen = time.Now()
	time.Sleep(time.Until(moved.seen.Add(groupsQuarantine + groupsProgress)))

	preventShortQuarantine(t, c.Masters[0])
	first := promote(t, c.Replicas[0][0], nil, func() error { return c.Failover(t.Context(), c.Replicas[0][0]) })
	time.Sleep(time.Until(first.seen.Add(groupsProgress))) // the two other votes must grant locks meanwhile

	// With the first vote still in quarantine, killing a second master leaves no quorum.
	second := promote(t, c.Replicas[1][0], c.Masters[1], nil)
	time.Sleep(time.Until(first.seen.Add(groupsQuarantine + groupsProgress)))

	history := clients.end(t)
	clients.mustPassJudge(t, judge.Patience{Grants: 200}, judge.Options{})
	checkGrantTimes(t, history, []failover{moved, first}, first, second)
}
