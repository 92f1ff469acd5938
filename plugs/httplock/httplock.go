// Package httplock is net/http middleware that holds a distributed lock. [OneAtATime] keeps requests for the same
// resource from running at once on any server, and [Idempotent] executes a retried request only once.
//
//	mux.Handle("POST /orders/{id}/pay", httplock.OneAtATime(locker, order)(pay))
//	mux.Handle("POST /orders", authenticate(httplock.Idempotent(locker, answers, user)(create)))
//
// Put [http.TimeoutHandler] and compression before this middleware. Behind it, a TimeoutHandler returns while its
// handler still runs, which releases the lock, and a compressor that writes an empty stream for a stopped handler turns
// the 503 into a 200.
//
// Handlers can still flush, hijack and use [http.ResponseController], and they see the headers that earlier middleware
// has set. echo and gin need the adapters that docs/integrations.md links to.
package httplock

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// OneAtATime returns middleware that serves each request under the lock whose name the function name returns. Requests
// with an empty name are served without a lock. A request does not wait for a holder unless opts include
// [redlock.WithWait] or [redlock.WithHolderWait]; it then stops waiting if the client disconnects.
//
// The request's context is cancelled when the lock is lost or the Locker shuts down. If the handler then returns without
// having written anything, the client gets 503. A response that the handler has written is kept, so write the status
// after the work, even if it is 200. After a panic the lock is released and the panic continues.
//
// A request that does not acquire the lock gets one of these responses, and the handler is not called:
//
//   - 409 Conflict: another request holds the lock, or held it in the period of [redlock.WithOncePer]
//   - 424 Failed Dependency: the request that used up the period failed with a 5xx or a panic, or its outcome was not
//     recorded, as after a lost lock. With [redlock.WithRerun] the request is served instead
//   - 503 Service Unavailable: too few nodes vote, the Locker is closed, or the request was cancelled while it waited
//   - 400 Bad Request: the lock's name is invalid
//   - 500 Internal Server Error: the lock is misconfigured. The reason goes to slog's default logger
//
// 409, 424 and 503 have a Retry-After header.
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

			// In both cases nothing was written, which net/http would send as 200.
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
	status, after := http.StatusServiceUnavailable, time.Second // advice to the client, not a deadline
	wrong, _ := errtype.As[*redlock.ConfigError](err)
	done, _ := errtype.As[*redlock.DoneError](err)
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
		http.Error(w, outcome.ReportMisconfigured(err), http.StatusInternalServerError)
		return
	default:
		if q, ok := errtype.As[*redlock.QuorumError](err); ok {
			after = max(after, q.RetryAfter)
		}
	}

	// Retry-After is rounded up, or the client would come back too early.
	w.Header().Set("Retry-After", strconv.Itoa(int((after+time.Second-1)/time.Second)))
	http.Error(w, http.StatusText(status), status)
}
