package lock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// On a real Cluster a user with the rights that redlock acl prints finds every name once.
func TestHeldOnARealCluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	rules, err := acl.Rules(acl.Need{Version: "7.0", Prefix: locktest.DefaultPrefix, Cluster: true})
	require.NoError(t, err)
	for _, m := range c.Masters {
		a := &locktest.ACLServers{Admins: []*redis.Client{redis.NewClient(&redis.Options{Addr: m.Addr()})}}
		defer a.Admins[0].Close()
		a.Allow(t, rules)
	}
	l, err := redlock.New(redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}, Username: locktest.ACLUser, Password: locktest.ACLPassword}, 3),
		redlock.WithTTL(3*time.Second), redlock.WithMaxTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	want := []string{"a", "b", "c", "d"}
	for _, name := range want {
		lease, err := l.Acquire(t.Context(), name)
		require.NoError(t, err)
		defer func() { _ = lease.Release(context.Background()) }()
	}
	all, err := l.Held(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, want, namesOf(all))
}
