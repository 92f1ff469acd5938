package httplock

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	// KeyHeader is how a client says that two requests are one. It gives both the same text,
	// such as a UUID, which it uses for nothing else.
	KeyHeader = "Idempotency-Key"
	// ReplayedHeader is "true" on an answer that was given before.
	ReplayedHeader = "Idempotent-Replayed"
)

const (
	longestKey  = 255
	longestBody = 1 << 20
	saveTime    = 5 * time.Second // for one Put to the user's store: enough to connect and write at 1 s a round trip
)

// Answer is an answer that is kept, to be given again.
type Answer struct {
	Request string      `json:"request"` // a digest of the request
	Status  int         `json:"status"`
	Header  http.Header `json:"header"`
	Body    []byte      `json:"body"`
}

// Answers keeps the answers, for as long as a client may send a request again: a day, say. All
// servers share it. [Memory] serves one process, and package redisanswers any number.
type Answers interface {
	// Get is the answer that was kept for a key, nil if there is none.
	Get(ctx context.Context, key string) (*Answer, error)
	// Put keeps an answer.
	Put(ctx context.Context, key string, a *Answer) error
}

// Idempotent carries out a request once, however often the client sends it with one [KeyHeader].
// Each time it gives the first answer. Requests without that header pass, as do GET, HEAD, OPTIONS
// and TRACE.
//
// user computes who sent the request, so that nobody is given the answer to somebody else. Put
// authentication in front.
//
// It answers as [OneAtATime] does, with 409 for a request that is still being served, and with
//
//   - 422 Unprocessable Content: the key came with another request before
//   - 413 Content Too Large: the body is above 1 MiB
//   - 400 Bad Request: the key is above 255 bytes, or the body ended early
//   - 503 Service Unavailable: the answers cannot be read, or the handler's context ended and it
//     wrote nothing
//
// The handler's context ends with the lock and at the request's deadline. It does not end when the
// client goes, because that one comes again for the answer.
//
// Answers that ask the client to try again are not kept: 409, 425, 429 and 5xx. An answer is sent
// whole, when the handler has returned.
//
// If a server crashes after the work and before the answer, there is no answer to give again, and
// the next request is carried out. Where that must not happen, write the key in the transaction
// that does the work.
func Idempotent(l *redlock.Locker, answers Answers, user func(*http.Request) string, opts ...redlock.LockOption) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			given := r.Header.Get(KeyHeader)
			switch {
			case given == "", r.Method == http.MethodGet, r.Method == http.MethodHead, r.Method == http.MethodOptions, r.Method == http.MethodTrace:
				next.ServeHTTP(w, r)
				return
			case len(given) > longestKey:
				http.Error(w, fmt.Sprintf("%s has %d bytes, and at most %d are allowed", KeyHeader, len(given), longestKey), http.StatusBadRequest)
				return
			}
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, longestBody))
			if err != nil {
				status := http.StatusBadRequest
				if _, large := errors.AsType[*http.MaxBytesError](err); large {
					status = http.StatusRequestEntityTooLarge
				}
				http.Error(w, http.StatusText(status), status)
				return
			}
			key := "idempotency:" + digest(user(r), given)
			request := digest(r.Method, r.URL.RequestURI(), string(body))
			var answer *Answer
			ctx, cancel := withoutClient(r.Context())
			defer cancel()
			begin := context.AfterFunc(r.Context(), cancel) // nobody waits for the lock of a client that has gone
			defer begin()
			// The lock's name is not the answer's key: without a prefix they would be one key of a Redis.
			under(l, key+":lock", opts, w, r.WithContext(ctx), func(ctx context.Context) int {
				begin()
				answer = once(ctx, answers, key, request, func() *Answer {
					r := r.WithContext(ctx)
					r.Body = io.NopCloser(bytes.NewReader(body))
					kept := &record{header: make(http.Header)}
					next.ServeHTTP(kept, r)
					if kept.status == 0 && ctx.Err() != nil {
						return tryAgain()
					}
					return kept.answer(request)
				})
				return answer.Status
			})
			if answer != nil {
				answer.send(w) // a slow client holds no lock
			}
		})
	}
}

// withoutClient has the values and the deadline of a request, and does not end when its client goes.
func withoutClient(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(context.WithoutCancel(ctx), deadline)
	}
	return context.WithCancel(context.WithoutCancel(ctx))
}

func tryAgain() *Answer {
	return &Answer{Status: http.StatusServiceUnavailable, Header: http.Header{"Retry-After": {"1"}}}
}

// once gives the answer that was kept for a key, or has the request served and keeps that one.
func once(ctx context.Context, answers Answers, key, request string, serve func() *Answer) *Answer {
	kept, err := answers.Get(ctx, key)
	switch {
	case err != nil:
		slog.Error("redlock: answers to idempotent requests cannot be read", "error", err)
		return tryAgain()
	case kept != nil && kept.Request != request:
		return &Answer{Status: http.StatusUnprocessableEntity, Body: []byte(KeyHeader + " came with another request before: take a new one\n")}
	case kept != nil:
		again := *kept
		again.Header = kept.Header.Clone()
		if again.Header == nil {
			again.Header = make(http.Header)
		}
		again.Header.Set(ReplayedHeader, "true")
		return &again
	}
	answer := serve()
	if answer.Status >= 500 || answer.Status == http.StatusConflict || answer.Status == http.StatusTooEarly || answer.Status == http.StatusTooManyRequests {
		return answer
	}
	// The work is done, also if the client has gone meanwhile or the lock has ended.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTime)
	defer cancel()
	if err := answers.Put(ctx, key, answer); err != nil {
		slog.Error("redlock: an answer is not kept, and the request would be carried out again", "error", err)
	}
	return answer
}

// digest is one text of several, which no others make.
func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func (a *Answer) send(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.Header)
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) // a client that has gone comes again
}

// record is a ResponseWriter that keeps what it is given.
type record struct {
	header http.Header
	sent   http.Header // as it was when the status was written
	status int
	body   bytes.Buffer
}

func (r *record) Header() http.Header { return r.header }

func (r *record) WriteHeader(status int) {
	if r.status == 0 && status >= 200 { // those below are notices
		r.status, r.sent = status, r.header.Clone()
	}
}

func (r *record) Write(p []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.body.Write(p)
}

func (r *record) answer(request string) *Answer {
	r.WriteHeader(http.StatusOK)
	return &Answer{Request: request, Status: r.status, Header: r.sent, Body: r.body.Bytes()}
}
