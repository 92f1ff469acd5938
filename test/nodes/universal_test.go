package nodes_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var silently = redlock.WithLogger(slog.New(slog.DiscardHandler))

// Wrappers, as services have them.
type (
	ownStore   struct{ redis.UniversalClient }
	ownClient  struct{ *redis.Client }
	ownService struct{ *ownStore }
	// namedStore has the methods of a client from a field that cannot be reached.
	namedStore   struct{ hiddenClient }
	hiddenClient interface{ redis.UniversalClient }
)

func universalClient(t *testing.T, opt redis.UniversalOptions) redis.UniversalClient {
	c := redis.NewUniversalClient(&opt)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// sharesLocks requires that each list of nodes is the deployment that an operator has prepared by its URL.
func sharesLocks(t *testing.T, url string, lists ...[]redlock.Node) {
	t.Helper()
	nodes, err := redlock.ParseNodes(url)
	require.NoError(t, err)
	operator := locktest.OverRealGroup(t, nodes, silently)
	require.NoError(t, operator.InitForce(t.Context()))
	for i, list := range lists {
		name := fmt.Sprint("job", i)
		lease, err := locktest.OverRealGroup(t, list, silently).TryAcquire(t.Context(), name)
		require.NoError(t, err, "list %d", i)
		_, err = operator.TryAcquire(t.Context(), name)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Release(t.Context()))
	}
}

// UniversalOptions, a client made from them and wrappers of that client all share their locks with a Locker of the
// server's URL.
func TestUniversalOnAPlainServer(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, server).ConfigSet(t.Context(), "requirepass", "secret").Err())
	opt := redis.UniversalOptions{Addrs: []string{server.Addr()}, DB: 2, Password: "secret", ReadOnly: true, RouteRandomly: true}
	c := universalClient(t, opt)
	plain, ok := c.(*redis.Client)
	require.True(t, ok)
	sharesLocks(t, "redis://:secret@"+server.Addr()+"/2", redlock.UniversalOptions(&opt), redlock.Universal(c),
		redlock.Universal(ownStore{c}), redlock.Universal(&ownClient{plain}), redlock.Universal(&ownStore{ownService{&ownStore{c}}}))
}

// UniversalOptions with a MasterName share their locks with a Locker of the group's URL, whatever routing they ask for.
func TestUniversalOnASentinelGroup(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	var lists [][]redlock.Node
	for _, opt := range []redis.UniversalOptions{{}, {ReadOnly: true}, {RouteByLatency: true}, {RouteRandomly: true}, {IsClusterMode: true}} {
		opt.MasterName, opt.Addrs, opt.DB = g.Name, g.Addrs(), 1
		lists = append(lists, redlock.UniversalOptions(&opt))
	}
	sharesLocks(t, "redis+sentinel://"+g.Addrs()[0]+"/"+g.Name+"?db=1", lists...)
}

// UniversalOptions and clients that read from replicas share their locks with a Locker of the Cluster's URL. The caller's
// client keeps its routing.
func TestUniversalOnACluster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, masters := range []int{1, 3} {
		t.Run(fmt.Sprint("masters=", masters), func(t *testing.T) {
			c := locktest.StartCluster(t, masters, 1)
			first := c.Masters[0].Addr()
			var lists [][]redlock.Node
			for _, opt := range []redis.UniversalOptions{
				{Addrs: []string{first}, IsClusterMode: true, ReadOnly: true},
				{Addrs: []string{c.Masters[masters-1].Addr(), first}, RouteByLatency: true},
				{Addrs: []string{first}, IsClusterMode: true, RouteRandomly: true, DB: 3}, // which go-redis ignores there
			} {
				client := universalClient(t, opt)
				lists = append(lists, redlock.UniversalOptions(&opt), redlock.Universal(client), redlock.Universal(ownStore{client}))
				own, ok := client.(*redis.ClusterClient)
				require.True(t, ok && own.Options().ReadOnly, "the service keeps its routing")
			}

			sharesLocks(t, "redis+cluster://"+first, lists...)
		})
	}
}

func TestUniversalOptionsLeavesTheOptionsAlone(t *testing.T) {
	for want, opt := range map[string]redis.UniversalOptions{
		"127.0.0.1:6379":                  {},
		"redis+cluster://127.0.0.1:6379?": {IsClusterMode: true, ReadOnly: true},
		"127.0.0.1:26379/main":            {MasterName: "main", RouteRandomly: true},
	} {
		before := opt
		require.Contains(t, redlock.UniversalOptions(&opt)[0].String(), want)
		require.Equal(t, before, opt)
	}
}

// New returns ErrConfig with the reason for options and clients that Universal and UniversalOptions cannot turn into
// nodes.
func TestUniversalRefuses(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	sentinels := []string{redistest.Start(t, 1, redisproc.Options{})[0].Addr()}
	failover := universalClient(t, redis.UniversalOptions{MasterName: "main", Addrs: sentinels})
	byHand := redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return nil, nil }})
	defer byHand.Close()
	loop := &ownStore{}
	loop.UniversalClient = loop

	for i, c := range []struct {
		nodes []redlock.Node
		says  string
	}{
		{redlock.UniversalOptions(nil), "nil options"},
		{redlock.UniversalOptions(&redis.UniversalOptions{Addrs: []string{"a:1", ""}}), "has no host"},
		{redlock.Universal(nil), "nil client"},
		{redlock.Universal((*redis.Client)(nil)), "nil client"},
		{redlock.Universal((*redis.ClusterClient)(nil)), "nil client"},
		{redlock.Universal((*ownStore)(nil)), "nil client"},
		{redlock.Universal(ownStore{}), "nil client"},
		{redlock.Universal(ownClient{}), "nil client"},
		{redlock.Universal(ownService{}), "nil client"},
		{redlock.Universal(ring), "each with Master"},
		{append(redlock.Universal(failover), redlock.Universal(ownStore{failover})...), "listed twice"},
		{redlock.Universal(universalClient(t, redis.UniversalOptions{MasterName: "main", Addrs: sentinels, RouteRandomly: true, DB: 1})), "redlock.UniversalOptions("},
		{redlock.Universal(byHand), "with ClusterSlots"},
		{redlock.Universal(namedStore{failover}), "does not show its servers"},
		{redlock.Universal(loop), "does not show its servers"},
	} {
		_, err := redlock.New(c.nodes)
		require.ErrorIs(t, err, redlock.ErrConfig, "case %d", i)
		require.ErrorContains(t, err, c.says, "case %d", i)
	}
}
