package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// newHost starts one, which waits for its nodes' quarantines.
func newHost(t *testing.T, name string, nodes []redlock.Node, opts ...redlock.Option) *locktest.ListHost {
	t.Helper()
	h := locktest.NewListHost(t, nodes, opts...)
	_, err := h.Acquire(t.Context(), name)
	require.NoError(t, err)
	return h
}

// calm is a host that has no reason to warn until the test ends.
func calm(t *testing.T, name string, nodes []redlock.Node, opts ...redlock.Option) *locktest.ListHost {
	t.Helper()
	h := newHost(t, name, nodes, opts...)
	t.Cleanup(func() { require.False(t, h.Warned(), "host %s", name) })
	return h
}

// strangers are the nodes of which Check says that another client does not vote on them.
func strangers(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) (names []string) {
	t.Helper()
	l, err := redlock.New(nodes, opts...)
	require.NoError(t, err)
	defer l.Close()
	for _, r := range l.Check(t.Context()) {
		for _, f := range r.Findings {
			if strings.Contains(f.What, "did not vote on it") {
				require.Equal(t, redlock.Problem, f.Severity)
				require.False(t, r.OK)
				names = append(names, r.Node)
			}
		}
	}
	return names
}

// Two clients whose lists differ are both warned within a minute, and Check says so with either list.
func TestListsThatDifferAreFound(t *testing.T) {
	for name, c := range map[string]struct{ a, b, onlyA, onlyB []int }{
		"in one of three":   {[]int{0, 1, 2}, []int{0, 1, 3}, []int{2}, []int{3}},
		"in two of three":   {[]int{0, 1, 2}, []int{3, 4, 0}, []int{1, 2}, []int{3, 4}},
		"in two of five":    {[]int{0, 1, 2, 3, 4}, []int{5, 1, 2, 6, 4}, []int{0, 3}, []int{5, 6}},
		"in all but one":    {[]int{0, 1, 2, 3, 4}, []int{5, 6, 7, 8, 4}, []int{0, 1, 2, 3}, []int{5, 6, 7, 8}},
		"in one of an even": {[]int{0, 1}, []int{1, 2}, []int{0}, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(9)
				names := func(list []int) (names []string) {
					for _, i := range list {
						names = append(names, mems[i].Dialer().Node())
					}
					return names
				}
				a, b := newHost(t, "a", locktest.NodesAt(mems, c.a...)), newHost(t, "b", locktest.NodesAt(mems, c.b...))
				time.Sleep(time.Minute)
				require.True(t, a.Warned())
				require.True(t, b.Warned())
				require.Equal(t, names(c.onlyA), strangers(t, locktest.NodesAt(mems, c.a...)))
				require.Equal(t, names(c.onlyB), strangers(t, locktest.NodesAt(mems, c.b...)))

				require.NoError(t, b.Close()) // it gets the right list
				b = newHost(t, "b", locktest.NodesAt(mems, c.a...))
				time.Sleep(nodeset.ListsRecent + time.Second)
				a.Warned()
				b.Warned()
				time.Sleep(5 * time.Minute)
				require.False(t, a.Warned(), "it is mended")
				require.False(t, b.Warned())
				require.Empty(t, strangers(t, locktest.NodesAt(mems, c.a...)))
			})
		})
	}
}

// A job that is over in a moment is seen beside one that lasts, by Check too.
func TestNodeLists_MismatchOfAShortJobIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4)
		a := newHost(t, "a", locktest.NodesAt(mems, 0, 1, 2))
		time.Sleep(30 * time.Second)
		b := newHost(t, "b", locktest.NodesAt(mems, 3, 0, 1))
		require.NoError(t, b.Close())
		time.Sleep(nodeset.ListsEvery + time.Second)
		require.True(t, a.Warned())
		require.Equal(t, []string{"mem2"}, strangers(t, locktest.NodesAt(mems, 0, 1, 2)))
		require.Equal(t, []string{"mem3"}, strangers(t, locktest.NodesAt(mems, 0, 1, 3)))
	})
}

// Who only looks has left no word of its own list: Check waits for that of the others.
func TestCheckWaitsToSeeWhetherAnotherListIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4)
		newHost(t, "a", locktest.NodesAt(mems, 0, 1, 2))
		b := newHost(t, "b", locktest.NodesAt(mems, 0, 1, 3))
		time.Sleep(30 * time.Second) // in which all of its nodes are sealed
		require.NoError(t, b.Close())
		time.Sleep(2 * nodeset.ListsKept) // after which nobody knows that it was there
		start := time.Now()
		require.Equal(t, []string{"mem3"}, strangers(t, locktest.NodesAt(mems, 0, 1, 3)))
		require.Less(t, time.Since(start), 20*time.Second)
		start = time.Now()
		require.Empty(t, strangers(t, locktest.NodesAt(mems, 0, 1, 2)))
		require.Less(t, time.Since(start), time.Second, "where lists agree there is nothing to wait for")
	})
}

// aka is a server by another name.
type aka struct {
	backend.Dialer
	name string
}

func (a aka) Node() string { return a.name }

// renamed is a list with other names for the same servers.
func renamed(mems []*memnode.Node, list ...int) (nodes []redlock.Node) {
	for _, i := range list {
		nodes = append(nodes, redlock.NodeOver(aka{mems[i].Dialer(), "localhost:" + mems[i].Dialer().Node()}))
	}
	return nodes
}

// agreed is what happens to a deployment whose clients agree, on the first three servers. What is
// returned is the list then, nil for the same.
var agreed = map[string]func(t *testing.T, mems []*memnode.Node, a, b *locktest.ListHost) (now []redlock.Node){
	"nothing": func(*testing.T, []*memnode.Node, *locktest.ListHost, *locktest.ListHost) []redlock.Node { return nil },
	"restarts": func(_ *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		for _, m := range mems[:3] {
			m.Kill()
			time.Sleep(100 * time.Millisecond)
			m.Start()
			time.Sleep(33 * time.Second)
		}
		return nil
	},
	"restarts without data": func(_ *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		for range 3 {
			for _, m := range mems[:3] {
				m.Forget()
				time.Sleep(13 * time.Second)
			}
		}
		return nil
	},
	"a node is replaced by the book": func(t *testing.T, mems []*memnode.Node, a, b *locktest.ListHost) []redlock.Node {
		mems[2].Kill()
		time.Sleep(4 * time.Second)
		mems = append(mems[:3:3], memnode.New("newcomer", nil))
		require.NoError(t, a.Close())
		calm(t, "a2", locktest.NodesAt(mems, 0, 1, 3))
		require.Empty(t, strangers(t, locktest.NodesAt(mems, 0, 1, 3)), "while clients have the old list")
		time.Sleep(time.Minute)
		require.NoError(t, b.Close())
		calm(t, "b2", locktest.NodesAt(mems, 3, 0, 1))
		return locktest.NodesAt(mems, 0, 1, 3)
	},
	"a node is replaced by one that ran before": func(t *testing.T, mems []*memnode.Node, a, _ *locktest.ListHost) []redlock.Node {
		mems[2].Kill()
		require.NoError(t, a.Close())
		require.Empty(t, strangers(t, locktest.NodesAt(mems, 0, 1, 3)), "at once")
		calm(t, "a2", locktest.NodesAt(mems, 0, 1, 3))
		require.Empty(t, strangers(t, locktest.NodesAt(mems, 0, 1, 3)))
		return locktest.NodesAt(mems, 0, 1, 3)
	},
	"a node that stays up is retired": func(t *testing.T, mems []*memnode.Node, a, _ *locktest.ListHost) []redlock.Node {
		l := locktest.OverMem(t, mems[2:3])
		require.NoError(t, l.Retire(t.Context()))
		require.NoError(t, a.Close())
		calm(t, "a2", locktest.NodesAt(mems, 0, 1, 3))
		return locktest.NodesAt(mems, 0, 1, 3)
	},
	"the list is another one": func(t *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		l, err := redlock.New(locktest.NodesAt(mems, 1, 3, 4), redlock.WithListVersion(1))
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.Reconfigure(t.Context(), locktest.NodesAt(mems, 0, 1, 2)))
		calm(t, "a2", locktest.NodesAt(mems, 1, 3, 4), redlock.WithListVersion(1))
		return nil
	},
	"other names in another order": func(t *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		calm(t, "c", renamed(mems, 2, 0, 1))
		return renamed(mems, 1, 2, 0)
	},
	"a client lists a server twice": func(t *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		l, err := redlock.New(append(locktest.NodesAt(mems, 0, 1), renamed(mems, 0)...), redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, err)
		defer l.Close()
		lease, err := l.Acquire(t.Context(), "twice")
		require.NoError(t, err, "two of three are a majority")
		time.Sleep(20 * time.Second)
		require.NoError(t, lease.Release(t.Context()))
		return nil
	},
	"a client that a node does not hear": func(t *testing.T, mems []*memnode.Node, _, _ *locktest.ListHost) []redlock.Node {
		mems[1].Hang()
		calm(t, "c", locktest.NodesAt(mems, 0, 1, 2))
		time.Sleep(20 * time.Second)
		mems[1].Resume()
		return nil
	},
}

// None of that is a reason to warn, nor for Check to object.
func TestNodeLists_ThatAgreeCauseNoWarning(t *testing.T) {
	for name, f := range agreed {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(5)
				a, b := calm(t, "a", locktest.NodesAt(mems, 0, 1, 2)), calm(t, "b", locktest.NodesAt(mems, 0, 1, 2))
				time.Sleep(25 * time.Second)

				now := f(t, mems, a, b)
				if now == nil {
					now = locktest.NodesAt(mems, 0, 1, 2)
				}

				for range 20 {
					time.Sleep(7 * time.Second)
					require.Empty(t, strangers(t, now))
				}
			})
		})
	}
}

// Of a group whose master moved a client may follow the old one for a while, as behind a cut.
func TestNodeLists_FailoverIsNoMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(4) // a group's master and its replica, and two masters
		heeds, cut := locktest.NewFakeGroup(mems).Names(0, 1), locktest.NewFakeGroup(mems).Names(0, 1)
		over := func(f *locktest.FakeGroup) []redlock.Node {
			return append([]redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f})}, locktest.NodesAt(mems, 2, 3)...)
		}
		calm(t, "a", over(heeds))
		calm(t, "b", over(cut))
		time.Sleep(25 * time.Second)

		mems[1].Restore(mems[0].Snapshot())
		heeds.Names(1, 2)
		for range 6 {
			time.Sleep(7 * time.Second)
			require.Empty(t, strangers(t, over(heeds)))
			require.Empty(t, strangers(t, over(cut)))
		}

		cut.Names(1, 2)
		mems[0].Demote()
		time.Sleep(time.Minute)
		require.Empty(t, strangers(t, over(cut)))
	})
}

// A Cluster counts as one server, whichever master has a bucket. The other nodes of a list show whether lists differ.
func TestListsWithAClusterAreCompared(t *testing.T) {
	t.Run("slots that move cause no warning", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f, mems := locktest.NewFakeCluster(4, 3), locktest.MemNodes(7)[4:]
			a := newHost(t, "a", append(f.Votes(1), locktest.NodesAt(mems, 0, 1)...))
			calm(t, "b", append(f.Votes(1, 2, 1), locktest.NodesAt(mems, 1, 0)...))
			time.Sleep(25 * time.Second)
			f.Give(f.Those(0), 3, 9)
			time.Sleep(time.Minute)
			require.Empty(t, strangers(t, append(f.Votes(1, 3), locktest.NodesAt(mems, 0, 1)...)))
			require.NoError(t, a.Close())
			require.False(t, a.Warned())
		})
	})

	t.Run("another server beside the Cluster is reported", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f, mems := locktest.NewFakeCluster(3, 3), locktest.MemNodes(7)[4:]
			a := newHost(t, "a", append(f.Votes(1), locktest.NodesAt(mems, 0, 1)...))
			b := newHost(t, "b", append(f.Votes(1), locktest.NodesAt(mems, 0, 2)...))
			time.Sleep(time.Minute)
			require.True(t, a.Warned())
			require.True(t, b.Warned())
			require.Equal(t, []string{"mem6"}, strangers(t, append(f.Votes(1), locktest.NodesAt(mems, 0, 2)...)))
		})
	})

	t.Run("votes in one Cluster store no lists", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { // such clients share all their votes
			f := locktest.NewFakeCluster(3, 3)
			calm(t, "a", f.Votes(3))
			time.Sleep(time.Minute)
			for _, m := range f.Mems {
				require.NotContains(t, strings.Join(m.Keys(), " "), backend.ListsPrefix)
			}
		})
	})
}

// Where the user may not use the key nothing is worse than without it, and Check says what it cannot tell.
func TestNodeLists_DeniedKeyFailsNoCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		for _, m := range mems {
			m.Refuse(backend.Lists, errors.New("NOPERM this user has no permissions to access one of the keys"))
		}
		h := newHost(t, "a", locktest.NodesAt(mems, 0, 1, 2))
		time.Sleep(time.Minute)
		require.NotContains(t, h.Said(), "NOPERM")
		reports := h.Check(t.Context())
		for _, r := range reports {
			require.True(t, r.OK)
		}
		require.Contains(t, fmt.Sprint(reports), "whether other clients vote on the same servers is not known")
	})
}

// Of a real group, too, the master that moved is no other server.
func TestNodeLists_RealFailoverIsNoMismatch(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, which := groupAndMasters(t)
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	a, b := newHost(t, "a", which, opts...), newHost(t, "b", which, opts...)
	require.NoError(t, g.Failover(t.Context()))
	require.Never(t, func() bool {
		require.Empty(t, strangers(t, which, opts...))
		return a.Warned() || b.Warned()
	}, 2*nodeset.ListsEvery+5*time.Second, 3*time.Second)
}

// balancer is an address that leads each connection to the next server.
type balancer struct {
	backend.Dialer
	mems atomic.Pointer[[]*memnode.Node]
	next atomic.Int64
}

func over(mems ...*memnode.Node) *balancer {
	b := &balancer{Dialer: mems[0].Dialer()}
	b.mems.Store(&mems)
	return b
}

func (b *balancer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	mems := *b.mems.Load()
	return mems[int(b.next.Add(1))%len(mems)].Dialer().Dial(ctx, timeout)
}

const sharedAddress = "several servers answer at"

// objects says whether Check finds several servers behind an address.
func objects(t *testing.T, l *redlock.Locker) bool {
	t.Helper()
	for _, r := range l.Check(t.Context()) {
		for _, f := range r.Findings {
			if strings.Contains(f.What, sharedAddress) {
				require.Equal(t, redlock.Problem, f.Severity)
				return true
			}
		}
	}
	return false
}

func TestSharedAddress_SeveralServersGrantNoLockAndAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int64
		h := locktest.NewListHost(t, []redlock.Node{redlock.NodeOver(over(locktest.MemNodes(3)...))}, redlock.WithHooks(redlock.Hooks{OtherServers: func(e redlock.OtherServersEvent) {
			told.Add(int64(len(e.Nodes) + len(e.Instead)))
		}}))

		_, err := h.Acquire(t.Context(), "x")

		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "several servers")
		time.Sleep(nodeset.ListsEvery)
		require.Contains(t, h.Said(), sharedAddress)
		require.EqualValues(t, 1, told.Load())
		require.True(t, objects(t, h.Locker))
	})
}

// A server that restarts, or whose place another one takes, is one at a time.
func TestSharedAddress_RestartOrReplacementIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		b := over(mems[0])
		h := newHost(t, "a", []redlock.Node{redlock.NodeOver(b)})
		for range 10 {
			mems[0].Kill()
			time.Sleep(time.Second)
			mems[0].Start()
			time.Sleep(13 * time.Second)
			require.False(t, objects(t, h.Locker))
		}

		mems[0].Kill()
		successor := mems[1:]
		b.mems.Store(&successor)
		time.Sleep(time.Minute)
		require.False(t, objects(t, h.Locker))
		require.NotContains(t, h.Said(), sharedAddress)
	})
}

func TestCheck_ReportsASealInAnotherDatabase(t *testing.T) {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	for _, url := range []string{"redis://" + addr + "/0", "redis://" + addr + "/3"} {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err)
		l, err := redlock.New(nodes)
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.InitForce(t.Context()))

		findings := ""
		for _, r := range l.Check(context.Background()) {
			require.True(t, r.OK)
			for _, f := range r.Findings {
				findings += f.What + "\n"
			}
		}
		if strings.HasSuffix(url, "/3") {
			require.Contains(t, findings, "database 0 has a seal, too")
		} else {
			require.NotContains(t, findings, "has a seal, too")
		}
	}
}
