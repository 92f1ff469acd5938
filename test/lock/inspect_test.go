package lock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// namesOf are the names of what Held found.
func namesOf(all []redlock.Status) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

func TestHeld_ListsHoldersAndWaiters(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l, other := w.connected(), w.locker()
		began := time.Now()
		lease := acquire(t, l, "job", redlock.WithLabel("me"))
		reader := acquireShared(t, l, "catalogue")
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = other.Acquire(ctx, "job") }()
		go func() { _, _ = other.Acquire(ctx, "job", redlock.WithFair(), redlock.WithLabel("next")) }()
		time.Sleep(5 * time.Second)

		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"catalogue", "job"}, namesOf(all))
		require.Equal(t, []string{reader.Token()}, all[0].Shared)

		job := all[1]
		require.Equal(t, lease.Token(), job.Token)
		require.Equal(t, "me", job.Label)
		require.WithinDuration(t, began, job.Since, time.Millisecond)
		require.Greater(t, job.TTL, 6*time.Second)
		require.Len(t, job.Nodes, 3)
		require.Len(t, job.Waiting, 2)
		require.WithinDuration(t, began, job.Waiting[0].Since, 2*time.Second)
		require.Equal(t, 1, fairCallers(job))
		require.Contains(t, []string{job.Waiting[0].Label, job.Waiting[1].Label}, "next")

		same := statusOf(t, l, "job")
		require.Equal(t, same, job)

		stop()
		require.NoError(t, lease.Release(t.Context()))
		require.NoError(t, reader.Release(t.Context()))
		synctest.Wait()
		all, err = l.Held(t.Context(), "*")
		require.NoError(t, err)
		require.Empty(t, all)
	})
}

func TestHeld_CountsByMajority(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		for i, names := range [][]string{{"one", "two", "split"}, {"two", "split"}, {"three", "three'"}} {
			for _, name := range names {
				token := "a"
				if name == "split" {
					token = fmt.Sprint(i)
				}
				w.mems[i].Put("lock:"+name, token, time.Minute)
			}
		}
		w.mems[0].Put("lock:"+strings.Repeat("x", 4097), "a", time.Minute) // no name of ours can be so
		w.mems[1].Put("lock:"+strings.Repeat("x", 4097), "a", time.Minute)

		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"two"}, namesOf(all))
		require.Zero(t, all[0].Since, "such a token does not say")

		w.mems[2].Kill()
		all, err = l.Held(t.Context(), "")
		require.NoError(t, err, "a minority is down")
		require.Equal(t, []string{"two"}, namesOf(all))
		require.EqualError(t, all[0].Nodes[2].Err, "dial mem2: connection refused")

		w.mems[1].Kill()
		requireError(t, errOf(l.Held(t.Context(), "t*")), redlock.ErrNoQuorum, `"t*"`, "mem1")

		ctx, stop := context.WithCancel(t.Context())
		stop()
		require.ErrorIs(t, errOf(l.Held(ctx, "")), context.Canceled)

		require.NoError(t, l.Close())
		require.ErrorIs(t, errOf(l.Held(t.Context(), "")), redlock.ErrClosed)
	})
}

func TestHeld_LeavesOutWhatTheUserMayNotRead(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		w.hold("mine")
		w.hold("theirs")
		l := w.through(func(b batch) error {
			err := b.send()
			for i, c := range b.calls {
				if c.Op == backend.Eval && c.Eval.Keys[0] == "lock:theirs" {
					b.replies[i] = backend.Reply{Code: backend.Error, Err: errors.New("NOPERM this user has no permissions to access one of the keys used as arguments")}
				}
			}
			return err
		})

		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"mine"}, namesOf(all))
	})
}

func TestHeld_MatchesAnyBytes(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l, stars := w.connected(), strings.Repeat("*", 4096)
		for _, name := range []string{"\x00\n", stars, "aab", "\ufffd", "\xfe", "\xff", "\xff\xfe"} {
			w.mems[0].Put("lock:"+name, "t", time.Minute)
		}

		for pattern, want := range map[string][]string{
			"\xff": {"\xff"}, "\xff*": {"\xff", "\xff\xfe"}, "*\xfe": {"\xfe", "\xff\xfe"}, "*\ufffd": {"\ufffd"}, "\x00?": {"\x00\n"},
			"?": {"\ufffd", "\xfe", "\xff"}, "*???": {stars, "aab"}, "*ab**": {"aab"}, strings.Repeat(`\*`, 4096): {stars},
		} {
			all, err := l.Held(t.Context(), pattern)
			require.NoError(t, err, "pattern %q", pattern)
			require.Equal(t, want, namesOf(all), "%.20q", pattern)
		}
	})
}

func TestHeld_MatchesPatterns(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l, bare := w.connected(), w.locker(redlock.WithKeyPrefix(""))
		for _, name := range []string{"a", "a/b", "a*", "ab", "b[1]", "ä"} {
			w.mems[0].Put("lock:"+name, "t", time.Minute)
		}

		for pattern, want := range map[string][]string{
			"*": {"a", "a*", "a/b", "ab", "b[1]", "ä"}, "a*": {"a", "a*", "a/b", "ab"}, "a": {"a"}, `a\*`: {"a*"}, "?": {"a", "ä"},
			"*b": {"a/b", "ab"}, "b[1]": {"b[1]"}, "b[*": {"b[1]"}, "a?": {"a*", "ab"}, "none*": nil,
		} {
			all, err := l.Held(t.Context(), pattern)
			require.NoError(t, err, "pattern %q", pattern)
			require.Equal(t, want, namesOf(all), pattern)
		}

		require.ErrorIs(t, errOf(l.Held(t.Context(), strings.Repeat("x", 8193))), redlock.ErrConfig)
		require.ErrorIs(t, errOf(bare.Held(t.Context(), "*")), redlock.ErrConfig)
		all, err := bare.Held(t.Context(), "lock:a*")
		require.NoError(t, err)
		require.Equal(t, []string{"lock:a", "lock:a*", "lock:a/b", "lock:ab"}, namesOf(all))
	})
}

// Many locks are read in many batches, and between them the servers have time for others.
func TestHeld_RestsBetweenBatches(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		const names = 200
		for i := range names {
			w.mems[:2].Put(fmt.Sprintf("lock:%03d", i), "t", time.Minute)
		}
		w.mems.Delay(10 * time.Millisecond)

		began := time.Now()
		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Len(t, all, names)
		trips := names/10 + 2*(names/inspect.NamesAtOnce) // pages of ten, and batches with their rests
		require.Greater(t, time.Since(began), time.Duration(trips)*10*time.Millisecond)
	})
}

// On a Cluster every master is asked once, and a name is found in whichever bucket it lies.
func TestHeld_FindsEveryLockOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(4, 4)
		l := locktest.OverFake(t, f.Votes(3))
		require.NoError(t, l.InitForce(t.Context()))
		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprintf("n%02d", i))
			lease := acquire(t, l, want[i])
			defer func() { _ = lease.Release(context.Background()) }()
		}
		lease := acquire(t, l, "with a bucket", redlock.WithBucket("b"))
		defer func() { _ = lease.Release(context.Background()) }()

		all, err := l.Held(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, append(want, "with a bucket"), namesOf(all))

		for _, pattern := range []string{"with*", "with a bucket"} {
			all, err = l.Held(t.Context(), pattern)
			require.NoError(t, err, "pattern %q", pattern)
			require.Equal(t, []string{"with a bucket"}, namesOf(all), "pattern %q", pattern)
			for _, mem := range f.Mems {
				mem.Refuse(backend.Keys, errors.New("ERR an exact name needs no scan"))
			}
		}
	})
}

// On a real Cluster a user with the rights that redlock acl prints finds every name once.
func TestHeld_FindsEveryLockOfACluster_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	c := locktest.StartCluster(t, 3, 0)
	rules, err := acl.Rules(acl.Need{Version: "7.0", Prefix: locktest.DefaultPrefix, Cluster: true})
	require.NoError(t, err)
	for _, m := range c.Masters {
		a := &locktest.ACLServers{Admins: []*redis.Client{redis.NewClient(&redis.Options{Addr: m.Addr()})}}
		defer a.Admins[0].Close()
		a.Allow(t, rules)
	}

	l := newLocker(t, redlock.Cluster(&redis.ClusterOptions{Addrs: []string{c.Masters[0].Addr()}, Username: locktest.ACLUser, Password: locktest.ACLPassword}, 3),
		redlock.WithTTL(3*time.Second), redlock.WithMaxTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, l.InitForce(t.Context()))
	want := []string{"a", "b", "c", "d"}
	for _, name := range want {
		lease := acquire(t, l, name)
		defer func() { _ = lease.Release(context.Background()) }()
	}

	all, err := l.Held(t.Context(), "")
	require.NoError(t, err)
	require.Equal(t, want, namesOf(all))
}

// Waiters are listed in the order in which they get the lock, each process once for each way in which it waits.
func TestInspect_ListsWaitersInOrder(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(3)
		held := acquire(t, all[0], "x")
		got := make(chan string, 300)
		wait := func(n int, kind string, acquire func(context.Context, string, ...redlock.LockOption) (*redlock.Lease, error), opts ...redlock.LockOption) {
			for range n {
				w.callers.Go(func() {
					if lease, err := acquire(t.Context(), "x", opts...); err == nil {
						got <- kind
						time.Sleep(time.Millisecond)
						_ = lease.Release(t.Context())
					}
				})
			}
			time.Sleep(2 * time.Second)
		}

		began := time.Now()
		wait(1, "fair", all[2].Acquire, redlock.WithLabel("fair one"), redlock.WithFair())
		wait(200, "plain", all[1].Acquire, redlock.WithLabel("web 1"))
		wait(3, "reader", all[2].AcquireShared)

		s := statusOf(t, all[0], "x")
		require.Len(t, s.Waiting, 3)
		require.Equal(t, s.Waiting[0].Process, s.Waiting[2].Process)
		for i, want := range []redlock.Waiting{{Label: "fair one", Callers: 1, Fair: true}, {Label: "web 1", Callers: 200}, {Callers: 3, Shared: true}} {
			entry := s.Waiting[i]
			require.WithinDuration(t, began.Add(time.Duration(i)*2*time.Second), entry.Since, 100*time.Millisecond, "waiter %d", i)
			require.Regexp(t, "^"+entry.Process+`\.\d+$`, entry.ID, "waiter %d", i)
			want.Process, want.ID, want.Since = entry.Process, entry.ID, entry.Since
			require.Equal(t, want, entry)
		}

		// The callers get the lock in the order of the list.
		require.NoError(t, held.Release(t.Context()))
		w.callers.Wait()
		var order []string
		for len(got) > 0 {
			if kind := <-got; !slices.Contains(order, kind) {
				order = append(order, kind)
			}
		}
		require.Equal(t, []string{"fair", "plain", "reader"}, order)
	})
}

// A quarantined node without a key says nothing about who holds it.
func TestInspect_ReportsUnknownInQuarantine(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		l := w.connected()
		require.NoError(t, l.Do(t.Context(), "x", nothing))
		for _, n := range w.mems {
			n.Flush()
		}
		require.ErrorIs(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrQuarantined)
		s := statusOf(t, l, "x")
		require.False(t, s.Known)
		require.False(t, s.Held)
	})
}

func TestInspect_KnowsALockFreeOnlyIfNoKeyCanHaveAQuorum(t *testing.T) {
	// Each letter is a node: a token, r for a reader, h for a foreign hash, - for no key, ? for silence, q for a quarantine.
	for nodes, inDoubt := range map[string]bool{
		"--?": false, "a--": false, "ab-": false, "a-?": true, "ab?": true, "r-?": true, "h-?": true, "a-q": true,
		"aa-?": true, "ab-?": false, "a--??": true, "aa--?": true, "ab--?": false, "abc-?": false,
	} {
		inCase(t, nodes, setup{nodes: len(nodes)}, func(t *testing.T, w *world) {
			l := w.connected()
			defer acquireShared(t, l, "x", redlock.WithoutRenewal()).Err()
			synctest.Wait()
			for i, n := range w.mems {
				switch nodes[i] {
				case 'r':
				case 'h':
					n.PutType("lock:x", "hash", time.Minute)
				case '-':
					n.Delete("lock:x")
				case '?':
					n.Kill()
				case 'q':
					n.Forget()
				default:
					n.Put("lock:x", nodes[i:i+1], time.Minute)
				}
			}

			s := statusOf(t, l, "x")
			require.Equal(t, []bool{!inDoubt, inDoubt, false}, []bool{s.Known, s.InDoubt, s.Held})

			all, err := l.Busy(t.Context(), "")
			require.NoError(t, err)
			require.Empty(t, all)
			require.NoError(t, l.AskFor(t.Context(), "x"))
		})
	}
}

// The scan of a Cluster does not ask the nodes on which it has found no key, and they are not silent for that.
func TestBusy_DoubtsALockOfAClusterOnlyBesideASilentMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := locktest.NewFakeCluster(3, 3)
		l := newLocker(t, c.Votes(3))
		require.NoError(t, l.InitForce(t.Context()))
		defer acquire(t, l, "x", redlock.WithoutRenewal()).Err()
		synctest.Wait()
		for _, n := range c.Mems[1:] {
			for _, key := range n.Keys() {
				if strings.HasSuffix(key, "}lock:x") {
					n.Delete(key)
				}
			}
		}

		for _, want := range [][]string{nil, {"x"}} {
			all, inDoubt, err := nodeset.CommandAPIOf(l).Busy(t.Context(), "")
			require.NoError(t, err, "with %q in doubt", want)
			require.Empty(t, all, "with %q in doubt", want)
			require.Equal(t, want, inDoubt)
			c.Mems[1].Kill()
		}
	})
}

func TestInspect_ShowsTheProcessLabel(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		l := w.connected(redlock.WithProcessLabel())
		require.NoError(t, l.Do(t.Context(), "x", func(ctx context.Context) error {
			host, _ := os.Hostname()
			state, err := l.Inspect(ctx, "x")
			require.Equal(t, fmt.Sprint(host, " pid ", os.Getpid()), state.Label)
			return err
		}))
	})
}

// Looking does not take: a hundred held locks survive Inspect and Check, and
// Break with a wrong token.
func TestInspect_HarmsNoLease(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.locker(), w.locker()
		var leases []*redlock.Lease
		for i := range 100 {
			leases = append(leases, acquire(t, a, fmt.Sprint("job", i)))
		}

		for _, lease := range leases {
			s := statusOf(t, b, lease.Names()[0])
			require.True(t, s.Held)
			require.ErrorIs(t, b.Break(t.Context(), lease.Names()[0], "0123456789abcdef"), redlock.ErrHeld)
		}
		for _, r := range b.Check(t.Context()) {
			require.True(t, r.OK, "%+v", r)
		}

		time.Sleep(time.Minute)
		for _, lease := range leases {
			require.NoError(t, lease.Err())
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

// busy keeps a server in a script that does not end by itself.
func busy(t *testing.T, s *realServer) {
	t.Helper()
	own := redis.NewClient(&redis.Options{Addr: s.Addr(), ReadTimeout: time.Minute, MaxRetries: -1})
	var wg sync.WaitGroup
	wg.Go(func() { _ = own.Eval(context.Background(), "while true do end", nil).Err() })
	t.Cleanup(func() {
		_ = s.admin.ScriptKill(context.Background()).Err()
		wg.Wait()
		require.NoError(t, own.Close())
	})
	require.Eventually(t, func() bool {
		err := s.admin.Ping(context.Background()).Err()
		return err != nil && strings.HasPrefix(err.Error(), "BUSY")
	}, 10*time.Second, time.Millisecond)
}

// A lock that passes from holder to holder is in every list, with about all its callers.
func TestBusy_CountsCallersWhileHoldersChange(t *testing.T) {
	for _, processes := range []int{1, 2} {
		inCase(t, fmt.Sprintf("%d processes", processes), setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
			all := w.processes(3)
			for i, m := range w.mems {
				m.Delay(time.Duration(i+1) * time.Millisecond)
			}
			for i := range 200 {
				w.keepBusy(i, all[i%processes], named("x"), 20*time.Millisecond)
			}
			time.Sleep(2 * time.Second)

			for range testmain.Share(t, 200) {
				busy, err := all[2].Busy(t.Context(), "")
				require.NoError(t, err)
				require.Equal(t, []string{"x"}, namesOf(busy))
				n := 0
				for _, process := range busy[0].Waiting {
					n += process.Callers
				}
				require.InDelta(t, 200, n, 2, "%d processes: %+v", processes, busy[0].Waiting)
			}
		})
	}
}

// A lock that is reserved for a waiter has no holder, and is busy all the same.
func TestBusy_ListsAReservedLock(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		all := w.processes(2)
		lease := acquire(t, all[0], "x")
		locktest.EnqueueDeadWaiter(t, all[1], "silent.1f", 1)
		require.NoError(t, lease.Release(t.Context()))
		synctest.Wait()

		held, err := all[1].Held(t.Context(), "")
		require.NoError(t, err)
		require.Empty(t, held)

		busy, err := all[1].Busy(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, []string{"x"}, namesOf(busy))
		require.Len(t, busy[0].Waiting, 1)
		require.Equal(t, busy[0].Waiting[0].ID, busy[0].Nodes[0].Reserved)
	})
}

// Busy finds waiters without a holder, such as those of a semaphore, wherever their queue lies. Held does not.
func TestBusy_ListsWaitersWithoutAHolder(t *testing.T) {
	for _, cluster := range []bool{false, true} {
		inCase(t, fmt.Sprintf("cluster=%t", cluster), setup{}, func(t *testing.T, w *world) {
			l, other := w.locker(), w.locker()
			if f := locktest.NewFakeCluster(4, 4); cluster {
				l, other = locktest.OverFake(t, f.Votes(3)), locktest.OverFake(t, f.Votes(3))
			}
			require.NoError(t, l.InitForce(t.Context()))

			permit, err := redlock.NewSemaphore(l, "pool", 1).Acquire(t.Context())
			require.NoError(t, err)
			defer func() { _ = permit.Release(context.Background()) }()
			pool := redlock.NewSemaphore(other, "pool", 1)
			for range 30 {
				w.callers.Go(func() { _, _ = pool.Acquire(w.ctx, redlock.WithLabel("worker")) })
			}
			time.Sleep(2 * time.Second)

			for pattern, want := range map[string][]string{"": {"pool#*", "pool#0"}, "po*": {"pool#*", "pool#0"}, `pool#\*`: {"pool#*"}, "ool*": nil, "q*": nil} {
				busy, err := l.Busy(t.Context(), pattern)
				require.NoError(t, err, "pattern %q", pattern)
				require.Equal(t, want, namesOf(busy), pattern)
			}

			s := statusOf(t, l, "pool#*")
			require.False(t, s.Held)
			require.Len(t, s.Waiting, 1)
			require.Equal(t, "worker", s.Waiting[0].Label)
			require.Equal(t, 30, s.Waiting[0].Callers)

			held, err := l.Held(t.Context(), "")
			require.NoError(t, err)
			require.Equal(t, []string{"pool#0"}, namesOf(held))
			busy, err := redlock.Shard(l).Busy(t.Context(), "")
			require.NoError(t, err)
			require.Len(t, busy, 2)
		})
	}
}

func TestBreak_TellsEachOfSeveralHolders(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		var leases []*redlock.Lease
		for range 3 {
			reader := acquireShared(t, a, "x")
			leases = append(leases, reader)
		}
		synctest.Wait() // what is late would come after the Break

		for _, reader := range leases {
			require.NoError(t, b.Break(t.Context(), "x", reader.Token()))
		}

		for _, l := range []*redlock.Locker{a, b} {
			synctest.Wait()
			writer := tryAcquire(t, l, "x")
			leases = append(leases, writer)
			synctest.Wait()
			require.NoError(t, b.Break(t.Context(), "x", writer.Token()))
		}

		for _, lease := range leases {
			<-lease.Context().Done()
			requireLost(t, lease.Err(), redlock.LostBroken)
		}
		w.gone("lock:x")
	})
}

func TestBreak_EndsOneReaderOnly(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		a, b := w.connected(), w.locker()
		ctx := t.Context()
		one := acquireShared(t, a, "x")
		two := acquireShared(t, a, "x")
		synctest.Wait()

		s := statusOf(t, b, "x")
		require.True(t, s.Known && s.Held)
		require.Empty(t, s.Token)
		require.ElementsMatch(t, []string{one.Token(), two.Token()}, s.Shared)
		require.Greater(t, s.TTL, 9*time.Second)
		require.Equal(t, s.Shared, s.Nodes[0].Shared)

		require.NoError(t, b.Break(ctx, "x", one.Token()))
		time.Sleep(5 * time.Second)
		lost, ok := one.Err().(*redlock.LostError) //nolint:errorlint // the very one
		require.True(t, ok, "%v", one.Err())
		require.Equal(t, redlock.LostBroken, lost.Reason)
		require.NoError(t, two.Err(), "no other reader")
		s = statusOf(t, b, "x")
		require.Equal(t, []string{two.Token()}, s.Shared)

		require.NoError(t, two.Release(ctx))
		s = statusOf(t, b, "x")
		require.False(t, s.Held)
	})
}
