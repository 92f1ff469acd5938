package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is how a client tells its Cluster or Sentinel group from another, in virtual time: what goes on working, when
// the client follows, and what it reports. test/guards has the scenarios with two holders.

const (
	seedName        = "db:6379"
	strangerWarning = "leads to another deployment"
)

// alertedHost is a client that counts the calls of its hook OtherServers.
type alertedHost struct {
	*locktest.ListHost
	alerts atomic.Int64
}

func newAlertedHost(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) *alertedHost {
	t.Helper()
	h := new(alertedHost)
	hooks := redlock.WithHooks(redlock.Hooks{OtherServers: func(redlock.OtherServersEvent) { h.alerts.Add(1) }})
	h.ListHost = locktest.NewListHost(t, nodes, append(opts, hooks)...)
	return h
}

// tryOnce takes a free lock without waiting, and releases it.
func (h *alertedHost) tryOnce(t *testing.T) error {
	return h.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
}

// requireLocksFor requires a lock in every second of d, and then a vote of every node.
func (h *alertedHost) requireLocksFor(t *testing.T, d time.Duration) {
	t.Helper()
	for range d / time.Second {
		require.NoError(t, h.tryOnce(t))
		time.Sleep(time.Second)
	}
	for _, n := range h.Health(t.Context()).Nodes {
		require.NoError(t, n.Err)
	}
}

// timeToLock tries once a second, and returns the time until the first lock.
func (h *alertedHost) timeToLock(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	for err := h.tryOnce(t); err != nil; err = h.tryOnce(t) {
		require.Less(t, time.Since(began), 2*locate.LeaveInDoubtAfter, "%v", err)
		time.Sleep(time.Second)
	}
	return time.Since(began)
}

// sealNew prepares new nodes, with a Locker that it closes.
func sealNew(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) {
	t.Helper()
	operator := locktest.NewListHost(t, nodes, opts...)
	require.NoError(t, operator.InitForce(t.Context()))
	require.NoError(t, operator.Close())
}

// behindSeedName returns the network of the Clusters, in which seedName leads to the first one.
func behindSeedName(clusters ...*locktest.FakeCluster) *locktest.ClusterNet {
	network := locktest.NewClusterNet(clusters...)
	network.Lead(seedName, clusters[0], 0)
	return network
}

func TestClusterReplies_EveryMasterVotesInEachShape(t *testing.T) {
	ownAddress := regexp.MustCompile(`\S+@16379 myself`)
	showsOwn := func(addr string) func(string) string {
		return func(text string) string { return ownAddress.ReplaceAllString(text, addr+"@16379 myself") }
	}

	for name, c := range map[string]struct {
		masters     int
		seedLeadsTo []int
		rewrite     func(string) string
	}{
		"a balancer as the seed":                {3, []int{0, 1, 2}, nil},
		"members behind one host name":          {3, []int{0, 1, 2}, strings.NewReplacer("@16379", "@16379,db").Replace},
		"every line has myself":                 {3, []int{0}, strings.NewReplacer(" master", " myself,master").Replace},
		"members show their old address":        {3, []int{0}, showsOwn("10.0.9.9:6379")},
		"another member has that address now":   {3, []int{0}, showsOwn(locktest.FakeAddr(1))},
		"the only master shows its old address": {1, []int{0}, showsOwn("10.0.9.9:6379")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(c.masters, c.masters)
				f.Rewrite = c.rewrite
				network := locktest.NewClusterNet(f)
				network.Lead(seedName, f, c.seedLeadsTo...)
				sealNew(t, network.Votes(3, seedName))
				h := newAlertedHost(t, network.Votes(3, seedName))
				h.requireLocksFor(t, nodeset.ListsEvery)

				before := network.Dials()
				h.requireLocksFor(t, 2*nodeset.ListsEvery)
				require.Equal(t, 2, network.Dials()-before, "only the probes dial")
				require.Zero(t, h.alerts.Load())
			})
		})
	}
}

func TestClusterProxy_OnlyBestEffortTakesAnotherNodeID(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{"default": nil, "best effort": {redlock.WithBestEffort()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// The proxy before master 0 passes on the reply of member 3.
				f := locktest.NewFakeCluster(4, 3)
				f.Rewrite = func(text string) string {
					if !strings.Contains(text, ".1:6379@16379 myself,") {
						return text
					}
					return strings.NewReplacer("myself,", "", ".4:6379@16379 ", ".4:6379@16379 myself,").Replace(text)
				}
				h := newAlertedHost(t, f.Votes(3), opts...)

				if opts == nil {
					require.ErrorContains(t, h.Init(t.Context()), "does not lead to the member")
					return
				}
				h.requireLocksFor(t, nodeset.ListsEvery)
				accepted, _ := f.Mems[0].Connections()
				require.Equal(t, 2, accepted, "the link and a probe")
			})
		})
	}
}

func TestClusterProxy_MayMakeUpIDsWithBestEffort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var replies atomic.Int64
		f := locktest.NewFakeCluster(1, 1)
		f.Rewrite = func(text string) string { return fmt.Sprint(replies.Add(1), text) }

		h := newAlertedHost(t, behindSeedName(f).Votes(1, seedName), redlock.WithBestEffort())
		h.requireLocksFor(t, time.Minute)
		requireStrangerReported(t, h, false)
	})
}

func TestClusterWithBestEffort_RedialsAMemberThatRedirects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		network := behindSeedName(f)
		network.Lead(locktest.FakeAddr(2), f, 1)
		h := newAlertedHost(t, network.Votes(3, seedName), redlock.WithBestEffort())
		require.ErrorContains(t, h.Health(t.Context()).Nodes[2].Err, "the slot has another owner now")

		network.Lead(locktest.FakeAddr(2), f, 2)
		time.Sleep(trust.ConfirmationTTL)
		h.requireLocksFor(t, trust.ConfirmationTTL)
	})
}

func TestLoneClusterServer_ItsClientReturnsFromAStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addr := locktest.FakeAddr(0)
		ours, other := locktest.NewFakeCluster(1, 1), locktest.NewOtherCluster(1, 0)
		showClients(other.Mems, hugeCrowd) // which must not delay the return
		network := locktest.NewClusterNet(ours)
		h := newAlertedHost(t, network.Votes(1, addr))
		require.NoError(t, h.InitForce(t.Context()))

		network.Lead(addr, other, 0)
		ours.Mems[0].Reset()
		require.Positive(t, h.timeToLock(t), "the stranger's quarantine")

		network.Lead(addr, ours, 0)
		for range nodeset.ListsEvery / time.Second {
			time.Sleep(time.Second)
			_ = h.tryOnce(t) // only a client in use probes
		}

		_, open := other.Mems[0].Connections()
		require.Zero(t, open)
		require.LessOrEqual(t, h.timeToLock(t), longQuarantine)
	})
}

func TestClusterOfOneShard_IsKeptWhileItsReplicaRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := locktest.NewFakeCluster(2, 1), locktest.NewOtherCluster(1, 1)
		ours.ListReplica(1, 0)
		network := locktest.NewClusterNet(ours, other)
		h := newAlertedHost(t, network.Votes(1, locktest.FakeAddr(0), locktest.FakeAddr(1)))
		require.NoError(t, h.InitForce(t.Context()))

		network.Lead(locktest.FakeAddr(0), other, 0)
		ours.Mems[0].Kill()
		ours.Mems[1].Kill()
		for range 10 {
			require.ErrorIs(t, h.tryOnce(t), redlock.ErrNoQuorum)
			time.Sleep(time.Second)
		}
		require.Empty(t, other.Mems[0].Keys())
	})
}

func TestClusterStranger_GetsNoWriteInAnyMode(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{"default": nil, "cache mode": {redlock.WithCacheMode()}, "best effort": {redlock.WithBestEffort()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, other := locktest.NewFakeCluster(3, 3), locktest.NewOtherCluster(1, 1)
				network := behindSeedName(ours, other)
				h := newAlertedHost(t, network.Votes(3, seedName), opts...)
				require.NoError(t, h.InitForce(t.Context()))

				network.Lead(locktest.FakeAddr(2), other, 0)
				ours.Mems[2].Reset()
				for range 10 {
					require.NoError(t, h.tryOnce(t))
					time.Sleep(time.Second)
				}
				require.Empty(t, other.Mems[0].Keys())

				network.Lead(locktest.FakeAddr(2), ours, 2)
				h.requireLocksFor(t, trust.ConfirmationTTL)
			})
		})
	}
}

func TestClusterScan_RefusesAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := locktest.NewFakeCluster(1, 1), locktest.NewOtherCluster(1, 1)
		network := behindSeedName(ours, other)
		h := newHost(t, "held", network.Votes(1, seedName))

		network.Lead(locktest.FakeAddr(0), other, 0)
		_, err := h.Held(t.Context(), "*")
		require.ErrorContains(t, err, "does not lead to the member")
	})
}

func TestClusterCreatedAnew_IsFollowed(t *testing.T) {
	const deadSeed = "gone:6379"
	for name, c := range map[string]struct {
		masters   int
		network   int // of the new Cluster; the old one had 0
		survivors int // of the old masters
		seeds     []string
		after     time.Duration
	}{
		"at the same addresses":               {masters: 3, seeds: []string{seedName, deadSeed}},
		"a lone server with a new ID":         {masters: 1, seeds: []string{locktest.FakeAddr(0)}},
		"at other addresses":                  {masters: 3, network: 1, seeds: []string{seedName}, after: locate.LeaveAfter},
		"by half of the configured addresses": {masters: 3, network: 1, seeds: []string{seedName, deadSeed}, after: locate.LeaveInDoubtAfter},
		"while an old master runs on":         {masters: 3, network: 1, survivors: 1, seeds: []string{seedName}, after: locate.LeaveInDoubtAfter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				old, anew := locktest.NewFakeCluster(c.masters, c.masters), locktest.NewOtherCluster(c.masters, c.network)
				network := behindSeedName(old)
				sealNew(t, network.Votes(3, c.seeds...))
				h := newAlertedHost(t, network.Votes(3, c.seeds...))
				h.requireLocksFor(t, trust.ConfirmationTTL)

				network.Lead(seedName, anew, 0)
				for i := range anew.Mems {
					network.Lead(locktest.AddrIn(c.network, i), anew, i)
				}
				sealNew(t, network.Votes(3, c.seeds...))
				for _, m := range old.Mems[c.survivors:] {
					m.Kill()
				}

				require.InDelta(t, c.after.Seconds(), h.timeToLock(t).Seconds(), node.ConfirmEvery.Seconds())
				h.requireLocksFor(t, nodeset.ListsEvery)
				if c.after == 0 {
					require.Zero(t, h.alerts.Load())
				}
			})
		})
	}
}

// The name is also the address of a master, whose link stays open.
func TestClusterWithoutAMajority_IsLeftWhenItsNameHasMoved(t *testing.T) {
	for _, clients := range []int{0, hugeCrowd} {
		synctest.Test(t, func(t *testing.T) {
			old, anew := locktest.NewFakeCluster(3, 3), locktest.NewOtherCluster(3, 1)
			showClients(old.Mems, clients)
			network := locktest.NewClusterNet(old, anew)
			sealNew(t, network.Votes(3, locktest.AddrIn(1, 0)))
			h := newAlertedHost(t, network.Votes(3, locktest.FakeAddr(0)))
			require.NoError(t, h.InitForce(t.Context()))

			old.Mems[1].Kill()
			old.Mems[2].Kill()
			network.Lead(locktest.FakeAddr(0), anew, 0)
			require.LessOrEqual(t, h.timeToLock(t), nodeset.ListsEvery+locate.LeaveAfter, "%d clients", clients)
		})
	}
}

// hugeCrowd is a number of clients at which a probe for a warning is due less often than once an hour.
const hugeCrowd = 20000

func showClients(mems []*memnode.Node, clients int) {
	for _, m := range mems {
		m.ShowLockers(clients)
	}
}

// A crowd of 480 clients probes every 2 min. The span has five such probes, and each end of it may add or lose one.
const (
	probingCrowd  = 480
	crowdedSpan   = 10 * time.Minute
	crowdedProbes = 5
)

// lockThroughout takes a lock every 5 s of span, which keeps the client in use.
func (h *alertedHost) lockThroughout(t *testing.T, span time.Duration) {
	t.Helper()
	const every = 5 * time.Second
	for range span / every {
		require.NoError(t, h.tryOnce(t))
		time.Sleep(every)
	}
}

func TestClusterName_IsProbedLessOftenInACrowd(t *testing.T) {
	for clients, probes := range map[int]int{hedge.CrowdSize - 2: int(crowdedSpan / nodeset.ListsEvery), probingCrowd: crowdedProbes} {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(3, 3)
			showClients(f.Mems, clients)
			network := behindSeedName(f)
			h := newAlertedHost(t, network.Votes(3, seedName))
			require.NoError(t, h.InitForce(t.Context()))
			h.lockThroughout(t, nodeset.ListsEvery)

			before := network.Dials()
			h.lockThroughout(t, crowdedSpan)

			require.InDelta(t, probes, network.Dials()-before, 2, "%d clients", clients)
		})
	}
}

func TestSentinelName_WarnsLessOftenInACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ourMaster, otherMaster = 0, 1
		g := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(ourMaster, 1)
		showClients(g.Mems, probingCrowd)
		addrs := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
		h := newAlertedHost(t, []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: addrs, Wire: g})})
		require.NoError(t, h.InitForce(t.Context()))

		g.LeadTo("other", otherMaster, 0)
		h.lockThroughout(t, crowdedSpan)

		require.InDelta(t, crowdedProbes, h.alerts.Load(), 2, "each probe warns")
	})
}

func TestCheck_ProbesAtOnceInACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := locktest.NewFakeCluster(3, 3), locktest.NewOtherCluster(3, 1)
		showClients(ours.Mems, hugeCrowd)
		network := behindSeedName(ours, other)
		h := newAlertedHost(t, network.Votes(3, seedName))
		require.NoError(t, h.InitForce(t.Context()))

		network.Lead(seedName, other, 0)

		require.Contains(t, found(h.Check(t.Context())[0], redlock.Problem), strangerWarning)
	})
}

func TestClusterName_WarnsOnlyOfAnotherDeployment(t *testing.T) {
	for _, target := range []string{"another Cluster", "another member", "an empty server"} {
		t.Run(target, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, other := locktest.NewFakeCluster(3, 3), locktest.NewOtherCluster(3, 1)
				network := behindSeedName(ours, other)
				sealNew(t, ours.Votes(3))
				h := newAlertedHost(t, network.Votes(3, seedName))
				h.requireLocksFor(t, trust.ConfirmationTTL)

				switch target {
				case "another Cluster":
					network.Lead(seedName, other, 0)
				case "another member":
					network.Lead(seedName, ours, 1)
				default:
					network.Lead(seedName, locktest.NewEmptyMember(), 0)
				}

				h.requireLocksFor(t, time.Minute)
				requireStrangerReported(t, h, target == "another Cluster")
				require.Empty(t, other.Mems[0].Keys())
			})
		})
	}
}

// requireStrangerReported requires one warning, one call of the hook and a Problem of Check, or none of them.
func requireStrangerReported(t *testing.T, h *alertedHost, isWanted bool) {
	t.Helper()
	want := 0
	if isWanted {
		want = 1
	}

	require.Equal(t, want, strings.Count(h.Said(), strangerWarning), h.Said())
	require.EqualValues(t, want, h.alerts.Load())
	require.Equal(t, want, strings.Count(found(h.Check(t.Context())[0], redlock.Problem), strangerWarning))
}

func TestNewClient_TakesTheClusterOfMostConfiguredAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := locktest.NewFakeCluster(3, 3), locktest.NewOtherCluster(3, 1)
		sealNew(t, ours.Votes(3))
		for i := range 3 {
			other.Delay(i, 2*time.Millisecond)
			ours.Delay(i, 3*time.Millisecond) // after the stranger, but before the masters that it lists
		}

		seeds := []string{locktest.AddrIn(1, 0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
		h := newAlertedHost(t, locktest.NewClusterNet(ours, other).Votes(3, seeds...))
		h.requireLocksFor(t, nodeset.ListsEvery)
		requireStrangerReported(t, h, true)
	})
}

func TestSentinelName_LeadsToOtherSentinels(t *testing.T) {
	const ourMaster, otherMaster = 0, 1
	for name, play := range map[string]func(*testing.T, *locktest.FakeGroup, *alertedHost){
		"of another deployment: a warning": func(t *testing.T, g *locktest.FakeGroup, h *alertedHost) {
			g.LeadTo("other", otherMaster, 0)
			h.requireLocksFor(t, time.Minute)
			requireStrangerReported(t, h, true)
		},
		"of the same master: none": func(t *testing.T, g *locktest.FakeGroup, h *alertedHost) {
			g.LeadTo("new", ourMaster, 0, 1, 2)
			h.requireLocksFor(t, time.Minute)
			requireStrangerReported(t, h, false)
		},
		"that are a majority: they are not followed": func(t *testing.T, g *locktest.FakeGroup, h *alertedHost) {
			g.LeadTo("other", otherMaster, 0, 1)
			time.Sleep(trust.DeposedFor)

			_, err := h.Acquire(t.Context(), "x", redlock.WithQuorumWait(2*locate.LeaveInDoubtAfter), redlock.WithWait(2*locate.LeaveInDoubtAfter))
			require.ErrorContains(t, err, "another group's sentinel")
			require.Empty(t, g.Mems[otherMaster].Keys())
			require.Contains(t, h.Said(), strangerWarning)
		},
		"that have replaced all: they are followed": func(t *testing.T, g *locktest.FakeGroup, h *alertedHost) {
			g.LeadTo("new", otherMaster, 0, 1, 2)
			g.Mems[ourMaster].Kill()
			require.LessOrEqual(t, h.timeToLock(t), locate.LeaveAfter+longQuarantine)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(ourMaster, 1)
				addrs := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
				h := newAlertedHost(t, []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: addrs, Wire: g})})
				require.NoError(t, h.InitForce(t.Context()))
				play(t, g, h)
			})
		})
	}
}

func TestPlainAddress_IsProbedWhileCallsFail(t *testing.T) {
	sealOtherwise := func(t *testing.T, stranger *memnode.Node) {
		sealNew(t, []redlock.Node{redlock.NodeOver(stranger.Dialer())}, redlock.WithCacheMode())
	}
	fill := func(_ *testing.T, stranger *memnode.Node) {
		stranger.RefuseAll(errors.New("OOM command not allowed when used memory > maxmemory"))
	}
	try := func(t *testing.T, h *alertedHost) error { return h.tryOnce(t) }

	for name, c := range map[string]struct {
		prepare func(*testing.T, *memnode.Node)
		call    func(*testing.T, *alertedHost) error
		says    string
	}{
		"a try":                  {sealOtherwise, try, "give this client WithCacheMode()"},
		"a try on a full server": {fill, try, "OOM command not allowed"},
		"Health": {sealOtherwise, func(t *testing.T, h *alertedHost) error {
			return h.Health(t.Context()).Err()
		}, "give this client WithCacheMode()"},
		"Inspect": {sealOtherwise, func(t *testing.T, h *alertedHost) error {
			_, err := h.Inspect(t.Context(), "x")
			return err
		}, "give this client WithCacheMode()"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stranger := memnode.New("stranger", nil)
				c.prepare(t, stranger)
				p := locktest.NewAddress(t)
				p.One.Lead(stranger)
				h := newAlertedHost(t, []redlock.Node{redlock.NodeOver(p.One)})
				for range 60 {
					require.ErrorContains(t, c.call(t, h), c.says)
					time.Sleep(time.Second)
				}

				p.One.Lead(p.Old)
				time.Sleep(nodeset.ListsEvery)
				require.NoError(t, c.call(t, h))

				time.Sleep(time.Minute)
				before := p.One.Dials()
				time.Sleep(time.Hour)
				require.Equal(t, before, p.One.Dials(), "an idle client stops probing")
			})
		})
	}
}

func TestPlainAddress_IsProbedWhileACallWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		newHost(t, "x", []redlock.Node{redlock.NodeOver(p.Heir.Dialer())}) // another application, with a lock of the same name
		p.One.Lead(p.Heir)

		time.AfterFunc(time.Minute, func() { p.One.Lead(p.Old) })
		require.LessOrEqual(t, locktest.TimeToAcquire(t, p.A, "x"), time.Minute+nodeset.ListsEvery)
	})
}
