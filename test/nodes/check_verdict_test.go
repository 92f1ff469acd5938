package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file compares the verdict of Check with what acquires then get.

// percentGranted tries one lock of each share, with the options of redlock run -n.
func percentGranted(t *testing.T, l *redlock.Locker) int {
	t.Helper()
	granted := 0
	tried := make(map[int]bool)
	for i := 0; len(tried) < cluster.Buckets; i++ {
		name := fmt.Sprint("lock", i)
		share := cluster.Share(locktest.DefaultPrefix + name)
		if tried[share] {
			continue
		}
		tried[share] = true

		if lease, err := l.TryAcquire(t.Context(), name, redlock.WithFencing(), redlock.WithLabel("me")); err == nil {
			granted++
			require.NoError(t, lease.Release(t.Context()))
		}
	}
	return (100*granted + cluster.Buckets/2) / cluster.Buckets
}

// requireVerdict checks with one new client, and acquires with another. text lacks what the verdict says of quarantines.
func requireVerdict(t *testing.T, client func() *redlock.Locker, text string) redlock.Verdict {
	t.Helper()
	checker, user := client(), client()
	defer checker.Close()
	defer user.Close()

	reports := checker.Check(t.Context())
	v := reports[len(reports)-1].Verdict
	outcome, _, _ := strings.Cut(v.Text, "; ")
	require.Equal(t, text, outcome, "%+v", reports)
	require.True(t, v.Known)
	require.Equal(t, percentGranted(t, user), v.Percent, text)
	require.Equal(t, v.Percent == 100, v.Granted)
	return v
}

func fakeGroupNode(f *locktest.FakeGroup) redlock.Node {
	return redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f})
}

// The nodes are a plain server, an endpoint, a Sentinel group and a Cluster with two votes.
func TestVerdictOfEachFaultOnEachKindOfNode(t *testing.T) {
	testmain.Long(t)
	texts := []string{
		"5 of 5 nodes vote: locks are granted, and 2 servers may fail if cluster-require-full-coverage is no",
		"4 of 5 nodes vote: locks are granted, and 1 more server may fail if cluster-require-full-coverage is no",
		"3 of 5 nodes vote: locks are granted, and one more failure may stop them",
		"2 of 5 nodes vote: no quorum, so no lock is granted",
	}
	modes := map[string][]redlock.Option{"strict": nil, "cache": {redlock.WithCacheMode()}, "best effort": {redlock.WithBestEffort()}}
	faults := map[string]func(*memnode.Node){
		"down": (*memnode.Node).Kill, "hung": (*memnode.Node).Hang, "replica": (*memnode.Node).Demote,
		"full": (*memnode.Node).FillMemory, "no replicas": (*memnode.Node).LackReplicas, "empty": (*memnode.Node).Forget,
	}
	for mode, opts := range modes {
		for name, fault := range faults {
			t.Run(mode+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					mems := locktest.MemNodes(5)
					c := locktest.NewFakeCluster(2, 2)
					group := locktest.NewFakeGroup(mems[4:]).Names(0, 1)
					nodes := append(c.Votes(2), redlock.NodeOver(mems[2].Dialer()),
						redlock.NodeOver(sentinel.Endpoint{Dialer: mems[3].Dialer()}),
						fakeGroupNode(group))
					client := func() *redlock.Locker {
						return locktest.OverFake(t, nodes, append(slices.Clip(opts), locktest.NoLog, redlock.WithMaxTTL(time.Minute))...)
					}
					require.NoError(t, client().InitForce(t.Context()))
					requireVerdict(t, client, texts[0])

					// The acquires of each step seal an empty node, so the next step finds it in quarantine.
					for i, mem := range mems[2:] {
						fault(mem)
						if mode == "best effort" && name == "empty" {
							requireVerdict(t, client, texts[0])
						} else {
							v := requireVerdict(t, client, texts[i+1])
							require.Equal(t, name == "empty", strings.Contains(v.Text, "quarantine"), v.Text)
						}
					}
				})
			})
		}
	}
}

func TestVerdictCountsTheNodesThatMayFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "01234")
		client := func() *redlock.Locker { return f.Client("01234", 0) }
		for down, text := range []string{
			"5 of 5 nodes vote: locks are granted, and 2 nodes may fail",
			"4 of 5 nodes vote: locks are granted, and 1 more node may fail",
			"3 of 5 nodes vote: locks are granted, and one more failure stops them",
			"2 of 5 nodes vote: no quorum, so no lock is granted",
		} {
			v := requireVerdict(t, client, text)
			require.Equal(t, []int{5, 5 - down, max(0, 2-down)}, []int{v.Nodes, v.Voting, v.MayFail})
			f.Mems[down].Kill()
		}
	})
}

// If the nodes were resealed for other settings or moved, even in part, Check says that no lock is granted, and none is.
func TestVerdictOfOtherSeals(t *testing.T) {
	const text = "0 of 3 nodes vote: a node is sealed for another setting, so no lock is granted"
	for name, event := range map[string]func(f *locktest.Fleet) error{
		"another max TTL": func(f *locktest.Fleet) error { return f.Reseal("012", 0, redlock.WithMaxTTL(time.Minute)) },
		"another mode":    func(f *locktest.Fleet) error { return f.Reseal("012", 0, redlock.WithCacheMode()) },
		"a move":          func(f *locktest.Fleet) error { return f.Move("012", "345", 1) },
		"an unfinished move": func(f *locktest.Fleet) error {
			_ = f.Cut(locktest.Commit, "012345").Move("012", "345", 1)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				require.NoError(t, event(f))
				requireVerdict(t, func() *redlock.Locker { return f.Client("012", 0) }, text)
			})
		})
	}
}

// If one of three nodes is retired and answers first, Check says that no lock is granted, and none is.
func TestVerdictOfARetiredNode(t *testing.T) {
	const text = "0 of 3 nodes vote: a node is sealed for another setting, so no lock is granted once that node has answered"
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		require.NoError(t, f.Retire("0"))
		f.Mems[1].Delay(time.Millisecond)
		f.Mems[2].Delay(time.Millisecond)
		requireVerdict(t, func() *redlock.Locker { return f.Client("012", 0) }, text)
	})
}

func TestVerdictOfAClusterCountsByLock(t *testing.T) {
	for name, c := range map[string]struct {
		masters, votes int
		down           []int
		text           string
	}{
		"a master for each vote": {3, 3, nil, "3 of 3 nodes vote: locks are granted, and 1 server may fail if cluster-require-full-coverage is no"},
		"one of them down":       {3, 3, []int{2}, "2 of 3 nodes vote: locks are granted, and one more failure may stop them"},
		"one master":             {1, 3, nil, "3 of 3 nodes vote: locks are granted, and one failure may stop them"},
		"more votes":             {3, 5, nil, "5 of 5 nodes vote: locks are granted, and 1 server may fail if cluster-require-full-coverage is no"},
		"half a vote down":       {6, 3, []int{5}, "2 to 3 of 3 nodes vote, depending on the lock: locks are granted, and one more failure may stop them"},
		"halves of two votes":    {6, 3, []int{3, 5}, "1 to 3 of 3 nodes vote, depending on the lock: 53 % of the locks are granted, and the others have no quorum"},
		"one vote":               {4, 1, []int{3}, "0 to 1 of 1 nodes vote, depending on the lock: 75 % of the locks are granted, and the others have no quorum"},
		"most masters down":      {3, 3, []int{1, 2}, "0 of 3 nodes vote: no quorum, so no lock is granted"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(c.masters, c.masters)
				client := func() *redlock.Locker { return locktest.OverFake(t, f.Votes(c.votes), locktest.NoLog) }
				require.NoError(t, client().InitForce(t.Context()))

				for _, i := range c.down {
					f.Mems[i].Kill()
				}
				requireVerdict(t, client, c.text)
			})
		})
	}
}

// A group has failed over long ago, so its new master votes as soon as an acquire can seal it.
func TestVerdictAfterAFailoverThatNobodyHasNoticed(t *testing.T) {
	for name, c := range map[string]struct {
		event func(heir, other *memnode.Node)
		text  string
	}{
		"it is sealed":           {func(_, _ *memnode.Node) {}, "2 of 2 nodes vote: locks are granted, and one failure of a master stops them, at least until a failover"},
		"it refuses writes":      {func(heir, _ *memnode.Node) { heir.FillMemory() }, "1 of 2 nodes vote: no quorum, so no lock is granted"},
		"it has lost its data":   {func(heir, _ *memnode.Node) { heir.Flush() }, "1 of 2 nodes vote: no quorum, so no lock is granted"},
		"no node shows the list": {func(heir, other *memnode.Node) { heir.KeepSnapshots(); other.Kill() }, "0 of 2 nodes vote: no quorum, so no lock is granted"},
		"another seal is foreign": {
			func(_, other *memnode.Node) { other.Put(backend.SealPrefix+locktest.DefaultPrefix, "unknown", 0) },
			"0 of 2 nodes vote: a node is sealed for another setting, so no lock is granted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				g := agedGroup{t, locktest.NewFakeGroup(mems[:2]).Names(0, 1), mems[0], mems[1]}
				g.heir.Follow(g.old, locktest.FakeAddr(1))
				nodes := []redlock.Node{fakeGroupNode(g.FakeGroup), redlock.NodeOver(mems[2].Dialer())}
				client := func() *redlock.Locker { return locktest.OverFake(t, nodes, locktest.NoLog) }
				operator := client()
				require.NoError(t, errors.Join(operator.InitForce(t.Context()), operator.Close()))
				time.Sleep(time.Hour)

				g.failOver(time.Hour)
				c.event(g.heir, mems[2])
				requireVerdict(t, client, c.text)
			})
		})
	}
}

func TestVerdictIsUnknownBeforeAHandoverIsProven(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		s.handOver()
		require.Equal(t, redlock.Verdict{Nodes: 1, Text: "0 of 1 nodes are known to vote: only an acquire would show whether locks are granted"}, l.Check(t.Context())[0].Verdict)
		requireFree(t, s.client())
		require.True(t, l.Check(t.Context())[0].Verdict.Granted)
	})
}

func TestVerdictIsUnknownIfCheckIsCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].Delay(10 * time.Millisecond)
		ctx, stop := context.WithTimeout(t.Context(), time.Millisecond)
		defer stop()
		require.False(t, locktest.OverMem(t, mems).Check(ctx)[0].Verdict.Known)

		closed := locktest.OverMem(t, mems)
		require.NoError(t, closed.Close())
		require.False(t, closed.Check(t.Context())[0].Verdict.Known)
	})
}

// The test write needs fewer rights than a lock does.
func TestVerdictOfMissingRights(t *testing.T) {
	a := locktest.StartACL(t, 1)
	client := func() *redlock.Locker {
		return locktest.OverRealGroup(t, a.Nodes, locktest.NoLog, redlock.WithNodeTimeout(5*time.Second))
	}
	require.NoError(t, client().InitForce(t.Context()))
	requireVerdict(t, client, "1 of 1 nodes vote: locks are granted, and one failure stops them")

	a.Allow(t, a.Rules+" -publish")
	requireVerdict(t, client, "1 of 1 nodes vote: locks are granted, and one failure stops them")

	a.Allow(t, a.Rules+" -eval -evalsha")
	requireVerdict(t, client, "0 of 1 nodes vote: no quorum, so no lock is granted")

	a.Allow(t, a.Rules+" -zadd")
	requireVerdict(t, client, "1 of 1 nodes vote: locks are granted, and one failure stops them")
}

func TestVerdictNamesAQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		verdict := func() string {
			l := locktest.OverMem(t, mems, locktest.NoLog)
			defer l.Close()
			return l.Check(t.Context())[0].Verdict.Text
		}
		seal := func() {
			l := locktest.OverMem(t, mems, locktest.NoLog)
			defer l.Close()
			_, err := l.Seal(t.Context(), 0)
			require.NoError(t, err)
		}

		mems[0].Flush()
		require.Equal(t, "2 of 3 nodes vote: locks are granted, and one more failure stops them; 1 node is due for a quarantine of 13s, which the next acquire begins", verdict())

		seal()
		time.Sleep(5 * time.Second)
		require.Equal(t, "2 of 3 nodes vote: locks are granted, and one more failure stops them; 1 node is in quarantine for another 8s", verdict())

		mems[1].Flush()
		seal()
		require.Equal(t, "1 of 3 nodes vote: no quorum, so no lock is granted; 2 nodes are in quarantine for another 8s to 13s", verdict())

		time.Sleep(13 * time.Second)
		require.Equal(t, "3 of 3 nodes vote: locks are granted, and 1 node may fail", verdict())
	})
}

func TestVerdictDoesNotCountOnANodeWhoseScriptFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Refuse(backend.Eval, errors.New("ERR not now"))
		v := locktest.OverMem(t, mems, locktest.NoLog).Check(t.Context())[0].Verdict
		require.Equal(t, "2 of 3 nodes are known to vote: locks are granted, and one more failure may stop them", v.Text)
	})
}

func TestVerdictOfServersThatRefuseWrites(t *testing.T) {
	servers := redistest.Start(t, 3, redisproc.Options{})
	client := func() *redlock.Locker {
		return locktest.OverServers(t, servers, locktest.NoLog, redlock.WithNodeTimeout(5*time.Second))
	}
	require.NoError(t, client().InitForce(t.Context()))

	tellServer(t, servers[0], "config set maxmemory 1")
	requireVerdict(t, client, "2 of 3 nodes vote: locks are granted, and one more failure stops them")

	tellServer(t, servers[1], "config set min-replicas-to-write 1")
	requireVerdict(t, client, "1 of 3 nodes vote: no quorum, so no lock is granted")
}

// With three, two and one of a Cluster's masters alive, the verdict of Check agrees with what a new client can acquire.
func TestVerdictOfARealCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0, "--cluster-require-full-coverage", "no")
	client := func() *redlock.Locker { return locktest.OverCluster(t, c, 3, locktest.NoLog) }
	require.NoError(t, client().InitForce(t.Context()))
	requireVerdict(t, client, "3 of 3 nodes vote: locks are granted, and 1 server may fail if cluster-require-full-coverage is no")

	c.Masters[2].Kill()
	requireVerdict(t, client, "2 of 3 nodes vote: locks are granted, and one more failure may stop them")

	c.Masters[1].Kill()
	requireVerdict(t, client, "0 of 3 nodes vote: no quorum, so no lock is granted")
}

// Each group of a Shard has its own verdict: the initialised group grants locks, and the other does not.
func TestVerdictOfEachShardGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		s := redlock.Shard(f.Client("0", 0), f.Client("1", 0))
		reports := s.Check(t.Context())
		require.True(t, reports[0].Verdict.Granted)
		require.False(t, reports[1].Verdict.Granted)
	})
}
