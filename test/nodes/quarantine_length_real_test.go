package nodes_test

import (
	"context"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is quarantine_length_test.go on real servers, with the default max TTL.
// With -v it prints the table of docs/design/failovers.md.

// realShard is the only vote of a client, which holds a lease.
type realShard struct {
	t               *testing.T
	master, replica *redis.Client
	tag             string // of the held lease's slot: newer servers pick a slot at random, and evict there
	l               *redlock.Locker
	held            *redlock.Lease
}

func newRealShard(t *testing.T, nodes []redlock.Node, master, replica *redisproc.Server) *realShard {
	t.Helper()
	s := &realShard{t: t, master: redistest.Admin(t, master), replica: redistest.Admin(t, replica), tag: cluster.BucketTags()[1]}
	require.NoError(t, s.master.ConfigSet(t.Context(), "maxmemory-policy", "volatile-ttl").Err())
	require.NoError(t, s.master.ConfigSet(t.Context(), "maxmemory", "1gb").Err())
	require.NoError(t, s.master.ConfigSet(t.Context(), "lazyfree-lazy-eviction", "no").Err())
	s.l = locktest.OverRealGroup(t, nodes, locktest.NoLog)
	require.NoError(t, s.l.InitForce(t.Context()))
	var err error
	s.held, err = s.l.Acquire(t.Context(), locktest.NameInBucket(t, 1))
	require.NoError(t, err)
	locktest.TimeToAcquire(t, s.l, locktest.NameInBucket(t, 0))
	return s
}

func infoOf(c *redis.Client, field string) string {
	return redistest.Info(c.Info(context.Background(), "default").Val(), field)
}

// await waits until a field of a server's INFO has a value.
func (s *realShard) await(c *redis.Client, field, value string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return infoOf(c, field) == value }, redisproc.Patience, 2*time.Millisecond, "%s:%s", field, value)
}

// pauses requires the next lease to come within the bounds, and the one that is held to be renewed after the event.
func (s *realShard) pauses(event string, least, most time.Duration) {
	s.t.Helper()
	now := time.Now()
	pause := locktest.TimeToAcquire(s.t, s.l, locktest.NameInBucket(s.t, 0))
	s.t.Logf("%s: the next lease after %v", event, pause.Round(time.Millisecond))
	require.GreaterOrEqual(s.t, pause, least)
	require.Less(s.t, pause, most)
	require.Eventually(s.t, func() bool { return s.held.Err() != nil || s.held.Until().After(now.Add(pauseTTL)) }, 2*pauseTTL, 10*time.Millisecond)
	require.NoError(s.t, s.held.Err())
}

// evict makes the master evict one large key, which would end before any lease does.
func (s *realShard) evict() {
	s.t.Helper()
	ctx := s.t.Context()
	used, err := strconv.Atoi(infoOf(s.master, "used_memory"))
	require.NoError(s.t, err)
	_, err = s.master.Pipelined(ctx, func(p redis.Pipeliner) error {
		p.SetRange(ctx, s.tag+"cached", 4<<20, "x")
		p.PExpire(ctx, s.tag+"cached", time.Second)
		p.ConfigSet(ctx, "maxmemory", strconv.Itoa(used+2<<20))
		p.Ping(ctx)
		p.ConfigSet(ctx, "maxmemory", "1gb")
		return nil
	})
	require.NoError(s.t, err)
	s.await(s.master, "evicted_keys", "1")
	s.pauses("an eviction", shortPause, shortPause+trust.DeposedFor)
}

// endpointPair is an endpoint before a master and its replica.
func endpointPair(t *testing.T) (s *realShard, moveOn func()) {
	t.Helper()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	var way led
	way.lead(servers[0])
	s = newRealShard(t, []redlock.Node{way.node()}, servers[0], servers[1])
	locktest.MakeReplica(t, s.replica, servers[0])
	s.pauses("a first replica", 0, shortPause)
	require.Eventually(t, func() bool { return strings.Contains(infoOf(s.master, "slave0"), "online") }, redisproc.Patience, 2*time.Millisecond)
	return s, func() {
		s.await(s.replica, "role", "master")
		require.NoError(t, s.master.ClientKillByFilter(t.Context(), "type", "normal").Err())
		way.lead(servers[1])
	}
}

// On real servers, the pause in granting locks after a backup, a restart, an eviction or a failover stays within the
// bounds for that event.
func TestRealPauses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for name, play := range map[string]func(*testing.T){
		"backup": realBackup, "restart": realRestart, "FAILOVER": realFailover, "REPLICAOF": realStandDown, "Sentinel": realSentinelDays, "Cluster": realClusterDays,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t)
		})
	}
}

func realBackup(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0", "--repl-backlog-ttl", "1"}})[0]
	s := newRealShard(t, []redlock.Node{redlock.Endpoint(&redis.Options{Addr: server.Addr()})}, server, server)
	sealed := infoOf(s.master, "master_replid")
	out, err := exec.CommandContext(t.Context(), "redis-cli", "-u", "redis://"+server.Addr(), "--rdb", filepath.Join(t.TempDir(), "backup.rdb")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NotEqual(t, sealed, infoOf(s.master, "master_replid"))
	requireFree(t, s.l)
	s.await(s.master, "repl_backlog_active", "0")
	s.pauses("a backup, and its backlog freed", 0, shortPause)
	s.evict()
}

func realRestart(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	require.NoError(t, locktest.OverServers(t, servers).Close())
	require.NoError(t, servers[0].Restart(t.Context(), true))
	client := func() *redlock.Locker {
		return locktest.OverRealGroup(t, []redlock.Node{redlock.Master(&redis.Options{Addr: servers[0].Addr()})})
	}
	hook, admin := client(), redistest.Admin(t, servers[0])
	_, err := hook.Seal(t.Context(), redisproc.Patience)
	require.NoError(t, err)
	require.NoError(t, hook.Close())
	require.Eventually(t, func() bool { return admin.Exists(context.Background(), "redlock:quarantine:lock:").Val() == 0 }, 2*shortPause, 10*time.Millisecond)
	took := locktest.TimeToAcquire(t, client(), "x")
	t.Logf("a restart that was sealed: the next lease after %v", took.Round(time.Millisecond))
	require.Less(t, took, shortPause)
}

func realFailover(t *testing.T) {
	s, moveOn := endpointPair(t)
	require.NoError(t, s.master.Do(t.Context(), "failover").Err())
	moveOn()
	s.pauses("FAILOVER", 0, shortPause)
}

// realStandDown is a failover in which the old master takes one more write.
func realStandDown(t *testing.T) {
	s, moveOn := endpointPair(t)
	require.NoError(t, s.held.Extend(t.Context(), pauseTTL))
	require.NoError(t, s.replica.Do(t.Context(), "replicaof", "no", "one").Err())
	require.NoError(t, s.master.Set(t.Context(), "lost", 1, 0).Err())
	host, port, _ := strings.Cut(s.replica.Options().Addr, ":")
	require.NoError(t, s.master.Do(t.Context(), "replicaof", host, port).Err())
	moveOn()
	s.pauses("a failover that lost a write", shortPause, shortPause+trust.DeposedFor)
}

func realSentinelDays(t *testing.T) {
	g := locktest.StartGroup(t)
	for _, s := range g.Sentinels { // a busy machine is no reason for a failover
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "sentinel", "set", g.Name, "down-after-milliseconds", 30000, "failover-timeout", 30000).Err())
	}
	require.NoError(t, g.Settled(t.Context()))
	s := newRealShard(t, []redlock.Node{locktest.GroupNode(g)}, g.Master, g.Replicas[0])
	s.evict()
	if version := infoOf(s.master, "valkey_version"); version == "" || !backend.AtLeast(version, 9) {
		return // no other server has a coordinated failover
	}
	require.NoError(t, redistest.Admin(t, g.Sentinels[0]).Do(t.Context(), "sentinel", "failover", g.Name, "coordinated").Err())
	s.await(s.replica, "role", "master")
	s.pauses("SENTINEL FAILOVER COORDINATED", 0, shortPause)
}

func realClusterDays(t *testing.T) {
	c := locktest.StartCluster(t, 3, 1, "--cluster-node-timeout", "15000") // a busy machine is no reason for a failover
	s := newRealShard(t, redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs()}, 1), c.Masters[0], c.Replicas[0][0])
	s.evict()
	require.NoError(t, s.replica.ClusterFailover(t.Context()).Err())
	s.await(s.replica, "role", "master")
	s.pauses("CLUSTER FAILOVER", 0, shortPause)
}

// playOrigins is a scenario of TestTheReleasedClient. The released client takes a seal whose quarantine the present
// client has ended.
func playOrigins(t *testing.T, released, present string) {
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	old, heir := redistest.Admin(t, servers[0]), redistest.Admin(t, servers[1])
	on := func(program, name string, server *redis.Client) *clientProcess {
		return startClientOf(t, program, name, "redis+endpoint://", []*redis.Client{server})
	}
	locktest.MakeReplica(t, heir, servers[0])
	on(released, "-", old).gets("ok", "init")
	on(present, "first", old).acquire()
	s := realShard{t: t}
	require.Eventually(t, func() bool { return heir.Exists(context.Background(), "redlock:o:lock:").Val() == 1 }, redisproc.Patience, 2*time.Millisecond)
	require.NoError(t, old.Do(t.Context(), "failover").Err())
	s.await(heir, "role", "master")
	s.await(old, "master_link_status", "up")

	on(present, "a", heir).acquire()
	require.Contains(t, heir.Get(t.Context(), "redlock:seal:lock:").Val(), "|0|"+infoOf(heir, "master_replid"), "a seal without a quarantine")
	on(released, "a", heir).gets("held", "acquire")
	on(released, "b", heir).gets("ok", "acquire")
	on(present, "b", heir).gets("held", "acquire")

	require.NoError(t, old.Do(t.Context(), "replicaof", "no", "one").Err())
	require.NoError(t, heir.ConfigSet(t.Context(), "repl-backlog-ttl", "1").Err())
	s.await(heir, "repl_backlog_active", "0")

	// The origin shows both clients that the server has lost nothing.
	on(released, "c", heir).acquire()
	on(present, "c", heir).gets("held", "acquire")
}
