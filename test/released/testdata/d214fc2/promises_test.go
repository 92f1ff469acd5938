package frozen

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/redlocktest"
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

func requireLost(t *testing.T, lease *redlock.Lease, reason redlock.LostReason) {
	t.Helper()
	var lost *redlock.LostError
	require.ErrorAs(t, context.Cause(lease.Context()), &lost)
	require.Equal(t, reason, lost.Reason)
}

func TestPromiseDefaultKeyTTLAndDrift(t *testing.T) {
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

func TestPromiseHoldersRenewAndCallersWait(t *testing.T) {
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

func TestPromiseAMajorityIsEnoughAndNeeded(t *testing.T) {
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

func TestPromiseEmptyNodesSitOutTheMaxTTL(t *testing.T) {
	play(t, func(t *testing.T, _ world) {
		l, start := must(redlock.New(redlocktest.NewNodes(3).Nodes())), time.Now()
		defer l.Close()
		require.ErrorIs(t, errOf(l.TryAcquire(ctx, "x")), redlock.ErrQuarantined)
		must(l.Acquire(ctx, "x"))
		require.InDelta(t, 12.5, time.Since(start).Seconds(), 2.5)
	})
}

func TestPromiseDoAndGuardRelease(t *testing.T) {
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

func TestPromiseALostLeaseSaysWhy(t *testing.T) {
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
		requireLost(t, expired, redlock.LostExpired)
		requireLost(t, limited, redlock.LostMaxHold)
		requireLost(t, broken, redlock.LostBroken)
		requireLost(t, taken, redlock.LostTaken)
		require.ErrorIs(t, taken.Release(ctx), redlock.ErrLost)
		w.requireHeld(t, "taken")
		require.NoError(t, w.a.Close())
		require.Error(t, closed.Context().Err())
		require.ErrorIs(t, errOf(w.a.Acquire(ctx, "x")), redlock.ErrClosed)
	})
}

func TestPromiseMinHold(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		require.NoError(t, w.a.Do(ctx, "x", succeed, redlock.WithMinHold(5*time.Second)))
		w.requireHeld(t, "x")
		time.Sleep(6 * time.Second)
		w.requireFree(t, "x")
	})
}

func TestPromiseKindsOfLocks(t *testing.T) {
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

func TestPromiseFairCallersTakeTurns(t *testing.T) {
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
func TestPromiseANameStaysInItsShard(t *testing.T) {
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

func TestPromiseFencingRefusesAnEarlierHolder(t *testing.T) {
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

func TestPromiseOneLeaderAtATime(t *testing.T) {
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

func TestPromiseHooks(t *testing.T) {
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

func TestPromiseAddresses(t *testing.T) {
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
