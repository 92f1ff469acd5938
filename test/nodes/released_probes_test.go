package nodes_test

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A client of the previous release and present ones share their probes. They exclude each other through a failover after
// which the old master runs on, and keeps its connections. For host:port they have one record, and for an endpoint one each.
func TestSharedProbesBesideReleases(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	program := releases.Program(t, "testdata/client")

	var forms sync.WaitGroup
	forms.Go(func() {
		t.Run("host:port", func(t *testing.T) { shareBesideRelease(t, program, "redis://", redlock.Master) })
	})
	forms.Go(func() {
		t.Run("Endpoint", func(t *testing.T) { shareBesideRelease(t, program, "redis+endpoint://", redlock.Endpoint) })
	})
	forms.Wait()
}

func shareBesideRelease(t *testing.T, program, scheme string, nodeOf func(*redis.Options) redlock.Node) {
	master, replica, _ := pairOf(t)
	redistest.Crowd.Join(t, master, replica)
	address, err := faultproxy.New(master.Addr())
	require.NoError(t, err)
	t.Cleanup(address.Close)

	s := startSharersOf(t, nodeOf, master, &redis.Options{Addr: address.Addr()})
	endpoint := redis.NewClient(&redis.Options{Addr: address.Addr()})
	t.Cleanup(func() { _ = endpoint.Close() })
	old := startClientOf(t, program, "x", scheme, []*redis.Client{endpoint}, "-max-ttl", sharerTTL.String())

	holds := startContest(t, old, s.lockers)
	s.awaitSharing()
	holds.awaitBoth(t, time.Now())

	s.admin = redistest.Admin(t, replica)
	require.NoError(t, s.admin.Do(t.Context(), "replicaof", "no", "one").Err())
	address.MoveTo(replica.Addr())
	holds.awaitBoth(t, time.Now().Add(trust.ConfirmationTTL)) // by then the old master counts for nobody
	s.awaitReport()
	s.awaitSharing()

	holds.requireOneHolder(t)
}

// Present Lockers count one another (stored format 21) beside a client of the previous release. That one is not counted, and its
// commands take the count for no lock. So few do not share their probes, however many connections the server has.
func TestLockerCountBesideReleases(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	program, command := releases.Program(t, "testdata/client"), releases.Command(t)
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	redistest.Others{Idle: redistest.Crowd.Idle}.Join(t, server)

	s := startSharersOf(t, redlock.Master, server, &redis.Options{Addr: server.Addr()})
	old := startClientOf(t, program, "x", "redis://", []*redis.Client{s.admin}, "-max-ttl", sharerTTL.String())
	holds := startContest(t, old, s.lockers)
	holds.awaitBoth(t, time.Now())
	holds.requireOneHolder(t)

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		count, err := redistest.ReadCount(t.Context(), s.admin, lockerCountKey)
		require.NoError(c, err)
		require.Equal(c, sharerCount, max(count.Before, count.Current))
	}, sharerPatience, sharerPause)
	require.Equal(t, []string{lockerCountKey}, s.admin.Keys(t.Context(), backend.ProbesPrefix+"*").Val(), "there is no probe record")
	s.requireNoWarning()

	for _, verb := range []string{"check", "ls"} {
		cmd := exec.CommandContext(t.Context(), command, verb)
		cmd.Env = []string{"REDLOCK_NODES=" + server.Addr(), "REDLOCK_MAX_TTL=" + sharerTTL.String(), "REDLOCK_NODE_TIMEOUT=" + sharerTTL.String()}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), lockerCountKey)
	}
}

// startContest lets the released client and the Lockers contend for the lock x.
func startContest(t *testing.T, old *clientProcess, lockers []*redlock.Locker) *holdLog {
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	holds := &holdLog{stop: func() {
		cancel()
		callers.Wait()
	}}
	t.Cleanup(holds.stop)

	callers.Go(func() { holds.contend(ctx, true, old.tryLock) })
	for _, l := range lockers {
		callers.Go(func() { holds.contend(ctx, false, func() func() { return tryLockX(ctx, l) }) })
	}
	return holds
}

// requireOneHolder ends the contest, and judges it.
func (h *holdLog) requireOneHolder(t *testing.T) {
	t.Helper()
	h.stop()
	slices.SortFunc(h.all, func(a, b hold) int { return a.from.Compare(b.from) })
	for i, next := range h.all[1:] {
		require.False(t, next.from.Before(h.all[i].until), "two holders: %+v and %+v", h.all[i], next)
	}
}

// tryLock makes one attempt, and returns the function that releases the lock, or nil.
func (c *clientProcess) tryLock() (release func()) {
	succeeds := func(verb string) bool {
		_, err := c.in.Write([]byte(verb + " " + c.name + "\n"))
		return err == nil && c.out.Scan() && c.out.Text() == "ok"
	}
	if !succeeds("acquire") {
		return nil
	}
	return func() { succeeds("release") }
}

func tryLockX(ctx context.Context, l *redlock.Locker) (release func()) {
	lease, err := l.TryAcquire(ctx, "x")
	if err != nil {
		return nil
	}
	return func() { _ = lease.Release(ctx) } // the failover may have ended the lease
}

// hold is a time in which a client has certainly held the lock.
type hold struct {
	isReleased  bool // the client is that of the release
	from, until time.Time
}

type holdLog struct {
	stop func() // ends the contest

	mu  sync.Mutex
	all []hold
}

// contend keeps trying the lock until ctx ends. The released client is alone against many, so its pauses are shorter.
func (h *holdLog) contend(ctx context.Context, isReleased bool, try func() (release func())) {
	const holdFor = 50 * time.Millisecond
	maxPause := holdFor
	if !isReleased {
		maxPause *= 2 * sharerCount
	}

	for ; ctx.Err() == nil; pause(rand.N(maxPause)) {
		asked := time.Now()
		release := try()
		if release == nil {
			continue
		}

		held := hold{isReleased: isReleased, from: time.Now()}
		pause(holdFor)
		held.until = time.Now()
		release()

		if held.until.Sub(asked) < sharerTTL/2 { // otherwise a stall of the machine may have ended the lease
			h.mu.Lock()
			h.all = append(h.all, held)
			h.mu.Unlock()
		}
	}
}

// awaitBoth waits until each version has held the lock ten times after from.
func (h *holdLog) awaitBoth(t *testing.T, from time.Time) {
	t.Helper()
	require.Eventually(t, func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		counts := make(map[bool]int)
		for _, held := range h.all {
			if held.from.After(from) {
				counts[held.isReleased]++
			}
		}
		return min(counts[true], counts[false]) >= 10
	}, sharerPatience, sharerPause, "both versions get the lock")
}
