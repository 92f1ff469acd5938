package fence_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fencetest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// values are a resource behind a Gate.
type values struct {
	gate fence.Gate
	m    sync.Map
}

func (v *values) Write(_ context.Context, key string, n uint64, value string) error {
	return v.gate.Do(key, n, func() error {
		v.m.Store(key, value)
		return nil
	})
}

func (v *values) Read(_ context.Context, key string) (string, error) {
	value, _ := v.m.Load(key)
	text, _ := value.(string)
	return text, nil
}

func (v *values) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	return v.gate.Do(key, n, func() error {
		old, _ := v.Read(ctx, key)
		value, err := decide(old)
		if err == nil {
			v.m.Store(key, value)
		}
		return err
	})
}

// Values behind a Gate pass the conformance tests of fencetest.
func TestGate(t *testing.T) {
	fencetest.Run(t, func(*testing.T) fencetest.Resource { return &values{} })
}

// A Gate records a token even if the write fails or panics, Raise never lowers it, and Forget drops it. Do refuses a token
// of zero or above Most.
func TestGateDetails(t *testing.T) {
	var g fence.Gate
	boom := errors.New("boom")

	require.ErrorIs(t, g.Do("a", 35, func() error { return boom }), boom)
	err := g.Do("a", 34, func() error { panic("a late write ran") })
	var stale *fence.StaleError
	require.ErrorAs(t, err, &stale, "a token counts as seen also if the write failed")
	require.Equal(t, fence.StaleError{Key: "a", Fence: 34, Highest: 35}, *stale)
	require.ErrorContains(t, err, "35")

	require.Panics(t, func() { _ = g.Do("a", 36, func() error { panic("boom") }) })
	require.EqualValues(t, 36, g.Highest("a"), "a panic leaves the key unlocked")

	g.Raise("a", 40)
	g.Raise("a", 39)
	require.EqualValues(t, 40, g.Highest("a"))
	require.Zero(t, g.Highest("b"))

	g.Forget("a")
	require.Zero(t, g.Highest("a"))

	require.ErrorContains(t, g.Do("a", 0, nil), "WithFencing")
	require.ErrorContains(t, g.Do("a", fence.Most+1, nil), "9007199254740991")
}

// service is a resource behind HTTP: PUT and GET of /key.
type service struct{ url, as string }

func newService(t *testing.T) service {
	var gate fence.Gate
	var m sync.Map
	key := func(r *http.Request) string { return r.URL.Path }
	store := fence.Middleware(&gate, key)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			text, _ := io.ReadAll(r.Body)
			m.Store(key(r), string(text))
			return
		}
		value, _ := m.Load(key(r))
		text, _ := value.(string)
		_, _ = io.WriteString(w, text)
	}))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		store.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	return service{server.URL, "me"}
}

func (s service) send(ctx context.Context, method, key, number, value string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.url+"/"+key, strings.NewReader(value))
	if err != nil {
		return nil, err
	}
	if number != "" {
		req.Header.Set(fence.Header, number)
	}
	if s.as != "" {
		req.Header.Set("Authorization", s.as)
	}
	return http.DefaultClient.Do(req)
}

func (s service) Write(ctx context.Context, key string, n uint64, value string) error {
	h := http.Header{}
	fence.SetHeader(h, n)
	resp, err := s.send(ctx, http.MethodPut, key, h.Get(fence.Header), value)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusBadRequest {
		return fence.Check(key, n)
	}
	return fence.Response(resp, key, n)
}

func (s service) Read(ctx context.Context, key string) (string, error) {
	return s.get(ctx, key, "")
}

func (s service) get(ctx context.Context, key, number string) (string, error) {
	resp, err := s.send(ctx, http.MethodGet, key, number, "")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), errors.Join(err, fence.Response(resp, key, 0))
}

func (s service) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	old, err := s.get(ctx, key, strconv.FormatUint(n, 10))
	if err != nil {
		return err
	}
	value, err := decide(old)
	if err != nil {
		return err
	}
	return s.Write(ctx, key, n, value)
}

// Refused is a request of somebody whom the service does not know.
func (s service) Refused(ctx context.Context, key string, n uint64) error {
	resp, err := service{url: s.url}.send(ctx, http.MethodPut, key, strconv.FormatUint(n, 10), "mine")
	if err == nil && resp.StatusCode >= 300 {
		err = errors.New(resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

// An HTTP service behind Middleware passes the conformance tests of fencetest.
func TestMiddleware(t *testing.T) {
	fencetest.Run(t, func(t *testing.T) fencetest.Resource { return newService(t) })
}

// Middleware answers a write with 428 if its token is missing, 400 if it is invalid and 412 if it is stale, and lets only a GET
// pass without one. A gate that fails gives a 500 that hides the cause.
func TestMiddlewareAnswers(t *testing.T) {
	s := newService(t)
	for _, c := range []struct {
		method, number, highest string
		want                    int
	}{
		{"PUT", "", "", 428}, {"PUT", "x", "", 400}, {"PUT", "0", "", 400}, {"PUT", "-1", "", 400}, {"PUT", "35", "", 200},
		{"PUT", "34", "35", 412}, {"DELETE", "34", "35", 412}, {"GET", "", "", 200}, {"GET", "34", "35", 412},
		{"GET", "0", "", 400}, {"HEAD", "36", "", 200}, {"PUT", "35", "36", 412},
	} {
		resp, err := s.send(t.Context(), c.method, "a", c.number, "v")
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, c.want, resp.StatusCode, "%s %q", c.method, c.number)
		require.Equal(t, c.highest, resp.Header.Get(fence.Header))
	}

	err := s.Write(t.Context(), "a", 34, "v")
	var stale *fence.StaleError
	require.ErrorAs(t, err, &stale)
	require.EqualValues(t, 36, stale.Highest)

	broken := fence.Middleware(failing{}, func(*http.Request) string { return "a" })(http.NotFoundHandler())
	rec := httptest.NewRecorder()
	req := httptest.NewRequest(http.MethodPost, "/", nil)
	fence.SetHeader(req.Header, 1)
	broken.ServeHTTP(rec, req)
	require.Equal(t, 500, rec.Code)
	require.NotContains(t, rec.Body.String(), "secret", "what failed inside is nobody's business")
}

type failing struct{}

func (failing) Do(string, uint64, func() error) error { return errors.New("secret") }

// A write that keeps the number with its data asks for it.
func TestGateSaysTheHighestInsideAWrite(t *testing.T) {
	var g fence.Gate
	said := make(chan uint64, 1)
	go func() { _ = g.Do("a", 7, func() error { said <- g.Highest("a"); return nil }) }()
	select {
	case n := <-said:
		require.EqualValues(t, 7, n)
	case <-time.After(10 * time.Second):
		t.Fatal("the write waits for itself")
	}
}

// Two leases with one number: against the lock's assumptions, and refused where the
// gate is told.
func TestGateTellsLeasesWithOneNumberApart(t *testing.T) {
	var g fence.Gate
	write := func() error { return nil }
	a, b := fence.Lease("token a"), fence.Lease("token b")
	require.NotEqual(t, a, b)
	require.NotContains(t, a, "token")

	require.NoError(t, g.DoAs("k", 5, a, write))
	require.NoError(t, g.DoAs("k", 5, a, write), "a holder writes more than once")
	err := g.DoAs("k", 5, b, func() error { t.Error("it ran"); return nil })
	require.ErrorIs(t, err, fence.ErrStale)

	require.NoError(t, g.Do("k", 5, write), "who does not say passes")
	require.ErrorIs(t, g.DoAs("k", 5, b, write), fence.ErrStale, "and takes nothing from whose it is")

	require.NoError(t, g.DoAs("k", 6, b, write))
	require.ErrorIs(t, g.DoAs("k", 6, a, write), fence.ErrStale)

	// A restored token belongs to the first lease that writes with it.
	g.Raise("k", 7)
	require.NoError(t, g.DoAs("k", 7, a, write))
	require.ErrorIs(t, g.DoAs("k", 7, b, write), fence.ErrStale)

	served := fence.Middleware(&g, func(*http.Request) string { return "k" })(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for lease, code := range map[string]int{
		a: http.StatusOK, b: http.StatusPreconditionFailed, "": http.StatusOK, strings.Repeat("x", 129): http.StatusBadRequest,
	} {
		r := httptest.NewRequest(http.MethodPut, "/", nil)
		fence.SetHeader(r.Header, 7)
		if lease != "" {
			r.Header.Set(fence.LeaseHeader, lease)
		}
		w := httptest.NewRecorder()
		served.ServeHTTP(w, r)
		require.Equal(t, code, w.Code, lease)
	}
}
