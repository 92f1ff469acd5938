package lock_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// P4: the context of Acquire bounds the call, not the lease.
func TestP04_Lease_OutlivesTheContextOfAcquire(t *testing.T) {
	type key struct{}
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, _ *redlocktest.Nodes) {
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "kept"))
		lease, err := l.Acquire(ctx, "x")
		require.NoError(t, err)
		cancel()
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err(), "renewal goes on")
		require.NoError(t, lease.Context().Err())
		require.Equal(t, "kept", lease.Context().Value(key{}))
		require.NoError(t, lease.Release(ctx), "a release under a cancelled context works")
	})
}

func TestP04_Lease_ExpiresOnceItIsUnreachable(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 3, redlock.WithMaxTTL(time.Second), redlock.WithTTL(300*time.Millisecond))
	func() {
		_, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
	}()
	require.Eventually(t, func() bool {
		runtime.GC()
		_, _, ok := nodes.At(0).Get("lock:x")
		return !ok
	}, 10*time.Second, 50*time.Millisecond, "the lease is still renewed, although nobody can release it")
}

// P4: a program that keeps nothing of its lease but a function to be told of the end holds
// the name until then, and is told.
func TestP04_Lease_StaysWhileItsEndIsAwaited(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		told := make(chan struct{})
		func() {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			context.AfterFunc(lease.Context(), func() { close(told) })
		}()
		for range 5 {
			runtime.GC()
			time.Sleep(5 * time.Second)
		}
		select {
		case <-told:
			t.Fatal("a lease ended on whose end somebody relies")
		default:
		}
		synctest.Wait()
		for i := range 3 {
			nodes.At(i).Delete("lock:x")
		}
		<-told
	})
}

// P6: the Context is done no later than Until, whatever the network does.
func TestP06_Context_EndsBeforeUntil(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(n *redlocktest.Node)
	}{
		{"hung", (*redlocktest.Node).Hang},
		{"dead", (*redlocktest.Node).Kill},
		{"answers lost", func(n *redlocktest.Node) { n.LoseReplies(true) }},
		{"answers late", func(n *redlocktest.Node) { n.Delay(time.Minute) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
				lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second))
				require.NoError(t, err)
				time.Sleep(700 * time.Millisecond) // two renewals
				for i := range 3 {
					c.fault(nodes.At(i))
				}
				<-lease.Context().Done()
				require.False(t, time.Now().After(lease.Until()), "done at %v, valid until %v", time.Now(), lease.Until())
				require.LessOrEqual(t, time.Until(lease.Until()), 50*time.Millisecond, "not needlessly early")
				require.ErrorIs(t, lease.Err(), redlock.ErrLost)
				lost, ok := errors.AsType[*redlock.LostError](context.Cause(lease.Context()))
				require.True(t, ok)
				require.Equal(t, redlock.LostNoQuorum, lost.Reason)
				require.Equal(t, lease.Until(), lost.Until)
				for i := range 3 {
					nodes.At(i).Resume()
					nodes.At(i).LoseReplies(false)
					nodes.At(i).Delay(0)
				}
			})
		})
	}
}

// lateClock is the bubble's clock whose timers come far too late.
type lateClock struct{ late time.Duration }

func (*lateClock) Now() time.Time { return time.Now() }

func (c *lateClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d+c.late, f).Stop
}

func TestP06_Err_ReportsTheLossBeforeAnyTimer(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, _ *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second))
		require.NoError(t, err)
		ctx := lease.Context()
		require.NoError(t, ctx.Err())
		time.Sleep(2 * time.Second)
		require.Error(t, ctx.Err(), "although no timer has fired yet")
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
	}, redlock.WithClock(&lateClock{late: time.Hour}))
}

func TestP06_Lease_ExpiresWithoutRenewal(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, _ *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second), redlock.WithoutRenewal())
		require.NoError(t, err)
		<-lease.Context().Done()
		lost, ok := errors.AsType[*redlock.LostError](lease.Err())
		require.True(t, ok)
		require.Equal(t, redlock.LostExpired, lost.Reason)
		require.False(t, time.Now().After(lease.Until()))
	})
}

// movedClock is the system's clock, whose wall part and whose suspended time a
// test moves. In a bubble its time is virtual.
type movedClock struct {
	mu         sync.Mutex
	start      time.Time
	wall, boot time.Duration
}

func (*movedClock) Now() time.Time { return time.Now() }

func (*movedClock) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, f).Stop
}

func (c *movedClock) Instant() (mono, boot, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mono = time.Since(c.start)
	return mono, mono + c.boot, mono + c.wall
}

func (c *movedClock) move(wall, boot time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += wall
	c.boot += boot
}

func newMovedClock() *movedClock { return &movedClock{start: time.Now()} }

// A wall clock that steps back changes nothing: lease, renewal and waits go by
// the monotonic clock. One that steps forward by an hour ends the lease, since it
// looks like a suspended machine; nobody believes to hold what may be gone.
func TestLease_EndsOnlyWhenTheWallClockStepsForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := newMovedClock()
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithClock(clock))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		for range 5 {
			clock.move(-time.Hour, 0)
			time.Sleep(20 * time.Second)
			require.NoError(t, lease.Err())
		}
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		start := time.Now()
		_, err = l.Acquire(t.Context(), "x", redlock.WithWait(3*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.InDelta(t, 3, time.Since(start).Seconds(), 0.5)
		require.NoError(t, lease.Release(t.Context()))

		lease, err = l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		clock.move(time.Hour, 0)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		require.NoError(t, l.Do(t.Context(), "x", nothing), "the name is free, and the Locker works on")
	})
}

// Go's monotonic clock stands still while the machine is suspended. The lease
// counts by the clock that went furthest.
func TestLease_IsLostAfterTheMachineWasSuspended(t *testing.T) {
	for name, c := range map[string]struct{ wall, boot time.Duration }{
		"both say it":                         {time.Hour, time.Hour},
		"only CLOCK_BOOTTIME (wall set back)": {0, time.Hour},
		"only the wall clock (VM snapshot)":   {time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock := newMovedClock()
				l, _ := redlocktest.NewLocker(t, 3, redlock.WithClock(clock))
				lease, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.NoError(t, lease.Err())
				clock.move(c.wall, c.boot)
				require.ErrorIs(t, lease.Err(), redlock.ErrLost, "at once, not when a timer fires")
				require.Error(t, lease.Context().Err())
			})
		})
	}
}

// A lease is no value that could be stored and read back: what comes out of a
// snapshot of the process later than its end is refused, and so is a copy in text.
func TestTTL08_ARestoredLeaseIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := newMovedClock()
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithClock(clock))
		other := nodes.NewLocker(t)
		lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		text, err := json.Marshal(lease) //nolint:staticcheck // that nothing comes out is what is tested
		require.NoError(t, err)
		require.JSONEq(t, `{}`, string(text))
		require.NotContains(t, fmt.Sprintf("%v %+v", lease, lease), lease.Token())

		// The machine is frozen, and restored from the image an hour later.
		synctest.Wait() // the third node's key is written, too
		for i := range 3 {
			nodes.At(i).Delete("lock:x")
		}
		theirs, err := other.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		clock.move(time.Hour, 0)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
		require.Error(t, lease.Context().Err())
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		for i := range 3 {
			value, _, _ := nodes.At(i).Get("lock:x")
			require.Equal(t, theirs.Token(), value)
		}
		require.NoError(t, theirs.Release(t.Context()))
	})
}

// A process that was stopped for longer than its lease knows so with its first
// look at it.
func TestLease_IsLostAfterItsProcessWasStopped_OnRedis(t *testing.T) {
	testmain.Long(t)
	opts := []redlock.Option{redlock.WithMaxTTL(3 * time.Second), redlock.WithTTL(3 * time.Second)}
	if addrs, isChild := childAddrs(); isChild {
		lease, err := overAddrs(t, addrs, opts...).Acquire(t.Context(), "x")
		require.NoError(t, err)
		for look := time.NewTicker(time.Millisecond); ; <-look.C {
			at := time.Now().UnixNano()
			if err := lease.Err(); err != nil {
				fmt.Println("lost", err)
				return
			}
			fmt.Println("valid", at) // it was at a time after this
		}
	}
	servers := realServers(t)
	l := overReal(t, servers, opts...)
	require.NoError(t, l.Init(t.Context()))
	c := startChild(t, servers)
	for range 3600 { // more than a TTL: it renews
		_, ok := c.next("valid")
		require.True(t, ok)
	}
	require.NoError(t, c.Process.Signal(syscall.SIGSTOP))
	lease, err := l.Acquire(t.Context(), "x", redlock.WithWait(10*time.Second))
	require.NoError(t, err)
	ours := time.Now().UnixNano()
	require.NoError(t, c.Process.Signal(syscall.SIGCONT))
	lost := false
	for c.lines.Scan() {
		var at int64
		var why string
		if n, _ := fmt.Sscanf(c.lines.Text(), "valid %d", &at); n == 1 {
			require.Less(t, at, ours, "it believed in its lease after we had it: %s", strconv.FormatInt(at-ours, 10))
		} else if n, _ := fmt.Sscanf(c.lines.Text(), "lost %s", &why); n == 1 {
			lost = true
		}
	}
	require.True(t, lost)
	require.NoError(t, lease.Err(), "what the other does when it wakes is nothing to us")
	require.NoError(t, lease.Release(t.Context()))
}

const clockJump = time.Minute

// goroutine names the one that runs.
func goroutine() string {
	name := make([]byte, 32)
	name = name[:runtime.Stack(name, false)]
	return string(bytes.Fields(name)[1])
}

// jumpClock is ahead at its n-th reading, and from then on or only this once: a machine
// that was suspended there, or a process that stood still.
type jumpClock struct {
	mu     sync.Mutex
	who    string // whose goroutine's readings count for seen
	at, n  int
	stays  bool
	seen   time.Time // the last that who has read
	jumped bool
}

func (c *jumpClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.at > 0 {
		c.n++
		c.jumped = c.jumped || c.n == c.at
	}
	if c.jumped && (c.stays || c.n == c.at) {
		now = now.Add(clockJump)
	}
	if c.who == goroutine() {
		c.seen = now
	}
	return now
}

func (*jumpClock) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

// begin counts readings from here on, and end no longer; it says whether the jump came.
func (c *jumpClock) begin(at int, stays bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.who, c.at, c.n, c.stays = goroutine(), at, 0, stays
}

func (c *jumpClock) end() (came bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = 0
	return c.jumped
}

// outlives says whether a lease was over by what its caller had read.
func (c *jumpClock) outlives(lease *redlock.Lease) bool {
	until := lease.Until() // first: a late answer reads the clock under the lease's mutex
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.seen.Before(until)
}

// A clock that jumps ahead at any one of its readings makes no call last longer than it
// may, and gives out no lease that is over.
func TestLease_IsNeverReturnedExpiredAfterAClockJump(t *testing.T) {
	ctx := func(t *testing.T, d time.Duration) context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		t.Cleanup(cancel)
		return ctx
	}
	calls := map[string]func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()){
		"Acquire": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.Acquire(ctx(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Acquire with a fence": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			begin()
			if lease, err := l.TryAcquire(ctx(t, time.Second), "x", redlock.WithFencing()); err == nil {
				require.False(t, c.outlives(lease), "a lease that is over was given out")
			}
		},
		"Extend": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			begin()
			if lease.Extend(ctx(t, time.Second), 5*time.Second) == nil {
				require.False(t, c.outlives(lease), "a lease that is over was extended")
			}
		},
		"Release": func(t *testing.T, l *redlock.Locker, _ *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			begin()
			_ = lease.Release(t.Context())
		},
		"hand-over": func(t *testing.T, l *redlock.Locker, c *jumpClock, begin func()) {
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			time.Sleep(time.Second)
			go func() {
				time.Sleep(time.Millisecond) // the other one waits by then
				_ = lease.Release(context.Background())
			}()
			begin()
			if next, err := l.Acquire(ctx(t, time.Second), "x"); err == nil {
				require.False(t, c.outlives(next), "a lease that is over was handed on")
			}
		},
	}
	for name, call := range calls {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s over %d", name, nodes), func(t *testing.T) {
				for at, came := 1, true; came; at++ {
					for _, stays := range []bool{false, true} {
						synctest.Test(t, func(t *testing.T) {
							c := &jumpClock{}
							l := locktest.OverMem(t, locktest.MemNodes(nodes), redlock.WithClock(c), redlock.WithLogger(slog.New(slog.DiscardHandler)))
							require.NoError(t, l.Init(t.Context()))
							var began time.Time
							call(t, l, c, func() {
								synctest.Wait()
								c.begin(at, stays)
								began = time.Now()
							})
							came = c.end()
							require.LessOrEqual(t, time.Since(began), time.Second+locktest.NodeTimeoutOf(l), "reading %d, stays: %v", at, stays)
						})
					}
				}
			})
		}
	}
}

func TestWithTTL_StoresOrRefusesExtremeDurations(t *testing.T) {
	year := 365 * 24 * time.Hour
	virtual(t, 3, func(t *testing.T, w *scene) {
		a := w.client(redlock.WithMaxTTL(year))
		for _, ttl := range []time.Duration{0, -time.Second, 999 * time.Microsecond, time.Millisecond, 1500 * time.Microsecond, 2 * time.Millisecond, 3 * time.Millisecond} {
			_, err := a.TryAcquire(t.Context(), "x", redlock.WithTTL(ttl))
			configError(t, err, "10ms")
		}
		require.Empty(t, a.sent)
		lease := a.held("x", redlock.WithTTL(year), redlock.WithoutRenewal())
		w.pass(time.Millisecond) // the third node may be asked after the verdict
		for _, n := range w.nodes {
			_, ttl, ok := n.Get("lock:x")
			require.True(t, ok)
			require.InDelta(t, year, ttl, float64(time.Second), "stored exactly")
		}
		for _, ttl := range []time.Duration{0, -1, year + 1, 1<<63 - 1} {
			configError(t, lease.Extend(t.Context(), ttl))
		}
		until := lease.Until()
		require.NoError(t, lease.Extend(t.Context(), time.Second), "a shorter one is taken, and shortens nothing")
		require.Equal(t, until, lease.Until())
		require.NoError(t, lease.Release(t.Context()))

		short := a.held("y", redlock.WithTTL(10*time.Millisecond+500*time.Microsecond), redlock.WithoutRenewal())
		synctest.Wait() // two of three were enough
		_, ttl, _ := w.nodes[0].Get("lock:y")
		require.Equal(t, 11*time.Millisecond, ttl, "rounded up, so a key never lives less than its lease")
		require.Less(t, time.Until(short.Until()), 11*time.Millisecond)
	}, redlock.WithMaxTTL(365*24*time.Hour))
}

// P10: max hold and Close end Contexts and leave the key.
func TestP10_WithMaxHold_EndsTheLeaseAndLeavesTheKey(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		start := time.Now()
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second), redlock.WithMaxHold(5*time.Second))
		require.NoError(t, err)
		<-lease.Context().Done()
		require.Equal(t, 5*time.Second, time.Since(start))
		lost, ok := errors.AsType[*redlock.LostError](lease.Err())
		require.True(t, ok)
		require.Equal(t, redlock.LostMaxHold, lost.Reason)
		synctest.Wait()
		_, ttl, ok := nodes.At(0).Get("lock:x")
		require.True(t, ok, "its holder may still work")
		require.LessOrEqual(t, ttl, time.Second)
		other, err := l.Acquire(t.Context(), "x", redlock.WithTTL(time.Second))
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(start), 6200*time.Millisecond)
		require.NoError(t, other.Release(t.Context()))
	})
}

// A holder that hangs gives the name up where a max hold says so, and only
// there.
func TestEXT05_MaxHoldEndsWhatAHungHolderHas(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		start := time.Now()
		lease := w.client().held("x", redlock.WithTTL(time.Second), redlock.WithMaxHold(5*time.Second))
		got := make(chan time.Duration, 1)
		b := w.client()
		go func() {
			next, err := b.Acquire(t.Context(), "x")
			if err == nil {
				got <- time.Since(start)
				err = next.Release(t.Context())
			}
			if err != nil {
				t.Error(err)
			}
		}()
		<-lease.Context().Done()
		require.InDelta(t, 5, time.Since(start).Seconds(), 0.334)
		lost, ok := errors.AsType[*redlock.LostError](context.Cause(lease.Context()))
		require.True(t, ok)
		require.Equal(t, redlock.LostMaxHold, lost.Reason)
		require.ErrorContains(t, lost, "max hold")
		require.LessOrEqual(t, <-got, 6200*time.Millisecond)

		lease = w.client().held("y", redlock.WithTTL(time.Second))
		time.Sleep(time.Hour)
		require.NoError(t, lease.Err(), "without one there is no end")
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestP10_Release_FreesTheLockAfterTheMaxHold(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		lease, err := l.Acquire(t.Context(), "x", redlock.WithMaxHold(time.Second))
		require.NoError(t, err)
		<-lease.Context().Done()
		require.NoError(t, lease.Release(t.Context()))
		free(t, nodes, "lock:x")
	})
}

// Short jobs on hosts whose timers differ: the name is kept for as long as it was
// asked for, so the late ones find it held.
func TestWithMinHold_KeepsLateHostsOut(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		ran := 0
		for _, late := range []time.Duration{0, 20 * time.Millisecond, 50 * time.Millisecond, 90 * time.Millisecond} {
			time.Sleep(late)
			lease, err := w.client().TryAcquire(t.Context(), "job", redlock.WithMinHold(time.Second))
			if err != nil {
				require.ErrorIs(t, err, redlock.ErrHeld)
				continue
			}
			ran++
			require.NoError(t, lease.Release(t.Context()))
			require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
		}
		require.Equal(t, 1, ran)
		time.Sleep(time.Second)
		w.gone("lock:job")
	})
}

// TestWithMinHold_CountsFromTheGrant: the keys are older than the lease, so a Release has to let them
// stand for longer than they would.
func TestWithMinHold_CountsFromTheGrant(t *testing.T) {
	for _, how := range []func(context.Context, *redlock.Locker) (*redlock.Lease, error){
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.Acquire(ctx, "job", redlock.WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireAll(ctx, []string{"job", "other"}, redlock.WithMinHold(900*time.Millisecond))
		},
		func(ctx context.Context, l *redlock.Locker) (*redlock.Lease, error) {
			return l.AcquireShared(ctx, "job", redlock.WithMinHold(900*time.Millisecond))
		},
	} {
		require.Empty(t, locktest.Scenario(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
			delay := func(d time.Duration) {
				for _, n := range mems {
					n.Delay(d)
				}
			}
			delay(400 * time.Millisecond)
			lease, err := how(t.Context(), a)
			require.NoError(t, err)
			got := time.Now()
			delay(0)
			require.NoError(t, lease.Release(t.Context()))
			time.Sleep(895*time.Millisecond - time.Since(got)) // the release may have waited behind a slow renewal
			_, err = b.TryAcquire(t.Context(), "job")
			require.ErrorIs(t, err, redlock.ErrHeld, "%v after the acquire", time.Since(got))
			second, err := b.Acquire(t.Context(), "job")
			require.NoError(t, err)
			require.NoError(t, second.Release(t.Context()))
			return ""
		}, redlock.WithNodeTimeout(500*time.Millisecond)))
	}
}
