package nodes_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func TestParseCluster(t *testing.T) {
	nodes, err := redlock.ParseNodes("redis+cluster://u:s%40crit@h1:7000,[::1]:7001,h3?votes=5", "redis://m:1")
	require.NoError(t, err)
	require.Len(t, nodes, 6)
	c := locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster
	require.Equal(t, []string{"h1:7000", "[::1]:7001", "h3:6379"}, c.Addrs)
	require.Equal(t, 5, c.Votes)
	base := c.Wire.(*cluster.Redis).Options
	require.Equal(t, "u", base.Username)
	require.Equal(t, "s@crit", base.Password)
	require.Nil(t, base.TLSConfig)
	require.Equal(t, "redis+cluster://h1:7000,[::1]:7001,h3:6379?votes=5#2", nodes[1].String())

	nodes, err = redlock.ParseNodes("rediss+cluster://h1,h2?skip_verify=true")
	require.NoError(t, err)
	require.Len(t, nodes, 3, "three votes unless given")
	tls := locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster.Wire.(*cluster.Redis).Options.TLSConfig
	require.True(t, tls.InsecureSkipVerify)
	require.Empty(t, tls.ServerName, "every node has its own")
	require.True(t, locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster.WantsNames())
	nodes, err = redlock.ParseNodes("rediss+cluster://h1,h2?server_name=redis.example&votes=1")
	require.NoError(t, err)
	require.Equal(t, "redis.example", locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster.Wire.(*cluster.Redis).Options.TLSConfig.ServerName)
}

func TestParseClusterRefuses(t *testing.T) {
	for url, rule := range map[string]string{
		"redis+cluster://":                          "no host",
		"redis+cluster://h1,":                       "no host",
		"redis+cluster://h1,h1:6379":                "twice",
		"redis+cluster://h1?votes=0":                "1 to",
		"redis+cluster://h1?votes=65":               "1 to",
		"redis+cluster://h1?votes=-3":               "votes is a number",
		"redis+cluster://h1?votes=secret":           "votes is a number",
		"redis+cluster://h1?votes=3&votes=3":        "twice",
		"redis+cluster://h1/2":                      "database",
		"redis+cluster://h1?ca_file=secret":         "votes=3",
		"rediss+cluster://h1?secret=1":              "not known",
		"redis+cluster://u:secret@h1:port":          "not an address",
		"redis+cluster://u:secret@h1,u:secret@h2:1": "not an address",
		"redis+cluster://u:secret@h1:70000,h2":      "port",
	} {
		_, err := redlock.ParseNodes(url)
		require.ErrorIs(t, err, redlock.ErrConfig, url)
		require.ErrorContains(t, err, rule, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
}

func TestClusterRefusesBadArguments(t *testing.T) {
	opt := func(addrs ...string) *redis.ClusterOptions { return &redis.ClusterOptions{Addrs: addrs} }
	for what, nodes := range map[string][]redlock.Node{
		"nil options":        redlock.Cluster(nil, 3),
		"no addresses":       redlock.Cluster(opt(), 3),
		"bad address":        redlock.Cluster(opt("h1"), 3),
		"too many addresses": redlock.Cluster(opt(strings.Split(strings.Repeat("h:1,", 64)+"h:1", ",")...), 3),
		"no votes":           redlock.Cluster(opt("h1:1"), 0),
		"negative votes":     redlock.Cluster(opt("h1:1"), -1),
		"too many votes":     redlock.Cluster(opt("h1:1"), 65),
		"replicas":           redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"h1:1"}, RouteByLatency: true}, 3),
		"listed twice":       append(redlock.Cluster(opt("h1:1"), 1), redlock.Cluster(opt("h1:1"), 1)...),
	} {
		_, err := redlock.New(nodes)
		require.ErrorIs(t, err, redlock.ErrConfig, what)
	}
	o := opt("h1:1")
	nodes := redlock.Cluster(o, 3)
	o.Addrs[0] = "changed:1"
	require.Contains(t, nodes[0].String(), "h1:1", "the options are copied")
	l, err := redlock.New(nodes)
	require.NoError(t, err, "without I/O")
	require.NoError(t, l.Close())
}
