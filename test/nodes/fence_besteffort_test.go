package nodes_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays the guide's recipe for a resource that checks tokens, on real replicas that lag. Two hold a lock
// there, but never with one fencing token.

// unwaitingLocker returns a Locker with the options of the recipe.
func unwaitingLocker(t *testing.T, node redlock.Node) *redlock.Locker {
	t.Helper()
	return locktest.OverRealGroup(t, []redlock.Node{node},
		redlock.WithKeyPrefix("shop-fenced:"), redlock.WithBestEffort(), redlock.WithFencing(), locktest.NoLog)
}

// transferTokens returns the tokens of some hundred transfers. Their callers wait for each other, and so get hand-overs too.
func transferTokens(t *testing.T, l *redlock.Locker) (tokens []redlock.Fence) {
	var mu sync.Mutex
	record := func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		mu.Lock()
		defer mu.Unlock()
		tokens = append(tokens, lease.Fence())
		return nil
	}

	var callers sync.WaitGroup
	for i := range 4 {
		callers.Go(func() {
			for range 100 {
				if i == 0 {
					assert.NoError(t, l.DoAll(t.Context(), []string{"account:1", "account:2"}, record))
				} else {
					assert.NoError(t, l.Do(t.Context(), "account:1", record))
				}
			}
		})
	}
	callers.Wait()
	return tokens
}

// requireApart requires that no token was given twice, and that all of the new master's are above the old one's.
func requireApart(t *testing.T, ofOld, ofNew []redlock.Fence) {
	t.Helper()
	all := slices.Sorted(slices.Values(slices.Concat(ofOld, ofNew)))
	require.Zero(t, len(all)-len(slices.Compact(all)), "tokens that were given twice")
	require.Greater(t, slices.Min(ofNew), slices.Max(ofOld))
}

func TestFenceWithBestEffort_DiffersOnTwoMastersAtOnce_OnRedis(t *testing.T) {
	testmain.Long(t)
	for name, lead := range map[string]time.Duration{"the counter follows the clock": 0, "the counter is ahead": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			servers := redistest.Start(t, 2, redisproc.Options{})
			old, heir := redistest.Admin(t, servers[0]), redistest.Admin(t, servers[1])
			locktest.MakeReplica(t, heir, servers[0])
			a := unwaitingLocker(t, redlock.Master(&redis.Options{Addr: servers[0].Addr()}))
			require.NoError(t, a.InitForce(ctx))

			// The replica gets this counter, and none of the grants.
			const counter = "redlock:f:shop-fenced:account:1"
			require.NoError(t, old.Set(ctx, counter, time.Now().Add(lead).UnixMicro(), time.Hour).Err())
			require.Eventually(t, func() bool { return heir.Exists(ctx, counter).Val() == 1 }, redisproc.Patience, 10*time.Millisecond)
			require.NoError(t, servers[1].Stall(ctx))
			ofOld := transferTokens(t, a)
			held, err := a.Acquire(ctx, "account:3")
			require.NoError(t, err)

			require.NoError(t, heir.Do(ctx, "replicaof", "no", "one").Err())
			require.NoError(t, heir.Do(ctx, "client", "unpause").Err())
			b := unwaitingLocker(t, redlock.Master(&redis.Options{Addr: servers[1].Addr()}))
			rival, err := b.TryAcquire(ctx, "account:3")
			require.NoError(t, err, "the replica has lagged, and has no quarantine")

			var meanwhile sync.WaitGroup
			meanwhile.Go(func() { ofOld = append(ofOld, transferTokens(t, a)...) })
			ofNew := transferTokens(t, b)
			meanwhile.Wait()

			requireApart(t, ofOld, ofNew)
			require.Greater(t, rival.Fence(), held.Fence())
			require.NoError(t, held.Release(ctx))
			require.NoError(t, rival.Release(ctx))
		})
	}
}

// The group is new, so its tokens have skipped ahead already when the master crashes.
func TestFenceWithBestEffort_RisesAcrossAFailoverUnderSentinel(t *testing.T) {
	testmain.Long(t)
	ctx := t.Context()
	group, err := redisproc.StartGroup(ctx, "main", 2, 3)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, group.Close()) })
	require.NoError(t, group.Calm(ctx))
	a, b := unwaitingLocker(t, locktest.GroupNode(group)), unwaitingLocker(t, locktest.GroupNode(group))
	ofOld := transferTokens(t, a)

	for _, replica := range group.Replicas {
		require.NoError(t, replica.Stall(ctx))
	}
	ofOld = append(ofOld, transferTokens(t, b)...)
	held, err := a.Acquire(ctx, "account:3", redlock.WithoutRenewal())
	require.NoError(t, err)
	require.NoError(t, group.ReplaceMaster(ctx))

	rival, err := b.Acquire(ctx, "account:3")
	require.NoError(t, err)
	require.Greater(t, rival.Fence(), held.Fence())
	requireApart(t, ofOld, slices.Concat(transferTokens(t, a), transferTokens(t, b)))

	require.ErrorIs(t, held.Release(ctx), redlock.ErrLost)
	require.NoError(t, rival.Release(ctx))
}
