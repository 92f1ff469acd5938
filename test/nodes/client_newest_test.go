//go:build newest

package nodes_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// newerValues make the values of the types that the oldest go-redis lacks.
var newerValues = []func() reflect.Value{
	fixed(noRecorder{}),
	func() reflect.Value { return reflect.ValueOf(redis.NewLocalCache(redis.CacheConfig{})) },
}

// noRecorder is a redis.OTelRecorder.
type noRecorder struct{}

func (noRecorder) RecordOperationDuration(context.Context, time.Duration, redis.Cmder, int, error, redis.ConnInfo, int) {
}
func (noRecorder) RecordPipelineOperationDuration(context.Context, time.Duration, string, int, int, error, redis.ConnInfo, int) {
}
func (noRecorder) RecordConnectionCreateTime(context.Context, time.Duration, redis.ConnInfo) {}
func (noRecorder) RecordConnectionRelaxedTimeout(context.Context, int, redis.ConnInfo, string, string) {
}
func (noRecorder) RecordConnectionHandoff(context.Context, redis.ConnInfo, string)           {}
func (noRecorder) RecordError(context.Context, string, redis.ConnInfo, string, bool, int)    {}
func (noRecorder) RecordMaintenanceNotification(context.Context, redis.ConnInfo, string)     {}
func (noRecorder) RecordConnectionWaitTime(context.Context, time.Duration, redis.ConnInfo)   {}
func (noRecorder) RecordConnectionClosed(context.Context, redis.ConnInfo, string, error)     {}
func (noRecorder) RecordPubSubMessage(context.Context, redis.ConnInfo, string, string, bool) {}
func (noRecorder) RecordStreamLag(context.Context, time.Duration, redis.ConnInfo, string, string, string) {
}

func TestClientOptions_RefusesAFailoverClientWhoseCacheHidesItsDB(t *testing.T) {
	client := universalClient(t, redis.UniversalOptions{
		MasterName: "main", Addrs: []string{redistest.Start(t, 1, redisproc.Options{})[0].Addr()},
		DB: 2, RouteRandomly: true, ClientSideCacheConfig: &redis.ClientSideCacheConfig{},
	})

	_, err := redlock.New(redlock.Universal(client))

	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "hides which database it uses")
	require.ErrorContains(t, err, "redlock.UniversalOptions(")
}
