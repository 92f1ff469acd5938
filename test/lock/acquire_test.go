package lock_test

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/fips"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAcquire_GivesALeaseToExtendAndRelease_OnRedis(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) {
			servers := startServers(t, n)
			l := servers.connected(t)

			lease := acquire(t, l, "x", redlock.WithLabel("me"))
			s := statusOf(t, l, "x")
			require.True(t, s.Held)
			require.Equal(t, lease.Token(), s.Token)
			require.Equal(t, "me", s.Label)
			require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld)

			require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
			require.NoError(t, lease.Release(t.Context()))
			require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)

			for _, r := range l.Check(t.Context()) {
				require.True(t, r.OK, "%+v", r)
			}
		})
	}
}

func TestP01_TryAcquire_FailsWithErrHeldOrErrNoQuorumButNotBoth(t *testing.T) {
	for name, c := range map[string]struct {
		taken, dead int
		want, not   error
	}{
		"three taken":         {3, 0, redlock.ErrHeld, redlock.ErrNoQuorum},
		"two taken, one dead": {2, 1, redlock.ErrHeld, redlock.ErrNoQuorum},
		"two taken, one free": {2, 0, redlock.ErrHeld, redlock.ErrNoQuorum},
		"three dead":          {0, 3, redlock.ErrNoQuorum, redlock.ErrHeld},
		"one taken, two dead": {1, 2, redlock.ErrNoQuorum, redlock.ErrHeld},
		"one free, two dead":  {0, 2, redlock.ErrNoQuorum, redlock.ErrHeld},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			lockers := []*redlock.Locker{w.connected(), w.locker()}
			w.mems[:c.taken].Put("lock:x", "another", time.Minute)
			w.mems[3-c.dead:].Kill()

			for _, l := range lockers {
				lease, err := l.TryAcquire(t.Context(), "x")
				require.Nil(t, lease)
				requireError(t, err, c.want, "2 of 3 needed")
				require.NotErrorIs(t, err, c.not)

				q := requireAs[*redlock.QuorumError](t, err)
				require.Equal(t, []int{3, 2, 3}, []int{q.N, q.Need, q.Granted + q.Held + q.Failed + q.Pending})
				require.LessOrEqual(t, q.Failed, c.dead)
				if c.dead >= 2 {
					require.GreaterOrEqual(t, q.Failed, 2)
					require.Len(t, q.Nodes.Errors, q.Failed)
					require.Contains(t, requireAs[*redlock.NodeError](t, err).Node, "mem")
					require.ErrorContains(t, err, "connection refused")
				}

				time.Sleep(time.Second)
				if c.taken == 0 {
					w.gone("lock:x")
				}
			}
		})
	}
}

func TestP01_TryAcquire_WrapsErrQuarantinedInErrNoQuorum(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		w.mems[:2].Forget()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NotErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestTryAcquire_FailsWithErrHeldAndLeavesTheHolderAlone(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.locker(), w.locker()
		lease := acquire(t, b, "x")
		synctest.Wait()

		none, err := a.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Nil(t, none)
		err = a.Do(t.Context(), "x", func(context.Context) error { panic("it ran") }, redlock.WithWait(0))
		require.ErrorIs(t, err, redlock.ErrHeld)

		time.Sleep(time.Minute)
		w.holds("lock:x", lease.Token(), 0, 1, 2)
		require.NoError(t, lease.Err())
		require.NoError(t, lease.Release(t.Context()))
	})
}

// Whoever loses a split vote frees what it got, also where no answer came, and
// nothing of the other's.
func TestTryAcquire_UndoesItsPartOfASplitVote(t *testing.T) {
	inWorld(t, setup{ttl: 30 * time.Second}, func(t *testing.T, w *world) {
		a := w.spy()
		w.mems[1].Put("lock:x", "B", 30*time.Second)
		a.fault(2, fault{only: []backend.Op{backend.Acquire}, late: redlock.Forever})

		var err error
		// One node timeout for the silent node, and two for B, which may be a simultaneous caller that is about to give way.
		require.LessOrEqual(t, took(func() { _, err = a.TryAcquire(t.Context(), "x") }), 800*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotZero(t, a.count(backend.Acquire))

		time.Sleep(300 * time.Millisecond)
		w.holds("lock:x", "", 0, 2)
		w.holds("lock:x", "B", 1)
	})
}

// The caller backs off, since both rivals' tokens come before its own. Neither of them goes on.
func TestTryAcquire_FailsWithErrHeldBehindDeadRivals(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, start := w.process(), time.Now()
		for i, n := range w.mems[:2] {
			n.Put("lock:x", fmt.Sprint("00000000-0000-0000-0000-00000000000", i), locktest.DefaultTTL)
		}

		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrHeld)
		require.Less(t, time.Since(start), time.Second)
		synctest.Wait()
		w.holds("lock:x", "", 2)
	})
}

func TestTryAcquire_UndoesItsLabel_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	servers[:1].do(t, "set", "lock:x", "another")
	servers[1].Kill() // so the verdict needs the last node's vote

	require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x", redlock.WithLabel("me"))), redlock.ErrHeld)
	servers[2:].await(t, "lock:x", false)
	servers[2:].await(t, backend.LabelKey("lock:x"), false)
}

func TestTryAcquire_FailsWhenTheVotesComeAfterTheTTL(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.locker(redlock.WithNodeTimeout(2 * time.Second))
		w.warm(l)
		w.mems.Delay(150 * time.Millisecond)

		_, err := l.TryAcquire(t.Context(), "x", redlock.WithTTL(100*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(time.Second)
		w.gone("lock:x")
	})
}

func TestAcquire_ResolvesAnEvenSplitVote(t *testing.T) {
	inWorld(t, setup{nodes: 4}, func(t *testing.T, w *world) {
		a, b := w.spy(), w.spy()
		for _, c := range []*spy{a, b} { // connect first: what is to be raced is the votes
			require.NoError(t, acquire(t, c, "warm").Release(t.Context()))
		}
		for i := range 2 { // each reaches its own two nodes first
			a.fault(2+i, fault{slow: time.Millisecond})
			b.fault(i, fault{slow: time.Millisecond})
		}

		splits := 0
		for run := range 50 {
			name := fmt.Sprint("run", run)
			start, asked := time.Now(), a.count(backend.Acquire)+b.count(backend.Acquire)
			leases := make([]*redlock.Lease, 2)
			errs := make([]error, 2)
			won := make(chan time.Duration, 2)
			for i, c := range []*spy{a, b} {
				w.callers.Go(func() {
					leases[i], errs[i] = c.Acquire(t.Context(), name, redlock.WithWait(5*time.Second))
					if errs[i] == nil {
						won <- time.Since(start)
					}
				})
			}
			w.callers.Wait()

			require.Len(t, won, 1, "exactly one has it: %v", errs)
			require.LessOrEqual(t, <-won, 2*time.Second)
			if a.count(backend.Acquire)+b.count(backend.Acquire) > asked+2*len(w.mems) {
				splits++ // somebody asked again
			}

			for i, lease := range leases {
				if lease == nil {
					require.ErrorIs(t, errs[i], redlock.ErrHeld)
					continue
				}
				require.NoError(t, lease.Release(t.Context()))
			}
			time.Sleep(10 * time.Millisecond)
			w.gone("lock:" + name)
		}

		// A connection check comes between once a minute, and a goroutine may be late: both shift the race.
		require.Greater(t, splits, 25, "most first rounds were split votes")
	})
}

// Each process is at a random distance from each node. They do not keep splitting the votes.
func TestAcquire_ServesFiftySimultaneousCallers(t *testing.T) {
	const processes = 50
	for _, wait := range append(slices.Repeat([]time.Duration{300 * time.Millisecond}, testmain.Share(t, 20)), time.Minute) {
		inWorld(t, setup{nodes: 5}, func(t *testing.T, w *world) {
			var attempts atomic.Int64
			var all []*redlock.Locker
			for i := range processes {
				l := w.spy(redlock.WithHooks(redlock.Hooks{AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { attempts.Add(int64(e.Attempts)) }}))
				require.NoError(t, l.Do(t.Context(), fmt.Sprint("warm", i), nothing))
				for node := range w.mems {
					l.fault(node, fault{slow: time.Duration(1+rand.IntN(2000)) * time.Microsecond})
				}
				all = append(all, l.Locker)
			}
			attempts.Store(0)

			ctx, start := expiring(t, wait), time.Now()
			for i, l := range all {
				w.callers.Go(func() {
					if err := w.use(ctx, i, l, named("x"), 10*time.Millisecond); ctx.Err() == nil {
						assert.NoError(t, err)
					}
				})
			}

			require.NotEmpty(t, w.order(), "nobody had it after %v", wait)
			if wait == time.Minute {
				require.Len(t, w.order(), processes)
				require.LessOrEqual(t, w.lastGrant().Sub(start), 10*time.Second)
				require.LessOrEqual(t, attempts.Load(), int64(processes*2*processes), "twice the waiters for each grant")
			}
		})
	}
}

func TestAcquire_SendsNothingUnderACancelledContext(t *testing.T) {
	for _, nodes := range []int{1, 3} { // with one, the caller's own goroutine sends
		inCase(t, fmt.Sprintf("%d nodes", nodes), setup{nodes: nodes}, func(t *testing.T, w *world) {
			c := w.spy()
			w.warm(c)
			before := c.count(backend.Acquire)
			ctx, cancel := context.WithCancel(t.Context())
			cancel()

			for _, try := range []func(context.Context, string, ...redlock.LockOption) (*redlock.Lease, error){c.Acquire, c.TryAcquire} {
				lease, err := try(ctx, "x")
				require.ErrorIs(t, err, context.Canceled)
				require.Nil(t, lease)
			}
			require.ErrorIs(t, c.Do(ctx, "x", func(context.Context) error { panic("it ran") }), context.Canceled)

			require.Equal(t, before, c.count(backend.Acquire))
			w.gone("lock:x")
		})
	}
}

func TestTryAcquire_GivesALeaseOrLeavesNothingWhenCancelled(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		c := w.locker()
		require.NoError(t, acquire(t, c, "warm").Release(t.Context()))

		var got, cut int
		for i := range 200 {
			w.mems.Delay(time.Duration(i%21) * 100 * time.Microsecond)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			lease, err := c.TryAcquire(ctx, "x")
			if err == nil {
				got++
				require.NoError(t, lease.Err())
				synctest.Wait() // all three were asked
				w.holds("lock:x", lease.Token(), 0, 1, 2)
				require.NoError(t, lease.Release(t.Context()))
			} else {
				cut++
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.Nil(t, lease)
			}

			cancel()
			time.Sleep(300 * time.Millisecond)
			w.gone("lock:x")
		}

		require.Greater(t, got, 50)
		require.Greater(t, cut, 50)
	})
}

// With one node the caller's goroutine may run the batch itself. Its context bounds the call all the same.
func TestTryAcquire_EndsWithItsContextOnOneNode(t *testing.T) {
	const bound, slow = 20 * time.Millisecond, 150 * time.Millisecond
	for name, most := range map[string]time.Duration{"deadline": bound, "cancelled": slow} {
		inCase(t, name, setup{nodes: 1}, func(t *testing.T, w *world) {
			l := w.connected()
			require.NoError(t, l.Do(t.Context(), "x", nothing))
			synctest.Wait()
			w.mems.Delay(slow)

			ctx, start := expiring(t, bound), time.Now()
			if name == "cancelled" {
				ctx = cancelling(t, bound, nil)
			}
			lease, err := l.TryAcquire(ctx, "x")
			require.Nil(t, lease)
			require.ErrorIs(t, err, ctx.Err())
			require.LessOrEqual(t, time.Since(start), most)

			time.Sleep(time.Second)
			w.gone("lock:x")
		})
	}
}

func TestAcquire_HoldsOnceAfterAnAttemptOfUnknownOutcome(t *testing.T) {
	for _, o := range []outage{hanging, answersLost, slowBy(400 * time.Millisecond)} {
		for _, nodes := range []int{1, 2, 3} { // that are in trouble
			inCase(t, fmt.Sprint(nodes, " ", o.name), setup{}, func(t *testing.T, w *world) {
				a := w.locker(redlock.WithReentry()) // node timeout 250 ms
				w.warm(a)

				o.begin(w.mems[:nodes])
				time.AfterFunc(400*time.Millisecond, func() { o.end(w.mems[:nodes]) })
				require.NoError(t, acquire(t, a, "x").Release(t.Context()))

				time.Sleep(2 * time.Second) // the last dial of a node that was silent
				w.gone("lock:x")
				require.NoError(t, acquire(t, w.locker(), "x", redlock.WithWait(0)).Release(t.Context()))
			})
		}
	}
}

func TestAcquire_AsksAllNodesAtOnce(t *testing.T) {
	inWorld(t, setup{nodes: 5}, func(t *testing.T, w *world) {
		a := w.locker()
		w.mems.Delay(20 * time.Millisecond)
		require.NoError(t, acquire(t, a, "warm").Release(t.Context()))

		for i := range 20 {
			var lease *redlock.Lease
			require.LessOrEqual(t, took(func() { lease = acquire(t, a, fmt.Sprint("x", i)) }), 35*time.Millisecond)
			require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), 35*time.Millisecond)
		}

		var all *redlock.Lease
		require.LessOrEqual(t, took(func() { all = acquireAll(t, a, []string{"a", "b", "c", "d"}) }), 35*time.Millisecond, "nor do several names")
		require.NoError(t, all.Release(t.Context()))
		w.mems.Delay(0)
	})
}

// namesToUse returns how many lock names a test of leftovers uses: REDLOCK_TEST_NAMES, or else usual.
func namesToUse(t *testing.T, usual int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv("REDLOCK_TEST_NAMES"), strconv.Itoa(usual)))
	require.NoError(t, err)
	return n
}

func TestAcquire_KeepsNoMemoryOfReleasedLocks(t *testing.T) {
	testmain.Long(t)
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.locker(), w.locker()
		use := func(from, to int) {
			for i := from; i < to; i++ {
				name := fmt.Sprint("name", i)
				lease := acquire(t, a, name)
				if i%10 == 0 { // somebody waits for it, too
					done := make(chan error)
					go func() { done <- b.Do(t.Context(), name, nothing) }()
					time.Sleep(time.Millisecond)
					require.NoError(t, lease.Release(t.Context()))
					require.NoError(t, <-done)
					continue
				}
				require.NoError(t, lease.Release(t.Context()))
			}
			time.Sleep(30 * time.Second) // wake-up lists, and what is owed
		}

		use(0, 1000) // what is allocated only once must not count
		before := heapInUse()

		names := namesToUse(t, 10_000)
		use(1000, 1000+names)
		after := heapInUse()

		t.Logf("%d KiB before, %d KiB after %d names", before>>10, after>>10, names)
		require.Less(t, after, before+512<<10, "52 bytes a name would be more")
	})
}

// cycleForEver is a client at work. It holds one lock throughout, since a kill often strikes while it waits for another.
func cycleForEver(t *testing.T, l *redlock.Locker) {
	t.Helper()
	acquire(t, l, fmt.Sprint("kept", os.Getpid()), redlock.WithWait(10*time.Second))
	for i := 0; ; i++ {
		opts := []redlock.LockOption{redlock.WithWait(10 * time.Second)}
		if i%2 == 0 {
			opts = append(opts, redlock.WithLabel("a child"))
		}
		if i%3 == 0 {
			opts = append(opts, redlock.WithMinHold(50*time.Millisecond))
		}
		lease := acquire(t, l, fmt.Sprint("name", i%20), opts...)
		// A busy machine may lose the lease; what it leaves must die all the same.
		if errors.Join(lease.Extend(t.Context(), time.Second), lease.Release(t.Context())) == nil {
			fmt.Println("cycle", i)
		}
	}
}

func TestAcquire_LeavesOnlyExpiringKeysWhenKilled_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(500 * time.Millisecond)}
	if addrs, isChild := childAddrs(); isChild {
		cycleForEver(t, overAddrs(t, addrs, opts...))
		return
	}

	servers := startServers(t, 3)
	servers.connected(t, opts...)

	cycles, left := 0, 0
	for kills := 0; cycles < 1000 || kills < 12; kills++ {
		c := startChild(t, servers.addrs())
		_, ok := c.next("cycle")
		require.True(t, ok, "the child got nowhere")

		// The child is killed at a random moment of its work.
		at := time.NewTimer(time.Duration(20+rand.IntN(100)) * time.Millisecond)
		killed := make(chan struct{})
		go func() {
			defer close(killed)
			<-at.C
			c.stop()
		}()
		for ok {
			cycles++
			_, ok = c.next("cycle")
		}
		<-killed
		_ = c.Wait()

		for _, s := range servers {
			left += mortal(t, s)
		}
	}

	require.NotZero(t, left, "no child died with a lock: nothing was tested")
	t.Logf("%d cycles, %d keys of the dead were found", cycles, left)
}

func TestToken_DiffersAcrossProcesses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, each = 8, 1250
	if _, isChild := childAddrs(); isChild {
		l, _ := redlocktest.NewLocker(t, 1)
		for i := range each {
			lease := acquire(t, l, fmt.Sprint("name", i))
			fmt.Println("token", lease.Token())
			require.NoError(t, lease.Release(t.Context()))
		}
		return
	}

	children := make([]*child, processes)
	for i := range children {
		children[i] = startChild(t, nil)
	}

	var mu sync.Mutex
	seen := make(map[string]bool)
	var wg sync.WaitGroup
	for _, c := range children {
		wg.Go(func() {
			for token, ok := c.next("token"); ok; token, ok = c.next("token") {
				mu.Lock()
				seen[token] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()

	require.Len(t, seen, processes*each, "all differ")
	for token := range seen {
		raw, err := hex.DecodeString(strings.ReplaceAll(token, "-", ""))
		require.NoError(t, err)
		require.Len(t, raw, 16)
		require.Len(t, token, 36)
	}
}

// A program that enforces FIPS 140 starts, and locks: SHA-1 only names scripts.
func TestAcquire_WorksWhereFIPSIsEnforced(t *testing.T) {
	const mode = "GODEBUG=fips140=only"
	if !fips.CanExempt {
		t.Skip("Go 1.25 allows no SHA-1 in this mode")
	}
	if os.Getenv("REDLOCK_FIPS_CHILD") != "" {
		l, _ := redlocktest.NewLocker(t, 3)
		require.NoError(t, acquire(t, l, "x").Release(t.Context()))
		return
	}

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAcquire_WorksWhereFIPSIsEnforced$")
	child.Env = append(os.Environ(), mode, "REDLOCK_FIPS_CHILD=1")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
