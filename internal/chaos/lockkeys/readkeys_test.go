package lockkeys

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// readerWith returns a reader of a new testbed, whose clients have sent no request.
func readerWith(t *testing.T, spec testbed.Spec) *Reader {
	t.Helper()
	testmain.NeedRedis(t)
	spec.Settings = testbed.Settings{TTL: time.Second, MaxTTL: time.Second}
	tb, err := testbed.New(t.Context(), spec)
	require.NoError(t, err)
	t.Cleanup(tb.Close)

	origin, err := runclock.Monotonic()
	require.NoError(t, err)
	clock, err := runclock.New(origin)
	require.NoError(t, err)
	return NewReader(tb, clock, func(int) []string { return nil })
}

// readerOn returns a reader of one self-hosted server, and a client of that.
func readerOn(t *testing.T) (*Reader, *redis.Client) {
	t.Helper()
	r := readerWith(t, testbed.Spec{Nodes: 1, AOF: func(int) testbed.AOFMode { return testbed.AOFOff }})
	master, err := r.testbed.Members[0].Master(t.Context())
	require.NoError(t, err)

	admin := redis.NewClient(&redis.Options{Addr: master.Addr, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { _ = admin.Close() })
	return r, admin
}

func TestAReleaseShowsInTheKeysOfTheLease(t *testing.T) {
	r, admin := readerOn(t)
	ctx := t.Context()
	for key, ttl := range map[string]time.Duration{"p:job": time.Hour, "p:job:counter": 0, "p:job:result": 9 * time.Hour, "session": time.Minute, "redlock:q:p:job": time.Second * 30} {
		require.NoError(t, admin.Set(ctx, key, "a", ttl).Err())
	}

	all := r.Scan(ctx, "job")
	keys := all.OfLock("job", 2*time.Hour)
	require.Len(t, all, 4, "redlock's own keys are left out")
	require.Len(t, keys, 1)
	require.Equal(t, "p:job", keys[0].Name)
	require.Greater(t, keys.FirstExpiry(), 59*time.Minute)

	require.NoError(t, admin.Expire(ctx, "p:job", 2*time.Hour).Err())
	require.True(t, r.AreUnchanged(ctx, keys), "a renewal is no release")
	require.NoError(t, admin.Set(ctx, "p:job", "b", time.Hour).Err())
	require.False(t, r.AreUnchanged(ctx, keys), "another client holds it")
	require.NoError(t, admin.Del(ctx, "p:job").Err())
	require.False(t, r.AreUnchanged(ctx, keys))
}

func TestALockIsFoundInAnyDatabaseAndByAnyName(t *testing.T) {
	r, admin := readerOn(t)
	require.NoError(t, admin.Set(t.Context(), "job:result", 1, 9*time.Hour).Err())
	require.NoError(t, admin.Set(t.Context(), "5f3a", 1, time.Hour).Err())
	require.NoError(t, admin.Move(t.Context(), "5f3a", 3).Err())
	keys := r.Scan(t.Context(), "job").OfLock("job", 2*time.Hour)
	require.Len(t, keys, 1)
	require.Equal(t, "3 5f3a", fmt.Sprint(keys[0].DB, " ", keys[0].Name))
	require.True(t, r.AreUnchanged(t.Context(), keys))
}

func TestAUsersServerIsScannedOnce(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	r := readerWith(t, testbed.Spec{URLs: []string{server.Addr()}})
	require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
	require.NoError(t, admin.MSet(t.Context(), r.testbed.Prefix+"job", 1, "theirs", 1).Err())
	for range 3 {
		require.Len(t, r.Scan(t.Context(), "job"), 1)
	}
	require.Contains(t, admin.Info(t.Context(), "commandstats").Val(), "cmdstat_scan:calls=1,")
}
