package fence_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

func TestGate_DoAllPassesOnlyForAllKeys(t *testing.T) {
	var g fence.Gate
	keys := []string{"b", "a", "b"}

	require.NoError(t, g.DoAll(keys, 35, func() error {
		require.Equal(t, []uint64{35, 35}, []uint64{g.Highest("a"), g.Highest("b")})
		return nil
	}))
	require.Equal(t, []string{"b", "a", "b"}, keys, "the caller's slice stays as it is")

	g.Raise("b", 37)
	require.Equal(t, &fence.StaleError{Key: "b", Fence: 36, Highest: 37}, g.DoAll(keys, 36, nil))
	require.ErrorIs(t, g.DoAll(keys, 0, nil), fence.ErrNumber)
	require.ErrorContains(t, g.DoAll(nil, 38, nil), "no keys")
}

// logged is a gate that lists the keys that it is inside of.
type logged struct {
	gate   fence.Gate
	inside []string
}

func (l *logged) Do(key string, n uint64, fn func() error) error {
	return l.gate.Do(key, n, func() error {
		l.inside = append(l.inside, key)
		defer func() { l.inside = l.inside[:len(l.inside)-1] }()
		return fn()
	})
}

// A write runs inside the gates of all its keys, which it enters in one order. A read stores its token for all, and
// then blocks nobody.
func TestMiddlewareAll_FencesEveryKeyOfARequest(t *testing.T) {
	var l logged
	keys := func(r *http.Request) []string { return r.URL.Query()["key"] }
	service := fence.MiddlewareAll(&l, keys)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Inside", strings.Join(l.inside, " "))
	}))

	for _, c := range []struct {
		method, query string
		n             uint64
		status        int
		inside        string
	}{
		{http.MethodPost, "key=b&key=a&key=b", 35, http.StatusOK, "a b"},
		{http.MethodGet, "key=c&key=b", 36, http.StatusOK, ""},
		{http.MethodPost, "key=a&key=b", 35, http.StatusPreconditionFailed, ""},
		{http.MethodPost, "key=c", 35, http.StatusPreconditionFailed, ""},
		{http.MethodPost, "key=a", 35, http.StatusOK, "a"},
		{http.MethodPost, "", 37, http.StatusInternalServerError, ""},
	} {
		r := httptest.NewRequest(c.method, "/?"+c.query, http.NoBody)
		fence.SetHeader(r.Header, c.n)
		w := httptest.NewRecorder()
		service.ServeHTTP(w, r)

		require.Equal(t, c.status, w.Code, "%v", c)
		require.Equal(t, c.inside, w.Header().Get("Inside"), "%v", c)
	}
}

// A cache must not answer a holder's read with what it stored for a request without a token.
func TestMiddleware_ReadsVaryByTheToken(t *testing.T) {
	w := httptest.NewRecorder()
	fence.Middleware(new(fence.Gate), one)(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", http.NoBody))
	require.Equal(t, fence.Header, w.Header().Get("Vary"))
}
