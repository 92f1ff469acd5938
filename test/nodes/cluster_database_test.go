package nodes_test

import (
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// inDatabase returns the nodes of a program whose client selects a database of a Cluster.
func inDatabase(addr string, db int) []redlock.Node {
	return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{addr}, NewClient: func(opt *redis.Options) *redis.Client {
		opt.DB = db
		return redis.NewClient(opt)
	}}, 3)
}

func lockerOn(t *testing.T, nodes []redlock.Node) *redlock.Locker {
	t.Helper()
	l := newQuiet(t, nodes, redlock.WithNodeTimeout(2*time.Second))
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func TestClusterDatabase_IsInTheNameButNotInTheIdentity(t *testing.T) {
	const seed = "127.0.0.1:1"
	program := lockerOn(t, inDatabase(seed, 2))

	for _, form := range []string{"/2", "?db=2", "/2/?db=2&votes=3"} {
		nodes := parsed(t, "redis+cluster://"+seed+form)
		require.Equal(t, "redis+cluster://"+seed+"/2?votes=3#1", nodes[0].String())
		require.Equal(t, program.GroupName(), lockerOn(t, nodes).GroupName())
	}

	t.Run("two databases are not two nodes", func(t *testing.T) {
		_, err := redlock.New(append(parsed(t, "redis+cluster://"+seed), parsed(t, "redis+cluster://"+seed+"/2")...))
		require.ErrorContains(t, err, "is listed twice")
	})

	t.Run("a change of nodes keeps it", func(t *testing.T) {
		err := lockerOn(t, parsed(t, "redis+cluster://"+seed+"/2")).Reconfigure(t.Context(), parsed(t, "redis+cluster://"+seed))
		require.ErrorContains(t, err, "in both lists with different databases")
	})
}

// A Cluster's seal has no database, and a client must accept the one that it has written.
func TestClusterDatabase_IsNotInTheSeal(t *testing.T) {
	settings := seal.NewSettings([]string{"bucket"}, seal.Strict, "", time.Second)
	spec := settings.SpecOfNode(2, 3)

	kind, _ := spec.Kind(spec.Text(0, "replid"), "replid")

	require.Equal(t, seal.Ours, kind)
}

func TestClusterDatabase_ThatIsMissingIsRefused(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	seed := locktest.StartCluster(t, 1, 0).Addrs()[0]

	for _, scheme := range []string{"redis+cluster://", "redis://"} {
		_, err := lockerOn(t, parsed(t, scheme+seed+"/2")).TryAcquire(t.Context(), "order")
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "the database that the lock's other clients use")
	}
}

// hasClusterDatabases reports whether redis-server is Valkey 9 or newer.
func hasClusterDatabases(t *testing.T) bool {
	t.Helper()
	testmain.NeedRedis(t)
	version, err := exec.CommandContext(t.Context(), "redis-server", "--version").Output()
	require.NoError(t, err)
	return regexp.MustCompile(`^Valkey .* v=(9|\d\d)\.`).Match(version)
}

func TestClusterDatabase_IsSharedByAnAddressAndAProgram_OnEachVersion(t *testing.T) {
	if !hasClusterDatabases(t) {
		t.Skip("needs Valkey 9; make servers has it")
	}
	t.Parallel()
	seed := locktest.StartCluster(t, 3, 0, "--cluster-databases", "16").Addrs()[0]
	program := lockerOn(t, inDatabase(seed, 2))
	require.NoError(t, program.InitForce(t.Context()))
	lease, err := program.TryAcquire(t.Context(), "order")
	require.NoError(t, err)

	command := lockerOn(t, parsed(t, "redis+cluster://"+seed+"/2"))
	_, err = command.TryAcquire(t.Context(), "order")
	require.ErrorIs(t, err, redlock.ErrHeld)

	require.NoError(t, lease.Release(t.Context()))
	lease, err = command.Acquire(t.Context(), "order")
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))

	t.Run("check names another database that is in use", func(t *testing.T) {
		require.NotContains(t, found(program.Check(t.Context())[0], redlock.Warning), "has a seal, too")

		require.NoError(t, lockerOn(t, parsed(t, "redis+cluster://"+seed)).InitForce(t.Context()))

		for _, r := range program.Check(t.Context()) {
			require.Contains(t, found(r, redlock.Warning), "clients of that database and clients of database 2")
		}
	})
}
