package frameworks

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	adapter "github.com/gwatts/gin-adapter"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	testmain.Run(m)
}

type middleware = func(http.Handler) http.Handler

// act is how a handler ends, in the way that is usual in its framework.
type act string

const (
	pays     act = "pays"     // 201 with JSON
	silent   act = "silent"   // succeeds, and writes nothing
	declines act = "declines" // 402
	fails    act = "fails"    // an error that the framework, or middleware in front, turns into 500
	stops    act = "stops"    // with its context
)

var errOwn = errors.New("the bank is down")

// app returns a service whose handler calls work and then acts.
type app func(m middleware, a act, work func(context.Context)) http.Handler

func echoApp(wrap func(middleware) echo.MiddlewareFunc) app {
	return func(m middleware, a act, work func(context.Context)) http.Handler {
		e := echo.New()
		e.POST("/pay", func(c echo.Context) error {
			work(c.Request().Context())
			if a == pays {
				return c.JSON(http.StatusCreated, "paid")
			}
			return map[act]error{declines: echo.NewHTTPError(http.StatusPaymentRequired, "declined"), fails: errOwn, stops: c.Request().Context().Err()}[a]
		}, wrap(m))
		return e
	}
}

func echo5App(wrap func(middleware) echo5.MiddlewareFunc) app {
	return func(m middleware, a act, work func(context.Context)) http.Handler {
		e := echo5.New()
		e.POST("/pay", func(c *echo5.Context) error {
			work(c.Request().Context())
			if a == pays {
				return c.JSON(http.StatusCreated, "paid")
			}
			return map[act]error{declines: echo5.NewHTTPError(http.StatusPaymentRequired, "declined"), fails: errOwn, stops: c.Request().Context().Err()}[a]
		}, wrap(m))
		return e
	}
}

func ginApp(wrap func(middleware) gin.HandlerFunc) app {
	return func(m middleware, a act, work func(context.Context)) http.Handler {
		g := gin.New()
		g.Use(func(c *gin.Context) {
			if c.Next(); len(c.Errors) > 0 && !c.Writer.Written() {
				c.JSON(http.StatusInternalServerError, c.Errors.String())
			}
		})
		g.POST("/pay", wrap(m), func(c *gin.Context) {
			work(c.Request.Context())
			switch a {
			case pays:
				c.JSON(http.StatusCreated, "paid")
			case declines:
				c.AbortWithStatus(http.StatusPaymentRequired)
			case fails:
				_ = c.Error(errOwn)
			case silent, stops:
			}
		})
		return g
	}
}

var apps = map[string]app{
	"echo, recipe":    echoApp(forEcho),
	"echo, plain":     echoApp(echo.WrapMiddleware),
	"echo v5, recipe": echo5App(forEcho5),
	"echo v5, plain":  echo5App(echo5.WrapMiddleware),
	"gin, recipe":     ginApp(forGin),
	"gin, plain":      ginApp(adapter.Wrap),
}

type reply struct {
	status      int
	kind, body  string
	retryAfter  string
	wasReplayed bool
}

// pay sends a request with a key to a real server.
func pay(t *testing.T, h http.Handler) reply {
	server := httptest.NewServer(h)
	defer server.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/pay", nil)
	require.NoError(t, err)
	r.Header.Set(httplock.KeyHeader, "k")
	response, err := server.Client().Do(r)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	header := response.Header
	return reply{response.StatusCode, header.Get("Content-Type"), string(body), header.Get("Retry-After"), header.Get(httplock.ReplayedHeader) != ""}
}

func (r reply) replayed(was bool) reply { r.wasReplayed = was; return r }

func unlocked(next http.Handler) http.Handler { return next }
func ann(*http.Request) string                { return "ann" }

func TestAnswersAreThoseWithoutTheLock(t *testing.T) {
	for name, app := range apps {
		for _, a := range []act{pays, silent, declines, fails} {
			t.Run(fmt.Sprint(name, ", ", a), func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				want := pay(t, app(unlocked, a, func(context.Context) {}))
				require.Equal(t, want, pay(t, app(httplock.OneAtATime(l, ann), a, func(context.Context) {})))

				var runs atomic.Int32
				h := app(httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann), a, func(context.Context) { runs.Add(1) })
				stored := a == pays || a != fails && strings.HasSuffix(name, "recipe") || a == declines && name == "gin, plain"
				require.Equal(t, want, pay(t, h))
				require.Equal(t, want.replayed(stored), pay(t, h))
				require.Equal(t, stored, runs.Load() == 1)
			})
		}
	}
}

// In each framework, a handler that finishes after its lock was lost keeps its answer, which Idempotent replays. One that
// stops gives 503, and the retry runs anew.
func TestALostLock(t *testing.T) {
	for name, app := range apps {
		for _, a := range []act{pays, stops} {
			t.Run(fmt.Sprint(name, ", ", a), func(t *testing.T) {
				losing := func(wrap func(*redlock.Locker) middleware) reply {
					l, _ := redlocktest.NewLocker(t, 1)
					return pay(t, app(wrap(l), a, func(ctx context.Context) { _ = l.Close(); <-ctx.Done() }))
				}
				paid := pay(t, app(unlocked, pays, func(context.Context) {}))
				want := map[act]reply{pays: paid, stops: {http.StatusServiceUnavailable, "text/plain; charset=utf-8", "Service Unavailable\n", "1", false}}[a]
				answers := httplock.NewMemory(time.Hour)
				require.Equal(t, want, losing(func(l *redlock.Locker) middleware { return httplock.OneAtATime(l, ann) }))
				require.Equal(t, want, losing(func(l *redlock.Locker) middleware { return httplock.Idempotent(l, answers, ann) }))

				successor, _ := redlocktest.NewLocker(t, 1)
				require.Equal(t, paid.replayed(a == pays), pay(t, app(httplock.Idempotent(successor, answers, ann), pays, func(context.Context) {})))
			})
		}
	}
}

// An http.Client fails with the cause of its context, and not with context.Canceled.
func TestEchoHandlersThatReturnTheCause(t *testing.T) {
	stop := func(l *redlock.Locker, r *http.Request) error {
		_ = l.Close()
		<-r.Context().Done()
		return fmt.Errorf("bank: %w", context.Cause(r.Context()))
	}
	l, _ := redlocktest.NewLocker(t, 1)
	e := echo.New()
	e.POST("/pay", func(c echo.Context) error { return stop(l, c.Request()) }, forEcho(httplock.OneAtATime(l, ann)))
	l5, _ := redlocktest.NewLocker(t, 1)
	e5 := echo5.New()
	e5.POST("/pay", func(c *echo5.Context) error { return stop(l5, c.Request()) }, forEcho5(httplock.OneAtATime(l5, ann)))
	require.Equal(t, []int{http.StatusServiceUnavailable, http.StatusServiceUnavailable}, []int{pay(t, e).status, pay(t, e5).status})
}

// gone is the writer for a client that has hung up.
type gone struct{ *httptest.ResponseRecorder }

func (gone) CloseNotify() <-chan bool {
	closed := make(chan bool)
	close(closed)
	return closed
}

func TestAGinStreamIsStoredWholeForAClientThatHasGone(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	g := gin.New()
	g.POST("/pay", forGin(httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann)), func(c *gin.Context) {
		c.Stream(func(w io.Writer) bool { fmt.Fprint(w, "paid"); return false })
	})
	r := httptest.NewRequest(http.MethodPost, "/pay", nil)
	r.Header.Set(httplock.KeyHeader, "k")
	g.ServeHTTP(gone{httptest.NewRecorder()}, r)
	require.Equal(t, "paid", pay(t, g).body)
}

func TestARefusalRunsNoHandler(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	lease, err := l.Acquire(t.Context(), "ann")
	require.NoError(t, err)
	defer lease.Release(t.Context())
	for name, app := range apps {
		h := app(httplock.OneAtATime(l, ann), pays, func(context.Context) { t.Error("served by", name) })
		require.Equal(t, http.StatusConflict, pay(t, h).status, name)
	}
}

func TestAReturnedErrorIsAFailedRun(t *testing.T) {
	for name, app := range apps {
		l, _ := redlocktest.NewLocker(t, 1)
		h := app(httplock.OneAtATime(l, ann, redlock.WithOncePer(time.Hour)), fails, func(context.Context) {})
		require.Equal(t, []int{http.StatusInternalServerError, http.StatusFailedDependency}, []int{pay(t, h).status, pay(t, h).status}, name)
	}
}

// However a Gin handler writes its answer, the client gets the same under Idempotent as without it, first and in the
// replay. This holds with the middleware inside the engine and around it.
func TestGinsWaysToAnswer(t *testing.T) {
	for name, handler := range map[string]gin.HandlerFunc{
		"a status is replaced": func(c *gin.Context) { c.Status(http.StatusOK); c.JSON(http.StatusNotFound, "no") },
		"a status is too late": func(c *gin.Context) { c.AbortWithStatus(http.StatusNotFound); c.String(http.StatusOK, "no") },
		"a string":             func(c *gin.Context) { c.Writer.WriteString("paid") },
		"asks what is written": func(c *gin.Context) { c.String(http.StatusOK, "a"); fmt.Fprint(c.Writer, c.Writer.Written()) },
		"a stream":             func(c *gin.Context) { c.Stream(func(io.Writer) bool { c.SSEvent("paid", 7); return false }) },
	} {
		t.Run(name, func(t *testing.T) {
			engine := func(handlers ...gin.HandlerFunc) http.Handler {
				g := gin.New()
				g.POST("/pay", handlers...)
				return g
			}
			l, _ := redlocktest.NewLocker(t, 1)
			idempotent := func() middleware { return httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann) }
			want := pay(t, engine(handler))
			for _, h := range []http.Handler{engine(forGin(idempotent()), handler), idempotent()(engine(handler))} {
				require.Equal(t, want, pay(t, h))
				require.Equal(t, want.replayed(true), pay(t, h))
			}
		})
	}
}

// gin only notes a status until the body begins.
func TestAGinHandlerThatEndsWithoutItsBodyLeavesAReceipt(t *testing.T) {
	for name, end := range map[string]gin.HandlerFunc{
		"aborts":  func(*gin.Context) { panic(http.ErrAbortHandler) },
		"hijacks": func(c *gin.Context) { _, _, _ = c.Writer.Hijack() },
	} {
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithNodeTimeout(3*time.Second))
		g := gin.New()
		g.POST("/pay", gin.RecoveryWithWriter(io.Discard), forGin(httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann)), func(c *gin.Context) {
			c.Header("Location", "/7")
			c.Status(http.StatusCreated)
		}, end)
		retry, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/pay", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		g.ServeHTTP(hijackable{httptest.NewRecorder()}, r)
		g.ServeHTTP(retry, r)
		require.Equal(t, "410 /7", fmt.Sprint(retry.Code, " ", retry.Header().Get("Location")), name)
	}
}

func TestAGinHandlerThatPanicsAfterProposingAStatusRunsAgain(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1, redlock.WithNodeTimeout(3*time.Second))
	g, calls := gin.New(), 0
	g.POST("/pay", gin.RecoveryWithWriter(io.Discard), forGin(httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann)), func(c *gin.Context) {
		c.Status(http.StatusCreated)
		if calls++; calls == 1 {
			panic("the database is down")
		}
	})
	for _, want := range []int{http.StatusInternalServerError, http.StatusCreated, http.StatusCreated} {
		answer, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/pay", nil)
		r.Header.Set(httplock.KeyHeader, "k")
		g.ServeHTTP(answer, r)
		require.Equal(t, want, answer.Code)
	}
	require.Equal(t, 2, calls)
}

type hijackable struct{ http.ResponseWriter }

func (hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) { return nil, nil, nil }

// The adapter lets WriteString pass the middleware by.
func TestAnAnswerThatWasNotSeenLeavesAReceipt(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	g := gin.New()
	g.POST("/pay", adapter.Wrap(httplock.Idempotent(l, httplock.NewMemory(time.Hour), ann)), func(c *gin.Context) { c.Writer.WriteString("paid") })
	require.Equal(t, "paid", pay(t, g).body)
	require.Equal(t, http.StatusGone, pay(t, g).status)
}
