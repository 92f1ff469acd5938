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
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

const (
	// KeyHeader is how a client says that two requests are one. It gives both the same text,
	// such as a UUID, which it uses for nothing else.
	KeyHeader = "Idempotency-Key"
	// ReplayedHeader is "true" on an answer that was given before.
	ReplayedHeader = "Idempotent-Replayed"
	// StatusHeader has the status of the first answer, on a receipt ([Answer.Receipt]).
	StatusHeader = "Idempotent-Status"
)

const (
	longestKey     = 255
	defaultMaxBody = 1 << 20
	passwordRounds = 4096 // about a millisecond, for each request and for each guess of whoever reads the store
)

// Options are the settings of [IdempotentWithOptions]. The zero value has those of [Idempotent].
type Options struct {
	// RequireKey has a request without a [KeyHeader] answered with 400. GET, HEAD, OPTIONS and TRACE still pass.
	RequireKey bool
	// MaxRequestBytes bounds the body of a request that has a key. Zero or less means 1 MiB.
	MaxRequestBytes int
	// MaxAnswerBytes bounds the headers and the body of one stored answer. A larger answer is sent whole, and its
	// receipt is stored ([Answer.Receipt]). Zero or less means 1 MiB. [Limits] bounds all answers together.
	MaxAnswerBytes int
}

// Idempotent carries out a request once, however often the client sends it with one [KeyHeader].
// Each time it gives the first answer, without its cookies and trailers. Requests without that header
// pass, as do GET, HEAD, OPTIONS and TRACE.
//
// user returns who sent the request, as authentication in front of this middleware has verified it:
// a stored answer is given to that user without a call of the handler. A service with one trusted
// client returns a constant.
//
// It answers as [OneAtATime] does, with 409 for a request that is still being served, and with
//
//   - 422 Unprocessable Content: the key came with another request before
//   - 410 Gone: the request was carried out, but only a receipt is stored ([Answer.Receipt])
//   - 413 Content Too Large: the body is above 1 MiB
//   - 403 Forbidden: user returned "", or the user's Basic password is not that of the first request
//   - 400 Bad Request: the key is above 255 bytes, or the body ended early
//   - 503 Service Unavailable: the store fails or is full, or the handler's context ended and it
//     wrote nothing
//
// The handler's context ends with the lock, with that of a [OneAtATime] in front, and at the request's
// deadline. It does not end when the client goes, because that one comes again for the answer. The
// body is sent once it is stored, unless the handler flushes it or it is above 1 MiB.
//
// These answers are not stored, so a retry runs the handler: 401, 403, 407, 408, 409, 424, 425, 429,
// 5xx, and any 4xx after the handler's context has ended. If the store fails to take an answer, that is
// tried again for an hour, or until the Locker is closed; meanwhile this process gives the answer, and
// others 409.
//
// If a server crashes after the work and before the answer is stored, or loses the lock while a retry
// reaches another server, the request is carried out twice. Where that must not happen, write the
// key in the transaction that does the work.
func Idempotent(l *redlock.Locker, answers Answers, user func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	return IdempotentWithOptions(l, answers, user, Options{}, opts...)
}

// IdempotentWithOptions is [Idempotent] with other limits, or with a key that is required.
func IdempotentWithOptions(
	l *redlock.Locker, answers Answers, user func(*http.Request) string, options Options, opts ...redlock.LockOption,
) func(http.Handler) http.Handler {
	options.MaxRequestBytes = cmp.Or(max(options.MaxRequestBytes, 0), defaultMaxBody)
	options.MaxAnswerBytes = cmp.Or(max(options.MaxAnswerBytes, 0), defaultMaxBody)
	m := &idempotent{
		locker: l, opts: withoutWait(opts), user: user, options: options,
		store: store{answers: answers, locker: l, unsaved: make(map[string]*Answer)},
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			safe := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions || r.Method == http.MethodTrace
			if safe || r.Header.Get(KeyHeader) == "" && !options.RequireKey {
				next.ServeHTTP(w, r)
			} else if c := m.admit(w, r); c != nil && !m.answerFromStore(r.Context(), w, c) {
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
	store    store
	warnOnce sync.Once
}

// call is a request with a key.
type call struct {
	key   string // in the store
	asked Answer // with Request and Verifier alone
	body  []byte
}

// admit reads a request. It returns nil if it has refused the request.
func (m *idempotent) admit(w http.ResponseWriter, r *http.Request) *call {
	given := r.Header.Get(KeyHeader)
	if given == "" || len(given) > longestKey {
		http.Error(w, fmt.Sprintf("%s must have 1 to %d bytes: send a new UUID, and the same one with each retry", KeyHeader, longestKey), http.StatusBadRequest)
		return nil
	}
	user := m.user(r)
	if user == "" {
		m.warnOnce.Do(func() {
			slog.Warn(`redlock: requests with an Idempotency-Key are refused while their user is "": ` +
				"put authentication in front of httplock.Idempotent, or return a constant if all clients may see each other's answers")
		})
		http.Error(w, KeyHeader+" needs a known user: authenticate", http.StatusForbidden)
		return nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(m.options.MaxRequestBytes)))
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		http.Error(w, fmt.Sprintf("the body may have at most %d bytes", large.Limit), http.StatusRequestEntityTooLarge)
		return nil
	} else if err != nil {
		http.Error(w, "the body ended early", http.StatusBadRequest)
		return nil
	}
	c := &call{key: "idempotency:" + digest(user, given), body: body}
	c.asked.Request = digest(r.Method, r.URL.RequestURI(), string(body))
	// Request.BasicAuth verifies nothing, and a handler that checks the password is not called for a replay.
	if name, password, _ := r.BasicAuth(); name == user {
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
func (m *idempotent) answerFromStore(ctx context.Context, w http.ResponseWriter, c *call) bool {
	stored, err := m.store.get(ctx, c.key)
	switch {
	case err != nil:
		if ctx.Err() == nil {
			slog.Error("redlock: a request with an Idempotency-Key is refused, because of the store of answers", "error", err)
		}
		refuse(w, nil)
	case stored == nil:
		return false
	case stored.Verifier != "" && stored.Verifier != c.asked.Verifier:
		http.Error(w, KeyHeader+" came with another password before", http.StatusForbidden)
	case stored.Request != c.asked.Request:
		http.Error(w, KeyHeader+" came with another request before: take a new one", http.StatusUnprocessableEntity)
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

	// The lock's name is not the answer's key: without a prefix they would be one key of a Redis.
	result := outcome.Run(ctx, m.locker, c.key+":lock", func(ctx context.Context) error {
		begin()
		if _, running := m.store.running.LoadOrStore(c.key, true); running { // and has lost its lock
			return redlock.ErrHeld
		}
		defer m.store.running.Delete(c.key)
		if m.answerFromStore(ctx, watched, c) { // stored since the first check
			return watched.result(ctx)
		}
		r := r.WithContext(ctx)
		r.Body = io.NopCloser(bytes.NewReader(c.body))
		return m.serve(watched, r, next, c)
	}, m.opts...)
	if result.Err != nil && watched.status == 0 && !errors.Is(result.Err, errAnswersLater) {
		watched.refuse(result.Err)
	}
}

// serve calls the handler, and stores its answer if that is final.
func (m *idempotent) serve(w *writer, r *http.Request, next http.Handler, c *call) error {
	ctx, answered := r.Context(), false
	defer func() {
		// A handler may panic because its client takes no more of the body, as httputil.ReverseProxy does.
		// Once the context has ended, a 4xx may be no more than the handler's word for that.
		if (answered || w.recording.cutOff) && isFinal(w.status) && (w.status < http.StatusBadRequest || ctx.Err() == nil) {
			m.store.put(ctx, c.key, w.recording.answer(c.asked, w.status))
		}
	}()
	next.ServeHTTP(w, r)
	if err := w.result(ctx); err != nil {
		return err
	}
	w.commit()
	answered = true
	return nil
}

// withoutClient has the values and the deadline of a request, and ends with a lock that middleware in front holds. It
// does not end when the client goes.
func withoutClient(request context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(request))
	held := request
	if lease, ok := redlock.FromContext(request); ok {
		held = lease.Context() // the request's context tells of no loss once the client has gone
	}
	passOnLoss := func() {
		if loss := cmp.Or(outcome.Loss(request), outcome.Loss(held)); loss != nil {
			cancel(loss)
		}
	}
	stopRequest, stopHeld := context.AfterFunc(request, passOnLoss), context.AfterFunc(held, passOnLoss)
	stopTimer := func() {}
	if deadline, ok := request.Deadline(); ok {
		ctx, stopTimer = context.WithDeadline(ctx, deadline)
	}
	return ctx, func() { stopRequest(); stopHeld(); stopTimer(); cancel(nil) }
}

// digest is one text of several, which no others make.
func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil))
}
