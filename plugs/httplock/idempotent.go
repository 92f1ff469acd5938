package httplock

import (
	"bytes"
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

const (
	// KeyHeader is the header that identifies a request and its retries. The client sends the same unique value, such as
	// a UUID, with each of them.
	KeyHeader = "Idempotency-Key"
	// ReplayedHeader is "true" on a replayed response.
	ReplayedHeader = "Idempotent-Replayed"
	// StatusHeader carries the status of the original response on a receipt ([Answer.Receipt]).
	StatusHeader = "Idempotent-Status"
)

const (
	longestKey     = 255
	defaultMaxBody = 1 << 20
	passwordRounds = 4096 // costs about a millisecond per request, and per guess of an attacker who reads the store
)

// Options are the settings of [IdempotentWithOptions]. The zero value gives the defaults of [Idempotent].
type Options struct {
	// RequireKey rejects requests without a [KeyHeader] with 400, except GET, HEAD, OPTIONS and TRACE.
	RequireKey bool
	// MaxRequestBytes limits the body of a request that has a key; a larger one gets 413. Zero or less means 1 MiB.
	MaxRequestBytes int
	// MaxAnswerBytes limits the headers and body of one stored response. A larger response is sent in full, but only its
	// receipt is stored ([Answer.Receipt]). Zero or less means 1 MiB. [Limits] bounds all responses together.
	MaxAnswerBytes int
	// Namespace separates the responses of services that share a store although their Lockers have the same key prefix.
	// Responses are not found under another namespace, so a request that is retried across a change of it is executed
	// again. The empty namespace is separate from all others.
	Namespace string
	// AllowEmptyUser serves requests whose user is "", which otherwise get 403. They all count as one user, so set it
	// only if their senders may see each other's responses, as in a service with one trusted client.
	AllowEmptyUser bool
}

// Idempotent returns middleware that executes a request once, however often the client sends it with the same
// [KeyHeader]. Retries get the first response, with [ReplayedHeader] and without cookies or trailers; a replay needs no
// lock. Requests without a key are passed through, as are GET, HEAD, OPTIONS and TRACE.
//
// user returns the sender of the request. Authenticate before this middleware, because a stored response goes to that
// user without a call of the handler. A service with one trusted client can set [Options.AllowEmptyUser].
//
// Responses belong to the Locker's key prefix, as its locks do. So services and environments with different prefixes
// may share a store, and a request that is retried across a change of the prefix is executed again.
//
// A retry must have the same method, path, query and body. Only the boundaries of a multipart body may differ.
//
// The middleware responds as [OneAtATime] does, with 409 while the first request is still running, and also with:
//
//   - 422 Unprocessable Content: a different request was executed with this key
//   - 410 Gone: the request was executed, but only a receipt is stored ([Answer.Receipt])
//   - 413 Content Too Large: the body exceeds 1 MiB
//   - 403 Forbidden: user returned "", or the user's Basic password differs from that of the first request
//   - 400 Bad Request: the key exceeds 255 bytes, or the body is truncated
//   - 500 Internal Server Error: the store keeps responses for less than a second
//   - 503 Service Unavailable: the store fails or is full, or the handler's context was cancelled and it wrote nothing
//
// The handler's context is cancelled when the lock is lost, when that of an enclosing [OneAtATime] is, and at the
// request's deadline. It is not cancelled when the client disconnects, because the client will retry to get the
// response; use [redlock.WithMaxHold] to limit a handler that may never end. The body is sent after it is stored, unless
// the handler flushes it or it exceeds 1 MiB.
//
// The handler's status says whether the request was executed, so write it after the work. Once it is written, a retry
// gets the response, or a receipt if the handler panics, hijacks the connection or cannot complete the body.
//
// A retry runs the handler again after a panic without a status, and after 401, 403, 407, 408, 409, 424, 425, 429, 5xx,
// or any 4xx once the handler's context was cancelled. That includes the 502 of a proxy that got no status from its backend.
//
// If the store fails to save a response, the client still gets it, and the write is retried for an hour or until the
// Locker is closed. Meanwhile this process replays the response. Other servers respond with 409 during that hour, even
// after this process exits, provided that the lock's nodes were reachable. While 64 responses are unsaved, new keys get 503.
//
// The request is executed twice if a server crashes between the work and storing the response, if it loses the lock while
// a retry reaches another server, or if the store loses the response; docs/integrations.md lists every case. To rule that
// out, write the key in the transaction that does the work.
func Idempotent(l *redlock.Locker, answers Answers, user func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	return IdempotentWithOptions(l, answers, user, Options{}, opts...)
}

// IdempotentWithOptions is like [Idempotent], with the given [Options].
func IdempotentWithOptions(
	l *redlock.Locker, answers Answers, user func(*http.Request) string, options Options, opts ...redlock.LockOption,
) func(http.Handler) http.Handler {
	options.MaxRequestBytes = cmp.Or(max(options.MaxRequestBytes, 0), defaultMaxBody)
	options.MaxAnswerBytes = cmp.Or(max(options.MaxAnswerBytes, 0), defaultMaxBody)
	m := &idempotent{locker: l, opts: withoutWait(opts), user: user, options: options, store: newStore(l, answers)}

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			optedOut := r.Header.Get(KeyHeader) == "" && !options.RequireKey
			if isSafe(r.Method) || optedOut {
				next.ServeHTTP(w, r)
			} else if c := m.admit(w, r); c != nil && !m.answerFromStore(r.Context(), w, c, stores.BeforeLock) {
				m.carryOut(w, r, next, c)
			}
		})
	}
}

// idempotent is one middleware of [IdempotentWithOptions].
type idempotent struct {
	locker   *redlock.Locker
	opts     []redlock.LockOption
	user     func(*http.Request) string
	options  Options
	store    *store
	warnOnce sync.Once
}

// call is a request with a key.
type call struct {
	key   string // the common key of its answer
	lock  string // the name of the key's lock
	asked Answer // with Request, Multipart and Verifier alone
	body  []byte
}

// isSafe reports whether HTTP defines a method as read-only.
func isSafe(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// admit reads a request. It returns nil if it has refused the request.
func (m *idempotent) admit(w http.ResponseWriter, r *http.Request) *call {
	given := r.Header.Get(KeyHeader)
	if given == "" || len(given) > longestKey {
		http.Error(w, fmt.Sprintf("%s must have 1 to %d bytes: send a new UUID, and the same one with each retry", KeyHeader, longestKey), http.StatusBadRequest)
		return nil
	}

	// Keys are per user. All senders without one would get each other's responses.
	user := m.user(r)
	if user == "" && !m.options.AllowEmptyUser {
		m.warnOnce.Do(func() {
			slog.Warn(`redlock: requests with an Idempotency-Key are refused while their user is "": ` +
				"put authentication in front of httplock.Idempotent, or set Options.AllowEmptyUser if all clients may see each other's answers")
		})
		http.Error(w, KeyHeader+" needs a known user: authenticate", http.StatusForbidden)
		return nil
	}

	// The digest needs the whole body before the handler runs, so the body is kept in memory.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(m.options.MaxRequestBytes)))
	if large, ok := errtype.As[*http.MaxBytesError](err); ok {
		http.Error(w, fmt.Sprintf("the body may have at most %d bytes", large.Limit), http.StatusRequestEntityTooLarge)
		return nil
	} else if err != nil {
		http.Error(w, "the body ended early", http.StatusBadRequest)
		return nil
	}

	c := &call{body: body}
	c.key, c.lock = keysOf(m.options.Namespace, user, given)
	c.asked.Request = digest(r.Method, r.URL.RequestURI(), string(body))
	if parts, ok := digestMultipart(r.Header.Get("Content-Type"), body, deepestMultipart); ok {
		c.asked.Multipart = digest(r.Method, r.URL.RequestURI(), parts)
	}

	// Request.BasicAuth verifies nothing, and a handler that checks the password is not called for a replay.
	if name, password, ok := r.BasicAuth(); ok && name == user {
		sum, err := pbkdf2.Key(sha256.New, password, []byte(digest(given, user)), passwordRounds, 16)
		if err != nil {
			refuse(w, err)
			return nil
		}
		c.asked.Verifier = hex.EncodeToString(sum)
	}
	return c
}

// answerFromStore answers the call and returns true, unless the call has yet to be carried out.
func (m *idempotent) answerFromStore(ctx context.Context, w http.ResponseWriter, c *call, lookup stores.Lookup) bool {
	stored, err := m.store.get(stores.WithLookup(ctx, lookup), c.key)
	switch {
	case errors.Is(err, redlock.ErrConfig):
		refuse(w, err)
	case err != nil:
		if ctx.Err() == nil {
			slog.Error("redlock: a request with an Idempotency-Key is refused, because of the store of answers", "error", err)
		}
		refuse(w, nil) // 503: the store cannot say whether the work was done, or has no room for its answer
	case stored == nil:
		return false
	case stored.Verifier != "" && stored.Verifier != c.asked.Verifier:
		http.Error(w, KeyHeader+" was used with a different password", http.StatusForbidden)
	case !stored.hasSameRequest(&c.asked):
		http.Error(w, KeyHeader+" was used for a different request, which was executed: "+
			"repeat that one unchanged to get its response, and use another key only for new work", http.StatusUnprocessableEntity)
	default:
		stored.replay(w)
	}
	return true
}

// carryOut runs the handler under the key's lock, and stores its answer.
func (m *idempotent) carryOut(w http.ResponseWriter, r *http.Request, next http.Handler, c *call) {
	ctx, cancel := withoutClient(r.Context())
	defer cancel()
	begin := context.AfterFunc(r.Context(), cancel) // nobody waits for the lock of a client that has gone
	defer begin()

	watched := &writer{inner: w, recording: newRecording(w, m.options.MaxAnswerBytes)}
	defer watched.recording.release() // after the lock, and also for a panic

	result := outcome.Run(ctx, m.locker, c.lock, func(ctx context.Context) error {
		if !begin() { // the client left as the lock was granted, and would cancel the work halfway
			return context.Canceled
		}
		if _, running := m.store.running.LoadOrStore(c.key, true); running { // the first request still runs, but has lost its lock
			return redlock.ErrHeld
		}
		defer m.store.running.Delete(c.key)

		if m.answerFromStore(ctx, watched, c, stores.UnderLock) { // stored since the first check
			return watched.result(ctx)
		}

		r := r.WithContext(ctx)
		r.Body = io.NopCloser(bytes.NewReader(c.body)) // admit has consumed the body
		return m.serve(watched, r, next, c)
	}, m.opts...)

	// Only a request without an answer is refused. echo and gin may still write the handler's error after this returns.
	if result.Err != nil && watched.status == 0 && !errors.Is(result.Err, errAnswersLater) {
		watched.refuse(result.Err)
	}
}

// serve calls the handler, and stores its answer if the status is final, however the handler ends.
func (m *idempotent) serve(w *writer, r *http.Request, next http.Handler, c *call) error {
	ctx := r.Context()
	returned := false
	defer func() {
		if !w.hasAnswered() {
			return
		}

		// Under gin, a handler may propose a status and then panic before its work is done. Only ErrAbortHandler leaves
		// that status standing. The panic is recovered only to be read, and goes on.
		if !returned && w.isStatusProposed() {
			cause := recover()
			if cause != nil {
				defer panic(cause)
			}
			if err, _ := cause.(error); !errors.Is(err, http.ErrAbortHandler) {
				return // gin's Recovery replaces the status by 500
			}
		}

		w.commit()
		if !isFinal(w.status) {
			return
		}
		// Once the context is cancelled, a 4xx may only be the handler's way of reporting the cancellation.
		if w.status >= http.StatusBadRequest && ctx.Err() != nil {
			return
		}

		answer := w.recording.answer(c.asked, w.status)
		if !returned { // httputil.ReverseProxy panics when either of its connections breaks during the body
			answer = answer.Receipt()
		}
		m.store.put(ctx, c.key, answer)
	}()

	next.ServeHTTP(w, r)
	returned = true
	if err := w.result(ctx); err != nil {
		return err
	}
	w.commit() // a handler that wrote nothing has answered 200
	return nil
}

// withoutClient returns a context with the request's values and deadline. It is cancelled when a lock of earlier
// middleware is lost, but not when the client disconnects.
func withoutClient(request context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(request))

	held := request
	if lease, ok := redlock.FromContext(request); ok {
		held = lease.Context() // after a disconnect, the request's context cannot report a loss
	}
	passOnLoss := func() {
		if loss := cmp.Or(outcome.Loss(request), outcome.Loss(held)); loss != nil {
			cancel(loss)
		}
	}
	stopRequest := context.AfterFunc(request, passOnLoss)
	stopHeld := context.AfterFunc(held, passOnLoss)

	// WithoutCancel has dropped the deadline, too.
	stopTimer := func() {}
	if deadline, ok := request.Deadline(); ok {
		ctx, stopTimer = context.WithDeadline(ctx, deadline)
	}

	return ctx, func() {
		stopRequest()
		stopHeld()
		stopTimer()
		cancel(nil)
	}
}
