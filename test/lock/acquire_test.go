package lock_test

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAcquire_GivesALeaseToExtendAndRelease_OnRedis(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		servers := redistest.Start(t, n, redisproc.Options{})
		l := locktest.OverServers(t, servers)
		require.NoError(t, l.Init(t.Context()))
		lease, err := l.Acquire(t.Context(), "x", redlock.WithLabel("me"))
		require.NoError(t, err)
		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, s.Held)
		require.Equal(t, lease.Token(), s.Token)
		require.Equal(t, "me", s.Label)
		_, err = l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lease.Extend(t.Context(), 5*time.Second))
		require.NoError(t, lease.Release(t.Context()))
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
		for _, r := range l.Check(t.Context()) {
			require.True(t, r.OK, "%+v", r)
		}
	}
}

// P1: held and no quorum are never both true of one error.
func TestP01_TryAcquire_FailsWithErrHeldOrErrNoQuorumButNotBoth(t *testing.T) {
	for _, c := range []struct {
		name     string
		taken    int // nodes where another's key stands
		dead     int
		want, no error
	}{
		{"three taken", 3, 0, redlock.ErrHeld, redlock.ErrNoQuorum},
		{"three dead", 0, 3, redlock.ErrNoQuorum, redlock.ErrHeld},
		{"two taken, one dead", 2, 1, redlock.ErrHeld, redlock.ErrNoQuorum},
		{"one taken, two dead", 1, 2, redlock.ErrNoQuorum, redlock.ErrHeld},
		{"two taken, one free", 2, 0, redlock.ErrHeld, redlock.ErrNoQuorum},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
				for i := range c.taken {
					nodes.At(i).Put("lock:x", "another", time.Minute)
				}
				for i := range c.dead {
					nodes.At(2 - i).Kill()
				}
				lease, err := l.TryAcquire(t.Context(), "x")
				require.Nil(t, lease)
				require.ErrorIs(t, err, c.want)
				require.NotErrorIs(t, err, c.no)
				q, ok := errors.AsType[*redlock.QuorumError](err)
				require.True(t, ok)
				require.Equal(t, 3, q.Granted+q.Held+q.Failed+q.Pending)
				require.Equal(t, 2, q.Need)
			})
		})
	}
}

// Taken and broken are told apart, with counts, and with a cause per node.
func TestERR01_TakenOrBroken(t *testing.T) {
	for name, c := range map[string]struct {
		taken, dead int
		held        bool
	}{
		"three taken":            {3, 0, true},
		"three refused":          {0, 3, false},
		"two taken, one refused": {2, 1, true},
		"one taken, two refused": {1, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 3, func(t *testing.T, w *scene) {
				w.put("lock:x", "another", time.Minute, []int{0, 1, 2}[:c.taken]...)
				for _, n := range w.nodes[c.taken : c.taken+c.dead] {
					n.Kill()
				}
				_, err := w.client().TryAcquire(t.Context(), "x")
				require.Equal(t, c.held, errors.Is(err, redlock.ErrHeld), "%v", err)
				require.Equal(t, !c.held, errors.Is(err, redlock.ErrNoQuorum), "%v", err)
				var q *redlock.QuorumError
				require.ErrorAs(t, err, &q)
				require.Equal(t, 3, q.N)
				require.Equal(t, 2, q.Need)
				require.LessOrEqual(t, q.Failed, c.dead)
				require.ErrorContains(t, err, "2 of 3 needed")
				if !c.held {
					var node *redlock.NodeError
					require.ErrorAs(t, err, &node)
					require.Contains(t, node.Node, "mem")
					require.Len(t, q.Nodes.Errors, q.Failed)
				}
			})
		})
	}
}

func TestP01_TryAcquire_WrapsErrQuarantinedInErrNoQuorum(t *testing.T) {
	bubble(t, 3, func(t *testing.T, l *redlock.Locker, nodes *redlocktest.Nodes) {
		nodes.At(0).Forget()
		nodes.At(1).Forget()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NotErrorIs(t, err, redlock.ErrHeld)
	})
}

// Who did not get the lock has nothing to release, and disturbs nobody.
func TestTryAcquire_FailsWithErrHeldAndLeavesTheHolderAlone(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		a, b := w.client(), w.client()
		lease := b.held("x")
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
	virtual(t, 3, func(t *testing.T, w *scene) {
		a := w.client(redlock.WithMaxTTL(30*time.Second), redlock.WithTTL(30*time.Second))
		w.put("lock:x", "B", 30*time.Second, 1)
		a.fault(2, fault{lose: map[backend.Op]bool{backend.Acquire: true}})
		var err error
		// One node timeout for the silent node, and two for B, which may be a simultaneous caller that is about to give way.
		require.LessOrEqual(t, took(func() { _, err = a.TryAcquire(t.Context(), "x") }), 800*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotZero(t, a.count(backend.Acquire))
		time.Sleep(300 * time.Millisecond)
		w.holds("lock:x", "", 0, 2)
		w.holds("lock:x", "B", 1)
	}, redlock.WithMaxTTL(30*time.Second))
}

// Two clients that split four votes get apart by themselves: one of them goes on.
func TestAcquire_ResolvesAnEvenSplitVote(t *testing.T) {
	virtual(t, 4, func(t *testing.T, w *scene) {
		a, b := w.client(), w.client()
		for _, c := range []*client{a, b} { // connect first: what is to be raced is the votes
			require.NoError(t, c.held("warm").Release(t.Context()))
		}
		for i := range 2 { // each reaches its own two nodes first
			a.fault(2+i, fault{slow: time.Millisecond})
			b.fault(i, fault{slow: time.Millisecond})
		}
		splits := 0
		for run := range 50 {
			name := fmt.Sprint("run", run)
			start, asked := time.Now(), a.count(backend.Acquire)+b.count(backend.Acquire)
			var wg sync.WaitGroup
			leases := make([]*redlock.Lease, 2)
			errs := make([]error, 2)
			won := make(chan time.Duration, 2)
			for i, c := range []*client{a, b} {
				wg.Go(func() {
					leases[i], errs[i] = c.Acquire(t.Context(), name, redlock.WithWait(5*time.Second))
					if errs[i] == nil {
						won <- time.Since(start)
					}
				})
			}
			wg.Wait()
			require.Len(t, won, 1, "exactly one has it: %v", errs)
			require.LessOrEqual(t, <-won, 2*time.Second)
			if a.count(backend.Acquire)+b.count(backend.Acquire) > asked+8 {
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

// rush is many clients that want one name at the same moment.
type rush struct {
	start    time.Time
	mu       sync.Mutex
	first    time.Duration // until somebody had it
	grants   int
	attempts int
	last     time.Duration // until the last of them had it
	wg       sync.WaitGroup
}

// begin lets n clients, each as far from each node as chance has it, ask for x,
// hold it for 10 ms and release it.
func (r *rush) begin(ctx context.Context, t *testing.T, w *scene, n int) {
	t.Helper()
	var clients []*client
	for range n {
		c := w.client(redlock.WithHooks(redlock.Hooks{AcquireDone: func(_ context.Context, e redlock.AcquireEvent) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.attempts += e.Attempts
		}}))
		require.NoError(t, c.Do(t.Context(), fmt.Sprint("warm", len(clients)), nothing))
		for i := range w.nodes {
			c.fault(i, fault{slow: time.Duration(1+rand.IntN(2000)) * time.Microsecond})
		}
		clients = append(clients, c)
	}
	r.attempts, r.start = 0, time.Now()
	for _, c := range clients {
		r.wg.Go(func() {
			err := c.Do(ctx, "x", func(context.Context) error {
				r.mu.Lock()
				r.last = time.Since(r.start)
				if r.grants++; r.grants == 1 {
					r.first = r.last
				}
				r.mu.Unlock()
				w.pass(10 * time.Millisecond)
				return nil
			})
			if err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
	}
}

// Clients that ask at the same moment do not keep splitting the votes.
func TestAcquire_ServesFiftySimultaneousCallers(t *testing.T) {
	testmain.Long(t)
	for range 20 { // to the first grant
		virtual(t, 5, func(t *testing.T, w *scene) {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			var r rush
			r.begin(ctx, t, w, 50)
			r.wg.Wait()
			require.NotZero(t, r.grants, "nobody had it after 300 ms")
		})
	}
	virtual(t, 5, func(t *testing.T, w *scene) {
		var r rush
		r.begin(t.Context(), t, w, 50)
		r.wg.Wait()
		t.Logf("the first after %v, all 50 after %v, %d attempts", r.first, r.last, r.attempts)
		require.Equal(t, 50, r.grants)
		require.LessOrEqual(t, r.last, 10*time.Second)
		require.LessOrEqual(t, r.attempts, 50*2*50, "twice the waiters for each grant")
	})
}

// A call whose context has ended asks nobody.
func TestAcquire_SendsNothingUnderACancelledContext(t *testing.T) {
	cancelled := func(t *testing.T, w *scene) {
		t.Helper()
		c := w.client()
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
	}
	virtual(t, 1, cancelled) // here the caller's own goroutine does the sending
	virtual(t, 3, cancelled)
}

// A call whose context ends while it asks has a lease and says so, or has an
// error and leaves nothing.
func TestTryAcquire_GivesALeaseOrLeavesNothingWhenCancelled(t *testing.T) {
	virtual(t, 3, func(t *testing.T, w *scene) {
		c := w.client()
		require.NoError(t, c.held("warm").Release(t.Context()))
		var got, cut int
		for i := range 200 {
			w.first(3, func(n *memnode.Node) { n.Delay(time.Duration(i%21) * 100 * time.Microsecond) })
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

// With one node the caller's goroutine may run the batch itself. Its context bounds the
// call all the same, and who comes back too late gets no lease.
func TestTryAcquire_EndsWithItsContextOnOneNode(t *testing.T) {
	for _, c := range []struct {
		name  string
		bound func(t *testing.T) context.Context
		most  time.Duration
	}{
		{"deadline", func(t *testing.T) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			t.Cleanup(cancel)
			return ctx
		}, 20 * time.Millisecond},
		{"cancelled", func(t *testing.T) context.Context {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(20*time.Millisecond, cancel)
			return ctx
		}, 150 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(1)
				l := locktest.OverMem(t, mems)
				require.NoError(t, l.Init(t.Context()))
				require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
				synctest.Wait()
				mems[0].Delay(150 * time.Millisecond)
				ctx, start := c.bound(t), time.Now()
				lease, err := l.TryAcquire(ctx, "x")
				require.Nil(t, lease)
				require.ErrorIs(t, err, ctx.Err())
				require.LessOrEqual(t, time.Since(start), c.most)
				time.Sleep(time.Second)
				_, _, held := mems[0].Get("lock:x")
				require.False(t, held, "what was set too late was undone")
			})
		})
	}
}

// An acquire of unknown outcome does not count as a hold: locked once and
// released once the name is free.
func TestAcquire_HoldsOnceAfterAnAttemptOfUnknownOutcome(t *testing.T) {
	for name, c := range map[string]struct{ begin, end func(*memnode.Node) }{
		"paused":       {(*memnode.Node).Hang, (*memnode.Node).Resume},
		"answers lost": {func(n *memnode.Node) { n.LoseReplies(true) }, func(n *memnode.Node) { n.LoseReplies(false) }},
		"slow":         {func(n *memnode.Node) { n.Delay(400 * time.Millisecond) }, func(n *memnode.Node) { n.Delay(0) }},
	} {
		for _, nodes := range []int{1, 2, 3} { // that are in trouble
			t.Run(name, func(t *testing.T) {
				virtual(t, 3, func(t *testing.T, w *scene) {
					a := w.client(redlock.WithReentry()) // node timeout 250 ms
					w.warm(a)
					w.first(nodes, c.begin)
					time.AfterFunc(400*time.Millisecond, func() { w.first(nodes, c.end) })
					lease := a.held("x")
					require.NoError(t, lease.Release(t.Context()))
					w.pass(2 * time.Second) // the last probe of a node that was silent
					w.gone("lock:x")
					got := w.client().held("x", redlock.WithWait(0))
					require.NoError(t, got.Release(t.Context()))
				})
			})
		}
	}
}

// All nodes are asked at once: their latencies do not add up.
func TestAcquire_AsksAllNodesAtOnce(t *testing.T) {
	virtual(t, 5, func(t *testing.T, w *scene) {
		a := w.client()
		w.first(5, func(n *memnode.Node) { n.Delay(20 * time.Millisecond) })
		require.NoError(t, a.held("warm").Release(t.Context()))
		for i := range 20 {
			var lease *redlock.Lease
			require.LessOrEqual(t, took(func() { lease = a.held(fmt.Sprint("x", i)) }), 35*time.Millisecond)
			require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), 35*time.Millisecond)
		}
		var all *redlock.Lease
		require.LessOrEqual(t, took(func() {
			var err error
			all, err = a.AcquireAll(t.Context(), []string{"a", "b", "c", "d"})
			require.NoError(t, err)
		}), 35*time.Millisecond, "nor do several names")
		require.NoError(t, all.Release(t.Context()))
		w.first(5, func(n *memnode.Node) { n.Delay(0) })
	})
}

// heapInUse is what is reachable.
func heapInUse() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what a sync.Pool keeps survives the first
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Of a name that was locked and released the client keeps nothing. REDLOCK_TEST_NAMES
// sets how many names.
func TestAcquire_KeepsNoMemoryOfReleasedLocks(t *testing.T) {
	testmain.Long(t)
	virtual(t, 3, func(t *testing.T, w *scene) {
		a, b := w.client(), w.client()
		use := func(from, to int) {
			for i := from; i < to; i++ {
				name := fmt.Sprint("name", i)
				lease := a.held(name)
				if i%10 == 0 { // somebody waits for it, too
					done := make(chan error)
					go func() { done <- b.Do(t.Context(), name, nothing) }()
					w.pass(time.Millisecond)
					require.NoError(t, lease.Release(t.Context()))
					require.NoError(t, <-done)
					continue
				}
				require.NoError(t, lease.Release(t.Context()))
			}
			w.pass(30 * time.Second) // wake-up lists, and what is owed
		}
		use(0, 1000) // what is allocated once is
		before := heapInUse()
		names := 10_000
		if n, err := strconv.Atoi(os.Getenv("REDLOCK_TEST_NAMES")); err == nil {
			names = n
		}
		use(1000, 1000+names)
		after := heapInUse()
		t.Logf("%d KiB before, %d KiB after %d names", before>>10, after>>10, names)
		require.Less(t, after, before+512<<10, "52 bytes a name would be more")
	})
}

// cycleForEver is a client at work.
func cycleForEver(t *testing.T, l *redlock.Locker) {
	t.Helper()
	for i := 0; ; i++ {
		opts := []redlock.LockOption{redlock.WithWait(10 * time.Second)}
		if i%2 == 0 {
			opts = append(opts, redlock.WithLabel("a child"))
		}
		if i%3 == 0 {
			opts = append(opts, redlock.WithMinHold(50*time.Millisecond))
		}
		lease, err := l.Acquire(t.Context(), fmt.Sprint("name", i%20), opts...)
		require.NoError(t, err)
		// A busy machine may lose the lease; what it leaves must die all the same.
		if errors.Join(lease.Extend(t.Context(), time.Second), lease.Release(t.Context())) == nil {
			fmt.Println("cycle", i)
		}
	}
}

// mortal insists that every key but the seal dies, and says how many there are
// that were not released: those keep more than the min hold.
func mortal(t *testing.T, s *realServer) (n int) {
	t.Helper()
	keys, err := s.admin.Keys(t.Context(), "*").Result()
	require.NoError(t, err)
	for _, key := range keys {
		if strings.HasPrefix(key, "redlock:seal:") || strings.HasPrefix(key, "redlock:o:") || strings.HasPrefix(key, "redlock:v:") {
			continue // the node's own
		}
		ttl, err := s.admin.PTTL(t.Context(), key).Result()
		require.NoError(t, err)
		if ttl == -2 {
			continue // it died between the two questions
		}
		require.GreaterOrEqual(t, ttl, time.Duration(0), "%s has no TTL", key)
		if strings.HasPrefix(key, "redlock:q:") || strings.HasPrefix(key, "redlock:e:") || strings.HasPrefix(s.admin.Get(t.Context(), key).Val(), "reserved:") {
			require.LessOrEqual(t, ttl, 3*time.Second, "%s outlives its waiters", key)
			continue
		}
		require.LessOrEqual(t, ttl, time.Second, "%s outlives the largest TTL", key)
		if ttl > 50*time.Millisecond {
			n++
		}
	}
	return n
}

// Whenever a client is killed, what it leaves has a TTL.
func TestAcquire_LeavesOnlyExpiringKeysWhenKilled_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(500 * time.Millisecond)}
	if addrs, isChild := childAddrs(); isChild {
		cycleForEver(t, overAddrs(t, addrs, opts...))
		return
	}
	servers := realServers(t)
	require.NoError(t, overReal(t, servers, opts...).Init(t.Context()))
	cycles, left := 0, 0
	for kills := 0; cycles < 1000 || kills < 12; kills++ {
		c := startChild(t, servers)
		_, ok := c.next("cycle")
		require.True(t, ok, "the child got nowhere")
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

// Tokens of processes that start at the same moment never collide.
func TestToken_DiffersAcrossProcesses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const processes, each = 8, 1250
	if _, isChild := childAddrs(); isChild {
		l, _ := redlocktest.NewLocker(t, 1)
		for i := range each {
			lease, err := l.Acquire(t.Context(), fmt.Sprint("name", i))
			require.NoError(t, err)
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
	if os.Getenv("REDLOCK_FIPS_CHILD") != "" {
		l, _ := redlocktest.NewLocker(t, 3)
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAcquire_WorksWhereFIPSIsEnforced$")
	child.Env = append(os.Environ(), mode, "REDLOCK_FIPS_CHILD=1")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
