package nodes_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fenceredis"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// Each package that takes a client reads its own writes, while the client reads from replicas that apply none of them.
func TestClientReads_FindTheirOwnWrites(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	if runApart(t) {
		return
	}
	g := locktest.StartGroup(t)
	require.NoError(t, g.Calm(t.Context()))
	c := locktest.StartCluster(t, 3, 1)
	require.NoError(t, c.Calm(t.Context()))
	awaitListedReplicas(t, c)

	for name, on := range map[string]struct {
		options           redis.UniversalOptions
		masters, replicas []*redisproc.Server
	}{
		"Sentinel": {redis.UniversalOptions{MasterName: g.Name, Addrs: g.Addrs(), IsClusterMode: true}, []*redisproc.Server{g.Master}, g.Replicas},
		"Cluster":  {redis.UniversalOptions{Addrs: c.Addrs()}, c.Masters, c.Servers()[len(c.Masters):]},
	} {
		// Besides GET and SET, this user may do only what go-redis needs for its routing.
		for _, s := range slices.Concat(on.masters, on.replicas) {
			require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", "shop", "on", ">secret", "~idempotency:*",
				"+get", "+set", "+cluster|slots", "+readonly", "+command", "+ping").Err())
		}
		locker := locktest.OverRealGroup(t, redlock.UniversalOptions(&on.options), silently, redlock.WithKeyPrefix(""), redlock.WithNodeTimeout(2*time.Second))
		require.NoError(t, locker.InitForce(t.Context()))
		for _, replica := range on.replicas {
			require.NoError(t, replica.Stall(t.Context()))
		}

		for reads, opt := range waysToRead(on.options) {
			t.Run(name+"/"+reads, func(t *testing.T) {
				t.Parallel()
				client := universalClient(t, opt)
				opt.Username, opt.Password = "shop", "secret"
				restricted := universalClient(t, opt)

				t.Run("the client does read from replicas", func(t *testing.T) { requireStaleRead(t, client, opt.RouteByLatency) })
				t.Run("redisanswers", func(t *testing.T) { requireOneExecution(t, locker, redisanswers.New(ownStore{client}, time.Hour)) })
				t.Run("redisanswers with GET and SET", func(t *testing.T) { requireOneExecution(t, locker, redisanswers.New(restricted, time.Hour)) })
				t.Run("redisanswers with limits", func(t *testing.T) { requireLimits(t, client) })
				t.Run("fenceredis", func(t *testing.T) { requireFencedRead(t, client) })
				t.Run("redsync", func(t *testing.T) { requireValidMutex(t, client) })
			})
		}
	}
}

// awaitListedReplicas waits until every member shows clients the replicas, which it does once they have applied something.
func awaitListedReplicas(t *testing.T, c *redisproc.Cluster) {
	client := universalClient(t, redis.UniversalOptions{Addrs: c.Addrs()})
	for i := range 20 { // reaches every master
		require.NoError(t, client.Set(t.Context(), fmt.Sprint(i), 1, 0).Err())
	}

	lacksReplica := func(slots redis.ClusterSlot) bool { return len(slots.Nodes) < 2 }
	for _, member := range c.Servers() {
		admin := redistest.Admin(t, member)
		require.Eventually(t, func() bool {
			slots, err := admin.ClusterSlots(t.Context()).Result()
			return err == nil && !slices.ContainsFunc(slots, lacksReplica)
		}, redisproc.Patience, 50*time.Millisecond)
	}
}

// waysToRead returns opt with each kind of read routing, and also with a client-side cache if go-redis has one.
func waysToRead(opt redis.UniversalOptions) map[string]redis.UniversalOptions {
	ways := make(map[string]redis.UniversalOptions)
	for _, routing := range []string{"ReadOnly", "RouteRandomly", "RouteByLatency"} {
		o := optionsOf(opt)
		o.set(routing, reflect.ValueOf(true))
		ways[routing] = *o.Interface().(*redis.UniversalOptions)

		if cache := o.Elem().FieldByName("ClientSideCacheConfig"); cache.IsValid() {
			cache.Set(reflect.New(cache.Type().Elem()))
			ways[routing+" and a cache"] = *o.Interface().(*redis.UniversalOptions)
		}
	}
	return ways
}

// requireStaleRead shows that the other claims are not met by chance. With byLatency, the masters may be the closest servers.
func requireStaleRead(t *testing.T, client redis.UniversalClient, byLatency bool) {
	missed := 0
	for i := range 40 {
		key := fmt.Sprint(t.Name(), i)
		require.NoError(t, client.Set(t.Context(), key, 1, 0).Err())
		missed += 1 - int(client.Exists(t.Context(), key).Val())
	}
	require.True(t, missed > 0 || byLatency, "every read has reached a master")
}

// requireOneExecution sends each request to one server, and then to another.
func requireOneExecution(t *testing.T, locker *redlock.Locker, answers httplock.Answers) {
	const requests = 20
	executed := 0
	create := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		executed++
		w.WriteHeader(http.StatusCreated)
	})

	for i := range requests {
		for range 2 {
			server := httplock.Idempotent(locker, answers, func(*http.Request) string { return t.Name() }, redlock.WithWait(redisproc.Patience))(create)
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
			r.Header.Set(httplock.KeyHeader, fmt.Sprint(i))
			server.ServeHTTP(w, r)
			require.Equal(t, http.StatusCreated, w.Code)
		}
	}

	require.Equal(t, requests, executed)
}

// requireLimits fills a store that has room for one large answer.
func requireLimits(t *testing.T, client redis.UniversalClient) {
	const keys = 10
	answers := redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 2000, Keys: keys})
	key := func(i int) string { return fmt.Sprintf("idempotency:%s:%d", t.Name(), i) }
	for i := range keys {
		require.NoError(t, answers.Put(t.Context(), key(i), &httplock.Answer{Status: http.StatusCreated, Body: make([]byte, 1000)}))
	}

	for i := range keys - 1 {
		displaced, err := answers.Get(t.Context(), key(i))
		require.NoError(t, err)
		require.NotNil(t, displaced)
		require.Equal(t, http.StatusGone, displaced.Status)
	}
	_, err := answers.Get(t.Context(), key(keys))
	require.ErrorIs(t, err, httplock.ErrFull)
}

func requireFencedRead(t *testing.T, client redis.UniversalClient) {
	key := t.Name()
	for n := uint64(2); n < 20; n++ {
		_, err := fenceredis.Do(t.Context(), client, key, n, "SET", key, n)
		require.NoError(t, err)

		value, err := fenceredis.Do(t.Context(), client, key, n, "GET", key)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(n), value)
		_, err = fenceredis.Do(t.Context(), client, key, n-1, "GET", key)
		require.ErrorAs(t, err, new(*fence.StaleError))
	}
}

func requireValidMutex(t *testing.T, client redis.UniversalClient) {
	rs := redsync.New(goredis.NewPool(client))
	defer rs.Close()
	m := rs.NewMutex(t.Name())
	require.NoError(t, m.Lock())

	byValue := rs.NewMutex(t.Name(), redsync.WithValue(m.Value()))
	for _, call := range []func() (bool, error){byValue.Valid, byValue.Extend, byValue.Unlock} {
		ok, err := call()
		require.NoError(t, err)
		require.True(t, ok)
	}
}
