package httplock_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

// This file has Idempotent together with other middleware.

// Idempotent shields its handler from a client that hangs up, but not from the end of a lock in front.
func TestALockInFrontEndsTheHandler(t *testing.T) {
	brief := redlock.WithMaxHold(20 * time.Second)
	for name, c := range map[string]struct {
		hangUp       time.Duration
		outer, inner []redlock.LockOption
	}{
		"the client waits":   {hangUp: time.Hour, inner: []redlock.LockOption{brief}},
		"the client is gone": {hangUp: time.Second, inner: []redlock.LockOption{brief}},
		"the first of two":   {hangUp: time.Hour, outer: []redlock.LockOption{brief}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				var cause error
				h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					select {
					case <-r.Context().Done():
						cause = context.Cause(r.Context())
					case <-time.After(time.Minute):
					}
				}))
				h = httplock.OneAtATime(l, alice, c.outer...)(httplock.OneAtATime(l, byPath, c.inner...)(h))

				ctx, hangUp := context.WithCancel(t.Context())
				defer time.AfterFunc(c.hangUp, hangUp).Stop()
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/order", nil)
				r.Header.Set(httplock.KeyHeader, "k")
				h.ServeHTTP(w, r)

				require.ErrorIs(t, cause, redlock.ErrLost)
				require.Equal(t, http.StatusServiceUnavailable, w.Code)
			})
		})
	}
}

func TestARefusalOfALockBehindIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		hourly := httplock.OneAtATime(l, byPath, redlock.WithOncePer(time.Hour))
		post(hourly(counting(http.StatusBadGateway)), "/report", "")
		h := httplock.Idempotent(l, httplock.NewMemory(24*time.Hour), alice)(hourly(counting(http.StatusCreated)))
		for _, want := range []int{http.StatusFailedDependency, http.StatusCreated} {
			require.Equal(t, want, post(h, "/report", "", httplock.KeyHeader, "k").Code)
			time.Sleep(time.Hour + time.Minute)
		}
	})
}

// The writer of http.TimeoutHandler cannot flush, so a flush does not fix its status.
func TestAReplayHasTheFirstStatusBehindATimeoutHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := http.TimeoutHandler(httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = http.NewResponseController(w).Flush()
			w.WriteHeader(http.StatusPaymentRequired)
		})), time.Minute, "")

		first := send(t, h)
		require.Equal(t, http.StatusOK, first.status)
		require.Equal(t, first.status, send(t, h).status)
	})
}

// upstream answers each request with 201 and a body of 2 MiB.
type upstream struct{ calls atomic.Int32 }

func (u *upstream) RoundTrip(*http.Request) (*http.Response, error) {
	u.calls.Add(1)
	return &http.Response{StatusCode: http.StatusCreated, Body: io.NopCloser(strings.NewReader(strings.Repeat("x", 2<<20)))}, nil
}

// hangUpOn sends a request, hangs up once the headers are there, and returns when the handler is long over.
func hangUpOn(t *testing.T, h http.Handler) {
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	response, err := begin(ctx, t, h)
	require.NoError(t, err)
	hangUp()
	response.Body.Close()
	time.Sleep(time.Minute)
}

// A ReverseProxy panics when its client takes no more of the body.
func TestAProxiedRequestIsNotRepeatedForAClientThatHangsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		service := new(upstream)
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(&httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: service})
		hangUpOn(t, h)
		require.Equal(t, []int{http.StatusGone, 1}, []int{send(t, h).status, int(service.calls.Load())})
	})
}

// The loop is that of gin's Context.Stream.
func TestCloseNotifyCutsNoStoredAnswerShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			gone := w.(interface{ CloseNotify() <-chan bool }).CloseNotify()
			for step := range 3 {
				fmt.Fprint(w, step)
				w.(http.Flusher).Flush()
				select {
				case <-gone:
					return
				case <-time.After(time.Second):
				}
			}
		}))
		hangUpOn(t, h)
		require.Equal(t, "012", send(t, h).body)
	})
}
