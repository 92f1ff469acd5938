package redisanswers_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestAnswers(t *testing.T) {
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
	require.NoError(t, server.Close())
	_, err = answers.Get(t.Context(), "k")
	require.Error(t, err)
}

// Who comes from redsync has no key prefix, and often one Redis for everything.
func TestAnswersBesideLocksWithoutAPrefix(t *testing.T) {
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	defer server.Close()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	l, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithKeyPrefix(""))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	anybody := func(*http.Request) string { return "" }
	h := httplock.Idempotent(l, redisanswers.New(client, time.Hour), anybody, redlock.WithWait(time.Minute))(http.NotFoundHandler())
	for _, replayed := range []string{"", "true"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		h.ServeHTTP(w, r)
		require.Equal(t, []any{http.StatusNotFound, replayed}, []any{w.Code, w.Header().Get(httplock.ReplayedHeader)})
	}
}
