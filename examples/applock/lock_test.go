package applock

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
)

const (
	prefix  = "myapp:lock:"
	sealKey = "redlock:seal:" + prefix

	patience = time.Minute // only a failing test waits this long
	poll     = 10 * time.Millisecond
)

// TestMain fails if a Locker leaves a goroutine behind.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFirstStart(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings())

	// The quarantine begins although nobody has asked for a lock.
	r.awaitSeal(t)

	// The quarantine is longer than this wait, and must not use it up.
	contendWithin(t, 3*time.Second, l, newLocker(t, r.settings()))
}

func TestEmptyRestartEndsTheLease(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings())
	lease := acquire(t, l, "other job")

	err := l.Do(t.Context(), "job", 0, func(ctx context.Context) error {
		r.stop()
		r.start(t)

		// Redis has forgotten this holder. Even a try waits until the holder has been told.
		next := acquire(t, newLocker(t, r.settings()), "job")
		require.Error(t, ctx.Err(), "two holders")
		return next.Release(t.Context())
	})
	require.ErrorIs(t, err, redlock.ErrLost)
	require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
}

func TestCallersWaitThroughARestart(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	a, b := newLocker(t, r.settings()), newLocker(t, r.settings())
	contend(t, a, b)

	r.stop()
	r.start(t)
	contend(t, a, b)
}

func TestCallerChoosesItsWaitForRedis(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings())
	r.stop()

	// With the usual wait for Redis, or none, ctx would end first.
	ctx := bounded(t)
	for _, wait := range []time.Duration{0, 100 * time.Millisecond} {
		began := time.Now()
		_, err := l.Acquire(ctx, "page", patience, WaitForRedis(wait))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, l.Do(ctx, "page", patience, noWork, WaitForRedis(wait)), redlock.ErrNoQuorum)
		require.GreaterOrEqual(t, time.Since(began), 2*wait)
	}
	require.NoError(t, ctx.Err())

	// A call that does not wait for Redis gets its lock as long as Redis is up.
	r.start(t)
	contend(t, l)
	require.NoError(t, l.Do(ctx, "page", patience, noWork, WaitForRedis(0)))
}

func TestReleaseWaitsForRedis(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings(), redlock.WithUnsafeTestMode(), redlock.WithMaxTTL(10*time.Second), redlock.WithNodeTimeout(200*time.Millisecond))
	lease := acquire(t, l, "job")

	require.NoError(t, r.ClientPause(t.Context(), time.Second).Err())
	require.NoError(t, lease.Release(t.Context()))
}

func TestFullCache(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"volatile-lru", "allkeys-lru"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()

			// With the default of 5 samples, so small a cache evicts recent keys too, and further quarantines would slow the test.
			r := startRedis(t, "--maxmemory", "8mb", "--maxmemory-policy", policy, "--maxmemory-samples", "64")
			r.keepFull(t)
			contend(t, newLocker(t, r.settings()), newLocker(t, r.settings()))
		})
	}
}

func TestHeldLock(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings(), redlock.WithUnsafeTestMode())

	// The holder is an earlier release, which locks as redsync and redislock do.
	require.NoError(t, r.Set(t.Context(), prefix+"job", "token", time.Hour).Err())

	ctx := bounded(t)
	for _, wait := range []time.Duration{0, 100 * time.Millisecond} {
		began := time.Now()
		_, err := l.Acquire(ctx, "job", wait)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, l.Do(ctx, "job", wait, noWork), redlock.ErrHeld)
		require.GreaterOrEqual(t, time.Since(began), 2*wait)
	}
	require.NoError(t, ctx.Err())
}

func TestOptionsOfOneLock(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings(), redlock.WithUnsafeTestMode())
	opts := []redlock.LockOption{redlock.WithTTL(time.Hour), redlock.WithoutRenewal()}
	requireLongTTL := func(ctx context.Context) error {
		require.Greater(t, r.TTL(ctx, prefix+"job").Val(), time.Minute)
		return nil
	}

	require.NoError(t, l.Do(bounded(t), "job", 0, requireLongTTL, opts...))

	lease, err := l.Acquire(bounded(t), "job", patience, opts...)
	require.NoError(t, err)
	require.NoError(t, requireLongTTL(t.Context()))
	require.NoError(t, lease.Release(t.Context()))
}

func TestUserWithoutINFO(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	require.NoError(t, r.Do(t.Context(), "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@dangerous").Err())

	s := r.settings()
	s.Redis.Username, s.Redis.Password = "app", "secret"
	l := newLocker(t, s)
	requireRefusal(t, l, infoAdvice)

	require.NoError(t, r.Do(t.Context(), "ACL", "SETUSER", "app", "+info").Err())
	require.Eventually(t, func() bool { return l.Do(t.Context(), "job", 0, noWork) == nil }, patience, poll)
}

func TestWrongPasswordOrRights(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	require.NoError(t, r.Do(t.Context(), "ACL", "SETUSER", "app", "on", ">secret", "~other:*", "+@all").Err())

	for _, password := range []string{"wrong", "secret"} {
		s := r.settings()
		s.Redis.Username, s.Redis.Password = "app", password
		requireRefusal(t, newLocker(t, s), "^check Username and Password")
	}
}

func TestTLSToAPortWithoutIt(t *testing.T) {
	t.Parallel()
	s := startRedis(t).settings()
	s.Redis.Dialer = func(ctx context.Context, _, socket string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, err
		}

		// Redis ignores a handshake until a line ends, so give it a line to answer.
		conn.Write([]byte("PING\r\n"))
		return tls.Client(conn, &tls.Config{ServerName: "redis"}), nil
	}
	requireRefusal(t, newLocker(t, s), "^check the certificates in TLSConfig")
}

// infoAdvice matches an error whose first sentence has the safe remedy, and whose second has best effort and its cost.
const infoAdvice = `^[^.]*\+info[^.]*\. [^.]*BestEffort[^.]*two instances can hold the same lock`

func TestServerWithoutINFONeedsBestEffort(t *testing.T) {
	t.Parallel()
	s := startRedis(t, "--rename-command", "INFO", "").settings()
	requireRefusal(t, newLocker(t, s), infoAdvice)

	s.BestEffort = true
	contend(t, newLocker(t, s), newLocker(t, s))
}

func TestServerThatHidesRestartsNeedsBestEffort(t *testing.T) {
	t.Parallel()
	s := startRedis(t).settings()
	s.Redis.Dialer = func(ctx context.Context, _, socket string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, err
		}
		return hidingConn{conn}, nil
	}
	requireRefusal(t, newLocker(t, s), infoAdvice)

	s.BestEffort = true
	contend(t, newLocker(t, s))
}

// hidingConn takes the replication id out of INFO, as some hosted services do.
type hidingConn struct{ net.Conn }

func (c hidingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	copy(p, bytes.ReplaceAll(p[:n], []byte("master_replid"), []byte("hidden_field_")))
	return n, err
}

func TestChangingBestEffort(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	s := r.settings()
	s.BestEffort = true
	l := newLocker(t, s)
	contend(t, l)

	for _, bestEffort := range []bool{false, true} {
		require.NoError(t, l.Shutdown(bounded(t)))
		s.BestEffort = bestEffort
		l = newLocker(t, s)
		requireRefusal(t, l, "stop all instances, delete .*"+sealKey)

		require.NoError(t, l.Shutdown(bounded(t)))
		require.NoError(t, r.Del(t.Context(), sealKey).Err())
		l = newLocker(t, s)
		contend(t, l)
	}
}

func TestRetiredServer(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	operator, err := redlock.New(redlock.UniversalOptions(r.settings().Redis), redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(patience/30))
	require.NoError(t, err)
	defer operator.Close()
	require.NoError(t, operator.Retire(bounded(t)))

	requireRefusal(t, newLocker(t, r.settings()), "new address, and delete nothing.*Cause: .*retired")
}

func TestManagedPrimary(t *testing.T) {
	t.Parallel()
	old, promoted := startRedis(t), startRedis(t)
	address := old.socket + ".link"
	require.NoError(t, os.Symlink(old.socket, address))

	s := Settings{Redis: &redis.UniversalOptions{Addrs: []string{address}}, ManagedPrimary: true}
	l := newLocker(t, s, redlock.WithUnsafeTestMode())
	contend(t, l)

	// The old server still answers on its connections. It must stop voting, since it may have been replaced.
	require.NoError(t, os.Remove(address))
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return errors.Is(l.Do(ctx, "job", 0, noWork), redlock.ErrNoQuorum)
	}, patience, poll)

	require.NoError(t, os.Symlink(promoted.socket, address))
	acquire(t, l, "next job")
	require.NoError(t, promoted.Get(t.Context(), prefix+"next job").Err())
}

func TestFromOneServerToThree(t *testing.T) {
	t.Parallel()
	a, b, c := startRedis(t), startRedis(t), startRedis(t)
	l := newLocker(t, a.settings())
	a.awaitSeal(t)
	require.NoError(t, l.Shutdown(bounded(t)))
	require.NoError(t, a.Del(t.Context(), sealKey).Err())

	s := Settings{Addresses: []string{"unix://" + a.socket, "unix://" + b.socket, "unix://" + c.socket}}
	l = newLocker(t, s)
	contend(t, l)

	b.stop()
	contend(t, l)
}

func TestShutdownWaitsForTheRelease(t *testing.T) {
	t.Parallel()
	r := startRedis(t)
	l := newLocker(t, r.settings(), redlock.WithUnsafeTestMode())
	lease := acquire(t, l, "job")

	released := make(chan error, 1)
	context.AfterFunc(lease.Context(), func() { released <- lease.Release(t.Context()) })
	require.NoError(t, l.Shutdown(bounded(t)))
	require.NoError(t, <-released)
	require.ErrorIs(t, l.Do(t.Context(), "job", 0, noWork), redlock.ErrClosed)
}

func TestWrongKindOfRedis(t *testing.T) {
	t.Parallel()
	requireRefusal(t, newLocker(t, startRedis(t).underTwoAddrs()), "^[^.]*belong in Addresses")

	conf := filepath.Join(t.TempDir(), "sentinel.conf")
	require.NoError(t, os.WriteFile(conf, nil, 0o600))
	sentinel := startRedis(t, conf, "--sentinel")
	requireRefusal(t, newLocker(t, sentinel.settings()), "^[^.]*needs MasterName")
	requireRefusal(t, newLocker(t, sentinel.underTwoAddrs()), "^[^.]*needs MasterName")
}

func TestBadSettings(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "unused")
	addrs, urls := []string{socket}, []string{"unix://" + socket}

	for name, s := range map[string]Settings{
		"no server":              {},
		"Redis and Addresses":    {Redis: &redis.UniversalOptions{Addrs: addrs}, Addresses: urls},
		"unknown scheme":         {Addresses: []string{"file://" + socket}},
		"managed Addresses":      {ManagedPrimary: true, Addresses: urls},
		"managed Sentinel group": {ManagedPrimary: true, Redis: &redis.UniversalOptions{Addrs: addrs, MasterName: "main"}},
		"managed Cluster":        {ManagedPrimary: true, Redis: &redis.UniversalOptions{Addrs: addrs, IsClusterMode: true}},
		"two managed addresses":  {ManagedPrimary: true, Redis: &redis.UniversalOptions{Addrs: []string{socket, socket + "2"}}},
	} {
		_, err := New(prefix, s)
		require.ErrorIs(t, err, redlock.ErrConfig, name)
	}
}

// newLocker returns the Locker of one instance of the program. A low max TTL shortens its quarantines.
func newLocker(t *testing.T, s Settings, opts ...redlock.Option) *Locker {
	t.Helper()
	own := []redlock.Option{redlock.WithMaxTTL(2 * time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler))}
	l, err := New(prefix, s, append(own, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { l.Shutdown(t.Context()) })
	return l
}

func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func noWork(context.Context) error { return nil }

func acquire(t *testing.T, l *Locker, name string) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(bounded(t), name, 0)
	require.NoError(t, err)
	return lease
}

// requireRefusal requires that Acquire and Do fail with the advice, and do not wait as they would in an outage.
func requireRefusal(t *testing.T, l *Locker, advice string) {
	t.Helper()
	ctx := bounded(t)
	_, err := l.Acquire(ctx, "job", redlock.Forever)
	for _, err := range []error{err, l.Do(ctx, "job", redlock.Forever, noWork)} {
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.Regexp(t, advice, err.Error())
	}
	require.NoError(t, ctx.Err())
}

// contend spreads five concurrent callers over the Lockers. None may fail, and no two may hold the lock at once.
func contend(t *testing.T, lockers ...*Locker) {
	t.Helper()
	contendWithin(t, patience, lockers...)
}

func contendWithin(t *testing.T, wait time.Duration, lockers ...*Locker) {
	t.Helper()
	var holders atomic.Int32
	work := func(context.Context) error {
		defer holders.Add(-1)
		if holders.Add(1) > 1 {
			return errors.New("two holders")
		}
		time.Sleep(20 * time.Millisecond)
		return nil
	}

	ctx := bounded(t)
	results := make(chan error, 5)
	for i := range 5 {
		go func() { results <- lockers[i%len(lockers)].Do(ctx, "job", wait, work) }()
	}
	for range 5 {
		require.NoError(t, <-results)
	}
}

// server is a redis-server that saves nothing, and a client of it. It listens on a Unix socket, since another
// process could take a port during a restart.
type server struct {
	*redis.Client
	socket  string
	args    []string
	process *exec.Cmd
}

func startRedis(t *testing.T, args ...string) *server {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") != "true" {
		t.Skip("not installed: redis-server")
	}

	dir, err := os.MkdirTemp("", "applock") //nolint:usetesting // t.TempDir can be too long for a socket's path
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	r := &server{socket: filepath.Join(dir, "redis")}
	r.args = slices.Concat(args, []string{"--port", "0", "--unixsocket", r.socket, "--dir", dir, "--save", ""})
	r.start(t)
	return r
}

func (r *server) start(t *testing.T) {
	t.Helper()
	r.process = exec.Command("redis-server", r.args...)
	require.NoError(t, r.process.Start())
	r.Client = redis.NewClient(&redis.Options{Addr: r.socket, Protocol: 2})
	t.Cleanup(r.stop)

	require.Eventually(t, func() bool {
		_, err := os.Stat(r.socket)
		return err == nil && r.Ping(t.Context()).Err() == nil
	}, patience, poll)
}

func (r *server) stop() {
	r.Close()
	r.process.Process.Kill()
	r.process.Wait()
	os.Remove(r.socket)
}

func (r *server) settings() Settings {
	return Settings{Redis: &redis.UniversalOptions{Addrs: []string{r.socket}}}
}

// underTwoAddrs returns settings with several addresses and no MasterName, which describe a Cluster.
func (r *server) underTwoAddrs() Settings {
	return Settings{Redis: &redis.UniversalOptions{
		Addrs: []string{"a:6379", "b:6379"},
		Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", r.socket)
		},
	}}
}

// awaitSeal waits for the key with which a Locker begins the quarantine.
func (r *server) awaitSeal(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool { return r.Exists(t.Context(), sealKey).Val() == 1 }, patience, poll)
}

// keepFull fills the cache, and makes it evict keys until the test ends.
func (r *server) keepFull(t *testing.T) {
	t.Helper()
	write := func() error { return r.Set(t.Context(), rand.Text(), make([]byte, 4000), time.Hour).Err() }
	for strings.Contains(r.Info(t.Context(), "stats").Val(), "\nevicted_keys:0") {
		require.NoError(t, write())
	}

	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		for t.Context().Err() == nil {
			write()
			time.Sleep(poll)
		}
	})
}
