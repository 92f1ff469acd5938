package httplock

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"

	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

// The defaults of the fields of [Limits].
const (
	// DefaultLimitBytes is the default of [Limits.Bytes].
	DefaultLimitBytes = 64 << 20
	// DefaultLimitKeys is the default of [Limits.Keys].
	DefaultLimitKeys = 1_000_000
)

// longestLocation limits the Location header, the only part of a receipt that a handler controls.
const longestLocation = 512

const receiptText = "the request was carried out, but its answer is not stored\n"

// ErrFull is returned by [Answers.Get] for a new key when the store has reached [Limits.Keys].
var ErrFull = errors.New("redlock: the store of answers has reached its limit of keys: raise Limits.Keys, or keep answers for a shorter time")

// Limits bounds the total size of a store. A store never drops a key early, since a retry would then repeat the work.
// The limits are not per user, so put a rate limit in front. docs/limits.md has the memory that a full store takes.
type Limits struct {
	// Bytes limits the total size of the stored headers and bodies. Beyond it, the oldest responses are replaced by their
	// receipts ([Answer.Receipt]). Responses of up to about 256 bytes are not counted or replaced, since a receipt would
	// save little. Zero or less means [DefaultLimitBytes].
	Bytes int
	// Keys limits the number of keys, each of which takes 0.2 to 1.2 KB in addition to Bytes. At the limit, requests with
	// a new key get 503 until old keys expire; requests in progress are still stored. Zero or less means
	// [DefaultLimitKeys], which is enough for 11 requests a second that are kept for a day.
	Keys int
}

// Answer is a stored HTTP response, which is replayed to retries.
type Answer struct {
	Request  string      `json:"request"`            // a digest of the request
	Verifier string      `json:"verifier,omitempty"` // a salted digest of the user's password, with Basic authentication
	Status   int         `json:"status"`
	Header   http.Header `json:"header"`
	Body     []byte      `json:"body"`
	// Multipart is a second digest of a multipart request, without the boundaries, which clients pick anew for each try.
	Multipart string `json:"multipart,omitempty"`
}

// Answers stores responses for as long as a client may retry a request, typically a day. All servers must share one
// store. Package redisanswers serves any number of processes, and [Memory] a single one.
//
// Any other store gets each response under two keys, of which release 0.8 reads the shorter one. It needs limits of its own.
type Answers interface {
	// Get returns the response stored for key, or nil if there is none. It must see every Put that has returned, so it
	// may not rely on a replica or a cache. An error, such as [ErrFull], prevents the request from being executed.
	Get(ctx context.Context, key string) (*Answer, error)
	// Put stores the response for key with all its fields and headers, replacing any earlier one.
	Put(ctx context.Context, key string, a *Answer) error
}

// Receipt returns the small response that is stored when a is too large or incomplete: 410 Gone, with a's Location, and
// a's status in [StatusHeader]. It tells a retry that the request was executed.
func (a *Answer) Receipt() *Answer {
	// A receipt of a receipt would replace the original status by 410.
	if a.Status == http.StatusGone && a.Header.Get(StatusHeader) != "" {
		return a
	}

	header := http.Header{StatusHeader: {strconv.Itoa(a.Status)}}
	if location := a.Header.Get("Location"); location != "" && len(location) <= longestLocation {
		header.Set("Location", location)
	}
	if scope := a.Header.Get(stores.ScopeHeader); scope != "" {
		header.Set(stores.ScopeHeader, scope)
	}
	return &Answer{Request: a.Request, Multipart: a.Multipart, Verifier: a.Verifier, Status: http.StatusGone, Header: header, Body: []byte(receiptText)}
}

// inScope returns a copy of a with the mark of scope.
func (a *Answer) inScope(scope string) *Answer {
	marked := *a
	marked.Header = make(http.Header, len(a.Header)+1)
	maps.Copy(marked.Header, a.Header)
	marked.Header.Set(stores.ScopeHeader, scope)
	return &marked
}

// hasSameRequest reports whether a and b belong to tries of one request. Data of 0.3 has only Request.
func (a *Answer) hasSameRequest(b *Answer) bool {
	sameParts := a.Multipart != "" && a.Multipart == b.Multipart
	return a.Request == b.Request || sameParts
}

// isTruncated reports whether the body is shorter than its Content-Length, so that no client could read a replay.
func (a *Answer) isTruncated() bool {
	length, err := strconv.Atoi(a.Header.Get("Content-Length"))
	allowsBody := a.Status != http.StatusNoContent && a.Status != http.StatusNotModified
	return err == nil && len(a.Body) < length && allowsBody
}

// size returns the bytes of the handler's headers and the body.
func (a *Answer) size() int {
	size := len(a.Body)
	for name, values := range a.Header {
		if name == stores.ScopeHeader {
			continue
		}
		size += len(name)
		for _, value := range values {
			size += len(value)
		}
	}
	return size
}

// replay sends a stored response. It removes cookies, which data of 0.2 has.
func (a *Answer) replay(w http.ResponseWriter) {
	maps.Copy(w.Header(), withoutCookies(a.Header))
	w.Header().Del(stores.ScopeHeader)
	w.Header().Set(ReplayedHeader, "true")
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) //nolint:gosec // the handler's own response; a client that disconnected will retry
}

// withoutCookies returns a copy of header without Set-Cookie. A cookie may be a credential, and belongs to one client.
func withoutCookies(header http.Header) http.Header {
	header = header.Clone()
	maps.DeleteFunc(header, func(name string, _ []string) bool { return http.CanonicalHeaderKey(name) == "Set-Cookie" })
	return header
}

// isFinal reports whether a status is the result of a request. The others ask for a retry, or for other credentials.
func isFinal(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired,
		http.StatusRequestTimeout, http.StatusConflict, http.StatusFailedDependency, http.StatusTooEarly, http.StatusTooManyRequests:
		return false
	}
	return status < http.StatusInternalServerError
}
