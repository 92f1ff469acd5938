package nodes_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// groupAndMasters are a group and two masters by themselves.
func groupAndMasters(t *testing.T) (*redisproc.Group, []redlock.Node) {
	t.Helper()
	g := locktest.StartGroup(t)
	nodes := []redlock.Node{locktest.GroupNode(g)}
	for _, s := range redistest.Start(t, 2, redisproc.Options{}) {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}
	return g, nodes
}

func TestSentinelLifeCycle(t *testing.T) {
	g := locktest.StartGroup(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()[:1], DB: 2})})
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
	require.NoError(t, lease.Release(t.Context()))
	for _, r := range l.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
}

// A lease on a group and two masters outlives the death of the group's master, and
// the group votes again.
func TestSentinelFailoverKeepsALease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, nodes := groupAndMasters(t)
	opts := []redlock.Option{redlock.WithMaxTTL(2 * time.Second), redlock.WithTTL(2 * time.Second)}
	l := locktest.ShortenLag(locktest.OverRealGroup(t, nodes, opts...))
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x")
	require.NoError(t, err)
	heir := g.Replicas[0]
	g.Master.Kill()
	admin := redis.NewClient(&redis.Options{Addr: heir.Addr()})
	defer admin.Close()
	require.Eventually(t, func() bool {
		return admin.Get(context.Background(), "lock:x").Val() == lease.Token() &&
			redistest.Info(admin.Info(context.Background(), "replication").Val(), "role") == "master"
	}, redisproc.Patience, 10*time.Millisecond, "the lease is kept on the new master too")
	require.NoError(t, lease.Err())
	require.Eventually(t, func() bool { return !locktest.NodesOf(l).Voters[0].Quarantined() && locktest.NodesOf(l).Serving() == 3 }, 15*time.Second, 10*time.Millisecond)
	require.NoError(t, lease.Release(t.Context()))
}

// Each trouble of the sentinels fails at once, and says what to do.
func TestSentinelTroubleIsTold(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	try := func(opt redis.FailoverOptions) error {
		if opt.MasterName == "" {
			opt.MasterName = g.Name
		}
		if opt.SentinelAddrs == nil {
			opt.SentinelAddrs = g.Addrs()
		}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.Sentinel(&opt)})
		start := time.Now()
		_, err := l.TryAcquire(t.Context(), "x")
		require.Less(t, time.Since(start), 2*time.Second)
		return err
	}
	err := try(redis.FailoverOptions{MasterName: "other"})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "SENTINEL MASTERS lists the names")

	everywhere := func(rule string) {
		for _, addr := range g.Addrs() {
			c := redis.NewClient(&redis.Options{Addr: addr, Password: "right"})
			require.NoError(t, c.Do(t.Context(), "acl", "setuser", "default", "resetpass", rule).Err())
			require.NoError(t, c.Close())
		}
	}
	everywhere(">right")
	err = try(redis.FailoverOptions{SentinelPassword: "secret"})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "give the sentinels' own")
	require.NotContains(t, err.Error(), "secret")
	require.ErrorIs(t, try(redis.FailoverOptions{SentinelPassword: "right"}), redlock.ErrQuarantined)
	everywhere("nopass")

	err = try(redis.FailoverOptions{SentinelAddrs: []string{g.Master.Addr()}})
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "this is no sentinel")

	g.Sentinels[0].Stop()
	require.ErrorIs(t, try(redis.FailoverOptions{}), redlock.ErrQuarantined, "one that is silent is no trouble")
	for _, s := range g.Sentinels {
		s.Stop()
	}
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	for _, s := range g.Sentinels {
		s.Cont()
	}
	g.Sentinels[1].Kill()
	g.Sentinels[2].Kill()
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "1 of its 3 sentinels answered")
	require.ErrorContains(t, err, "SENTINEL RESET main")
}

func TestParseSentinel(t *testing.T) {
	nodes, err := redlock.ParseNodes("redis+sentinel://u:s%40crit@h2,[::1]:7001/main?db=3&sentinel_password=other")
	require.NoError(t, err)
	g := locktest.DialerOf(nodes[0]).(*sentinel.Group)
	require.Equal(t, []string{"[::1]:7001", "h2:26379"}, g.Addrs)
	w := g.Wire.(*sentinel.Redis)
	require.Equal(t, "s@crit", w.Master.Password)
	require.Equal(t, "other", w.Sentinel.Password)
	require.Empty(t, w.Sentinel.Username, "the sentinels' credentials are their own")
	require.Equal(t, 3, w.Master.DB)
	require.Equal(t, "redis+sentinel://[::1]:7001,h2:26379/main?db=3", nodes[0].String())

	nodes, err = redlock.ParseNodes("rediss+sentinel://h1/main?skip_verify=true&sentinel_tls=false")
	require.NoError(t, err)
	w = locktest.DialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
	require.NotNil(t, w.Master.TLSConfig)
	require.Nil(t, w.Sentinel.TLSConfig)
	for url, want := range map[string]struct {
		master, sentinel bool
		name             string
	}{
		"redis+sentinel://h1/main":                                          {false, false, ""},
		"redis+sentinel://h1/main?sentinel_tls=true":                        {false, true, ""},
		"redis+sentinel://h1/main?sentinel_server_name=s":                   {false, true, "s"},
		"rediss+sentinel://h1/main?server_name=m":                           {true, true, "m"},
		"rediss+sentinel://h1/main?server_name=m&sentinel_tls=true":         {true, true, "m"},
		"rediss+sentinel://h1/main?server_name=m&sentinel_skip_verify=true": {true, true, ""},
	} {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err, url)
		w := locktest.DialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
		require.Equal(t, want.master, w.Master.TLSConfig != nil, url)
		require.Equal(t, want.sentinel, w.Sentinel.TLSConfig != nil, url)
		if want.sentinel {
			require.Equal(t, want.name, w.Sentinel.TLSConfig.ServerName, url)
		}
	}

	for url, rule := range map[string]string{
		"redis+sentinel://h1":                                              "no master name",
		"redis+sentinel://h1/a/b":                                          "no master name",
		"redis+sentinel://h1/main,127.0.0.1:7001":                          "comma in the master",
		"redis+sentinel:///main":                                           "no host",
		"redis+sentinel://h1,h1:26379/main":                                "twice",
		"redis+sentinel://h1/main?secret=1":                                "not known",
		"redis+sentinel://h1/main?db=secret":                               "database",
		"rediss+sentinel://h1/m?sentinel_tls=secret":                       "true or false",
		"redis+sentinel://u:secret@h1:70000/main":                          "port",
		"redis+sentinel://h1/m?sentinel_secret=1":                          "of the sentinels",
		"redis+sentinel://h1/m?sentinel_tls=false&sentinel_ca_file=secret": "leave out one",
	} {
		_, err := redlock.ParseNodes(url)
		require.ErrorIs(t, err, redlock.ErrConfig, url)
		require.ErrorContains(t, err, rule, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
}
