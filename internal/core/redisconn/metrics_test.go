//go:build newest

// The oldest go-redis reports no metrics, so this file builds only with the newest. make test-newest runs it.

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
	pools    sync.Map // each by its name
	failures atomic.Int64
}

func (m *appMetrics) RecordOperationDuration(_ context.Context, _ time.Duration, _ redis.Cmder, _ int, err error, _ redis.ConnInfo, _ int) {
	if err != nil {
		m.failures.Add(1)
	}
}

func (m *appMetrics) RecordError(context.Context, string, redis.ConnInfo, string, bool, int) {
	m.failures.Add(1)
}

func (m *appMetrics) RegisterPool(name string, pool redis.Pooler) { m.pools.Store(name, pool) }

func (m *appMetrics) RegisterPubSubPool(name string, pool redis.PubSubPooler) {
	m.pools.Store(name, pool)
}

func (*appMetrics) UnregisterPool(redis.Pooler) {}

func (*appMetrics) UnregisterPubSubPool(redis.PubSubPooler) {}

// series returns the number of open connections in each pool that go-redis has reported.
func (m *appMetrics) series() map[string]uint32 {
	open := make(map[string]uint32)
	for name, pool := range m.pools.Range {
		switch pool := pool.(type) {
		case redis.Pooler:
			open[name.(string)] = pool.PoolStats().TotalConns
		case redis.PubSubPooler:
			open[name.(string)] = pool.Stats().Active
		}
	}
	return open
}

func (*appMetrics) RecordPipelineOperationDuration(context.Context, time.Duration, string, int, int, error, redis.ConnInfo, int) {
}

func TestConnectingLeavesNoFurtherSeriesAndNoErrorInTheApplicationsMetrics(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	metrics := new(appMetrics)
	redis.SetOTelRecorder(metrics)
	defer redis.SetOTelRecorder(nil)
	loginClient()
	before := metrics.series()
	require.NotEmpty(t, before)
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
	require.Equal(t, before, metrics.series())
	require.Zero(t, metrics.failures.Load())
}
