package nodes_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file has the deployments, the load and the judge of change_move_test.go.

const (
	moveMaxTTL  = 2 * time.Second
	moveStep    = 100 * time.Millisecond
	moveSealKey = "redlock:seal:lock:"
)

// moveLock is a lock of the load.
type moveLock struct {
	name string
	ttl  time.Duration
	kept bool // its holder never releases it, so clients that lock on different servers are certain to overlap
}

var (
	moveLocks = []moveLock{
		{"brief", moveMaxTTL, false},
		{"kept", moveMaxTTL, true},
		{"long", 3 * moveMaxTTL, true}, // its copied key outlasts the quarantine
	}

	// lateLock is first acquired after the copy was made, so only the quarantine protects its holder.
	lateLock = moveLock{"late", time.Hour, true}
)

// moveSide is the old or the new deployment.
type moveSide struct {
	url     string
	entry   string                    // the server that a name leads to
	urlAt   func(entry string) string // the URL with another address for that server
	masters []*redisproc.Server
	admin   redis.UniversalClient
}

func startMoveSide(t *testing.T, kind nodeKind, args ...string) *moveSide {
	d := new(moveSide)
	switch kind {
	case plainKind, endpointKind:
		d.masters = redistest.Start(t, 1, redisproc.Options{Args: append(args, "--repl-diskless-sync-delay", "0")})
		d.entry = d.masters[0].Addr()
		d.admin = redistest.Admin(t, d.masters[0])
		scheme := map[nodeKind]string{plainKind: "redis://", endpointKind: "redis+endpoint://"}[kind]
		d.urlAt = func(entry string) string { return scheme + entry }
	case sentinelKind:
		g := locktest.StartGroup(t, args...)
		for _, s := range g.Sentinels { // a busy machine must not cause a failover
			tellServer(t, s, "sentinel set main down-after-milliseconds 30000")
		}
		d.masters = []*redisproc.Server{g.Master}
		d.entry = g.Sentinels[0].Addr()
		d.admin = redistest.Admin(t, g.Master)
		d.urlAt = func(entry string) string { return "redis+sentinel://" + entry + "/main" }
	case clusterKind:
		d.masters = locktest.StartCluster(t, 3, 0, args...).Masters
		for _, s := range d.masters {
			tellServer(t, s, "config set cluster-node-timeout 15000")
		}
		d.entry = d.masters[0].Addr()
		d.admin = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{d.entry}, Protocol: 2, DisableIdentity: true})
		t.Cleanup(func() { _ = d.admin.Close() })
		d.urlAt = func(entry string) string { return "redis+cluster://" + entry }
	}

	d.url = d.urlAt(d.entry)
	return d
}

// keys returns the keys of all masters that match a pattern.
func (d *moveSide) keys(t *testing.T, pattern string) (all []string) {
	for _, s := range d.masters {
		keys, err := redistest.Admin(t, s).Keys(t.Context(), pattern).Result()
		require.NoError(t, err)
		all = append(all, keys...)
	}
	require.NotEmpty(t, all)
	return all
}

// moveStage is a row while it plays.
type moveStage struct {
	t         *testing.T
	kind      nodeKind
	old, next *moveSide
	settings  []redlock.Option // of the clients that start from now on
	closed    time.Time        // when the command that closes the old deployment returned

	name     *faultproxy.Proxy // stands for a host name: it moves only new connections
	nameURL  string
	follower *redlock.Locker // has used the name from the start

	seen   *tenures
	mu     sync.Mutex
	fences map[string]redlock.Fence // the last of each lock
	fallen []string                 // the locks whose fencing token has not risen
}

// newMoveStage starts both deployments. It returns when a job has run on the old one, and its clients hold the locks.
func newMoveStage(t *testing.T, kind nodeKind, cacheMode bool, opts ...redlock.Option) *moveStage {
	s := &moveStage{t: t, kind: kind, seen: &tenures{all: map[tenureID]tenure{}}, fences: map[string]redlock.Fence{}}
	s.settings = append([]redlock.Option{redlock.WithMaxTTL(moveMaxTTL)}, opts...)
	var args []string
	if cacheMode {
		s.settings = append(s.settings, redlock.WithCacheMode())
		args = []string{"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"}
	}

	s.old = startMoveSide(t, kind, args...)
	s.next = startMoveSide(t, kind, args...)
	s.name = proxyBefore(t, s.old.entry)
	s.nameURL = s.old.urlAt(s.name.Addr())
	require.NoError(t, s.newLocker(s.old.url, s.settings...).InitForce(t.Context()))
	require.NoError(t, s.runJob(s.old.url))

	s.startClient("old client", s.old.url, moveLocks)
	s.follower = s.startClient("old client of the name", s.nameURL, moveLocks)
	s.awaitGrants(moveLocks, time.Time{})
	return s
}

func (s *moveStage) parse(url string) []redlock.Node {
	nodes, err := redlock.ParseNodes(url)
	require.NoError(s.t, err)
	return nodes
}

// newLocker returns a Locker without the lag for a replaced master, since no row has a failover.
func (s *moveStage) newLocker(url string, opts ...redlock.Option) *redlock.Locker {
	opts = append([]redlock.Option{silently, redlock.WithNodeTimeout(moveMaxTTL / 2)}, opts...)
	return locktest.ShortenLag(locktest.OverRealGroup(s.t, s.parse(url), opts...))
}

func (s *moveStage) replicate() {
	tellServer(s.t, s.next.masters[0], "replicaof "+hostAndPort(s.old.entry))
	awaitReplication(s.t, s.next.masters[0], "master_link_status:up", 1)
}

func (s *moveStage) promote() { tellServer(s.t, s.next.masters[0], "replicaof no one") }

func (s *moveStage) isCopyRetired() bool {
	return strings.Contains(s.next.admin.Get(s.t.Context(), moveSealKey).Val(), "|retired|")
}

// copyKeys copies one key after the other, as a migration tool does, so the copy shows no single moment.
func (s *moveStage) copyKeys() {
	ctx := s.t.Context()
	for _, key := range s.old.keys(s.t, "*") {
		ttl := s.old.admin.PTTL(ctx, key).Val()
		value, err := s.old.admin.Dump(ctx, key).Result()
		const gone, noExpiry = -2, -1
		if errors.Is(err, redis.Nil) || ttl == gone || ttl == 0 {
			continue
		}
		require.NoError(s.t, err)

		if ttl == noExpiry {
			ttl = 0
		}
		require.NoError(s.t, s.next.admin.Restore(ctx, key, ttl, value).Err())
	}
}

func (s *moveStage) holdLateLock() {
	s.startClient("late client", s.old.url, []moveLock{lateLock})
	s.awaitGrants([]moveLock{lateLock}, time.Time{})
}

// startClient starts a Locker that contends for the locks until the test ends.
func (s *moveStage) startClient(process, url string, locks []moveLock) *redlock.Locker {
	l := s.newLocker(url, s.settings...)
	var working sync.WaitGroup
	s.t.Cleanup(working.Wait)

	for _, lock := range locks {
		working.Go(func() {
			for ctx := s.t.Context(); ctx.Err() == nil; time.Sleep(moveStep) {
				s.hold(ctx, process, l, lock)
			}
		})
	}
	return l
}

// hold tries a lock once, and records its tenure. Errors are expected, since each client is refused at some time.
func (s *moveStage) hold(ctx context.Context, process string, l *redlock.Locker, lock moveLock) {
	lease, err := l.TryAcquire(ctx, lock.name, redlock.WithTTL(lock.ttl), redlock.WithRenewal(), redlock.WithFencing())
	if err != nil {
		return
	}
	defer func() { _ = lease.Release(ctx) }()

	id := tenureID{process, lock.name, time.Now()}
	s.recordFence(lock.name, lease)
	for ctx.Err() == nil {
		time.Sleep(moveStep / 2)

		// The clock is read before the lease, so a goroutine that stood still claims no time after its lease.
		now := time.Now()
		if lease.Err() != nil {
			return
		}
		s.seen.put(tenure{tenureID: id, to: now})
		if !lock.kept {
			return
		}
	}
}

func (s *moveStage) recordFence(lock string, lease *redlock.Lease) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A goroutine that stood still may come after the next holder.
	if lease.Err() != nil {
		return
	}
	if lease.Fence() <= s.fences[lock] {
		s.fallen = append(s.fallen, lock)
	}
	s.fences[lock] = lease.Fence()
}

// awaitGrants waits until each lock has been acquired after a time.
func (s *moveStage) awaitGrants(locks []moveLock, after time.Time) {
	for _, lock := range locks {
		require.Eventually(s.t, func() bool {
			return slices.ContainsFunc(s.seen.of(""), func(h tenure) bool { return h.lock == lock.name && h.from.After(after) })
		}, tablePatience, moveStep, "nobody acquires the lock %q", lock.name)
	}
}

func (s *moveStage) overlap() time.Duration {
	longest, _ := longestOverlap(s.seen.of(""))
	return longest
}

func (s *moveStage) assertOneHolder() {
	assert.Zero(s.t, s.overlap(), "two holders")

	s.mu.Lock()
	defer s.mu.Unlock()
	assert.Empty(s.t, s.fallen, "fencing tokens have not risen")
}
