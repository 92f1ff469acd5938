package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is about reading all keys of the servers. An in-memory node has ten keys to a page.

// withPages returns a Locker over one node with ten pages of keys that match "k*". It calls before ahead of each
// page, with the page's number from 1 on; an error breaks the connection.
func withPages(t *testing.T, before func(page int, mem *memnode.Node) error) (l *redlock.Locker, pages *atomic.Int32) {
	mems, pages := locktest.InitialisedNodes(t, 1), new(atomic.Int32)
	for i := range 100 {
		mems[0].Put(fmt.Sprintf("k%03d", i), "v", 0)
	}
	return locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if calls[0].Op == backend.Keys {
			if err := before(int(pages.Add(1)), mems[0]); err != nil {
				return err
			}
		}
		return next(calls, replies)
	}), pages
}

// scanned returns the keys that a scan finds, in their order, and the votes' failures.
func scanned(ctx context.Context, t *testing.T, l *redlock.Locker, glob string) (keys []string, failed []error) {
	failed, err := locktest.NodesOf(l).Scan(ctx, nodeset.Search{Glob: glob, Found: func(_ *node.Voter, key string) error {
		keys = append(keys, key)
		return nil
	}})
	require.NoError(t, err)
	return keys, failed
}

// A scan finds every key despite timeouts, a broken connection, a restart or replaced data, though some keys twice. A
// fault that lasts is reported as the node's failure.
func TestScanOutlastsFaults(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(page int, mem *memnode.Node) error
		keys  int    // that are found, with those that come twice
		fails string // "" for a complete scan
	}{
		// The node has 100 keys, of which 30 come before page 4.
		"every other page times out": {keys: 100, fault: func(page int, _ *memnode.Node) error {
			if page%2 == 1 {
				return nil
			}
			time.Sleep(nodeset.RetryFor / 2)
			return os.ErrDeadlineExceeded
		}},
		"the connection breaks":                               {keys: 100, fault: aheadOf(4, (*memnode.Node).Reset)},
		"the server restarts":                                 {keys: 130, fault: aheadOf(4, func(m *memnode.Node) { m.Kill(); m.Start() })},
		"the server gets another's keys under the connection": {keys: 200, fault: aheadOf(4, func(m *memnode.Node) { m.Restore(m.Snapshot()) })},
		"the server becomes a replica":                        {keys: 30, fails: "it is a replica", fault: aheadOf(4, func(m *memnode.Node) { m.Demote(); m.Reset() })},
		"the server hangs":                                    {keys: 30, fails: "no answer", fault: aheadOf(4, (*memnode.Node).Hang)},
		"the server refuses":                                  {keys: 30, fails: "BUSY", fault: aheadOf(4, func(m *memnode.Node) { m.Refuse(backend.Keys, errors.New("BUSY")) })},
		"the server restarts again and again": {keys: 40, fails: "EOF", fault: func(page int, m *memnode.Node) error {
			if page%2 == 1 {
				return nil
			}
			m.Kill()
			m.Start()
			return io.EOF
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := withPages(t, c.fault)
				keys, failed := scanned(t.Context(), t, l, "k*")

				require.Len(t, keys, c.keys)
				if c.fails == "" {
					require.NoError(t, failed[0])
					require.Len(t, slices.Compact(slices.Sorted(slices.Values(keys))), 100)
				} else {
					require.ErrorContains(t, failed[0], c.fails)
				}
			})
		})
	}
}

// aheadOf does something to the node ahead of one page.
func aheadOf(page int, do func(*memnode.Node)) func(int, *memnode.Node) error {
	return func(now int, mem *memnode.Node) error {
		if now == page {
			do(mem)
		}
		return nil
	}
}

// A node that has served is tried again if the scan's very first request is slow, and not if it is gone.
func TestScan_RetriesASlowNodeButNoDeadOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		var stalled atomic.Bool
		l := locktest.Through(t, mems, func(i int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if i == 0 && calls[0].Op == backend.Identify && !stalled.Swap(true) {
				time.Sleep(nodeset.RetryFor / 2) // the scan gives up before the connection does
			}
			return next(calls, replies)
		})
		require.NoError(t, l.Health(t.Context()).Err())
		synctest.Wait()

		mems[1].Kill()
		mems[2].Hang()
		time.AfterFunc(nodeset.RetryFor/2, mems[2].Resume)

		began := time.Now()
		_, failed := scanned(t.Context(), t, l, "*")
		require.Less(t, time.Since(began), nodeset.RetryFor)
		require.NoError(t, failed[0])
		require.ErrorIs(t, failed[1], syscall.ECONNREFUSED)
		require.NoError(t, failed[2])
	})
}

// A server that does not tell which it is may be another one on each connection.
func TestScan_StartsOverOnAServerWithoutAnID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		for i := range 30 {
			mems[0].Put(fmt.Sprint("k", i), "v", 0)
		}
		var asked [backend.Ops]atomic.Int32
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			op := calls[0].Op
			if n := asked[op].Add(1); op == backend.Identify && n == 1 || op == backend.Keys && n == 2 {
				return os.ErrDeadlineExceeded
			}
			err := next(calls, replies)
			if op == backend.Identify {
				replies[0].Replid, replies[0].Facts = "", &backend.Facts{}
			}
			return err
		})
		require.NoError(t, l.Health(t.Context()).Err())

		keys, failed := scanned(t.Context(), t, l, "k*")
		require.NoError(t, failed[0])
		require.Len(t, keys, 10+30, "the first page, and then all keys from the start")
	})
}

func TestScanDoesNotWaitForANodeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[1].Kill()
		mems[2].Hang()
		began := time.Now()
		_, failed := scanned(t.Context(), t, locktest.OverMem(t, mems, locktest.NoLog), "*")
		require.Less(t, time.Since(began), nodeset.RetryFor)
		require.NoError(t, failed[0])
		require.ErrorIs(t, failed[1], syscall.ECONNREFUSED)
		require.ErrorContains(t, failed[2], "no answer within the node timeout")
	})
}

// A server has as much time for others as it works for the scan. The time on the wire is part of that.
func TestScanRestsBetweenPages(t *testing.T) {
	const work = 5 * time.Millisecond
	for trip, want := range map[time.Duration]time.Duration{0: 2 * work, 2 * time.Millisecond: 2 * work, 50 * time.Millisecond: 55 * time.Millisecond} {
		t.Run("a round trip of "+trip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var starts []time.Time
				l, _ := withPages(t, func(page int, mem *memnode.Node) error {
					if starts = append(starts, time.Now()); page == 1 {
						mem.Delay(trip)
						mem.Reset() // the next connection measures the round trip
					}
					time.Sleep(work)
					return nil
				})
				scanned(t.Context(), t, l, "k*")
				require.Equal(t, want, starts[len(starts)-1].Sub(starts[len(starts)-2]))
			})
		})
	}
}

// A page that takes longer than a lease lives holds up no renewal.
func TestScanDelaysNoRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := withPages(t, func(int, *memnode.Node) error {
			time.Sleep(15 * time.Second)
			return nil
		})
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		keys, _ := scanned(t.Context(), t, l, "k*")
		require.Len(t, keys, 100)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestScanTellsItsProgressAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var before func()
		l, pages := withPages(t, func(int, *memnode.Node) error {
			before()
			return nil
		})
		scan := func(ctx context.Context, found error) error {
			pages.Store(0)
			_, err := locktest.NodesOf(l).Scan(ctx, nodeset.Search{Glob: "k*", Found: func(*node.Voter, string) error { return found }})
			return err
		}
		var told []nodeset.Progress
		before = func() {}
		require.NoError(t, scan(nodeset.WithProgress(t.Context(), func(p nodeset.Progress) { told = append(told, p) }), nil))
		require.Len(t, told, 10+1, "one for each page, and one at the end")
		require.Equal(t, []nodeset.Progress{{Keys: 10 * backend.PageKeys}, {Keys: 10 * backend.PageKeys, Done: true}}, told[9:])

		before = func() { time.Sleep(time.Second) }
		require.ErrorIs(t, scan(t.Context(), io.EOF), io.EOF)
		require.EqualValues(t, 1, pages.Load())
		ctx, stop := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer stop()
		require.ErrorIs(t, scan(ctx, nil), context.DeadlineExceeded)
		time.AfterFunc(1500*time.Millisecond, func() { _ = l.Close() })
		require.ErrorIs(t, scan(t.Context(), nil), redlock.ErrClosed)
		synctest.Wait()
	})
}

// A scan that Close cuts short ends with ErrClosed, also while Close waits for a node that is still connecting.
func TestScanDuringASlowClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[2].Hang()
		l := locktest.OverMem(t, mems, locktest.NoLog)
		locktest.StopListWatch(l)
		_, err := l.TryAcquire(t.Context(), "job") // only a Locker that locks waits for its nodes
		require.NoError(t, err)
		mems[0].Delay(2 * time.Millisecond)
		closed := make(chan error)
		time.AfterFunc(time.Millisecond, func() { closed <- l.Close() })
		_, err = locktest.NodesOf(l).Scan(t.Context(), nodeset.Search{Glob: "k*", Found: func(*node.Voter, string) error { return nil }})
		require.NoError(t, <-closed)
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

// A scan of a Cluster finds each key once, at its own bucket. A master that refuses fails only its vote, and slots that
// move during the scan are reported.
func TestScanOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 4)
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		set, tags := locktest.NodesOf(l), cluster.BucketTags()
		for i, mem := range f.Mems {
			for _, k := range f.Those(i) {
				mem.Put(fmt.Sprint(tags[k], "k", k), "v", 0)
				mem.Put(tags[k]+"other:{x}k", "v", 0)
			}
			mem.Put("{bx}k", "v", 0)
		}
		keys := 0
		failed, err := set.Scan(t.Context(), nodeset.Search{Glob: "k*", Found: func(at *node.Voter, key string) error {
			if keys++; key != fmt.Sprint("k", at.Config().SealIndex) {
				return errors.New(key + " at " + at.Config().Name)
			}
			return nil
		}})
		require.NoError(t, errors.Join(append(failed, err)...))
		require.Equal(t, cluster.Buckets, keys, "each master is read once")

		f.Mems[3].Refuse(backend.Keys, errors.New("BUSY"))
		_, failed = scanned(t.Context(), t, l, "k*")
		require.NoError(t, errors.Join(failed[:2]...))
		require.EqualError(t, failed[2], "BUSY")
		f.Mems[3].Refuse(backend.Keys, nil)

		for i := range 1500 { // the scan outlasts what the Locker knows of the masters
			f.Mems[0].Put(fmt.Sprint(tags[0], "k-", i), "v", 0)
		}
		f.Mems[0].Delay(50 * time.Millisecond)
		time.AfterFunc(time.Second, func() { f.Give([]int{1}, 1, 9) })
		_, failed = scanned(t.Context(), t, l, "k*")
		require.ErrorContains(t, failed[0], "slots have moved")
	})
}

// Each command reads the keys once, and that of an exact name not at all.
func TestScan_RunsAtMostOncePerCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems, walks := locktest.MemNodes(1), new(atomic.Int32)
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if calls[0].Op == backend.Keys && calls[0].Value == "" {
				walks.Add(1)
			}
			return next(calls, replies)
		})

		require.NoError(t, l.Init(t.Context()))
		require.Zero(t, walks.Swap(0))

		require.True(t, l.Check(t.Context())[0].OK)
		require.EqualValues(t, 1, walks.Swap(0))

		// A pattern with a wildcard costs one scan, and an escaped wildcard none.
		require.NoError(t, l.Do(t.Context(), "job*", func(ctx context.Context) error {
			for pattern, want := range map[string]int32{"j*": 1, "job?": 1, `job\*`: 0} {
				held, err := l.Held(ctx, pattern)
				require.NoError(t, err)
				require.Len(t, held, 1)
				require.Equal(t, want, walks.Swap(0), pattern)
				jobs, err := l.Jobs(ctx, pattern)
				require.NoError(t, err)
				require.Len(t, jobs, 1)
				require.Equal(t, want, walks.Swap(0), pattern)
			}
			return nil
		}, redlock.WithOncePer(time.Hour)))

		mems[0].Kill()
		_, err := l.Held(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// A scan that reaches its limit keeps what it has found, says that it stopped, and concludes nothing from what it lacks.
func TestScanOfCheckHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, pages := withPages(t, func(_ int, mem *memnode.Node) error {
			for i := range 100 { // so that the first pages have other seals, and the last has ours
				mem.Put(fmt.Sprintf("%sa%03d:", backend.SealPrefix, i), "v", 0)
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		})
		all := nodeset.CommandAPIOf(l).Check(t.Context(), 0)[0]
		require.Len(t, all.OtherPrefixes, 100)
		require.Empty(t, found(all, redlock.Warning))
		whole := pages.Swap(0)

		part := nodeset.CommandAPIOf(l).Check(t.Context(), time.Duration(whole)*30*time.Millisecond)[0]
		require.Less(t, pages.Load(), whole)
		require.True(t, part.OK)
		require.NotEmpty(t, part.OtherPrefixes)
		require.Contains(t, found(part, redlock.Warning), "not checked: the seals of other prefixes: the scan of its keys was stopped")
		require.NotContains(t, found(part, redlock.Warning), "and not for")
	})
}

// On a fast server the pause between two pages is zero. It must still end the scan when its caller has gone.
func TestAZeroPauseNoticesCancellationAndClose(t *testing.T) {
	open, closed := &nodeset.Set{Closed: make(chan struct{})}, &nodeset.Set{Closed: make(chan struct{})}
	close(closed.Closed)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 50 { // a select between ready cases would choose at random
		require.True(t, open.Pause(t.Context(), 0))
		require.False(t, open.Pause(ended, 0))
		require.False(t, closed.Pause(t.Context(), -time.Second))
	}
}
