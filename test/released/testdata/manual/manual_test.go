// Package manual has the calls, defaults and behaviour that the manual of the latest release shows.
package manual

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

var (
	ctx     = context.Background()
	errWork = errors.New("the work failed")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errOf[T any](_ T, err error) error { return err }

func succeed(context.Context) error { return nil }

func fail(context.Context) error { return errWork }

// world has two processes with the default settings, on three nodes.
type world struct {
	a, b  *redlock.Locker
	nodes *redlocktest.Nodes
}

// play runs a test in virtual time.
func play(t *testing.T, test func(*testing.T, world)) {
	synctest.Test(t, func(t *testing.T) {
		defer func() { require.Nil(t, recover()) }() // a failed must ends this test alone
		a, nodes := redlocktest.NewLocker(t, 3)
		test(t, world{a, nodes.NewLocker(t), nodes})
	})
}

// settle lets the requests arrive for which a call did not wait.
func settle() { time.Sleep(100 * time.Millisecond) }

func (w world) requireHeld(t *testing.T, name string) {
	t.Helper()
	settle()
	require.ErrorIs(t, errOf(w.b.TryAcquire(ctx, name)), redlock.ErrHeld)
}

func (w world) requireFree(t *testing.T, name string) {
	t.Helper()
	settle()
	require.NoError(t, w.b.Do(ctx, name, succeed, redlock.WithWait(0)))
}

func requireLost(t *testing.T, lease *redlock.Lease) {
	t.Helper()
	require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
}

func TestDefaultKeyTTLAndDrift(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x"))
		require.Equal(t, 9898*time.Millisecond, time.Until(lease.Until()))
		settle()
		value, ttl, _ := w.nodes.At(0).Get("lock:x")
		require.Equal(t, lease.Token(), value)
		require.InDelta(t, 9.9, ttl.Seconds(), 0.1)
		require.NoError(t, lease.Release(ctx))
		require.ErrorIs(t, lease.Release(ctx), redlock.ErrReleased)
		w.requireFree(t, "x")
	})
}

func TestHoldersRenewAndCallersWait(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease, start := must(w.a.Acquire(ctx, "x")), time.Now()
		time.AfterFunc(5*time.Minute, func() { lease.Release(ctx) })
		require.ErrorIs(t, errOf(w.b.Acquire(ctx, "x", redlock.WithWait(3*time.Second))), redlock.ErrHeld)
		require.InDelta(t, 3, time.Since(start).Seconds(), 0.5)
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorIs(t, errOf(w.b.Acquire(short, "x")), context.DeadlineExceeded)
		must(w.b.Acquire(ctx, "x"))
		require.InDelta(t, 300, time.Since(start).Seconds(), 1)
	})
}

func TestAMajorityIsEnoughAndNeeded(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		w.nodes.At(0).Kill()
		lease := must(w.a.Acquire(ctx, "x"))
		time.Sleep(time.Minute)
		require.NoError(t, lease.Err())
		w.nodes.At(1).Kill()
		require.ErrorIs(t, errOf(w.b.TryAcquire(ctx, "y")), redlock.ErrNoQuorum)
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
	})
}

func TestEmptyNodesSitOutTheMaxTTL(t *testing.T) {
	play(t, func(t *testing.T, _ world) {
		l, start := must(redlock.New(redlocktest.NewNodes(3).Nodes())), time.Now()
		defer l.Close()
		require.ErrorIs(t, errOf(l.TryAcquire(ctx, "x")), redlock.ErrQuarantined)
		must(l.Acquire(ctx, "x"))
		require.InDelta(t, 12.5, time.Since(start).Seconds(), 2.5)
	})
}

func TestDoAndGuardRelease(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		require.ErrorIs(t, w.a.Do(ctx, "x", fail), errWork)
		require.Panics(t, func() { w.a.Do(ctx, "x", func(context.Context) error { panic("work") }) })
		w.requireFree(t, "x")
		sell := redlock.Guard(w.a, func(p string) string { return "product:" + p }, func(ctx context.Context, _ string) ([]string, error) {
			lease, _ := redlock.FromContext(ctx)
			return lease.Names(), nil
		})
		require.Equal(t, []string{"product:poster"}, must(sell(ctx, "poster")))
		w.requireFree(t, "product:poster")
	})
}

func TestALostLeaseEndsItsContext(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		expired := must(w.a.Acquire(ctx, "expired", redlock.WithoutRenewal(), redlock.WithTTL(time.Second)))
		require.NoError(t, expired.Extend(ctx, 5*time.Second))
		require.Greater(t, time.Until(expired.Until()), 4*time.Second)
		limited := must(w.a.Acquire(ctx, "limited", redlock.WithMaxHold(5*time.Second)))
		broken, taken, closed := must(w.a.Acquire(ctx, "broken")), must(w.a.Acquire(ctx, "taken")), must(w.a.Acquire(ctx, "closed"))
		settle()
		require.NoError(t, w.b.Break(ctx, "broken", broken.Token()))
		for i := range 3 {
			w.nodes.At(i).Put("lock:taken", "foreign", time.Minute)
		}
		time.Sleep(10 * time.Second)
		requireLost(t, expired)
		requireLost(t, limited)
		requireLost(t, broken)
		requireLost(t, taken)
		require.ErrorIs(t, taken.Release(ctx), redlock.ErrLost)
		w.requireHeld(t, "taken")
		require.NoError(t, w.a.Close())
		require.Error(t, closed.Context().Err())
		require.ErrorIs(t, errOf(w.a.Acquire(ctx, "x")), redlock.ErrClosed)
	})
}

func TestMinHold(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		require.NoError(t, w.a.Do(ctx, "x", succeed, redlock.WithMinHold(5*time.Second)))
		w.requireHeld(t, "x")
		time.Sleep(6 * time.Second)
		w.requireFree(t, "x")
	})
}

func TestKindsOfLocks(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		must(w.a.AcquireShared(ctx, "read"))
		require.NoError(t, w.b.DoShared(ctx, "read", succeed, redlock.WithWait(0)))
		w.requireHeld(t, "read")

		must(w.a.AcquireAll(ctx, []string{"b", "c"}))
		require.ErrorIs(t, w.b.DoAll(ctx, []string{"a", "b"}, succeed, redlock.WithWait(0)), redlock.ErrHeld)
		w.requireFree(t, "a")

		pool := redlock.NewSemaphore(w.a, "pool", 2)
		require.ElementsMatch(t, []string{"pool#0", "pool#1"}, append(must(pool.Acquire(ctx)).Names(), must(pool.Acquire(ctx)).Names()...))
		require.ErrorIs(t, errOf(pool.TryAcquire(ctx)), redlock.ErrHeld)

		require.NoError(t, w.a.Do(ctx, "nested", func(ctx context.Context) error {
			defer w.requireHeld(t, "nested")
			return w.a.Do(ctx, "nested", succeed, redlock.WithReentry())
		}, redlock.WithReentry()))
	})
}

func TestFairCallersTakeTurns(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease, turns := must(w.a.Acquire(ctx, "x", redlock.WithFair())), make(chan int, 3)
		for i := range 3 {
			go w.nodes.NewLocker(t).Do(ctx, "x", func(context.Context) error { turns <- i; return nil }, redlock.WithFair())
			time.Sleep(time.Second)
		}
		lease.Release(ctx)
		require.Equal(t, []int{0, 1, 2}, []int{<-turns, <-turns, <-turns})
	})
}

// Old and new clients exclude each other only if they choose the same group for a name.
func TestANameStaysInItsShard(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		other := must(redlock.New(redlocktest.NewNamedNodes("other", 3).Nodes()))
		defer other.Close()
		require.NoError(t, other.Init(ctx))
		shards, first := redlock.Shard(w.a, other), ""
		for _, name := range "abcdefghijklmnop" {
			must(shards.Acquire(ctx, string(name)))
			settle()
			if must(w.b.Inspect(ctx, string(name))).Held {
				first += string(name)
			}
		}
		require.Equal(t, "abcdijn", first)
	})
}

func TestFencingRefusesAnEarlierHolder(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		first := must(w.a.Acquire(ctx, "x", redlock.WithFencing()))
		first.Release(ctx)
		second := must(w.b.Acquire(ctx, "x", redlock.WithFencing()))
		service := fence.Middleware(new(fence.Gate), func(*http.Request) string { return "x" })(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		write := func(lease *redlock.Lease) error {
			r, answer := httptest.NewRequest("PUT", "/", nil), httptest.NewRecorder()
			fence.SetHeader(r.Header, uint64(lease.Fence()))
			service.ServeHTTP(answer, r)
			return fence.Response(answer.Result(), "x", uint64(lease.Fence()))
		}
		require.NoError(t, write(second))
		require.NoError(t, write(second))
		require.ErrorIs(t, write(first), fence.ErrStale)
	})
}

func TestOneLeaderAtATime(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		terms := make(chan election.Term, 2)
		lead := func(ctx context.Context, term election.Term) error { terms <- term; <-ctx.Done(); return ctx.Err() }
		running, stop := context.WithCancel(t.Context())
		go election.New(w.a, "x", redlock.WithLabel("a")).Run(running, lead)
		first := <-terms
		go election.New(w.b, "x").Run(t.Context(), lead)
		time.Sleep(time.Minute)
		require.Empty(t, terms)
		require.Equal(t, "a", must(election.New(w.b, "x").Leader(ctx)).Label)
		stop()
		require.Greater(t, (<-terms).Fence, first.Fence)
	})
}

func TestHooks(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		var seen []string
		l := w.nodes.NewLocker(t, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { seen = append(seen, "+"+e.Name) },
			Released:    func(_ context.Context, e redlock.ReleaseEvent) { seen = append(seen, "-"+e.Names[0]) },
		}))
		require.NoError(t, l.Do(ctx, "x", succeed))
		require.Equal(t, []string{"+x", "-x"}, seen)
	})
}

func TestAddresses(t *testing.T) {
	for url, votes := range map[string]int{
		"127.0.0.1:1": 1, "redis://:secret@127.0.0.1:1/2": 1, "rediss://user:secret@127.0.0.1:1": 1, "unix:///none": 1,
		"redis+sentinel://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3/name": 1, "redis+cluster://127.0.0.1:1?votes=3": 3,
	} {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err)
		require.Len(t, nodes, votes)
		require.NotContains(t, nodes[0].String(), "secret")
	}
}

var hourly = redlock.WithOncePer(time.Hour)

func TestOncePerPeriod(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		require.ErrorIs(t, w.a.Do(ctx, "x", fail, hourly), errWork)
		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, w.b.Do(ctx, "x", succeed, hourly), redlock.ErrDone, "a failed run counts")
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, w.b.Do(ctx, "x", fail, hourly, redlock.WithRerun()), errWork)
		require.NoError(t, w.a.Do(ctx, "x", succeed, hourly, redlock.WithRerun()))
	})
}

func TestATicketWorksOnce(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x"))
		ticket := must(lease.Ticket(ctx, time.Hour))
		require.ErrorIs(t, lease.Err(), redlock.ErrGivenAway)
		time.Sleep(time.Minute)
		w.requireHeld(t, "x")
		require.NoError(t, must(w.b.Redeem(ctx, ticket)).Release(ctx))
		settle()
		require.ErrorIs(t, errOf(w.b.Redeem(ctx, ticket)), redlock.ErrTicket)
	})
}

func TestAnAskedHolderDecides(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x"))
		wanted := lease.Wanted()
		settle()
		require.NoError(t, w.b.AskFor(ctx, "x"))
		select {
		case <-wanted:
			require.NoError(t, lease.Err())
		case <-time.After(10 * time.Second):
			t.Fatal("the holder was not asked")
		}
	})
}

func TestHealthAndMetrics(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		metrics := promredlock.New()
		l := w.nodes.NewLocker(t, redlock.WithHooks(metrics.Hooks()))
		metrics.Watch(l)
		require.NoError(t, l.Do(ctx, "x", succeed))
		must(l.Acquire(ctx, "x", redlock.WithMaxHold(15*time.Second)))
		time.Sleep(20 * time.Second)
		require.NoError(t, l.Health(ctx).Err())
		page := httptest.NewRecorder()
		metrics.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for _, metric := range []string{
			"acquire_duration_seconds histogram", "lease_held_seconds histogram",
			"renewal_duration_seconds histogram", "leases_lost_total counter", "leases gauge", "waiting gauge", "node_votes gauge",
		} {
			require.Contains(t, page.Body.String(), "# TYPE redlock_"+metric)
		}
		for _, label := range []string{"outcome", "reason", "node"} {
			require.Contains(t, page.Body.String(), "redlock_"+label+"=")
		}
	})
}

func TestRedsyncDefaults(t *testing.T) {
	play(t, func(t *testing.T, _ world) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		first, second := redsync.Over(l).NewMutex("x"), redsync.Over(l).NewMutex("x")
		require.NoError(t, first.Lock())
		require.InDelta(t, 8, time.Until(first.Until()).Seconds(), 0.2)
		time.Sleep(5 * time.Second)
		value, _, _ := nodes.At(0).Get("x")
		require.Equal(t, first.Value(), value)
		require.True(t, must(first.Extend()))
		time.Sleep(5 * time.Second)
		var taken *redsync.ErrTaken
		require.ErrorAs(t, second.TryLock(), &taken)
		time.Sleep(5 * time.Second)
		require.NoError(t, second.TryLock())
		require.Error(t, errOf(first.Unlock()))
		require.True(t, must(second.Unlock()))
	})
}

// orders returns a handler that numbers its answers.
func orders(text string) http.HandlerFunc {
	n := 0
	return func(w http.ResponseWriter, _ *http.Request) {
		n++
		w.Header().Set("Location", "/order")
		w.WriteHeader(201)
		fmt.Fprint(w, text, " ", n)
	}
}

func basicUser(r *http.Request) string { user, _, _ := r.BasicAuth(); return user }

func post(service http.Handler, user, key, body string) *httptest.ResponseRecorder {
	r, answer := httptest.NewRequest("POST", "/orders", strings.NewReader(body)), httptest.NewRecorder()
	if user != "" {
		r.SetBasicAuth(user, "password")
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	service.ServeHTTP(answer, r)
	return answer
}

func requireReplay(t *testing.T, answer *httptest.ResponseRecorder, body string) {
	t.Helper()
	require.Equal(t, 201, answer.Code)
	require.Equal(t, body, answer.Body.String())
	require.Equal(t, "/order", answer.Header().Get("Location"))
	require.Equal(t, "true", answer.Header().Get("Idempotent-Replayed"))
}

func TestOneRequestAtATime(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		service := httplock.OneAtATime(w.a, basicUser)(orders("order"))
		require.Equal(t, 201, post(service, "ann", "", "").Code)
		must(w.b.Acquire(ctx, "ann"))
		refusal := post(service, "ann", "", "")
		require.Equal(t, 409, refusal.Code)
		require.NotEmpty(t, refusal.Header().Get("Retry-After"))
		w.nodes.At(0).Kill()
		w.nodes.At(1).Kill()
		require.Equal(t, 503, post(service, "bob", "", "").Code)
	})
}

func TestIdempotentReplays(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		service := httplock.Idempotent(w.a, httplock.NewMemory(time.Minute), basicUser)(orders("order"))
		post(service, "ann", "key", "a book")
		requireReplay(t, post(service, "ann", "key", "a book"), "order 1")
		require.Equal(t, "order 2", post(service, "ann", "", "a book").Body.String())
		time.Sleep(2 * time.Minute)
		require.Equal(t, "order 3", post(service, "ann", "key", "a book").Body.String())
	})
}

func TestOncePerTick(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		tick := redlock.WithTick(time.Now())
		require.NoError(t, w.a.Do(ctx, "x", succeed, tick))
		time.Sleep(time.Hour)
		require.ErrorIs(t, w.b.Do(ctx, "x", succeed, tick), redlock.ErrDone)
		require.NoError(t, w.b.Do(ctx, "x", succeed, redlock.WithTick(time.Now())))
	})
}

func TestShutdownWaitsForHolders(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		cause := make(chan error, 1)
		go w.a.Do(ctx, "x", func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Minute)
			cause <- context.Cause(ctx)
			return nil
		})
		settle()
		require.NoError(t, w.a.Shutdown(ctx))
		require.Len(t, cause, 1)
		require.ErrorIs(t, <-cause, redlock.ErrShutdown)
		w.requireFree(t, "x")
	})
}

func TestProcessesAcquireInOrderOfArrival(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease, turns := must(w.a.Acquire(ctx, "x")), make(chan int, 3)
		for i, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}, nil} {
			go w.nodes.NewLocker(t).Do(ctx, "x", func(context.Context) error { turns <- i; return nil }, opts...)
			time.Sleep(time.Second)
		}
		require.Len(t, must(w.b.Inspect(ctx, "x")).Waiting, 3)
		lease.Release(ctx)
		require.Equal(t, []int{0, 1, 2}, []int{<-turns, <-turns, <-turns})
	})
}

func TestHooksAddUp(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		calls := 0
		count := redlock.WithHooks(redlock.Hooks{AcquireDone: func(context.Context, redlock.AcquireEvent) { calls++ }})
		must(w.nodes.NewLocker(t, count, count).Acquire(ctx, "x"))
		require.Equal(t, 2, calls)
	})
}

func TestARedsyncKeyHasItsWholeExpiry(t *testing.T) {
	play(t, func(t *testing.T, _ world) {
		l, nodes := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		value := redsync.WithGenValueFunc(func() (string, error) { return "mine", nil })
		require.NoError(t, redsync.Over(l).NewMutex("x", redsync.WithExpiry(10*time.Minute), value).Lock())
		time.Sleep(time.Minute)
		stored, ttl, _ := nodes.At(0).Get("x")
		require.Equal(t, "mine", stored)
		require.InDelta(t, 9, ttl.Minutes(), 0.2)
		require.True(t, must(redsync.Over(l).NewMutex("x", redsync.WithValue("mine")).Unlock()))
	})
}

func TestIdempotentOptions(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		store, options := httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{Keys: 1}), httplock.Options{RequireKey: true, MaxRequestBytes: 8}
		service := httplock.IdempotentWithOptions(w.a, store, basicUser, options)(orders("order"))
		require.Equal(t, 400, post(service, "ann", "", "").Code)
		require.Equal(t, 403, post(service, "", "key", "").Code)
		require.Equal(t, 413, post(service, "ann", "key", "too many books").Code)
		require.Equal(t, 201, post(service, "ann", "key", "").Code)
		require.Equal(t, 503, post(service, "ann", "other", "").Code)
	})
}

var withinAMinute = redlock.WithWait(time.Minute)

func (w world) eachNode(do func(*redlocktest.Node)) {
	for i := range w.nodes.Len() {
		do(w.nodes.At(i))
	}
}

func TestALongTTLIsTheWaitAfterACrash(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Minute)))
		time.Sleep(time.Second)
		value, ttl, _ := w.nodes.At(0).Get("lock:x")
		require.Equal(t, lease.Token(), value)
		require.InDelta(t, 59, ttl.Seconds(), 2)
		time.Sleep(2 * time.Minute)
		require.NoError(t, lease.Err())
		require.NoError(t, w.a.Close()) // releases nothing, like a crash
		time.Sleep(30 * time.Second)
		w.requireHeld(t, "x")
		time.Sleep(31 * time.Second)
		w.requireFree(t, "x")
	})
}

func TestEveryKindOfLockTakesALongTTL(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		long := redlock.WithTTL(time.Hour)
		leases := []*redlock.Lease{
			must(w.a.Acquire(ctx, "plain", long, redlock.WithFencing())),
			must(w.a.Acquire(ctx, "fair", long, redlock.WithFair())),
			must(w.a.AcquireShared(ctx, "read", long)),
			must(w.a.AcquireAll(ctx, []string{"a", "b"}, long)),
			must(redlock.NewSemaphore(w.a, "pool", 1).Acquire(ctx, long)),
		}
		time.Sleep(30 * time.Second)
		for _, lease := range leases {
			name := lease.Names()[0]
			w.requireHeld(t, name)
			require.NoError(t, lease.Release(ctx))
			w.requireFree(t, name)
		}
	})
}

func TestALongLeaseEndsInAnOutageAndIsStillReleased(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		time.Sleep(time.Second)
		require.LessOrEqual(t, time.Until(lease.Until()), 10*time.Second)
		w.eachNode((*redlocktest.Node).Kill)
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, context.Cause(lease.Context()), redlock.ErrLost)
		lease.Release(ctx) // reaches no node, so the Locker has to retry the deletes
		w.eachNode((*redlocktest.Node).Start)
		must(w.b.Acquire(ctx, "x", redlock.WithWait(5*time.Minute)))
	})
}

func TestALongLeaseSurvivesARollingRestart(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		time.Sleep(time.Second)
		w.eachNode(func(node *redlocktest.Node) {
			node.Forget()
			time.Sleep(time.Minute)
			value, _, _ := node.Get("lock:x")
			require.Equal(t, lease.Token(), value)
		})
		require.NoError(t, lease.Err())
		w.requireHeld(t, "x")
	})
}

func TestALongTTLWithoutRenewalExpires(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(30*time.Second), redlock.WithoutRenewal()))
		time.Sleep(25 * time.Second)
		require.NoError(t, lease.Err())
		w.requireHeld(t, "x")
		time.Sleep(6 * time.Second)
		requireLost(t, lease)
		w.requireFree(t, "x")
	})
}

// playOnCaches is play in cache mode, on nodes with a maxmemory-policy.
func playOnCaches(t *testing.T, policy string, test func(*testing.T, world)) {
	play(t, func(t *testing.T, _ world) {
		nodes := redlocktest.NewNodes(3)
		w := world{nodes: nodes}
		w.eachNode(func(node *redlocktest.Node) { node.SetMaxMemory(1<<30, policy) })
		w.a, w.b = must(redlock.New(nodes.Nodes(), redlock.WithCacheMode())), must(redlock.New(nodes.Nodes(), redlock.WithCacheMode()))
		defer w.a.Close()
		defer w.b.Close()
		require.NoError(t, w.a.Init(ctx))
		test(t, w)
	})
}

func (w world) evictAll() {
	settle()
	w.eachNode((*redlocktest.Node).EvictAll)
}

func TestCacheModePutsEvictedLocksBack(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		leases := []*redlock.Lease{
			must(w.a.Acquire(ctx, "plain")),
			must(w.a.Acquire(ctx, "long", redlock.WithTTL(time.Hour))),
			must(w.a.AcquireShared(ctx, "read")),
			must(w.a.AcquireAll(ctx, []string{"a", "b"})),
			must(redlock.NewSemaphore(w.a, "pool", 1).Acquire(ctx)),
		}
		for _, lease := range leases {
			name := lease.Names()[0]
			w.evictAll()
			w.requireHeld(t, name)
			w.requireFree(t, "other") // no quarantine has begun
			w.evictAll()
			time.Sleep(11 * time.Second)
			require.NoError(t, lease.Release(ctx))
			w.requireFree(t, name)
		}
	})
}

func TestCacheModeKeepsPeriodsAndFencingTokens(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		require.NoError(t, w.a.Do(ctx, "job", succeed, hourly))
		first := must(w.a.Acquire(ctx, "x", redlock.WithFencing()))
		require.NoError(t, first.Release(ctx))
		w.evictAll()
		require.ErrorIs(t, w.b.Do(ctx, "job", succeed, hourly), redlock.ErrDone)
		require.Greater(t, must(w.b.Acquire(ctx, "x", redlock.WithFencing())).Fence(), first.Fence())
	})
}

func TestCacheModeIsExclusiveWithoutItsLedger(t *testing.T) {
	playOnCaches(t, "allkeys-lru", func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithoutRenewal()))
		w.evictAll()
		must(w.b.Acquire(ctx, "x", withinAMinute))
		require.Error(t, lease.Err())
	})
}

func TestBreakFreesALockInCacheMode(t *testing.T) {
	playOnCaches(t, "volatile-lru", func(t *testing.T, w world) {
		lease := must(w.a.Acquire(ctx, "x", redlock.WithTTL(time.Hour)))
		w.evictAll()
		require.NoError(t, w.b.Break(ctx, "x", lease.Token()))
		must(w.b.Acquire(ctx, "x", withinAMinute))
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
	})
}

func TestResealSwitchesCacheMode(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		with := func(opts ...redlock.Option) *redlock.Locker {
			l := must(redlock.New(w.nodes.Nodes(), opts...))
			t.Cleanup(func() { l.Close() })
			return l
		}
		require.NoError(t, with(redlock.WithCacheMode()).Reseal(ctx))
		require.NoError(t, with(redlock.WithCacheMode()).Do(ctx, "x", succeed, withinAMinute))
		require.ErrorIs(t, with().Do(ctx, "x", succeed, withinAMinute), redlock.ErrConfig)
		require.NoError(t, with().Reseal(ctx))
		require.NoError(t, with().Do(ctx, "x", succeed, withinAMinute))
	})
}

// TestSceneFailoverClients needs the Sentinel group of its scene, in which the command holds the lock "of-command".
func TestSceneFailoverClients(t *testing.T) {
	hosts, master, _ := strings.Cut(strings.TrimPrefix(os.Getenv("REDLOCK_NODES"), "redis+sentinel://"), "/")
	sentinels := strings.Split(hosts, ",")
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: sentinels})
	universal := redis.NewUniversalClient(&redis.UniversalOptions{MasterName: master, Addrs: sentinels})
	for name, nodes := range map[string][]redlock.Node{
		"Client":    {redlock.Client(rdb)},
		"Universal": redlock.Universal(universal),
		"Sentinel":  {redlock.Sentinel(&redis.FailoverOptions{MasterName: master, SentinelAddrs: sentinels})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, byURL := must(redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))), must(redlock.FromEnv())
			lease, err := l.Acquire(ctx, name, withinAMinute)
			require.NoError(t, err)
			require.ErrorIs(t, errOf(l.TryAcquire(ctx, "of-command")), redlock.ErrHeld)
			require.NoError(t, byURL.Do(ctx, name+"-free", succeed, withinAMinute))
			require.ErrorIs(t, errOf(byURL.TryAcquire(ctx, name)), redlock.ErrHeld)
			require.NoError(t, lease.Release(ctx))
			require.NoError(t, byURL.Do(ctx, name, succeed, withinAMinute))
			require.NoError(t, l.Close())
			require.NoError(t, rdb.Ping(ctx).Err(), "the client stays the caller's")
		})
	}
}

func TestATryCanWaitForAQuorum(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		patient := redlock.WithQuorumWait(30 * time.Second)
		w.eachNode((*redlocktest.Node).Forget)
		require.ErrorIs(t, errOf(w.a.TryAcquire(ctx, "x")), redlock.ErrNoQuorum)
		lease := must(w.a.TryAcquire(ctx, "x", patient))
		settle()
		began := time.Now()
		require.ErrorIs(t, errOf(w.b.TryAcquire(ctx, "x", patient)), redlock.ErrHeld)
		require.Less(t, time.Since(began), time.Second)
		require.NoError(t, lease.Release(ctx))
	})
}

func TestAQuarantinePassesWhileTheLockerIsIdle(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		w.requireFree(t, "x")
		time.Sleep(time.Minute)
		w.eachNode((*redlocktest.Node).Kill)
		w.eachNode((*redlocktest.Node).Start)
		time.Sleep(30 * time.Second)
		w.requireFree(t, "x")
	})
}

func TestAnOutageDoesNotCountAgainstAHolderWait(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		brief := redlock.WithHolderWait(2 * time.Second)
		w.eachNode((*redlocktest.Node).Forget)
		lease := must(w.a.Acquire(ctx, "x", brief))
		settle()

		began := time.Now()
		require.ErrorIs(t, errOf(w.b.Acquire(ctx, "x", brief)), redlock.ErrHeld)
		require.WithinRange(t, time.Now(), began.Add(2*time.Second), began.Add(3*time.Second))
		require.NoError(t, lease.Release(ctx))
	})
}

func TestASlowHoldersTokenPassesToNobody(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		slow := must(w.a.Acquire(ctx, "x"))
		time.AfterFunc(2*time.Second, func() { _ = slow.Release(ctx) })
		next := must(w.a.Acquire(ctx, "x"))
		settle()

		require.ErrorIs(t, w.b.Break(ctx, "x", slow.Token()), redlock.ErrHeld)
		require.NoError(t, next.Release(ctx))
	})
}
