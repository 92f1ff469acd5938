package nodes_test

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the quarantine of a server whose clock is set back.

const defaultQuarantineKey = backend.QuarantinePrefix + locktest.DefaultPrefix

// earlyServer is an empty server that has booted with a clock that is an hour ahead.
type earlyServer struct {
	*testing.T
	*memnode.Node
	options []redlock.Option
	evicts  bool // the quarantine key is evicted before the clock is corrected
}

func onEarlyServers(t *testing.T, play func(s earlyServer)) {
	cache := []redlock.Option{redlock.WithCacheMode()}
	for name, s := range map[string]earlyServer{
		"default":    {},
		"cache mode": {options: cache},
		"full cache": {options: cache, evicts: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s.T, s.Node = t, locktest.MemNodes(1)[0]
				s.StepClock(time.Hour)
				play(s)
			})
		})
	}
}

func (s earlyServer) client() *redlock.Locker {
	options := append([]redlock.Option{locktest.NoLog, redlock.WithMaxTTL(10 * time.Second)}, s.options...)
	return locktest.OverMem(s.T, []*memnode.Node{s.Node}, options...)
}

// tryOnce is a process that does not wait, and exits at once.
func (s earlyServer) tryOnce() error {
	l := s.client()
	defer l.Close()
	return l.Do(s.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
}

func (s earlyServer) setBack() {
	if s.evicts {
		s.Evict(defaultQuarantineKey)
	}
	s.StepClock(-time.Hour)
}

func requireGrantAfter(t *testing.T, want time.Duration, l *redlock.Locker) {
	t.Helper()
	took := locktest.TimeToAcquire(t, l, "x")
	require.GreaterOrEqual(t, took, want)
	require.Less(t, took, want+time.Second)
}

func TestAClockSetBack_DoesNotDelayAClientThatWaits(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		time.AfterFunc(5*time.Second, s.setBack)
		requireGrantAfter(s.T, shortQuarantine, s.client())
		require.NoError(s, s.tryOnce())
	})
}

func TestAClockSetBack_DoesNotDelayAClientThatSawTheQuarantine(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		time.AfterFunc(time.Second, s.setBack)
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)

		time.Sleep(time.Second / 2)
		requireGrantAfter(s.T, shortQuarantine-time.Second*6/10, s.client())
	})
}

func TestAClockSetBack_CostsALaterClientOneQuarantine(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()
		l := s.client()
		requireGrantAfter(s.T, shortQuarantine, l)

		time.Sleep(time.Second) // no request to the old process is under way
		s.Forget()
		requireGrantAfter(s.T, shortQuarantine, l) // it has not taken the hour for the leases of an earlier max TTL
	})
}

func TestAClockSetBack_IsMendedByAProcessThatExitsAtOnce(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()
		s.Delay(20 * time.Millisecond)

		var refusal *redlock.QuorumError
		require.ErrorAs(s, s.tryOnce(), &refusal)
		require.InDelta(s, shortQuarantine, refusal.RetryAfter, float64(time.Second))
		time.Sleep(shortQuarantine + time.Second)
		require.NoError(s, s.tryOnce())
	})
}

func TestAClockSetBack_IsMendedAsCheckAdvises(t *testing.T) {
	for name, follow := range map[string]func(context.Context, *redlock.Locker){
		"Locker.Seal":      func(ctx context.Context, l *redlock.Locker) { _, _ = l.Seal(ctx, 0) },
		"the next acquire": func(ctx context.Context, l *redlock.Locker) { _, _ = l.TryAcquire(ctx, "x") },
	} {
		t.Run(name, func(t *testing.T) {
			onEarlyServers(t, func(s earlyServer) {
				require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
				s.setBack()
				operator := s.client()
				for range 2 { // a check changes nothing
					require.Contains(s, adviceOf(operator.Check(s.Context())), "cut that to 12.1s with Locker.Seal or the next acquire")
				}

				follow(s.Context(), operator)
				require.NoError(s, operator.Close())
				time.Sleep(shortQuarantine + time.Second)
				require.NoError(s, s.tryOnce())
			})
		})
	}
}

func TestAClockSetBack_SealReportsWhetherItHasCut(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()

		s.Refuse(backend.Seal, errors.New("NOREPLICAS Not enough good replicas to write"))
		refused := s.client()
		reports, _ := refused.Seal(s.Context(), 0)
		require.ErrorContains(s, reports[0].Err, "not cut yet")
		require.NoError(s, refused.Close())

		s.Refuse(backend.Seal, nil)
		reports, err := s.client().Seal(s.Context(), 0)
		require.NoError(s, err)
		require.True(s, reports[0].Sealed)
	})
}

// Its reply shows the bound, so the client that has asked sees no reason for another call.
func TestAClockSetBack_IsCutByASealCallThatWritesNoSeal(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()

		set := locktest.NodesOf(s.client())
		_, err := set.Ask(s.Context(), nil, func(int) backend.Call { return set.About(backend.Seal) })
		require.NoError(s, err)
		_, left, _ := s.Get(defaultQuarantineKey)
		require.Equal(s, shortQuarantine, left)
	})
}

func TestAClockSetBack_IsNotUndoneWithoutTheSeal(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()
		s.Evict(backend.SealPrefix + locktest.DefaultPrefix)
		require.Contains(s, adviceOf(s.client().Check(s.Context())), "does not vote for 1h0m12")

		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		require.Contains(s, adviceOf(s.client().Check(s.Context())), "otherwise cut it to 24.1s")
	})
}

func TestAClockSetBack_DoesNotLengthenAChange(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		s.setBack()

		s.options = append([]redlock.Option{redlock.WithMaxTTL(2 * time.Second)}, s.options...)
		require.NoError(s, s.client().Reseal(s.Context()))
		s.setBack()
		requireGrantAfter(s.T, shortQuarantine, s.client()) // that of the earlier max TTL
	})
}

func TestAClockSetBack_BringsNoQuarantineBack(t *testing.T) {
	onEarlyServers(t, func(s earlyServer) {
		s.setBack()
		require.ErrorIs(s, s.tryOnce(), redlock.ErrNoQuorum)
		time.Sleep(time.Minute)
		require.NoError(s, s.tryOnce())

		s.setBack()
		require.NoError(s, s.tryOnce())
	})
}

func TestQuarantine_IsNoLongerOnASuccessorWhoseClockIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newAgedGroup(t)
		g.heir.StepClock(-time.Hour)
		g.old.Flush()
		first := g.client()
		_, err := first.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NoError(t, first.Close())

		g.failOver(0)
		_, left, _ := g.heir.Get(defaultQuarantineKey)
		require.Greater(t, left, time.Hour)
		requireGrantAfter(t, longQuarantine, g.client())
	})
}

// steppedServer is a real server with a clock of its own.
type steppedServer struct {
	*testing.T
	*redisproc.Server
	clock   *redisproc.Clock
	program string // the released command, if the test plays one
	cache   bool
}

func onSteppedServers(t *testing.T, program string, play func(s steppedServer)) {
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	if err != nil {
		t.Skip(err)
	}
	for name, cache := range map[string]bool{"default": false, "cache mode": true} {
		t.Run(name, func(t *testing.T) {
			clock, err := clocks.New() // not safe for concurrent use
			require.NoError(t, err)
			t.Parallel()
			play(steppedServer{t, redistest.Start(t, 1, redisproc.Options{Clock: clock})[0], clock, program, cache})
		})
	}
}

func (s steppedServer) released(args string) error {
	if s.cache {
		args = "--cache-mode " + args
	}
	cmd := exec.CommandContext(s.Context(), s.program, strings.Fields(args)...)
	cmd.Env = append(cmd.Environ(), "REDLOCK_NODES="+s.Addr(), "REDLOCK_NODE_TIMEOUT=2s", "GORACE=atexit_sleep_ms=0")
	return cmd.Run()
}

func (s steppedServer) client(maxTTL time.Duration) *redlock.Locker {
	nodes, err := redlock.ParseNodes(s.Addr())
	require.NoError(s, err)
	options := []redlock.Option{redlock.WithMaxTTL(maxTTL), locktest.NoLog}
	if s.cache {
		options = append(options, redlock.WithCacheMode())
	}
	return locktest.OverRealGroup(s.T, nodes, options...)
}

// tryInQuarantine is a new process that does not wait. It returns for how long that is told to.
func (s steppedServer) tryInQuarantine(maxTTL time.Duration) time.Duration {
	l := s.client(maxTTL)
	defer l.Close()
	_, err := l.TryAcquire(s.Context(), "x")
	var refusal *redlock.QuorumError
	require.ErrorAs(s, err, &refusal)
	return refusal.RetryAfter
}

func (s steppedServer) setBack() {
	require.NoError(s, s.clock.Set(-time.Hour, 1))
	admin := redistest.Admin(s.T, s.Server)
	require.Eventually(s, func() bool {
		return admin.PTTL(s.Context(), defaultQuarantineKey).Val() > time.Hour
	}, redisproc.Patience, 10*time.Millisecond)
}

// When a server's clock is set back during a quarantine, this version and the previous release still exclude each other, and
// a longer quarantine is not cut short. The release's bound limits the quarantine.
func TestAClockSetBackBesideReleases(t *testing.T) {
	testmain.Long(t)
	program := releases.Command(t)
	for name, play := range map[string]func(steppedServer){
		"they exclude each other":          playExclusionThroughAStep,
		"their longer quarantine is whole": playLongerQuarantineOfARelease,
		"their bound cuts the quarantine":  playBoundOfARelease,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onSteppedServers(t, program, play)
		})
	}
}

const (
	steppedMaxTTL = 5 * time.Second
	steppedRun    = "--max-ttl 5s --ttl 5s run "
)

func playExclusionThroughAStep(s steppedServer) {
	began := time.Now()
	s.tryInQuarantine(steppedMaxTTL)
	s.setBack()
	require.LessOrEqual(s, s.tryInQuarantine(steppedMaxTTL), seal.Quarantine(steppedMaxTTL))
	require.NoError(s, s.released(steppedRun+"--wait 60s x -- true"))
	require.Greater(s, time.Since(began), seal.Quarantine(steppedMaxTTL), "a lease that the server has forgotten may last that long")

	lease, err := s.client(steppedMaxTTL).Acquire(s.Context(), "x")
	require.NoError(s, err)
	require.NoError(s, s.clock.Set(-2*time.Hour, 1))
	require.Error(s, s.released(steppedRun+"--wait 1s x -- true"))
	require.NoError(s, lease.Release(s.Context()))
}

// The release finds enough time left for its longer quarantine, and so keeps the key with the shorter bound.
func playLongerQuarantineOfARelease(s steppedServer) {
	s.tryInQuarantine(steppedMaxTTL)
	s.setBack()
	require.NoError(s, s.released("--max-ttl 10m init --replace"))

	s.tryInQuarantine(10 * time.Minute)
	require.Greater(s, redistest.Admin(s.T, s.Server).PTTL(s.Context(), defaultQuarantineKey).Val(), 10*time.Minute)
}

func playBoundOfARelease(s steppedServer) {
	require.Error(s, s.released(steppedRun+"--wait 1s x -- true"))
	s.setBack()
	require.LessOrEqual(s, s.tryInQuarantine(steppedMaxTTL), seal.Quarantine(steppedMaxTTL))
}

// Data of 0.5 and earlier has no bound in the quarantine key. Check prints a command that cuts such a quarantine.
func TestAClockSetBack_CheckHasAWayOutWithoutABound(t *testing.T) {
	testmain.Long(t)
	onSteppedServers(t, "", playWayOutOfAQuarantine)
}

func playWayOutOfAQuarantine(s steppedServer) {
	s.tryInQuarantine(steppedMaxTTL)
	admin := redistest.Admin(s.T, s.Server)
	require.NoError(s, admin.Set(s.Context(), defaultQuarantineKey, "1", redis.KeepTTL).Err())
	require.NoError(s, admin.ZRemRangeByScore(s.Context(), backend.LedgerPrefix+locktest.DefaultPrefix, "-1", "-1").Err()) // the bound's copy
	s.setBack()
	require.Greater(s, s.tryInQuarantine(steppedMaxTTL), 50*time.Minute, "nothing bounds the quarantine")

	_, advice, _ := strings.Cut(adviceOf(s.client(steppedMaxTTL).Check(s.Context())), "cut it to 19.05s: in database 0 of its master, enter in redis-cli: ")
	command, _, _ := strings.Cut(advice, "\n")
	cli := exec.CommandContext(s.Context(), "redis-cli", "-u", "redis://"+s.Addr())
	cli.Stdin = strings.NewReader(command + "\n")
	began := time.Now()
	out, err := cli.CombinedOutput()
	require.NoError(s, err)
	require.Equal(s, "1\n", string(out))

	left := s.tryInQuarantine(steppedMaxTTL)
	require.Less(s, left, 21*time.Second)
	require.Greater(s, left+time.Since(began), 19*time.Second)
}

// What a dead process has left expires by the server's clock, as docs/assumptions.md says.
func TestAClockSetBack_LengthensOnlyTheLocksOfDeadProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		live, err := l.Acquire(t.Context(), "live")
		require.NoError(t, err)
		mems[0].Put(locktest.DefaultPrefix+"held", "a dead holder", time.Second)
		locktest.EnqueueDeadWaiterFor(t, l, "awaited", "a dead waiter", 1)
		mems[0].StepClock(-time.Hour)
		try := func(name string) error {
			return l.Do(t.Context(), name, func(context.Context) error { return nil }, redlock.WithFair(), redlock.WithWait(time.Second))
		}

		time.Sleep(time.Minute)
		require.NoError(t, live.Release(t.Context()))
		require.NoError(t, try("live"))
		require.ErrorIs(t, try("held"), redlock.ErrHeld)
		require.ErrorIs(t, try("awaited"), redlock.ErrHeld)

		time.Sleep(time.Hour)
		require.NoError(t, try("held"))
		require.NoError(t, try("awaited"))
	})
}

func TestASentinelWhoseClockWasSetBackCountsAfterARestart(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	clocks, err := redisproc.NewClocks(t.Context(), t.TempDir())
	if err != nil {
		t.Skip(err)
	}
	clock, err := clocks.New()
	require.NoError(t, err)
	master := redistest.Start(t, 1, redisproc.Options{})[0]
	monitor := "sentinel monitor main " + strings.Replace(master.Addr(), ":", " ", 1) + " 1\n"
	sentinel := redistest.Start(t, 1, redisproc.Options{Clock: clock, Sentinel: monitor})[0]
	nodes, err := redlock.ParseNodes("redis+sentinel://" + sentinel.Addr() + "/main")
	require.NoError(t, err)
	watch := locktest.NodesOf(locktest.OverRealGroup(t, nodes, silently)).Groups[0]

	require.NoError(t, clock.Set(-time.Hour, 1))
	require.Eventually(t, func() bool {
		_, err := watch.Master(0)
		return err != nil && strings.Contains(err.Error(), "so restart this sentinel")
	}, redisproc.Patience, 10*time.Millisecond)

	require.NoError(t, sentinel.Restart(t.Context(), false))
	require.Eventually(t, func() bool {
		_, err := watch.Master(0)
		return err == nil
	}, redisproc.Patience, 10*time.Millisecond)
}
