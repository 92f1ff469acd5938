package chaos_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const (
	groupsTTL = time.Second
	// groupsQuarantine is the long quarantine of a promoted master: the max TTL plus 1 % and 2 s, and 12 s more in
	// which the old master may still grant locks.
	groupsQuarantine = groupsTTL + groupsTTL/100 + 14*time.Second
	// groupsProgress is how soon after a promotion a lock must be granted again.
	groupsProgress = 5 * time.Second
)

// groupsRounds returns REDLOCK_TEST_GROUPS_ROUNDS: how many single failovers, more than a quarantine apart, come before
// the two that overlap. A round takes about 20 s.
func groupsRounds(t *testing.T) int {
	text := os.Getenv("REDLOCK_TEST_GROUPS_ROUNDS")
	if text == "" {
		return 0
	}

	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("REDLOCK_TEST_GROUPS_ROUNDS: %v", err)
	}
	return n
}

// failover records a promotion, which happened between earliest and latest on the clock of the histories.
type failover struct {
	earliest, latest time.Duration
	killed           time.Duration // when the old master was killed; 0 if the failover was ordered
	seen             time.Time     // latest, as a time.Time
}

// failOver promotes a group's replica, by SENTINEL FAILOVER or by killing the master.
func failOver(t *testing.T, g *redisproc.Group, kill bool) failover {
	t.Helper()
	if kill {
		return promote(t, g.Replicas[0], g.Master, nil)
	}
	return promote(t, g.Replicas[0], nil, func() error { return g.OrderFailover(t.Context(), 0) })
}

// preventShortQuarantine makes the successor of a master serve the long quarantine. Clients may shorten that after they
// have questioned the old master. They need its TIME for this, so the command is forbidden there.
func preventShortQuarantine(t *testing.T, old *redisproc.Server) {
	t.Helper()
	if err := admin(t, old.Addr()).Do(t.Context(), "acl", "setuser", "default", "-time").Err(); err != nil {
		t.Fatal(err)
	}
}

// promote kills old, or calls order if old is nil, and waits until replica is a master.
func promote(t *testing.T, replica, old *redisproc.Server, order func() error) (f failover) {
	t.Helper()
	watch := admin(t, replica.Addr())
	f.earliest = monotonic(t)

	if old != nil {
		old.Kill()
		f.killed = monotonic(t)
	} else {
		// order may return long after the promotion, so the replica is watched meanwhile.
		ordered := make(chan error, 1)
		go func() { ordered <- order() }()
		defer func() {
			if err := <-ordered; err != nil {
				t.Error(err)
			}
		}()
	}

	eventually(t, time.Minute, "a replica is promoted", func() bool {
		before := monotonic(t)
		info, err := watch.Info(t.Context(), "replication").Result()
		if err == nil && strings.Contains(info, "role:master") {
			return true
		}
		f.earliest = before
		return false
	})

	f.latest = monotonic(t)
	f.seen = time.Now()
	return f
}

// startGroups starts n Sentinel groups of one replica and three sentinels, and returns them with their URLs.
func startGroups(t *testing.T, n int) (groups []*redisproc.Group, urls []string) {
	t.Helper()
	testmain.NeedRedis(t)

	for i := range n {
		g, err := redisproc.StartGroup(t.Context(), fmt.Sprintf("g%d", i), 1, 3, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := g.Close(); err != nil {
				t.Error(err)
			}
		})

		groups = append(groups, g)
		urls = append(urls, "redis+sentinel://"+strings.Join(g.Addrs(), ",")+"/"+g.Name)
	}
	return groups, urls
}

// initURLs is initNodes for Sentinel groups or a Cluster.
func initURLs(t *testing.T, urls ...string) {
	t.Helper()
	nodes, err := redlock.ParseNodes(urls...)
	if err != nil {
		t.Fatal(err)
	}
	lock, err := redlock.New(nodes, append(settings(groupsTTL), redlock.WithNodeTimeout(5*time.Second))...)
	if err != nil {
		t.Fatal(err)
	}

	if err := lock.InitForce(t.Context()); err != nil {
		t.Fatalf("Init: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
}

// Four processes take locks on three Sentinel groups, each of which has one vote. A single failover costs only that
// vote, so locks are granted again within 5 s. If a second group fails over during the quarantine of the first, no lock
// is granted until that quarantine ends. There are never two holders.
func TestThreeGroupsUnderLoad(t *testing.T) {
	testmain.Long(t)
	heavyQueue.join(t)

	rounds := groupsRounds(t)
	groups, urls := startGroups(t, 3)
	initURLs(t, urls...)
	length := time.Duration(rounds)*(groupsQuarantine+30*time.Second) + groupsQuarantine + time.Minute // clients.end comes earlier
	clients := startClients(t, 4, length, clientConfig{URLs: urls, Locks: 4, Goroutines: 4, TTL: groupsTTL, StopsAtEOF: true})

	var single []failover
	for i := range rounds {
		g := groups[i%3]
		old := g.Master
		f := failOver(t, g, i%2 == 1)
		single = append(single, f)

		if f.killed != 0 {
			if err := old.Restart(t.Context(), false); err != nil { // it is a master until the sentinels demote it
				t.Fatal(err)
			}
		}

		time.Sleep(time.Until(f.seen.Add(groupsQuarantine + groupsProgress)))
		if err := g.Settled(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	preventShortQuarantine(t, groups[rounds%3].Master)
	first := failOver(t, groups[rounds%3], false)
	time.Sleep(time.Until(first.seen.Add(groupsProgress))) // the two other groups must grant locks meanwhile

	// With the first group still in quarantine, this failover leaves no quorum.
	second := failOver(t, groups[(rounds+1)%3], true)
	time.Sleep(time.Until(first.seen.Add(groupsQuarantine + groupsProgress)))

	history := clients.end(t)
	clients.mustPassJudge(t, judge.Patience{Grants: 200}, judge.Options{})
	checkGrantTimes(t, history, append(single, first), first, second)
}

// checkGrantTimes checks when locks were granted: soon after each single failover, never while the failovers first and
// second both cost a vote, and again soon after the quarantine of first.
func checkGrantTimes(t *testing.T, history judge.History, single []failover, first, second failover) {
	t.Helper()
	var grants []time.Duration // when each successful acquire returned
	for i := range history {
		if o := &history[i]; o.Kind == judge.Acquire && o.Outcome == judge.OK {
			grants = append(grants, o.End)
		}
	}
	slices.Sort(grants)

	// next returns the time from after to the next grant.
	next := func(after time.Duration) time.Duration {
		i, _ := slices.BinarySearch(grants, after)
		if i == len(grants) {
			return time.Hour
		}
		return grants[i] - after
	}

	for i, f := range single {
		d := next(f.latest)
		t.Logf("failover %d: a grant %v after the promotion", i, d.Round(time.Millisecond))
		if d > groupsProgress {
			t.Errorf("failover %d: no grant within %v of the promotion", i, groupsProgress)
		}
	}

	// A lease that was held when the second master was killed lasts on, and may be handed over within its process. Such
	// grants are over after three TTLs.
	from, until := second.killed+3*groupsTTL, first.earliest+groupsQuarantine
	if d := next(from); from+d < until {
		t.Errorf("a grant %v before the end of the first quarantine, while two groups of three were out", until-from-d)
	}

	end := first.latest + groupsQuarantine
	d := next(end)
	t.Logf("two within one quarantine: nothing for %v; the next grant %v after the end of the first quarantine",
		(until - from).Round(time.Millisecond), d.Round(time.Millisecond))
	if until-from < groupsQuarantine/4 {
		t.Errorf("the second failover took so long that only %v of the quarantine were left to look at", until-from)
	}
	if d > groupsProgress {
		t.Errorf("no grant within %v of the end of the first quarantine", groupsProgress)
	}
}
