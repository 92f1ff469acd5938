package nodes_test

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// What the fields of go-redis' options are to a node: taken, refused, or left, because they
// are about pools, retries and replies that a lock has no use for. A field that a later
// go-redis adds belongs into one of the first two, or among those left.
var (
	takenFields = []string{
		"Network", "Addr", "Addrs", "MasterName", "SentinelAddrs", "SentinelUsername", "SentinelPassword", "ClientName", "Dialer", "OnConnect",
		"Username", "Password", "CredentialsProvider", "CredentialsProviderContext", "StreamingCredentialsProvider", "DB", "TLSConfig",
		"ReadBufferSize", "WriteBufferSize",
	}
	refusedFields = []string{"ReadOnly", "ReplicaOnly", "RouteByLatency", "RouteRandomly"}
	leftFields    = []string{
		"NodeAddress", "Protocol", "MaxRetries", "MinRetryBackoff", "MaxRetryBackoff", "DialTimeout", "DialerRetries", "DialerRetryTimeout",
		"DialerRetryBackoff", "ReadTimeout", "WriteTimeout", "ContextTimeoutEnabled", "PipelineReadBufferSize", "PipelineWriteBufferSize",
		"PipelinePoolSize", "AutoPipelineOptions", "PoolFIFO", "PoolSize", "MaxConcurrentDials", "PoolTimeout", "MinIdleConns", "MaxIdleConns",
		"MaxActiveConns", "ConnMaxIdleTime", "ConnMaxLifetime", "ConnMaxLifetimeJitter", "Limiter", "DisableIndentity", "DisableIdentity",
		"IdentitySuffix", "UnstableResp3", "PushNotificationProcessor", "FailingTimeoutSeconds", "MaintNotificationsConfig", "ClientSideCacheConfig",
		"ClientSideCache", "ClientSideCacheStrategy", "ClientSideCacheRefreshOnInvalidate", "ClientSideCacheCoalesceMisses",
		"ClientSideCacheInvalidationBatchWindow", "RouteByLatencyTolerance", "UseDisconnectedReplicas", "NewClient", "MaxRedirects", "ClusterSlots",
		"DisableRoutingPolicies", "ShardPicker", "ClusterStateReloadInterval",
	}
)

// odd is a value that somebody may have given a field.
func odd(t *testing.T, kind reflect.Type) reflect.Value {
	t.Helper()
	v := reflect.New(kind).Elem()
	switch kind.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("odd one")
	case reflect.Int, reflect.Int64, reflect.Uint8:
		v.Set(reflect.ValueOf(1).Convert(kind))
	case reflect.Pointer:
		v.Set(reflect.New(kind.Elem()))
	case reflect.Func:
		v.Set(reflect.MakeFunc(kind, func([]reflect.Value) []reflect.Value {
			t.Error("a function was called that is about a pool")
			return make([]reflect.Value, kind.NumOut())
		}))
	case reflect.Interface: // the lock has no copy of it, so there is nothing to call
	default:
		t.Fatalf("a field is a %v", kind)
	}
	return v
}

// Whatever works with go-redis works here, or New refuses it: every field of every options.
func TestEveryFieldOfTheOptions(t *testing.T) {
	for _, of := range []struct {
		options any
		node    func(options any) redlock.Node
	}{
		{redis.Options{}, nil},
		{redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{"127.0.0.1:1"}}, func(o any) redlock.Node { return redlock.Sentinel(o.(*redis.FailoverOptions)) }},
		{redis.ClusterOptions{Addrs: []string{"127.0.0.1:1"}}, func(o any) redlock.Node { return redlock.Cluster(o.(*redis.ClusterOptions), 1)[0] }},
	} {
		kind := reflect.TypeOf(of.options)
		for i := range kind.NumField() {
			f := kind.Field(i)
			if !f.IsExported() {
				continue
			}
			known := slices.Contains(takenFields, f.Name) || slices.Contains(leftFields, f.Name)
			refused := slices.Contains(refusedFields, f.Name)
			require.True(t, known || refused, "%v.%s is new: does a node need it?", kind, f.Name)
			if of.node == nil || slices.Contains(takenFields, f.Name) {
				continue
			}
			o := reflect.New(kind)
			o.Elem().Set(reflect.ValueOf(of.options))
			o.Elem().Field(i).Set(odd(t, f.Type))
			if n := of.node(o.Interface()); refused {
				require.ErrorIs(t, locktest.ErrorOf(n), redlock.ErrConfig, "%v.%s", kind, f.Name)
			} else {
				require.NoError(t, locktest.ErrorOf(n), "%v.%s", kind, f.Name)
			}
		}
	}
}

func TestFieldsThatAreLeftDoNoHarm(t *testing.T) {
	srv := redistest.Start(t, 1, redisproc.Options{})[0]
	kind := reflect.TypeFor[redis.Options]()
	for i := range kind.NumField() {
		f := kind.Field(i)
		if !slices.Contains(leftFields, f.Name) {
			continue
		}
		opt := &redis.Options{Addr: srv.Addr()}
		reflect.ValueOf(opt).Elem().Field(i).Set(odd(t, f.Type))
		l, err := redlock.New([]redlock.Node{redlock.Master(opt)}, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, err, f.Name)
		require.NoError(t, l.Init(t.Context()), f.Name)
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(time.Second)), f.Name)
		require.NoError(t, l.Close())
	}
}
