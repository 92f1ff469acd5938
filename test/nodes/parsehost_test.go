package nodes_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// What a cloud's portal shows is a connection string for other libraries. In a list of nodes,
// or cut at its commas, it has a key that nobody may print.
func TestAConnectionStringIsNoHost(t *testing.T) {
	const portal = "cache.example.test:6380,password=S3cretS3cret+1=,ssl=True,abortConnect=False"
	for _, list := range [][]string{
		{portal}, strings.Split(portal, ","), strings.Split(strings.ReplaceAll(portal, "+1", "/1"), ","),
		{"S3cretS3cret="}, {"redis://h?password=S3cretS3cret"}, {"redis+sentinel://h,password=S3cretS3cret/m"}, {"redis+cluster://h:1,password=S3cretS3cret"},
	} {
		_, err := redlock.ParseNodes(list...)
		require.ErrorIs(t, err, redlock.ErrConfig, "%q", list)
		require.NotContains(t, err.Error(), "S3cret", "%q", list)
	}
	_, err := redlock.ParseNodes(strings.Split(portal, ",")...)
	require.ErrorContains(t, err, "rediss://:KEY@host:port")
	for _, node := range []redlock.Node{
		redlock.Master(&redis.Options{Addr: portal}),
		redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"password=S3cret:1"}}),
		redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"password=S3cret:1"}}, 1)[0],
	} {
		_, err := redlock.New([]redlock.Node{node})
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NotContains(t, err.Error(), "S3cret")
	}
}

func TestWhatMayStandInAHost(t *testing.T) {
	for _, host := range []string{"redis1", "redis_1.svc.cluster.local", "10.0.0.1", "[::1]", "[fe80::1%25eth0]", "rédis.example", "xn--rdis-9oa.example"} {
		_, err := redlock.ParseNodes(host + ":6379")
		require.NoError(t, err, host)
	}
	for _, host := range []string{`"redis1`, "redis1'", "redis 1", "redis1;", "<redis1>", "$REDIS", "{redis}", "redis1)", "a:b:c"} {
		_, err := redlock.ParseNodes(host + ":6379")
		require.ErrorIs(t, err, redlock.ErrConfig, host)
	}
}

// Waiting does not make a Redis of what is none.
func TestWhatIsNoRedisIsRefusedAtOnce(t *testing.T) {
	err := diag.Explain(errors.New("ERR section (server) is not supported"))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "redlocktest.NewLocker")
}
