package nodes_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// awaitNoSpare waits until Check warns of the given number of masters that have no replica to spare.
func awaitNoSpare(t *testing.T, l *redlock.Locker, masters int) (reports []redlock.NodeReport) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		reports = l.Check(context.Background())
		require.True(t, reports[0].OK, "%+v", reports[0])
		require.Equal(t, masters, strings.Count(found(reports[0], redlock.Warning), "no replica to spare"), "%+v", reports[0])
	}, redisproc.Patience, 100*time.Millisecond)
	return reports
}

func TestCheck_WarnsIfAFailoverWouldLeaveTooFewReplicas_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	servers := redistest.Start(t, 3, redisproc.Options{Args: []string{"--repl-diskless-sync-delay", "0"}})
	master := servers[0]
	for _, replica := range servers[1:] {
		locktest.MakeReplica(t, redistest.Admin(t, replica), master)
	}
	l := locktest.OverServers(t, servers[:1], redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, l.InitForce(t.Context()))

	tellServer(t, master, "config set min-replicas-to-write 2")
	awaitNoSpare(t, l, 1)

	tellServer(t, master, "config set min-replicas-to-write 1")
	awaitNoSpare(t, l, 0)

	// The lock's own user may not read the setting.
	tellServer(t, master, "acl setuser default -config")
	require.Contains(t, found(awaitNoSpare(t, l, 0)[0], redlock.Info), "and min-replicas-to-write: CONFIG GET failed")
	tellServer(t, servers[2], "replicaof no one")
	require.Contains(t, awaitNoSpare(t, l, 1)[0].Verdict.Text, "a failover may not bring them back")
}

func TestCheck_WarnsOfEachMasterOfAClusterWithoutASpareReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	testmain.NeedRedis(t)
	c, err := redisproc.StartCluster(t.Context(), 3, 1)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	l, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: c.Addrs()}, 1), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))
	awaitNoSpare(t, l, 0)

	for _, master := range c.Masters[1:] {
		tellServer(t, master, "config set min-replicas-to-write 1")
	}

	require.Contains(t, found(awaitNoSpare(t, l, 2)[0], redlock.Warning), "its master "+c.Masters[2].Addr()+" has no replica to spare")
}

func TestCheck_SaysWhenAndWhyAQuarantineBegan(t *testing.T) {
	for cause, fault := range map[string]func(*memnode.Node){
		"a restart, or because it is new: its server started 3s ago": (*memnode.Node).Forget,
		"a failover: its server was a replica":                       func(m *memnode.Node) { m.TakeOver(m.Snapshot()) },
		"a restart, a flush or a change of the settings":             (*memnode.Node).Flush,
	} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 1)
			mems[0].KeepSnapshots()
			time.Sleep(time.Hour)
			fault(mems[0])
			l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.DiscardHandler)))
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			time.Sleep(3 * time.Second)

			r := l.Check(t.Context())[0]

			require.Contains(t, found(r, redlock.Problem), "and has been for 3s, probably after "+cause)
			require.NotContains(t, found(r, redlock.Info), "appendonly")
		})
	}
}

func TestQuorumError_NamesARefusedSealBeforeAnyWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		mems[0].Refuse(backend.Seal, errors.New("NOREPLICAS Not enough good replicas to write"))
		l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.DiscardHandler)))

		_, err := l.TryAcquire(t.Context(), "x")

		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.Regexp(t, `silent\); mem0: acquire: its new seal could not be written: NOREPLICAS`, err.Error())
	})
}
