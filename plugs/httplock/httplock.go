// Package httplock serves HTTP requests about one thing in turn, on all servers, and carries out a
// request once that is sent twice. It works with net/http and all that takes its handlers, such as
// chi, echo and gin.
//
//	mux.Handle("POST /orders/{id}/pay", httplock.OneAtATime(locker, order)(pay))
//	mux.Handle("POST /orders", httplock.Idempotent(locker, answers, user)(create))
package httplock

import (
	"context"
	"errors"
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
//   - 503 Service Unavailable: too few nodes vote now, or the request ended before its turn
//   - 400 Bad Request: the request makes a name that no lock can have
//   - 500 Internal Server Error: the lock is set up wrongly
//
// With 409 and 503 comes a Retry-After. It waits for nobody, unless you give redlock.WithWait.
// Then it waits for that long, or until the client has gone.
func OneAtATime(l *redlock.Locker, name func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			name := name(r)
			if name == "" {
				next.ServeHTTP(w, r)
				return
			}
			under(l, name, opts, w, r, func(ctx context.Context) { next.ServeHTTP(w, r.WithContext(ctx)) })
		})
	}
}

// under serves a request while it holds the name, or refuses it.
func under(l *redlock.Locker, name string, opts []redlock.LockOption, w http.ResponseWriter, r *http.Request, serve func(context.Context)) {
	began := false
	err := l.Do(r.Context(), name, func(ctx context.Context) error {
		began = true
		serve(ctx)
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
