package frameworks

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
)

// This file has the adapters that docs/integrations.md tells users of echo and gin to copy. Both frameworks respond to
// a handler's error only after the middleware has returned, so httplock would not see that response. Put
// forEcho(httplock.Idempotent(…)) or forGin(httplock.OneAtATime(…)) on a route, after its authentication.
//
// With a plain echo.WrapMiddleware or gwatts/gin-adapter, clients get the right status too. But then only what the
// handler writes itself is stored, so a retry runs the handler again after a returned error, or after a success that
// wrote nothing. The same goes for a net/http handler inside echo.WrapHandler or gin.WrapH.

// forEcho adapts httplock's middleware to echo v4. A custom HTTPErrorHandler is called twice, so it must check
// Committed, as echo's own does.
func forEcho(middleware func(http.Handler) http.Handler) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return echo.WrapMiddleware(middleware)(func(c echo.Context) error {
			err := next(c)
			switch cause := context.Cause(c.Request().Context()); {
			case cause != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, cause)):
				return err // httplock answers, unless the handler has
			case err != nil:
				c.Echo().HTTPErrorHandler(err, c)
			default:
				_, _ = c.Response().Write(nil) // 200, unless the handler has answered
			}
			return err
		})
	}
}

// forEcho5 is forEcho for echo v5.
func forEcho5(middleware func(http.Handler) http.Handler) echo5.MiddlewareFunc {
	return func(next echo5.HandlerFunc) echo5.HandlerFunc {
		return echo5.WrapMiddleware(middleware)(func(c *echo5.Context) error {
			err := next(c)
			switch cause := context.Cause(c.Request().Context()); {
			case cause != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, cause)):
				return err
			case err != nil:
				c.Echo().HTTPErrorHandler(c, err)
			default:
				_, _ = c.Response().Write(nil)
			}
			return err
		})
	}
}

// forGin adapts httplock's middleware to gin. Middleware that turns c.Errors into a response goes after forGin, if
// that response is to be stored.
func forGin(middleware func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		writer, request := c.Writer, c.Request
		defer func() { c.Writer, c.Request = writer, request }()
		middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.Writer, c.Request = through{writer, w}, r
			c.Next()
			if len(c.Errors) == 0 && r.Context().Err() == nil {
				w.WriteHeader(writer.Status()) // 200, unless the handler has answered
			}
		})).ServeHTTP(writer, request)
		c.Abort() // after a refusal or a replay the handler must not run
	}
}

// through redirects gin's writes to w.
type through struct {
	gin.ResponseWriter
	w http.ResponseWriter
}

func (t through) WriteHeader(status int)            { t.w.WriteHeader(status) }
func (t through) Write(p []byte) (int, error)       { return t.w.Write(p) }
func (t through) WriteString(s string) (int, error) { return io.WriteString(t.w, s) }

func (t through) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(t.w).Hijack()
}

func (t through) CloseNotify() <-chan bool {
	return t.w.(interface{ CloseNotify() <-chan bool }).CloseNotify()
}
