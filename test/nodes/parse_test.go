package nodes_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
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
	require.True(t, locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster.NeedsHostnames())
	nodes, err = redlock.ParseNodes("rediss+cluster://h1,h2?server_name=redis.example&votes=1")
	require.NoError(t, err)
	require.Equal(t, "redis.example", locktest.DialerOf(nodes[0]).(*cluster.Vote).Cluster.Wire.(*cluster.Redis).Options.TLSConfig.ServerName)
}

func TestParseClusterRefuses(t *testing.T) {
	for url, rule := range map[string]string{
		"redis+cluster://":                          "no host",
		"redis+cluster://h1,":                       "no host",
		"redis+cluster://h1,h1:6379":                "names a host twice",
		"redis+cluster://h1?votes=0":                "votes must be from 1 to 64",
		"redis+cluster://h1?votes=65":               "votes must be from 1 to 64",
		"redis+cluster://h1?votes=-3":               "votes must be a number",
		"redis+cluster://h1?votes=secret":           "votes must be a number",
		"redis+cluster://h1?votes=3&votes=3":        "has a parameter twice",
		"redis+cluster://h1/secret":                 "has a database that is not",
		"redis+cluster://h1?db=-1":                  "has a database that is not",
		"redis+cluster://h1/2?db=3":                 "one database in its path and another",
		"redis+cluster://h1?ca_file=secret":         "unknown parameter; a Cluster takes votes=3",
		"rediss+cluster://h1?secret=1":              "unknown parameter",
		"redis+cluster://u:secret@h1:port":          "not an address",
		"redis+cluster://u:secret@h1,u:secret@h2:1": "not an address",
		"redis+cluster://u:secret@h1:70000,h2":      "has a port that is not in 1-65535",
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
		"bad address":        redlock.Cluster(opt("h 1"), 3),
		"too many addresses": redlock.Cluster(opt(strings.Split(strings.Repeat("h:1,", 64)+"h:1", ",")...), 3),
		"no votes":           redlock.Cluster(opt("h1:1"), 0),
		"negative votes":     redlock.Cluster(opt("h1:1"), -1),
		"too many votes":     redlock.Cluster(opt("h1:1"), 65),
		"replicas":           redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"h1:1"}, RouteByLatency: true}, 3),
		"listed twice":       append(redlock.Cluster(opt("h1:1"), 1), redlock.Cluster(opt("h1:1"), 1)...),
	} {
		t.Run(what, func(t *testing.T) {
			_, err := redlock.New(nodes)
			require.ErrorIs(t, err, redlock.ErrConfig)
		})
	}

	t.Run("good options are copied, and need no I/O", func(t *testing.T) {
		o := opt("h1:1")
		nodes := redlock.Cluster(o, 3)
		o.Addrs[0] = "changed:1"
		require.Contains(t, nodes[0].String(), "h1:1", "the options are copied")
		l, err := redlock.New(nodes)
		require.NoError(t, err, "without I/O")
		require.NoError(t, l.Close())
	})
}

// What a cloud's portal shows is a connection string for other libraries. In a list of nodes,
// or cut at its commas, it has a key that nobody may print.
func TestAConnectionStringIsNoHost(t *testing.T) {
	const portal = "cache.example.test:6380,password=S3cretS3cret+1=,ssl=True,abortConnect=False"
	t.Run("ParseNodes refuses it without the key", func(t *testing.T) {
		for _, list := range [][]string{
			{portal}, strings.Split(portal, ","), strings.Split(strings.ReplaceAll(portal, "+1", "/1"), ","),
			{"S3cretS3cret="}, {"redis://h?password=S3cretS3cret"}, {"redis+sentinel://h,password=S3cretS3cret/m"}, {"redis+cluster://h:1,password=S3cretS3cret"},
		} {
			_, err := redlock.ParseNodes(list...)
			require.ErrorIs(t, err, redlock.ErrConfig, "%q", list)
			require.NotContains(t, err.Error(), "S3cret", "%q", list)
		}
	})

	t.Run("the error shows the URL to use", func(t *testing.T) {
		_, err := redlock.ParseNodes(strings.Split(portal, ",")...)
		require.ErrorContains(t, err, "rediss://:KEY@host:port")
	})

	t.Run("New refuses it in options without the key", func(t *testing.T) {
		for i, node := range []redlock.Node{
			redlock.Master(&redis.Options{Addr: portal}),
			redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"password=S3cret:1"}}),
			redlock.Cluster(&redis.ClusterOptions{Addrs: []string{"password=S3cret:1"}}, 1)[0],
		} {
			_, err := redlock.New([]redlock.Node{node})
			require.ErrorIs(t, err, redlock.ErrConfig, "node %d", i)
			require.NotContains(t, err.Error(), "S3cret", "node %d", i)
		}
	})
}

func TestParseNodes_AcceptsOnlyValidHosts(t *testing.T) {
	for _, host := range []string{"redis1", "redis_1.svc.cluster.local", "10.0.0.1", "[::1]", "[fe80::1%25eth0]", "rédis.example", "xn--rdis-9oa.example"} {
		_, err := redlock.ParseNodes(host + ":6379")
		require.NoError(t, err, host)
	}
	for _, host := range []string{`"redis1`, "redis1'", "redis 1", "redis1;", "<redis1>", "$REDIS", "{redis}", "redis1)", "a:b:c"} {
		_, err := redlock.ParseNodes(host + ":6379")
		require.ErrorIs(t, err, redlock.ErrConfig, host)
	}
}

// inOptions returns a node of each kind at addr, by the default port of that kind.
func inOptions(addr string) map[string][]redlock.Node {
	return map[string][]redlock.Node{
		"6379": {
			redlock.Master(&redis.Options{Addr: addr}), redlock.Endpoint(&redis.Options{Addr: addr}),
			redlock.Cluster(&redis.ClusterOptions{Addrs: []string{addr}}, 1)[0],
		},
		"26379": {redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{addr}})},
	}
}

// newError returns the error of New, which dials nothing.
func newError(nodes ...redlock.Node) error {
	l, err := redlock.New(nodes)
	if err != nil {
		return err
	}
	return l.Close()
}

func TestAddresses_ParseAlikeForEveryKindOfNode(t *testing.T) {
	t.Run("a missing port has a default", func(t *testing.T) {
		for addr, means := range map[string]string{
			"h:7000": "h:7000", "[::1]:7000": "[::1]:7000", "h": "h:PORT", "h:": "h:PORT", "[::1]": "[::1]:PORT",
		} {
			for _, nodes := range inOptions(addr) {
				for _, node := range nodes {
					require.NoError(t, newError(node), addr)
				}
			}
			for form, port := range map[string]string{
				"%s": "6379", "redis://%s": "6379", "endpoint://%s": "6379", "cluster://%s": "6379", "sentinel://%s/m": "26379",
			} {
				nodes, err := redlock.ParseNodes(strings.Replace(form, "%s", addr, 1))
				require.NoError(t, err, "%s as %s", addr, form)
				require.Contains(t, nodes[0].String(), strings.Replace(means, "PORT", port, 1))
			}
		}
	})

	t.Run("a malformed address is refused without its password", func(t *testing.T) {
		for _, addr := range []string{" h:7000", "a:b:c", "password=S3cret", "redis://:S3cret@h:7000"} {
			for _, nodes := range inOptions(addr) {
				for _, node := range nodes {
					err := newError(node)
					require.ErrorIs(t, err, redlock.ErrConfig, addr)
					require.NotContains(t, err.Error(), "S3cret")
				}
			}
		}
	})

	t.Run("an IPv6 address in options needs no brackets", func(t *testing.T) {
		for port, nodes := range inOptions("::1") {
			require.Contains(t, nodes[len(nodes)-1].String(), "[::1]:"+port)
		}
	})

	t.Run("the options have the default port", func(t *testing.T) {
		opt, _ := redlock.Master(&redis.Options{Addr: "h"}).Options()
		require.Equal(t, "h:6379", opt.Addr)
	})
}

func TestParseNodes_RefusesAnEmptyHost(t *testing.T) {
	for _, addr := range []string{
		":7000", ":7000/1", "redis://:7000", "rediss://:7000", "valkey://u:S3cret@:7000", "redis://u@", "redis:///1", "redis+endpoint://:7000",
		"redis+cluster://:7000", "redis+cluster://h,:7000", "redis+cluster://h,,i", "rediss+sentinel://:S3cret@:7000,h/m", "redis+sentinel://h,i,:7000/m",
	} {
		_, err := redlock.ParseNodes("h", addr)
		require.ErrorIs(t, err, redlock.ErrConfig, addr)
		require.ErrorContains(t, err, "has no host", addr)
		require.NotContains(t, err.Error(), "S3cret")
	}
}

// Shard hashes the names of nodes, and changes of the nodes store them.
func TestAddressesInOptionsKeepTheirNames(t *testing.T) {
	for _, addr := range []string{":7000", "h", "h:redis", ":"} {
		node := redlock.Master(&redis.Options{Addr: addr})
		require.NoError(t, newError(node), addr)
		require.Equal(t, addr, node.String())
	}
	seeds := []string{":7000", "h:7000 ", "h:redis"}
	require.Equal(t, "redis+cluster://:7000,h:7000 ,h:redis?votes=1#1", redlock.Cluster(&redis.ClusterOptions{Addrs: seeds}, 1)[0].String())
	require.Equal(t, "redis+sentinel://:7000,h:7000 ,h:redis/m", redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: seeds}).String())
}

func TestAddresses_PortAloneDuplicatesLocalhost(t *testing.T) {
	err := newError(redlock.Sentinel(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{":26379", "localhost"}}))
	require.ErrorContains(t, err, "twice")
}

func TestSplit_TakesAPortAloneForANode(t *testing.T) {
	require.Equal(t, []string{"redis://:7000", ":7001", ":7002/1"}, config.Split("redis://:7000,:7001,:7002/1"))
	require.Len(t, config.Split("redis://:a,:7001,b@h"), 1, "a password")
	require.Len(t, config.Split("redis+sentinel://:7000,:7001/m"), 1)
}

// Waiting does not help against a server that only imitates Redis, so the error is ErrConfig.
func TestExplain_ImitationOfRedisIsErrConfig(t *testing.T) {
	err := diag.Explain(errors.New("ERR section (server) is not supported"))
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "redlocktest.NewLocker")
}
