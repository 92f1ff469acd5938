package nodes_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const (
	crowdSize = 50
	crowdWait = 2 * time.Second
)

// clusterStage is a Cluster of three masters with a replica each.
func clusterStage(t *testing.T) outageStage {
	c := locktest.StartCluster(t, 3, 1, "--appendonly", "yes")
	return outageStage{"redis+cluster://" + strings.Join(c.Addrs(), ","), c.Masters[0], func() {
		assert.Eventually(t, func() bool { return c.Owner(t.Context(), 0) == c.Replicas[0][0] }, redisproc.Patience, 100*time.Millisecond)
	}}
}

func TestHolderWaitServesACrowdThroughAnOutage(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	stages := map[string]func(*testing.T) outageStage{"plain": outageStages["plain"], "sentinel": outageStages["sentinel"], "cluster": clusterStage}

	var plays sync.WaitGroup // and not parallel tests, of which only one for each core would run
	for name, start := range stages {
		for _, event := range []string{"first start", "clean restart", "kill"} {
			plays.Go(func() { t.Run(name+"/"+event, func(t *testing.T) { playCrowd(t, start(t), event) }) })
			time.Sleep(2 * time.Second)
		}
	}
	t.Run("plain/full memory", func(t *testing.T) { playCrowd(t, stages["plain"](t), "full memory") })
	plays.Wait()
}

func playCrowd(t *testing.T, stage outageStage, event string) {
	lockers := newTrier(t, stage.url, "crowd", outageWait, event != "first start").lockers
	ctx, cancel := context.WithTimeout(t.Context(), outageWait)
	defer cancel()
	var callers sync.WaitGroup
	defer callers.Wait()

	// The event strikes while the tenth caller works, and the rest wait.
	var served, working atomic.Int32
	work := func(context.Context) error {
		assert.EqualValues(t, 1, working.Add(1))
		defer working.Add(-1)
		served.Add(1)
		time.Sleep(10 * time.Millisecond)
		return nil
	}
	began := time.Now()
	for i := range crowdSize {
		callers.Go(func() {
			if err := lockers[i%2].Do(ctx, "x", work, redlock.WithHolderWait(crowdWait)); !errors.Is(err, redlock.ErrLost) {
				assert.NoError(t, err)
			}
		})
	}
	require.Eventually(t, func() bool { return served.Load() >= 10 }, outageWait, 2*time.Millisecond)
	stage.strike(t, event)
	callers.Wait()
	require.EqualValues(t, crowdSize, served.Load())
	t.Logf("all served within %.1f s", time.Since(began).Seconds())

	held, err := lockers[0].Acquire(ctx, "x")
	require.NoError(t, err)
	began = time.Now()
	for i := range crowdSize {
		callers.Go(func() {
			err := lockers[i%2].Do(ctx, "x", work, redlock.WithHolderWait(crowdWait))
			assert.WithinRange(t, time.Now(), began.Add(crowdWait), began.Add(2*crowdWait))
			assert.ErrorIs(t, err, redlock.ErrHeld)
		})
	}
	callers.Wait()
	t.Logf("all refused within %.2f s", time.Since(began).Seconds())
	require.NoError(t, held.Release(ctx))
}
