package redisanswers_test

import (
	"context"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

// TestClientReads in test/nodes plays each kind of read routing. This file has the servers that change under a client.

var created = &httplock.Answer{Status: 201}

func requireCreated(t *testing.T, answers httplock.Answers, key string) {
	t.Helper()
	a, err := answers.Get(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, created, a)
}

func requireNew(t *testing.T, answers httplock.Answers, key string) {
	t.Helper()
	a, err := answers.Get(t.Context(), key)
	require.NoError(t, err)
	require.Nil(t, a)
}

func statsOf(t *testing.T, client *redis.Client, command string) string {
	return redistest.Info(client.Info(t.Context(), "commandstats").Val(), "cmdstat_"+command)
}

// prefixing is a hook that puts a text before the key of each command in a pipeline.
type prefixing string

func (prefixing) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (prefixing) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p prefixing) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			cmd.Args()[1] = string(p) + cmd.Args()[1].(string)
		}
		return next(ctx, cmds)
	}
}

func TestGet_TrustsAReplicaOnlyForWhatItHas(t *testing.T) {
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	master, replica := redistest.Admin(t, servers[0]), redistest.Admin(t, servers[1])
	require.NoError(t, redisanswers.New(master, time.Hour).Put(t.Context(), "known", created))
	locktest.MakeReplica(t, replica, servers[0])

	// The first connection reaches the replica, as one from before a failover does. So do all others, until isMoved.
	var isMoved atomic.Bool
	client := redis.NewClient(&redis.Options{Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		if isMoved.Load() {
			return new(net.Dialer).DialContext(ctx, network, servers[0].Addr())
		}
		return new(net.Dialer).DialContext(ctx, network, servers[1].Addr())
	}})
	defer client.Close()
	answers := redisanswers.New(client, time.Hour)

	requireCreated(t, answers, "known")
	_, err := answers.Get(t.Context(), "new")
	require.ErrorContains(t, err, "give the store a client of the master")

	require.NoError(t, client.Ping(t.Context()).Err()) // leaves a connection to the replica in the pool
	isMoved.Store(true)
	requireNew(t, answers, "new")
}

func TestGet_GoesOnWhileTheMasterRefusesWrites(t *testing.T) {
	for setting, value := range map[string]string{"maxmemory": "1", "min-replicas-to-write": "1"} {
		t.Run(setting, func(t *testing.T) {
			client := newClient(t)
			answers := redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{})
			require.NoError(t, answers.Put(t.Context(), "known", created))

			require.NoError(t, client.ConfigSet(t.Context(), setting, value).Err())

			requireCreated(t, answers, "known")
			requireNew(t, answers, "new")
			require.Regexp(t, "rejected_calls=[1-9]", statsOf(t, client, "set"), "the reads came with a write")
		})
	}
}

// Redis pauses writes in FAILOVER, CLUSTER FAILOVER and SHUTDOWN.
func TestReplay_SendsNoWrite(t *testing.T) {
	for state, command := range map[string][]any{
		"paused":           {"client", "pause", time.Hour.Milliseconds(), "write"},
		"without replicas": {"config", "set", "min-replicas-to-write", 1},
	} {
		t.Run(state, func(t *testing.T) {
			client := newClient(t)
			answers := redisanswers.New(client, time.Hour)
			require.NoError(t, answers.Put(t.Context(), "known", created))
			shops := map[string]*shop{"production:": newShop(t, answers, "production:"), "staging:": newShop(t, wrapped{answers}, "staging:")}
			for _, s := range shops {
				s.order("k", 0)
			}
			sets := statsOf(t, client, "set")

			require.NoError(t, client.Do(t.Context(), command...).Err())

			requireCreated(t, answers, "known")
			for prefix, s := range shops {
				require.Equal(t, "200 [true] "+prefix, s.order("k", 0))
			}
			require.Equal(t, sets, statsOf(t, client, "set"))
		})
	}
}

// The replica is a server that never gets the master's writes.
func TestReplay_NeedsNoLockBesideALaggingReplica(t *testing.T) {
	master, replica := newClient(t), newClient(t)
	nodes := []redis.ClusterNode{{Addr: master.Options().Addr}, {Addr: replica.Options().Addr}}
	slots := func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{{Start: 0, End: 16383, Nodes: nodes}}, nil
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: slots, ReadOnly: true})
	defer client.Close()
	s := newShop(t, redisanswers.New(client, time.Hour), "lock:")
	s.order("k", 0)

	require.NoError(t, s.locker.Close())

	require.Equal(t, "200 [true] lock:", s.order("k", 0))
	require.NotEmpty(t, statsOf(t, replica, "get"), "the client reads from the replica")
}

func TestGet_SendsAWriteThatChangesNothing(t *testing.T) {
	client := newClient(t)

	requireNew(t, redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{}), "new")

	require.Regexp(t, "^calls=2,", statsOf(t, client, "set"), "one for the answer, and one for the counts")
	require.Equal(t, "0", redistest.Info(client.Info(t.Context(), "persistence").Val(), "rdb_changes_since_last_save"))
}

// A master that has become a replica still answers the reads of a client with read routing, which has not noticed.
func TestGet_FindsTheNewMasterOfACluster(t *testing.T) {
	testmain.Long(t)
	c := locktest.StartCluster(t, 3, 1)
	require.NoError(t, c.Calm(t.Context()))
	newClient := func(opt redis.ClusterOptions) *redis.ClusterClient {
		opt.Addrs = c.Addrs()
		client := redis.NewClusterClient(&opt)
		t.Cleanup(func() { _ = client.Close() })
		return client
	}

	// The key is in a slot of the first master. Without the hook's prefix it would be in one of the third.
	const prefix, name, key = "b", "a", "ba"
	routing := newClient(redis.ClusterOptions{ReadOnly: true})
	requireNew(t, redisanswers.New(routing, time.Hour), key)
	hooked := newClient(redis.ClusterOptions{ReadOnly: true})
	hooked.AddHook(prefixing(prefix))
	requireNew(t, redisanswers.New(hooked, time.Hour), name)
	slots, err := routing.ClusterSlots(t.Context()).Result()
	require.NoError(t, err)
	oldSlots := func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil }

	require.NoError(t, c.Failover(t.Context(), c.Replicas[0][0]))
	require.Eventually(t, func() bool {
		return strings.Contains(redistest.Admin(t, c.Masters[0]).Info(t.Context(), "replication").Val(), "master_link_status:up")
	}, redisproc.Patience, 10*time.Millisecond)
	require.NoError(t, c.Masters[0].Stall(t.Context()))
	require.NoError(t, redisanswers.New(newClient(redis.ClusterOptions{}), time.Hour).Put(t.Context(), key, created))

	t.Run("the client reloads its slots", func(t *testing.T) { requireCreated(t, redisanswers.New(routing, time.Hour), key) })

	t.Run("so does one whose hook changes keys", func(t *testing.T) { requireCreated(t, redisanswers.New(hooked, time.Hour), name) })

	t.Run("its second try still counts the keys", func(t *testing.T) {
		require.NoError(t, routing.ZAdd(t.Context(), prefix+"idempotency:{limits}:keys", redis.Z{Score: math.Inf(1), Member: "k"}).Err())
		_, err := redisanswers.NewWithLimits(hooked, time.Hour, httplock.Limits{Keys: 1}).Get(t.Context(), "new")
		require.ErrorIs(t, err, httplock.ErrFull)
	})

	t.Run("a client that never does gets an error", func(t *testing.T) {
		readOnly := func(ctx context.Context, cn *redis.Conn) error { return cn.ReadOnly(ctx).Err() }
		stale := newClient(redis.ClusterOptions{ClusterSlots: oldSlots, ReadOnly: true, OnConnect: readOnly})
		_, err := redisanswers.New(stale, time.Hour).Get(t.Context(), key)
		require.ErrorContains(t, err, "has not found the key's new master")
	})

	t.Run("without read routing it need not", func(t *testing.T) {
		requireNew(t, redisanswers.New(newClient(redis.ClusterOptions{ClusterSlots: oldSlots}), time.Hour), "{b}new")
	})
}
