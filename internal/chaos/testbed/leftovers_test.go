package testbed

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// afterEachRead is a client's hook that runs after each GET and PTTL.
type afterEachRead func()

func (afterEachRead) DialHook(next redis.DialHook) redis.DialHook { return next }

func (afterEachRead) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (f afterEachRead) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "get" || cmd.Name() == "pttl" {
			defer f()
		}
		return next(ctx, cmd)
	}
}

func TestAReservationThatEndsWhileItIsReadIsNoLeftover(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	c := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer func() { require.NoError(t, c.Close()) }()
	require.NoError(t, c.Set(t.Context(), "lock:x", backend.Reserved+"waiter", 5*time.Second).Err())
	c.AddHook(afterEachRead(func() { require.NoError(t, c.Del(t.Context(), "lock:x").Err()) }))

	_, isHarmless, err := (&Testbed{Prefix: "lock:"}).leftover(t.Context(), c, "lock:x")
	require.NoError(t, err)
	require.True(t, isHarmless)
}

func TestAProbeRecordOrACountThatExpiresIsNoLeftover(t *testing.T) {
	admin := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	for _, stored := range []struct {
		key, value string
		ttl        time.Duration
	}{
		{backend.ProbesPrefix + "lock:address@redis+endpoint://cache:6379", "p1|1|2|2|id", time.Minute},
		{backend.ProbesPrefix + "lock:" + backend.CountSuffix, "c1|1|2|2", 2 * backend.CountPeriod},
	} {
		require.True(t, IsInternalKey(stored.key), stored.key)

		for ttl, want := range map[time.Duration]bool{stored.ttl: true, 0: false} {
			require.NoError(t, admin.Set(t.Context(), stored.key, stored.value, ttl).Err())
			_, isHarmless, err := (&Testbed{Prefix: "lock:"}).leftover(t.Context(), admin, stored.key)
			require.NoError(t, err)
			require.Equal(t, want, isHarmless, "%s with a TTL of %v", stored.key, ttl)
		}
	}
}

func TestAKeyInAnotherMastersSlotIsNoLeftover(t *testing.T) {
	testmain.Long(t)
	cluster, _ := startUserCluster(t, 2)
	const key = "lock:x"
	var moved int
	for _, s := range cluster.Servers() {
		admin := redistest.Admin(t, s)
		if redis.HasErrorPrefix(admin.Set(t.Context(), key, "token", 0).Err(), "MOVED") {
			_, isHarmless, err := (&Testbed{Prefix: "lock:"}).leftover(t.Context(), admin, key)
			require.NoError(t, err)
			require.True(t, isHarmless)
			moved++
		}
	}
	require.Equal(t, 1, moved)
}
