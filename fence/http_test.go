package fence_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

func one(*http.Request) string { return "k" }

// put sends a PUT with a number to a handler, and says what came of it.
func put(h http.Handler, n uint64) int {
	r := httptest.NewRequest(http.MethodPut, "/", http.NoBody)
	fence.SetHeader(r.Header, n)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

// kept is a gate that keeps its numbers, by a Do of its own.
type kept struct {
	*fence.Gate

	numbers map[string]uint64
}

func (k kept) Do(key string, n uint64, write func() error) error {
	k.Raise(key, k.numbers[key])
	return k.Gate.Do(key, n, func() error {
		k.numbers[key] = n
		return write()
	})
}

// keptByLease has a DoAs as well, and keptDeeper has both from what it embeds.
type (
	keptByLease struct{ kept }
	keptDeeper  struct{ *keptByLease }
)

func (k *keptByLease) DoAs(key string, n uint64, lease string, write func() error) error {
	return k.Gate.DoAs(key, n, lease, func() error {
		k.numbers["by lease"] = n
		return write()
	})
}

func TestMiddlewareCallsTheDoOfATypeThatEmbedsAGate(t *testing.T) {
	numbers := make(map[string]uint64)
	for name, c := range map[string]struct {
		gate fence.Doer
		key  string
	}{
		"value": {kept{new(fence.Gate), numbers}, "k"}, "pointer": {&kept{new(fence.Gate), numbers}, "k"},
		"embedded again": {struct{ kept }{kept{new(fence.Gate), numbers}}, "k"},
		"its own DoAs":   {&keptByLease{kept{new(fence.Gate), numbers}}, "by lease"},
		"that embedded":  {keptDeeper{&keptByLease{kept{new(fence.Gate), numbers}}}, "by lease"},
	} {
		clear(numbers)
		require.Equal(t, http.StatusOK, put(fence.Middleware(c.gate, one)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), 36), name)
		require.Equal(t, map[string]uint64{c.key: 36}, numbers, name)
	}
}

// A client that stops halfway through its request, as one that is paused does, keeps
// nobody out.
func TestAHalfSentRequestKeepsNobodyOut(t *testing.T) {
	got := make(chan string, 2)
	s := httptest.NewServer(fence.Middleware(new(fence.Gate), one)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		got <- fmt.Sprint(string(text), " ", err)
	})))
	defer s.Close()

	// The middleware is reading the first client's body, of which only half arrives.
	half, err := net.Dial("tcp", s.Listener.Addr().String())
	require.NoError(t, err)
	defer half.Close()
	fmt.Fprintf(half, "PUT / HTTP/1.1\r\nHost: x\r\n%s: 36\r\nContent-Length: 8\r\nExpect: 100-continue\r\n\r\n", fence.Header)
	line, err := bufio.NewReader(half).ReadString('\n') // it is being read
	require.NoError(t, err)
	require.Contains(t, line, "100 Continue")
	fmt.Fprint(half, "half")

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.URL, strings.NewReader("new"))
	require.NoError(t, err)
	fence.SetHeader(req.Header, 37)
	resp, err := s.Client().Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, "new <nil>", <-got)
}

// A handler sees what is wrong with a body, as it does without the gate.
func TestMiddleware_PassesTheBodysErrorToTheHandler(t *testing.T) {
	var err error
	h := http.MaxBytesHandler(fence.Middleware(new(fence.Gate), one)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, err = io.ReadAll(r.Body)
	})), 3)

	r := httptest.NewRequest(http.MethodPut, "/", strings.NewReader("four"))
	fence.SetHeader(r.Header, 1)
	h.ServeHTTP(httptest.NewRecorder(), r)

	require.ErrorContains(t, err, "too large")
}

// What waits at the gate when its client goes does not write.
func TestAnAbandonedRequestDoesNotWrite(t *testing.T) {
	inside, free := make(chan struct{}), make(chan struct{})
	var ran []string
	waiting := make(chan *http.Request, 2)
	// The first request stays inside the gate until free is closed.
	gated := fence.Middleware(new(fence.Gate), one)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if ran = append(ran, r.URL.Path); len(ran) == 1 {
			close(inside)
			<-free
		}
	}))

	var serving sync.WaitGroup
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serving.Add(1)
		defer serving.Done()
		waiting <- r
		gated.ServeHTTP(w, r)
	}))
	defer s.Close()

	send := func(ctx context.Context, path string) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPut, s.URL+path, strings.NewReader("text"))
		if err == nil {
			fence.SetHeader(req.Header, 36)
			var resp *http.Response
			if resp, err = s.Client().Do(req); err == nil {
				err = resp.Body.Close()
			}
		}
		if err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	}

	var clients sync.WaitGroup
	clients.Go(func() { send(t.Context(), "/slow") })
	<-inside
	<-waiting

	// The second request waits for the gate, and its client gives up.
	ctx, cancel := context.WithCancel(t.Context())
	clients.Go(func() { send(ctx, "/abandoned") })
	r := <-waiting
	cancel()
	select {
	case <-r.Context().Done():
	case <-time.After(time.Minute):
		t.Error("nobody noticed that the client has gone")
	}

	close(free)
	clients.Wait()
	serving.Wait()
	require.Equal(t, []string{"/slow"}, ran)
}

// A 412 of the handler's own is no stale number; one of a gate behind it is.
func TestResponse_IsStaleOnlyForThe412OfAGate(t *testing.T) {
	for name, c := range map[string]struct {
		behind http.Handler
		stale  bool
	}{
		"If-Match":     {http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusPreconditionFailed) }), false},
		"another gate": {fence.Middleware(refusing{}, one)(nil), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewServer(fence.Middleware(new(fence.Gate), one)(c.behind))
			defer s.Close()

			for _, method := range []string{http.MethodPut, http.MethodGet} {
				req, err := http.NewRequestWithContext(t.Context(), method, s.URL, http.NoBody)
				require.NoError(t, err)
				fence.SetHeader(req.Header, 36)

				resp, err := s.Client().Do(req)
				require.NoError(t, err)
				require.NoError(t, resp.Body.Close())
				require.Equal(t, http.StatusPreconditionFailed, resp.StatusCode)

				err = fence.Response(resp, "k", 36)
				if c.stale {
					require.Equal(t, &fence.StaleError{Key: "k", Fence: 36}, err)
				} else {
					require.NoError(t, err, method)
				}
			}
		})
	}

	// A service that does not use this package says no more than the status.
	require.ErrorIs(t, fence.Response(&http.Response{StatusCode: http.StatusPreconditionFailed}, "k", 36), fence.ErrStale)
}

// refusing is a gate that does not say what the highest number is.
type refusing struct{}

func (refusing) Do(string, uint64, func() error) error { return fence.ErrStale }
