package httplock_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

// eachMiddleware runs a test for both, in virtual time.
func eachMiddleware(t *testing.T, test func(t *testing.T, l *redlock.Locker, wrap func(http.Handler) http.Handler)) {
	for _, kind := range []string{"OneAtATime", "Idempotent"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				wrap := httplock.OneAtATime(l, byPath)
				if kind == "Idempotent" {
					wrap = httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)
				}
				test(t, l, wrap)
			})
		})
	}
}

func hijacking(w http.ResponseWriter, _ *http.Request) {
	conn, _, _ := w.(http.Hijacker).Hijack()
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 202 Accepted\r\nContent-Length: 3\r\n\r\nraw")
}

func TestHandlersAnswerAsWithoutTheLock(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"nothing": func(http.ResponseWriter, *http.Request) {},
		"sniffed": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>"); w.Header().Set("Late", "1") },
		"early hints": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusCreated)
		},
		"hijacked": hijacking,
		"headers in front": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Add("Set-Cookie", "cart=empty")
			fmt.Fprint(w, w.Header().Get("Request-Id"))
		},
		"copied": func(w http.ResponseWriter, _ *http.Request) {
			w.(io.StringWriter).WriteString("a")
			w.(io.ReaderFrom).ReadFrom(strings.NewReader("b"))
		},
		"controlled": func(w http.ResponseWriter, _ *http.Request) {
			c := http.NewResponseController(w)
			fmt.Fprint(w, c.SetWriteDeadline(time.Now().Add(time.Hour)), c.EnableFullDuplex(), c.Flush())
			fmt.Fprint(w, w.(interface{ CloseNotify() <-chan bool }).CloseNotify() != nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachMiddleware(t, func(t *testing.T, _ *redlock.Locker, wrap func(http.Handler) http.Handler) {
				// Status, headers and body must all be those of the bare handler.
				want := send(t, inFront("1", handler))
				require.NotZero(t, want.status, "the connection broke")

				require.Equal(t, want, send(t, inFront("1", wrap(handler))))
			})
		})
	}
}

// inFront is middleware that sets headers for each request.
func inFront(id string, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Request-Id", id)
		w.Header().Set("Set-Cookie", "session="+id)
		w.Header().Set("Cache-Control", "no-store")
		next.ServeHTTP(w, r)
	}
}

func TestAFlushReachesTheClient(t *testing.T) {
	eachMiddleware(t, func(t *testing.T, _ *redlock.Locker, wrap func(http.Handler) http.Handler) {
		read := make(chan struct{})
		response, err := begin(t.Context(), t, wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "a")
			w.(http.Flusher).Flush()
			<-read
		})))
		require.NoError(t, err)
		defer response.Body.Close()
		defer close(read)
		_, err = io.ReadFull(response.Body, make([]byte, 1))
		require.NoError(t, err)
	})
}

func TestAReplayHasTheHandlersHeadersAndItsOwn(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	answers := &flaky{Answers: httplock.NewMemory(time.Hour)}
	h := httplock.Idempotent(l, answers, alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Add("Set-Cookie", "token=secret")
		w.Header().Set("Location", "/7")
		w.Header().Del("Cache-Control")
	}))

	send(t, inFront("1", h))
	require.NotContains(t, fmt.Sprint(answers.last.Load()), "secret")

	again := send(t, inFront("2", h))
	again.header.Del("Date")
	require.Equal(t, reply{http.StatusOK, http.Header{
		"Request-Id": {"2"}, "Set-Cookie": {"session=2"}, "Location": {"/7"}, "Content-Length": {"0"}, httplock.ReplayedHeader: {"true"},
	}, ""}, again)
}

func TestAHijackedRequestIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(hijacking))
		require.Equal(t, "raw", send(t, h).body)
		synctest.Wait()
		require.Equal(t, http.StatusGone, send(t, h).status)
	})
}

func TestTheAnswerOutlastsAClientThatHangsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		part := strings.Repeat("x", 1<<13)
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for range 5 {
				time.Sleep(time.Second)
				if _, err := fmt.Fprint(w, part); err != nil || http.NewResponseController(w).Flush() != nil || r.Context().Err() != nil {
					return
				}
			}
		}))

		hangUpOn(t, h)
		again := send(t, h)
		require.Equal(t, []any{"true", 5 * len(part)}, []any{again.header.Get(httplock.ReplayedHeader), len(again.body)})
	})
}

func TestASlowClientDelaysNoRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, httplock.NewMemory(time.Hour), alice)(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Write(make([]byte, 1<<16))
		}))
		unread, err := begin(t.Context(), t, h)
		require.NoError(t, err)
		defer unread.Body.Close()
		require.Len(t, send(t, h).body, 1<<16)
	})
}
