// Package stores is what the middleware of package httplock and this module's own stores agree on, beyond the interface
// httplock.Answers.
//
// An answer belongs to the key prefix of its Locker. A digest of that prefix, the scope, ends the answer's key, and marks
// the answer itself. Release 0.8 knows no scopes: it reads and writes the key without that ending, the common key.
// So that neither release repeats the other's work in a roll-out,
//
//   - an answer under the common key counts for the scope of its mark, and for all scopes if it has none, and
//   - an answer is also put under the common key, unless that is taken.
//
// Requests of two scopes hold different locks, so both may find the common key free. A [Builtin] store lets only one
// of them take it, and then needs no entry under the scoped key. Any other store gets both entries.
package stores

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
)

// ScopeHeader is the mark of a stored answer. It is a header, because a user's store may know only the fields of 0.8.
const ScopeHeader = "Idempotent-Scope"

// The numbers of hexadecimal digits in a scope, and in the digest with which a common key ends.
const (
	scopeDigits  = 16
	digestDigits = 64
)

// ScopeOf returns the scope of a key prefix, which may be empty.
func ScopeOf(prefix string) string {
	sum := sha256.Sum256([]byte(prefix))
	return hex.EncodeToString(sum[:scopeDigits/2])
}

// Key returns the key of an answer in a scope.
func Key(common, scope string) string { return common + "_" + scope }

// Split undoes [Key]. Any other key is its own common key, and has the scope "".
func Split(key string) (common, scope string) {
	at := strings.LastIndexByte(key, '_')
	if at < digestDigits || !isHex(key[at-digestDigits:at], digestDigits) || !isHex(key[at+1:], scopeDigits) {
		return key, ""
	}
	return key[:at], key[at+1:]
}

func isHex(text string, digits int) bool {
	return len(text) == digits && strings.TrimLeft(text, "0123456789abcdef") == ""
}

// IsOwn reports whether the header of an answer has the mark of scope.
func IsOwn(header http.Header, scope string) bool {
	return scope != "" && header.Get(ScopeHeader) == scope
}

// IsForeign reports whether the header of an answer has the mark of another scope.
func IsForeign(header http.Header, scope string) bool {
	mark := header.Get(ScopeHeader)
	return mark != "" && mark != scope
}

// Builtin is embedded by a store that sees to the common key by itself, when it is given a scoped one.
type Builtin struct{ store any }

// NewBuiltin returns the Builtin that store embeds.
func NewBuiltin(store any) Builtin { return Builtin{store} }

func (b Builtin) embedder() any { return b.store }

// IsBuiltin reports whether store is such a store itself. A user's type that embeds one is not, since it may change
// the keys or hide the marks.
func IsBuiltin(store any) bool {
	b, ok := store.(interface{ embedder() any })
	return ok && b.embedder() == store
}
