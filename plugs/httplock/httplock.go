// Package httplock serves HTTP requests about one thing in turn, on all servers, and carries out a
// request once that is sent twice. It is middleware for net/http; docs/integrations.md has recipes for echo
// and gin.
//
//	mux.Handle("POST /orders/{id}/pay", httplock.OneAtATime(locker, order)(pay))
//	mux.Handle("POST /orders", authenticate(httplock.Idempotent(locker, answers, user)(create)))
package httplock

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// OneAtATime serves requests of one name in turn. name computes the name from the request.
// Requests for which it is "" need no lock.
//
// The request's context ends with the lock. If the handler then returns and has written nothing, the
// answer is 503. An answer that the handler has written stands, so write it after the work.
//
// A request that does not get the lock is answered without the handler:
//
//   - 409 Conflict: another request holds the lock, or held it in the period of redlock.WithOncePer
//   - 424 Failed Dependency: the request that used up the period failed: its status was 5xx, its
//     handler panicked, or its lock was lost. With redlock.WithRerun the request is served instead
//   - 503 Service Unavailable: too few nodes vote now, the Locker is closed, or the request ended
//     before its turn
//   - 400 Bad Request: the request makes a name that no lock can have
//   - 500 Internal Server Error: the lock is set up wrongly
//
// With 409, 424 and 503 comes a Retry-After. It waits for nobody, unless you give redlock.WithWait.
// Then it waits for that long, or until the client has gone.
func OneAtATime(l *redlock.Locker, name func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	opts = withoutWait(opts)
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name := name(r)
			if name == "" {
				next.ServeHTTP(w, r)
				return
			}
			watched := &writer{inner: w}
			result := outcome.Run(r.Context(), l, name, func(ctx context.Context) error {
				next.ServeHTTP(watched, r.WithContext(ctx))
				return watched.result(ctx)
			}, opts...)
			if result.Verdict == outcome.NotBegun || result.Verdict == outcome.Stopped {
				watched.refuse(result.Err)
			}
		})
	}
}

// withoutWait puts this package's default before the caller's options.
func withoutWait(opts []redlock.LockOption) []redlock.LockOption {
	return slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)
}

// refuse answers a request that did not get its lock, or whose handler was stopped.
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
