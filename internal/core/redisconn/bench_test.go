package redisconn

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func BenchmarkConnAcquire(b *testing.B) {
	servers := redistest.Start(b, 1, redisproc.Options{})
	d := New(&redis.Options{Addr: servers[0].Addr()})
	conn, err := d.Dial(b.Context(), time.Second)
	require.NoError(b, err)
	defer conn.Close()
	replies := make([]backend.Reply, 2)
	require.NoError(b, backend.Do(conn, []backend.Call{{Op: backend.Hello, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}}}, replies[:1]))
	acquire := []backend.Call{{Op: backend.Acquire, Key: "k", Token: "t", TTL: time.Second}, {Op: backend.Check, SealKeys: backend.SealKeys{SealKey: "s", QuarantineKey: "q"}}}
	release := []backend.Call{{Op: backend.Release, Key: "k", Token: "t"}}
	b.ReportAllocs()
	for b.Loop() {
		clear(replies)
		_ = backend.Do(conn, acquire, replies)
		clear(replies)
		_ = backend.Do(conn, release, replies[:1])
	}
}
