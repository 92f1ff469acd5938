package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Hosts that are set up together prepare the nodes together. Whoever is first, all of them succeed,
// and locks can be had at once.
func TestSeveralInitsAtOnceSucceed(t *testing.T) {
	for seed := range uint64(40) {
		prepare := (*redlock.Locker).Init
		if seed >= 20 {
			prepare = (*redlock.Locker).InitForce
		}

		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 11))
			mems := locktest.MemNodes(3 + 2*int(seed%2))
			for _, m := range mems {
				m.Delay(time.Duration(rnd.IntN(20)) * time.Millisecond)
			}

			var hosts sync.WaitGroup
			for i := range 12 {
				l, late := locktest.OverMem(t, mems, locktest.NoLog), time.Duration(rnd.IntN(30))*time.Millisecond
				hosts.Go(func() {
					time.Sleep(late)
					assert.NoError(t, prepare(l, t.Context()), "seed %d, host %d", seed, i)
					assert.NoError(t, l.Do(t.Context(), fmt.Sprint("x", i), func(context.Context) error { return nil }, redlock.WithWait(time.Second)), "seed %d, host %d", seed, i)
				})
			}
			hosts.Wait()
		})
	}
}

// If only some nodes have a seal, InitForce waits a moment for another call to seal the rest, and then fails.
func TestInitForce_WaitsOnlyBrieflyForAConcurrentInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.InitForce(t.Context()))
		mems[1].Forget()

		begin := time.Now()
		require.ErrorIs(t, locktest.OverMem(t, mems, locktest.NoLog).InitForce(t.Context()), redlock.ErrQuarantined)
		require.Less(t, time.Since(begin), change.ConcurrentInitWait+100*time.Millisecond)
	})
}

// On new nodes Init needs every one, and asks one again that had a slow moment; one that stays
// silent ends it in a bounded time, with nothing written anywhere.
func TestInitAsksASlowNodeAgain(t *testing.T) {
	for name, c := range map[string]struct {
		timeout, hangs time.Duration
		fails          bool
	}{
		"slow":                     {timeout: 200 * time.Millisecond, hangs: 600 * time.Millisecond},
		"slow, with long timeouts": {timeout: 3 * time.Second, hangs: 4 * time.Second},
		"silent":                   {timeout: 200 * time.Millisecond, hangs: time.Hour, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithNodeTimeout(c.timeout), redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute))

				mems[2].Hang()
				stop := time.AfterFunc(c.hangs, mems[2].Resume).Stop
				defer stop()

				begin := time.Now()
				err := l.Init(t.Context())
				if !c.fails {
					require.NoError(t, err)
					return
				}

				require.ErrorAs(t, err, new(*redlock.QuorumError))
				require.ErrorContains(t, err, "needs every node to answer")
				require.LessOrEqual(t, time.Since(begin), nodeset.RetryFor+2*2*c.timeout, "the patience, and a try before and after it")

				for _, m := range mems {
					seal, _, _ := m.Get(locktest.NodesOf(l).Deployment.SealKey)
					require.Empty(t, seal, "%s was sealed", m)
				}
				mems[2].Resume()
			})
		})
	}
}

// The patience for the nodes that are left begins anew with each one that answers.
func TestInitWaitsWhileNodesComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		for i, m := range mems {
			m.Hang()
			time.AfterFunc(time.Duration(i+1)*nodeset.RetryFor*3/4, m.Resume)
		}
		require.NoError(t, locktest.OverMem(t, mems, locktest.NoLog).Init(t.Context()))
	})
}

// The quarantines of the default max TTL.
const (
	shortByDefault = 12100 * time.Millisecond
	longByDefault  = shortByDefault + 12*time.Second
)

// timeInit returns how long Init took.
func timeInit(t *testing.T, l *redlock.Locker) (time.Duration, error) {
	begin := time.Now()
	err := l.Init(t.Context())
	return time.Since(begin), err
}

func logInto(log *strings.Builder) redlock.Option {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(log, nil)))
}

func TestInit_WaitsOnceAndSaysForHowLong(t *testing.T) {
	plain := func() []redlock.Node { return locktest.NodesAt(locktest.MemNodes(3), 0, 1, 2) }
	for name, c := range map[string]struct {
		nodes func() []redlock.Node
		opts  []redlock.Option
		takes time.Duration
	}{
		"servers":     {plain, nil, shortByDefault},
		"cache mode":  {plain, []redlock.Option{redlock.WithCacheMode()}, shortByDefault},
		"best effort": {plain, []redlock.Option{redlock.WithBestEffort()}, 0},
		"a Cluster":   {func() []redlock.Node { return locktest.NewFakeCluster(5, 5).Votes(3) }, nil, longByDefault},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := c.nodes()
				over := func(opts ...redlock.Option) *redlock.Locker {
					return locktest.OverFake(t, nodes, append(opts, redlock.WithMaxTTL(10*time.Second))...)
				}
				var log strings.Builder
				first := over(append(c.opts, logInto(&log))...)

				took, err := timeInit(t, first)
				require.NoError(t, err)
				require.NoError(t, first.Close())
				require.InDelta(t, c.takes, took, float64(200*time.Millisecond))
				if c.takes > 0 {
					require.Equal(t, 1, strings.Count(log.String(), fmt.Sprintf(`left their quarantine" for=%v`, c.takes)), log.String())
				}

				next := over(append(c.opts, locktest.NoLog)...)
				took, err = timeInit(t, next)
				require.NoError(t, err)
				require.Less(t, took, 100*time.Millisecond)
				locksAtOnce(t, next)

				leaked := over(redlock.WithUnsafeTestMode(), locktest.NoLog)
				require.ErrorIs(t, leaked.Init(t.Context()), redlock.ErrSealed, "the deployment counts as real")
			})
		})
	}
}

func TestInit_WaitsOnEachKindOfNode_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	var all sync.WaitGroup
	for scheme, addr := range startFourKinds(t).addrs {
		url := scheme + "://" + addr
		opts := []redlock.Option{redlock.WithKeyPrefix(scheme + ":"), redlock.WithMaxTTL(5 * time.Second), redlock.WithTTL(5 * time.Second)}
		first, next, leaked := overURL(t, url, opts...), overURL(t, url, opts...), overURL(t, url, append(opts, redlock.WithUnsafeTestMode())...)

		all.Go(func() {
			took, err := timeInit(t, first)
			err = errors.Join(err, first.Close())
			inTestMode := leaked.Init(t.Context())
			_, lockErr := next.TryAcquire(t.Context(), "x")

			if assert.NoError(t, errors.Join(err, lockErr), scheme) {
				assert.Greater(t, took, 5*time.Second, scheme)
				assert.ErrorIs(t, inTestMode, redlock.ErrSealed, scheme)
			}
		})
	}
	all.Wait()
}

func TestInit_WaitsForAMinorityInQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Forget()
		l := locktest.OverMem(t, mems, locktest.NoLog)

		require.NoError(t, l.Init(t.Context()))
		require.Equal(t, 3, l.Health(t.Context()).Voting())
	})
}

// A service that calls Init must start whenever it could lock.
func TestInit_NeedsOnlyAQuorumOfNodesInUse(t *testing.T) {
	for name, fault := range map[string]func(*memnode.Node){
		"down": (*memnode.Node).Kill, "silent": (*memnode.Node).Hang, "full": (*memnode.Node).FillMemory, "a replica": (*memnode.Node).Demote,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				fault(mems[0])
				var log strings.Builder
				l := locktest.OverMem(t, mems, logInto(&log))

				took, err := timeInit(t, l)
				require.NoError(t, err)
				require.Less(t, took, shortByDefault/2)
				require.NoError(t, l.Close())
				require.Regexp(t, "locks are granted, but some nodes do not vote.*mem0", log.String())

				fault(mems[1])
				took, err = timeInit(t, locktest.OverMem(t, mems, locktest.NoLog))
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Less(t, took, shortByDefault/2)
			})
		})
	}
}

// The second of five masters has buckets of two votes, but no lock has two votes there.
func TestInit_CountsTheVotesOfEachLockOnACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(5, 5)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).InitForce(t.Context()))

		f.Mems[1].FillMemory()
		require.NoError(t, locktest.OverFake(t, f.Votes(3), locktest.NoLog).Init(t.Context()))

		f.Mems[3].FillMemory()
		require.ErrorIs(t, locktest.OverFake(t, f.Votes(3), locktest.NoLog).Init(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestInit_FailsWithTheCauseAfterOneQuarantine(t *testing.T) {
	for cause, fault := range map[string]func(*memnode.Node){
		"was not enough.*lost its data": (*memnode.Node).Forget,
		"evicted keys.*WithCacheMode": func(m *memnode.Node) {
			m.Put("page", "x", time.Hour)
			m.SetMaxMemory(1<<20, "volatile-lru")
			m.Evict("page")
		},
		"refused": (*memnode.Node).Kill,
	} {
		t.Run(cause, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(1)
				mems[0].SetMaxMemory(1<<20, "volatile-lru")
				time.AfterFunc(shortByDefault/2, func() { fault(mems[0]) })

				took, err := timeInit(t, locktest.OverMem(t, mems, locktest.NoLog))
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Regexp(t, cause, err)
				require.InDelta(t, shortByDefault+nodeset.RetryFor, took, float64(200*time.Millisecond))
			})
		})
	}
}

func TestInit_OutlastsABriefRefusalOfTheSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		mems[0].Refuse(backend.Seal, errors.New("NOREPLICAS Not enough good replicas to write"))
		time.AfterFunc(nodeset.RetryFor/4, func() { mems[0].Refuse(backend.Seal, nil) })

		require.NoError(t, locktest.OverMem(t, mems, locktest.NoLog).Init(t.Context()))
	})
}

func TestInit_EndsWithItsContextAndMayBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const patience = 5 * time.Second
		l := locktest.OverMem(t, locktest.MemNodes(3), locktest.NoLog)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()

		err := l.Init(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		took, err := timeInit(t, l)
		require.NoError(t, err)
		require.InDelta(t, shortByDefault-patience, took, float64(200*time.Millisecond))
	})
}
