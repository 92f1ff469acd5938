package redisanswers_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/redlocktest"
)

// wrapped is a store behind a user's type, as for metrics.
type wrapped struct{ httplock.Answers }

// shop is a service whose handler answers with its prefix and the request's body.
type shop struct {
	http.Handler
	locker *redlock.Locker
	work   func() // is called by the handler
}

func newShop(t *testing.T, answers httplock.Answers, prefix string) *shop {
	s := &shop{work: func() {}}
	s.locker, _ = redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(3*time.Second))
	s.Handler = httplock.Idempotent(s.locker, answers, func(*http.Request) string { return "ann" })(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.work()
		w.Header().Set("Location", "/orders/1234567")
		fmt.Fprint(w, prefix)
		_, _ = io.Copy(w, r.Body)
	}))
	return s
}

// order returns the status, whether it was replayed, and the body without that of the request.
func (s *shop) order(key string, size int) string {
	body := strings.Repeat("x", size)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set(httplock.KeyHeader, key)
	s.ServeHTTP(w, r)
	return fmt.Sprintf("%d %v %s", w.Code, w.Header()[httplock.ReplayedHeader], strings.TrimSpace(strings.TrimSuffix(w.Body.String(), body)))
}

const receipt = "410 [true] the request was carried out, but its answer is not stored"

// playPrefixes sends the same requests to services with different prefixes, which all work at once.
func playPrefixes(t *testing.T, answers httplock.Answers) {
	prefixes := []string{"", "production:", "staging:"}
	var working, first sync.WaitGroup
	working.Add(len(prefixes))
	shops := make(map[string]*shop)
	for _, prefix := range prefixes {
		s := newShop(t, answers, prefix)
		s.work = sync.OnceFunc(func() { working.Done(); working.Wait() })
		shops[prefix] = s
		first.Go(func() { assert.Equal(t, "200 [] "+prefix, s.order("first", 1000)) })
	}
	first.Wait()

	// Each prefix has its own limits, which are those of prefixLimits.
	for prefix, s := range shops {
		require.Equal(t, "200 [true] "+prefix, s.order("first", 1000))
		require.Equal(t, "200 [] "+prefix, s.order("second", 1000))
		require.Equal(t, receipt, s.order("first", 1000))
		require.Equal(t, "200 [true] "+prefix, s.order("second", 1000))
		require.Equal(t, "503 [] Service Unavailable", s.order("third", 0))
	}
}

// prefixLimits have room for two keys, and for one answer of 1000 bytes.
var prefixLimits = httplock.Limits{Bytes: 2000, Keys: 2}

func TestPrefixes_HaveTheirOwnAnswersAndLimits(t *testing.T) {
	t.Run("plain", func(t *testing.T) { playPrefixes(t, redisanswers.NewWithLimits(newClient(t), time.Hour, prefixLimits)) })

	t.Run("wrapped", func(t *testing.T) {
		playPrefixes(t, wrapped{redisanswers.NewWithLimits(newClient(t), time.Hour, prefixLimits)})
	})

	t.Run("with the rights that the manual lists", func(t *testing.T) {
		admin := newClient(t)
		require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "shop", "on", ">secret", "~idempotency:*", "+get", "+set", "+eval", "+evalsha",
			"+zadd", "+zcount", "+zincrby", "+zrange", "+zrem", "+zremrangebyscore", "+pttl", "+pexpire").Err())
		client := redis.NewClient(&redis.Options{Addr: admin.Options().Addr, Username: "shop", Password: "secret"})
		defer client.Close()
		playPrefixes(t, redisanswers.NewWithLimits(client, time.Hour, prefixLimits))
	})
}

func TestPrefixes_AnAnswerOutlastsThatOfAnother(t *testing.T) {
	client := newClient(t)
	answers := redisanswers.New(client, time.Hour)
	production, staging := newShop(t, answers, "production:"), newShop(t, answers, "staging:")
	production.order("k", 0)
	ofProduction := client.Keys(t.Context(), "*").Val()
	staging.order("k", 0)

	require.NoError(t, client.Del(t.Context(), ofProduction...).Err())

	require.Equal(t, "200 [true] staging:", staging.order("k", 0))
}

// twice writes each answer again, as the middleware does after a Put whose reply was lost.
type twice struct{ httplock.Answers }

func (s twice) Put(ctx context.Context, key string, a *httplock.Answer) error {
	if err := s.Answers.Put(ctx, key, a); err != nil {
		return err
	}
	return s.Answers.Put(ctx, key, a.Receipt())
}

func TestPut_ReplacesTheAnswerOfItsPrefix(t *testing.T) {
	answers := twice{redisanswers.New(newClient(t), time.Hour)}

	for _, prefix := range []string{"production:", "staging:"} {
		s := newShop(t, answers, prefix)
		require.Equal(t, "200 [] "+prefix, s.order("k", 0))
		require.Equal(t, receipt, s.order("k", 0))
	}
}

// The figures of docs/limits.md rest on this size.
func TestLimits_AReceiptIsSmall(t *testing.T) {
	client := newClient(t)
	s := newShop(t, redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 1}), "lock:")

	s.order("k", 1000)

	keys := client.Keys(t.Context(), "idempotency:[0-9a-f]*").Val()
	require.Len(t, keys, 1)
	require.Less(t, client.StrLen(t.Context(), keys[0]).Val(), int64(210))
}

// trips is a hook that counts the round trips of a client. It leaves out those to the sets of the limits, which go at the
// same time as others: TestLimits_NeverHoldUpOrFailARequest checks that.
type trips struct{ n int }

func (h *trips) add(last redis.Cmder) {
	if name := last.Name(); name != "zcount" && name != "evalsha" {
		h.n++
	}
}

func (*trips) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *trips) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { h.add(cmd); return next(ctx, cmd) }
}

func (h *trips) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { h.add(cmds[len(cmds)-1]); return next(ctx, cmds) }
}

func TestRoundTrips_AreAtTheirFloor(t *testing.T) {
	const small, large = 600, 750_000 // as JSON, about 1 KB and 1 MB
	client, counted := newClient(t), new(trips)
	client.AddHook(counted)
	s := newShop(t, redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 4_100_000}), "lock:")
	tripsOf := func(from, to, size int) int {
		counted.n = 0
		for key := from; key < to; key++ {
			s.order(strconv.Itoa(key), size)
		}
		return counted.n
	}
	tripsOf(0, 1, small) // connects, and loads the script

	require.Equal(t, 3, tripsOf(1, 2, small), "a read before the lock, one under it, and the write")
	require.Equal(t, 1, tripsOf(1, 2, small), "a replay")

	tripsOf(2, 100, small)
	tripsOf(100, 104, large) // fills the store
	require.Less(t, tripsOf(104, 134, small), 30*4, "a full store writes its receipts in batches")
	require.Equal(t, receipt, s.order("25", small))
}
