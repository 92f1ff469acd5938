package httplock

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"
)

// The limits of a store, unless [Limits] has others.
const (
	// DefaultLimitBytes is the default of [Limits.Bytes].
	DefaultLimitBytes = 64 << 20
	// DefaultLimitKeys is the default of [Limits.Keys].
	DefaultLimitKeys = 1_000_000
)

// longestLocation bounds the only part of a receipt that a handler decides.
const longestLocation = 512

// ErrFull is the error of [Answers.Get] for a key without an answer, if the store has no room for another key.
var ErrFull = errors.New("redlock: the store of answers has reached its limit of keys: raise Limits.Keys, or keep answers for a shorter time")

// Limits bounds all answers of a store together. A store never forgets a key early, since a retry would repeat the work.
type Limits struct {
	// Bytes bounds the headers and bodies of the answers that are stored whole. Beyond it the oldest answers are
	// replaced by their receipts ([Answer.Receipt]). Answers of up to about 256 bytes do not count, and stay whole:
	// a receipt would take as much room. Zero or less means [DefaultLimitBytes].
	Bytes int
	// Keys bounds the number of keys, each of which takes up to about 1 KiB beside Bytes. At the limit, requests with a
	// new key are refused until old keys expire; those that have begun are still stored. Zero or less means [DefaultLimitKeys].
	Keys int
}

// Answer is an answer that is stored, to be given again.
type Answer struct {
	Request  string      `json:"request"`            // a digest of the request
	Verifier string      `json:"verifier,omitempty"` // a salted digest of the user's password, with Basic authentication
	Status   int         `json:"status"`
	Header   http.Header `json:"header"`
	Body     []byte      `json:"body"`
}

// Answers stores the answers, for as long as a client may send a request again: a day, say. All
// servers share it. [Memory] serves one process, and package redisanswers any number.
type Answers interface {
	// Get returns the answer that is stored for a key, or nil if there is none. An error, such as [ErrFull], keeps the
	// request from being carried out.
	Get(ctx context.Context, key string) (*Answer, error)
	// Put stores an answer, in place of any other for the key.
	Put(ctx context.Context, key string, a *Answer) error
}

// Receipt returns the small answer that is stored where a is too large: 410 Gone, with the status of a in
// [StatusHeader], and its Location. It tells a retry that the request was carried out.
func (a *Answer) Receipt() *Answer {
	if a.Status == http.StatusGone && a.Header.Get(StatusHeader) != "" {
		return a
	}
	header := http.Header{StatusHeader: {strconv.Itoa(a.Status)}}
	if location := a.Header.Get("Location"); location != "" && len(location) <= longestLocation {
		header.Set("Location", location)
	}
	return &Answer{
		Request: a.Request, Verifier: a.Verifier, Status: http.StatusGone, Header: header,
		Body: []byte("the request was carried out, but its answer is not stored\n"),
	}
}

// size returns the bytes of the headers and the body.
func (a *Answer) size() int {
	size := len(a.Body)
	for name, values := range a.Header {
		size += len(name)
		for _, value := range values {
			size += len(value)
		}
	}
	return size
}

// replay sends a stored answer. Earlier versions have stored cookies, too.
func (a *Answer) replay(w http.ResponseWriter) {
	maps.Copy(w.Header(), withoutCookies(a.Header))
	w.Header().Set(ReplayedHeader, "true")
	w.WriteHeader(a.Status)
	_, _ = w.Write(a.Body) // a client that has gone comes again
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
