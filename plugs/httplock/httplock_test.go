package httplock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// post sends a request and gives its answer.
func post(h http.Handler, target, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, target, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func byPath(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, "/") }

// OneAtATime serves a request under its lock, and answers another for that lock with 409 or lets it wait. A name that is
// too long gets 400, and a quarantine or a closed Locker 503.
func TestOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3)
		began, end := make(chan struct{}), make(chan struct{})
		var handler http.HandlerFunc = func(_ http.ResponseWriter, r *http.Request) {
			if _, held := redlock.FromContext(r.Context()); held != (r.URL.Path != "/") {
				t.Error("the lock is not in the context")
			}
			if r.URL.Path == "/slow" {
				began <- struct{}{}
				<-end
			}
		}
		h := httplock.OneAtATime(l, byPath)(handler)
		patient := httplock.OneAtATime(nodes.NewLocker(t), byPath, redlock.WithWait(time.Minute))(handler)

		// While a request holds its lock, only requests for that lock are refused or wait.
		first := make(chan int)
		go func() { first <- post(h, "/slow", "").Code }()
		<-began
		w := post(h, "/slow", "")
		require.Equal(t, []any{http.StatusConflict, "1"}, []any{w.Code, w.Header().Get("Retry-After")})
		go func() { first <- post(patient, "/slow", "").Code }()
		require.Equal(t, http.StatusOK, post(h, "/other", "").Code)
		require.Equal(t, http.StatusOK, post(h, "/", "").Code)
		require.Equal(t, http.StatusBadRequest, post(h, "/"+strings.Repeat("x", 5000), "").Code)

		// The patient request is served once the first has ended.
		end <- struct{}{}
		require.Equal(t, http.StatusOK, <-first)
		<-began
		end <- struct{}{}
		require.Equal(t, http.StatusOK, <-first)

		for i := range 3 {
			nodes.At(i).Forget()
		}
		w = post(h, "/other", "")
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
		require.Equal(t, "13", w.Header().Get("Retry-After"), "the quarantine of 12.1 s")

		require.NoError(t, l.Close())
		require.Equal(t, http.StatusServiceUnavailable, post(h, "/other", "").Code)
	})
}

func TestAMisconfiguredLockIsExplainedOnlyInTheLog(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	tooShort := redlock.WithTTL(time.Millisecond)
	for _, wrap := range []func(http.Handler) http.Handler{
		httplock.OneAtATime(l, alice, tooShort), httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice, tooShort),
	} {
		log := outcometest.CaptureLog(t)
		w := post(wrap(counting(http.StatusOK)), "/", "", httplock.KeyHeader, "k")
		require.Equal(t, "500 the lock is misconfigured\n", fmt.Sprint(w.Code, " ", w.Body))
		require.Contains(t, log.String(), "TTL")
	}
}

// counting is a service whose answer shows how often it did its work.
func counting(status int) http.HandlerFunc {
	var n atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Location", "/orders/1")
		w.WriteHeader(status)
		w.Header().Set("Late", "is not sent")
		fmt.Fprintf(w, "%s %d", body, n.Add(1))
	}
}

// alice is who sends requests, unless they say otherwise.
func alice(r *http.Request) string { return cmp.Or(r.Header.Get("User"), "alice") }

// Idempotent replays the answer to a repeated request, and refuses another request under the same key, a long key and a
// large body. Another user's request, one without a key and a GET all reach the handler.
func TestIdempotent(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(counting(http.StatusCreated))
	first := post(h, "/orders", "book", httplock.KeyHeader, "k")
	require.Equal(t, "book 1", first.Body.String())
	again := post(h, "/orders", "book", httplock.KeyHeader, "k")
	require.Equal(t, []any{http.StatusCreated, "book 1", "/orders/1", "", "true"},
		[]any{again.Code, again.Body.String(), again.Header().Get("Location"), again.Header().Get("Late"), again.Header().Get(httplock.ReplayedHeader)})
	require.Empty(t, first.Header().Get(httplock.ReplayedHeader))

	require.Equal(t, http.StatusUnprocessableEntity, post(h, "/orders", "pen", httplock.KeyHeader, "k").Code)
	require.Equal(t, http.StatusUnprocessableEntity, post(h, "/others", "book", httplock.KeyHeader, "k").Code)
	require.Equal(t, "book 2", post(h, "/orders", "book", httplock.KeyHeader, "k", "User", "bob").Body.String(), "bob's key is another")
	require.Equal(t, "book 3", post(h, "/orders", "book").Body.String())
	require.Equal(t, http.StatusBadRequest, post(h, "/orders", "book", httplock.KeyHeader, strings.Repeat("k", 256)).Code)
	require.Equal(t, http.StatusRequestEntityTooLarge, post(h, "/orders", strings.Repeat("x", 1<<20+1), httplock.KeyHeader, "l").Code)

	get := httptest.NewRequest(http.MethodGet, "/orders", strings.NewReader("book"))
	get.Header.Set(httplock.KeyHeader, "k")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, get)
	require.Equal(t, "book 4", w.Body.String())
}

// An answer that asks to try again is none to give again.
func TestAnswersThatAreNotKept(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	for status, kept := range map[int]bool{
		http.StatusOK: true, http.StatusNotFound: true, http.StatusPreconditionFailed: true,
		http.StatusUnauthorized: false, http.StatusForbidden: false, http.StatusProxyAuthRequired: false, http.StatusRequestTimeout: false, http.StatusTooEarly: false,
		http.StatusConflict: false, http.StatusFailedDependency: false, http.StatusTooManyRequests: false, http.StatusInternalServerError: false, http.StatusServiceUnavailable: false,
	} {
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(counting(status))
		post(h, "/", "", httplock.KeyHeader, "k")
		again := post(h, "/", "", httplock.KeyHeader, "k")
		require.Equal(t, status, again.Code)
		require.Equal(t, kept, again.Body.String() == " 1", status)
	}
}

// The second of two at once is refused while the first is served, and then has its answer, also
// where the first client has gone.
func TestIdempotentWhileItIsServed(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	began, end := make(chan struct{}), make(chan struct{})
	h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(began)
		<-end
		fmt.Fprint(w, "done")
	}))

	ctx, gone := context.WithCancel(t.Context())
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
	r.Header.Set(httplock.KeyHeader, "k")
	served := make(chan struct{})
	go func() {
		defer close(served)
		h.ServeHTTP(httptest.NewRecorder(), r)
	}()
	<-began

	busy := post(h, "/", "", httplock.KeyHeader, "k")
	require.Equal(t, []any{http.StatusConflict, "1"}, []any{busy.Code, busy.Header().Get("Retry-After")})

	gone()
	close(end)
	<-served
	require.Equal(t, "done", post(h, "/", "", httplock.KeyHeader, "k").Body.String())
}

// broken cannot be read.
type broken struct{ httplock.Answers }

func (broken) Get(context.Context, string) (*httplock.Answer, error) { return nil, errors.New("down") }

// Where nobody knows whether the work was done, it is not done again.
func TestIdempotent_RefusesWhileTheStoreCannotBeRead(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	h := httplock.Idempotent(l, broken{}, alice)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("served") }))
	w := post(h, "/", "", httplock.KeyHeader, "k")
	require.Equal(t, []any{http.StatusServiceUnavailable, "1"}, []any{w.Code, w.Header().Get("Retry-After")})
}

func TestOneAtATime_ASecondRequestInThePeriodGetsAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		h := httplock.OneAtATime(l, byPath, redlock.WithOncePer(time.Hour))(counting(http.StatusOK))
		require.Equal(t, http.StatusOK, post(h, "/report", "").Code)
		w := post(h, "/report", "")
		require.Equal(t, []any{http.StatusConflict, "3600"}, []any{w.Code, w.Header().Get("Retry-After")})
	})
}

func TestASkipAfterAFailedRequestSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3)
		period := redlock.WithOncePer(time.Hour)
		var failing http.HandlerFunc = func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusInternalServerError)
			w.(http.Flusher).Flush()
		}
		h := httplock.OneAtATime(l, byPath, period)(failing)
		require.True(t, post(h, "/report", "").Flushed)
		w := post(h, "/report", "")
		require.Equal(t, []any{http.StatusFailedDependency, "3600"}, []any{w.Code, w.Header().Get("Retry-After")})

		h = httplock.OneAtATime(l, byPath, period, redlock.WithRerun())(failing)
		for range 2 {
			require.Equal(t, http.StatusInternalServerError, post(h, "/again", "").Code)
		}

		h = httplock.Idempotent(l, httplock.NewMemory(time.Hour), byPath, period)(counting(http.StatusInternalServerError))
		require.Equal(t, http.StatusInternalServerError, post(h, "/order", "", httplock.KeyHeader, "1").Code)
		require.Equal(t, http.StatusFailedDependency, post(h, "/order", "", httplock.KeyHeader, "1").Code)
	})
}

// A handler that gives up with its context, and writes nothing, has not said 200.
func TestIdempotentKeepsNoAnswerOfWorkThatWasGivenUp(t *testing.T) {
	for what, first := range map[string]int{"client": http.StatusCreated, "deadline": http.StatusServiceUnavailable, "lock": http.StatusServiceUnavailable} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 3)
				var slow http.HandlerFunc = func(w http.ResponseWriter, r *http.Request) {
					select {
					case <-r.Context().Done():
					case <-time.After(time.Minute):
						w.WriteHeader(http.StatusCreated)
					}
				}

				// Only one of the three limits ends before the handler's minute. A client that leaves stops no work.
				limits := map[string]time.Duration{"client": time.Hour, "deadline": time.Hour, "lock": time.Hour}
				limits[what] = 20 * time.Second
				ctx, gone := context.WithTimeout(t.Context(), limits["deadline"])
				defer gone()
				time.AfterFunc(limits["client"], gone)
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
				r.Header.Set(httplock.KeyHeader, "k")
				w, answers := httptest.NewRecorder(), httplock.NewMemory(time.Hour)
				httplock.Idempotent(l, answers, alice, redlock.WithMaxHold(limits["lock"]))(slow).ServeHTTP(w, r)

				again := post(httplock.Idempotent(l, answers, alice, redlock.WithWait(time.Minute))(slow), "/", "", httplock.KeyHeader, "k")
				require.Equal(t, []int{first, http.StatusCreated}, []int{w.Code, again.Code})
			})
		})
	}
}

func TestIdempotentWaitsNoLongerThanItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		nodes.At(0).Forget()
		ctx, gone := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, gone)
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice, redlock.WithWait(time.Hour))(counting(http.StatusOK)).ServeHTTP(w, r)
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
	})
}
