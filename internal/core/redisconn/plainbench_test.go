package redisconn

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// BenchmarkReleases sets what a release without a script costs against one by script, in turns: with
// one caller, and with the batches of many. It needs a server that can, as Valkey 9 or Redis 8.4.
func BenchmarkReleases(b *testing.B) {
	s := redistest.Start(b, 1, redisproc.Options{})[0]
	admin := redistest.Admin(b, s)
	busy := func() float64 { // seconds of the server's processor
		info := admin.Info(b.Context(), "cpu").Val()
		user, err1 := strconv.ParseFloat(redistest.Info(info, "used_cpu_user"), 64)
		system, err2 := strconv.ParseFloat(redistest.Info(info, "used_cpu_sys"), 64)
		require.NoError(b, err1)
		require.NoError(b, err2)
		return user + system
	}
	for _, callers := range []int{1, 4, 32} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			c := connTo(b, &redis.Options{Addr: s.Addr()}, 5*time.Second)
			command := c.freesBy()
			if command == "" {
				b.Skip("the server cannot release without a script")
			}
			const pairs = 1600
			var took, cpu [2][]float64
			for b.Loop() {
				for way, with := range []string{"", command} {
					c.freeBy(with)
					began, from := time.Now(), busy()
					for range pairs / callers {
						pairsOf(b, c, callers)
					}
					took[way] = append(took[way], time.Since(began).Seconds()*1e6/pairs)
					cpu[way] = append(cpu[way], (busy()-from)*1e6/pairs)
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(middle(took[0]), "script-µs/pair")
			b.ReportMetric(middle(took[1]), "plain-µs/pair")
			b.ReportMetric(middle(ratios(took)), "×time")
			b.ReportMetric(middle(cpu[0]), "script-cpu-µs/pair")
			b.ReportMetric(middle(cpu[1]), "plain-cpu-µs/pair")
			b.ReportMetric(middle(ratios(cpu)), "×cpu")
		})
	}
}

// pairsOf takes as many names as there are callers, and frees them: one caller after its answer, many while others
// take theirs.
func pairsOf(b *testing.B, c *Conn, callers int) {
	b.Helper()
	var calls []backend.Call
	for i := range callers {
		calls = append(calls, redistest.Acquire(fmt.Sprint("lock:name ", i), "01997b5e-7a6b-7c3d-8e9f-0123456789ab"))
	}
	calls = append(calls, backend.Call{Op: backend.Check, SealKey: "s", QuarantineKey: "q"})
	replies := make([]backend.Reply, len(calls))
	require.NoError(b, backend.Do(c, calls, replies))
	require.Equal(b, backend.OK, replies[0].Code)
	for i := range callers {
		calls[i] = freeCall(calls[i].Key, calls[i].Token)
	}
	clear(replies)
	require.NoError(b, backend.Do(c, calls[:callers], replies[:callers]))
	require.Equal(b, backend.Deleted, replies[0].Code)
}

func ratios(of [2][]float64) (all []float64) {
	for i := range of[0] {
		all = append(all, of[1][i]/max(of[0][i], 1e-9))
	}
	return all
}

func middle(of []float64) float64 {
	return slices.Sorted(slices.Values(of))[len(of)/2]
}

func BenchmarkConnAcquire(b *testing.B) {
	servers := redistest.Start(b, 1, redisproc.Options{})
	d := New(&redis.Options{Addr: servers[0].Addr()})
	conn, err := d.Dial(b.Context(), time.Second)
	require.NoError(b, err)
	defer conn.Close()
	replies := make([]backend.Reply, 2)
	require.NoError(b, backend.Do(conn, []backend.Call{{Op: backend.Hello, SealKey: "s", QuarantineKey: "q"}}, replies[:1]))
	acquire := []backend.Call{{Op: backend.Acquire, Key: "k", Token: "t", TTL: time.Second}, {Op: backend.Check, SealKey: "s", QuarantineKey: "q"}}
	release := []backend.Call{{Op: backend.Release, Key: "k", Token: "t"}}
	b.ReportAllocs()
	for b.Loop() {
		clear(replies)
		_ = backend.Do(conn, acquire, replies)
		clear(replies)
		_ = backend.Do(conn, release, replies[:1])
	}
}
