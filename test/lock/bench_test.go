package lock_test

import (
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func BenchmarkPair(b *testing.B) {
	for _, n := range []int{1, 3, 5} {
		b.Run(string(rune('0'+n)), func(b *testing.B) {
			servers := redistest.Start(b, n, redisproc.Options{})
			l := locktest.OverServers(b, servers)
			require.NoError(b, l.InitForce(b.Context()))
			ctx := b.Context()
			b.ReportAllocs()
			for b.Loop() {
				lease, err := l.TryAcquire(ctx, "x")
				if err != nil {
					b.Fatal(err)
				}
				if err := lease.Release(ctx); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkLabel shows what a label costs an acquire and its release with 32 callers for each core, also in the server's processor time.
func BenchmarkLabel(b *testing.B) {
	for name, opts := range map[string][]redlock.Option{"without": nil, "with": {redlock.WithProcessLabel()}} {
		b.Run(name, func(b *testing.B) {
			servers := redistest.Start(b, 1, redisproc.Options{})
			l, admin := locktest.OverServers(b, servers, opts...), redistest.Admin(b, servers[0])
			require.NoError(b, l.InitForce(b.Context()))
			var callers atomic.Int64
			before := cpuSeconds(b, admin)
			b.SetParallelism(32)
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				name := strconv.FormatInt(callers.Add(1), 10)
				for pb.Next() {
					if lease, err := l.TryAcquire(b.Context(), name); err != nil || lease.Release(b.Context()) != nil {
						b.Error("no acquire, or no release: ", err)
					}
				}
			})
			b.ReportMetric((cpuSeconds(b, admin)-before)*1e6/float64(b.N), "server-µs/op")
		})
	}
}

func BenchmarkFence(b *testing.B) {
	servers := redistest.Start(b, 3, redisproc.Options{})
	l := locktest.OverServers(b, servers)
	require.NoError(b, l.InitForce(b.Context()))
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fenced": {redlock.WithFencing()}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				lease, err := l.TryAcquire(b.Context(), name, opts...)
				if err == nil {
					err = lease.Release(b.Context())
				}
				require.NoError(b, err)
			}
		})
	}
}

// cpuSeconds returns the processor time that a server has used so far.
func cpuSeconds(b *testing.B, admin *redis.Client) (sum float64) {
	info := admin.Info(b.Context(), "cpu").Val()
	for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
		seconds, err := strconv.ParseFloat(redistest.Info(info, field), 64)
		require.NoError(b, err)
		sum += seconds
	}
	return sum
}
