package nodes_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// sealedNow calls Seal, which has to succeed, and returns which nodes got a seal.
func sealedNow(t *testing.T, l *redlock.Locker, wait time.Duration) (sealed []bool) {
	t.Helper()
	reports, err := l.Seal(t.Context(), wait)
	require.NoError(t, err)
	for _, r := range reports {
		sealed = append(sealed, r.Sealed)
	}
	return sealed
}

// A restart at noon costs a job at night no wait. Seal writes no lock, and repeating it prolongs nothing.
func TestSealBeginsTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems, q := locktest.InitialisedNodes(t, 3), seal.Quarantine(locktest.DefaultTTL)
		idle := locktest.OverMem(t, mems)
		require.Equal(t, []bool{false, false, false}, sealedNow(t, idle, 0))
		mems[0].Flush() // its connection stays
		mems[1].Forget()
		require.Equal(t, []bool{true, true, false}, sealedNow(t, idle, 0))
		for _, key := range mems[2].Keys() {
			require.False(t, strings.HasPrefix(key, locktest.DefaultPrefix), key)
		}

		time.Sleep(5 * time.Second)
		reports, err := locktest.OverMem(t, mems).Seal(t.Context(), time.Minute)
		require.NoError(t, err)
		left := reports[0].Quarantine
		require.InDelta(t, (q - 5*time.Second).Seconds(), left.Seconds(), 0.01)
		require.Equal(t, redlock.SealReport{Node: "mem0", Quarantine: left}, reports[0])
		require.Equal(t, redlock.SealReport{Node: "mem2"}, reports[2])
		require.NoError(t, idle.Close())
		time.Sleep(left + 10*time.Millisecond)
		require.Zero(t, locktest.TimeToAcquire(t, locktest.OverMem(t, mems), "nightly"))
	})
}

// A full cache evicts between any two requests, so each new seal is stale by the time it is read.
func TestSealWorksOnAFullCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		evict := func() {
			mems[0].Put("page", "text", time.Hour)
			mems[0].EvictAll()
		}
		evict()
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			time.Sleep(time.Millisecond)
			evict()
			return next(calls, replies)
		}, locktest.NoLog)
		require.Equal(t, []bool{true}, sealedNow(t, l, 0))

		mems[0].Refuse(backend.Seal, errors.New("OOM command not allowed"))
		_, err := l.Seal(t.Context(), 0)
		require.ErrorContains(t, err, "mem0: seal: OOM command not allowed", "an old seal does not count")
	})
}

func TestSealAcceptsASealThatAnEvictionOutdatesDuringTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].SetMaxMemory(1<<20, "volatile-lru")
		var hellos atomic.Int64
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			time.Sleep(time.Millisecond)
			if calls[0].Op == backend.Hello && hellos.Add(-1) == 0 {
				mems[0].Put("page", "text", time.Hour)
				mems[0].EvictAll()
			}
			return next(calls, replies)
		}, locktest.NoLog)
		require.NoError(t, l.Health(t.Context()).Err())

		hellos.Store(2) // Seal reads the nodes twice
		require.Equal(t, []bool{false}, sealedNow(t, l, 0))
		require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrQuarantined)
	})
}

// New nodes look like nodes that have all restarted empty.
func TestSealDoesNotStandInForInitForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := locktest.OverMem(t, locktest.MemNodes(3), locktest.NoLog)
		require.Equal(t, []bool{true, true, true}, sealedNow(t, l, 0))
		require.NoError(t, l.InitForce(t.Context()))
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
	})
}

// With more masters than votes, a lock does not reach every master.
func TestSealReachesEveryBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(5, 5)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).InitForce(t.Context()))
		f.Mems[0].Forget()
		f.Mems[4].Forget()
		require.Equal(t, []bool{true, false, true}, sealedNow(t, locktest.OverFake(t, f.Votes(3)), 0))
		quarantines := 0
		for _, m := range f.Mems {
			quarantines += strings.Count(strings.Join(m.Keys(), " "), backend.QuarantinePrefix)
		}
		require.Equal(t, len(f.Those(0))+len(f.Those(4)), quarantines)
		require.Less(t, quarantines, cluster.Buckets)
		require.Equal(t, []bool{false, false, false}, sealedNow(t, locktest.OverFake(t, f.Votes(3)), 0))
	})
}

// The first Seal after an endpoint has moved to a promoted copy writes a seal, and the next client's Seal writes none.
func TestSealAfterAPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		p.Promote()
		p.Two.Lead(p.Heir)
		require.Equal(t, []bool{true}, sealedNow(t, p.B, 0))
		require.Equal(t, []bool{false}, sealedNow(t, locktest.OverEndpoint(t, p.Two), 0))
	})
}

// Seal waits for what may pass, and no longer than it was told. The other nodes are sealed meanwhile.
func TestSealWaits(t *testing.T) {
	loading, full := errors.New("LOADING Redis is loading the dataset in memory"), errors.New("OOM command not allowed")
	for says, c := range map[string]struct{ begin, end func(*memnode.Node) }{
		"refused":                           {(*memnode.Node).Kill, (*memnode.Node).Start},
		"(wait: the server is loading its ": {func(m *memnode.Node) { m.RefuseAll(loading) }, func(m *memnode.Node) { m.RefuseAll(nil) }},
		"(raise maxmemory":                  {func(m *memnode.Node) { m.Refuse(backend.Seal, full) }, func(m *memnode.Node) { m.Refuse(backend.Seal, nil) }},
	} {
		t.Run(says, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				mems[0].Forget()
				mems[1].Forget()
				c.begin(mems[1])
				l, began := locktest.OverMem(t, mems, locktest.NoLog), time.Now()
				reports, err := l.Seal(t.Context(), 3*time.Second)
				require.InDelta(t, 3, time.Since(began).Seconds(), 0.1)
				require.ErrorContains(t, err, "mem1: seal: ")
				require.ErrorContains(t, reports[1].Err, says)
				require.True(t, reports[0].Sealed && !reports[1].Sealed)

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err = l.Seal(ctx, time.Hour)
				require.ErrorIs(t, err, context.DeadlineExceeded)

				began = time.Now()
				time.AfterFunc(5*time.Second, func() { c.end(mems[1]) })
				require.Equal(t, []bool{false, true, false}, sealedNow(t, l, time.Minute))
				require.Less(t, time.Since(began), 7*time.Second)
			})
		})
	}
}

// A node that was out of reach at first, and kept its seal, was not sealed now.
func TestSealFindsNothingToDoAfterAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].RefuseAll(errors.New("BUSY Redis is busy running a script"))
		time.AfterFunc(time.Second, func() { mems[0].RefuseAll(nil) })
		require.Equal(t, []bool{false}, sealedNow(t, locktest.OverMem(t, mems, locktest.NoLog), time.Minute))
	})
}

// Seal writes nothing that a lock would not write.
func TestSeal_WritesNothingThatAnAcquireWouldNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Forget()
		began := time.Now()
		reports, err := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Minute)).Seal(t.Context(), time.Hour)
		require.ErrorAs(t, err, new(*redlock.ConfigError))
		for _, r := range reports {
			require.ErrorIs(t, r.Err, redlock.ErrConfig)
		}
		require.Less(t, time.Since(began), time.Second, "no wait helps")

		mems[1].Forget()
		mems[2].Kill()
		reports, err = locktest.OverMem(t, mems, locktest.NoLog).Seal(t.Context(), 0)
		require.ErrorContains(t, err, "the list may have been replaced")
		require.ErrorContains(t, reports[0].Err, "the list may have been replaced")
		require.Empty(t, mems[0].Keys())
	})
}
