package nodes_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file is about nodes behind a link with a delay.

// farTrip is the longest round trip that the default node timeout is for.
const farTrip = 200 * time.Millisecond

// farDeployment is one kind of nodes, in memory and initialised.
type farDeployment struct {
	mems  []*memnode.Node // those that vote
	nodes func() []redlock.Node
	asked func() int // how often somebody was asked who the master is
	cold  int        // round trips to the first lock, where a connection takes one
}

// eachKind runs f in virtual time over each kind of nodes.
func eachKind(t *testing.T, f func(t *testing.T, d farDeployment)) {
	for name, begin := range map[string]func() farDeployment{
		"plain": func() farDeployment {
			mems := locktest.MemNodes(3)
			return farDeployment{mems: mems, cold: 3, asked: func() int { return 0 }, nodes: func() (nodes []redlock.Node) {
				for _, m := range mems {
					nodes = append(nodes, redlock.NodeOver(m.Dialer()))
				}
				return nodes
			}}
		},
		"Sentinel": func() farDeployment {
			g := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1)
			return farDeployment{mems: g.Mems, cold: 3, asked: g.Asked, nodes: func() []redlock.Node {
				return []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: g})}
			}}
		},
		"endpoint": func() farDeployment {
			mems := locktest.MemNodes(1)
			return farDeployment{mems: mems, cold: 3, asked: func() int { n, _ := mems[0].Connections(); return n }, nodes: func() []redlock.Node {
				return []redlock.Node{redlock.NodeOver(sentinel.Endpoint{Dialer: mems[0].Dialer()})}
			}}
		},
		"Cluster": func() farDeployment {
			c := locktest.NewFakeCluster(3, 3)
			return farDeployment{mems: c.Mems, cold: 5, asked: func() int { return c.Asked(0) }, nodes: func() []redlock.Node { return c.Votes(3) }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := begin()
				first := d.locker(t)
				require.NoError(t, first.InitForce(t.Context()))
				require.NoError(t, first.Close())

				f(t, d)
			})
		})
	}
}

// locker returns a Locker with default settings.
func (d farDeployment) locker(t *testing.T) *redlock.Locker {
	l, err := redlock.New(d.nodes(), locktest.NoLog)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (d farDeployment) each(f func(*memnode.Node)) {
	for _, m := range d.mems {
		f(m)
	}
}

func (d farDeployment) moveAway() { d.each(func(m *memnode.Node) { m.Delay(farTrip) }) }

// pairTimes acquires a free lock in one try and releases it, and returns how long each took.
func pairTimes(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) (acquire, release time.Duration) {
	start := time.Now()
	lease, err := l.TryAcquire(t.Context(), name, opts...)
	if acquire = time.Since(start); assert.NoError(t, err) {
		assert.NoError(t, lease.Release(t.Context()))
	}
	return acquire, time.Since(start) - acquire
}

func TestAFirstTryWaitsForTheConnection(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		l := d.locker(t)

		acquire, release := pairTimes(t, l, "x")
		require.Equal(t, time.Duration(d.cold)*farTrip, acquire)
		require.Equal(t, farTrip, release)

		start := time.Now()
		require.NoError(t, l.Close())
		require.LessOrEqual(t, time.Since(start), farTrip)
	})
}

// A process that locks once has its quorum of near nodes before a far one is connected. It still begins that one's
// quarantine, which no other process may be there to do. For a node that hangs it waits one node timeout.
func TestShortLivedLocker_SealsAFarNode(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.each((*memnode.Node).Forget)
		near := locktest.ListOf(locktest.MemNodes(7), []int{3, 4, 5, 6})
		begin := func() *redlock.Locker {
			l, err := redlock.New(append(d.nodes(), near...), locktest.NoLog)
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return l
		}
		require.NoError(t, begin().InitForce(t.Context()))

		d.each((*memnode.Node).Forget)
		d.moveAway()
		l := begin()
		pairTimes(t, l, "x")
		require.NoError(t, l.Close())
		for _, m := range d.mems {
			require.True(t, slices.ContainsFunc(m.Keys(), func(key string) bool { return strings.Contains(key, backend.SealPrefix) }), "a master has no seal")
		}

		d.each((*memnode.Node).Hang)
		l, start := begin(), time.Now()
		pairTimes(t, l, "y")
		require.NoError(t, l.Close())
		require.LessOrEqual(t, time.Since(start), locktest.NodeTimeoutOf(l)+time.Millisecond)
	})
}

// endlessDialer connects for as long as it may.
type endlessDialer struct{ backend.Dialer }

func (endlessDialer) Dial(ctx context.Context, _ time.Duration) (backend.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestCloseGivesUpOnANodeThatNeverConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		l, err := redlock.New(append(locktest.ListOf(mems, []int{0, 1}), redlock.NodeOver(endlessDialer{mems[2].Dialer()})), locktest.NoLog)
		require.NoError(t, err)
		pairTimes(t, l, "x")
		start := time.Now()
		require.NoError(t, l.Close())
		require.Equal(t, (12+1)*locktest.NodeTimeoutOf(l), time.Since(start), "the wait for seals, and that for pending commands")
	})
}

func TestHealthInspectCheckAndInit_WaitForAFarConnection(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		require.NoError(t, d.locker(t).Health(t.Context()).Err())
		_, err := d.locker(t).Inspect(t.Context(), "x")
		require.NoError(t, err)
		for _, r := range d.locker(t).Check(t.Context()) {
			require.Equal(t, farTrip, r.RoundTrip)
			require.NotContains(t, found(r, redlock.Problem), "node timeout")
		}

		d.each((*memnode.Node).Forget)
		require.NoError(t, d.locker(t).Init(t.Context()))
	})
}

func TestCheckWarnsOfARoundTripCloseToTheNodeTimeout(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.each(func(m *memnode.Node) { m.Delay(240 * time.Millisecond) })
		require.Contains(t, found(d.locker(t).Check(t.Context())[0], redlock.Warning), "a round trip takes 240ms")
	})
}

// Each of many callers pays one round trip, on one connection to each server.
func TestConcurrentCallers_PayOneRoundTripEach(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		l := d.locker(t)
		pairTimes(t, l, "warm")

		var callers sync.WaitGroup
		for i := range 100 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * 7 * time.Millisecond)
				for k, opt := range []redlock.LockOption{redlock.WithWait(0), redlock.WithLabel("me"), redlock.WithFair()} {
					acquire, release := pairTimes(t, l, fmt.Sprint(i, "/", k), opt)
					assert.Equal(t, farTrip, acquire)
					assert.Equal(t, farTrip, release)
				}
			})
		}
		callers.Wait()

		d.each(func(m *memnode.Node) {
			_, open := m.Connections()
			require.LessOrEqual(t, open, 2)
		})
	})
}

// The master is confirmed beside the calls, and for a Locker that rests not at all.
func TestMasterConfirmation_DelaysNoCallAndStopsWhenIdle(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		l := d.locker(t)
		pairTimes(t, l, "warm")
		for i := range 100 {
			time.Sleep(time.Second)
			acquire, _ := pairTimes(t, l, fmt.Sprint(i))
			require.Equal(t, farTrip, acquire, "lock %d", i)
		}

		time.Sleep(time.Minute) // the comparison of the lists comes to rest
		asked, commands := d.asked(), d.mems[0].Commands()
		time.Sleep(time.Hour)
		require.Equal(t, asked, d.asked())
		require.Equal(t, commands, d.mems[0].Commands())

		acquire, _ := pairTimes(t, l, "0")
		require.LessOrEqual(t, acquire, 3*farTrip, "after a rest the master is confirmed first")
	})
}

// Only an endpoint needs new connections, since they are its guard.
func TestRefusedDials_StopOnlyAnEndpoint(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		l := d.locker(t)
		pairTimes(t, l, "warm")
		d.each(func(m *memnode.Node) { m.RefuseNew(true) })
		time.Sleep(time.Hour)

		if locktest.NodesOf(l).Voters[0].Config().Kind == trust.Address {
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			return
		}

		var callers sync.WaitGroup
		for i := range 64 {
			callers.Go(func() {
				assert.NoError(t, l.Do(t.Context(), fmt.Sprint(i/2), func(context.Context) error {
					time.Sleep(20 * time.Second)
					return nil
				}))
			})
		}
		callers.Wait()
	})
}

// Connecting has time only while the node answers.
func TestNodesThatHangCostOneTimeout(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		used, unused := d.locker(t), d.locker(t)
		pairTimes(t, used, "warm")
		d.each((*memnode.Node).Hang)

		for _, l := range []*redlock.Locker{used, used, used, unused, unused} {
			start := time.Now()
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.LessOrEqual(t, time.Since(start), locktest.NodeTimeoutOf(l))
		}
	})
}

// The nearest node is dead, and the others are at different distances.
func TestLatency_IsThatOfTheQuorumsFarthestNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 5)
		for i, m := range mems {
			m.Delay(time.Duration(i+1) * 45 * time.Millisecond)
		}
		mems[0].Hang()
		l := locktest.OverMem(t, mems, locktest.NoLog)

		const quorum = 4 * 45 * time.Millisecond
		acquire, _ := pairTimes(t, l, "first")
		require.Equal(t, 3*quorum, acquire)
		for i := range 20 {
			acquire, release := pairTimes(t, l, fmt.Sprint(i), redlock.WithFencing())
			require.Equal(t, quorum, acquire)
			require.Equal(t, quorum, release)
		}
	})
}

// A call that has to be sent again has the node timeout for each run.
func TestScriptFlush_CostsOneMoreRoundTrip(t *testing.T) {
	eachKind(t, func(t *testing.T, d farDeployment) {
		d.moveAway()
		l := d.locker(t)
		pairTimes(t, l, "warm")
		time.Sleep(time.Second)

		d.each(func(m *memnode.Node) { m.FlushScripts() })
		acquire, release := pairTimes(t, l, "x", redlock.WithLabel("me"))
		require.Equal(t, 2*farTrip, acquire)
		require.Equal(t, 2*farTrip, release)
	})
}

// SCRIPT FLUSH again and again, on real servers and with batches in flight: no call fails, and no key is left.
func TestRealScriptFlushWithBatchesInFlight(t *testing.T) {
	servers := redistest.Start(t, 3, redisproc.Options{})
	var nodes []redlock.Node
	var admins []*redis.Client
	for i, s := range servers {
		link, err := faultproxy.New(s.Addr())
		require.NoError(t, err)
		t.Cleanup(link.Close)
		link.Set(faultproxy.Fault{DelayDown: time.Duration(1+2*i) * time.Millisecond})
		nodes, admins = append(nodes, redlock.Master(&redis.Options{Addr: link.Addr()})), append(admins, redistest.Admin(t, s))
	}
	l := locktest.OverRealGroup(t, nodes)
	require.NoError(t, l.InitForce(t.Context()))

	var callers sync.WaitGroup
	for i := range 16 {
		callers.Go(func() {
			for k, opt := range slices.Repeat([]redlock.LockOption{redlock.WithLabel("me"), redlock.WithFair(), redlock.WithFencing()}, 4) {
				lease, err := l.TryAcquire(t.Context(), fmt.Sprint(i, "/", k), opt)
				if !assert.NoError(t, err) {
					return
				}
				assert.NoError(t, admins[(i+k)%3].ScriptFlush(t.Context()).Err())
				assert.NoError(t, lease.Extend(t.Context(), time.Second))
				assert.NoError(t, lease.Release(t.Context()))
			}
		})
	}
	callers.Wait()

	require.NoError(t, l.Close())
	for _, admin := range admins {
		if stats := admin.Info(t.Context(), "errorstats").Val(); stats != "" { // Redis 6.0 has none
			require.Contains(t, stats, "NOSCRIPT")
		}
		require.Empty(t, admin.Keys(t.Context(), "lock:*").Val())
	}
}

// A link that was near becomes slow, under callers that do not rest.
func TestALinkThatBecomesSlowFailsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].Delay(node.NearLink / 2)
		l := locktest.OverMem(t, mems)
		pairTimes(t, l, "warm")
		mems[0].Delay(farTrip)

		var callers sync.WaitGroup
		for i := range 16 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				pairTimes(t, l, fmt.Sprint(i))
				acquire, _ := pairTimes(t, l, fmt.Sprint(i))
				assert.Equal(t, farTrip, acquire)
			})
		}
		callers.Wait()
	})
}

func TestABurstBeyondTheBatchesInFlightFailsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].Delay(farTrip)
		l := locktest.OverMem(t, mems)
		pairTimes(t, l, "warm")

		var callers sync.WaitGroup
		for i := range backend.MaxBatches + 100 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * time.Microsecond)
				pairTimes(t, l, fmt.Sprint(i))
			})
		}
		callers.Wait()
	})
}

// A node that hangs costs one timeout also beside a node that is given more, since it answers other callers' calls.
func TestABusyNodeProlongsNoWaitForAHungOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Delay(node.NearLink / 2)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		pairTimes(t, l, "warm")
		mems[1].Hang()
		mems[2].Hang()

		var callers sync.WaitGroup
		for i := range 4000 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * node.NearLink / 3)
				start := time.Now()
				_, err := l.TryAcquire(t.Context(), fmt.Sprint(i))
				assert.LessOrEqual(t, time.Since(start), locktest.NodeTimeoutOf(l))
				assert.ErrorIs(t, err, redlock.ErrNoQuorum)
			})
		}
		callers.Wait()
	})
}

// After a rest the release on a far vote still waits for its master to be confirmed, when Release has its quorum.
func TestCloseSendsAReleaseThatWaitsForAConfirmation(t *testing.T) {
	for range 10 { // the confirmation ends before Close reaches the node, or after
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			far := redlock.NodeOver(sentinel.Endpoint{Dialer: mems[2].Dialer()})
			l, err := redlock.New([]redlock.Node{redlock.NodeOver(mems[0].Dialer()), redlock.NodeOver(mems[1].Dialer()), far})
			require.NoError(t, err)
			locktest.StopListWatch(l)
			require.NoError(t, l.InitForce(t.Context()))
			lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
			require.NoError(t, err)

			time.Sleep(trust.ConfirmationTTL + time.Second)
			mems[2].Delay(10 * time.Millisecond)
			require.NoError(t, lease.Release(t.Context()))
			synctest.Wait()
			require.NoError(t, l.Close())
			require.NotContains(t, mems[2].Keys(), "lock:x")
		})
	}
}
