package nodes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// kindsOfNodes start a deployment, and return its addresses, separated by spaces, and its masters.
var kindsOfNodes = map[string]func(*testing.T) (string, []*redisproc.Server){
	"one server":      func(t *testing.T) (string, []*redisproc.Server) { return startMasters(t, 1, "") },
	"several servers": func(t *testing.T) (string, []*redisproc.Server) { return startMasters(t, 3, "") },
	"endpoint":        func(t *testing.T) (string, []*redisproc.Server) { return startMasters(t, 1, "redis+endpoint://") },
	"Sentinel": func(t *testing.T) (string, []*redisproc.Server) {
		g := locktest.StartGroup(t)
		return "redis+sentinel://" + strings.Join(g.Addrs(), ",") + "/" + g.Name, []*redisproc.Server{g.Master}
	},
	"Cluster": func(t *testing.T) (string, []*redisproc.Server) {
		c := locktest.StartCluster(t, 3, 0, "--cluster-node-timeout", "15000") // a busy machine is no reason for a failure
		return "redis+cluster://" + strings.Join(c.Addrs(), ",") + "?votes=3", c.Masters
	},
}

func startMasters(t *testing.T, n int, scheme string) (addresses string, masters []*redisproc.Server) {
	masters = redistest.Start(t, n, redisproc.Options{})
	for _, s := range masters {
		addresses += " " + scheme + s.Addr()
	}
	return addresses, masters
}

// On every kind of node, a holder of either version keeps the other version out, and its release wakes that one's waiter.
func TestTheReleasedClientOnEveryKindOfNode(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	programs := map[string]string{"released": releases.Program(t, "testdata/client"), "present": buildPresent(t, "testdata/client")}

	for kind, startNodes := range kindsOfNodes {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			addresses, masters := startNodes(t)
			var servers []*redis.Client
			for _, s := range masters {
				servers = append(servers, redistest.Admin(t, s))
			}
			start := func(t *testing.T, version, name string) *clientProcess {
				return startClientOf(t, programs[version], name, "", nil, strings.Fields(addresses)...)
			}
			start(t, "released", "-").gets("ok", "init")

			for first, second := range map[string]string{"released": "present", "present": "released"} {
				t.Run(first+" holder", func(t *testing.T) {
					holder, other := start(t, first, first), start(t, second, first)
					keepsOut(holder, other)

					for try := 1; !wakes(holder, other, servers); try++ {
						require.Less(t, try, 10, "the waiter is not woken") // on a busy machine, some wake-ups are late
					}
				})
			}
		})
	}
}

// keepsOut requires that other acquires nothing that conflicts with a lease of holder, and the lock once it is released.
func keepsOut(holder, other *clientProcess) {
	other.acquire("fencing") // from now on no quarantine is the reason for a refusal
	earlier := other.fence()
	other.gets("ok", "release")

	holder.acquire("fencing")
	require.Greater(holder.t, holder.fence(), earlier)
	other.gets("held", "acquire")
	other.gets("held", "acquire", "reader")
	holder.gets("ok", "release")

	holder.acquire("reader")
	other.gets("held", "acquire")
	holder.gets("ok", "release")

	other.acquire()
	other.gets("ok", "release")
}

// wakes lets holder release the lock just after a poll of waiter, and reports whether waiter acquires it well before its
// next poll.
func wakes(holder, waiter *clientProcess, servers []*redis.Client) bool {
	holder.acquire()
	waiter.send("acquire", "wait")
	for deadline := time.Now().Add(redisproc.Patience); holder.gets("ok", "waiters") != "1"; pause(20 * time.Millisecond) {
		require.True(holder.t, time.Now().Before(deadline), "the holder's version sees no waiter")
	}
	pause(waiters.PollEvery) // a new waiter subscribes, and polls early

	beforePoll := awaitPoll(holder.t, holder.name, servers)
	pause(50 * time.Millisecond) // the poll reaches the other servers
	holder.gets("ok", "release")
	require.Equal(holder.t, "ok", waiter.answer())
	took := time.Since(beforePoll)

	waiter.gets("ok", "release")
	return took < waiters.PollEvery/2
}

// awaitPoll waits until a waiter renews its queue entry, and returns a time shortly before it did.
func awaitPoll(t *testing.T, name string, servers []*redis.Client) (before time.Time) {
	expiries := func() (all []redis.Z) {
		for _, s := range servers {
			for _, key := range slices.Sorted(slices.Values(s.Keys(t.Context(), "*redlock:e:lock:"+name).Val())) {
				all = append(all, s.ZRangeWithScores(t.Context(), key, 0, -1).Val()...)
			}
		}
		return all
	}

	began := time.Now()
	before = began
	for first := expiries(); ; pause(10 * time.Millisecond) {
		now := time.Now()
		if !slices.Equal(first, expiries()) {
			return before
		}
		before = now
		require.Less(t, now.Sub(began), redisproc.Patience, "the waiter does not poll")
	}
}
