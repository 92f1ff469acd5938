package httplock_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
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

func TestAKeyNeedsAUser(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), func(*http.Request) string { return "" })(counting(http.StatusOK))
	require.Equal(t, http.StatusForbidden, post(h, "/", "", httplock.KeyHeader, "k").Code)
	require.Equal(t, " 1", post(h, "/", "").Body.String())
}

func TestAllowEmptyUserServesUnderTheKeysOfEarlierVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers, nobody := httplock.NewMemory(time.Hour), func(*http.Request) string { return "" }
		h := httplock.IdempotentWithOptions(l, answers, nobody, httplock.Options{AllowEmptyUser: true})(counting(http.StatusOK))
		for range 2 {
			require.Equal(t, " 1", post(h, "/", "", httplock.KeyHeader, "k").Body.String())
		}
		stored, err := answers.Get(t.Context(), fmt.Sprintf("idempotency:%x", sha256.Sum256([]byte("0:1:k"))))
		require.NoError(t, err)
		require.NotNil(t, stored)
		require.Empty(t, stored.Verifier, "the request had no password")
	})
}

func TestAReplayNeedsTheSamePasswordButNotTheSameToken(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(counting(http.StatusOK))
	with := func(key, credentials string) *httptest.ResponseRecorder {
		return post(h, "/", "", httplock.KeyHeader, key, "Authorization", credentials)
	}
	basic := func(text string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(text)) }

	with("k", basic("alice:right"))
	require.Equal(t, http.StatusForbidden, with("k", basic("alice:wrong")).Code)
	require.Equal(t, " 1", with("k", basic("alice:right")).Body.String())

	for _, token := range []string{"Bearer old", "Bearer renewed", basic("token:renewed")} {
		require.Equal(t, " 2", with("l", token).Body.String())
	}
}

// RequireKey refuses a POST without a key, but no GET, and MaxRequestBytes refuses a larger body. An answer above
// MaxAnswerBytes is sent in full once, and its retry gets 410 with the first status and Location.
func TestOptions(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	options := httplock.Options{RequireKey: true, MaxRequestBytes: 200, MaxAnswerBytes: 100}
	h := httplock.IdempotentWithOptions(l, httplock.NewMemory(time.Hour), alice, options)(counting(http.StatusCreated))

	require.Equal(t, http.StatusBadRequest, post(h, "/", "").Code)
	require.Equal(t, http.StatusRequestEntityTooLarge, post(h, "/", strings.Repeat("x", 201), httplock.KeyHeader, "k").Code)

	for i, size := range []int{200, 90} { // the second is too large with its headers
		body, key := strings.Repeat("x", size), strconv.Itoa(size)
		require.Equal(t, fmt.Sprint(body, " ", i+1), post(h, "/", body, httplock.KeyHeader, key).Body.String())
		w := post(h, "/", body, httplock.KeyHeader, key)
		require.Equal(t, []any{http.StatusGone, "201", "/orders/1"}, []any{w.Code, w.Header().Get(httplock.StatusHeader), w.Header().Get("Location")})
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	require.Equal(t, " 3", w.Body.String())
}

func TestALargeAnswerIsNotHeldInMemory(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	client, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set(httplock.KeyHeader, "k")
	httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 1<<20))
		w.Write([]byte{0})
		if client.Body.Len() != 1<<20+1 {
			t.Errorf("the client has %d bytes", client.Body.Len())
		}
	})).ServeHTTP(client, r)
}

func TestAReplayNeedsNoLock(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(counting(http.StatusOK))
	post(h, "/", "", httplock.KeyHeader, "k")
	require.NoError(t, l.Close())
	require.Equal(t, " 1", post(h, "/", "", httplock.KeyHeader, "k").Body.String())
}

// A retry comes while the first request is served. It waits for the lock, or gets one that the first has lost.
func TestARetryDuringTheWork(t *testing.T) {
	for lost, want := range map[bool]int{false: http.StatusCreated, true: http.StatusConflict} {
		synctest.Test(t, func(t *testing.T) {
			l, nodes := redlocktest.NewLocker(t, 1)
			var runs atomic.Int32
			h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice, redlock.WithWait(time.Hour))(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				runs.Add(1)
				time.Sleep(time.Minute)
				w.WriteHeader(http.StatusCreated)
			}))

			first := make(chan int, 1)
			go func() { first <- post(h, "/", "", httplock.KeyHeader, "k").Code }()
			synctest.Wait()
			if lost {
				nodes.At(0).Forget()
			}

			retry := post(h, "/", "", httplock.KeyHeader, "k").Code
			require.Equal(t, []int{http.StatusCreated, want, 1}, []int{<-first, retry, int(runs.Load())})
		})
	}
}

// flaky is a store that can refuse writes, while it is still read.
type flaky struct {
	httplock.Answers
	down     atomic.Bool
	largest  int // body that it takes; 0 for any
	last     atomic.Pointer[httplock.Answer]
	attempts atomic.Int32
}

func (f *flaky) Put(ctx context.Context, key string, a *httplock.Answer) error {
	f.attempts.Add(1)
	if ctx.Err() != nil || f.down.Load() || f.largest > 0 && len(a.Body) > f.largest {
		return errors.New("refused")
	}
	f.last.Store(a)
	return f.Answers.Put(ctx, key, a)
}

func TestAnAnswerThatTheStoreRefusesIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		answers, work := &flaky{Answers: httplock.NewMemory(24 * time.Hour)}, counting(http.StatusCreated)
		here, there := httplock.Idempotent(l, answers, alice)(work), httplock.Idempotent(nodes.NewLocker(t), answers, alice)(work)

		answers.down.Store(true)
		for range 2 {
			require.Equal(t, " 1", post(here, "/", "", httplock.KeyHeader, "k").Body.String())
			require.Equal(t, http.StatusConflict, post(there, "/", "", httplock.KeyHeader, "k").Code)
			time.Sleep(5*time.Minute + time.Millisecond)
		}

		answers.down.Store(false)
		time.Sleep(time.Second)
		require.Equal(t, " 1", post(there, "/", "", httplock.KeyHeader, "k").Body.String())
	})
}

// The store refuses an answer at first and then recovers. Once the answer has expired, the same key is served anew, so its
// lock was released.
func TestALateWriteFreesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers := &flaky{Answers: httplock.NewMemory(time.Minute)}
		h := httplock.Idempotent(l, answers, alice)(counting(http.StatusCreated))

		answers.down.Store(true)
		post(h, "/", "", httplock.KeyHeader, "k")
		answers.down.Store(false)

		time.Sleep(2 * time.Minute) // the answer has expired
		require.Equal(t, " 2", post(h, "/", "", httplock.KeyHeader, "k").Body.String())
	})
}

func TestAnAnswerThatIsTooLargeForTheStoreLeavesAReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, &flaky{Answers: httplock.NewMemory(time.Hour), largest: 100}, alice)(counting(http.StatusCreated))
		for _, want := range []int{http.StatusCreated, http.StatusGone} {
			require.Equal(t, want, post(h, "/", strings.Repeat("x", 100), httplock.KeyHeader, "k").Code)
			time.Sleep(2 * time.Minute)
		}
	})
}

func TestAStoreThatTakesNothingStopsNewWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers := &flaky{Answers: httplock.NewMemory(time.Hour)}
		answers.down.Store(true)
		h := httplock.Idempotent(l, answers, alice)(counting(http.StatusCreated))

		const mostUnsaved = 64
		for key := range mostUnsaved {
			require.Equal(t, http.StatusCreated, post(h, "/", "", httplock.KeyHeader, strconv.Itoa(key)).Code)
		}
		require.Equal(t, http.StatusServiceUnavailable, post(h, "/", "", httplock.KeyHeader, "new").Code)

		answers.down.Store(false)
		time.Sleep(2 * time.Second)
		require.Equal(t, fmt.Sprint(" ", mostUnsaved+1), post(h, "/", "", httplock.KeyHeader, "new").Body.String())
	})
}

func TestAClosedLockerLeavesTheStoreAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1)
		answers, work := &flaky{Answers: httplock.NewMemory(time.Hour)}, counting(http.StatusCreated)
		answers.down.Store(true)
		post(httplock.Idempotent(l, answers, alice)(work), "/", "", httplock.KeyHeader, "k")

		require.NoError(t, l.Shutdown(t.Context()))
		time.Sleep(time.Minute)
		require.EqualValues(t, 1, answers.attempts.Load())
		require.Equal(t, http.StatusConflict, post(httplock.Idempotent(nodes.NewLocker(t), answers, alice)(work), "/", "", httplock.KeyHeader, "k").Code)
	})
}

func TestAnAnswerIsGivenUpAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers := &flaky{Answers: httplock.NewMemory(time.Hour)}
		answers.down.Store(true)
		post(httplock.Idempotent(l, answers, alice)(counting(http.StatusCreated)), "/", "", httplock.KeyHeader, "k")

		time.Sleep(time.Hour + time.Second)
		attempts := answers.attempts.Load()
		time.Sleep(time.Minute)
		require.Equal(t, attempts, answers.attempts.Load())
	})
}

// A handler that began with a cancelled context and wrote nothing would count as stopped, even if it did the work.
func TestNoWorkBeginsForAClientThatLeavesAsTheLockIsGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithHooks(redlock.Hooks{
			AcquireDone: func(context.Context, redlock.AcquireEvent) { hangUp(); synctest.Wait() },
		}))
		runs := 0
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs++ }))

		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		h.ServeHTTP(httptest.NewRecorder(), r)

		require.Equal(t, http.StatusOK, post(h, "/", "", httplock.KeyHeader, "k").Code)
		require.Equal(t, 1, runs)
	})
}
