package chaos_test

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Two of five nodes are killed while 32 goroutines in four processes compete for eight locks. The other three are still
// a quorum, so there are never two holders, no acquire fails before the end of the run, grants never stop, and no key
// is left behind.
func TestKillTwoOfFiveUnderLoad(t *testing.T) {
	testmain.Long(t)
	lightQueue.join(t)

	const (
		ttl    = time.Second
		length = 20 * time.Second
	)
	servers, addrs := startServers(t, 5)
	initNodes(t, addrs, settings(ttl)...)
	clients := startClients(t, 4, length, clientConfig{Addrs: addrs, Locks: 8, Goroutines: 8, TTL: ttl})

	time.Sleep(length / 4)
	servers[1].Kill()
	servers[3].Kill()
	t.Logf("killed %s and %s", addrs[1], addrs[3])

	clients.end(t)
	for _, i := range []int{0, 2, 4} {
		mustHaveNoLockKeys(t, addrs[i])
	}
	clients.mustPassJudge(t, judge.Patience{Late: time.Second, Gap: 2 * time.Second, Grants: 500}, judge.Options{})
}
