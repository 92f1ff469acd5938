package lock_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func BenchmarkPair(b *testing.B) {
	for _, n := range []int{1, 3, 5} {
		b.Run(string(rune('0'+n)), func(b *testing.B) {
			servers := redistest.Start(b, n, redisproc.Options{})
			l := locktest.OverServers(b, servers)
			require.NoError(b, l.Init(b.Context()))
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
