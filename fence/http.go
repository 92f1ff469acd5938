package fence

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
)

// Header is the request header that carries the fencing token, in decimal. [SetHeader] sets it.
const Header = "Redlock-Fence"

// LeaseHeader is an optional request header that identifies the lease, by the result of [Lease]. It lets a gate reject a
// second lease with the same fencing token ([Gate.DoAs]).
const LeaseHeader = "Redlock-Lease"

// PassedHeader is set on every response of a handler behind [Middleware]. It shows that the gate admitted the request,
// so that a 412 comes from the handler itself, for example for If-Match.
const PassedHeader = "Redlock-Fence-Passed" //nolint:gosec // no password, for all its letters

// leaseMost limits the length of LeaseHeader, since the gate keeps its value for as long as the key.
const leaseMost = 128

// Lease returns an identifier for the lease with the given Lease.Token: a digest of 32 hex digits. The token itself must
// stay secret, since anybody who has it can release the lock.
func Lease(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:16])
}

// SetHeader sets the fencing token of a request: SetHeader(req.Header, uint64(lease.Fence())).
func SetHeader(h http.Header, n uint64) { h.Set(Header, strconv.FormatUint(n, 10)) }

// Doer is a gate that [Middleware] can use: a [*Gate], or your own type that checks the token and calls write
// atomically, and returns the errors of this package.
type Doer interface {
	Do(key string, n uint64, write func() error) error
}

// LeaseDoer is a [Doer] that can also distinguish two leases with the same token, as a [*Gate] can. [Middleware] passes
// it the [LeaseHeader]. If your type embeds a [*Gate] and defines Do but not DoAs, the middleware calls your Do.
type LeaseDoer interface {
	DoAs(key string, n uint64, lease string, write func() error) error
}

// Middleware rejects requests with a stale fencing token before they reach the handler. key returns the resource that a
// request reads or writes.
//
//	gated := fence.Middleware(gate, key)(store)
//	service := authenticate(http.TimeoutHandler(gated, time.Minute, ""))
//
// A rejected request gets one of these responses:
//
//   - 412 Precondition Failed: its token is too low. The response's [Header] has the highest token, or 0 if unknown
//   - 428 Precondition Required: it may write, and has no token
//   - 400 Bad Request: its token is invalid, or its [LeaseHeader] exceeds 128 bytes
//   - 503 Service Unavailable: it was cancelled while waiting for the gate, for example by a disconnect
//   - 500 Internal Server Error: the gate failed
//
// A holder sends its token with its reads too, so that no earlier holder can write after them. GET, HEAD, OPTIONS and
// TRACE without a token are served to anybody, and protect nothing.
//
// For all other methods the handler runs inside the gate, so such requests for one key are serialised. The order of
// handlers matters:
//
//   - Authenticate first, also a GET that has a token. The gate records a token even if the handler then rejects the
//     request, so a stranger could send the highest token and lock out the real holders permanently.
//   - Put http.TimeoutHandler before the gate too. Behind the gate it would respond, and open the gate, while the handler
//     still writes. For the same reason, a handler must not return before its writes have finished.
//   - Set the server's ReadTimeout. A body with a known length of up to 1 MiB is read before the gate. Any other body is
//     read inside it, where a slow client blocks later holders.
func Middleware(gate Doer, key func(*http.Request) string) func(http.Handler) http.Handler {
	return MiddlewareAll(gate, func(r *http.Request) []string { return []string{key(r)} })
}

// MiddlewareAll is [Middleware] for requests that use several resources, such as a transfer. A request passes only if its
// token does for all of its keys, of which there must be at least one. The calls of the gate are nested, in the same order
// for all requests, so a gate of your own must lock each key separately.
func MiddlewareAll(gate Doer, keys func(*http.Request) []string) func(http.Handler) http.Handler {
	do := func(key string, n uint64, _ string, fn func() error) error { return gate.Do(key, n, fn) }
	if as, ok := gate.(LeaseDoer); ok && !goesPast(as) {
		do = as.DoAs
	}

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serve := func() {
				w.Header().Set(PassedHeader, "1")
				next.ServeHTTP(w, r)
			}

			reads := onlyReads(r)
			if reads {
				w.Header().Add("Vary", Header) // or a cache could answer a holder, whose token the gate would never see
			}
			if reads && r.Header.Get(Header) == "" {
				serve()
				return
			}

			n, lease, ok := credentials(w, r)
			if !ok {
				return
			}
			r = received(r)

			enter := func(key string, inside func() error) error { return do(key, n, lease, inside) }
			gone := false
			err := nest(keys(r), n, enter, func() error {
				// A client that gave up while its request waited for the gate no longer expects the write.
				if err := r.Context().Err(); err != nil {
					gone = true
					return err
				}
				if !reads {
					serve()
				}
				return nil
			})

			switch {
			case gone:
				http.Error(w, "fence: the request was cancelled while waiting for the gate; nothing was written", http.StatusServiceUnavailable)
			case err != nil:
				refuse(w, err)
			case reads:
				serve() // the stored token keeps earlier holders out, so a long download need not block later ones
			}
		})
	}
}

// onlyReads reports whether the method of r is one that changes nothing.
func onlyReads(r *http.Request) bool {
	return slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, r.Method)
}

// credentials returns a request's token and lease. If ok is false, it has already sent an error response.
func credentials(w http.ResponseWriter, r *http.Request) (n uint64, lease string, ok bool) {
	text := r.Header.Get(Header)
	if text == "" {
		http.Error(w, "fence: the header "+Header+" is missing: send the lease's fencing token", http.StatusPreconditionRequired)
		return 0, "", false
	}

	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		http.Error(w, "fence: the header "+Header+" is not a number from 1 to 2^53-1", http.StatusBadRequest)
		return 0, "", false
	}

	lease = r.Header.Get(LeaseHeader)
	if len(lease) > leaseMost {
		http.Error(w, "fence: the header "+LeaseHeader+" is above 128 bytes: send the result of fence.Lease", http.StatusBadRequest)
		return 0, "", false
	}
	return n, lease, true
}

// aheadMost is the largest body that is read before the gate.
const aheadMost = 1 << 20

// received returns r with its body already read, so that a stalling client does not stall inside the gate. Reading the
// body also lets the server notice a disconnect. A body of unknown length may be interactive, and is left unread.
func received(r *http.Request) *http.Request {
	if r.Body == nil || r.ContentLength <= 0 || r.ContentLength > aheadMost {
		return r
	}

	text, err := io.ReadAll(r.Body)
	body := struct {
		io.Reader
		io.Closer
	}{bytes.NewReader(text), r.Body}
	if err != nil { // the handler gets the error if it reads that far
		body.Reader = io.MultiReader(body.Reader, failed{err})
	}

	// A handler must not change its request, so the body goes into a copy.
	r = r.WithContext(r.Context())
	r.Body = body
	return r
}

// failed is the end of a body that did not arrive whole.
type failed struct{ err error }

func (f failed) Read([]byte) (int, error) { return 0, f.err }

// refuse answers for a gate that did not let a request through.
func refuse(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, ErrStale):
		highest := uint64(0)
		var stale *StaleError
		if errors.As(err, &stale) {
			highest = stale.Highest
		}

		w.Header().Del(PassedHeader) // a gate in front of this one may have set it
		SetHeader(w.Header(), highest)
		http.Error(w, fmt.Sprintf("fence: the fencing token is stale: %d was seen", highest), http.StatusPreconditionFailed) // the key may be a path of this server
	case errors.Is(err, ErrNumber):
		http.Error(w, ErrNumber.Error(), http.StatusBadRequest)
	default:
		// The error stays out of the response, since it may show the service's internals.
		http.Error(w, "fence: the gate failed", http.StatusInternalServerError)
	}
}

// Response returns a *[StaleError] if resp is a 412 from [Middleware], with the highest token if the service reported
// it. It returns nil for every other response, including a 412 from the handler behind the middleware. key and n are
// those of the request.
func Response(resp *http.Response, key string, n uint64) error {
	if resp.StatusCode != http.StatusPreconditionFailed {
		return nil
	}
	if resp.Header.Get(PassedHeader) != "" && resp.Header.Get(Header) == "" {
		return nil // with a token, the 412 is from a second gate behind this one
	}

	highest, _ := strconv.ParseUint(resp.Header.Get(Header), 10, 64)
	return &StaleError{Key: key, Fence: n, Highest: highest}
}
