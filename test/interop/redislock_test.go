package interop

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redsync"
)

// This file plays the table of docs/redsync.md for users of bsm/redislock. Each row does one thing with either library,
// on one server.

// pair is a client of each library.
type pair struct {
	*testing.T

	server *redis.Client
	theirs *redislock.Client
	ours   *redlock.Locker
}

func (p pair) obtain(name string, ttl time.Duration, opt *redislock.Options) *redislock.Lock {
	p.Helper()
	lock, err := p.theirs.Obtain(p.Context(), name, ttl, opt)
	require.NoError(p, err)
	return lock
}

func (p pair) acquire(name string, opts ...redlock.LockOption) *redlock.Lease {
	p.Helper()
	lease, err := p.ours.TryAcquire(p.Context(), name, opts...)
	require.NoError(p, err)
	p.Cleanup(func() { _ = lease.Release(p.Context()) })
	return lease
}

// requireHeld checks that neither library gets the locks.
func (p pair) requireHeld(names ...string) {
	p.Helper()
	for _, name := range names {
		_, err := p.theirs.Obtain(p.Context(), name, time.Second, nil)
		require.ErrorIs(p, err, redislock.ErrNotObtained)
		_, err = p.ours.TryAcquire(p.Context(), name)
		require.ErrorIs(p, err, redlock.ErrHeld)
	}
}

func (p pair) left(name string) time.Duration { return p.server.PTTL(p.Context(), name).Val() }

// redislockRows are the tests of the table, by the beginning of a row.
var redislockRows = map[string]func(p pair){
	"`redislock.New(client)`": func(p pair) {
		require.Equal(p, p.obtain("old", expiry, nil).Token(), p.server.Get(p.Context(), "old").Val())
		require.Equal(p, p.acquire("new").Token(), p.server.Get(p.Context(), "new").Val())
	},
	"`Obtain(ctx, key, ttl, nil)`": func(p pair) {
		p.obtain("old", expiry, nil)
		p.acquire("new")
		p.requireHeld("old", "new")
	},
	"`redislock.Obtain(": func(p pair) {
		_, err := redislock.Obtain(p.Context(), p.server, "old", expiry, nil)
		require.NoError(p, err)
		p.acquire("new")
		p.requireHeld("old", "new")
	},
	"a lock that is never released": leftToExpire,
	"a `ttl` above 10 s":            longTTLs,
	"`Options.RetryStrategy`":       retries,
	"`Options.Metadata`": func(p pair) {
		old := p.obtain("old", expiry, &redislock.Options{Metadata: "web-7"})
		p.acquire("new", redlock.WithLabel("web-8"))
		p.requireHeld("old", "new")
		status, err := p.ours.Inspect(p.Context(), "new")
		require.NoError(p, err)
		require.Equal(p, "web-8", status.Label)
		status, err = p.ours.Inspect(p.Context(), "old")
		require.NoError(p, err)
		require.Equal(p, old.Token()+old.Metadata(), status.Token)
	},
	"`Options.Token`": ownTokens,
	"`ObtainMulti`": func(p pair) {
		_, err := p.theirs.ObtainMulti(p.Context(), []string{"a", "b"}, expiry, nil)
		require.NoError(p, err)
		lease, err := p.ours.AcquireAll(p.Context(), []string{"c", "d"}, redlock.WithWait(0))
		require.NoError(p, err)
		defer lease.Release(p.Context())
		p.requireHeld("a", "b", "c", "d")
		_, err = p.ours.AcquireAll(p.Context(), []string{"b", "free"}, redlock.WithWait(0))
		require.ErrorIs(p, err, redlock.ErrHeld)
		_, err = p.theirs.ObtainMulti(p.Context(), []string{"d", "free"}, expiry, nil)
		require.ErrorIs(p, err, redislock.ErrNotObtained)
		require.Zero(p, p.server.Exists(p.Context(), "free").Val())
	},
	"`Refresh`": func(p pair) {
		require.NoError(p, p.obtain("old", 5*time.Second, nil).Refresh(p.Context(), expiry, nil))
		require.NoError(p, p.acquire("new", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal()).Extend(p.Context(), expiry))
		require.Greater(p, min(p.left("old"), p.left("new")), 5*time.Second)
		renewed := p.acquire("renewed", redlock.WithTTL(2*time.Second))
		first := renewed.Until()
		require.Eventually(p, func() bool { return renewed.Until().After(first) }, expiry, 10*time.Millisecond)
		p.requireHeld("old", "new", "renewed")
	},
	"`TTL(ctx)`": func(p pair) {
		left, err := p.obtain("old", expiry, nil).TTL(p.Context())
		require.NoError(p, err)
		require.Positive(p, left)
		lease := p.acquire("new")
		require.Positive(p, time.Until(lease.Until()))
		require.Greater(p, p.left("new"), time.Until(lease.Until()))
	},
	"`EXISTS`": func(p pair) {
		inspect := func(name string) (known, held bool) {
			status, err := p.ours.Inspect(p.Context(), name)
			require.NoError(p, err)
			return status.Known, status.Held
		}
		p.obtain("old", expiry, nil)
		known, held := inspect("old")
		require.True(p, known && held)
		known, held = inspect("free")
		require.True(p, known && !held)
		require.NoError(p, p.server.FlushAll(p.Context()).Err())
		known, _ = inspect("old")
		require.False(p, known)
		require.ErrorIs(p, p.ours.Health(p.Context()).Err(), redlock.ErrNoQuorum)
	},
	"`Key()`": func(p pair) {
		require.Equal(p, []string{"old"}, p.obtain("old", expiry, nil).Keys())
		require.Equal(p, []string{"new"}, p.acquire("new").Names())
	},
	"`Release`": func(p pair) {
		require.NoError(p, p.obtain("job", expiry, nil).Release(p.Context()))
		require.NoError(p, p.acquire("job").Release(p.Context()))
		p.obtain("job", expiry, nil)
	},
	"`ErrNotObtained`": func(p pair) {
		old, lease := p.obtain("old", expiry, nil), p.acquire("new")
		p.requireHeld("old", "new")
		p.swap(old, lease)
		require.ErrorIs(p, old.Refresh(p.Context(), expiry, nil), redislock.ErrNotObtained)
		require.ErrorIs(p, lease.Extend(p.Context(), expiry), redlock.ErrLost)
		p.requireHeld("old", "new")
	},
	"any other error": func(p pair) {
		require.NoError(p, p.server.FlushAll(p.Context()).Err()) // as a restart without data does
		p.obtain("old", expiry, nil)
		_, err := p.ours.TryAcquire(p.Context(), "new")
		require.ErrorIs(p, err, redlock.ErrNoQuorum)
		require.NotErrorIs(p, err, redlock.ErrHeld)
	},
	"`ErrLockNotHeld`": func(p pair) {
		old, lease := p.obtain("old", expiry, nil), p.acquire("new")
		p.swap(old, lease)
		require.ErrorIs(p, old.Release(p.Context()), redislock.ErrLockNotHeld)
		require.ErrorIs(p, lease.Release(p.Context()), redlock.ErrLost)
		p.requireHeld("old", "new")
		lease = p.acquire("twice")
		require.NoError(p, lease.Release(p.Context()))
		require.ErrorIs(p, lease.Release(p.Context()), redlock.ErrReleased)
	},
}

// swap lets each holder lose its lock to the other library.
func (p pair) swap(old *redislock.Lock, lease *redlock.Lease) {
	p.Helper()
	require.NoError(p, p.server.Del(p.Context(), old.Key(), lease.Names()[0]).Err())
	p.acquire(old.Key())
	p.obtain(lease.Names()[0], expiry, nil)
}

// mutex is one of package redsync on the pair's server.
func (p pair) mutex(name string, options ...redsync.Option) *redsync.Mutex {
	return redsync.Over(p.ours).NewMutex(name, options...)
}

func longTTLs(p pair) {
	p.obtain("old", time.Hour, nil)
	p.acquire("renewed", redlock.WithTTL(time.Hour))
	p.acquire("expiring", redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
	p.requireHeld("old", "renewed", "expiring")
	require.Greater(p, min(p.left("old"), p.left("renewed"), p.left("expiring")), 59*time.Minute)
}

func leftToExpire(p pair) {
	const window = 5 * time.Second
	p.obtain("old", window, nil)
	require.NoError(p, p.acquire("new", redlock.WithTTL(window), redlock.WithMinHold(window)).Release(p.Context()))
	p.requireHeld("old", "new")
	require.Positive(p, p.left("new"))
	require.Less(p, p.left("new"), window+time.Second)
}

func retries(p pair) {
	p.obtain("old", 200*time.Millisecond, nil)
	lease, err := p.ours.Acquire(p.Context(), "old", redlock.WithWait(time.Minute))
	require.NoError(p, err)
	_, err = p.theirs.Obtain(p.Context(), "old", expiry, &redislock.Options{RetryStrategy: redislock.LimitRetry(redislock.LinearBackoff(time.Millisecond), 3)})
	require.ErrorIs(p, err, redislock.ErrNotObtained)
	time.AfterFunc(50*time.Millisecond, func() { _ = lease.Release(p.Context()) })
	p.obtain("old", expiry, &redislock.Options{RetryStrategy: redislock.LinearBackoff(10 * time.Millisecond)})
	_, err = p.ours.Acquire(p.Context(), "old", redlock.WithWait(50*time.Millisecond))
	require.ErrorIs(p, err, redlock.ErrHeld)
}

func ownTokens(p pair) {
	p.obtain("old", expiry, &redislock.Options{Token: "order 7"})
	require.NoError(p, p.mutex("new", redsync.WithGenValueFunc(func() (string, error) { return "order 8", nil })).TryLock())
	p.requireHeld("old", "new")
	p.obtain("new", expiry, &redislock.Options{Token: "order 8"})
	ok, err := p.mutex("old", redsync.WithValue("order 7")).Extend()
	require.NoError(p, err)
	require.True(p, ok)

	ticket, err := p.acquire("passed on").Ticket(p.Context(), time.Minute)
	require.NoError(p, err)
	p.requireHeld("passed on")
	lease, err := p.ours.Redeem(p.Context(), ticket)
	require.NoError(p, err)
	defer lease.Release(p.Context())
	p.requireHeld("passed on")
}

// Each row of the table for redislock in docs/redsync.md has a function in redislockRows, which plays it with both
// libraries on one server.
func TestTheTableForRedislock(t *testing.T) {
	page, err := os.ReadFile("../../docs/redsync.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "| redislock | redlock |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(table, -1)
	require.Len(t, rows, len(redislockRows), "each row has a test")
	for begin, play := range redislockRows {
		t.Run(begin, func(t *testing.T) {
			require.Contains(t, table, "| "+begin)
			server := clientOf(t, initialised(t, 1)[0])
			ours, err := redlock.New(redlock.Universal(server), redlock.WithKeyPrefix(""), redlock.WithNodeTimeout(time.Second))
			require.NoError(t, err)
			t.Cleanup(func() { _ = ours.Close() })
			play(pair{t, server, redislock.New(server), ours})
		})
	}
}
