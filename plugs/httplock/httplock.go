// Package httplock serves HTTP requests about one thing in turn, on all servers, and carries out a
// request once that is sent twice. It works with net/http and all that takes its handlers, such as
// chi, echo and gin.
//
//	mux.Handle("POST /orders/{id}/pay", httplock.OneAtATime(locker, order)(pay))
//	mux.Handle("POST /orders", httplock.Idempotent(locker, answers, user)(create))
package httplock

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock"
)

// OneAtATime serves requests of one name in turn. name computes the name from the request.
// Requests for which it is "" need no lock. The request's context ends with the lock.
//
// A request that does not get the lock is answered without the handler:
//
//   - 409 Conflict: another request has the name, or had it in the period of redlock.WithOncePer
//   - 424 Failed Dependency: the request that used up the period failed: its status was 5xx, its
//     handler panicked, or its lock was lost. With redlock.WithRerun the request is served instead
//   - 503 Service Unavailable: too few nodes vote now, or the request ended before its turn
//   - 400 Bad Request: the request makes a name that no lock can have
//   - 500 Internal Server Error: the lock is set up wrongly
//
// With 409, 424 and 503 comes a Retry-After. It waits for nobody, unless you give redlock.WithWait.
// Then it waits for that long, or until the client has gone.
func OneAtATime(l *redlock.Locker, name func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name := name(r)
			if name == "" {
				next.ServeHTTP(w, r)
				return
			}
			under(l, name, opts, w, r, func(ctx context.Context) int {
				lease, _ := redlock.FromContext(ctx)
				if _, recorded := lease.Record(); !recorded { // the handler gets the server's own writer where no outcome is needed
					next.ServeHTTP(w, r.WithContext(ctx))
					return 0
				}
				watched := &statusWriter{ResponseWriter: w}
				next.ServeHTTP(watched, r.WithContext(ctx))
				return watched.status
			})
		})
	}
}

// statusWriter notes the status of an answer, which is the outcome of a run.
type statusWriter struct {
	http.ResponseWriter
	status int // 0 if the handler set none
}

func (w *statusWriter) WriteHeader(status int) {
	if w.status < http.StatusOK { // those below are notices
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap serves [http.ResponseController].
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush serves handlers that ask for an [http.Flusher].
func (w *statusWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Hijack serves handlers that ask for an [http.Hijacker].
func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// under serves a request while it holds the lock, or refuses it. A status of 5xx makes the run a failed one.
func under(l *redlock.Locker, name string, opts []redlock.LockOption, w http.ResponseWriter, r *http.Request, serve func(context.Context) (status int)) {
	began := false
	err := l.Do(r.Context(), name, func(ctx context.Context) error {
		began = true
		if status := serve(ctx); status >= http.StatusInternalServerError {
			return fmt.Errorf("HTTP status %d", status)
		}
		return nil
	}, slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)...)
	if !began { // a lock that ended under the handler has ended its context; hooks tell, too
		refuse(w, err)
	}
}

// refuse answers a request that did not get its lock.
func refuse(w http.ResponseWriter, err error) {
	status, after := http.StatusServiceUnavailable, time.Second // advice to the client, and no deadline
	wrong, _ := errors.AsType[*redlock.ConfigError](err)
	done, _ := errors.AsType[*redlock.DoneError](err)
	switch {
	case done != nil && done.Outcome.IsFailure():
		status, after = http.StatusFailedDependency, max(after, done.RetryAfter)
	case done != nil:
		status, after = http.StatusConflict, max(after, done.RetryAfter)
	case errors.Is(err, redlock.ErrHeld):
		status = http.StatusConflict // the other request ends soon, whatever its lease could last
	case wrong != nil && wrong.What == "name":
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	case errors.Is(err, redlock.ErrConfig):
		http.Error(w, "the lock is set up wrongly", http.StatusInternalServerError)
		return
	default:
		if q, ok := errors.AsType[*redlock.QuorumError](err); ok {
			after = max(after, q.RetryAfter)
		}
	}
	w.Header().Set("Retry-After", strconv.Itoa(int((after+time.Second-1)/time.Second)))
	http.Error(w, http.StatusText(status), status)
}
