package redlock

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// What a cloud's portal shows is a connection string for other libraries. In a list of nodes,
// or cut at its commas, it has a key that nobody may print.
func TestAConnectionStringIsNoHost(t *testing.T) {
	const portal = "cache.example.test:6380,password=S3cretS3cret+1=,ssl=True,abortConnect=False"
	for _, list := range [][]string{
		{portal}, strings.Split(portal, ","), strings.Split(strings.ReplaceAll(portal, "+1", "/1"), ","),
		{"S3cretS3cret="}, {"redis://h?password=S3cretS3cret"}, {"redis+sentinel://h,password=S3cretS3cret/m"}, {"redis+cluster://h:1,password=S3cretS3cret"},
	} {
		_, err := ParseNodes(list...)
		require.ErrorIs(t, err, ErrConfig, "%q", list)
		require.NotContains(t, err.Error(), "S3cret", "%q", list)
	}
	_, err := ParseNodes(strings.Split(portal, ",")...)
	require.ErrorContains(t, err, "rediss://:KEY@host:port")
	for _, node := range []Node{
		Master(&redis.Options{Addr: portal}),
		Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"password=S3cret:1"}}),
		Cluster(&redis.ClusterOptions{Addrs: []string{"password=S3cret:1"}}, 1)[0],
	} {
		_, err := New([]Node{node})
		require.ErrorIs(t, err, ErrConfig)
		require.NotContains(t, err.Error(), "S3cret")
	}
}

func TestWhatMayStandInAHost(t *testing.T) {
	for _, host := range []string{"redis1", "redis_1.svc.cluster.local", "10.0.0.1", "[::1]", "[fe80::1%25eth0]", "rédis.example", "xn--rdis-9oa.example"} {
		_, err := ParseNodes(host + ":6379")
		require.NoError(t, err, host)
	}
	for _, host := range []string{`"redis1`, "redis1'", "redis 1", "redis1;", "<redis1>", "$REDIS", "{redis}", "redis1)", "a:b:c"} {
		_, err := ParseNodes(host + ":6379")
		require.ErrorIs(t, err, ErrConfig, host)
	}
}

// A default breaks no rule that the user did not touch.
func TestAShortMaxTTLShortensTheDefaultTTL(t *testing.T) {
	for _, d := range []time.Duration{seal.LeastTTL, 2 * time.Second, time.Minute} {
		l, err := New([]Node{Master(&redis.Options{Addr: "a:1"})}, WithMaxTTL(d))
		require.NoError(t, err)
		require.Equal(t, min(d, defaultTTL), l.settings.lock.ttl)
		require.NoError(t, l.Close())
	}
	_, err := New([]Node{Master(&redis.Options{Addr: "a:1"})}, WithMaxTTL(2*time.Second), WithTTL(10*time.Second))
	require.ErrorIs(t, err, ErrConfig, "this one was asked for")
}

// Waiting does not make a Redis of what is none.
func TestWhatIsNoRedisIsRefusedAtOnce(t *testing.T) {
	err := diag.Explain(errors.New("ERR section (server) is not supported"))
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "redlocktest.NewLocker")
}
