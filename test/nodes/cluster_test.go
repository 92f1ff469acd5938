package nodes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// On a real Cluster, locks can be acquired, inspected, extended and released, also with braces in their names. Break ends
// a lease, and Check passes.
func TestClusterLifeCycle(t *testing.T) {
	c := locktest.StartCluster(t, 3, 0)
	l := locktest.OverCluster(t, c, 3)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.InitForce(t.Context()), "again, on buckets that are all sealed")

	for _, name := range []string{"x", "a{b}c", "{}", "{{q}}", "é", "two words", "zzz"} {
		lease, err := l.Acquire(t.Context(), name, redlock.WithLabel("me"))
		require.NoError(t, err, name)
		_, err = l.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrHeld)

		s, err := l.Inspect(t.Context(), name)
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)

		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
	}

	lease, err := l.Acquire(t.Context(), "broken")
	require.NoError(t, err)
	require.NoError(t, l.Break(t.Context(), "broken", lease.Token()))
	require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)

	for _, r := range l.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
}

// A Cluster that serves nothing without all of its slots, as is the default, loses
// all votes until a dead master is replaced. A lease that outlives that is renewed.
func TestClusterFullCoverageAndAMovingSlot(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.OverCluster(t, c, 3) // with its own lag: until the dead master is replaced nobody answers
	require.NoError(t, l.InitForce(t.Context()))
	lease, err := l.Acquire(t.Context(), "x") // 10 s
	require.NoError(t, err)

	k := cluster.BucketFor("lock:x", 1, 3)
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[1], c.Masters[2], func(step string) {
		// Its vote is missing while the slot is between two masters.
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second), step)
		require.NoError(t, lease.Err(), step)
	}))
	require.NoError(t, lease.Extend(t.Context(), 10*time.Second), "and after")
	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[2], c.Masters[1], nil), "and back")

	require.NoError(t, replaced(t, c, 0))
	require.Eventually(t, func() bool {
		return lease.Extend(context.Background(), 10*time.Second) == nil
	}, 5*time.Second, 50*time.Millisecond)
	require.NoError(t, lease.Err())
	require.NoError(t, lease.Release(t.Context()))
}

// A member of a Cluster is no master of its own, and a master is no Cluster.
func TestClusterAndMasterAreToldApart(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 1, 0)
	l, err := redlock.New([]redlock.Node{redlock.Master(&redis.Options{Addr: c.Masters[0].Addr()})})
	require.NoError(t, err)
	defer l.Close()
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "redis+cluster://")

	s := redistest.Start(t, 1, redisproc.Options{})
	l2, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{s[0].Addr()}}, 1))
	require.NoError(t, err)
	defer l2.Close()
	_, err = l2.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "give it as redlock.Master")

	admin := redis.NewClient(&redis.Options{Addr: c.Masters[0].Addr()})
	defer admin.Close()
	require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "right").Err())
	l3, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}, Password: "wrong"}, 1))
	require.NoError(t, err)
	defer l3.Close()
	_, err = l3.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
}

// traffic is several goroutines of several clients that want the same names, and
// leases that stand all the while.
type traffic struct {
	t     *testing.T
	start time.Time
	done  chan struct{}
	end   func() // stops the goroutines and waits for them
	wg    sync.WaitGroup

	mu      sync.Mutex
	history judge.History
	last    time.Time // of the last grant
	longest time.Duration
}

func newTraffic(t *testing.T) *traffic {
	now := time.Now()
	l := &traffic{t: t, start: now, last: now, done: make(chan struct{})}
	l.end = sync.OnceFunc(func() {
		close(l.done)
		l.wg.Wait()
	})
	t.Cleanup(l.end) // after a failure it would spin on closed Lockers, and starve all later tests
	return l
}

func (l *traffic) now() time.Duration { return time.Since(l.start) }

func (l *traffic) note(o judge.Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = append(l.history, o)
	if o.Kind == judge.Acquire && o.Outcome == judge.OK {
		now := time.Now()
		l.longest = max(l.longest, now.Sub(l.last))
		l.last = now
	}
}

// standstill is the longest time without a grant since it was asked last.
func (l *traffic) standstill() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := max(l.longest, time.Since(l.last))
	l.longest = 0
	return longest
}

// firstGrant is when a client got a name for the first time after a moment.
func (l *traffic) firstGrant(client string, after time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.history {
		if o.Kind == judge.Acquire && o.Outcome == judge.OK && o.End > after && strings.HasPrefix(o.Client, client) {
			return o.End
		}
	}
	return l.now()
}

// drive lets some goroutines of a client lock the names in turn.
func (l *traffic) drive(client string, locker *redlock.Locker, goroutines, names int) {
	for g := range goroutines {
		who := fmt.Sprintf("%s%d", client, g)
		l.wg.Go(func() {
			for !l.over() {
				l.once(who, locker, fmt.Sprintf("name%d", rand.IntN(names)))
			}
		})
	}
}

func (l *traffic) over() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// once acquires, looks, and releases.
func (l *traffic) once(who string, locker *redlock.Locker, name string) {
	ctx := context.Background()
	o := judge.Op{Client: who, Kind: judge.Acquire, Name: name, Start: l.now(), Outcome: judge.Failed}
	lease, err := locker.Acquire(ctx, name, redlock.WithWait(200*time.Millisecond))
	o.End = l.now()
	if err != nil {
		l.note(o)
		return
	}
	o.Outcome, o.Token, o.Until = judge.OK, judge.HandedOver(lease.Token(), locktest.GenerationOf(lease)), lease.Until().Sub(l.start)
	l.note(o)
	pause(time.Duration(rand.IntN(50)) * time.Millisecond)
	o.Kind, o.Until = judge.Check, 0
	o.Start = l.now()
	if o.Outcome = judge.OK; lease.Context().Err() != nil {
		o.Outcome = judge.Failed
	}
	o.End = l.now()
	l.note(o)
	o.Kind, o.Start = judge.Release, l.now()
	if o.Outcome = judge.OK; lease.Release(ctx) != nil {
		o.Outcome = judge.Unknown
	}
	o.End = l.now()
	l.note(o)
}

// stop ends the traffic and puts what it saw before the judge.
func (l *traffic) stop() {
	l.t.Helper()
	l.end()
	v := judge.Judge(l.history, judge.Options{TTL: time.Second})
	require.True(l.t, v.OK(), "%v", v.Violations)
	require.Greater(l.t, v.Grants, 100)
	l.t.Logf("%d operations, %d grants, %d unknown", v.Ops, v.Grants, v.Unknowns)
}

// pause waits in real time: servers have no other.
func pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	<-t.C
}

// sitOut waits for a quarantine, and then for those that began later: each begins when a
// client has found the new master.
func sitOut(t *testing.T, quarantine time.Duration, clients ...*redlock.Locker) {
	t.Helper()
	pause(quarantine)
	for _, l := range clients {
		require.Eventually(t, func() bool {
			return !slices.ContainsFunc(locktest.NodesOf(l).SealSites, (*node.Voter).Quarantined)
		}, redisproc.Patience, 10*time.Millisecond)
	}
}

// standing are leases that have to survive everything, and a rival who tries to
// get their names.
type standingLeases struct {
	leases []*redlock.Lease
	rival  *redlock.Locker
}

func stand(t *testing.T, holder, rival *redlock.Locker, n int) *standingLeases {
	t.Helper()
	s := &standingLeases{rival: rival}
	for i := range n {
		lease, err := holder.Acquire(t.Context(), fmt.Sprintf("standing%d", i))
		require.NoError(t, err)
		s.leases = append(s.leases, lease)
	}
	return s
}

// alive insists that all of them are, and that nobody else gets their names.
func (s *standingLeases) alive(t *testing.T, when string) {
	t.Helper()
	for i, lease := range s.leases {
		if lost, ok := errtype.As[*redlock.LostError](lease.Err()); ok {
			t.Fatalf("%s: %v", when, lost)
		}
		_, err := s.rival.TryAcquire(t.Context(), lease.Names()[0])
		require.Error(t, err, "%s: lease %d has two holders", when, i)
		require.NoError(t, lease.Err(), "%s: lease %d", when, i)
	}
}

// TestClusterUnderLoad is what a Cluster's life brings, one after the other,
// more than a quarantine apart: nothing of it may give a name to two, nor keep
// the majority of the votes from working.
func TestClusterUnderLoad(t *testing.T) {
	testmain.Long(t)
	// Not parallel: a failover makes dozens of buckets connect at once, and tests beside it would miss their deadlines.
	c := locktest.StartCluster(t, 3, 1, "--cluster-require-full-coverage", "no")
	opts := []redlock.Option{redlock.WithMaxTTL(3 * time.Second), redlock.WithTTL(3 * time.Second), redlock.WithNodeTimeout(time.Second)}
	a, b := locktest.ShortenLag(locktest.OverCluster(t, c, 3, opts...)), locktest.ShortenLag(locktest.OverCluster(t, c, 3, opts...))
	require.NoError(t, a.InitForce(t.Context()))
	quarantine := locktest.NodesOf(a).SealSites[0].Quarantine()
	require.Less(t, quarantine, 6*time.Second)

	s := stand(t, a, b, 6)
	load := newTraffic(t)
	load.drive("a", a, 3, 4)
	load.drive("b", b, 3, 4)

	// step plays an event and waits for its quarantines. The standing leases must survive, and the load must go on.
	step := func(what string, f func() error) {
		t.Helper()
		load.standstill()
		start := time.Now()
		require.NoError(t, f(), what)
		done := time.Since(start)
		sitOut(t, quarantine, a, b)
		s.alive(t, what)
		still := load.standstill()
		t.Logf("%-28s took %v, longest time without a grant %v", what, done.Round(time.Millisecond), still.Round(time.Millisecond))
		require.Less(t, still, 3*time.Second, "%s: two of three votes go on", what)
	}

	old, heir := c.Masters[0], c.Replicas[0][0]
	step("failover to the replica", func() error { return c.Failover(t.Context(), heir) })
	step("and back", func() error { return c.Failover(t.Context(), old) })
	step("a master killed", func() error { return replaced(t, c, 0) })
	step("three buckets moved", func() error {
		for _, k := range []int{23, 30, 41} {
			if err := c.Migrate(t.Context(), cluster.BucketSlot(k), c.Masters[1], c.Masters[2], nil); err != nil {
				return err
			}
		}
		return nil
	})

	load.stop()
	for _, lease := range s.leases {
		require.NoError(t, lease.Release(t.Context()))
	}
}

// replaced kills a master and waits until its replica serves its slots.
func replaced(t *testing.T, c *redisproc.Cluster, i int) error {
	c.Masters[i].Kill()
	require.Eventually(t, func() bool {
		return c.Owner(context.Background(), cluster.BucketSlot(0)) == c.Replicas[i][0]
	}, redisproc.Patience, 50*time.Millisecond)
	return nil
}

// overClusters makes a Locker with one vote on each of several Clusters, each
// known by its first server.
func overClusters(tb testing.TB, clusters []*redisproc.Cluster, opts ...redlock.Option) *redlock.Locker {
	tb.Helper()
	var nodes []redlock.Node
	for _, c := range clusters {
		nodes = append(nodes, redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs()}, 1)...)
	}
	return locktest.OverRealGroup(tb, nodes, opts...)
}

// Three real Clusters are one vote each. A failover of one, and the end of another, cost one vote. A planned failover while
// a vote is missing gives no lock two holders. Leases that are held go on.
func TestThreeClusters_KeepLeasesThroughFailoversAndTheLossOfOne(t *testing.T) {
	testmain.Long(t)
	// Not parallel: a failover makes all buckets of both clients connect at once.
	var clusters []*redisproc.Cluster
	for range 3 {
		clusters = append(clusters, locktest.StartCluster(t, 1, 1))
	}
	const ttl = 6 * time.Second // a failover by hand may hold up all writes for 5 s
	opts := []redlock.Option{redlock.WithMaxTTL(ttl), redlock.WithTTL(ttl), redlock.WithNodeTimeout(time.Second)}
	a, b := locktest.ShortenLag(overClusters(t, clusters, opts...)), locktest.ShortenLag(overClusters(t, clusters, opts...))
	require.NoError(t, a.InitForce(t.Context()))
	for _, r := range a.Check(t.Context()) {
		require.NotContains(t, found(r, redlock.Problem), "same server", "%+v", r)
	}
	quarantine := locktest.NodesOf(a).SealSites[0].Quarantine()
	require.Less(t, quarantine, ttl+3*time.Second)
	s := stand(t, a, b, 3)
	load := newTraffic(t)
	load.drive("a", a, 2, 3)
	load.drive("b", b, 2, 3)

	load.standstill()
	require.NoError(t, clusters[0].Failover(t.Context(), clusters[0].Replicas[0][0]))
	sitOut(t, quarantine, a, b)
	s.alive(t, "failover of one Cluster")
	require.Less(t, load.standstill(), 3*time.Second, "the other two go on")

	for _, server := range clusters[2].Servers() {
		server.Kill()
	}
	pause(time.Second)
	s.alive(t, "the end of one Cluster")
	require.Less(t, load.standstill(), 3*time.Second, "the other two go on")

	for _, lease := range s.leases { // no renewal has a quorum during this failover
		require.NoError(t, lease.Extend(t.Context(), ttl))
	}
	require.NoError(t, clusters[0].Failover(t.Context(), clusters[0].Masters[0]))
	require.Eventually(t, func() bool {
		lease, err := b.TryAcquire(t.Context(), "fresh")
		return err == nil && lease.Release(t.Context()) == nil
	}, quarantine+5*time.Second, 50*time.Millisecond, "it votes again")
	pause(ttl) // so the leases were renewed there
	load.stop()
	s.alive(t, "a failover by hand while a Cluster was gone")
	for _, lease := range s.leases {
		require.NoError(t, lease.Release(t.Context()))
	}
}

// Names with and without braces have all their keys in one slot of a Cluster: whatever
// a call does, no server says CROSSSLOT. Names that lie apart are refused before any I/O.
func TestSeveralKeysInACluster_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.OverCluster(t, c, 3, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, l.InitForce(t.Context()))
	names := []string{"a", "x{b}y", "{}", "{{q}}", "é"}

	for _, name := range names {
		lease, err := l.Acquire(t.Context(), name, redlock.WithFencing(), redlock.WithLabel("me"))
		require.NoError(t, err, name)
		require.NotZero(t, lease.Fence(), name)
		waits := make(chan error, 1)
		go func() { waits <- l.Do(context.Background(), name, func(context.Context) error { return nil }) }()
		_, err = l.Inspect(t.Context(), name)
		require.NoError(t, err, name)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second), name)
		require.NoError(t, lease.Release(t.Context()), name)
		require.NoError(t, <-waits, name)
	}
	all, err := l.AcquireAll(t.Context(), names, redlock.WithBucket("all"), redlock.WithFencing())
	require.NoError(t, err)
	require.NoError(t, all.Release(t.Context()))

	_, err = l.Acquire(t.Context(), strings.Repeat("x", 64<<10))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "at most 4096 bytes")

	for _, s := range c.Masters {
		stats := redistest.Admin(t, s).Info(t.Context(), "errorstats").Val()
		require.NotContains(t, stats, "CROSSSLOT")
	}
}

// A Cluster's masters, a master and its replica, one address twice, one server under
// two names: none of these are independent nodes, and none is taken for a held lock.
func TestOneClusterIsNotNIndependentNodes_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	plain := func(servers ...string) (*redlock.Locker, error) {
		var nodes []redlock.Node
		for _, addr := range servers {
			nodes = append(nodes, redlock.Master(&redis.Options{Addr: addr}))
		}
		l, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))
		if err == nil {
			t.Cleanup(func() { require.NoError(t, l.Close()) })
		}
		return l, err
	}
	l, err := plain(c.Masters[0].Addr(), c.Masters[1].Addr(), c.Masters[2].Addr())
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.NotErrorIs(t, err, redlock.ErrHeld)
	require.ErrorContains(t, err, "member of a Redis Cluster")

	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	one, two := servers[0].Addr(), servers[1].Addr()
	_, err = plain(one, two, one)
	require.ErrorIs(t, err, redlock.ErrConfig)
	_, port, _ := strings.Cut(one, ":")
	l, err = plain(one, "localhost:"+port)
	require.NoError(t, err, "two names, which only the server can tell")
	err = l.Init(t.Context())
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "same server")

	locktest.MakeReplica(t, redistest.Admin(t, servers[1]), servers[0])
	l, err = plain(one, two)
	require.NoError(t, err)
	require.ErrorContains(t, l.Init(t.Context()), "it is a replica")
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

// The slot of a lock that is held is moved, and then its master is killed. The holder
// renews: it keeps its lease through the move, and through the failover, or is told
// that it is lost before anybody else can have it.
func TestLease_SurvivesASlotMoveAndOutlivesOrReportsAFailover_OnEachVersion(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 1)
	l := locktest.ShortenLag(locktest.OverCluster(t, c, 1, redlock.WithNodeTimeout(2*time.Second))) // TTL 10 s, the Cluster's node timeout is 1 s
	require.NoError(t, l.InitForce(t.Context()))
	const k = 5
	name := locktest.NameInBucket(t, k)
	lease, err := l.Acquire(t.Context(), name)
	require.NoError(t, err)
	from := c.Owner(t.Context(), cluster.BucketSlot(k))
	to := c.Masters[2]
	require.NotSame(t, from, to)

	require.NoError(t, c.Migrate(t.Context(), cluster.BucketSlot(k), from, to, func(step string) { require.NoError(t, lease.Err(), step) }))
	until := lease.Until()
	require.Eventually(t, func() bool { return lease.Until().After(until) }, 10*time.Second, 10*time.Millisecond, "renewed at its new place")
	require.NoError(t, lease.Err())

	to.Kill()
	killed := time.Now()
	<-renewedPast(t, lease, killed.Add(10*time.Second)) // which only its successor can have confirmed
	if err := lease.Err(); err != nil {
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Less(t, time.Since(killed), 11*time.Second, "told by the end of its TTL")
		return
	}
	require.NoError(t, lease.Release(t.Context()))
}

// renewedPast is closed when a lease is valid for longer than the given time, or lost.
func renewedPast(t *testing.T, lease *redlock.Lease, until time.Time) <-chan struct{} {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for !lease.Until().After(until) {
			select {
			case <-tick.C:
			case <-lease.Context().Done():
				return
			case <-t.Context().Done():
				return
			}
		}
	}()
	return done
}
