package token

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Dated returns a generator of tokens that contain their creation time. They are version 7 UUIDs, which begin with the
// time of c in milliseconds, and have 74 random bits.
func Dated(c clock.Source) func() string {
	return func() string {
		var u uuid.UUID
		binary.BigEndian.PutUint64(u[:8], uint64(c.Now().UnixMilli())<<16) // #nosec G115 -- after 1970
		_, _ = rand.Read(u[6:])                                            // never fails

		// RFC 9562 prescribes these bits: the version 7, and the variant 10.
		u[6] = u[6]&0x0f | 0x70
		u[8] = u[8]&0x3f | 0x80
		return u.String()
	}
}

// Since returns the creation time of a token. It returns the zero Time for a token without one, such as those of other
// libraries and in data of 0.1.
func Since(token string) time.Time {
	// Parse also accepts forms of other lengths, in which the variant is not at variantDigit.
	u, err := uuid.Parse(token)
	if err != nil || len(token) != 36 || u.Version() != 7 {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(u[:8]) >> 16)) // #nosec G115 -- 48 bits
}

// The digit of a UUID that has its variant, and the values of that digit.
const (
	variantDigit = 19
	usualVariant = "89ab"
	longVariant  = "cdef"
)

// MarkLong returns a token of Dated in the form for a lease whose TTL exceeds the max TTL, and any other token
// unchanged. Nothing else tells the key of such a lease from one that prevents a change of the nodes
// ([MayBeTicket]), or lets a later holder delete it ([IsLong]).
func MarkLong(token string) string {
	if !MayBeTicket(token) {
		return token
	}

	marked := []byte(token)
	marked[variantDigit] = longVariant[strings.IndexByte(usualVariant, token[variantDigit])]
	return string(marked)
}

// IsLong reports whether MarkLong has made the token. A later holder deletes leftover long keys only if they have such
// a token, since other programs may reuse a value.
func IsLong(token string) bool {
	return !Since(token).IsZero() && strings.IndexByte(longVariant, token[variantDigit]) >= 0
}

// MayBeTicket reports whether a long key with this value, and without a ticket record, counts as a ticket. It may be
// a long lock of package redsync, or a ticket in data of 0.2.
func MayBeTicket(token string) bool {
	return !Since(token).IsZero() && strings.IndexByte(usualVariant, token[variantDigit]) >= 0
}

// ComesFirst reports whether the caller with token x takes precedence over the one with token y in a split vote. All
// callers that see both tokens must agree. The random end of the token decides, because a token begins with its host's
// time, and the host with the slowest clock would otherwise always win.
func ComesFirst(x, y string) bool {
	// The last group of a UUID has 12 digits, all random. The tokens of other libraries may be shorter.
	last := func(token string) string { return token[max(len(token)-12, 0):] }
	return cmp.Or(strings.Compare(last(x), last(y)), strings.Compare(x, y)) < 0
}
