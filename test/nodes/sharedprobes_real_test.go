package nodes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests the probe record (stored format 20) and the count of Lockers (21) on real servers.

const (
	sharerTTL   = 2 * time.Second // also the max TTL and the node timeout
	sharerCount = 16              // so many that most reads of the record get no turn
	sharerPause = 100 * time.Millisecond
)

// sharerPatience bounds each wait: a quarantine after a failover, and many confirmations.
var sharerPatience = seal.Quarantine(sharerTTL) + trust.DeposedFor + 10*trust.ConfirmationTTL

// sharers are Lockers of one address. Each keeps acquiring a lock of its own.
type sharers struct {
	t       *testing.T
	admin   *redis.Client // of the present master
	key     string        // of the record
	lockers []*redlock.Locker

	mu       sync.Mutex
	granted  [sharerCount]time.Time // when each Locker began its last attempt that succeeded
	sharedAt time.Time              // the same for any Locker whose own last connection was too old to confirm the master
	warnings []string
}

func crowdedServer(t *testing.T) *redisproc.Server {
	t.Helper()
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	redistest.Crowd.Join(t, s)
	return s
}

const lockerCountKey = "redlock:p:lock:lockers"

// probeRecordKey returns the key of the record of an endpoint.
func probeRecordKey(addr string) string { return "redlock:p:lock:address@redis+endpoint://" + addr }

func sharerOptions(more ...redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithMaxTTL(sharerTTL), redlock.WithTTL(sharerTTL), redlock.WithNodeTimeout(sharerTTL), locktest.NoLog}, more...)
}

// startSharers seals master, and starts the Lockers. They reach it by login, as an endpoint.
func startSharers(t *testing.T, master *redisproc.Server, login *redis.Options, opts ...redlock.Option) *sharers {
	t.Helper()
	return startSharersOf(t, redlock.Endpoint, master, login, opts...)
}

// startSharersOf is startSharers for either form of an address.
func startSharersOf(t *testing.T, nodeOf func(*redis.Options) redlock.Node, master *redisproc.Server, login *redis.Options, opts ...redlock.Option) *sharers {
	t.Helper()
	first := locktest.OverRealGroup(t, []redlock.Node{nodeOf(login)}, sharerOptions(opts...)...)
	require.NoError(t, first.InitForce(t.Context()))
	s := &sharers{t: t, admin: redistest.Admin(t, master), key: "redlock:p:lock:address@" + locktest.NodesOf(first).Names[0]}

	logger := redlock.WithLogger(slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn})))
	var dialled [sharerCount]atomic.Pointer[time.Time]
	for i := range sharerCount {
		opt := *login
		opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			now := time.Now()
			dialled[i].Store(&now)
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
		s.lockers = append(s.lockers, locktest.OverRealGroup(t, []redlock.Node{nodeOf(&opt)}, append(sharerOptions(opts...), logger)...))
	}

	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for i := range sharerCount {
		callers.Go(func() {
			for t.Context().Err() == nil {
				s.try(i, &dialled[i])
				pause(sharerPause)
			}
		})
	}
	return s
}

func (s *sharers) try(i int, dialled *atomic.Pointer[time.Time]) {
	began := time.Now()
	lease, err := s.lockers[i].TryAcquire(s.t.Context(), fmt.Sprint("own", i))
	if err != nil {
		return
	}

	s.mu.Lock()
	s.granted[i] = began
	if began.Sub(*dialled.Load()) > trust.ConfirmationTTL {
		s.sharedAt = began
	}
	s.mu.Unlock()
	_ = lease.Release(context.Background()) // a fault may have ended the lease
}

// Write takes a line of the Lockers' log.
func (s *sharers) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warnings = append(s.warnings, string(line))
	return len(line), nil
}

func (s *sharers) await(what string, isDone func() bool) {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return isDone()
	}, sharerPatience, sharerPause, what)
}

// awaitGrants waits until each Locker has acquired its lock in an attempt that begins after d.
func (s *sharers) awaitGrants(d time.Duration) {
	s.t.Helper()
	from := time.Now().Add(d)
	s.await("each Locker gets a lock", func() bool {
		for _, at := range s.granted {
			if at.Before(from) {
				return false
			}
		}
		return true
	})
}

// awaitSharing waits for a lock that only another client's probe can have allowed, and then for a lock of each Locker.
func (s *sharers) awaitSharing() {
	s.t.Helper()
	from := time.Now()
	s.await("a Locker gets a lock by the probe of another", func() bool { return s.sharedAt.After(from) })
	s.awaitGrants(0)
}

// awaitReport waits until the record shows a probe of the present master that begins from now on.
func (s *sharers) awaitReport() {
	s.t.Helper()
	ctx := s.t.Context()
	from, err := s.admin.Time(ctx).Result()
	require.NoError(s.t, err)
	runID := redistest.Info(s.admin.Info(ctx, "server").Val(), "run_id")

	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		fields := strings.Split(s.admin.Get(ctx, s.key).Val(), "|")
		require.Len(t, fields, 5)
		require.Equal(t, []string{"p1", runID}, []string{fields[0], fields[4]})
		reached, err := strconv.ParseInt(fields[3], 10, 64)
		require.NoError(t, err)
		require.Greater(t, reached, from.UnixMicro())
	}, sharerPatience, sharerPause)
}

func (s *sharers) requireNoWarning() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Empty(s.t, s.warnings)
}

// startUser returns the login of a new user with these rules.
func startUser(t *testing.T, s *redisproc.Server, rules string) (*locktest.ACLServers, *redis.Options) {
	t.Helper()
	a := &locktest.ACLServers{Admins: []*redis.Client{redistest.Admin(t, s)}}
	a.Allow(t, rules)
	return a, &redis.Options{Addr: s.Addr(), Username: locktest.ACLUser, Password: locktest.ACLPassword}
}

// A user with the rules that the previous release has printed shares probes, and is refused nothing.
func TestSharedProbesWithUsersOfReleases(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), releases.Command(t), "acl", "--json").Output()
	require.NoError(t, err)
	var printed map[string]string
	require.NoError(t, json.Unmarshal(out, &printed))

	server := crowdedServer(t)
	user, login := startUser(t, server, printed["rules"])
	s := startSharers(t, server, login)
	s.awaitSharing()
	require.Empty(t, user.Refused(t))
	s.requireNoWarning()
}

// The stories wait most of the time, so they run at once, whatever the limit of t.Parallel.
func TestSharedProbesOnRealServers(t *testing.T) {
	testmain.Long(t)
	t.Parallel()

	var stories sync.WaitGroup
	for name, play := range map[string]func(*testing.T, *redisproc.Server){
		"the key is denied":          playDeniedRecord,
		"the count is denied":        playDeniedCount,
		"the count has another type": playCountOfAnotherType,
		"the key has another type":   playRecordOfAnotherType,
		"cache mode":                 playEvictedRecord,
		"flushes":                    playFlushedRecord,
		"test mode":                  playNoRecordInTestMode,
		"OOM":                        func(t *testing.T, s *redisproc.Server) { playRefusedWrites(t, s, "maxmemory", "OOM") },
		"NOREPLICAS": func(t *testing.T, s *redisproc.Server) {
			playRefusedWrites(t, s, "min-replicas-to-write", "NOREPLICAS")
		},
		"scans":                 playScannedRecord,
		"a password in the URL": playRecordWithoutPassword,
	} {
		stories.Go(func() { t.Run(name, func(t *testing.T) { play(t, crowdedServer(t)) }) })
	}
	stories.Wait()
}

func playDeniedRecord(t *testing.T, server *redisproc.Server) {
	user, login := startUser(t, server, "+@all &* ~lock:* ~redlock:[^p]* ~"+lockerCountKey)
	s := startSharers(t, server, login)
	s.awaitGrants(trust.ConfirmationTTL)
	require.Equal(t, []string{"toplevel key " + s.key}, user.Refused(t))
	s.requireNoWarning()
}

// Lockers that cannot count one another never ask for the record.
func playDeniedCount(t *testing.T, server *redisproc.Server) {
	user, login := startUser(t, server, "+@all &* ~lock:* ~redlock:[^p]*")
	s := startSharers(t, server, login)
	s.awaitGrants(trust.ConfirmationTTL)
	require.Equal(t, []string{"toplevel key " + lockerCountKey}, user.Refused(t))
	s.requireNoWarning()
}

func playCountOfAnotherType(t *testing.T, server *redisproc.Server) {
	redistest.PutType(t, redistest.Admin(t, server), lockerCountKey, "hash", 0)
	s := startSharers(t, server, &redis.Options{Addr: server.Addr()})
	s.awaitGrants(trust.ConfirmationTTL)
	require.Equal(t, "hash", s.admin.Type(t.Context(), lockerCountKey).Val())
	require.Zero(t, s.admin.Exists(t.Context(), s.key).Val())
	s.requireNoWarning()
}

func playRecordOfAnotherType(t *testing.T, server *redisproc.Server) {
	redistest.PutType(t, redistest.Admin(t, server), probeRecordKey(server.Addr()), "hash", 0)
	s := startSharers(t, server, &redis.Options{Addr: server.Addr()})
	s.awaitGrants(trust.ConfirmationTTL)
	require.Equal(t, "hash", s.admin.Type(t.Context(), s.key).Val())
	s.requireNoWarning()

	require.NoError(t, s.admin.Del(t.Context(), s.key).Err())
	s.awaitReport()
}

func playEvictedRecord(t *testing.T, server *redisproc.Server) {
	s := startSharers(t, server, &redis.Options{Addr: server.Addr()}, redlock.WithCacheMode())
	s.awaitSharing()
	for _, member := range s.admin.ZRange(t.Context(), backend.LedgerPrefix+locktest.DefaultPrefix, 0, -1).Val() {
		require.NotContains(t, member, backend.ProbesPrefix)
	}

	// The record is evicted again and again, until every confirmation that it has given is over.
	from := time.Now().Add(trust.ConfirmationTTL)
	s.await("the first Locker gets a lock without the record", func() bool {
		return s.admin.Del(t.Context(), s.key).Err() == nil && s.granted[0].After(from)
	})
	s.awaitReport()
	s.awaitGrants(0)
}

func playFlushedRecord(t *testing.T, server *redisproc.Server) {
	s := startSharers(t, server, &redis.Options{Addr: server.Addr()})
	s.awaitReport()
	require.NoError(t, s.admin.ScriptFlush(t.Context()).Err())
	s.awaitReport()
	s.awaitGrants(0)
	s.requireNoWarning()

	// The record does not shorten the quarantine after a loss of data.
	flushed := time.Now()
	require.NoError(t, s.admin.FlushAll(t.Context()).Err())
	locktest.TimeToAcquire(t, s.lockers[0], "x")
	require.Greater(t, time.Since(flushed), sharerTTL)
	s.awaitSharing()
}

func playNoRecordInTestMode(t *testing.T, server *redisproc.Server) {
	var lockers []*redlock.Locker
	for range 2 {
		node := redlock.Endpoint(&redis.Options{Addr: server.Addr()})
		lockers = append(lockers, locktest.OverRealGroup(t, []redlock.Node{node}, sharerOptions(redlock.WithUnsafeTestMode())...))
	}

	for began := time.Now(); time.Since(began) < trust.ConfirmationTTL; pause(sharerPause) {
		for _, l := range lockers {
			locktest.TimeToAcquire(t, l, "x")
		}
	}
	keys, err := redistest.Admin(t, server).Keys(t.Context(), backend.ProbesPrefix+"*").Result()
	require.NoError(t, err)
	require.Empty(t, keys)
}

// playRefusedWrites sets the server's setting to 1, upon which it refuses writes with an error that begins with word.
func playRefusedWrites(t *testing.T, server *redisproc.Server, setting, word string) {
	s := startSharers(t, server, &redis.Options{Addr: server.Addr()})
	s.awaitSharing()

	// A Locker of a server with few connections shows the error that is due without the record.
	quiet := redistest.Start(t, 1, redisproc.Options{})[0]
	alone := locktest.OverRealGroup(t, []redlock.Node{redlock.Endpoint(&redis.Options{Addr: quiet.Addr()})}, sharerOptions()...)
	require.NoError(t, alone.InitForce(t.Context()))
	locktest.TimeToAcquire(t, alone, "x")
	require.NoError(t, redistest.Admin(t, quiet).ConfigSet(t.Context(), setting, "1").Err())
	require.NoError(t, s.admin.ConfigSet(t.Context(), setting, "1").Err())

	requireSameErrors := func() {
		for _, l := range s.lockers {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				_, want := alone.TryAcquire(t.Context(), "x")
				_, got := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(c, got, redlock.ErrNoQuorum)
				require.ErrorContains(c, got, word)
				require.EqualError(c, want, strings.ReplaceAll(got.Error(), server.Addr(), quiet.Addr()))
			}, sharerPatience, sharerPause)
		}
	}
	requireSameErrors()
	pause(trust.ConfirmationTTL) // no confirmation by the record is left
	requireSameErrors()

	require.NoError(t, s.admin.ConfigSet(t.Context(), setting, "0").Err())
	s.awaitGrants(0)
	s.awaitReport()
}

// playScannedRecord shows a record and a count to the commands that scan. With the empty prefix, every key could be that of a lock.
func playScannedRecord(t *testing.T, server *redisproc.Server) {
	admin, ctx := redistest.Admin(t, server), t.Context()
	for prefix, pattern := range map[string]string{locktest.DefaultPrefix: "*", "": "red*"} {
		require.NoError(t, admin.FlushAll(ctx).Err())
		key := backend.ProbesPrefix + prefix + "address@redis+endpoint://cache:6379"
		require.NoError(t, admin.Set(ctx, key, "p1|1|2|2|"+strings.Repeat("a", 40), time.Hour).Err())
		require.NoError(t, admin.Set(ctx, backend.ProbesPrefix+prefix+backend.CountSuffix, "c1|1|2|2", time.Hour).Err())

		opts := sharerOptions(redlock.WithKeyPrefix(prefix))
		l := locktest.OverServers(t, []*redisproc.Server{server}, opts...)
		require.NoError(t, l.InitForce(ctx), "the record is no sign of earlier use")
		held, err := l.Held(ctx, pattern)
		require.NoError(t, err)
		require.Empty(t, held)
		for _, report := range l.Check(ctx) {
			require.Empty(t, report.OtherPrefixes)
			require.NotContains(t, fmt.Sprint(report.Findings), backend.ProbesPrefix)
		}

		next := redistest.Start(t, 1, redisproc.Options{})[0]
		moved := locktest.OverServers(t, []*redisproc.Server{next}, append(opts, redlock.WithListVersion(1))...)
		require.NoError(t, moved.Reconfigure(ctx, []redlock.Node{redlock.Master(&redis.Options{Addr: server.Addr()})}))
		require.Empty(t, redistest.Admin(t, next).Keys(ctx, backend.ProbesPrefix+"*").Val(), "neither is copied")
		require.NoError(t, l.Close())
		require.NoError(t, moved.Close())
	}
}

// playRecordWithoutPassword checks the keys of both forms of an address.
func playRecordWithoutPassword(t *testing.T, server *redisproc.Server) {
	user, _ := startUser(t, server, "+@all &* ~*")
	require.NoError(t, locktest.OverServers(t, []*redisproc.Server{server}, sharerOptions()...).InitForce(t.Context()))

	for scheme, key := range map[string]string{"redis": "redlock:p:lock:address@" + server.Addr(), "redis+endpoint": probeRecordKey(server.Addr())} {
		nodes, err := redlock.ParseNodes(scheme + "://" + locktest.ACLUser + ":" + locktest.ACLPassword + "@" + server.Addr())
		require.NoError(t, err)
		l := locktest.OverRealGroup(t, nodes, sharerOptions()...)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.NoError(c, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
			require.Contains(c, user.Admins[0].Keys(t.Context(), backend.ProbesPrefix+"*").Val(), key)
		}, sharerPatience, sharerPause)
	}
	require.Empty(t, user.Admins[0].Keys(t.Context(), "*"+locktest.ACLPassword+"*").Val())
}
