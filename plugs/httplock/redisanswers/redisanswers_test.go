package redisanswers_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

var defaultPatience = *redisanswers.Patience

func TestMain(m *testing.M) {
	*redisanswers.Patience = time.Minute
	testmain.Run(m)
}

// Get returns nil for an unknown key, exactly what Put stored for a known one, and an error if the server is down. The key
// has the store's TTL.
func TestAnswers(t *testing.T) {
	testmain.NeedRedis(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), MaxRetries: -1})
	defer client.Close()
	var answers httplock.Answers = redisanswers.New(client, time.Hour)

	a, err := answers.Get(t.Context(), "k")
	require.NoError(t, err)
	require.Nil(t, a)

	given := &httplock.Answer{Request: "r", Status: 201, Header: http.Header{"A": {"b", "c"}}, Body: []byte("\xff\x00")}
	require.NoError(t, answers.Put(t.Context(), "k", given))
	a, err = answers.Get(t.Context(), "k")
	require.NoError(t, err)
	require.Equal(t, given, a)
	require.Equal(t, time.Hour, client.TTL(t.Context(), "k").Val().Round(time.Minute))

	// A store that is down must not look like one without the answer.
	require.NoError(t, server.Close())
	_, err = answers.Get(t.Context(), "k")
	require.Error(t, err)
}

// Who comes from redsync has no key prefix, and often one Redis for everything.
func TestAnswersBesideLocksWithoutAPrefix(t *testing.T) {
	testmain.NeedRedis(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	l, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithKeyPrefix(""))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))

	anybody := func(*http.Request) string { return "anybody" }
	h := httplock.Idempotent(l, redisanswers.New(client, time.Hour), anybody, redlock.WithWait(time.Minute))(http.NotFoundHandler())
	for _, replayed := range []string{"", "true"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		h.ServeHTTP(w, r)
		require.Equal(t, []any{http.StatusNotFound, replayed}, []any{w.Code, w.Header().Get(httplock.ReplayedHeader)})
	}
}

func newClient(t *testing.T) *redis.Client {
	testmain.NeedRedis(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// playLimits fills a store past both of its limits.
func playLimits(t *testing.T, client redis.UniversalClient) {
	answers := redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 2500, Keys: 6})
	sizes := []int{10, 1000, 1000, 1000, 1000, 3000} // a third more in base64; a receipt would save nothing on the first
	for key, size := range sizes {
		a, err := answers.Get(t.Context(), strconv.Itoa(key))
		require.NoError(t, err)
		require.Nil(t, a)
		for range 2 { // a Put that is repeated counts once
			require.NoError(t, answers.Put(t.Context(), strconv.Itoa(key), &httplock.Answer{Request: "r", Verifier: "p", Status: 201, Body: make([]byte, size)}))
		}
	}

	var statuses []int
	for key := range sizes {
		a, err := answers.Get(t.Context(), strconv.Itoa(key))
		require.NoError(t, err)
		require.Equal(t, "rp", a.Request+a.Verifier)
		statuses = append(statuses, a.Status)
	}
	require.Equal(t, []int{201, 410, 410, 410, 201, 410}, statuses)

	_, err := answers.Get(t.Context(), "new")
	require.ErrorIs(t, err, httplock.ErrFull)
	for _, key := range []string{"0", "idempotency:{limits}:keys", "idempotency:{limits}:bytes"} {
		require.Equal(t, time.Hour, client.TTL(t.Context(), key).Val().Round(time.Hour), key)
	}
}

// Past the limit of bytes, answers shrink to receipts (410). At the limit of keys, a new key gets ErrFull.
func TestLimits(t *testing.T) { playLimits(t, newClient(t)) }

// On a Cluster the limits hold as in TestLimits, and each namespace and prefix has its own.
func TestLimitsOnACluster(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	cluster, err := redisproc.StartCluster(t.Context(), 3, 0)
	require.NoError(t, err)
	defer cluster.Close()
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
	defer client.Close()
	playLimits(t, client)
	require.NoError(t, client.Del(t.Context(), "idempotency:{limits}:keys", "idempotency:{limits}:bytes").Err())
	playNamespaces(t, client)
	playPrefixes(t, redisanswers.NewWithLimits(client, time.Hour, prefixLimits))
}

func TestAnswersThatExpiredMakeRoom(t *testing.T) {
	testmain.Long(t)
	client, limits := newClient(t), httplock.Limits{Bytes: 3000, Keys: 2}
	lasting, brief := redisanswers.NewWithLimits(client, time.Hour, limits), redisanswers.NewWithLimits(client, time.Second, limits)
	require.NoError(t, lasting.Put(t.Context(), "stays", new(httplock.Answer)))
	require.NoError(t, brief.Put(t.Context(), "k", &httplock.Answer{Body: make([]byte, 1500)}))
	require.Eventually(t, func() bool {
		a, err := lasting.Get(t.Context(), "k")
		return a == nil && err == nil
	}, time.Minute, time.Millisecond)

	require.NoError(t, lasting.Put(t.Context(), "k", &httplock.Answer{Status: 201, Body: make([]byte, 1600)}))
	a, err := lasting.Get(t.Context(), "k")
	require.NoError(t, err)
	require.Equal(t, 201, a.Status, "the key's new answer is not displaced with its old one")
}

func TestAUserWithOnlyGetAndSet(t *testing.T) {
	admin := newClient(t)
	require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "shop", "on", ">secret", "~idempotency:*", "+get", "+set").Err())
	client := redis.NewClient(&redis.Options{Addr: admin.Options().Addr, Username: "shop", Password: "secret"})
	defer client.Close()
	log := outcometest.CaptureLog(t)

	for _, lasting := range []time.Duration{time.Hour, 0} {
		for _, prefix := range []string{"production:", "staging:"} {
			s := newShop(t, redisanswers.New(client, lasting), prefix)
			require.Equal(t, "200 [] "+prefix, s.order(lasting.String(), 0))
			require.Equal(t, "200 [true] "+prefix, s.order(lasting.String(), 0))
		}
	}

	require.Contains(t, log.String(), "the limits of the store could not be applied")
}

func TestNew_HasTheDefaultLimitOfBytes(t *testing.T) {
	answers := redisanswers.New(newClient(t), time.Hour)
	const count = 16

	for key := range count { // in base64 they are just beyond the limit
		answer := &httplock.Answer{Status: 201, Body: make([]byte, httplock.DefaultLimitBytes/count*3/4)}
		require.NoError(t, answers.Put(t.Context(), strconv.Itoa(key), answer))
	}

	oldest, err := answers.Get(t.Context(), "0")
	require.NoError(t, err)
	require.Equal(t, http.StatusGone, oldest.Status)
}

func TestAStoreWithoutADurationKeepsAnswersForEver(t *testing.T) {
	client := newClient(t)
	for _, lasting := range []time.Duration{0, redis.KeepTTL, -time.Hour} {
		require.NoError(t, client.Set(t.Context(), "k", "", time.Hour).Err())
		require.NoError(t, redisanswers.New(client, lasting).Put(t.Context(), "k", new(httplock.Answer)))
		require.EqualValues(t, -1, client.TTL(t.Context(), "k").Val(), lasting)
	}
}

func TestNew_RefusesLessThanASecond(t *testing.T) {
	answers := redisanswers.New(newClient(t), 86400)

	_, err := answers.Get(t.Context(), "k")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorIs(t, answers.Put(t.Context(), "k", new(httplock.Answer)), redlock.ErrConfig)
}

// playNamespaces fills one namespace after the other, with the same requests.
func playNamespaces(t *testing.T, client redis.UniversalClient) {
	l, _ := redlocktest.NewLocker(t, 1, redlock.WithNodeTimeout(3*time.Second))
	answers, ann := redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 2000, Keys: 1}), func(*http.Request) string { return "ann" }
	post := func(namespace, key string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, key)
		httplock.IdempotentWithOptions(l, answers, ann, httplock.Options{Namespace: namespace})(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Write(make([]byte, 1000))
		})).ServeHTTP(w, r)
		return fmt.Sprint(w.Code, w.Header()[httplock.ReplayedHeader])
	}

	for _, want := range []string{"200 []", "200 [true]"} {
		for _, namespace := range []string{"", "shop:staging", "shop:production", "{}"} {
			require.Equal(t, want, post(namespace, "k"), namespace)
			require.Equal(t, "503 []", post(namespace, "one too many"), namespace)
		}
	}

	require.EqualValues(t, 1, client.Exists(t.Context(), fmt.Sprintf("idempotency:%%7B%%7D:%x", sha256.Sum256([]byte("3:ann1:k")))).Val())
}

func TestNamespacesHaveTheirOwnAnswersAndLimits(t *testing.T) { playNamespaces(t, newClient(t)) }

func TestAWrongPasswordIsNamed(t *testing.T) {
	client := redis.NewClient(&redis.Options{Addr: newClient(t).Options().Addr, Username: "shop", Password: "wrong"})
	defer client.Close()
	_, err := redisanswers.New(client, time.Hour).Get(t.Context(), "k")
	require.ErrorContains(t, err, "WRONGPASS")
	require.ErrorContains(t, redisanswers.New(client, time.Hour).Put(t.Context(), "k", new(httplock.Answer)), "WRONGPASS")
}

// Data of 0.x has cookies and a 401, too.
func TestAnswersOfEarlierVersions(t *testing.T) {
	client := newClient(t)
	l, _ := redlocktest.NewLocker(t, 1)
	h := httplock.Idempotent(l, redisanswers.New(client, time.Hour), func(*http.Request) string { return "ann" })(http.NotFoundHandler())
	replay := func(status int) *httptest.ResponseRecorder {
		key := fmt.Sprintf("idempotency:%x", sha256.Sum256([]byte("3:ann1:k")))
		text := fmt.Sprintf(`{"request":"%x","status":%d,"header":{"Location":["/7"],"Set-Cookie":["a=b"]},"body":"cGFpZA=="}`,
			sha256.Sum256([]byte("4:POST1:/0:")), status)
		require.NoError(t, client.Set(t.Context(), key, text, time.Hour).Err())
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		r.SetBasicAuth("ann", "right")
		h.ServeHTTP(w, r)
		return w
	}

	w := replay(http.StatusCreated)
	require.Equal(t, []any{http.StatusCreated, "paid", http.Header{"Location": {"/7"}, httplock.ReplayedHeader: {"true"}}}, []any{w.Code, w.Body.String(), w.Header()})
	require.Equal(t, http.StatusNotFound, replay(http.StatusUnauthorized).Code)
}
