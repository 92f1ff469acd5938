package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A validity that Extend made longer than the TTL is renewed no more often than others.
func TestRenewalAfterALongExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		l := locktest.OverMem(t, locktest.MemNodes(3), redlock.WithTTL(time.Second), redlock.WithMaxTTL(10*time.Second), redlock.WithHooks(redlock.Hooks{Renewed: func(redlock.RenewEvent) { rounds++ }}))
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Extend(t.Context(), 10*time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.LessOrEqual(t, rounds, 16+1)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// survivesRollingRestart restarts three nodes empty, one after the other, under a lease of the given TTL.
// Each is down for a time, and the next one follows after a pause.
func survivesRollingRestart(t *testing.T, ttl, down, pause time.Duration) (survived bool) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		l := locktest.OverMem(t, mems)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithTTL(ttl))
		require.NoError(t, err)
		time.Sleep(ttl / 9)
		for _, n := range mems {
			n.Kill()
			time.Sleep(down)
			n.Forget()
			n.Start()
			time.Sleep(pause)
		}
		time.Sleep(2 * ttl)
		survived = lease.Err() == nil
	})
	return survived
}

func TestRollingRestart(t *testing.T) {
	const s = time.Second
	for _, ttl := range []time.Duration{s, 10 * s} {
		for _, down := range []time.Duration{0, ttl / 2, 2 * ttl} {
			require.True(t, survivesRollingRestart(t, ttl, down, 13*s), "TTL %v, down for %v, and each quarantine is waited for", ttl, down)
		}
	}
	for _, down := range []time.Duration{0, 2 * s, 4 * s, 6 * s, 8 * s} {
		require.True(t, survivesRollingRestart(t, 10*s, down, 4*s), "down for %v: each is back while it backs the lease", down)
	}
	require.True(t, survivesRollingRestart(t, s, 600*time.Millisecond, 4*s), "each is back between two dials, while it backs the lease")
	// To the holder this looks like scenarioShorterTTL, where going on would make two holders.
	require.False(t, survivesRollingRestart(t, s, 2*s, 4*s), "down for longer than the TTL, and the next one within the quarantine")
}

// More renewals are due together than the pipelines carry within a node timeout: they wait
// in line, and are not given up and sent again, which would lengthen it until all are lost.
func TestRenewalsThatAreDueTogether(t *testing.T) {
	testmain.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const leases, ttl = 5000, 2 * time.Second // a node timeout of 200 ms
		mems := locktest.MemNodes(3)
		var renewed, failed, lost atomic.Int32
		l := locktest.OverMem(t, mems, redlock.WithTTL(ttl), redlock.WithHooks(redlock.Hooks{
			Renewed: func(e redlock.RenewEvent) {
				if e.Err != nil {
					failed.Add(1)
				}
				renewed.Add(1 + int32(e.Dropped)) // a busy machine lets the hooks' queue overflow
			},
			Lost: func(redlock.LostEvent) { lost.Add(1) },
		}))
		for _, n := range mems {
			n.Delay(time.Millisecond) // far enough away for eight pipelines
		}
		require.NoError(t, l.Init(t.Context()))
		held := make([]*redlock.Lease, leases)
		var wg sync.WaitGroup
		for i := range held {
			wg.Go(func() {
				lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
				assert.NoError(t, err)
				held[i] = lease
			})
		}
		wg.Wait()
		for _, n := range mems {
			n.Delay(90 * time.Millisecond) // three batches, as some pipelines need, take longer than a node timeout
		}
		time.Sleep(2 * ttl)
		require.Zero(t, lost.Load())
		require.Zero(t, failed.Load())
		require.Greater(t, renewed.Load(), int32(2*leases))
		runtime.KeepAlive(held)
	})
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

const clockJump = time.Minute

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

// goroutine names the one that runs.
func goroutine() string {
	name := make([]byte, 32)
	name = name[:runtime.Stack(name, false)]
	return string(bytes.Fields(name)[1])
}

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
func TestClockJumpsAtAnyReading(t *testing.T) {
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

// Scenarios of guards of the lease's own: what a Release leaves, and what is handed on.

// TestMinHoldOfALateAcquire: the keys are older than the lease, so a Release has to let them
// stand for longer than they would.
func TestMinHoldOfALateAcquire(t *testing.T) {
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

// The only server stalls across a renewal, for any time that ends before the lease does.
func TestALeaseSurvivesAStallOfItsOnlyServer(t *testing.T) {
	const ttl = locktest.DefaultTTL
	for name, c := range map[string]struct {
		begin, end func(*memnode.Node)
		within     time.Duration // the next renewal follows
	}{
		"it hangs": {(*memnode.Node).Hang, (*memnode.Node).Resume, 250 * time.Millisecond},
		"it is busy": {
			func(n *memnode.Node) { n.RefuseAll(errors.New("BUSY Redis is busy running a script")) },
			func(n *memnode.Node) { n.RefuseAll(nil) }, ttl / 20,
		},
	} {
		for ends := ttl/3 + time.Millisecond; ends < ttl-ttl/50-c.within; ends += 170 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 1)
				lease, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "x")
				require.NoError(t, err)
				until := lease.Until()
				time.AfterFunc(3*time.Second, func() { c.begin(mems[0]) })
				time.Sleep(ends)
				c.end(mems[0])
				time.Sleep(c.within)
				synctest.Wait()
				require.True(t, lease.Until().After(until), "%s until %v", name, ends)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
	}
}

func TestARenewalGoesOutAsSoonAsANodeIsBack(t *testing.T) {
	for away := 4 * time.Second; away < 9*time.Second; away += 330 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 1)
			back := make(chan struct{}, 1)
			l := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithHooks(redlock.Hooks{NodeUp: func(redlock.NodeEvent) { back <- struct{}{} }}))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			until := lease.Until()
			mems[0].RefuseNew(true)
			mems[0].Reset()
			time.Sleep(away)
			mems[0].RefuseNew(false)
			<-back
			synctest.Wait()
			require.True(t, lease.Until().After(until), "back after %v", away)
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// A lease that runs out says what the nodes answered, also if a renewal is out at that moment.
func TestALostLeaseSaysWhatTheNodesAnswered(t *testing.T) {
	refuse := func(m *memnode.Node) { m.RefuseAll(errors.New("NOREPLICAS Not enough good replicas to write")) }
	for name, c := range map[string]struct {
		fault func(*memnode.Node)
		ttl   time.Duration
		says  string
	}{
		"refusals":              {refuse, 10 * time.Second, "NOREPLICAS"},
		"refusals from afar":    {func(m *memnode.Node) { refuse(m); m.Delay(600 * time.Millisecond) }, 10 * time.Second, "NOREPLICAS"},
		"silence":               {(*memnode.Node).Hang, 10 * time.Second, "no answer"},
		"the first one is open": {(*memnode.Node).Hang, 2500 * time.Millisecond, "had not answered the renewal"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				lease, err := locktest.OverMem(t, mems, locktest.NoLog, redlock.WithNodeTimeout(2*time.Second)).Acquire(t.Context(), "x", redlock.WithTTL(c.ttl))
				require.NoError(t, err)
				synctest.Wait()
				c.fault(mems[0])
				c.fault(mems[1])
				<-lease.Context().Done()
				for _, err := range []error{context.Cause(lease.Context()), lease.Err(), lease.Extend(t.Context(), time.Second), lease.Release(t.Context())} {
					require.ErrorIs(t, err, redlock.ErrLost)
					require.Regexp(t, "mem0: extend: .*"+c.says+".*mem1: extend: .*"+c.says, err.Error())
					require.NotContains(t, err.Error(), "mem2")
				}
			})
		})
	}
}

// Answers that came after their round had failed are no errors, and the loss still names the nodes.
func TestALostLeaseNamesNodesThatAnsweredTooLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		stalled := new(atomic.Bool)
		l := locktest.Through(t, mems, func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			err := next(calls, replies)
			if stalled.Load() {
				time.Sleep(3100 * time.Millisecond)
			}
			return err
		}, locktest.NoLog, redlock.WithMaxTTL(locktest.DefaultTTL), redlock.WithTTL(locktest.DefaultTTL), redlock.WithNodeTimeout(time.Second))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		stalled.Store(true)
		require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrNoQuorum)
		<-lease.Context().Done()
		require.ErrorContains(t, lease.Err(), "mem0: extend: its answer to the renewal came too late")
	})
}
