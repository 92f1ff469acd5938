package nodes_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Hosts that are set up together call Init together. Whoever is first, all of them succeed,
// and locks can be had at once.
func TestSeveralInitsAtOnceSucceed(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 11))
			mems := locktest.MemNodes(3 + 2*int(seed%2))
			for _, m := range mems {
				m.Delay(time.Duration(rnd.IntN(20)) * time.Millisecond)
			}

			var hosts sync.WaitGroup
			for i := range 12 {
				l, late := locktest.OverMem(t, mems), time.Duration(rnd.IntN(30))*time.Millisecond
				hosts.Go(func() {
					time.Sleep(late)
					assert.NoError(t, l.Init(t.Context()), "seed %d, host %d", seed, i)
					assert.NoError(t, l.Do(t.Context(), fmt.Sprint("x", i), func(context.Context) error { return nil }, redlock.WithWait(time.Second)), "seed %d, host %d", seed, i)
				})
			}
			hosts.Wait()
		})
	}
}

// If only some nodes have a seal, Init waits a moment for another Init to seal the rest, and then fails.
func TestInit_WaitsOnlyBrieflyForAConcurrentInit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		mems[1].Forget()

		begin := time.Now()
		require.ErrorIs(t, locktest.OverMem(t, mems).Init(t.Context()), redlock.ErrQuarantined)
		require.Less(t, time.Since(begin), change.ConcurrentInitWait+100*time.Millisecond)
	})
}

// Init needs every node, and asks one again that had a slow moment; one that stays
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
				l := locktest.OverMem(t, mems, redlock.WithNodeTimeout(c.timeout), redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute))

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

func TestInitWarnsOfAServerThatHasJustStarted(t *testing.T) {
	for name, c := range map[string]struct {
		uptime time.Duration
		opts   []redlock.Option
		warns  bool
	}{
		// The quarantine of the default max TTL is 12.1 s.
		"within the quarantine": {12 * time.Second, nil, true},
		"after it":              {13 * time.Second, nil, false},
		"within a longer one":   {time.Minute, []redlock.Option{redlock.WithMaxTTL(time.Minute)}, true},
		"best effort":           {0, []redlock.Option{redlock.WithBestEffort()}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				mems[1].Kill()
				mems[1].Start()
				time.Sleep(c.uptime)

				logOfInit := func() string {
					var log bytes.Buffer
					l, err := redlock.New(locktest.NodesAt(mems, 0, 1, 2), append(c.opts, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))...)
					require.NoError(t, err)
					require.NoError(t, l.Init(t.Context()))
					require.NoError(t, l.Close())
					return log.String()
				}

				if c.warns {
					require.Regexp(t, `has just started.* nodes=\[mem1\] `, logOfInit(), "the others know that they are new")
				}
				require.Empty(t, logOfInit())
			})
		})
	}
}
