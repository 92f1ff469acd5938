//go:build newest

// The oldest go-redis reports no metrics, so this file builds only with the newest. See newestTests in .ci/gotest.

package redisconn

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// appMetrics keeps what go-redis reports to the application.
type appMetrics struct {
	redis.OTelRecorder
	pools          sync.Map
	open, failures atomic.Int64
}

func (m *appMetrics) RecordOperationDuration(_ context.Context, _ time.Duration, _ redis.Cmder, _ int, err error, _ redis.ConnInfo, _ int) {
	if err != nil {
		m.failures.Add(1)
	}
}

func (m *appMetrics) RecordError(context.Context, string, redis.ConnInfo, string, bool, int) {
	m.failures.Add(1)
}

func (m *appMetrics) RecordConnectionCount(_ context.Context, change int, cn redis.ConnInfo, _ string, _ bool) {
	m.pools.Store(cn.PoolName(), true)
	m.open.Add(int64(change))
}

func (*appMetrics) RecordPendingRequests(context.Context, int, redis.ConnInfo, string) {}

func (*appMetrics) RecordPipelineOperationDuration(context.Context, time.Duration, string, int, int, error, redis.ConnInfo, int) {
}

func TestConnectingLeavesOneSeriesAndNoErrorInTheApplicationsMetrics(t *testing.T) {
	s, metrics := redistest.Start(t, 1, redisproc.Options{})[0], new(appMetrics)
	redis.SetOTelRecorder(metrics)
	defer redis.SetOTelRecorder(nil)
	for _, connect := range connectors {
		for db := range 3 {
			end, err := connect(t.Context(), New(&redis.Options{Addr: s.Addr(), DB: db}), 5*time.Second)
			end()
			require.NoError(t, err)
		}
		synctest.Test(t, func(t *testing.T) {
			_, err := connect(t.Context(), New(&redis.Options{Dialer: piped(keepSilent)}), stepTimeout)
			require.Error(t, err)
		})
	}
	pools := 0
	for range metrics.pools.Range {
		pools++
	}
	require.Equal(t, 1, pools)
	require.Zero(t, metrics.failures.Load())
	require.Zero(t, metrics.open.Load())
}
