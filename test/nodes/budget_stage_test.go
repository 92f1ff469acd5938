package nodes_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the kinds of node, the faults and the loads of budget_test.go, and plays one cell of its table.

// The kinds of node.
const (
	onPlain      = "plain"
	onThree      = "three"      // plain addresses
	onReplicated = "replicated" // a plain address whose server has a replica, and so is probed
	onEndpoint   = "endpoint"
	onSentinel   = "Sentinel"
	onCluster    = "Cluster" // three masters with a replica each, and three votes
)

// The faults. They strike one master unless they name the sentinels, and last to the end of the play.
const (
	noFault         = "healthy"
	lateMaster      = "late"
	veryLateMaster  = "very-late" // later than a Locker with a lease waits before it tries a second connection
	silentMaster    = "silent"
	deadMaster      = "down"
	newPassword     = "NOAUTH"
	noReplicas      = "NOREPLICAS"
	stillLoading    = "LOADING"
	fullMemory      = "OOM"
	clusterDown     = "CLUSTERDOWN"
	demotedMaster   = "demoted"
	crashFailover   = "failover"
	lateReplica     = "late-replica" // after a failover
	lateSentinel    = "sentinel-late"
	silentSentinel  = "sentinel-silent"
	lateSentinels   = "sentinels-late"
	silentSentinels = "sentinels-silent"
	deadSentinel    = "sentinel-down"
)

// The loads.
const (
	busyLoad      = "busy"
	lightLoad     = "light"
	idleLoad      = "idle"
	restingLoad   = "resting"
	leaseLoad     = "lease"
	waitersLoad   = "waiters"
	quorumLoad    = "quorum-wait"
	busyCache     = "cache-busy"
	waiterInCache = "cache-waiter"
	idleCache     = "cache-idle"
)

// budgetStage is a deployment on a network in memory.
type budgetStage struct {
	*testing.T
	network   *locktest.Network
	master    *locktest.Host // the one that faults strike
	bystander *locktest.Host // the replica that no failover promotes
	sentinels []*locktest.Host
	cluster   *locktest.FakeCluster
	nodes     func(c *locktest.NetClient) []redlock.Node
	failOver  func() // promotes the replica of master

	opts    []redlock.Option
	ctx     context.Context // ends with the play
	callers sync.WaitGroup
	grants  atomic.Int64
}

type budgetKind struct {
	name  string
	build func(s *budgetStage)
}

var budgetKinds = []budgetKind{
	{onPlain, (*budgetStage).buildPlain},
	{onThree, (*budgetStage).buildThree},
	{onReplicated, func(s *budgetStage) {
		s.buildPlain()
		s.addReplica()
	}},
	{onEndpoint, (*budgetStage).buildEndpoint},
	{onSentinel, (*budgetStage).buildSentinel},
	{onCluster, (*budgetStage).buildCluster},
}

func kindNamed(name string) budgetKind {
	return budgetKinds[slices.IndexFunc(budgetKinds, func(k budgetKind) bool { return k.name == name })]
}

func (s *budgetStage) buildPlain() {
	s.master = s.network.Add(locktest.FakeAddr(0), memnode.New("master", nil))
	s.nodes = func(c *locktest.NetClient) []redlock.Node {
		return []redlock.Node{redlock.Master(&redis.Options{Addr: s.master.Addr, Dialer: c.Dial})}
	}
}

func (s *budgetStage) buildThree() {
	var hosts []*locktest.Host
	for i, mem := range locktest.MemNodes(3) {
		hosts = append(hosts, s.network.Add(locktest.FakeAddr(i), mem))
	}

	s.master = hosts[0]
	s.nodes = func(c *locktest.NetClient) (nodes []redlock.Node) {
		for _, h := range hosts {
			nodes = append(nodes, redlock.Master(&redis.Options{Addr: h.Addr, Dialer: c.Dial}))
		}
		return nodes
	}
}

func (s *budgetStage) addReplica() *locktest.Host {
	replica := s.network.Add(locktest.FakeAddr(1), memnode.New("replica", nil))
	replica.Mem.Follow(s.master.Mem, replica.Addr)
	return replica
}

// buildGroup makes a master with two replicas. Its result promotes the first, which the second then follows.
func (s *budgetStage) buildGroup() (promote func() *locktest.Host) {
	s.buildPlain()
	heir := s.addReplica()
	other := s.network.Add(locktest.FakeAddr(2), memnode.New("other replica", nil))
	other.Mem.Follow(s.master.Mem, other.Addr)
	s.bystander = other

	return func() *locktest.Host {
		heir.Mem.TakeOver(s.master.Mem.Snapshot())
		other.Mem.Follow(heir.Mem, other.Addr)
		return heir
	}
}

func (s *budgetStage) buildEndpoint() {
	promote := s.buildGroup()
	name := s.network.AddName("cache.test:6379", s.master)
	s.failOver = func() { name.Lead(promote()) }
	s.nodes = func(c *locktest.NetClient) []redlock.Node {
		return []redlock.Node{redlock.Endpoint(&redis.Options{Addr: name.Addr, Dialer: c.Dial})}
	}
}

func (s *budgetStage) buildSentinel() {
	promote := s.buildGroup()
	sentinels := s.network.AddSentinels(s.master)
	s.sentinels = sentinels.Hosts
	s.failOver = func() { sentinels.Switch(promote()) }
	s.nodes = func(c *locktest.NetClient) []redlock.Node {
		return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: sentinels.Group, SentinelAddrs: sentinels.Addrs(), Dialer: c.Dial})}
	}
}

// clusterMasters is the number of masters. Member clusterMasters+i is the replica of member i.
const clusterMasters = 3

func (s *budgetStage) buildCluster() {
	const masters, laterEpoch = clusterMasters, 10
	s.cluster = locktest.NewFakeCluster(2*masters, masters)
	members := s.network.AddCluster(s.cluster)
	s.master = members[0]
	for i, replica := range members[masters:] {
		replica.Mem.Follow(members[i].Mem, replica.Addr)
		s.cluster.ListReplica(masters+i, i)
	}

	// The others list a master as failed once it takes no connections.
	s.cluster.Rewrite = func(text string) string {
		session := s.master.Mem.NewSession()
		defer s.master.Mem.EndSession(session)
		if s.master.Mem.Alive(session) {
			return text
		}
		return strings.Replace(text, s.master.Addr+"@16379 master", s.master.Addr+"@16379 master,fail", 1)
	}

	s.failOver = func() {
		members[masters].Mem.TakeOver(s.master.Mem.Snapshot())
		s.cluster.ListDeposed(masters, laterEpoch) // no longer a replica
		s.cluster.ListDeposed(0, 1)
		s.cluster.Give(s.cluster.Those(0), masters, laterEpoch)
	}
	s.nodes = func(c *locktest.NetClient) []redlock.Node {
		return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{members[0].Addr, members[1].Addr, members[2].Addr}, Dialer: c.Dial}, masters)
	}
}

type budgetFault struct {
	name   string
	kinds  []string // nil for all
	strike func(s *budgetStage)
}

var budgetFaults = []budgetFault{
	{noFault, nil, func(*budgetStage) {}},
	{lateMaster, nil, func(s *budgetStage) { s.master.Delay(slowReply) }},
	{veryLateMaster, nil, func(s *budgetStage) { s.master.Delay(3 * slowReply) }},
	{silentMaster, nil, func(s *budgetStage) { s.master.Silence() }},
	{deadMaster, nil, func(s *budgetStage) { s.master.Mem.Kill() }},
	{newPassword, nil, func(s *budgetStage) { s.master.RequirePassword() }},
	{noReplicas, nil, func(s *budgetStage) { s.master.Mem.LackReplicas() }},
	{stillLoading, nil, func(s *budgetStage) { s.master.RestartAndLoad() }},
	{fullMemory, nil, func(s *budgetStage) { s.master.Mem.FillMemory() }},
	{clusterDown, []string{onCluster}, (*budgetStage).stopCluster},
	{demotedMaster, nil, (*budgetStage).demote},
	{crashFailover, []string{onEndpoint, onSentinel, onCluster}, (*budgetStage).crashAndFailOver},
	{lateReplica, []string{onEndpoint, onSentinel}, func(s *budgetStage) {
		s.bystander.Delay(slowReply)
		s.crashAndFailOver()
	}},
	{lateSentinel, []string{onSentinel}, func(s *budgetStage) { s.sentinels[0].Delay(slowReply) }},
	{silentSentinel, []string{onSentinel}, func(s *budgetStage) { s.sentinels[0].Silence() }},
	{lateSentinels, []string{onSentinel}, func(s *budgetStage) {
		for _, h := range s.sentinels {
			h.Delay(slowReply)
		}
	}},
	{silentSentinels, []string{onSentinel}, func(s *budgetStage) {
		for _, h := range s.sentinels {
			h.Silence()
		}
	}},
	{deadSentinel, []string{onSentinel}, func(s *budgetStage) { s.sentinels[0].Mem.Kill() }},
}

func (s *budgetStage) stopCluster() {
	s.master.Mem.Kill()
	for bucket := range cluster.Buckets {
		s.cluster.Refuse(bucket, "CLUSTERDOWN The cluster is down")
	}
}

// demote makes the master answer READONLY. A Cluster's member answers MOVED instead, so there a replica takes over.
func (s *budgetStage) demote() {
	s.master.Mem.Demote()
	if s.cluster != nil {
		s.failOver()
		s.cluster.ListReplica(0, clusterMasters)
	}
}

func (s *budgetStage) crashAndFailOver() {
	const election = 3 * time.Second
	s.master.Mem.Kill()
	time.AfterFunc(election, s.failOver)
}

// leadTime is for how long a load runs before the fault.
const leadTime = 3 * time.Second

type budgetLoad struct {
	name     string
	isCache  bool
	from, to time.Duration // when the traffic is counted, from the beginning of the fault
	run      func(s *budgetStage, l *redlock.Locker)
}

var budgetLoads = []budgetLoad{
	{busyLoad, false, 5 * time.Second, 20 * time.Second, (*budgetStage).callBusily},
	{lightLoad, false, 5 * time.Second, 35 * time.Second, (*budgetStage).callEachSecond},
	{idleLoad, false, 20 * time.Second, 50 * time.Second, (*budgetStage).callIntoTheFault},
	// This one is counted from the start, so that it includes what a failover sets off.
	{restingLoad, false, 0, 30 * time.Second, func(s *budgetStage, l *redlock.Locker) { s.tryNames(l, "before", 100, 0) }},
	// A lease that is not renewed has ended by then.
	{leaseLoad, false, 0, locktest.DefaultTTL, func(s *budgetStage, l *redlock.Locker) { s.try(l, "job", time.Hour) }},
	{waitersLoad, false, 5 * time.Second, 35 * time.Second, func(s *budgetStage, l *redlock.Locker) { s.wait(l, 10) }},
	{quorumLoad, false, 5 * time.Second, 35 * time.Second, (*budgetStage).waitForQuorum},
	{busyCache, true, 5 * time.Second, 20 * time.Second, (*budgetStage).callBusily},
	{waiterInCache, true, 5 * time.Second, 35 * time.Second, func(s *budgetStage, l *redlock.Locker) { s.wait(l, 1) }},
	{idleCache, true, 20 * time.Second, 50 * time.Second, (*budgetStage).callIntoTheFault},
}

// pause sleeps for d, and reports whether the play goes on.
func (s *budgetStage) pause(d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-s.ctx.Done():
		}
	}
	return s.ctx.Err() == nil
}

// hold holds the result of an acquire for d, or until it is lost.
func (s *budgetStage) hold(lease *redlock.Lease, err error, d time.Duration) {
	if err != nil {
		return
	}
	s.grants.Add(1)

	for end := time.Now().Add(d); lease.Err() == nil && time.Now().Before(end); {
		if !s.pause(min(time.Second, time.Until(end))) {
			return // Close releases it
		}
	}
	_ = lease.Release(s.ctx) // most faults fail it
}

func (s *budgetStage) try(l *redlock.Locker, name string, holdFor time.Duration) {
	lease, err := l.TryAcquire(s.ctx, name)
	s.hold(lease, err, holdFor)
}

// tryNames begins 50 calls a second, each with a new name.
func (s *budgetStage) tryNames(l *redlock.Locker, prefix string, n int, holdFor time.Duration) {
	for i := 0; i < n && s.pause(20*time.Millisecond); i++ {
		s.callers.Go(func() { s.try(l, fmt.Sprint(prefix, i), holdFor) })
	}
}

func (s *budgetStage) callBusily(l *redlock.Locker) { s.tryNames(l, "job", 1<<30, time.Second) }

// callIntoTheFault tries 100 names before the fault, and 100 in its first two seconds.
func (s *budgetStage) callIntoTheFault(l *redlock.Locker) {
	s.tryNames(l, "before", 100, 0)
	s.pause(leadTime - 2*time.Second)
	s.tryNames(l, "during", 100, 0)
}

func (s *budgetStage) callEachSecond(l *redlock.Locker) {
	for i := 0; s.pause(time.Second); i++ {
		s.callers.Go(func() { s.try(l, fmt.Sprint("job", i), 0) })
	}
}

// waitForQuorum makes one call at a time, which outlasts an outage.
func (s *budgetStage) waitForQuorum(l *redlock.Locker) {
	for s.pause(time.Second) {
		lease, err := l.TryAcquire(s.ctx, "job", redlock.WithQuorumWait(time.Minute))
		s.hold(lease, err, 0)
	}
}

// wait lets n callers wait for a lock that another Locker holds. After an error or a lost lease, each begins again.
func (s *budgetStage) wait(l *redlock.Locker, n int) {
	standBy := func(l *redlock.Locker) {
		for ok := true; ok; ok = s.pause(time.Second) {
			lease, err := l.Acquire(s.ctx, "job")
			s.hold(lease, err, time.Hour)
		}
	}

	holder := s.locker(s.network.NewClient())
	s.callers.Go(func() { standBy(holder) })
	s.pause(time.Second)
	for range n {
		s.callers.Go(func() { standBy(l) })
	}
}

func (s *budgetStage) locker(c *locktest.NetClient) *redlock.Locker {
	l := newQuiet(s.T, s.nodes(c), s.opts...)
	s.Cleanup(func() { _ = l.Close() })
	return l
}

// rate is new connections and commands a second.
type rate struct{ dials, commands float64 }

func (r rate) String() string { return fmt.Sprintf("%5.2f / %-6.1f", r.dials, r.commands) }

// spending has the highest rates at any one server, and at any one sentinel.
type spending struct{ server, sentinel rate }

// playCell returns what one Locker sends under a load and a fault.
func playCell(t *testing.T, kind budgetKind, load budgetLoad, fault budgetFault) (spent spending) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		s := &budgetStage{T: t, network: locktest.NewNetwork(), ctx: ctx}
		defer s.callers.Wait()
		defer stop()

		kind.build(s)
		if load.isCache {
			s.opts = []redlock.Option{redlock.WithCacheMode()}
		}
		operator := s.locker(s.network.NewClient())
		require.NoError(t, operator.InitForce(ctx))
		require.NoError(t, operator.Close())

		client := s.network.NewClient()
		l := s.locker(client)
		s.callers.Go(func() { load.run(s, l) })
		time.Sleep(leadTime + 10*time.Millisecond) // between two calls
		synctest.Wait()
		require.Positive(t, s.grants.Load(), "the load has not begun")
		fault.strike(s)

		s.pause(load.from)
		client.TakeTraffic()
		s.pause(load.to - load.from)
		spent = s.highestRates(client.TakeTraffic(), load.to-load.from)
	})
	return spent
}

func (s *budgetStage) highestRates(traffic map[*locktest.Host]locktest.Traffic, during time.Duration) (spent spending) {
	for host, sent := range traffic {
		highest := &spent.server
		if slices.Contains(s.sentinels, host) {
			highest = &spent.sentinel
		}
		highest.dials = max(highest.dials, float64(sent.Dials)/during.Seconds())
		highest.commands = max(highest.commands, float64(sent.Commands)/during.Seconds())
	}
	return spent
}
