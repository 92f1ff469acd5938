package interop

import (
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// docs/redsync.md advises the prefix that the old keys have. A Locker with that prefix shares its locks with the old
// replicas, and does not share its settings with an unrelated program that uses package redsync.
func TestThePrefixOfTheOldKeys(t *testing.T) {
	const prefix, name = "certs/locks/", "example"
	ctx := t.Context()
	server := clientOf(t, initialised(t, 1)[0])
	inCacheMode := func(prefix string) *redlock.Locker {
		l, err := redlock.New(redlock.Universal(server), redlock.WithKeyPrefix(prefix), redlock.WithCacheMode(), redlock.WithNodeTimeout(time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	unlock := func(m *redsync.Mutex) {
		ok, err := m.Unlock()
		require.NoError(t, err)
		require.True(t, ok)
	}
	dropIn := redsync.New(goredis.NewPool(server))
	defer dropIn.Close()
	unrelated := dropIn.NewMutex("forge:lock:7", redsync.WithExpiry(expiry))
	require.NoError(t, unrelated.TryLock())

	_, err := inCacheMode("").TryAcquire(ctx, prefix+name)
	require.ErrorIs(t, err, redlock.ErrConfig, "the empty prefix has the settings of package redsync")

	ported := inCacheMode(prefix)
	require.NoError(t, ported.InitForce(ctx))
	old, err := redislock.Obtain(ctx, server, prefix+name, expiry, nil)
	require.NoError(t, err)
	_, err = ported.TryAcquire(ctx, name)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorIs(t, redsync.Over(ported).NewMutex(name).TryLock(), redlock.ErrHeld)
	require.NoError(t, old.Release(ctx))

	lease, err := ported.TryAcquire(ctx, name)
	require.NoError(t, err)
	_, err = redislock.Obtain(ctx, server, prefix+name, expiry, nil)
	require.ErrorIs(t, err, redislock.ErrNotObtained)

	// An old replica may also use package redsync, where the name is the whole key.
	replica := dropIn.NewMutex(prefix + name)
	require.ErrorIs(t, replica.TryLock(), redlock.ErrHeld)
	require.NoError(t, lease.Release(ctx))
	require.NoError(t, replica.TryLock())
	_, err = ported.TryAcquire(ctx, name)
	require.ErrorIs(t, err, redlock.ErrHeld)
	unlock(replica)

	unlock(unrelated)
	require.NoError(t, unrelated.TryLock())
	unlock(unrelated)
}
