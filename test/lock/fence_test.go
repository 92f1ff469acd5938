package lock_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// fenced runs f in virtual time over nodes whose clocks are apart by what is given.
func fenced(t *testing.T, skew []time.Duration, f func(t *testing.T, mems []*memnode.Node, l *redlock.Locker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(len(skew))
		for i, d := range skew {
			mems[i].SkewClock(d, 1)
		}
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithFencing())
		require.NoError(t, l.Init(t.Context()))
		f(t, mems, l)
	})
}

func TestFence_RisesWhateverTheClocks(t *testing.T) {
	for name, skew := range map[string][]time.Duration{
		"one node": {0}, "three": {0, 0, 0}, "skewed": {0, 300 * time.Millisecond, -300 * time.Millisecond},
		"one far off": {0, time.Hour, 0}, "five": {0, 90 * time.Second, 5, -time.Hour, 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			fenced(t, skew, func(t *testing.T, _ []*memnode.Node, l *redlock.Locker) {
				var last redlock.Fence
				for range 200 {
					f := locktest.GrantedFence(t, l)
					require.Greater(t, f, last)
					require.Less(t, f, redlock.Fence(time.Now().Add(2*time.Second).UnixMicro()))
					last = f
				}
			})
		})
	}
}

func TestFence_NeedsWithFencingAndOutlastsExtend(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, mems []*memnode.Node, _ *redlock.Locker) {
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		require.Zero(t, locktest.GrantedFence(t, l))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithLabel("me"))
		require.NoError(t, err)
		synctest.Wait()
		_, ttl, ok := mems[0].Get("redlock:f:lock:x")
		require.True(t, ok)
		require.Equal(t, time.Hour, ttl)
		was := lease.Fence()
		require.NoError(t, lease.Extend(t.Context(), time.Second))
		require.Equal(t, was, lease.Fence(), "extending does not change it")
		synctest.Wait()
		label, _, _ := mems[0].Get("redlock:l:lock:x")
		require.Equal(t, "me", label)
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestFence_IsASQLValue(t *testing.T) {
	v, err := redlock.Fence(7).Value()
	require.NoError(t, err)
	require.Equal(t, driver.Value(int64(7)), v)
	_, err = redlock.Fence(1 << 53).Value()
	require.ErrorIs(t, err, redlock.ErrConfig)
}

// A grant costs one round trip where the nodes' clocks are alike and none has missed the one
// before: one call to each node, and its closing check.
func TestFence_TakesOneRoundTrip(t *testing.T) {
	fenced(t, []time.Duration{0, 40 * time.Millisecond, -40 * time.Millisecond}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		for i := range 50 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
			before := mems[0].Commands()
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			synctest.Wait()
			if i > 0 { // from here on the clocks are known
				require.Equal(t, 2, mems[0].Commands()-before)
			}
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

// Every hand-over inside the process has a higher number than the one before, and
// the next acquire a higher one than all of them.
func TestFence_RisesWithEachHandOver(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, _ []*memnode.Node, l *redlock.Locker) {
		got := make(chan redlock.Fence, 100)
		done := make(chan error, 30)
		for range 30 {
			go func() {
				done <- l.Do(t.Context(), "x", func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					got <- lease.Fence()
					return nil
				})
			}()
		}
		for range 30 {
			require.NoError(t, <-done)
		}
		last, alike := redlock.Fence(0), 0
		for range 30 {
			f := <-got
			require.Greater(t, f, last)
			if f == last+1 {
				alike++
			}
			last = f
		}
		require.Greater(t, alike, 15, "hand-overs take the numbers of one block")
	})
}

// Clocks of which no majority agrees give no fence; a lock without one they give.
func TestWithFencing_FailsWithErrClockSpread(t *testing.T) {
	fenced(t, []time.Duration{0, time.Minute, -time.Minute}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrClockSpread)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, "its clock is 1m0s behind the median of the nodes, and fencing allows 753ms; set its clock (NTP)")
		synctest.Wait()
		_, _, ok := mems[0].Get("lock:x")
		require.False(t, ok, "the attempt was undone")
		_, err = locktest.OverMem(t, mems, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)).TryAcquire(t.Context(), "plain")
		require.NoError(t, err)
		mems[1].SkewClock(0, 1)
		require.Positive(t, locktest.GrantedFence(t, l))
	})
}

// A counter that is far ahead on one node does not lift the others' for ever.
func TestWithFencing_IgnoresOneCounterFarAhead(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		mems[1].Put("redlock:f:lock:x", "9000000000000000", time.Hour)
		require.Less(t, locktest.GrantedFence(t, l), redlock.Fence(time.Now().Add(time.Minute).UnixMicro()))
		mems[0].Kill()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrClockSpread)
		require.ErrorContains(t, err, "delete redlock:f:lock:x on that node")
		mems[2].Put("redlock:f:lock:x", "no number", time.Hour)
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorContains(t, err, "FENCE the counter redlock:f:lock:x is no number")
	})
}

// A write-back that no majority takes gives the name back.
func TestWithFencing_FreesTheLockWhenTheWriteBackFails(t *testing.T) {
	fenced(t, []time.Duration{0, 0, 0}, func(t *testing.T, mems []*memnode.Node, l *redlock.Locker) {
		for i, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Duration(i+1)*100*time.Millisecond).UnixMicro()), time.Hour)
		}
		for _, n := range mems[:2] {
			n.Refuse(backend.Raise, errors.New("OOM command not allowed"))
		}
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "the fencing token could not be written to a quorum")
		require.ErrorContains(t, err, "OOM")
		synctest.Wait()
		for _, n := range mems {
			_, _, ok := n.Get("lock:x")
			require.False(t, ok)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
		defer cancel()
		for _, n := range mems {
			n.Refuse(backend.Raise, nil)
			n.Delay(20 * time.Millisecond) // the second round does not come to an end
		}
		_, err = l.Acquire(ctx, "x")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// The nodes are retired between the vote and the write-back. The error names that, and not the fence.
func TestWithFencing_NamesNodesRetiredBeforeTheWriteBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		for i, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Duration(i+1)*100*time.Millisecond).UnixMicro()), time.Hour)
		}
		var retiring atomic.Bool
		var retireErr error
		operator, retired := locktest.OverMem(t, mems), make(chan struct{})
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Raise }) {
				if !retiring.Swap(true) {
					retireErr = operator.Retire(t.Context())
					close(retired)
				}
				<-retired
			}
			return next(calls, replies)
		})
		_, err := l.TryAcquire(t.Context(), "x", redlock.WithFencing())
		require.True(t, retiring.Load(), "no write-back: %v", err)
		<-retired
		require.NoError(t, retireErr)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "retired")
	})
}

// On a near node the first grant of a name runs no script for its number. Who comes next, and has not
// seen the name, finds the counter.
func TestWithFencing_RunsNoScriptForANewName_OnRedis(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	a, b := locktest.OverServers(t, servers, redlock.WithFencing()), locktest.OverServers(t, servers, redlock.WithFencing())
	locktest.StopListWatch(a, b) // their look runs a script
	require.NoError(t, a.Init(t.Context()))
	locktest.GrantedFence(t, a, redlock.WithLabel("warm"))
	admin := redistest.Admin(t, servers[0])
	var last redlock.Fence
	for i, l := range []*redlock.Locker{a, b, a, b} {
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
		locktest.SeemNear(l)
		lease, err := l.Acquire(t.Context(), "new")
		require.NoError(t, err)
		stats := admin.Info(t.Context(), "commandstats").Val()
		require.Equal(t, i > 0, strings.Contains(stats, "cmdstat_eval"), "grant %d: %s", i, stats)
		require.Greater(t, lease.Fence(), last)
		last = lease.Fence()
		require.NoError(t, lease.Release(t.Context()))
	}
}

// spiedDialer shows every call to spy.
type spiedDialer struct {
	backend.Dialer
	spy func(*backend.Call)
}

func (d spiedDialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(ctx, timeout)
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		for i := range calls {
			d.spy(&calls[i])
		}
		return next(calls, replies)
	}), err
}

// A far node is asked by the script at once, so a counter that another Locker has made costs no second round trip.
func TestWithFencing_RunsTheScriptAtOnceOnAFarNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := locktest.InitialisedNodes(t, 1)[0]
		for _, trip := range []time.Duration{node.NearLink, 2 * node.NearLink} {
			mem.Delay(trip)
			var guessed atomic.Bool
			l, err := redlock.New([]redlock.Node{redlock.NodeOver(spiedDialer{mem.Dialer(), func(c *backend.Call) {
				guessed.CompareAndSwap(false, c.Fresh || c.Known > 0)
			}})}, redlock.WithFencing())
			require.NoError(t, err)
			for range 3 {
				locktest.GrantedFence(t, l)
			}
			require.Equal(t, trip == node.NearLink, guessed.Load(), "at %v", trip)
			require.NoError(t, l.Close())
		}
	})
}

// Who has a name again and again has it by numbers of one block, and only each ninth time by the
// script.
func TestFence_ComesFromOneBlockForRepeatedAcquires(t *testing.T) {
	require.Empty(t, locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		var all []redlock.Fence
		ends := make(map[string]int)
		for range 3 * protocol.FenceBlock {
			all = append(all, locktest.GrantedFence(t, a))
			synctest.Wait() // the slowest node may not have answered
			end, _, _ := mems[0].Get("redlock:f:lock:x")
			ends[end]++
		}
		for i := range all[1:] {
			require.Greater(t, all[i+1], all[i])
		}
		delete(ends, "") // where the others were faster, the first grant went without this node
		require.Len(t, ends, 3)
		return ""
	}, redlock.WithFencing()))
}

// A node that knows nothing of the block answers by its clock, which is then far ahead of the
// block's end. All three have to count.
func TestFence_RisesBesideANodeThatMissedTheBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(10*time.Second), redlock.WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		first := locktest.GrantedFence(t, l)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		mems[3].Kill()
		mems[4].Kill()
		time.Sleep(seal.Quarantine(10*time.Second)/2 - 100*time.Millisecond)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), first)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// One counter that is far ahead has no say, also where most of the others show an old end.
func TestFence_RisesBesideACounterFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		oom := errors.New("OOM command not allowed")
		l := locktest.OverMem(t, mems, redlock.WithMaxTTL(10*time.Second), redlock.WithFencing())
		require.NoError(t, l.Init(t.Context()))
		mems[2].Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		mems[3].Refuse(backend.Acquire, oom)
		first := locktest.GrantedFence(t, l)
		synctest.Wait()
		mems[3].Refuse(backend.Acquire, nil)
		mems[4].Refuse(backend.Acquire, oom)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.Greater(t, lease.Fence(), first)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// The counters are ahead of the clocks, and a third node has a number that lies in the block: of an
// attempt that reached it alone. Its next block must begin behind the numbers that were used.
func TestFence_RisesPastAnOverlappingBlock(t *testing.T) {
	require.Empty(t, locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		away := func(err error, nodes ...int) {
			for _, i := range nodes {
				mems[i].Refuse(backend.Acquire, err)
			}
		}
		oom := errors.New("OOM command not allowed")
		for _, n := range mems {
			n.Put("redlock:f:lock:x", fmt.Sprint(time.Now().Add(500*time.Millisecond).UnixMicro()), time.Hour)
		}
		away(oom, 0, 1)
		before, _, _ := mems[2].Get("redlock:f:lock:x")
		for now := before; now == before; now, _, _ = mems[2].Get("redlock:f:lock:x") {
			_, err := b.AcquireAll(t.Context(), []string{"x", "y"}, redlock.WithWait(0)) // takes one number
			require.Error(t, err)
			synctest.Wait()
		}
		away(nil, 0, 1)
		away(oom, 2)
		var last redlock.Fence
		for range 5 {
			last = locktest.GrantedFence(t, a)
		}
		away(nil, 2)
		away(oom, 0)
		require.Greater(t, locktest.GrantedFence(t, a), last)
		return ""
	}, redlock.WithFencing()))
}

// The votes are asked for in time, and come when a node that lost a grant votes again.
func TestFence_RisesWhenTheVotesOutlastAQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		opts := []redlock.Option{redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(time.Minute), redlock.WithFencing()}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		warm := func(l *redlock.Locker) { _ = l.Do(t.Context(), "warm", func(context.Context) error { return nil }) }
		warm(a)
		warm(b)
		locktest.GrantedFence(t, a)
		synctest.Wait()
		copied := mems[0].Snapshot()
		mems[2].Refuse(backend.Acquire, errors.New("OOM command not allowed"))
		second := locktest.GrantedFence(t, b)
		synctest.Wait()
		mems[0].Restore(copied)
		mems[2].Refuse(backend.Acquire, nil)
		warm(b)
		synctest.Wait()
		q := seal.Quarantine(time.Minute)
		time.Sleep(q/2 - time.Second)
		mems[1].Kill()
		mems[0].Hang()
		mems[2].Hang()
		time.AfterFunc(q/2+2*time.Second, func() { mems[0].Resume(); mems[2].Resume() })
		if lease, err := a.TryAcquire(t.Context(), "x"); err == nil {
			require.Greater(t, lease.Fence(), second)
		}
	})
}

// A process whose lease began inside a block leaves the name to others no later than any.
func TestWithFencing_KeepsTheLimitOfHandOvers(t *testing.T) {
	for before := range 4 {
		require.Empty(t, locktest.Scenario(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
			for range before {
				locktest.GrantedFence(t, a)
			}
			who := make(chan string, 100)
			run := func(l *redlock.Locker, name string) {
				lease, err := l.Acquire(t.Context(), "x")
				if err != nil {
					return
				}
				who <- name
				time.Sleep(5 * time.Millisecond)
				_ = lease.Release(t.Context())
			}
			first, err := a.Acquire(t.Context(), "x")
			require.NoError(t, err)
			for range 40 {
				go run(a, "a")
			}
			synctest.Wait()
			go run(b, "b")
			time.Sleep(20 * time.Millisecond)
			require.NoError(t, first.Release(t.Context()))
			time.Sleep(time.Second)
			for in := 0; ; in++ {
				if name := <-who; name == "b" {
					require.LessOrEqual(t, in, protocol.MaxHandOvers, "before %d", before)
					return ""
				}
			}
		}, redlock.WithFencing()))
	}
}
