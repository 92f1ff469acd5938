package redlock

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// sentinelRuns is how often a lagging replica is promoted: REDLOCK_TEST_SENTINEL_RUNS.
func sentinelRuns(t *testing.T) int {
	text := os.Getenv("REDLOCK_TEST_SENTINEL_RUNS")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, "REDLOCK_TEST_SENTINEL_RUNS")
	return n
}

// startGroup starts a real Sentinel group.
func startGroup(tb testing.TB, args ...string) *redisproc.Group {
	tb.Helper()
	if _, err := redisproc.Find(); err != nil {
		if os.Getenv("CI") == "true" {
			tb.Fatal(err)
		}
		tb.Skip(err)
	}
	g, err := redisproc.StartGroup(context.Background(), "main", 1, 3, args...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, g.Close()) })
	return g
}

func groupNode(g *redisproc.Group) Node {
	return Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()})
}

func overRealGroup(tb testing.TB, nodes []Node, opts ...Option) *Locker {
	tb.Helper()
	l, err := New(nodes, unhurried(opts)...)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, l.Close()) })
	return l
}

// groupAndMasters are a group and two masters by themselves.
func groupAndMasters(t *testing.T) (*redisproc.Group, []Node) {
	t.Helper()
	g := startGroup(t)
	nodes := []Node{groupNode(g)}
	for _, s := range redistest.Start(t, 2, redisproc.Options{}) {
		nodes = append(nodes, Master(&redis.Options{Addr: s.Addr()}))
	}
	return g, nodes
}

func TestSentinelLifeCycle(t *testing.T) {
	g := startGroup(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
	l := overRealGroup(t, []Node{Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs()[:1], DB: 2})})
	require.NoError(t, l.Init(t.Context()))
	lease, err := l.Acquire(t.Context(), "x", WithLabel("me"))
	require.NoError(t, err)
	_, err = l.TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, ErrHeld)
	require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
	require.NoError(t, lease.Release(t.Context()))
	for _, r := range l.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
}

// lag keeps replicas from what their master takes from now on. They go on as far as the
// sentinels see, and may be promoted. What it returns ends that.
func lag(t *testing.T, master *redisproc.Server) (end func()) {
	t.Helper()
	admin := redistest.Admin(t, master)
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-psync", "-sync").Err())
	require.NoError(t, admin.Do(t.Context(), "client", "kill", "type", "replica").Err())
	return func() {
		require.NoError(t, admin.Do(context.Background(), "acl", "setuser", "default", "+psync", "+sync").Err())
	}
}

// promoted is hazard H11: a replica that lacks a lock is promoted right after it was
// taken, and another lock is taken on the old master when there is a new one already, but
// the sentinels have not agreed on it. It says how often each had a second holder, and how
// long after each promotion the next lock was granted.
func promoted(t *testing.T, runs int) (doubles map[string]int, after []time.Duration) {
	t.Helper()
	doubles = make(map[string]int)
	g := startGroup(t)
	opts := []Option{WithMaxTTL(time.Second), WithTTL(time.Second)}
	a := lagged(overRealGroup(t, []Node{groupNode(g)}, opts...))
	b := lagged(overRealGroup(t, []Node{groupNode(g)}, opts...))
	require.NoError(t, a.Init(t.Context()))
	for range runs {
		for _, l := range []*Locker{a, b} {
			require.NoError(t, l.Do(t.Context(), "warm", func(context.Context) error { return nil }))
		}
		heir := g.Replicas[0].Addr()
		endLag := lag(t, g.Master)
		held, err := a.Acquire(t.Context(), "lacked", WithoutRenewal())
		require.NoError(t, err)
		require.NoError(t, g.OrderFailover(t.Context(), 0))
		require.Eventually(t, func() bool {
			_ = held.Extend(t.Context(), time.Second) // on the old master, so that it outlasts the promotion
			addr, err := g.Named(context.Background(), 0)
			return err == nil && addr == heir
		}, 10*time.Second, 2*time.Millisecond)
		promotion := time.Now()
		standing := []*Lease{held}
		if lease, err := a.TryAcquire(t.Context(), "late", WithoutRenewal()); err == nil {
			standing = append(standing, lease)
		} else {
			require.True(t, errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrHeld), "%v", err) // all have switched
		}
		for len(standing) > 0 {
			standing = slices.DeleteFunc(standing, func(lease *Lease) (over bool) {
				name := lease.Names()[0]
				second, err := b.TryAcquire(t.Context(), name)
				if err != nil {
					return lease.Err() != nil
				}
				if lease.Err() == nil {
					doubles[name]++
				}
				require.NoError(t, second.Release(t.Context()))
				return true
			})
		}
		next, err := b.Acquire(t.Context(), "lacked")
		require.NoError(t, err)
		after = append(after, time.Since(promotion))
		require.NoError(t, next.Release(t.Context()))
		endLag()
		require.NoError(t, g.Settled(t.Context()))
	}
	return doubles, after
}

// TestSentinelPromotesALaggingReplica: no two hold, and the time without locks is at
// most the promotion, the quarantine and 1 s, in which the clients hear of it.
func TestSentinelPromotesALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	doubles, after := promoted(t, sentinelRuns(t))
	require.Empty(t, doubles)
	slices.Sort(after)
	t.Logf("%d promotions; then without locks: median %v, most %v", len(after), after[len(after)/2], after[len(after)-1])
	require.Less(t, after[len(after)-1], seal.Quarantine(time.Second)+shortLag+time.Second+2*realTimeout, "with a look-up and a connection")
}

// A lease on a group and two masters outlives the death of the group's master, and
// the group votes again.
func TestSentinelFailoverKeepsALease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, nodes := groupAndMasters(t)
	opts := []Option{WithMaxTTL(2 * time.Second), WithTTL(2 * time.Second)}
	l := lagged(overRealGroup(t, nodes, opts...))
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
	require.Eventually(t, func() bool { return !nodesOf(l).Voters[0].Quarantined() && nodesOf(l).Serving() == 3 }, 15*time.Second, 10*time.Millisecond)
	require.NoError(t, lease.Release(t.Context()))
}

// Each trouble of the sentinels fails at once, and says what to do.
func TestSentinelTroubleIsTold(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startGroup(t)
	try := func(opt redis.FailoverOptions) error {
		if opt.MasterName == "" {
			opt.MasterName = g.Name
		}
		if opt.SentinelAddrs == nil {
			opt.SentinelAddrs = g.Addrs()
		}
		l := overRealGroup(t, []Node{Sentinel(&opt)})
		start := time.Now()
		_, err := l.TryAcquire(t.Context(), "x")
		require.Less(t, time.Since(start), 2*time.Second)
		return err
	}
	err := try(redis.FailoverOptions{MasterName: "other"})
	require.ErrorIs(t, err, ErrConfig)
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
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "give the sentinels' own")
	require.NotContains(t, err.Error(), "secret")
	require.ErrorIs(t, try(redis.FailoverOptions{SentinelPassword: "right"}), ErrQuarantined)
	everywhere("nopass")

	err = try(redis.FailoverOptions{SentinelAddrs: []string{g.Master.Addr()}})
	require.ErrorIs(t, err, ErrConfig)
	require.ErrorContains(t, err, "this is no sentinel")

	g.Sentinels[0].Stop()
	require.ErrorIs(t, try(redis.FailoverOptions{}), ErrQuarantined, "one that is silent is no trouble")
	for _, s := range g.Sentinels {
		s.Stop()
	}
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, ErrNoQuorum)
	for _, s := range g.Sentinels {
		s.Cont()
	}
	g.Sentinels[1].Kill()
	g.Sentinels[2].Kill()
	err = try(redis.FailoverOptions{})
	require.ErrorIs(t, err, ErrNoQuorum)
	require.ErrorContains(t, err, "1 of its 3 sentinels answered")
	require.ErrorContains(t, err, "SENTINEL RESET main")
}

func TestParseSentinel(t *testing.T) {
	nodes, err := ParseNodes("redis+sentinel://u:s%40crit@h2,[::1]:7001/main?db=3&sentinel_password=other")
	require.NoError(t, err)
	g := dialerOf(nodes[0]).(*sentinel.Group)
	require.Equal(t, []string{"[::1]:7001", "h2:26379"}, g.Addrs)
	w := g.Wire.(*sentinel.Redis)
	require.Equal(t, "s@crit", w.Master.Password)
	require.Equal(t, "other", w.Sentinel.Password)
	require.Empty(t, w.Sentinel.Username, "the sentinels' credentials are their own")
	require.Equal(t, 3, w.Master.DB)
	require.Equal(t, "redis+sentinel://[::1]:7001,h2:26379/main?db=3", nodes[0].String())

	nodes, err = ParseNodes("rediss+sentinel://h1/main?skip_verify=true&sentinel_tls=false")
	require.NoError(t, err)
	w = dialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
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
		nodes, err := ParseNodes(url)
		require.NoError(t, err, url)
		w := dialerOf(nodes[0]).(*sentinel.Group).Wire.(*sentinel.Redis)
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
		_, err := ParseNodes(url)
		require.ErrorIs(t, err, ErrConfig, url)
		require.ErrorContains(t, err, rule, url)
		require.NotContains(t, err.Error(), "secret", url)
	}
}
