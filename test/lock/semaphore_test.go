package lock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A caller that waits for some of many permits gets as far as to register for a wake-up.
func TestASemaphoreWaitsToBeWokenAtADistance(t *testing.T) {
	const permits, roundTrip = 17, 2 * time.Second
	locktest.FarWorld(t, []time.Duration{roundTrip}, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
		for _, n := range mems {
			for i := range permits {
				n.Put(fmt.Sprint("lock:x#", i), "holder", time.Hour)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { _, _ = redlock.NewSemaphore(all[0], "x", permits).Acquire(ctx) })
		require.Eventually(t, func() bool {
			keys := slices.Concat(mems[0].Keys(), mems[1].Keys(), mems[2].Keys())
			return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, backend.WakePrefix) })
		}, 4*permits*roundTrip, roundTrip/4)
	})
}
