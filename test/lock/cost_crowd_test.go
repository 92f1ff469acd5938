package lock_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file has the cost of a caller in a crowd: among thousands of one process that want the same lock.

// crowdKinds are the kinds of call in a crowd, by the number of the caller. The first permit is hot.
var crowdKinds = map[string]func(who int) kind{
	"Acquire":                 func(int) kind { return plainKind },
	"WithFair":                func(int) kind { return fairKind },
	"AcquireShared":           func(int) kind { return readerKind },
	"AcquireAll":              func(int) kind { return multiKind },
	"AcquireAll, other lists": besideHot,
	"Semaphore":               func(int) kind { return permitKind },
}

// costOfACrowd returns how many calls one node gets while callers of one process wait for four seconds, and for each of
// them in all: from its arrival until all have had the lock.
func costOfACrowd(t *testing.T, callers int, kindOf func(who int) kind) (waiting int, perCaller float64) {
	inWorld(t, setup{roundTrip: time.Millisecond}, func(t *testing.T, w *world) {
		// The counted node answers first. A refused attempt is released on each node that has not answered yet, and at equal
		// distances the scheduler would decide which those are.
		l := w.processAt(func(node int) time.Duration { return []time.Duration{0, w.roundTrip, w.roundTrip}[node] })
		held := w.hold(hot, redlock.WithoutRenewal())
		w.settle()
		w.sentBy(l)

		for who := range callers {
			w.start(who, l, kindOf(who), 0)
		}
		time.Sleep(3 * time.Second)
		joining := len(w.sentBy(l))
		time.Sleep(4 * time.Second)
		waiting = len(w.sentBy(l))

		w.release(held)
		require.Len(t, w.order(), callers)
		require.Positive(t, waiting, "the polls are counted")
		perCaller = float64(joining+waiting+len(w.sentBy(l))) / float64(callers)
	})
	t.Logf("%d callers: %d calls in 4 s of waiting, %.2f for each caller", callers, waiting, perCaller)
	return waiting, perCaller
}

var smallCrowd = flag.Int("crowd", 100, "the callers of the smaller crowd in TestCost_OfACallerIsFlatInACrowd")

func TestCost_OfACallerIsFlatInACrowd(t *testing.T) {
	few := *smallCrowd
	if testmain.Short(t) {
		few = 20
	}
	for name, kindOf := range crowdKinds {
		t.Run(name, func(t *testing.T) {
			_, amongFew := costOfACrowd(t, few, kindOf)
			waiting, amongMany := costOfACrowd(t, 10*few, kindOf)
			require.LessOrEqual(t, waiting, 15)
			require.LessOrEqual(t, amongMany, 1.1*amongFew)
		})
	}
}

// BenchmarkCrowd shows the time that a caller of a crowd takes, and its share of a node's processor time. An operation
// is a whole crowd, whose callers all arrive at once, acquire the lock and release it.
func BenchmarkCrowd(b *testing.B) {
	servers := redistest.Start(b, 3, redisproc.Options{})
	l, admin := locktest.OverServers(b, servers), redistest.Admin(b, servers[0])
	require.NoError(b, l.InitForce(b.Context()))
	for _, name := range slices.Sorted(maps.Keys(crowdKinds)) {
		for _, callers := range []int{1000, 10000} {
			b.Run(fmt.Sprint(name, "/", callers), func(b *testing.B) {
				before := cpuSeconds(b, admin)
				for b.Loop() {
					var crowd sync.WaitGroup
					for who := range callers {
						crowd.Go(func() {
							if lease, err := crowdKinds[name](who).acquire(b.Context(), l); assert.NoError(b, err) {
								assert.NoError(b, lease.Release(context.Background()))
							}
						})
					}
					crowd.Wait()
				}
				b.ReportMetric(b.Elapsed().Seconds()*1e6/float64(b.N*callers), "µs/caller")
				b.ReportMetric((cpuSeconds(b, admin)-before)*1e6/float64(b.N*callers), "server-µs/caller")
			})
		}
	}
}
