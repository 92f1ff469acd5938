package nodes_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// found are the findings of a severity, as text.
func found(r redlock.NodeReport, s redlock.Severity) string {
	var b strings.Builder
	for _, f := range r.Findings {
		if f.Severity == s {
			fmt.Fprintf(&b, "%s -> %s\n", f.What, f.Do)
		}
	}
	return b.String()
}

func TestCheckFindsClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverList(t, locktest.ListOf(mems, []int{0, 1, 2}), 0)
		require.NoError(t, l.Init(t.Context()))
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK)
			require.Empty(t, found(r, redlock.Warning))
		}
		mems[1].StepClock(time.Minute)
		r := l.Check(t.Context())
		require.Contains(t, found(r[1], redlock.Warning), "its clock is 1m0s from this machine's -> let NTP discipline both")
		require.Contains(t, found(r[0], redlock.Warning), "the nodes' clocks are 1m0s apart, and a node that is more than 753ms from the middle has no vote on fences")
	})
}

// Each finding says what was found and what to do.
func TestCheckFindsWhatIsWrong(t *testing.T) {
	servers := redistest.Start(t, 5, redisproc.Options{})
	var nodes []redlock.Node
	for _, s := range servers[:4] {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr()}))
	}
	nodes[3] = redlock.Master(&redis.Options{Addr: servers[3].Addr(), Username: "nobody", Password: "s3cret"})
	l := locktest.OverRealGroup(t, nodes, redlock.WithNodeTimeout(5*time.Second))
	admin := redis.NewClient(&redis.Options{Addr: servers[4].Addr()})
	defer admin.Close()
	require.NoError(t, admin.ReplicaOf(t.Context(), "127.0.0.1", strings.TrimPrefix(servers[0].Addr(), "127.0.0.1:")).Err())
	second := redis.NewClient(&redis.Options{Addr: servers[1].Addr()})
	defer second.Close()
	require.NoError(t, second.ReplicaOf(t.Context(), "127.0.0.1", strings.TrimPrefix(servers[0].Addr(), "127.0.0.1:")).Err())
	third := redis.NewClient(&redis.Options{Addr: servers[2].Addr()})
	defer third.Close()
	require.NoError(t, third.ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	require.NoError(t, third.ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())

	var r []redlock.NodeReport
	require.Eventually(t, func() bool {
		r = l.Check(t.Context())
		return strings.Contains(found(r[0], redlock.Warning), "it has replicas (2)")
	}, 20*time.Second, 50*time.Millisecond)
	require.Contains(t, found(r[0], redlock.Warning), "min-replicas-max-lag")
	require.Contains(t, found(r[0], redlock.Problem), "redlock init")
	require.Contains(t, found(r[0], redlock.Info), "appendonly yes")
	require.Contains(t, found(r[0], redlock.Warning), "N = 4 is even")
	require.Contains(t, found(r[1], redlock.Problem), "it is a replica, and a vote on it would be lost at the next sync -> list its master instead")
	require.Contains(t, found(r[1], redlock.Info), "the same machine as "+servers[0].Addr())
	require.Contains(t, found(r[2], redlock.Warning), "it may delete locks to make room (maxmemory-policy allkeys-lru)")
	require.Contains(t, found(r[3], redlock.Problem), "WRONGPASS")
	require.Contains(t, found(r[3], redlock.Problem), "-> give the node's user and password")
	for _, one := range r {
		require.False(t, one.OK)
		require.NotContains(t, fmt.Sprint(one), "s3cret")
	}
	servers[0].Kill()
	require.Contains(t, found(l.Check(t.Context())[0], redlock.Problem), "-> no server listens there: start it")
}
