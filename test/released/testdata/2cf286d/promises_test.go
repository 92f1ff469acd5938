package frozen

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

var hourly = redlock.WithOncePer(time.Hour)

func TestPromiseOncePerPeriod(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		require.ErrorIs(t, w.a.Do(ctx, "x", fail, hourly), errWork)
		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, w.b.Do(ctx, "x", succeed, hourly), redlock.ErrDone, "a failed run counts")
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, w.b.Do(ctx, "x", fail, hourly, redlock.WithRerun()), errWork)
		require.NoError(t, w.a.Do(ctx, "x", succeed, hourly, redlock.WithRerun()))
	})
}

func TestPromiseATicketWorksOnce(t *testing.T) {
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

func TestPromiseAnAskedHolderDecides(t *testing.T) {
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

func TestPromiseHealthAndMetrics(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		metrics := promredlock.New()
		l := w.nodes.NewLocker(t, redlock.WithHooks(metrics.Hooks()))
		metrics.Watch(l)
		require.NoError(t, l.Do(ctx, "x", succeed))
		must(l.Acquire(ctx, "x", redlock.WithMaxHold(15*time.Second)))
		require.Equal(t, 1, l.Health(ctx).Leases)
		time.Sleep(20 * time.Second)
		require.NoError(t, l.Health(ctx).Err())
		page := httptest.NewRecorder()
		metrics.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		for _, metric := range []string{
			"acquire_duration_seconds histogram", "acquire_attempts histogram", "lease_held_seconds histogram", "lease_left_seconds histogram",
			"renewal_duration_seconds histogram", "leases_lost_total counter", "leases gauge", "waiting gauge", "node_votes gauge",
		} {
			require.Contains(t, page.Body.String(), "# TYPE redlock_"+metric)
		}
		for _, label := range []string{"outcome", "reason", "node"} {
			require.Contains(t, page.Body.String(), "redlock_"+label+"=")
		}
	})
}

func TestPromiseRedsyncDefaults(t *testing.T) {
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

func TestPromiseOneRequestAtATime(t *testing.T) {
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

func TestPromiseIdempotentReplays(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		service := httplock.Idempotent(w.a, httplock.NewMemory(time.Minute), basicUser)(orders("order"))
		post(service, "ann", "key", "a book")
		requireReplay(t, post(service, "ann", "key", "a book"), "order 1")
		require.Equal(t, "order 2", post(service, "ann", "", "a book").Body.String())
		time.Sleep(2 * time.Minute)
		require.Equal(t, "order 3", post(service, "ann", "key", "a book").Body.String())
	})
}

func TestPromiseIdempotentWithoutAUser(t *testing.T) {
	play(t, func(t *testing.T, w world) {
		service := httplock.Idempotent(w.a, httplock.NewMemory(24*time.Hour), basicUser)(orders("order"))
		post(service, "", "key", "a book")
		requireReplay(t, post(service, "", "key", "a book"), "order 1")
	})
}

func TestPromiseNewMemoryKeepsEveryAnswer(t *testing.T) {
	store, body := httplock.NewMemory(time.Hour), make([]byte, 512<<10)
	for i := range 200 {
		require.NoError(t, store.Put(ctx, fmt.Sprint(i), &httplock.Answer{Status: 201, Body: body}))
	}
	require.Equal(t, 201, must(store.Get(ctx, "0")).Status)
}
