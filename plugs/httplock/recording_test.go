package httplock_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

// retryAfter lets handler serve a request, whose lock is lost after 20 s, and whose client gets a timeout's response
// unless timeout is 0. It describes what a later retry gets from another server.
func retryAfter(t *testing.T, handler http.Handler, timeout time.Duration) (retry string) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		answers := httplock.NewMemory(time.Hour)
		h := httplock.Idempotent(l, answers, alice, redlock.WithMaxHold(20*time.Second))(handler)
		if timeout > 0 {
			h = http.TimeoutHandler(h, timeout, "")
		}

		if response, err := begin(t.Context(), t, h); err == nil {
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}

		time.Sleep(time.Minute)
		var ran atomic.Bool
		got := send(t, httplock.Idempotent(nodes.NewLocker(t), answers, alice)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { ran.Store(true) })))
		switch {
		case ran.Load():
			retry = "runs again"
		case got.status == http.StatusGone:
			retry = "receipt of " + got.header.Get(httplock.StatusHeader)
		default:
			retry = fmt.Sprint("replay of ", got.status)
		}
	})
	return retry
}

func TestTheStatusDecidesWhatARetryGets(t *testing.T) {
	type step = http.HandlerFunc
	status := func(code int) step { return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) } }
	var (
		announce step = func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "2") }
		write    step = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "x") }
		flush    step = func(w http.ResponseWriter, _ *http.Request) { w.(http.Flusher).Flush() }
		failCopy step = func(w http.ResponseWriter, _ *http.Request) { _, _ = io.Copy(w, iotest.ErrReader(io.ErrUnexpectedEOF)) }
		loseLock step = func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		abort    step = func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
		crash    step = func(http.ResponseWriter, *http.Request) { panic("a bug") }
		exit     step = func(http.ResponseWriter, *http.Request) { runtime.Goexit() }
	)

	// Each handler is a list of steps, and each key is what a retry of its request gets.
	for want, handlers := range map[string][][]step{
		"runs again":     {{abort}, {status(103), abort}, {status(500), abort}, {status(429), abort}, {loseLock, status(400), abort}},
		"receipt of 101": {{hijacking, abort}},
		"receipt of 200": {{write, abort}, {flush, abort}, {write, failCopy}, {announce, write}, {announce, write, loseLock}},
		"receipt of 201": {{status(201), crash}, {status(201), exit}, {status(103), status(201), abort}, {status(201), loseLock, abort}},
		"receipt of 402": {{status(402), abort}},
		"replay of 200":  {{status(103)}, {announce, write, flush, write}, {write, loseLock}, {failCopy, write}},
		"replay of 204":  {{announce, status(204)}},
		"replay of 304":  {{announce, status(304)}},
	} {
		for i, steps := range handlers {
			t.Run(fmt.Sprint(want, ", handler ", i), func(t *testing.T) {
				require.Equal(t, want, retryAfter(t, step(func(w http.ResponseWriter, r *http.Request) {
					for _, step := range steps {
						step(w, r)
					}
				}), 0))
			})
		}
	}
}

// breakingBackend answers 201. Its body breaks off after this time, or when the request is cancelled.
type breakingBackend time.Duration

func (b breakingBackend) RoundTrip(r *http.Request) (*http.Response, error) {
	rest, connection := io.Pipe()
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(b))
	context.AfterFunc(ctx, func() { cancel(); connection.CloseWithError(io.ErrUnexpectedEOF) })
	return &http.Response{StatusCode: http.StatusCreated, Body: io.NopCloser(io.MultiReader(strings.NewReader("{"), rest))}, nil
}

func TestAProxiedBodyThatBreaksOffLeavesAReceipt(t *testing.T) {
	for name, c := range map[string]struct{ backend, timeout time.Duration }{
		"the backend hangs up":  {backend: time.Second},
		"the lock is lost":      {backend: time.Hour},
		"the request times out": {backend: time.Hour, timeout: time.Second},
	} {
		proxy := &httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: breakingBackend(c.backend)}
		require.Equal(t, "receipt of 201", retryAfter(t, proxy, c.timeout), name)
	}
}

func TestAnAnswerAfterATimeoutIsReplayed(t *testing.T) {
	require.Equal(t, "replay of 200", retryAfter(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(2 * time.Second)
		fmt.Fprint(w, "paid")
	}), time.Second))
}
