package guards_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// havoc breaks one node after another, at most a minority at a time, and mends it.
func havoc(ctx context.Context, rnd *rand.Rand, mems []*memnode.Node) {
	for ctx.Err() == nil {
		n := mems[rnd.IntN(len(mems))]
		time.Sleep(time.Duration(rnd.IntN(1500)) * time.Millisecond)
		long := time.Duration(rnd.IntN(1500)) * time.Millisecond

		switch rnd.IntN(6) {
		case 0:
			n.Kill()
			time.Sleep(long)
			n.Start()
		case 1:
			n.Forget()
		case 2:
			n.Hang()
			time.Sleep(long)
			n.Resume()
		case 3:
			n.Delay(long / 10)
			time.Sleep(long)
			n.Delay(0)
		case 4:
			n.LoseReplies(true)
			time.Sleep(long)
			n.LoseReplies(false)
		case 5:
			n.Flush()
		}

		time.Sleep(seal.Quarantine(time.Second)) // or the next fault would meet this node's quarantine
	}
}

// sharing is what a run of random readers and writers came to.
type sharing struct {
	mu            sync.Mutex
	live          []given
	forgot        bool // all nodes have, in this seed
	reads, writes int  // since then
	violation     string
}

type given struct {
	lease  *redlock.Lease
	writes bool
}

// granted takes a grant, and looks whether another one excludes it.
func (s *sharing) granted(lease *redlock.Lease, writes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.live = slices.DeleteFunc(s.live, func(g given) bool { return g.lease.Err() != nil })
	for _, g := range s.live {
		if writes || g.writes {
			s.violation = fmt.Sprintf("granted (writer: %v) while another (writer: %v) has it for %v", writes, g.writes, time.Until(g.lease.Until()))
		}
	}
	s.live = append(s.live, given{lease, writes})
	switch {
	case !s.forgot:
	case writes:
		s.writes++
	default:
		s.reads++
	}
}

// client reads and writes at random, until ctx ends. One in ten dies with its lease.
func (s *sharing) client(ctx context.Context, rnd *rand.Rand, l *redlock.Locker) {
	for ctx.Err() == nil {
		acquire, writer := l.AcquireShared, rnd.IntN(3) == 0
		if writer {
			acquire = l.Acquire
		}
		opts := []redlock.LockOption{redlock.WithWait(time.Duration(rnd.IntN(3000)) * time.Millisecond)}
		dies := rnd.IntN(10) == 0
		if dies {
			opts = append(opts, redlock.WithoutRenewal())
		}

		lease, err := acquire(ctx, "x", opts...)
		if err != nil {
			continue
		}

		s.granted(lease, writer)
		time.Sleep(time.Duration(rnd.IntN(600)) * time.Millisecond)
		if !dies {
			_ = lease.Release(ctx)
		}
	}
}

// forgetTogether has all nodes lose their data at once, now and then, so that only the quarantine keeps a second
// holder out. One node's loss matters only to a lease with a bare majority, and such leases are rare.
func (s *sharing) forgetTogether(ctx context.Context, rnd *rand.Rand, mems []*memnode.Node) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(10_000+rnd.IntN(10_000)) * time.Millisecond):
		}
		for _, n := range mems {
			n.Forget()
		}
		s.mu.Lock()
		s.forgot = true
		s.mu.Unlock()
	}
}

// share plays seeds, and stops at the first violation.
func share(t *testing.T, seeds uint64) (s *sharing) {
	s = &sharing{}
	for seed := range seeds {
		s.forgot = false
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3 + 2*int(seed%2))
			opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler))}
			require.NoError(t, locktest.OverMem(t, mems, opts...).InitForce(t.Context()))

			ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
			defer cancel()
			var wg sync.WaitGroup
			for i := range uint64(5) {
				l := locktest.OverMem(t, mems, opts...)
				wg.Go(func() { s.client(ctx, rand.New(rand.NewPCG(seed, i)), l) })
			}
			wg.Go(func() { havoc(ctx, rand.New(rand.NewPCG(seed, 99)), mems) })
			wg.Go(func() { s.forgetTogether(ctx, rand.New(rand.NewPCG(seed, 98)), mems) })
			wg.Wait()
		})

		if s.violation != "" {
			return s
		}
	}
	return s
}

// TestNoWriterWithReaders is random readers and writers of one name while nodes fail, and all of them forget: as
// long as anybody may rely on a lease, nobody has one that excludes it. And both kinds go on getting the lock.
func TestNoWriterWithReaders(t *testing.T) {
	testmain.Long(t)
	s := share(t, 6)
	require.Empty(t, s.violation)
	require.Greater(t, s.reads, 100)
	require.Greater(t, s.writes, 20)
}

// starved counts how often a writer waited in vain for 10 s, while readers came and
// overlapped for a minute and nodes failed.
func starved(t *testing.T, nodes int) (writes, vain int) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(nodes)
		opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler))}
		readers, writer := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, readers.InitForce(t.Context()))

		stop := locktest.StartReaders(t, readers)
		defer stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { havoc(ctx, rand.New(rand.NewPCG(uint64(nodes), 7)), mems) })

		for ctx.Err() == nil {
			lease, err := writer.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
			if err != nil {
				vain++
				continue
			}
			writes++
			time.Sleep(100 * time.Millisecond)
			_ = lease.Release(t.Context()) // a node may be gone
			time.Sleep(500 * time.Millisecond)
		}
	})
	return writes, vain
}

// A writer's entry in the queue keeps new readers out until it had its turn.
func TestNoWriterIsStarvedUnderFaults(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		writes, vain := starved(t, nodes)
		t.Logf("%d nodes: %d writes", nodes, writes)
		require.Zero(t, vain)
		require.Greater(t, writes, 10)
	}
}

func scenarioReadersPass(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) (violation string) {
		stop := locktest.StartReaders(t, a)
		defer stop()
		time.Sleep(time.Second)
		writer, err := b.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
		if err != nil {
			return "a writer was starved by readers"
		}
		require.NoError(t, writer.Release(t.Context()))
		return ""
	})
}

func scenarioJoinsReaders(t *testing.T) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		a := locktest.OverMem(t, mems)
		require.NoError(t, a.InitForce(t.Context()))
		reader, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		writer, err := locktest.OverMem(t, mems).TryAcquire(t.Context(), "x")
		if err == nil && writer.Err() == nil && reader.Err() == nil {
			violation = "a writer and a reader had the name"
		}
	})
	return violation
}

func scenarioUpgrades(t *testing.T) string {
	return locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		mine, err := a.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		other, err := b.AcquireShared(t.Context(), "x")
		require.NoError(t, err)
		_, err = a.Acquire(mine.Context(), "x", redlock.WithReentry(), redlock.WithWait(0))
		if err == nil && other.Err() == nil {
			return "who only reads was given the name to write, beside another reader"
		}
		return ""
	})
}
