package cli

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// On a Cluster, a client of go-redsync has only the plain key, which inspect does not show.
func TestBreakDeletesAPlainKeyOnACluster(t *testing.T) {
	testmain.Long(t)
	f := clusterFleet(t)
	require.Zero(t, call(t, f.env, "init", "--force").code)
	old := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{f.servers[0].Addr()}})
	defer old.Close()
	require.NoError(t, old.Set(t.Context(), "lock:job", "a", time.Hour).Err())

	require.Equal(t, exitFailed, call(t, f.env, "break", "job", "--token=b", "--yes").code)
	r := call(t, f.env, "break", "job", "--token=a", "--yes")
	require.Zero(t, r.code, r.err)
	require.Contains(t, r.out, `released "job"`)
	require.Zero(t, old.Exists(t.Context(), "lock:job").Val())
}
